"""Prints the output of `go doc` for the Go module's public packages as one page of Markdown."""

import re
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path

MODULE = Path("libtx/go")
SECTION = re.compile(r"^(?:CONSTANTS|VARIABLES|FUNCTIONS|TYPES)\n", re.M)
# A declaration goes on in lines that begin with a tab or a bracket. Its comment is indented with spaces.
DECLARATION = re.compile(r"^((?:const|var|func|type) .*(?:\n+[\t)}].*)*)", re.M)
NAME = re.compile(r"(?:type|func) (?:\((?:\w+ )?\*?(\w+)\) )?(\w+)")


def format_comment(text: str) -> str:
    """Escape Markdown's characters, except in indented examples."""
    return "\n".join(line if line.startswith((" ", "\t")) else re.sub(r"[*<_]", r"\\\g<0>", line)
                     for line in textwrap.dedent(text).splitlines())


def format_package(folder: Path) -> Iterator[str]:
    clause, _, text = subprocess.check_output(["go", "doc", "-all"], cwd=folder, text=True).partition("\n")
    introduction, *sections = SECTION.split(text)
    yield "## " + clause.split('"')[1]
    yield format_comment(introduction)
    parts = DECLARATION.split("".join(sections))
    for declaration, comment in zip(parts[1::2], parts[2::2]):
        if name := NAME.match(declaration):
            yield f"#### {name[1]}.{name[2]}" if name[1] else f"### {name[2]}"
        yield f"```go\n{declaration}\n```"
        yield format_comment(comment)


if __name__ == "__main__":
    print("# Go API")
    for package in MODULE, *sorted(MODULE.glob("assent*/")):
        print("", *format_package(package), sep="\n\n")
