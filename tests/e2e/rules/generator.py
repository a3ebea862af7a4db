"""Makes small programs from seeds, and shrinks those that go wrong.

All of them mean the same with one database as with several. So none uses `b` while `a` has a savepoint to
which it may return, because that savepoint would cover `b` only in the oracle.
"""

import itertools
import random
from typing import Any

from steps import BODIES, find_text

MAX_DEPTH = 3
RETURNS = ["rollback_to"] * 3 + ["write_and_rollback_to", "if_rollback_to", "if_not_rollback_to",
                                 "block_rollback_to", "execute_rollback_to", "procedure_rollback_to"]
WRITES = ["write"] * 6 + ["call_writer", "block_writes", "block_with_savepoint", "block_undoes_itself",
                          "unused_handler"]
READS = ["count", "call_reader", "update_no_row"]
FAULTS = ["duplicate", "duplicate", "wrong_syntax"]
TEMPORARY_FAULTS = ["conflict", "conflict", "lose_connection"]


class Generator:
    def __init__(self, seed, database):
        self._random, self._database = random.Random(seed), database
        self._marks = itertools.count(1)
        self._has_temporary_fault = False

    def _chance(self, probability):
        return self._random.random() < probability

    def _pick(self, **weights):
        return self._random.choices(list(weights), list(weights.values()))[0]

    def _make_statement(self, at, names, argument=None):
        name = self._random.choice([name for name in names if find_text(name, self._database)])
        has_argument = "{0}" in find_text(name, self._database)
        return ["sql", at, f"@{name} {argument or f'm{next(self._marks)}'}" if has_argument else f"@{name}"]

    def _make_fault(self, at):
        """Give a program at most one temporary fault, so that the second run of a retry has a known result."""
        if self._has_temporary_fault or self._chance(0.4):
            return ["fail"] if self._chance(0.4) else self._make_statement(at, FAULTS)
        self._has_temporary_fault = True
        return ["once", [self._make_statement(at, ["conflict"] if at == "r" else TEMPORARY_FAULTS)]]

    def make_program(self):
        steps = []
        if self._chance(0.15):
            steps.append(self._make_statement("a", ["write", "write", "count", "call_writer"]))
        steps += [self._make_transaction() for _ in range(2 if self._chance(0.1) else 1)]
        if self._chance(0.05):
            steps = [["lock", "outer", [*steps, ["probe", "outer"]]]]
        return [["retry", 3, steps]] if self._chance(0.5) else steps

    def _make_transaction(self):
        if self._chance(0.04) and not self._has_temporary_fault:
            self._has_temporary_fault = True
            audit = ["transaction", [["once", [["sql", "b", "@conflict"]]], ["sql", "b", "@write audit"]]]
            return ["transaction", [["retry", 3, [self._make_statement("a", ["write"]), audit]]]]
        steps = self._make_list(0, False)
        if self._chance(0.12):
            steps = [["sql", "a", "@hold"], ["try", steps], ["try", [["sql", "a", "@let_go"]]]]
        return ["transaction", steps]

    def _make_list(self, depth, is_undoable):
        return [step for _ in range(self._random.randint(1, 4 - min(depth, 2)))
                for step in self._make_steps(depth + 1, is_undoable)]

    def _make_steps(self, depth, is_undoable):
        at = self._pick(a=5, r=3, b=0 if is_undoable else 3)
        deeper = depth < MAX_DEPTH
        match self._pick(write=10, read=3, fault=1, caught=1.5, call=1, remote_savepoint=1, lock=deeper,
                         savepoint=4 * deeper, nested=3 * deeper, together=0.7 * (depth == 1),
                         ending=0.4 * (depth == 1 and self._database == "mariadb")):
            case "write":
                return [self._make_statement(at, WRITES)]
            case "read":
                return [self._make_statement(at, READS)]
            case "fault":
                return [self._make_fault(at)]
            case "caught":
                return [["try", [self._make_fault(at)]]]
            case "call":
                steps = [self._make_statement("s", ["write", "write", "count"])]
                return [["call", "s", steps + [["fail"]] * self._chance(0.15)]]
            case "remote_savepoint":
                return [["sql", "r", "@savepoint far"], self._make_statement("r", ["write"]),
                        self._make_statement("r", ["rollback_to", "release"], "far")]
            case "lock":
                name = f"depth{depth}"
                return [["lock", name, self._make_list(depth, is_undoable)], ["probe", name]]
            case "savepoint":
                name = self._random.choice(["s1", "s2"])
                steps = [["sql", "a", f"@savepoint {name}"], *self._make_list(depth, True)]
                endings = self._random.choice([RETURNS, RETURNS, ["release"], []])
                return steps + [self._make_statement("a", endings, name) for _ in endings[:1]]
            case "nested":
                steps = self._make_list(depth, True)
                if self._chance(0.6):
                    return [["try", [["nested", "a", [*steps, self._make_fault("a")]]]]]
                return [["nested", "a", steps]]
            case "together":
                return [["together", [self._make_task() for _ in range(self._random.randint(2, 4))]]]
            case "ending":
                return [["try", [self._make_statement("a", ["if_rollback", "swallowed_rollback"])]]]

    def _make_task(self):
        """Its result does not depend on the order of the tasks."""
        write = self._make_statement("a", ["write"])
        withdrawal = [["read", "a", "@lock_counter"], ["sql", "a", "@withdraw"]]
        return self._random.choice([[write], [["nested", "a", withdrawal]], [["nested", "a", withdrawal]],
                                    [["try", [["nested", "a", [write, ["fail"]]]]]]])


