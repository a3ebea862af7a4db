"""Every driver in the shared scenarios of ../drivers. These tests come last, and read the harness's report."""

import re

import pytest
from banks import run
from scenario_runs import ADAPTERS, HARNESS, kind_of


@pytest.mark.parametrize("adapter, scenario", [
    (adapter, scenario) for adapter in ADAPTERS
    for scenario in run(HARNESS, "--list", kind_of(adapter)).split()])
def test_scenario(read_scenarios, adapter, scenario):
    output, name = read_scenarios(adapter), f"{adapter}.{scenario}\n"
    if f"[       OK ] {name}" not in output:
        own = output.partition(f"[ RUN      ] {name}")[2].partition("[  FAILED  ]")[0]
        logs = re.findall(rf"^--- \S*/{adapter}_\d\.log.*?(?=^--- |\Z)", output, re.M | re.S)
        pytest.fail("\n".join([own or output, *logs]), pytrace=False)
