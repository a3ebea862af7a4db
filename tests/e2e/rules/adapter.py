"""Runs programs in a binding's adapter, and collects what they have done."""

import itertools
import json
import os
import select
import subprocess

from banks import wait_for
from plain import Outcome
from steps import REMOTE, DoesNotApply, has_statement, translate

ANSWER_PATIENCE_S = 60
CLOSE_PATIENCE_S = 5
NEXT_USER = [["sql", "a", "@write next"], ["sql", "b", "@write next"]]


class Broken(Exception):
    """The adapter hangs, has ended, or has left a branch that nobody finishes."""


def read_entries(words):
    """Return the entries of `NAME KIND COMMAND… [-- NAME …]` by their kind."""
    entries = [list(group) for is_gap, group in itertools.groupby(words, "--".__eq__) if not is_gap]
    return {kind: [entry for entry in entries if entry[1] == kind] for _, kind, *_ in entries}


class Adapter:
    def __init__(self, command, banks, is_testing, ignored):
        """`ignored` has the letters of the resources whose rows do not count."""
        self.banks, self.is_testing, self.ignored = banks, is_testing, ignored
        self._command, self._process = command, None
        self.ports = banks.ports
        self.seen = []  # what the last program has read
        self._results = {}  # the rows of each program, as they were at its end

    def ask(self, value):
        self._process.stdin.write(json.dumps(value) + "\n")
        self._process.stdin.flush()
        is_ready = select.select([self._process.stdout], [], [], ANSWER_PATIENCE_S)[0]
        if not (line := is_ready and self._process.stdout.readline()):
            self._process.kill()
            self._process.wait()
            self._process = None
            raise Broken("the adapter has ended" if is_ready else "the adapter does not answer")
        return json.loads(line)

    def start(self, **more):
        """Return the adapter's first answer."""
        self._process = subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                         text=True)
        ports = {self.banks.resources[at]: port for at, port in self.ports.items() if at != REMOTE}
        if jobs := os.environ.get("STAGE_JOBS_PORT"):
            ports["jobs"] = int(jobs)
        return self.ask({"kind": self.banks.kind, "testing": self.is_testing, "ports": ports, **more})

    def drop_ignored(self, rows):
        return [row for row in rows if row.partition(":")[0] not in self.ignored]

    def run(self, program, may_be_dirty=False, awaits_agents=False):
        number = next(self.banks.numbers)
        steps = translate(program, self.banks.database, number, self.banks.resources, not self.is_testing)
        if not self._process:
            self.start()
        if has_statement(program, "lock_counter"):
            self.banks.add_counter(number)
        if (answer := self.ask(steps)) is None:
            raise DoesNotApply("the adapter cannot express the program")
        if awaits_agents and not wait_for(lambda: not self.banks.has_prepared()):
            raise Broken(f"a branch stays prepared after the answer {answer}")
        self.seen = answer["seen"]
        self._results[number] = self.banks.read_rows(number)
        is_clean = may_be_dirty or not has_statement(program, "hold") or wait_for(
            lambda: not self.banks.has_session_lock(number), CLOSE_PATIENCE_S)
        return Outcome(self.drop_ignored(self._results[number]), bool(answer["error"]), answer["runs"],
                       [each for each in answer["seen"] if each in ("locked", "free")],
                       f"{answer['error']}: {answer.get('message')}", not is_clean,
                       answer["error"] == "unknown")

    def check_pools(self):
        """Return a complaint unless the pools' next user has a working connection without a transaction."""
        outcome = self.run(NEXT_USER)
        if outcome.rows != ["a:next", "b:next"]:
            return f"the pools' next user has the rows {outcome.rows} ({outcome.message})"

    def stop(self):
        """Let the adapter exit, and return its status."""
        if not self._process:
            return 0
        self._process.stdin.close()
        return self._process.wait(ANSWER_PATIENCE_S)

    def finish(self):
        """Return a complaint if work is left open, a row has come late, or the adapter exits with an error."""
        is_settled = wait_for(lambda: not self.banks.has_open_work())
        now = self.banks.read_all_rows()
        late = [number for number, rows in self._results.items() if now.get(number, []) != rows]
        status = self.stop()
        if not is_settled:
            return "a transaction stays open or prepared"
        if late:
            return f"the rows of the programs {late} have changed after their ends"
        return f"the adapter has exited with {status}" if status else None
