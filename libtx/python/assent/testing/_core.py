"""A transaction without a coordinator, and the record of what has happened."""

import collections
import inspect
import math
import re
import threading
import time
import uuid
from collections.abc import Mapping
from typing import NamedTuple

from .._core.backend import Outcome
from .._core.calls import Call
from .._core.holder import Holder
from .._core.outbox import Command
from .._core.transaction import Core
from .._drivers import find_sentry_class
from .._drivers.link import Link, Purpose
from .._drivers.sentry import Sentry
from .._native.arguments import check_name
from .._native.libtx import TxnStatement, encode
from .._native.rows import Rows
from .._native.runtime import Runtime
from .._native.stats import Stats
from .._rules.causes import Cause, read_cause
from .._rules.facts import MAX_BRANCHES
from .._rules.savepoints import Wrote
from ..errors import (Deadlock, Error, Hazard, Heuristic, InDoubt, Locked, NotFound, Refused, RolledBack,
                      UsageError)
from ._branches import Branch, Ended, Failed, LinkBranch, SavepointBranch, give_back_all, open_branch
from ._calls import StandInCall, find_call
from ._locks import Owner, StandInHolder
from ._prepare import Obstacles

LATENCY_BOUNDS_US = (100, 250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
                     1_000_000, 2_500_000, 5_000_000, 10_000_000, 30_000_000, math.inf)

_COUNTERS = {type(None): "committed", RolledBack: "aborted", Deadlock: "aborted", InDoubt: "in_doubt",
             Heuristic: "heuristic", Hazard: "hazard"}
_outcomes: dict[str, Outcome] = {}  # of all testing clients


def check_resource(name: bytes) -> str:
    return check_name("resource", name.decode(errors="replace"))


class Failure(NamedTuple):
    kind: type[Error]
    retryable: bool
    is_committed: bool


class Ledger:
    """A client's counters, and the failures that its test has planned."""

    def __init__(self) -> None:
        self.is_closed = False
        self.redis_commands: list[tuple[str, str, list[bytes]]] = []
        self.voters: set[str] = set()
        self._mutex = threading.RLock()
        self._counters = dict.fromkeys(Stats._fields[:-1], 0)
        self._latency = dict.fromkeys(LATENCY_BOUNDS_US, 0)
        self._failures: collections.deque[tuple[Failure, int]] = collections.deque()

    def check_open(self) -> None:
        if self.is_closed:
            raise UsageError("the client is closed")

    def plan(self, failure: Failure, times: int) -> None:
        with self._mutex:
            self._failures.append((failure, times))

    def clear_failures(self) -> None:
        with self._mutex:
            self._failures.clear()

    def take_failure(self) -> Failure | None:
        with self._mutex:
            if not self._failures:
                return None
            failure, times = self._failures.popleft()
            if times > 1:
                self._failures.appendleft((failure, times - 1))
            return failure

    def count(self, counter: str, commit_us: int | None = None) -> None:
        with self._mutex:
            self._counters[counter] += 1
            if commit_us is not None:
                self._counters["commit_us"] += commit_us
                for bound in self._latency:
                    self._latency[bound] += commit_us <= bound

    def read_stats(self) -> Stats:
        self.check_open()
        with self._mutex:
            return Stats._make([*self._counters.values(), dict(self._latency)])

    def look_up(self, transaction_id: str) -> Outcome:
        self.check_open()
        if not re.fullmatch("testing-[0-9a-f]{32}", transaction_id):
            raise UsageError(f'"{transaction_id}" is not a transaction id of assent.testing; pass `t.id`')
        if transaction_id not in _outcomes:
            raise NotFound(f"outcome of {transaction_id}: this process has not issued the id")
        return _outcomes[transaction_id]


