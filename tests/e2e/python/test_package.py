"""The header and the examples."""

import doctest
import importlib
import pkgutil
import re

import assent
import django_site
import psycopg
import pytest
from banks import MOVED, ROOT, ask_stock, balances
from pages import BLOCKS, SNAPSHOT_BLOCKS, TRANSFER_BLOCKS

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
    return dict(vars(orm), assent=assent, client=client, conn_a=a, conn_b=b, ask_stock=ask_stock)


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("example", DOCTESTS, ids=lambda test: test.name)
def test_docstring(example, names):
    example.globs.update(names)
    assert doctest.DocTestRunner().run(example, clear_globs=False).failed == 0


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("block", TRANSFER_BLOCKS)
@django_site.once
def test_each_block_of_the_manual_moves_ten(block, names, site, a, b):
    def transfer(client):
        with client.transaction() as t:
            for resource, conn, change in ("bank_a", a, -10), ("bank_b", b, 10):
                t.enlist(resource, conn)
                conn.execute("UPDATE accounts SET balance = balance + %s WHERE id = 1", [change])

    exec(BLOCKS[block], dict(names, Account=django_site.Account, transfer=transfer))
    assert balances() == MOVED


@pytest.mark.parametrize("driver", [psycopg])
@pytest.mark.parametrize("block", SNAPSHOT_BLOCKS)
def test_each_snapshot_of_the_manual_reads_the_total(block, names):
    exec(BLOCKS[block], names)
    assert names["total"] == sum(balances())
