"""`make test-toolchain` builds Assent on machines that differ from ours. It needs root and Debian's mirror."""
from pathlib import Path

import pytest

from machine import Machine


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)
