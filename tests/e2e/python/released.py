"""Python programs of the releases. They come from the repository's history, so only test-upgrade runs them."""

import pickle

import assent
import pytest
from banks import BANKS, MOVED, ROOT, balances, python, run

COMMITS = dict(map(str.split, (ROOT / "tests/e2e/upgrade/releases").read_text().splitlines()))
del COMMITS["0.1.0"]  # It has no Python package.


@pytest.fixture(scope="module", params=list(COMMITS))
def number(request):
    return request.param


@pytest.fixture(scope="module")
def release(number, tmp_path_factory):
    directory = tmp_path_factory.mktemp("release")
    run("git", "archive", "-o", directory / "files.tar", COMMITS[number],
        "examples/transfer.py", "libtx/python")
    run("tar", "-xf", "files.tar", cwd=directory)
    return directory


def test_its_example_runs_with_this_package(release):
    python(release / "examples/transfer.py", *BANKS)
    assert balances() == MOVED


def test_its_package_runs_with_this_library(release):
    python(release / "examples/transfer.py", *BANKS, PYTHONPATH=str(release / "libtx/python"))
    assert balances() == MOVED


def test_its_names_and_pickles_remain(number, release):
    program = (f"import assent, pickle; assert assent.__version__ == {number!r}; print(pickle.dumps("
               "(assent.__all__, assent.Outcome.PENDING, assent.InDoubt('no answer', '1.2'))).hex())")
    output = python("-c", program, PYTHONPATH=str(release / "libtx/python"))
    names, outcome, error = pickle.loads(bytes.fromhex(output))
    assert set(names) <= set(assent.__all__) and outcome is assent.Outcome.PENDING
    assert (type(error), error.transaction_id, error.retryable) == (assent.InDoubt, "1.2", False)
