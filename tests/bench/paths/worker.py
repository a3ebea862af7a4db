"""A worker is a program that makes transactions in one language. It keeps its connections between orders.

It first prints a JSON string with its versions. Then it reads orders, one on each line:

    DRIVER WORKLOAD VARIANT CLIENTS ACCOUNTS COUNT SECONDS RESOURCE...

Client i makes at least COUNT transactions, for at least SECONDS. Its transaction n uses the account
(i + n * CLIENTS) % ACCOUNTS + 1, where i and n count from 0. Only Java gets more accounts than clients.
The answer is a line of JSON: {"seconds": the run's length, "latencies": a list of seconds for each client}.
Java adds "compiling", the seconds that its JIT compilers have worked during the run.
A worker exits after any error, and at the end of its input.

With a WORKLOAD that ends in ".script", client i replays the first COUNT lines of the file
$BENCH_FOLDER/WORKLOAD.N, where N is i + 1. Each line is a transaction, and tabs separate its statements. A
statement is the index of a RESOURCE, a space, and SQL. The VARIANT is `assent`, `agents` for remote statements,
or `plain` for the driver's own transactions, which commit in turn. A worker reads each file only once.
"""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from typing import Any

from catalog import Load, Path


def find_command(path: Path, variant: str) -> tuple[str, ...]:
    """Each Java variant has its own JVM, so that they share no heap and no compiled code."""
    settings = ("env", "ASSENT_READ_ONLY_SELECTS=on") if variant == "selects" else ()
    return settings + {
        "c": (f"build/release/tests/bench/{'bench_redis' if path.workload == 'job' else 'replay'}",),
        "go": ("build/bench/go",),
        "java": ("java", "@build/bench/java/options", "Application", variant),
        "node": ("node", "tests/bench/node/bench.mjs"),
        "python": (os.environ["TEST_PYTHON"], "-B", "tests/bench/python/bench.py"),
    }[path.language]


class Worker:
    def __init__(self, command: tuple[str, ...], environment: Mapping[str, str] = os.environ) -> None:
        self.name = " ".join(command)
        libraries = dict(LD_LIBRARY_PATH=os.path.abspath("build/release"), PYTHONPATH="libtx/python")
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env={**environment, **libraries})
        self.greeting = self.read_answer()

    def read_answer(self) -> Any:
        assert self.process.stdout
        if not (line := self.process.stdout.readline()):
            sys.exit(f"{self.name} has failed; its error is above")
        return json.loads(line)

    def run(self, path: Path, variant: str, load: Load, count: int, seconds: float) -> dict[str, Any]:
        print(path.driver, path.workload, variant, load.clients, path.count_accounts(load), count,
              f"{seconds:f}", *path.resources, file=self.process.stdin, flush=True)
        return dict(self.read_answer())

    def close(self) -> None:
        self.process.communicate()
        if self.process.returncode != 0:
            sys.exit(f"{self.name} has failed at its end; its error is above")
