"""macOS and Windows, as far as Linux can stand in for them. test_install.py has their installation."""

import pathlib

from banks import python


def test_the_testing_client_needs_nothing_of_linux():
    python("-m", "pytest", "-q", "--noconftest", "-p", "no:cacheprovider", "-p", "foreign_system",
           "foreign_scenes.py", cwd=pathlib.Path(__file__).parent)
