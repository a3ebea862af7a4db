"""Replays the scripts that paths/worker.py describes."""

import contextlib
import functools
import os
import pathlib
from collections.abc import Callable
from typing import Any

from assent import Client

type Statements = list[tuple[int, str]]  # with the index of each one's resource


@functools.cache
def read_script(name: str) -> list[Statements]:
    lines = pathlib.Path(os.environ["BENCH_FOLDER"], name).read_text().splitlines()
    return [[(int(field[0]), field[2:]) for field in line.split("\t")] for line in lines]


class Replayer:
    """One client in one run. Each public method is a variant, and makes the next transaction."""

    def __init__(self, number: int, workload: str, connections: dict[str, Any]) -> None:
        self.transactions = iter(read_script(f"{workload}.{number}"))
        self.banks = list(connections.items())

    def _execute(self, begin: Callable[[str, Any], object]) -> None:
        cursors = {}
        for index, sql in next(self.transactions):
            if index not in cursors:
                begin(*self.banks[index])
                cursors[index] = self.banks[index][1].cursor()
            cursors[index].execute(sql)
            if sql.startswith("SELECT"):
                cursors[index].fetchall()

    def assent(self, client: Client) -> None:
        with client.transaction() as t:
            self._execute(t.enlist)

    def agents(self, client: Client) -> None:
        with client.transaction() as t:
            for index, sql in next(self.transactions):
                t.execute(self.banks[index][0], sql)

    def plain(self, client: Client) -> None:
        with contextlib.ExitStack() as commits:
            self._execute(lambda resource, connection: commits.callback(connection.commit))
