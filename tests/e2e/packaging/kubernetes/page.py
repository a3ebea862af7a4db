"""Runs the manual's commands for Kubernetes as they are printed."""

import os
import pathlib
import re
import tempfile
import textwrap

from commands import run


def read_blocks(path, heading_marks):
    """Return a page's shell blocks by heading and number. The pattern `heading_marks` selects the headings."""
    pattern = rf"^{heading_marks} ([^\n]+)|^ *```sh\n(.*?)^ *```$"
    blocks, heading, number = {}, "", 0
    for match in re.finditer(pattern, pathlib.Path(path).read_text(), re.MULTILINE | re.DOTALL):
        heading, number = (match[1], 0) if match[1] else (heading, number + 1)
        if number:
            blocks[heading, number] = textwrap.dedent(match[2])
    return blocks


class Page:
    """The page on Kubernetes, together with the sections for Kubernetes of the page on recovery."""

    def __init__(self, **variables):
        self.variables = variables
        self.blocks = read_blocks("docs/operations/kubernetes.md", "##")
        for (heading, number), block in read_blocks("docs/operations/recover.md", "###?").items():
            if heading.endswith(" in Kubernetes"):
                self.blocks[heading, number] = block
        self.unused = dict(self.blocks)  # the blocks that have not run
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
