"""One alias in a transaction. It is in an atomic block at once, but connects only at its first use."""

import collections
import contextlib
import functools
import itertools
import logging
from collections.abc import Callable, Iterator
from typing import Any

from django.db import DatabaseError, ProgrammingError, connections, transaction

from ..._core.client import Transaction
from ..._drivers.patches import find_library
from ..._native.system import POLLIN, poll
from ..._rules.journal import Journal
from ..._rules.runs import find_source
from ...errors import UsageError
from ..redis.hooks import find_hooks_enlistment
from .guards import COVERED, IS_OWN_HOOK
from .local_settings import LocalSettingsWatch
from .pools import connecting
from .settings import find_resource

# What Django knows of the open blocks, and resets when it connects. Django 3.2 has no atomic_blocks.
_BLOCK_STATE = "savepoint_ids", "atomic_blocks", "run_on_commit", "needs_rollback"
_FLAGS = ("in_atomic_block", "commit_on_exit", "autocommit", "closed_in_transaction", "errors_occurred",
          "execute_wrappers", "savepoint_state")
_OPEN_STATUSES = 1, 2, 3  # libpq's PQTRANS_ACTIVE, PQTRANS_INTRANS and PQTRANS_INERROR

_log = logging.getLogger("assent")
_django = find_library("django")
_savepoint_numbers = itertools.count(1)


class _FirstUse:
    """Stands in for the attribute that holds the driver's connection. All of Django's database work reads it.

    Django's own hooks miss some first uses. `connection_created` does not fire for a persistent connection,
    and an execute wrapper runs after select_for_update() and iterator() have looked for a transaction.
    """

    def __get__(self, wrapper: Any, owner: object = None) -> Any:
        if wrapper is None:
            return self
        wrapper.assent_database.activate()
        return wrapper.connection


@functools.cache
def _make_watching_class(wrapper_class: Any) -> type:
    def validate_no_broken_transaction(wrapper: Any) -> None:
        """Count this as a first use too, because a cursor from before the block never reads the attribute."""
        wrapper_class.validate_no_broken_transaction(wrapper)
        wrapper.connection

    return type(wrapper_class.__name__, (wrapper_class,),
                {"connection": _FirstUse(), "validate_no_broken_transaction": validate_no_broken_transaction})


def _has_block_state(wrapper: Any) -> bool:
    """Check that Django still has these attributes, because setting one that it ignores would go unnoticed."""
    names = {"connection", *_BLOCK_STATE, *_FLAGS} - ({"atomic_blocks"} if _django.predates("4.1") else set())
    return names.issubset(vars(wrapper))


def is_in_transaction(wrapper: Any, connection: Any) -> bool:
    """Ask the driver whether it is in a transaction. Only PostgreSQL's know that without a round trip."""
    return (wrapper.vendor == "postgresql" and connection is not None
            and connection.info.transaction_status in _OPEN_STATUSES)


def is_test_block(block: object) -> bool:
    """True for a block of a `TestCase` itself. Before Django 4.1, true for any block while a test runs."""
    return bool(_django.read_optional(block, "_from_testcase")
                or _django.read_optional(block, "_ensure_durability") is False)


def count_test_blocks(wrapper: Any) -> int:
    """Return how many of the open atomic blocks belong to a `TestCase`, which opens two for a test."""
    if hasattr(wrapper, "atomic_blocks"):
        return sum(map(is_test_block, wrapper.atomic_blocks))
    return min(_count_blocks(wrapper), 2) if is_test_block(transaction.Atomic) else 0


def _count_blocks(wrapper: Any) -> int:
    return len(wrapper.savepoint_ids) + 1 if wrapper.in_atomic_block else 0


def is_in_djangos_block(wrapper: Any) -> bool:
    return _count_blocks(wrapper) > count_test_blocks(wrapper)


def note_djangos_block(wrapper: Any) -> None:
    """Record that we will see the end of the block that has just begun, and the savepoints set so far."""
    vars(wrapper).setdefault("assent_starts", {})[len(wrapper.savepoint_ids)] = wrapper.savepoint_state


