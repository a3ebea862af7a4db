"""What the package makes of each of libtx's codes and outcomes."""

import contextlib
import pathlib
import re
from typing import NamedTuple
from unittest.mock import Mock

import assent
import assent.testing
import django_site
import pytest
from assent._core.real.steps import Steps
from assent._core.real.transaction import LibtxCore
from assent._integrations.request import Request
from assent._native.tracing import Span
from assent.django import atomic
from assent.testing._core import Failure
from django.db import connections, transaction
from engines import ASYNC, SYNC, open_banks, transfer

ROOT = pathlib.Path(__file__).parents[3]
site = django_site.site


class Row(NamedTuple):
    name: str
    code: int
    outcome: str
    is_temporary: bool
    kind: type[assent.Error]


def read_rows() -> list[Row]:
    lines = (ROOT / "tests/e2e/rules/codes.tsv").read_text().splitlines()
    return [Row(cells[0], int(cells[1]), cells[2], cells[3] == "yes", getattr(assent, cells[5]))
            for cells in (line.split("\t") for line in lines if not line.startswith("#"))]


def with_rows(rows: list[Row]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("row", rows, ids=lambda row: row.name)


ROWS = read_rows()
ENDS = [row for row in ROWS if row.outcome != "-"]


@pytest.fixture
def ending(row, monkeypatch):
    """Replace libtx's result of each commit and rollback with the row's code."""
    run, run_end = Steps.run, LibtxCore._run_end

    async def run_and_replace(steps, *arguments, **options):
        await run(steps, *arguments, **options)
        steps.result.code = row.code

    async def end_with_code(core, *arguments):
        with monkeypatch.context() as patch:
            patch.setattr(Steps, "run", run_and_replace)
            await run_end(core, *arguments)

    monkeypatch.setattr(LibtxCore, "_run_end", end_with_code)


@contextlib.contextmanager
def raising_as_a_commit(row):
    if row.outcome == "committed":
        yield
        return
    with pytest.raises(assent.Error) as caught:
        yield
    assert (type(caught.value), caught.value.code) == (row.kind, row.code)


@with_rows(ROWS)
def test_the_exception(row):
    error = assent.errors.from_code(row.code, "text")
    assert (type(error), error.code, error.retryable) == (row.kind, row.code, row.is_temporary)
    assert isinstance(error, assent.RolledBack) == (row.outcome == "rolled_back")


@with_rows(ROWS[1:])
def test_the_status_of_a_failed_join(client, row):
    status = Request(client.transaction(), "POST").choose_status(assent.errors.from_code(row.code, "text"))
    assert status == (403 if row.name == "TX_EDENIED" else 409)


def test_the_outcomes_are_those_of_libtx():
    names = re.findall(r"^    TX_OUTCOME_(\w+),", (ROOT / "libtx/libtx.h").read_text(), re.MULTILINE)
    assert [(outcome.value, outcome.name) for outcome in assent.Outcome] == list(enumerate(names))


@with_rows(ENDS)
def test_a_commit(client, row, ending):
    with raising_as_a_commit(row), client.transaction() as t:
        t.execute("bank_a", "SELECT 1")
    assert t._core.is_committed == (row.outcome == "committed")
    assert t._core.is_undone == (row.outcome == "rolled_back")


@with_rows([row for row in ENDS if row.outcome in ("heuristic", "hazard")])
def test_damage_at_a_rollback_replaces_the_programs_exception(client, row, ending):
    with raising_as_a_commit(row), client.transaction():
        raise LookupError


@with_rows(ENDS)
def test_the_span(client, row, ending, monkeypatch):
    span = Mock()
    monkeypatch.setattr("assent._core.transaction.start_span", lambda name: Span(Mock(), span))
    with raising_as_a_commit(row), client.transaction() as t:
        t.execute("bank_a", "SELECT 1")
    [attributes], has_failed = span.set_attributes.call_args.args, row.outcome != "committed"
    assert (attributes["assent.outcome"], span.set_status.called) == (row.outcome, has_failed)
    assert attributes.get("error.type") == (row.outcome if has_failed else None)


@with_rows(ENDS)
def test_a_retry_repeats_only_what_is_rolled_back(client, row, ending):
    runs = []

    @assent.retry(attempts=2)
    def work():
        runs.append(None)
        with contextlib.suppress(assent.Error), client.transaction() as t:
            t.execute("bank_a", "SELECT 1")
        raise assent.Busy("a temporary error after the transaction")

    with pytest.raises(assent.Error):
        work()
    assert len(runs) == (2 if row.outcome == "rolled_back" else 1)


@django_site.once
@with_rows(ENDS)
def test_django_runs_its_hooks_only_after_a_commit(site, row, ending):
    hooks = []
    with raising_as_a_commit(row), atomic(*django_site.ALL):
        connections["default"].cursor().execute("SELECT 1")
        transaction.on_commit(lambda: hooks.append("committed"))
    assert hooks == ["committed"] * (row.outcome == "committed")
    assert not connections["default"].in_atomic_block


@pytest.mark.parametrize("driver", [SYNC[0], ASYNC[0]])
@with_rows(ENDS)
def test_sqlalchemy_passes_the_exception_on(client, driver, row, ending):
    with open_banks(driver, client) as banks, raising_as_a_commit(row):
        banks.run(transfer)


@with_rows([row for row in ENDS if row.outcome != "committed"])
def test_the_counters_of_the_testing_client(row):
    with assent.testing.Client() as client:
        client._stand_in.ledger.plan(Failure(row.kind, False, False), 1)  # fail_next_commit() takes only some
        with pytest.raises(row.kind), client.transaction():
            pass
        counted = {name for name, n in zip(assent.Stats._fields[:8], client.stats(), strict=False) if n}
    assert counted == {"begun", "aborted" if row.outcome == "rolled_back" else row.outcome}
