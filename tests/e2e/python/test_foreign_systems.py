"""macOS and Windows, as far as Linux can stand in for them. test_install.py has their installation."""

import pathlib
import re

from assent._rules.causes import TEMPORARY_CODES
from assent._native.libtx import libtx
from banks import ROOT, python


def test_the_testing_client_needs_nothing_of_linux():
    python("-m", "pytest", "-q", "--noconftest", "-p", "no:cacheprovider", "-p", "foreign_system",
           "foreign_scenes.py", cwd=pathlib.Path(__file__).parent)


def test_the_same_errors_are_temporary_without_libtx():
    sqlstates = re.findall(r'"(\w{5})"', (ROOT / "libtx/txn/cause.c").read_text())
    assert TEMPORARY_CODES == {*(each for each in sqlstates if libtx().tx_is_temporary(each.encode(), 0)),
                               *(each for each in range(20000) if libtx().tx_is_temporary(None, each))}
