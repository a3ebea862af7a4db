"""The spans of real commits, in OpenTelemetry's SDK."""

import asyncio
import contextlib

import assent
import assent.testing
import django_site
import psycopg
import pytest
from assent._native.libtx import libtx
from assent.django import atomic
from banks import MOVED, balances, before_next, move, python, sql, unseen_sql
from django.db import IntegrityError
from engines import ASYNC, SYNC, Payer, open_banks, transfer
from joining import FAIL_TO_PREPARE, call
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.trace.sampling import ALWAYS_OFF
from opentelemetry.trace import use_span
from scene import DEBIT, with_drivers
from sqlalchemy import exc
from test_asgi import in_session, make_app, pay, send
from test_gate import outlast_the_timeout
site = django_site.site

BOTH = "bank_a", "bank_b"
PHASES = "assent.prepare_us", "assent.decide_us", "assent.finish_us"


class Traces:
    def __init__(self):

        self.provider, self.exporter = TracerProvider(), InMemorySpanExporter()
        self.processor = SimpleSpanProcessor(self.exporter)
        self.provider.add_span_processor(self.processor)
        self.parent = self.provider.get_tracer("test").start_span("request")

    def check(self, outcome, resources=BOTH, name="assent.commit"):
        """Return the attributes of the only span with this name."""
        [span] = [each for each in self.exporter.get_finished_spans() if each.name == name]
        scope, attributes = span.instrumentation_scope, span.attributes
        assert (scope.name, scope.version, span.kind.name) == ("assent", assent.__version__, "INTERNAL")
        assert (span.parent, span.events, span.status.description) == (self.parent.get_span_context(), (), None)
        assert (attributes["assent.outcome"], attributes.get("assent.resources")) == (outcome, resources)
        assert (span.status.status_code.name, attributes.get("error.type")) == (
            ("UNSET", None) if outcome in ("committed", "prepared") else ("ERROR", outcome))
        return attributes


@pytest.fixture
def traces(monkeypatch):
    """A process can set its global provider only once, and never remove it."""
    traces = Traces()
    monkeypatch.setattr("opentelemetry.trace.get_tracer_provider", lambda: traces.provider)
    with use_span(traces.parent):
        yield traces


@pytest.fixture
def driver():
    return psycopg


def test_the_package_waits_for_the_programs_import_and_provider():
    assert python("-c", """if True:
        import assent, sys
        def commit(client=assent.Client()):
            with client.transaction() as t:
                t.execute("bank_a", "SELECT 1")
        commit()
        assert "opentelemetry" not in sys.modules
        from opentelemetry import trace
        from opentelemetry.sdk.trace import TracerProvider, export
        commit()
        trace.set_tracer_provider(provider := TracerProvider())
        provider.add_span_processor(export.SimpleSpanProcessor(export.ConsoleSpanExporter()))
        commit()
        """).count('"assent.commit"') == 1


@with_drivers("psycopg", "asyncpg", "pymysql")
async def test_a_commit(s, traces):
    async with s.transaction() as t:
        await s.move(t)
    attributes = traces.check("committed", (s.resource, "bank_b"))
    assert set(attributes) == {"assent.transaction.id", "assent.resources", "assent.outcome", *PHASES}
    assert attributes["assent.transaction.id"] == t.id and all(attributes[phase] > 0 for phase in PHASES)


def test_the_span_does_not_force_a_logged_decision(client, a, traces):
    with client.transaction() as t:
        t.enlist("bank_a", a)
        sql(a, DEBIT)
    assert "assent.transaction.id" not in traces.check("committed", ("bank_a",))


@pytest.mark.parametrize("statement, error, outcome", [(FAIL_TO_PREPARE, assent.RolledBack, "rolled_back"),
                                                       ("COMMIT", assent.Heuristic, "heuristic")])
def test_a_failed_commit(client, a, b, traces, statement, error, outcome):
    with pytest.raises(error), client.transaction() as t:
        move(t, a, b)
        unseen_sql(a, statement)
    traces.check(outcome)


@with_drivers("psycopg")
async def test_the_time_limit(s, traces):
    await outlast_the_timeout(s, assent)
    assert traces.exporter.get_finished_spans()[-1].attributes["assent.outcome"] == "rolled_back"


@with_drivers("asyncpg")
async def test_a_cancellation_during_the_commit(s, traces, monkeypatch):
    before_next(monkeypatch, "txn_start_commit", asyncio.current_task().cancel)
    with pytest.raises(asyncio.CancelledError):
        await s.assert_moves()
    traces.check("committed")


def test_ctrl_c_before_libtx_has_begun_the_commit(client, a, b, traces, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr("assent._core.real.steps.Steps.seize_all", interrupt)
    with pytest.raises(KeyboardInterrupt), client.transaction() as t:
        move(t, a, b)
    traces.check("rolled_back", None)


def test_a_rollback_and_the_testing_client_make_no_span(client, a, b, traces):
    with pytest.raises(LookupError), client.transaction() as t:
        move(t, a, b)
        raise LookupError
    with assent.testing.Client().transaction() as t:
        move(t, a, b)
    assert not traces.exporter.get_finished_spans()


def test_an_unsampled_commit_reads_no_trace(client, a, b, traces, monkeypatch):
    traces.provider.sampler = ALWAYS_OFF
    monkeypatch.setattr(libtx(), "txn_trace", None)
    with client.transaction() as t:
        move(t, a, b)
    assert balances() == MOVED


@pytest.mark.parametrize("hook", ["on_start", "on_end"])
def test_a_broken_tracer_changes_no_result(client, a, b, traces, hook, caplog):
    setattr(traces.processor, hook, None)
    with client.transaction() as t:
        move(t, a, b)
    assert balances() == MOVED and "TypeError" in caplog.text


@django_site.once
def test_django(site, traces):
    with atomic(*django_site.ALL):
        django_site.add_everywhere(1)
    traces.check("committed", (*BOTH, "bank_m"))
    traces.exporter.clear()
    with pytest.raises(assent.RolledBack), atomic(*django_site.ALL), contextlib.suppress(IntegrityError):
        django_site.Account.objects.create(id=1, balance=0)
    traces.check("rolled_back", ("bank_a",))


@pytest.fixture(params=[SYNC[0], ASYNC[0]])
def banks(request, client, traces):
    with open_banks(request.param, client) as banks:
        yield banks


def test_sqlalchemy(banks, traces):
    def ignore_a_failure(session):
        session.add(Payer(id=2))
        with contextlib.suppress(exc.IntegrityError):
            session.flush()

    banks.run(transfer)
    traces.check("committed")
    traces.exporter.clear()
    with pytest.raises(assent.RolledBack):
        banks.run(ignore_a_failure)
    traces.check("rolled_back", None)


def test_a_services_vote(client, banks, traces):
    """FastAPI makes the request's span."""
    call(client, lambda context: send(banks, make_app(banks, in_session(banks, pay)), context))
    commit = traces.check("committed")
    [traces.parent] = [span for span in traces.exporter.get_finished_spans() if span.kind.name == "SERVER"]
    vote = traces.check("prepared", name="assent.vote")
    assert vote["assent.transaction.id"] == commit["assent.transaction.id"]
