"""Every driver in the shared scenarios of ../drivers. The tests read the reports of several harnesses."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys

import pytest
from banks import BUILD, run
from drivers import DRIVERS, split_adapter

HARNESS = BUILD / "tests/e2e/test_drivers"
ADAPTERS = [*DRIVERS, "psycopg2_threaded", "psycopg_unwatched", "psycopg2_unwatched",
            "psycopg2_testing", "asyncpg_testing", "pymysql_testing"]
ADAPTERS_PER_LANE = 4  # A lane is a process of the harness, with its own servers.


def kind_of(adapter):
    driver, way = split_adapter(adapter)
    if way == "testing":
        return "mariadb-raising-testing" if driver.is_mariadb else "postgresql-testing"
    return "mariadb-raising" if driver.is_mariadb else "postgresql"


def stop(harness):
    """Only a run that pytest has cut short is still going. Its servers end with it."""
    harness.kill()
    harness.wait()


@pytest.fixture(scope="module")
def read_output(request, tmp_path_factory):
    """Start the selected scenarios, and return a function that awaits an adapter's output."""
    def read_output(adapter):
        harness, log = runs[adapter]
        status, output = harness.wait(), log.read_text(errors="replace")
        # If no scenario is to blame, the harness has failed, or an adapter has not exited cleanly.
        assert status == 0 or re.search(r"\[  FAILED  ] \w+\.\w+", output), output
        return output

    def make_arguments(adapter):
        kind = kind_of(adapter) + ("" if any(name.startswith("warm_") for name in scenarios) else "-again")
        return ["--", adapter, kind, sys.executable, pathlib.Path(__file__).with_name("adapter.py"), adapter]

    selected = [item.callspec.params for item in request.session.items if item.path == request.path]
    adapters = list(dict.fromkeys(each["adapter"] for each in selected))
    scenarios = {each["scenario"] for each in selected}
    environment = os.environ | {"ASSENT_TEST": f"*.{min(scenarios)}" if len(scenarios) == 1 else "*"}
    runs, n_lanes = {}, -(-len(adapters) // ADAPTERS_PER_LANE)
    with contextlib.ExitStack() as stack:
        for lane in (adapters[i::n_lanes] for i in range(n_lanes)):
            arguments = [word for adapter in lane for word in make_arguments(adapter)]
            with open(log := tmp_path_factory.mktemp("scenarios") / "log", "w") as file:
                harness = subprocess.Popen([HARNESS, *arguments[1:]], env=environment, stdout=file, stderr=file)
            stack.callback(stop, harness)
            runs |= dict.fromkeys(lane, (harness, log))
        yield read_output


@pytest.mark.parametrize("adapter, scenario", [
    (adapter, scenario) for adapter in ADAPTERS
    for scenario in run(HARNESS, "--list", kind_of(adapter)).split()])
def test_scenario(read_output, adapter, scenario):
    output, name = read_output(adapter), f"{adapter}.{scenario}\n"
    if f"[       OK ] {name}" not in output:
        own = output.partition(f"[ RUN      ] {name}")[2].partition("[  FAILED  ]")[0]
        logs = re.findall(rf"^--- \S*/{adapter}_\d\.log.*?(?=^--- |\Z)", output, re.M | re.S)
        pytest.fail("\n".join([own or output, *logs]), pytrace=False)
