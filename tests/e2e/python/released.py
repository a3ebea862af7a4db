"""Python programs of 0.2.0. They come from the repository's history, so only test-upgrade runs this file."""

import pickle

import assent
import pytest
from banks import BANKS, MOVED, ROOT, balances, python, run

COMMIT = dict(map(str.split, (ROOT / "tests/e2e/upgrade/releases").read_text().splitlines()))["0.2.0"]


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    directory = tmp_path_factory.mktemp("release")
    run("git", "archive", "-o", directory / "files.tar", COMMIT, "examples/transfer.py", "libtx/python")
    run("tar", "-xf", "files.tar", cwd=directory)
    return directory


def test_its_example_runs_with_this_package(release):
    python(release / "examples/transfer.py", *BANKS)
    assert balances() == MOVED


def test_its_package_runs_with_this_library(release):
    python(release / "examples/transfer.py", *BANKS, PYTHONPATH=str(release / "libtx/python"))
    assert balances() == MOVED


def test_its_names_and_pickles_remain(release):
    program = ("import assent, pickle; assert assent.__version__ == '0.2.0'; print(pickle.dumps("
               "(assent.__all__, assent.Outcome.PENDING, assent.InDoubt('no answer', '1.2'))).hex())")
    output = python("-c", program, PYTHONPATH=str(release / "libtx/python"))
    names, outcome, error = pickle.loads(bytes.fromhex(output))
    assert set(names) <= set(assent.__all__) and outcome is assent.Outcome.PENDING
    assert (type(error), error.transaction_id, error.retryable) == (assent.InDoubt, "1.2", False)
