"""Other libraries that patch or extend Django's `Atomic`, as query caches do."""

import contextlib
import dataclasses
import inspect
import pathlib
from unittest import mock

import assent
import django_site
import pytest
from assent.django import atomic
from banks import BANK_A, before_next, python, sql
from blocks import failing
from django.db import DatabaseError, connections, transaction
from django.test import override_settings
from django_site import ALL, add, add_everywhere, connected, denied, gains, once
from joining import FAIL_TO_PREPARE, assert_refused, call
from meddler import Meddler
from test_django import find_session, kill

site = django_site.site
pytestmark = [once, pytest.mark.usefixtures("site")]


@contextlib.contextmanager
def adopting(alias):
    with transaction.atomic(alias), atomic(alias):
        yield


class WithoutSuper(transaction.Atomic):
    def __enter__(self):
        transaction.Atomic.__enter__(self)

    def __exit__(self, *details):
        transaction.Atomic.__exit__(self, *details)


@contextlib.contextmanager
def adopting_a_subclass(alias):
    with WithoutSuper(alias, True, False), atomic(alias):
        yield


each_shape = pytest.mark.parametrize("shape", [atomic, adopting, adopting_a_subclass])


@pytest.fixture
def edges(monkeypatch):
    """What a patch sees of the outermost blocks. As in cacheops, it adds a hook to each."""
    def enter(block, original=transaction.Atomic.__enter__):
        stacks[block.using].append(block)
        original(block)
        if len(stacks[block.using]) == 1:
            seen[block.using].append("enter")
            transaction.on_commit(lambda: seen[block.using].append("hook"), block.using)

    def leave(block, kind, *details, original=transaction.Atomic.__exit__):
        try:
            original(block, kind, *details)
        except DatabaseError:
            kind = "failed commit"
            raise
        finally:
            assert stacks[block.using].pop() is block
            if not stacks[block.using]:
                seen[block.using].append(kind)

    seen, stacks = ({alias: [] for alias in ALL} for _ in range(2))
    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_ATOMIC", True)
    monkeypatch.setattr(transaction.Atomic, "__enter__", enter)
    monkeypatch.setattr(transaction.Atomic, "__exit__", leave)
    return seen


@pytest.mark.parametrize("cache", ["cachalot", "cacheops"])
def test_a_real_cache(r, cache):
    python("-m", "pytest", "-q", "--noconftest", "-p", "no:cacheprovider", "-W", "default", "--tb=short",
           pathlib.Path(__file__).with_name("django_cache_scenes.py"), TEST_DJANGO_CACHE=cache)


@each_shape
@pytest.mark.parametrize("alias", ["default", "bank_m"])
def test_each_block_is_entered_and_left_once(edges, monkeypatch, shape, alias):
    with failing(shape(alias)):
        assert edges[alias] == ["enter"]
        add(alias, 10)
    with pytest.raises(assent.RolledBack), shape(alias), atomic("bank_b"):
        add(alias, 10)
        sql(connections["bank_b"], FAIL_TO_PREPARE)
    with shape(alias):
        add(alias, 1)
        session = find_session(alias)
        before_next(monkeypatch, "txn_free_after_end", lambda: kill(alias, session))
    assert edges[alias] == ["enter", LookupError, "enter", assent.RolledBack, "enter", "hook", None]
    assert sum(gains()) == 1


def test_neither_no_use_nor_a_failed_one_changes_that(edges):
    with denied(), atomic(*ALL):
        for _ in range(2):
            with pytest.raises(assent.Denied):
                sql(connections["default"], "SELECT 1")
    assert (connected(), list(edges.values())) == (["default"], [["enter", "hook", None]] * 3)


def test_an_unknown_outcome_is_a_failed_commit(edges, monkeypatch):
    with override_settings(ASSENT={"COMMIT_TIMEOUT_MS": 500}):
        with Meddler(monkeypatch).withholding_the_decision(), pytest.raises(assent.InDoubt), atomic(*ALL):
            add_everywhere(1)
    assert list(edges.values()) == [["enter", "failed commit"]] * 3