class StandInCore(Core):
    is_real = False

    def __init__(self, ledger: Ledger, join: bool, timeout_ms: int, runtime: Runtime, name: str | None,
                 wait: bool) -> None:
        super().__init__(runtime, name, wait, timeout_ms)
        self._ledger = ledger
        self._join = join
        self._timeout_ms = timeout_ms
        self._key = f"testing-{uuid.uuid4().hex}"
        self._is_logged = False  # the real transaction would keep its id after the end
        self._resources: dict[str, object] = {}  # the connection, or None for a service
        self._branches: list[Branch] = []  # the program's own connections
        self._managed: list[str] = []
        self.last: set[str] = set()  # the resources that commit after the others
        self._obstacles: list[Obstacles] = []
        self._owners = [Owner(runtime)]  # its own, then those of required locks
        self._commands: list[Command] = []  # from the start of the commit until Redis has them
        self._contexts = 0
        self._failure: Error | None = None  # after it the transaction can only roll back
        self._calls: list[StandInCall] = []
        self._joined_call: StandInCall | None = None
        self._root: StandInCore | None = None  # of a joined one: the transaction that decides
        self._services: list[StandInCore] = []  # of a root: all that have voted yes, in that order
        self._held: list[SavepointBranch] = []  # after a yes vote: what the root's rollback can undo
        self._spent: list[str] = []  # and the resources on which it cannot

    async def _begin(self) -> None:
        self._ledger.check_open()
        if self.context is not None:
            self._join_call(find_call(self.context))
        self._ledger.count("begun")
        _outcomes[self._key] = Outcome.PENDING

    def _join_call(self, call: StandInCall) -> None:
        try:
            call.admit()
        except Error as error:
            self._vote = call.make_vote((RolledBack, error.text, Cause()))
            raise
        self._joined_call, self._root = call, call.caller.find_root()

    def find_root(self) -> "StandInCore":
        return self._root or self

    def _read_id(self) -> str:
        if self._root:
            return self._root._key
        self._is_logged |= self.is_open
        return self._key if self._is_logged else ""

    def _set_name(self, name: bytes) -> None:
        """Do nothing, because only txadmin and the daemons' logs show the name."""

    # Work

    def fail(self, error: Error) -> Error:
        error.transaction_id = self._read_id()
        self._failure = self._failure or error
        self.gate.note_failure(error.text, read_cause(error))
        return error

    def _check_failure(self) -> None:
        if self._failure:
            raise type(self._failure)(f"the transaction can only be rolled back: {self._failure.text}",
                                      self._read_id())

    def _check_new(self, name: bytes) -> str:
        resource = check_resource(name)
        if resource in self._resources:
            raise UsageError(f"{resource} has a branch in this transaction already")
        if len(self._resources) == MAX_BRANCHES:
            raise self.fail(Refused(f"a transaction has at most {MAX_BRANCHES} branches; use fewer resources"))
        return resource

    async def _enlist(self, resource: str, connection: object, is_managed: bool, is_begun: bool) -> None:
        self._check_failure()
        self._check_new(encode("the resource", resource))
        for other, known in self._resources.items():
            if known is connection and known is not None:
                raise UsageError(f"{resource}: the connection is enlisted already, for {other}")
        if is_managed:
            self._managed.append(resource)
        else:
            branch = await open_branch(resource, connection, Purpose.OWN, self.runtime, self._join)
            self._branches.append(branch)
        self._resources[resource] = connection
        if is_managed or self._join:
            self.gate.unbranched.add(resource)
        if (driver := find_sentry_class(connection)) and driver.is_postgresql:
            await self._watch_obstacles(resource, connection, driver, is_managed, is_begun)

    async def _watch_obstacles(self, resource: str, connection: object, driver: type[Sentry], is_managed: bool,
                               is_begun: bool) -> None:
        is_own_transaction = not self._join
        if is_managed:
            is_own_transaction = is_begun or not driver.is_in_transaction(connection)
            if not driver.is_in_transaction(connection) and driver.is_autocommit(connection):
                return
        run = None if is_managed or self._join else self._branches[-1].run
        self._obstacles.append(obstacles := Obstacles(resource, connection, self.gate.savepoints, run))
        await obstacles.start(is_own_transaction)

    async def _execute(self, statements: Mapping[str, TxnStatement], last: bool,
                       must_ask: bool = False) -> dict[str, tuple[Rows, Wrote]]:
        for statement in statements.values():
            if self._resources.get(resource := check_resource(statement.resource)) is not None:
                raise UsageError(f"{resource} is enlisted with a connection; execute the statement on that")
        if not statements:
            return {}
        raise self.fail(Refused(f"{', '.join(statements)}: assent.testing has no agent that could execute the "
                                "statement. Test this code with assent.Client and real daemons, or enlist a "
                                "connection and execute the statement on that"))

    def _must_queue(self, resource: str, statement: str) -> bool:
        """True for a command of Redis, which any single word counts as."""
        is_command = statement.isalpha() and resource not in self._resources
        return is_command or super()._must_queue(resource, statement)

    async def _send_commands(self, commands: list[Command]) -> None:
        try:
            for resource in dict.fromkeys(command.resource for command in commands):
                self._resources[self._check_new(encode("the resource", resource))] = None
        except Error as cause:
            self.gate.forbid_commit(f"rolled back: {cause}")
        self._commands = commands

    async def _run_commands(self) -> None:
        """Run the queued commands. Call it after the databases' commits, which the real ones follow too."""
        for service in self._services:
            await service._run_commands()
        commands, self._commands = self._commands, []
        self._ledger.redis_commands += [(c.resource, c.name, c.arguments) for c in commands if c.name]
        for command in commands:
            if command.run_directly and inspect.isawaitable(result := command.run_directly()):
                await result

    def _export(self, resource: bytes) -> str:
        self._check_failure()
        self._refuse_if_joined("t.export()")
        if self._resources.get(name := check_resource(resource), self) is not None:
            self._resources[self._check_new(resource)] = None
        self._contexts += 1
        return f"{self._read_id()}/{name}/{self._contexts}"

    def _open_call(self, service: bytes | None) -> Call:
        own = self._joined_call.service if self._joined_call else ""
        name = check_name("service", own if service is None else service.decode(errors="replace"))
        self._is_logged = True
        self._calls.append(call := StandInCall(self, name, self._ledger.voters))
        return call

    def _refuse_if_joined(self, what: str) -> None:
        if self.is_joined:
            raise self.fail(Refused(f"a joined transaction cannot use {what}; leave that to the caller"))

    def _commit_last(self, resource: bytes) -> None:
        if (name := check_resource(resource)) not in self._resources:
            raise UsageError(f"{name} has no branch in this transaction yet; enlist or use it first")
        self.last.add(name)

    async def _lock(self, name: bytes, shared: int, wait_ms: int) -> None:
        self._check_failure()
        self._refuse_if_joined("named locks")
        try:
            await self._owners[0].take(name, bool(shared),
                                       self._timeout_ms if wait_ms < 0 else min(wait_ms, self._timeout_ms))
        except Locked as error:
            error.transaction_id = self._read_id()
            raise
        except Deadlock as error:
            self._deadlock = self.fail(error)
            raise
        except BaseException as mishap:
            self.gate.forbid_commit(f"rolled back, because a request for a lock failed: {mishap!r}")
            raise
        self._is_logged = True

    async def _require(self, holder: Holder) -> None:
        self._check_failure()
        self._refuse_if_joined("named locks")
        if not isinstance(holder, StandInHolder) or holder.client is not self._ledger:
            raise UsageError("the lock belongs to another client")
        holder.check_held()
        holder.owner.keep()
        self._owners.append(holder.owner)
        self._is_logged = True

    # The end

    def _list_links(self) -> list[Link]:
        return [branch.link for branch in self._branches if isinstance(branch, LinkBranch)]

    async def _conclude(self, commit: bool) -> None:
        start = time.monotonic()
        _outcomes[self._key] = Outcome.ABORTED
        self.has_loose_work |= any(call.may_have_committed_alone for call in self._calls)
        for branch in self._branches:
            if not await branch.seize(self.expiry.read_left_ms()):
                self.gate.forbid_commit(
                    f"{branch.resource}: rolled back, because the connection was busy at the commit")
        if self._joined_call and self._root:
            return await self._cast_vote(self._joined_call, self._root, commit and not self.gate.objection)
        if not commit or self.gate.objection:
            self._ledger.count("rolled_back")
            await self._roll_back(self._branches)
            return
        self.verdict = await self._collect_votes()
        self._is_logged |= len(self._resources) > 1
        failure = None if self.verdict else self._ledger.take_failure()
        if failure and failure.is_committed and self._managed:
            self.verdict = UsageError(f"{self._managed[0]}: assent.testing cannot commit a connection of "
                                      "Django or SQLAlchemy and raise InDoubt too. Leave out `committed=True`")
        if self.verdict or (failure and not failure.is_committed):
            await self._roll_back(self._branches)
        else:
            await self._commit()
        if failure and not self.verdict:
            self.verdict = failure.kind("the test has asked for this failure of the commit", self._read_id())
            self.verdict.retryable = failure.retryable
        self.is_committed = self.verdict is None
        self.is_completed = self.is_committed and self.wait
        self._is_left_to_framework = self.is_committed and bool(self._managed)
        took_us = round((time.monotonic() - start) * 1e6)
        self._ledger.count(_COUNTERS.get(type(self.verdict), "aborted"), took_us)
        if _outcomes[self._key] is Outcome.COMMITTED and not self._managed:
            await self._run_commands()

    async def _collect_votes(self) -> Error | None:
        if self._failure:
            kind = Deadlock if isinstance(self._failure, Deadlock) else RolledBack
            error = kind(f"rolled back: {self._failure.text}", self._read_id())
            return read_cause(self._failure).mark(error)
        for call in self._calls:
            if not call.is_accepted:
                return call.explain_missing_vote(self._read_id())
        if self.expiry.is_over():
            return RolledBack(self.expiry.explain(), self._read_id())
        try:
            for branch in self._branches:
                await branch.vote()
            await self._vote_on_obstacles()
        except Failed as cause:
            return cause.explain(cause.outcome, "", self._read_id())
        return None

    async def _vote_on_obstacles(self) -> None:
        """Check the branches that the real client would prepare for what PREPARE would refuse."""
        linked = {branch.resource: branch for branch in self._branches if isinstance(branch, LinkBranch)}
        writers = {resource for resource, branch in linked.items() if branch.has_written}
        writers |= self._list_written() - linked.keys()
        writers |= {resource for resource, connection in self._resources.items() if connection is None}
        writers |= {each.resource for each in self._obstacles
                    if each.resource not in writers and await each.holds_anything()}
        must_prepare = len(writers) > 1 or self.is_joined or self._is_logged
        for obstacles in self._obstacles:
            await obstacles.vote(must_prepare and obstacles.resource in writers)

    async def _cast_vote(self, call: StandInCall, root: "StandInCore", is_wanted: bool) -> None:
        if self._abstains:
            self._hear_refusing_parts()
        if is_wanted:
            self.verdict = await self._collect_votes()
            if not (self.verdict or call.caller.is_open):
                self.verdict = RolledBack("rolled back: the caller's transaction is over", self._read_id())
        if is_wanted and not self.verdict:
            await self._keep_work(root)
        else:
            await self._roll_back(self._branches)
        self.is_prepared = is_wanted and not self.verdict
        call.forbids_retry = self.has_loose_work
        has_work_below = any(each.has_work for each in self._calls)
        if self.is_prepared:
            call.has_work = has_work_below or bool(self._commands or self._list_written()) or any(
                branch.has_written for branch in self._branches)
            root._services.append(self)
            self._vote = call.make_vote(None)
        elif self._abstains and not (has_work_below or self.verdict or self._failure):
            self._vote = call.make_vote(None)
        elif error := self.verdict or self._failure:
            kind = type(error) if isinstance(error, (Deadlock, Heuristic, Hazard)) else RolledBack
            self._vote = call.make_vote((kind, error.text, read_cause(error)))
        else:
            self._vote = call.make_vote((RolledBack, *self._choose_grounds()))

    async def _keep_work(self, root: "StandInCore") -> None:
        """Hold the work in savepoints until the decision if possible, because the connections go back now."""
        if self._join and (root.runtime.is_async or not self.runtime.is_async):
            self._held = [branch for branch in self._branches if isinstance(branch, SavepointBranch)]
            for branch in self._held:
                branch.hold()
        else:
            self._spent = [branch.resource for branch in self._branches if branch.has_written]
            await self._commit()

    async def _undo_services(self) -> None:
        while self._services:
            service = self._services.pop()
            for branch in service._held:
                try:
                    await branch.roll_back()
                except Failed:
                    service._spent.append(branch.resource)
            if service._spent:
                self.verdict = Heuristic(f"{service._spent[0]}: assent.testing has kept the service's work at "
                                         "its vote, and cannot undo it. Give the service a client with "
                                         "join=True, or test this with real daemons", self._read_id())

    async def _commit(self) -> None:
        self._branches.reverse()
        self._branches.sort(key=lambda branch: (not branch.has_written, branch.resource in self.last))
        for count, branch in enumerate(self._branches):
            self.verdict = InDoubt("the commit was given up before its end", self._key)
            _outcomes[self._key] = Outcome.FORGOTTEN
            try:
                await branch.commit()
            except Failed as cause:
                await self._stop_commit(count, cause)
                return
        self.verdict = None
        _outcomes[self._key] = Outcome.COMMITTED

    async def _stop_commit(self, count: int, cause: Failed) -> None:
        if done := ", ".join(branch.resource for branch in self._branches[:count]):
            self.verdict = cause.explain(Hazard if cause.is_lost else Heuristic,
                                         f"assent.testing has committed {done}, but then this failed: ",
                                         self._read_id())
        elif cause.is_lost:
            is_alone = len(self._resources) == 1  # The others are rolled back, whatever became of this one.
            self.verdict = cause.explain(InDoubt if is_alone else Hazard, "", self._read_id())
        else:
            self.verdict = cause.explain(RolledBack, "", self._read_id())
            _outcomes[self._key] = Outcome.ABORTED
        await self._roll_back(self._branches[count:])

    async def _roll_back(self, branches: list[Branch]) -> None:
        for branch in branches:
            try:
                await branch.roll_back()
            except Ended as cause:
                if not isinstance(self.verdict, (Heuristic, cause.outcome)):
                    self.verdict = cause.explain(cause.outcome, "", self._read_id())
            except Failed:  # Ignore it, because the server rolls back for a lost connection.
                pass
        await self._undo_services()

    async def leave(self, exception: BaseException | None) -> None:
        if self._is_left_to_framework and not self.is_committed:  # Its own commit has failed.
            _outcomes[self._key] = Outcome.ABORTED if self.is_undone else Outcome.FORGOTTEN
        if self._is_left_to_framework and self.is_committed:
            try:
                await self._run_commands()
            except Exception as mishap:
                exception = exception or mishap
        await super().leave(exception)

    async def _free(self) -> None:
        try:
            while self._obstacles:
                self._obstacles.pop().close()
            await give_back_all(self._branches, self.is_kept)
        finally:
            while self._owners:
                self._owners.pop().release()
