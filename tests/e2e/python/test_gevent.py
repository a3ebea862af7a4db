"""gevent changes its whole process, so these tests run in others."""

import pytest
from banks import MOVED, ROOT, balances, python


@pytest.mark.parametrize("patched", ["early", "late", "never"])
def test_the_scenes(patched):
    output = python("tests/e2e/python/gevent_scenes.py", patched)
    assert output.endswith("a_timeout_waits_for_the_outcome\n") and "Traceback" not in output


def test_the_import_leaves_room_for_a_later_patch():
    program = "import sys, assent; assent.Client(); print({'ssl', 'asyncio', 'gevent'} & set(sys.modules))"
    assert python("-c", program) == "set()\n"


PSYCOPG2 = """
import gevent.monkey
gevent.monkey.patch_all()
import assent, banks, gevent.socket, psycopg2, psycopg2.extensions as names

def wait(conn):
    while (state := conn.poll()) != names.POLL_OK:
        (gevent.socket.wait_read if state == names.POLL_READ else gevent.socket.wait_write)(conn.fileno())

def open_the_gate():
    banks.wait_until(lambda: banks.sql(gate, "SELECT count(*) FROM pg_locks WHERE NOT granted"))
    banks.sql(gate, "SELECT pg_advisory_unlock(1)")

names.set_wait_callback(wait)
banks.sql(gate := banks.admin(banks.BANK_B), "SELECT pg_advisory_lock(1)")
a, b = map(psycopg2.connect, banks.BANKS)
with assent.Client().transaction() as t:
    banks.move(t, a, b)
    banks.sql(b, "INSERT INTO gate VALUES (1)")
    gevent.spawn(open_the_gate)
"""


def test_other_greenlets_run_while_psycopg2_commits():
    python("-c", PSYCOPG2, cwd=ROOT / "tests/e2e/python")
    assert balances() == MOVED
