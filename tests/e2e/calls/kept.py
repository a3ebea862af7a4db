"""The checks of a service that keeps its MariaDB connection until the caller decides. Its pool has two."""

import contextlib
import json
import os
import subprocess
import time

import assent
import middleware
from banks import execute, wait_for

CALLS = 10
SLOW_S = 0.9  # then a service may have stopped waiting
SESSIONS = "SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = 'app'"
LOG = "SELECT thread_id, command_type, argument FROM mysql.general_log WHERE user_host LIKE '%app%'"


class Subject(middleware.Subject):
    def __init__(self, command, banks, protocol):
        super().__init__(command, banks, protocol, pool_size=2)
        self.root = banks.connect("a", "root")
        execute(self.root, "SET GLOBAL log_output = 'TABLE', general_log = ON")

    def restart(self):
        assert not self.adapter.finish()
        self.facts = self.adapter.start(pool_size=2)

    def vote(self, t, mark="'service'"):
        """Call the service, which inserts the value of this expression."""
        write = ["sql", "mariadb_a", f"INSERT INTO marks VALUES ({self.number}, {mark})"]
        with t.call("service") as call:
            response = self.start([["transaction", [write]]], {"Assent-Context": call.context})[0]()
            call.accept(response.list_values("assent-vote")[0])

    def record(self, *transactions):
        """Run these, and return the service's requests. If the machine has stalled, begin again."""
        for _ in range(5):
            self.begin()
            with self.client.transaction() as t:
                self.vote(t, "'first'")
            self.begin()
            execute(self.root, "TRUNCATE mysql.general_log")
            if max(map(self._time, transactions)) < SLOW_S:
                return execute(self.root, LOG)
            self.restart()
        raise AssertionError("the transactions are always slow")

    def _time(self, work):
        start = time.monotonic()
        with self.client.transaction() as t:
            work(t)
        return time.monotonic() - start


def count(log, part):
    return sum(part in text for _, _, text in log)


def count_sessions():
    status = subprocess.check_output([f"{os.environ['ASSENT_BUILD']}/txadmin", "status", "--json"],
                                     env={**os.environ, "ASSENT_IDENTITY": os.environ["STAGE_OPERATOR_KEY"]})
    return json.loads(status)["ledger"]["open_sessions"]


def check_commit_needs_no_login_and_four_requests(s):
    """The next call may come just before the connection is back, so the pool may open its second one."""
    log = s.record(*[lambda t: s.vote(t, "@@wait_timeout")] * CALLS)
    new = {session for session, command, _ in log if command == "Connect"}
    assert len(new) <= 1 and count(log, "XA COMMIT") == CALLS, log
    # A pool's own ROLLBACK follows the commit, so the log may lack it.
    known = [entry for entry in log if entry[0] not in new and entry[2] != "ROLLBACK"]
    assert len(known) == count(known, "INTO marks") * (4 + s.facts.get("own_requests", 0)) > 0, known
    s.expect_rows(*["28800"] * CALLS)


def check_rollback_keeps_the_connection(s):
    def roll_back(t):
        s.vote(t)
        t.rollback()
        assert wait_for(lambda: not execute(s.root, "XA RECOVER"))

    log = s.record(roll_back, roll_back, roll_back, lambda t: s.vote(t, "@@wait_timeout"))
    assert sum(command == "Connect" for _, command, _ in log) <= 1 and count(log, "XA ROLLBACK") >= 2, log
    s.expect_rows("28800")


def check_further_calls_of_a_transaction_do_not_wait_for_the_first(s):
    """Only the first keeps its connection, and still has it at the commit."""
    log = s.record(lambda t: [s.vote(t, number) for number in range(3)])
    assert count(log, "XA COMMIT") == 1, log
    s.expect_rows("0", "1", "2")


def check_agent_finishes_the_branch_of_a_lost_connection(s):
    with s.client.transaction() as t:
        s.vote(t)
        execute(s.root, "KILL USER app")
    s.expect_rows("service")
    s.restart()  # Its pool may have a dead connection.


def check_slow_callers_leave_the_pool_to_others(s):
    with contextlib.ExitStack() as callers:
        for number in range(6):
            callers.enter_context(assent.outside())
            s.vote(callers.enter_context(s.client.transaction()), number)
        assert wait_for(lambda: not execute(s.root, SESSIONS))
    s.expect_rows(*"012345")
    s.restart()  # It would keep no connection for a while.


def check_closing_client_ends_its_session_and_still_commits(s):
    """This comes last."""
    with s.client.transaction() as t:
        s.vote(t)
        before = count_sessions()
        s.adapter.ask([["close"]])
        assert s.adapter.stop() == 0
        assert count_sessions() < before or s.facts.get("leaves_its_loop")
    s.expect_rows("service")
