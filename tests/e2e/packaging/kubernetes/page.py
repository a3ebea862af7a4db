"""Runs the commands of docs/operations/kubernetes.md as they are printed."""

import os
import pathlib
import re
import tempfile

from commands import run


class Page:
    def __init__(self, **variables):
        self.variables = variables
        self.unused = {}  # the blocks that have not run, by heading and number
        text = pathlib.Path("docs/operations/kubernetes.md").read_text()
        heading, number = "", 0
        for match in re.finditer(r"^## ([^\n]+)|^```sh\n(.*?)^```$", text, re.MULTILINE | re.DOTALL):
            heading, number = (match[1], 0) if match[1] else (heading, number + 1)
            if number:
                self.unused[heading, number] = match[2]
        self.blocks = dict(self.unused)
        # The commands write files, so they get a stand-in for the source directory.
        self.directory = pathlib.Path(tempfile.mkdtemp())
        for name in "examples", "sql":
            (self.directory / name).symlink_to(pathlib.Path(name).resolve())

    def follow(self, heading, *numbers, status=0):
        """Run these blocks of a section, or else all of them, and return their output."""
        numbers = numbers or [number for section, number in self.blocks if section == heading]
        assert numbers, f'the page has no commands under "{heading}"'
        output = ""
        for number in numbers:
            self.unused.pop((heading, number), None)
            output += run("bash", "-euo", "pipefail", "-c", self.blocks[heading, number], cwd=self.directory,
                          env=os.environ | self.variables, status=status)
        return output
