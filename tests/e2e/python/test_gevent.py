"""gevent changes its whole process, so these tests run in others."""

import pytest
from banks import python


@pytest.mark.parametrize("patched", ["early", "late", "never"])
def test_the_scenes(patched):
    output = python("tests/e2e/python/gevent_scenes.py", patched)
    assert output.endswith("a_timeout_waits_for_the_outcome\n") and "Traceback" not in output


def test_the_import_leaves_room_for_a_later_patch():
    program = "import sys, assent; assent.Client(); print({'ssl', 'asyncio', 'gevent'} & set(sys.modules))"
    assert python("-c", program) == "set()\n"
