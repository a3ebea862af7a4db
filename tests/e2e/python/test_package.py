"""The header and the examples."""

import doctest
import importlib
import os
import pkgutil
import re
import subprocess
import sys

import assent
import assent.testing
import django_site
import psycopg
import pytest
from banks import BANK_A, BANK_B, MOVED, ROOT, UNCHANGED, ask_stock, balances, missing_account
from pages import BLOCKS, HELPERS, OUTCOMES_BLOCK, QUICK_START, SNAPSHOT_BLOCKS, TRANSFER_BLOCKS

site = django_site.site
MODULES = [assent] + [importlib.import_module(each.name)
                      for each in pkgutil.walk_packages(assent.__path__, "assent.")]
DOCTESTS = [test for module in MODULES for test in doctest.DocTestFinder().find(module) if test.examples]


def test_the_package_matches_the_header():
    header = (ROOT / "libtx/libtx.h").read_text()
    assert f'TX_VERSION "{assent.__version__}"' in header
    assert f"TX_BUCKETS {assent._native.stats.TX_BUCKETS}\n" in header
    fields = {name: re.findall(r"(\w+)[;[]", body)
              for name, body in re.findall(r"(?s)struct (\w+) {(.*?)}", re.sub(r"(?s)/\*.*?\*/", "", header))}
    assert fields["tx_stats"] == list(assent.Stats._fields)
    assert fields["tx_trace"] == [name for name, _ in assent._native.libtx.TxTrace._fields_]
    assert fields["tx_client_options"] == [name for name, _ in assent._native.libtx.TxClientOptions._fields_]


@pytest.fixture
def names(client, a, b, orm):
    def transfer(t):
        for resource, conn, amount in ("bank_a", a, -10), ("bank_b", b, 10):
            t.enlist(resource, conn)
            HELPERS["add"](conn, amount)

    def pay(client):
        with client.transaction() as t:
            transfer(t)

    return dict(vars(orm), assent=assent, client=client, conn_a=a, conn_b=b, ask_stock=ask_stock,
                Account=django_site.Account, transfer=transfer, pay=pay)


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("example", DOCTESTS, ids=lambda test: test.name)
def test_docstring(example, names):
    example.globs.update(names)
    assert doctest.DocTestRunner().run(example, clear_globs=False).failed == 0


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("block", TRANSFER_BLOCKS)
@django_site.once
def test_each_block_of_the_manual_moves_ten(block, names, site):
    exec(BLOCKS[block], names)
    assert balances() == MOVED


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("block", TRANSFER_BLOCKS)
@django_site.once
def test_no_block_of_the_manual_pays_into_a_missing_account(block, names, site):
    with missing_account(BANK_B), pytest.raises(LookupError, match="no such account"):
        exec(BLOCKS[block], names)
    assert balances() == UNCHANGED


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("failure, options, output, expected", [
    (None, {}, r"committed\n", MOVED),
    (assent.RolledBack, {}, r"rolled back: .+\n", UNCHANGED),
    (assent.InDoubt, {}, r"in doubt: \S+\noutcome: ABORTED\n", UNCHANGED),
    (assent.InDoubt, {"committed": True}, r"in doubt: \S+\noutcome: COMMITTED\n", MOVED)])
def test_the_manual_tells_the_outcomes_apart(names, capsys, failure, options, output, expected):
    with assent.testing.Client() as client:
        if failure:
            client.fail_next_commit(failure, **options)
        exec(BLOCKS[OUTCOMES_BLOCK], dict(names, client=client))
    assert re.fullmatch(output, capsys.readouterr().out)
    assert balances() == expected


@pytest.mark.parametrize("program, arguments", [
    ((ROOT / "examples/transfer.py").read_text(), [BANK_A, BANK_B, "10"]),
    (QUICK_START, ["10"])], ids=["example", "quick start"])
def test_a_program_does_not_pay_into_a_missing_account(program, arguments):
    def run():
        return subprocess.run([sys.executable, "-c", program, *arguments], capture_output=True, text=True,
                              env=os.environ | {"BANK_A_URL": BANK_A, "BANK_B_URL": BANK_B})

    with missing_account(BANK_B):
        refused = run()
    assert refused.returncode == 1 and "no such account" in refused.stderr
    assert balances() == UNCHANGED
    assert run().stdout.endswith("bank_a: 990\nbank_b: 1010\n")


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("block", SNAPSHOT_BLOCKS)
def test_each_snapshot_of_the_manual_reads_the_total(block, names):
    exec(BLOCKS[block], names)
    assert names["total"] == sum(balances())
