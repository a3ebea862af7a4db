"""Compares this checkout's throughput with another's. Each has its own servers, and they take turns."""

import argparse
import contextlib
import json
import pathlib
import random
import signal

import parts
from catalog import MANY, ONE, PATHS, ROUNDS, SATURATED, SECONDS, TXBENCH, Load, Path
from report import RATE, Cell
from results import PUBLISHED, Record
from worker import Worker, find_command

LOADS = [ONE, MANY]
LANGUAGES = ["c", "go", "java", "node", "python"]
COORDINATORS = 3
WARM_UP_PASSES = 4

Checkouts = dict[str, pathlib.Path]  # by version: "this" and "other"


def shuffle(checkouts: Checkouts) -> list[str]:
    return random.sample(list(checkouts), len(checkouts))


def print_row(name: str, load: Load, cell: Cell) -> None:
    print(f"{name:26} {load.clients:7} {cell.format('this', RATE):>9} {cell.format('other', RATE):>10} "
          f"{cell.compare('this', 'other'):6.2f} {cell.format_spread('this', 'other')}", flush=True)


def run_txbench(checkout: pathlib.Path) -> dict[tuple[str, int], Record]:
    """Return one round's figures, by mode and number of clients."""
    rows = parts.read_json(str(checkout / parts.BUILT / "run_txbench"), "--on-nodes", str(COORDINATORS),
                           "--prepared=true", "--modes=direct,remote", "--base=direct", "--rounds=1",
                           "--seconds=1", f"--clients={','.join(map(str, LOADS))}")
    return {(row["mode"], row["clients"]): row["rounds"][0] for row in rows}


def compare_txbench(checkouts: Checkouts, n_rounds: int) -> None:
    rounds = [{version: run_txbench(checkouts[version]) for version in shuffle(checkouts)}
              for _ in range(n_rounds)]
    for mode, clients in sorted(rounds[0]["this"]):
        figures = [{version: rows[mode, clients] for version, rows in each.items()} for each in rounds]
        print_row(f"c.libpq.{mode}", Load(clients), Cell(TXBENCH[0], figures))


def start_worker(checkout: pathlib.Path, paths: list[Path]) -> Worker:
    resources = sorted({resource for path in paths for resource in path.resources})
    with contextlib.chdir(checkout):
        return Worker((f"{parts.BUILT}/servers", str(COORDINATORS), ",".join(resources),
                       *find_command(paths[0], "assent")))


def measure(worker: Worker, path: Path, load: Load, seconds: float) -> Record:
    answer = worker.run(path, "assent", load, 1, seconds)
    return {RATE: sum(map(len, answer["latencies"])) / answer["seconds"]}


def compare_workers(checkouts: Checkouts, paths: list[Path], n_rounds: int, seconds: float) -> None:
    """The paths must have the same language."""
    with contextlib.ExitStack() as stack:
        workers = {version: stack.enter_context(contextlib.closing(start_worker(checkout, paths)))
                   for version, checkout in checkouts.items()}
        # Give both versions the same transactions, so that their compilers get equally far.
        for path in paths * WARM_UP_PASSES:
            for worker in workers.values():
                worker.run(path, "assent", MANY, max(path.count_warm_up() // MANY.clients, 4), 0)
        # Visit every row in each round, so that late compilation does not fall on the first row alone.
        rows = [(load, Cell(path, [])) for path in paths for load in LOADS]
        for load, cell in rows * n_rounds:
            cell.rounds.append({version: measure(workers[version], cell.path, load, seconds)
                                for version in shuffle(checkouts)})
    for load, cell in rows:
        print_row(cell.path.name, load, cell)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="versions", description=__doc__)
    parser.add_argument("other", type=pathlib.Path, help="a checkout of 0.7.0 or later")
    parser.add_argument("--languages", nargs="+", choices=LANGUAGES, default=LANGUAGES)
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="each runs both versions once")
    parser.add_argument("--seconds", type=float, default=SECONDS,
                        help="of each run, except in C. Many short rounds suit a machine whose speed varies")
    options = parser.parse_args()
    if not (options.other / "tests/bench/paths/worker.py").is_file():
        parser.error(f"{options.other} is no checkout of Assent; make one with `git worktree add`")
    if options.rounds < 1 or options.seconds <= 0:
        parser.error("--rounds and --seconds must be greater than 0")
    return options


def main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C needs no traceback.
    options = parse_options()
    checkouts = {"this": pathlib.Path.cwd(), "other": options.other.resolve()}
    known = {record["path"] for record in json.loads((options.other / PUBLISHED).read_text())}
    paths = [path for path in PATHS
             if SATURATED in path.settings and path.language in options.languages and path.name in known]
    for checkout in checkouts.values():
        with contextlib.chdir(checkout):
            parts.build(paths)

    print(f"{'path':26} clients this tx/s other tx/s  ratio", flush=True)
    for language in options.languages:
        if language == "c":
            compare_txbench(checkouts, options.rounds)
        else:
            compare_workers(checkouts, [path for path in paths if path.language == language], options.rounds,
                            options.seconds)


if __name__ == "__main__":
    main()
