"""Runs the shared scenarios of ../drivers. They mostly wait, so they run beside the other tests."""

import contextlib
import os
import pathlib
import subprocess
import sys

from banks import BUILD
from drivers import DRIVERS, split_adapter

HARNESS = BUILD / "tests/e2e/test_drivers"
ADAPTERS = [*DRIVERS, "psycopg2_threaded", "psycopg_unwatched", "psycopg2_unwatched",
            "psycopg2_testing", "asyncpg_testing", "pymysql_testing"]
ADAPTERS_PER_LANE = 5  # A lane is a process of the harness, with its own servers.


def kind_of(adapter):
    driver, way = split_adapter(adapter)
    if way == "testing":
        return "mariadb-raising-testing" if driver.is_mariadb else "postgresql-testing"
    return "mariadb-raising" if driver.is_mariadb else "postgresql"


def make_arguments(adapter):
    return [adapter, kind_of(adapter), sys.executable, pathlib.Path(__file__).with_name("adapter.py"), adapter]


def stop(harness):
    """Only a run that pytest has cut short is still going. Its servers end with it."""
    harness.kill()
    harness.wait()


@contextlib.contextmanager
def start_scenarios(selected, temporary):
    """`selected` has pairs of adapter and scenario. Yield a function that awaits an adapter's output."""
    def read_output(adapter):
        harness, log = runs[adapter]
        status, output = harness.wait(), log.read_text(errors="replace")
        assert status == 0 or "[  FAILED  ]" in output, output
        return output

    adapters = list(dict.fromkeys(adapter for adapter, _ in selected))
    scenarios = {scenario for _, scenario in selected}
    # Hundreds of adapters start, so they share their compiled modules.
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(temporary / "cache"),
                                "ASSENT_TEST": f"*.{scenarios.pop()}" if len(scenarios) == 1 else "*"}
    runs, n_lanes = {}, -(-len(adapters) // ADAPTERS_PER_LANE)
    with contextlib.ExitStack() as stack:
        for lane in (adapters[i::n_lanes] for i in range(n_lanes)):
            arguments = [word for adapter in lane for word in ["--", *make_arguments(adapter)]]
            with open(log := temporary / f"{lane[0]}.log", "w") as file:
                harness = subprocess.Popen([HARNESS, *arguments[1:]], env=environment, stdout=file, stderr=file)
            stack.callback(stop, harness)
            runs |= dict.fromkeys(lane, (harness, log))
        yield read_output
