"""Runs beside the servers of servers.c, and prints a record for each round. main.py passes the plan as JSON."""

import itertools
import json
import os
import random
import signal
import sys
import time
from typing import Any

import meters
from books import Books
from catalog import DISTANCE, ONE, PATHS_BY_NAME, SETTINGS, Load, Path
from worker import Worker, find_command

WARM_UP_PASSES = 3  # A compiler should see all paths early.
STEADY_SHARE = 0.02  # A JVM is steady if it compiles for less than this share of WARM_UP_PASSES in a row.
MOST_PASSES = 45
TWO_PHASE_WRITES = 5  # two in each database, and the decision


def emit(**record: Any) -> None:
    print(json.dumps(record), flush=True)


class Bench:
    """The paths of one language."""

    def __init__(self, plan: dict[str, Any], books: Books, paths: list[Path]) -> None:
        self.plan, self.books, self.paths, self.setting = plan, books, paths, SETTINGS[plan["setting"]]
        self.loads = tuple(Load(*load) for load in plan["loads"])
        self.variants = [(path, variant) for path in paths for variant in path.list_variants(self.setting)]
        commands = dict.fromkeys(find_command(*variant) for variant in self.variants)
        self.workers = {command: Worker(command) for command in commands}

    def run(self, path: Path, variant: str, load: Load, count: int, seconds: float) -> dict[str, Any]:
        worker, before = self.workers[find_command(path, variant)], self.books.read(path)
        meter = meters.Meter(worker.process.pid, os.getppid())
        answer = worker.run(path, variant, load, count, seconds)
        by_client = answer["latencies"]
        cpu_ms, forced_writes = meter.read_cpu_ms(), meter.read_forced_writes()
        elapsed = answer["seconds"] + self.books.check(path, variant, load, before, list(map(len, by_client)))

        latencies = sorted(itertools.chain(*by_client))
        n = len(latencies)
        figures = dict(transactions_per_second=n / elapsed, p50_ms=1000 * latencies[n // 2],
                       p99_ms=1000 * latencies[n * 99 // 100],
                       cpu_ms={kind: ms / n for kind, ms in cpu_ms.items()})
        if "compiling" in answer:
            figures["compiling"] = answer["compiling"] / elapsed
        if self.setting != DISTANCE:
            return figures
        has_two_phases = path.workload in ("transfer", "message") and variant != "plain"
        if has_two_phases and load == ONE and forced_writes / n < TWO_PHASE_WRITES - 0.5:
            sys.exit(f"{path.name}, {variant}: a transfer has waited for only {forced_writes / n:.1f} forced "
                     "writes. Its log must call fsync() or fdatasync(), or the distance misses it.")
        return figures | dict(forced_writes=forced_writes / n)

    def warm_up_once(self, path: Path, variant: str) -> bool:
        """Also open all connections, and let drivers prepare statements. Return whether it is steady."""
        transactions = path.count_warm_up() * self.plan["warm_up"]
        load = Load(32 if transactions else max(load.clients for load in path.list_loads(self.loads)))
        count = int(transactions / WARM_UP_PASSES / load.clients)
        figures = self.run(path, variant, load, max(count, 4 if self.plan["warm_up"] else 1), 0)
        return bool(figures.get("compiling", 0) < STEADY_SHARE)

    def warm_up_worker(self, variants: list[tuple[Path, str]]) -> bool:
        """Run all of a worker's paths in each pass, because one path can undo what was compiled for another."""
        n_quiet = 0
        for _ in range(max(WARM_UP_PASSES, int(MOST_PASSES * self.plan["warm_up"]))):
            n_quiet = n_quiet + 1 if all([self.warm_up_once(*each) for each in variants]) else 0
            if n_quiet == WARM_UP_PASSES:
                return True
            if n_quiet == 0:
                time.sleep(self.plan["warm_up"])  # Let the compilers catch up, because the clients starve them.
        return False

    def warm_up(self) -> None:
        for command in self.workers:
            variants = [each for each in self.variants if find_command(*each) == command]
            if not self.warm_up_worker(variants) and self.plan["warm_up"]:
                print(f" (still compiling: {variants[0][1]})", end="", file=sys.stderr)

    def measure_round(self) -> None:
        for path in self.paths:
            for load in path.list_loads(self.loads):
                variants = path.list_variants(self.setting)
                emit(path=path.name, load=str(load),
                     variants={variant: self.run(path, variant, load, 1, self.plan["seconds"])
                               for variant in random.sample(variants, len(variants))})


def main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C needs no traceback.
    plan = json.loads(sys.argv[1])
    paths = [PATHS_BY_NAME[name] for name in plan["paths"]]
    books = Books({resource for path in paths for resource in path.resources})
    for product, text in books.describe_versions().items():
        emit(path=product, versions=text)
    for language in dict.fromkeys(path.language for path in paths):
        print(f"{plan['setting']}, {language}: warming up", end="", file=sys.stderr, flush=True)
        bench = Bench(plan, books, [path for path in paths if path.language == language])
        if versions := next(iter(bench.workers.values())).greeting:
            emit(path=language, versions=versions)
        bench.warm_up()
        for number in range(plan["rounds"]):
            print("" if number else ", round", number + 1, end="", file=sys.stderr, flush=True)
            bench.measure_round()
        print(file=sys.stderr)
        for worker in bench.workers.values():
            worker.close()
        emit(path="probe", round_trip_ms=meters.probe_round_trip_ms(),
             forced_write_ms=meters.probe_forced_write_ms())


if __name__ == "__main__":
    main()
