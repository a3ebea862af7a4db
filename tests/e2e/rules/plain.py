"""The oracle: runs a program in ordinary transactions of the plain driver, with all tables in one database."""

import contextlib
import dataclasses
import re

import psycopg2
import pymysql

from banks import LETTERS, execute
from steps import has_statement, translate

DRIVER_ERRORS = psycopg2.Error, pymysql.Error
TEMPORARY_NUMBERS = {1205, 1317, 1927, 2006, 2013}
HIDDEN_RETURN = re.compile(r"(IF|BEGIN|EXECUTE|CALL) .*(BACK TO s|return_to_s)")
HIDDEN_ROLLBACK = re.compile(r"ROLLBACK; END")
FAR_MARK = re.compile(r"'([rs]:\w+)'")


@dataclasses.dataclass
class Outcome:
    rows: list
    has_failed: bool
    runs: int = 0
    probes: list = dataclasses.field(default_factory=list)
    message: str = ""
    is_dirty: bool = False  # the session still has the program's lock
    is_unknown: bool = False  # the error says that work may be committed
    # The oracle's: the rows before each commit, at which a refusal may stop, and what the program has done.
    stops: list = dataclasses.field(default_factory=list)
    traits: set = dataclasses.field(default_factory=set)

    def describe(self) -> str:
        error = f"the error {self.message!r}" if self.has_failed else "no error"
        probes = f", the probes {self.probes}" if self.probes else ""
        return f"the rows {self.rows}, {self.runs} runs{probes}, and {error}"


class Failure(Exception):
    def __init__(self, message, is_temporary=False):
        super().__init__(message)
        self.is_temporary = is_temporary


@dataclasses.dataclass
class Transaction:
    connection: object
    locks: set = dataclasses.field(default_factory=set)  # held until its end, like pg_advisory_xact_lock()
    last_failure: Failure | None = None
    has_met_temporary: bool = False
    far_marks: set = dataclasses.field(default_factory=set)  # written by remote statements and services
    has_later_savepoint: bool = False  # one that was set after such a write


