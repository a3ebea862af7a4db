"""Starts the programs behind each part of the page, and yields their records."""

import argparse
import itertools
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from catalog import DISTANCE, LOST_MACHINES, ROUNDS, SECONDS, TXBENCH, Load, Path, Setting
from results import Record

BUILT = "build/release/tests/bench"


def build(paths: list[Path]) -> None:
    needs = {path.language for path in paths} & {"java", "node", "go"}
    needs |= {"mysql" for path in paths if "bank_y" in path.resources}
    for need in "all", *sorted(needs):
        command = [os.environ["MAKE"], "--silent", "--no-print-directory", f"bench-for-{need}"]
        if subprocess.call(command, stdout=sys.stderr, close_fds=False) != 0:  # for make's job server
            sys.exit("the build has failed")


def read_lines(command: list[str]) -> Iterator[str]:
    """Run a command with a TMPDIR of its own. Raise CalledProcessError after its last line if it has failed."""
    with tempfile.TemporaryDirectory(prefix="assent-", ignore_cleanup_errors=True) as folder:
        os.chmod(folder, 0o711)  # for the servers' user
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True,
                              env=os.environ | {"TMPDIR": folder}) as process:
            yield from process.stdout or ()
    if process.returncode != 0:
        raise subprocess.CalledProcessError(process.returncode, command)


def read_json(*command: str) -> Any:
    return json.loads("".join(read_lines([*command, "--json=true"])))


def describe_machine() -> Record:
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    name = re.sub(r"\((R|TM)\)", "", model[1]) if model else os.uname().machine
    return dict(path="machine", versions=f"{len(os.sched_getaffinity(0))} cores, {name}")


def wrap(setting: Setting) -> list[str]:
    return ["tests/bench/distance/run", f"{BUILT}/distance/delay"] if setting == DISTANCE else []


def run_workers(setting: Setting, paths: list[Path], plan: dict[str, Any]) -> Iterator[Record]:
    """The paths must have the same number of coordinators."""
    coordinators = paths[0].coordinators or setting.coordinators
    resources = sorted({resource for path in paths for resource in path.resources})
    with_mysql = ["tests/tools/with-mysql", os.environ["MYSQL_PREFIX"]] if "bank_y" in resources else []
    plan = plan | dict(setting=setting.name, paths=[path.name for path in paths])
    return map(json.loads, read_lines([
        *with_mysql, *wrap(setting), f"{BUILT}/servers", str(coordinators), ",".join(resources),
        os.environ["TEST_PYTHON"], "-B", "tests/bench/paths/measure.py", json.dumps(plan)]))


def run_txbench(setting: Setting, path: Path, loads: list[Load], rounds: int) -> Iterator[Record]:
    """Its runs take whole seconds."""
    print(f"{setting.name}, {path.name}", file=sys.stderr)
    coordinators = path.coordinators or setting.coordinators
    nodes = ["--on-nodes", str(coordinators)] if coordinators > 1 else []
    rows = read_json(*wrap(setting), f"{BUILT}/run_txbench", *nodes, "--prepared=true", "--seconds=1",
                     f"--modes={','.join(path.list_variants(setting))}", f"--rounds={rounds}",
                     f"--clients={','.join(map(str, loads))}")
    for load in loads:
        by_mode = {row["mode"]: row["rounds"] for row in rows if row["clients"] == load.clients}
        for figures in zip(*by_mode.values()):
            yield dict(path=path.name, load=str(load), variants=dict(zip(by_mode, figures)))


def run_setting(setting: Setting, paths: list[Path], options: argparse.Namespace) -> Iterator[Record]:
    loads, rounds = options.loads or setting.loads, options.rounds or ROUNDS
    paths = [path for path in paths if path.list_loads(loads)]
    others = [path for path in paths if path not in TXBENCH]
    plan = dict(loads=loads, rounds=rounds, seconds=options.seconds or SECONDS, warm_up=options.warm_up)
    yield describe_machine()
    for coordinators in dict.fromkeys(path.coordinators for path in others):
        yield from run_workers(setting, [path for path in others if path.coordinators == coordinators], plan)
    for path in paths:
        if path in TXBENCH:
            yield from run_txbench(setting, path, path.list_loads(loads), rounds)


def run_profile(options: argparse.Namespace) -> Iterator[Record]:
    """Yield the round with the median ratio, because the machine's speed can change between the two modes."""
    rounds = [read_json(f"{BUILT}/run_txbench", "--profile=true", "--modes=floor,direct", "--seconds=1")
              for _ in range(options.rounds or ROUNDS)]
    rounds.sort(key=lambda rows: float(rows[0]["p50_ms"] / rows[1]["p50_ms"]))
    for row in rounds[len(rounds) // 2]:
        yield dict(row, path=row["mode"])


def run_failover(options: argparse.Namespace) -> Iterator[Record]:
    haste = ["--session_timeout=2s"] if options.smoke else []
    for row in read_json(f"{BUILT}/failover", f"--rounds={options.rounds or 10}", *haste):
        yield dict(row, path=row["fault"])


def run_machines(options: argparse.Namespace) -> Iterator[Record]:
    """Run a row's rounds side by side, because timers set these waits. None is a wait beyond the bound."""
    bound_ms = 1000 if options.smoke else 60000

    def run_round(name: str, settings: str) -> Any:
        command = [f"{BUILT}/lost_machine", *name.split("."), settings, str(bound_ms)]
        return json.loads("".join(read_lines(command)))

    with ThreadPoolExecutor(6) as pool:
        for name in LOST_MACHINES:
            waits = {settings: pool.map(run_round, [name] * (options.rounds or 3), itertools.repeat(settings))
                     for settings in ("installed", "recipe")}
            yield dict(path=name, bound_ms=bound_ms, waits_ms={key: list(each) for key, each in waits.items()})


def run_recovery(options: argparse.Namespace) -> Iterator[Record]:
    row = read_json(f"{BUILT}/recovery", f"--rounds={options.rounds or 3}",
                    f"--branches={100 if options.smoke else 10000}")
    yield dict(row, path="agent")


OTHER_PARTS = {"profile": run_profile, "failover": run_failover, "machines": run_machines,
               "recovery": run_recovery}