class SavepointGenerator(Generator):
    """Puts one call or remote write among savepoints that are set, shadowed, released and returned to.

    Nothing else in the program forbids the commit, because that would hide a mistake in following them.
    """

    def make_program(self) -> list[Any]:
        before = self._make_far_work() if self._chance(0.2) else []
        after = self._make_far_work() if self._chance(0.2) else []
        steps = [*before, *self._make_level(1), *after, self._make_statement(self._pick(a=3, b=1), ["write"])]
        return [["transaction", steps]]

    def make_straight_steps(self) -> list[Any]:
        """Return steps that commit and catch no error, so that a fault leaves all of their rows or none."""
        return [self._make_statement("a", WRITES), *self._make_moves([], 2), *self._make_far_work()]

    def _make_level(self, depth: int) -> list[Any]:
        if self._chance(0.3):
            steps = self._make_level(depth + 1) if depth == 1 and self._chance(0.4) else self._make_far_work()
            if self._chance(0.4):
                return [["nested", "a", steps]]
            failure = self._random.choice([["fail"], ["sql", "a", "@duplicate"]])
            return [["try", [["nested", "a", [*steps, failure]]]]]
        names: list[str] = []
        steps = self._make_moves(names, self._random.randint(1, 3))
        work = self._make_far_work()
        steps += [["nested", "a", work]] if self._chance(0.2) else work
        if self._database == "postgresql" and self._chance(0.3):
            steps.append(self._set_savepoint(names, names[-1]))
            steps += [self._leave_savepoint(names, names[-1], ["release"])] if self._chance(0.6) else []
        elif self._chance(0.4):
            steps.append(self._set_savepoint(names, "s2" if names[0] == "s1" else "s1"))
        else:
            steps += self._make_moves(names, self._random.randint(0, 2))
        if self._chance(0.9):
            steps.append(self._leave_savepoint(names, self._random.choice([names[0], *names]), RETURNS))
        return steps

    def _make_moves(self, names: list[str], count: int) -> list[Any]:
        """`names` has the open savepoints, the oldest first."""
        steps = []
        for _ in range(count):
            if not names or self._chance(0.5):
                steps.append(self._set_savepoint(names, self._random.choice(["s1", "s2"])))
            else:
                endings = ["release"] if names[1:] and self._chance(0.6) else ["rollback_to"]
                steps.append(self._leave_savepoint(names, names[-1], endings))
            if self._chance(0.3):
                steps.append(self._make_statement("a", WRITES))
        return steps

    def _set_savepoint(self, names: list[str], name: str) -> list[Any]:
        if name in names and self._database != "postgresql":  # PostgreSQL only hides the older one.
            names.remove(name)
        names.append(name)
        return ["sql", "a", f"@savepoint {name}"]

    def _leave_savepoint(self, names: list[str], name: str, endings: list[str]) -> list[Any]:
        while names[-1] != name:
            names.pop()
        if endings == ["release"]:
            names.pop()
        return self._make_statement("a", endings, name)

    def _make_far_work(self) -> list[Any]:
        at = self._pick(s=1, r=1)
        steps = [self._make_statement(at, ["write", "write", "call_writer", "block_writes"])]
        if self._chance(0.5):
            inner = [["sql", at, "@savepoint far"], self._make_statement(at, ["write"]),
                     self._make_statement(at, ["rollback_to", "release", "release"], "far")]
            steps = steps * self._chance(0.3) + inner
        return [["call", "s", steps]] if at == "s" else steps


def generate(seed, database):
    """The even seeds are about savepoints and calls."""
    return (Generator if seed % 2 else SavepointGenerator)((seed + 1) // 2, database).make_program()


def generate_straight(seed: int, database: str) -> list[Any]:
    return SavepointGenerator(seed, database).make_straight_steps()


def remove_faults(steps):
    """Return the program as the second run of its retry executes it."""
    def strip(step):
        if step[0] in BODIES:
            return [*step[:-1], remove_faults(step[-1])]
        return step

    return [strip(step) for step in steps if step[0] != "once"]


def _list_smaller(steps):
    """Yield the list without one of its steps, with a step replaced by its body, and with smaller bodies."""
    for i, step in enumerate(steps):
        before, after = steps[:i], steps[i + 1:]
        yield before + after
        if step[0] in ("try", "retry", "nested", "lock"):
            yield before + step[-1] + after
        if step[0] == "together":
            for j in range(len(step[1])):
                yield [*before, ["together", step[1][:j] + step[1][j + 1:]], *after]
        elif step[0] in BODIES:
            for body in _list_smaller(step[-1]):
                yield [*before, [*step[:-1], body], *after]


def shrink(program, goes_wrong):
    while smaller := next((each for each in _list_smaller(program) if goes_wrong(each)), None):
        program = smaller
    return program