class Oracle:
    def __init__(self, banks):
        self._banks = banks
        self._idle = []

    def run(self, program):
        number = next(self._banks.numbers)
        steps = translate(program, self._banks.database, number, dict.fromkeys(LETTERS))
        if has_statement(program, "lock_counter"):
            self._banks.add_counter(number)
        self._number, self._outcome = number, Outcome([], has_failed=False)
        self._open, self._held, self._seen_once, self._value, self._commits, self._depth = [], [], [], 0, 0, 0
        try:
            self._run(steps)
        except Failure as failure:
            self._outcome.has_failed, self._outcome.message = True, str(failure)
        self._outcome.rows = self._banks.read_rows(number, "a")
        self._outcome.is_dirty |= self._banks.has_session_lock(number)
        return self._outcome

    def _run(self, steps):
        for step in steps:
            if step[0] != "once":
                getattr(self, f"_do_{step[0]}")(*step[1:])
            elif not any(step is other for other in self._seen_once):
                self._seen_once.append(step)
                self._run(step[1])

    @contextlib.contextmanager
    def _borrow(self):
        connection = self._idle.pop() if self._idle else self._banks.connect("a")
        try:
            yield connection
        finally:
            with contextlib.suppress(*DRIVER_ERRORS):  # Drop it if it is lost.
                execute(connection, "ROLLBACK")
                self._idle.append(connection)

    def _send(self, connection, text):
        try:
            return execute(connection, text.replace("{value}", str(self._value)))
        except psycopg2.Error as error:
            raise Failure(str(error), error.pgcode in (None, "40001", "57P01"))
        except pymysql.Error as error:
            is_closed = isinstance(error, pymysql.InterfaceError)
            raise Failure(str(error), is_closed or error.args[0] in TEMPORARY_NUMBERS)

    def _note_stop(self):
        self._outcome.stops.append(self._banks.read_rows(self._number, "a"))

    def _do_transaction(self, steps):
        self._note_stop()
        with self._borrow() as connection:
            self._open.append(transaction := Transaction(connection))
            try:
                self._send(connection, "BEGIN")
                self._run(steps)
                self._note_stop()
                if transaction.last_failure and not self._banks.is_postgresql:
                    self._outcome.traits |= {"caught-mariadb-error", "checked-mariadb-error"}
                self._send(connection, "SELECT 1")  # It fails if PostgreSQL would turn COMMIT into ROLLBACK.
                self._send(connection, "COMMIT")
                self._commits += 1
                if transaction.far_marks - set(self._banks.read_rows(self._number, "a")):
                    self._outcome.traits.add("undone-far-write")
            finally:
                self._open.pop()

    def _note_far_work(self, transaction: Transaction, text: str) -> None:
        transaction.far_marks.update(FAR_MARK.findall(text))
        transaction.has_later_savepoint |= bool(transaction.far_marks) and text.startswith("SAVEPOINT s")
        if transaction.has_later_savepoint and HIDDEN_RETURN.match(text):
            self._outcome.traits.add("hidden-return-to-later-savepoint")

    def _do_sql(self, _, text):
        if self._depth and HIDDEN_RETURN.match(text):
            self._outcome.traits.add("hidden-return-in-nested")
        if HIDDEN_ROLLBACK.search(text):
            self._outcome.traits.add("hidden-rollback")
        if self._open:
            self._note_far_work(self._open[-1], text)
            try:
                return self._send(self._open[-1].connection, text)
            except Failure as failure:
                self._open[-1].last_failure = failure
                self._open[-1].has_met_temporary |= failure.is_temporary
                raise
        self._note_stop()
        self._commits += not text.startswith("SELECT count")
        with self._borrow() as connection:
            return self._send(connection, text)

    _do_remote = _do_sql

    def _do_read(self, resource, text):
        self._value = self._do_sql(resource, text)[0][0]

    def _do_retry(self, attempts, steps):
        if self._open:
            self._outcome.traits.add("retry-in-transaction")
        for attempt in range(1, attempts + 1):
            self._outcome.runs += 1
            commits = self._commits
            try:
                return self._run(steps)
            except Failure as failure:
                if attempt == attempts or not failure.is_temporary or self._open or commits != self._commits:
                    raise

    def _do_try(self, steps):
        with contextlib.suppress(Failure):
            self._run(steps)
        if self._open and self._open[-1].has_met_temporary:
            self._outcome.traits.add("caught-temporary-error")

    def _do_fail(self):
        raise Failure("the program's own error")

    def _do_nested(self, _, steps):
        transaction, name = self._open[-1], f"nested_{self._depth}"
        earlier_failure = transaction.last_failure
        self._do_sql(None, f"SAVEPOINT {name}")
        self._depth += 1
        try:
            self._run(steps)
            # Allow a dirty session if the release fails, because psycopg then leaves its transaction failed.
            was_dirty, self._outcome.is_dirty = self._outcome.is_dirty, True
            self._do_sql(None, f"RELEASE SAVEPOINT {name}")
            self._outcome.is_dirty = was_dirty
        except Failure:
            with contextlib.suppress(Failure):
                self._do_sql(None, f"ROLLBACK TO {name}")
                transaction.last_failure = earlier_failure
            raise
        finally:
            self._depth -= 1

    def _do_call(self, resource, steps):
        self._outcome.traits.add("service-commits-at-vote")
        self._do_nested(resource, steps)

    def _do_lock(self, name, steps):
        if self._open:
            self._outcome.traits.add("lock-in-transaction")
            self._open[-1].locks.add(name)
        self._held.append(name)
        try:
            self._run(steps)
        finally:
            self._held.pop()

    def _do_probe(self, name):
        is_locked = name in self._held or any(name in transaction.locks for transaction in self._open)
        self._outcome.probes.append("locked" if is_locked else "free")

    def _do_together(self, bodies):
        self._outcome.traits.add("concurrent")
        failures = []
        for steps in bodies:
            try:
                self._run(steps)
            except Failure as failure:
                failures.append(failure)
        if failures:
            raise failures[0]
