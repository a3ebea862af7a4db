"""A module-level client, from the import to its first use in a forked child."""

import concurrent.futures
import os
import socket

import assent
import pytest
from banks import before_next, python, txadmin, wait_until

PRELUDE = """
import os, threading, traceback, warnings, assent
warnings.simplefilter("error")
client = assent.Client()

def use():
    with client.transaction() as t:
        assert t.execute("bank_a", "SELECT 1") == [("1",)]

def in_child(work):
    if (pid := os.fork()) == 0:
        try:
            work()
            os._exit(0)
        except BaseException:
            traceback.print_exc()
            os._exit(1)
    assert os.waitpid(pid, 0)[1] == 0
"""


def test_an_unused_client_runs_no_thread():
    assert python("-c", PRELUDE + """
client.stats()
assert len(os.listdir("/proc/self/task")) == 1
in_child(use)
use()
""") == ""


def test_another_thread_holds_locks_at_the_fork():
    python("-c", PRELUDE + """
def hold():
    with client.lock("held", wait_ms=None), client.transaction() as t, t._mutex:
        with client._backend._handles[os.getpid()]._lock:
            meeting.wait()
            meeting.wait()

def child():
    use()
    in_child(use)
    client.close()

warnings.simplefilter("ignore")
meeting = threading.Barrier(2)
threading.Thread(target=hold).start()
meeting.wait()
try:
    in_child(child)
finally:
    meeting.wait()
use()
""")


@pytest.mark.parametrize("are_options", [False, True])
def test_relative_key_paths_survive_a_change_of_directory(are_options):
    home = os.path.dirname(os.environ["ASSENT_IDENTITY"])
    paths = {name: os.path.relpath(os.environ[f"ASSENT_{name.upper()}"], home) for name in ("identity", "keys")}
    program = PRELUDE + f"client = assent.Client(**{paths if are_options else {}})\nos.chdir('/')\n"
    python("-c", program + "in_child(use)\nwith client: use()", cwd=home,
           **{} if are_options else {f"ASSENT_{name.upper()}": path for name, path in paths.items()})


def test_only_a_with_block_connects_at_once():
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        client = assent.Client(f"tcp://127.0.0.1:{deaf.getsockname()[1]}", connect_timeout_ms=100)
        with pytest.raises(assent.Unreachable), client:
            pass
        with pytest.raises(assent.Unreachable) as caught, client.transaction() as t:
            t.lock("a name")
    assert caught.value.retryable


def test_a_first_transaction_overtakes_the_connect(monkeypatch):
    client = assent.Client(application_name="overtaken")
    t = client.transaction()
    with concurrent.futures.ThreadPoolExecutor(1) as other:
        before_next(monkeypatch, "tx_client_create", lambda: other.submit(t.__enter__).result())
        with client:
            assert t.execute("bank_a", "SELECT 1") == [("1",)]
            t.commit()
            assert client.stats().committed == 1
    wait_until(lambda: "overtaken" not in txadmin("sessions"))