def test_a_service_refuses_the_patchs_hook(client, edges):
    def serve(context):
        with pytest.raises(assent.UsageError), client.join(context) as t, atomic("default"):
            add("default", 1)
        return 500, "", t.vote

    assert_refused(call(client, serve), 500, f"hook of {__name__}")
    assert edges["default"] == ["enter", assent.UsageError]


def test_a_patchs_statement_takes_part(monkeypatch):
    def enter(block, original=transaction.Atomic.__enter__):
        connections[block.using].ensure_connection()
        original(block)
        add(block.using, 1)

    monkeypatch.setattr(transaction.Atomic, "__enter__", enter)
    for block in failing(atomic(*ALL)), atomic(*ALL):
        with block:
            pass
    assert gains() == [1, 1, 1]


def test_a_mock_in_place_of_djangos_methods():
    with mock.patch.multiple(transaction.Atomic, __enter__=mock.Mock(), __exit__=mock.Mock()):
        with failing(atomic(*ALL)):
            add("default", 1)
    assert gains() == [0, 0, 0]


def test_a_replaced_class_runs_its_methods(monkeypatch):
    class ForTenant(transaction.Atomic):
        count = 0

        def __enter__(self):
            super().__enter__()
            type(self).count += 1
            sql(connections[self.using], "SET LOCAL app.tenant = 'acme'")

    monkeypatch.setattr(transaction, "Atomic", ForTenant)
    for shape in transaction.atomic, atomic, adopting:
        with shape("default"):
            assert sql(connections["default"], "SHOW app.tenant") == "acme"
    assert ForTenant.count == 4


def test_djangos_own_block_stays_as_it_is():
    @dataclasses.dataclass(frozen=True)
    class Declined(Exception):
        code: int

    def decline():
        raise Declined(1)

    with pytest.raises(Declined), transaction.atomic():
        transaction.on_commit(decline)
    transaction.Atomic.__enter__(block := transaction.atomic())
    with atomic(*ALL):
        add_everywhere(1)
    transaction.Atomic.__exit__(block, None, None, None)
    assert (type(block), gains()) == (transaction.Atomic, [1, 1, 1])


def test_a_decorator_from_before_the_patch(request, caplog):
    @transaction.atomic
    def fail():
        with atomic(*ALL):
            add("default", 1)
            sql(connections["bank_b"], FAIL_TO_PREPARE)

    edges = request.getfixturevalue("edges")
    with pytest.raises(assent.RolledBack):
        fail()
    assert edges["default"] == ["enter", assent.RolledBack]
    assert "patched" not in caplog.text


def test_a_decorator_from_before_a_patch_that_skips_our_wrapper(monkeypatch):
    @transaction.atomic
    def order():
        with atomic(*ALL):
            add_everywhere(1)

    djangos_enter = inspect.unwrap(transaction.Atomic.__enter__)
    monkeypatch.setattr(transaction.Atomic, "__enter__", lambda block: djangos_enter(block))
    order()
    assert gains() == [1, 1, 1]


@each_shape
@pytest.mark.parametrize("name", ["__enter__", "__exit__"])
def test_a_patch_that_applies_itself_again(monkeypatch, shape, name):
    def patch(block, *details):
        seen.append(block)
        return original(block, *details)

    counts = []
    for _ in range(3):
        if (method := getattr(transaction.Atomic, name)) is not patch:
            original = method
            monkeypatch.setattr(transaction.Atomic, name, patch)
        seen = []
        with shape("default"):
            add("default", 1)
        counts.append(len(seen))
    assert (counts, gains()) == ([1 if shape is atomic else 2] * 3, [3, 0, 0])


def test_a_subclass_and_a_decorator_from_before_the_import():
    python("-c", f"""if True:
        import gc
        from django.conf import settings
        from django.db import connection, transaction
        settings.configure(DATABASES={{"default": {django_site.postgresql(BANK_A, ASSENT_RESOURCE="bank_a")}}})
        class Own(transaction.Atomic):
            pass
        blocks = [transaction.atomic(), Own(None, True, False)]
        gc.freeze()
        import assent.django
        for block in *blocks, Own(None, True, False):
            with block, assent.django.atomic("default"):
                connection.cursor().execute("UPDATE accounts SET balance = balance + 1 WHERE id = 1")""")
    assert gains() == [3, 0, 0]
