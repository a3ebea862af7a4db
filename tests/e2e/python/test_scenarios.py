"""Every driver in the shared scenarios of ../drivers. A few processes run them all, with their own servers."""

import concurrent.futures
import importlib.util
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest
from banks import BUILD, run
from drivers import DRIVERS

HARNESS = BUILD / "tests/e2e/test_drivers"
LANES = 3  # The scenarios mostly wait, but each lane needs a set of servers.
BINARY = "_binary"
ADAPTERS = "psycopg", "psycopg_async", "psycopg2", "psycopg_binary", "psycopg2_binary", "asyncpg", \
    "pymysql", "mysqlclient", "aiomysql"
# Their newest versions have other code under the link: psycopg's is in C, and mysqlclient's is MySQL's library.
NEWEST = "psycopg", "asyncpg", "pymysql", "mysqlclient"


def kind_of(adapter):
    return "mariadb-raising" if DRIVERS[adapter.removesuffix(BINARY)].is_mariadb else "postgresql"


def make_binary_build(package, folder):
    """Return a renamed copy of libpq. A package with a C module gets a copy that is linked to it."""
    source = pathlib.Path(importlib.util.find_spec("psycopg2").origin).parent
    [module] = source.glob("_psycopg*.so")
    libpq = folder / "libpq-bundled.so.5"
    shutil.copy(re.search(r"libpq\.so\.5 => (\S+)", run("ldd", module))[1], libpq)
    run("patchelf", "--set-soname", libpq.name, libpq)
    if package == "psycopg2":
        module = shutil.copytree(source, folder / package) / module.name
        run("patchelf", "--replace-needed", "libpq.so.5", libpq.name, module)
        run("patchelf", "--set-rpath", folder, module)
    return libpq


def make_arguments(adapter, temporary):
    driver = adapter.removesuffix(BINARY)
    command = [sys.executable, pathlib.Path(__file__).with_name("adapter.py"), driver]
    if adapter != driver:
        (folder := temporary / adapter).mkdir()
        path = f"PYTHONPATH={folder}:{os.environ['PYTHONPATH']}"
        command = [shutil.which("env"), path, *command, make_binary_build(driver, folder)]
    return [adapter, kind_of(adapter), *command]


@pytest.fixture(scope="module")
def report(request, tmp_path_factory):
    """Run the adapters of the selected tests, and return the harness's output by adapter."""
    def run_lane(lane):
        arguments = [word for adapter in lane for word in ["--", *make_arguments(adapter, temporary)]]
        result = subprocess.run([HARNESS, *arguments[1:]], env=environment, text=True, errors="replace",
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert result.returncode == 0 or "[  FAILED  ]" in result.stdout, result.stdout
        return result.stdout

    temporary = tmp_path_factory.mktemp("scenarios")
    selected = [item.callspec.params for item in request.session.items if item.path == request.path]
    adapters = list(dict.fromkeys(each["adapter"] for each in selected))
    scenarios = {each["scenario"] for each in selected}
    # Hundreds of adapters start, so they share their compiled modules.
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(temporary / "cache"),
                                "ASSENT_TEST": f"*.{scenarios.pop()}" if len(scenarios) == 1 else "*"}
    lanes = [adapters[i::LANES] for i in range(min(LANES, len(adapters)))]
    with concurrent.futures.ThreadPoolExecutor(LANES) as pool:
        return {adapter: output for lane, output in zip(lanes, pool.map(run_lane, lanes)) for adapter in lane}


@pytest.mark.parametrize("adapter, scenario", [
    pytest.param(adapter, scenario, marks=() if adapter in NEWEST else pytest.mark.debian_only)
    for adapter in ADAPTERS for scenario in run(HARNESS, "--list", kind_of(adapter)).split()])
def test_scenario(report, adapter, scenario):
    output, name = report[adapter], f"{adapter}.{scenario}\n"
    if f"[       OK ] {name}" not in output:
        own = output.partition(f"[ RUN      ] {name}")[2].partition("[  FAILED  ]")[0]
        logs = re.findall(rf"^--- \S*/{adapter}_\d\.log.*?(?=^--- |\Z)", output, re.M | re.S)
        pytest.fail("\n".join([own or output, *logs]), pytrace=False)
