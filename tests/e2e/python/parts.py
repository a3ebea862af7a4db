"""pytest's hooks that select the parts of the suite, and divide its files among the workers. See ./run."""

import fnmatch
import itertools
import os

import pytest

# A file belongs to the first part that matches its name.
PARTS = {
    "scenarios": ["test_scenarios.py"],
    "install": ["test_install.py"],
    "frameworks": ["test_django*", "test_sqlalchemy*", "test_framework_*", "test_example_apps.py",
                   "test_asgi.py", "test_gevent.py", "test_grpc.py", "test_patches.py", "test_redis_queues.py",
                   "test_prices.py", "test_traces.py", "test_workers.py"],
    "tests": ["*"],
}
# Run these last, because they leave threads, and psycopg2 commits differently in a process with several.
LEAVING_THREADS = "test_asgi.py", "test_django_join.py", "test_grpc.py", "test_patches.py", "test_traces.py"


def find_part(item):
    return next(part for part, patterns in PARTS.items()
                if any(fnmatch.fnmatch(item.path.name, pattern) for pattern in patterns))


def rank(item):
    """Start with the longest files, so that no worker is left running alone."""
    return item.path.name in LEAVING_THREADS, list(PARTS).index(find_part(item)), item.path


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    parts = os.environ.get("PYTHON_PARTS", "").split() or PARTS
    for part in set(parts) - set(PARTS):
        raise pytest.UsageError(f'There is no part "{part}". PARTS takes: {" ".join(PARTS)}')
    items[:] = sorted((item for item in items if find_part(item) in parts), key=rank)


def claim_items(items, folder):
    """Yield the tests of each file that no other worker has taken. All workers have the same list."""
    for number, (_, group) in enumerate(itertools.groupby(items, lambda item: item.path)):
        try:
            os.mkdir(f"{folder}/{number}")
        except FileExistsError:
            continue
        yield from group


def pytest_runtestloop(session):
    folder = os.environ.pop("PYTHON_CLAIMS", None)  # A pytest that a test starts is not a worker.
    if folder is None or session.testsfailed or session.config.option.collectonly:
        return None
    for item, following in itertools.pairwise(itertools.chain(claim_items(session.items, folder), [None])):
        item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
        if session.shouldfail or session.shouldstop:
            break
    return True