def find_start(wrapper: Any) -> int | None:
    """Return that number for Django's outermost block, or None if it began before Assent's import."""
    start: int | None = getattr(wrapper, "assent_starts", {}).get(count_test_blocks(wrapper))
    return start


class Database:
    """`wrapper` is Django's connection. Call `close()` at the end.

    In a `TestCase`, the transaction is a savepoint in the test's own, and its hooks stay there.
    Inside Django's own atomic(), it adopts that block's transaction, and `close()` ends that block.
    """

    def __init__(self, alias: str, owner: Transaction, journal: Journal) -> None:
        self.wrapper = wrapper = connections[alias]
        _django.probe("find the state of a connection's atomic blocks", lambda: _has_block_state(wrapper))
        find_source(wrapper.alias).is_given = True
        self.is_active = self.is_adopted = is_in_djangos_block(wrapper)
        self.depth = count_test_blocks(wrapper)  # the length of savepoint_ids in the program's outermost block
        self.resource = find_resource(alias)
        self._owner = owner
        self._is_in_test = self.depth > 0
        self._must_enlist = self.is_adopted
        self._outermost = transaction.atomic(alias)
        self._inner: list[Any] = []  # None stands for a block that precedes the adoption
        self._unsent: list[str] = []  # savepoints that wait for the first use
        self._earlier_hooks = len(wrapper.run_on_commit) if self._is_in_test else 0
        self._earlier_error = getattr(wrapper, "rollback_exc", None)
        self._journal = journal
        self._first_position = journal.position  # stands for the savepoints from before an adoption
        self._positions: dict[str, int] = {}  # in the journal, by savepoint
        self._wanted_in: set[str] | None = None  # the savepoints around the program's set_rollback(True)
        if not self.is_adopted:
            self._start_waiting()
        self._hooks = contextlib.ExitStack()
        # Insert it at the front, because Django removes others from the end.
        wrapper.execute_wrappers.insert(0, self._watch_statement)
        self._hooks.callback(wrapper.execute_wrappers.remove, self._watch_statement)
        if owner._core.is_joined and not owner._core.parent and wrapper.vendor == "postgresql":
            wrapper.execute_wrappers.insert(1, watch := LocalSettingsWatch(wrapper, lambda: self.has_savepoint))
            self._hooks.callback(wrapper.execute_wrappers.remove, watch)
        COVERED.add(id(wrapper))
        self._hooks.callback(COVERED.discard, id(wrapper))
        self._intercept("connect", self._guard_connect)
        self._intercept("rollback", self._watch_rollback)
        self._intercept("set_rollback", self._watch_set_rollback)
        self._intercept("savepoint", self._watch_savepoint)
        self._intercept("savepoint_rollback", self._watch_savepoint_rollback)
        if self._is_in_test and not self.is_adopted:
            self.enter_savepoint()
        self._own_blocks = len(self._inner)

    @property
    def needs_rollback(self) -> bool:
        return bool(self.wrapper.needs_rollback or self.wrapper.closed_in_transaction)

    @property
    def has_savepoint(self) -> bool:
        return len(self.wrapper.savepoint_ids) > self.depth

    @property
    def has_foreign_block(self) -> bool:
        """True inside one of Django's own atomic blocks, other than the outermost."""
        return len(self.wrapper.savepoint_ids) > self.depth + sum(map(bool, self._inner[self._own_blocks:]))

    @property
    def is_rollback_wanted(self) -> bool:
        """True from set_rollback(True) until the end of the block that this call rolls back."""
        return (self.needs_rollback and self._wanted_in is not None
                and self._wanted_in.issubset(self.wrapper.savepoint_ids))

    @property
    def caught_error(self) -> Exception | None:
        """Return the error that has broken this block.

        Django 4.2 and later keep it, even beyond a transaction.
        """
        error = getattr(self.wrapper, "rollback_exc", None)
        return None if error is self._earlier_error else error

    def describe_damage(self) -> str:
        alias = self.wrapper.alias
        if self.wrapper.closed_in_transaction:
            return f"{alias}: the connection was closed inside the block. Close it afterwards"
        return (f"{alias}: an error was caught inside the block, and Django cannot commit after it. To go on, "
                f'put transaction.atomic("{alias}") inside the `try`. To give up, call set_rollback(True)')

    def add_own_hook(self, hook: Callable[[], None]) -> None:
        """Add a hook that even a joined transaction accepts. The caller must remove it before the end."""
        token = IS_OWN_HOOK.set(True)
        try:
            self.wrapper.on_commit(hook)
        finally:
            IS_OWN_HOOK.reset(token)

    # The program's calls

    def _intercept(self, name: str, method: Callable[..., object]) -> None:
        """Until `close()`, the method gets the wrapper's own one and its arguments."""
        replacement = functools.partial(method, _django.read_method(self.wrapper, name))
        self._hooks.enter_context(_django.replacing(self.wrapper, name, replacement))

    def _watch_statement(self, execute: Callable[..., object], sql: object, *arguments: object) -> object:
        self.wrapper.connection  # Trigger the first use, in case the cursor is from before the block.
        if self.is_active:
            self._owner._core.admit(self.resource, sql, self.wrapper.vendor == "postgresql")
        elif hasattr(self.wrapper, "assent_database"):
            _django.refuse("it cannot notice a connection's first use")
        return execute(sql, *arguments)

    def _watch_rollback(self, original: Callable[[], None]) -> None:
        """Shut the gate at a rollback() in a block, because the program may ignore Django's refusal."""
        if self.wrapper.in_atomic_block:
            self._owner._core.gate.note_own_end(self.resource, "transaction.rollback()")
        original()

    def _watch_set_rollback(self, original: Callable[[bool], None], rollback: bool) -> None:
        original(rollback)
        self._wanted_in = set(filter(None, self.wrapper.savepoint_ids)) if rollback else None

    def _watch_savepoint(self, original: Callable[[], str]) -> str:
        self._positions[sid := original()] = self._journal.position
        return sid

    def _watch_savepoint_rollback(self, original: Callable[[str], None], sid: str) -> None:
        original(sid)
        self._journal.undo(self._positions.get(sid, self._first_position))

    def _guard_connect(self, original: Callable[[], None]) -> None:
        """Refuse a reconnect inside the block, after which Django would commit each statement."""
        if not self.wrapper.in_atomic_block:
            original()
        elif not self.is_active:
            self.activate()
        else:
            self.wrapper.needs_rollback = True
            raise ProgrammingError(f"{self.wrapper.alias}: cannot open a new connection inside atomic(), "
                                   "because it would not be part of the transaction. Run the block again")

    # The first use

    @property
    def found_connection(self) -> Any:
        return self._found[1]

    def _start_waiting(self) -> None:
        wrapper = self.wrapper
        self._found = type(wrapper), wrapper.connection, wrapper.autocommit
        self._switch_driver(autocommit=False)
        del wrapper.connection
        wrapper.__class__ = _make_watching_class(wrapper.__class__)
        wrapper.assent_database = self
        if not self._is_in_test:
            wrapper.in_atomic_block = wrapper.commit_on_exit = True
            wrapper.autocommit = wrapper.needs_rollback = wrapper.closed_in_transaction = False
            if hasattr(wrapper, "atomic_blocks"):
                wrapper.atomic_blocks = [self._outermost]

    def _stop_waiting(self) -> None:
        wrapper = self.wrapper
        wrapper.__class__, wrapper.connection, wrapper.autocommit = self._found
        del wrapper.assent_database
        if not self._is_in_test:
            wrapper.in_atomic_block = wrapper.needs_rollback = False
            wrapper.savepoint_ids, wrapper.run_on_commit = [], []
            if hasattr(wrapper, "atomic_blocks"):
                wrapper.atomic_blocks = []
        self._switch_driver(autocommit=True)

    def _switch_driver(self, autocommit: bool) -> None:
        """Keep a statement that bypasses Django from committing. On MariaDB this would cost round trips."""
        wrapper, connection = self.wrapper, self.found_connection
        if self._is_in_test or wrapper.vendor != "postgresql" or connection is None:
            return
        try:
            if is_in_transaction(wrapper, connection):
                connection.rollback()
            connection.autocommit = autocommit
        except wrapper.Database.Error:
            connection.close()
            wrapper.errors_occurred = True

    def refuse_stray_work(self) -> None:
        """Refuse a statement that has bypassed Django, because it ran before the branch and its savepoints."""
        if not (self.is_active or self._is_in_test) and is_in_transaction(self.wrapper, self.found_connection):
            raise UsageError(f"{self.wrapper.alias}: a statement has bypassed Django, on a cursor or "
                             "connection from before the block, so the block rolls back. Get that object "
                             "inside the block")

    def activate(self) -> None:
        """Begin the branch. If that fails, the next use tries again, so no statement runs outside of it."""
        self._owner._core.gate.check_open()
        self.refuse_stray_work()
        with connecting(self._owner._core, self.wrapper):
            self._activate()

    def _activate(self) -> None:
        wrapper = self.wrapper
        state = {name: getattr(wrapper, name) for name in _BLOCK_STATE if hasattr(wrapper, name)}
        self._stop_waiting()
        try:
            self._begin()
            self.is_active, wrapper.needs_rollback = True, False
            unsent, self._unsent = self._unsent, []
            for savepoint in unsent:
                with wrapper.cursor() as cursor:
                    cursor.execute(wrapper.ops.savepoint_create_sql(savepoint))
        finally:
            if not self.is_active:
                self._start_waiting()
            for name, value in state.items():
                setattr(wrapper, name, value)

    def _begin(self) -> None:
        if self._is_in_test:
            return self._owner._enlist_managed(self.resource, self.wrapper.connection)
        self._outermost.__enter__()
        try:
            with self.wrapper.wrap_database_errors:
                self._owner._enlist_managed(self.resource, self.wrapper.connection)
        except BaseException:
            with self.dropping_on_error():
                self._exit(self._outermost, keep=False)
            raise

    # A transaction that Django has begun

    def adopt(self, n_inner_blocks: int) -> None:
        """Adopt Django's transaction.

        If a savepoint may be open, enlist only at the end, because a return to it would erase the branch's
        marker.
        """
        wrapper, core = self.wrapper, self._owner._core
        self._inner += [None] * n_inner_blocks
        core.order.note_unseen(self.resource)
        for savepoint in wrapper.savepoint_ids:
            if savepoint:
                core.admit(self.resource, wrapper.ops.savepoint_create_sql(savepoint), is_postgresql=True)
        if wrapper.savepoint_state == find_start(wrapper):
            self.enlist_adopted()

    def enlist_adopted(self) -> None:
        if not self._must_enlist:
            return
        try:
            with self.wrapper.wrap_database_errors:
                self._owner._enlist_managed(self.resource, self.wrapper.connection)
        except BaseException as failure:
            # Forbid the commit, because the server may have rolled back Django's earlier work.
            self._owner._core.gate.forbid_commit(f"rolled back, because enlisting has failed: {failure}")
            raise
        self._must_enlist = False

    def forbid_partial_rollback(self) -> None:
        self._owner._core.gate.forbid_commit(
            f"rolled back, because a block has failed that cannot be undone alone: {self.wrapper.alias} became "
            "a part of the transaction inside it. Name that alias in the outermost assent.django.atomic()")
        self.wrapper.needs_rollback = False

    # Savepoints

    def enter_savepoint(self) -> None:
        wrapper = self.wrapper
        block = transaction.atomic(wrapper.alias, savepoint=self.is_active)
        block.__enter__()
        self._inner.append(block)
        if not self.is_active and not wrapper.needs_rollback:
            wrapper.savepoint_ids[-1] = f"assent_{next(_savepoint_numbers)}"
            self._unsent.append(wrapper.savepoint_ids[-1])
            self._positions[self._unsent[-1]] = self._journal.position

    def leave_savepoint(self, keep: bool) -> None:
        wrapper = self.wrapper
        if self._inner[-1] is None:
            self._inner.pop()
            return None if keep else self.forbid_partial_rollback()
        if self._unsent and self._unsent[-1] == wrapper.savepoint_ids[-1]:
            savepoint, wrapper.savepoint_ids[-1] = self._unsent.pop(), None
            wrapper.needs_rollback = False
            if not keep:
                wrapper.run_on_commit = [hook for hook in wrapper.run_on_commit if savepoint not in hook[0]]
            keep = True
        self._exit(self._inner.pop(), keep)

    def _exit(self, block: Any, keep: bool) -> None:
        if not keep:
            self.wrapper.needs_rollback = True
        block.__exit__(None, None, None)

    # The end

    def vote(self) -> None:
        """Raise what would fail a PREPARE. A `TestCase` checks the constraints itself, at the test's end."""
        wrapper = self.wrapper
        if not self.is_active:
            return
        if not wrapper.is_usable():
            raise DatabaseError("a statement has failed in this transaction, or the connection is lost")
        if not self._is_in_test and wrapper.features.can_defer_constraint_checks:
            # Hide the check from a test that counts its queries.
            observers = wrapper.queries_log, wrapper.execute_wrappers
            wrapper.queries_log, wrapper.execute_wrappers = collections.deque(), []
            try:
                wrapper.check_constraints()
            finally:
                wrapper.queries_log, wrapper.execute_wrappers = observers

    def send_tasks(self) -> None:
        """Run the on_commit hooks that only send a task of this transaction, so that no crash loses it."""
        for hook in self.wrapper.run_on_commit[self._earlier_hooks:]:
            if (enlistment := find_hooks_enlistment(hook[1])) and enlistment.core is self._owner._core:
                self.wrapper.run_on_commit = [each for each in self.wrapper.run_on_commit if each is not hook]
                try:
                    hook[1]()
                except Exception:
                    if hook[2:] != (True,):
                        raise
                    _log.exception("a robust on_commit() hook has failed to send its task")

    def take_hooks(self, is_committed: bool) -> list[Any]:
        """Keep Django from running the on_commit hooks. Return those that are due."""
        if self._is_in_test and is_committed:
            return []
        hooks: list[Any] = self.wrapper.run_on_commit[self._earlier_hooks:]
        del self.wrapper.run_on_commit[self._earlier_hooks:]
        return hooks if is_committed else []

    def run_hooks(self, hooks: list[Any]) -> None:
        self.wrapper.run_on_commit = hooks
        self.wrapper.run_and_clear_commit_hooks()

    def close(self, keep: bool) -> None:
        """Leave Django's block. After libtx has ended the branch, that finds nothing to commit or roll back."""
        try:
            if self._own_blocks:
                self.leave_savepoint(keep)
            elif self.is_active:
                self._exit(self._outermost, keep)
                self._drop_if_broken()
        finally:
            self._hooks.close()
            if not self.is_active:
                self._stop_waiting()
        self._drop_if_unfit()

    def _drop_if_unfit(self) -> None:
        suspects = self._owner._core.suspects
        if self.resource in suspects and suspects.close_if_unfit(self.resource, self.wrapper.connection):
            self.wrapper.close()

    def _drop_if_broken(self) -> None:
        """Close a connection whose server has hung up.

        Django misses that, because psycopg 3 sends no commit.
        """
        wrapper = self.wrapper
        if wrapper.vendor == "postgresql" and wrapper.connection is not None:
            if poll([(wrapper.connection.fileno(), POLLIN)], 0) and not wrapper.is_usable():
                wrapper.close()

    @contextlib.contextmanager
    def dropping_on_error(self) -> Iterator[None]:
        """Close the connection after an error, so that it neither hides the outcome nor serves again."""
        try:
            yield
        except Exception as error:
            _log.info("%s: closed the connection, because its clean-up failed: %r", self.wrapper.alias, error)
            with contextlib.suppress(Exception):
                self.wrapper.close()
