"""The benchmark, with one transfer of each kind."""

import json
import sys

import pytest
from banks import BUILD, run


@pytest.mark.debian_only
def test_the_benchmark_runs():
    output = run(BUILD / "tests/e2e/stage/stage", "bench", sys.executable, "tests/bench/python/bench.py",
                 "--clients=2", "--rounds=1", "--seconds=0.001", "--json")
    rows = json.loads(output.splitlines()[-1])
    assert [row["assent_cpu_ms"] > 0 and row["by_hand_cpu_ms"] > 0 for row in rows] == [True] * 6
    assert sum(row["tasks_to_threads"] is not None for row in rows) == 2
