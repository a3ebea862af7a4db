"""Starts the programs behind each part of the page, and yields their records."""

import argparse
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

from catalog import DISTANCE, TXBENCH, Load, Path, Setting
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
    resources = sorted({resource for path in paths for resource in path.resources})
    with_mysql = ["tests/tools/with-mysql", os.environ["MYSQL_PREFIX"]] if "bank_y" in resources else []
    plan = plan | dict(setting=setting.name, paths=[path.name for path in paths])
    return map(json.loads, read_lines([
        *with_mysql, *wrap(setting), f"{BUILT}/servers", str(setting.coordinators), ",".join(resources),
        f"{os.environ['NEWEST']}/bin/python", "-B", "tests/bench/paths/measure.py", json.dumps(plan)]))


def run_txbench(setting: Setting, loads: list[Load], rounds: int) -> Iterator[Record]:
    """Its shortest run is a second, so it gets fewer rounds."""
    print(f"{setting.name}, txbench", file=sys.stderr)
    nodes = ["--on-nodes", str(setting.coordinators)] if setting.coordinators > 1 else []
    rows = read_json(*wrap(setting), f"{BUILT}/run_txbench", *nodes, "--prepared=true", "--seconds=1",
                     f"--modes={','.join(TXBENCH.list_variants(setting))}", f"--rounds={rounds // 2 + 1}",
                     f"--clients={','.join(map(str, loads))}")
    for load in loads:
        by_mode = {row["mode"]: row["rounds"] for row in rows if row["clients"] == load.clients}
        for figures in zip(*by_mode.values()):
            yield dict(path=TXBENCH.name, load=str(load), variants=dict(zip(by_mode, figures)))


def run_setting(setting: Setting, paths: list[Path], options: argparse.Namespace) -> Iterator[Record]:
    loads, rounds = options.loads or setting.loads, options.rounds or setting.rounds
    paths = [path for path in paths if path.list_loads(loads)]
    yield describe_machine()
    if others := [path for path in paths if path != TXBENCH]:
        yield from run_workers(setting, others, dict(loads=loads, rounds=rounds,
                                                     seconds=options.seconds or setting.seconds,
                                                     warm_up=setting.warm_up * options.warm_up))
    if TXBENCH in paths:
        yield from run_txbench(setting, TXBENCH.list_loads(loads), rounds)


def run_profile(options: argparse.Namespace) -> Iterator[Record]:
    for row in read_json(f"{BUILT}/run_txbench", "--profile=true", "--modes=floor,direct",
                         f"--seconds={1 if options.smoke else 3}"):
        yield dict(row, path=row["mode"])


def run_failover(options: argparse.Namespace) -> Iterator[Record]:
    for row in read_json(f"{BUILT}/failover", "--modes=mixed", f"--rounds={options.rounds or 10}"):
        yield dict(row, path=row["fault"])


def run_recovery(options: argparse.Namespace) -> Iterator[Record]:
    row = read_json(f"{BUILT}/recovery", f"--rounds={options.rounds or 3}",
                    f"--branches={100 if options.smoke else 10000}")
    yield dict(row, path="agent")


OTHER_PARTS = {"profile": run_profile, "failover": run_failover, "recovery": run_recovery}
