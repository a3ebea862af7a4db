#!/usr/bin/env python3
"""headers.py [--check] turns the public headers libtx/libtx*.h into the pages docs/reference/libtx*.md.

tests/tools/manual/README.md describes the form that the headers' comments must have. With --check it writes
nothing, and fails if a page is out of date. Run it in the repository's root.
"""

import re
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

from output import write_files

# Each header has its own page, except these.
ON_MAIN_PAGE = ["libtx_pg", "libtx_mariadb"]
PAGES = {path.stem: [path.stem] for path in sorted(Path("libtx").glob("libtx*.h"))
         if path.stem not in ON_MAIN_PAGE}
PAGES["libtx"] += ON_MAIN_PAGE

TEXT_WIDTH = 120
CODE_WIDTH = 72  # for the man pages
GLUE = "\0"  # a space at which no line may break
COMMENT = r"/\*(?:(?!\*/)[\s\S])*\*/"
# A member of a struct or enum has its comment above it or behind it.
MEMBER = rf"(?P<above>{COMMENT})?\s*(?P<code>[^\s/][^/]*?[;,])(?: +(?P<behind>{COMMENT}))?\n"
CALLBACK = r"(?<=, )[^ ]+\)\([^()]*\)"  # a parameter that has parameters of its own
LINK = r'"(?P<heading>[^"]+)" in docs/(?P<page>[\w/-]+\.md)'
MAN_PAGE = r"(?P<man>libtx\w*)\(3\)"
NAME = r'(?<!["\w])(?:struct |enum |\$)?\w+(?:_\w+|\.h\b|->\w+)(?:\(\))?'
CODE = rf'`[^`]+`|""|(?:sizeof )?\*\w+|{NAME}|\w+\(\)|\bNULL\b'


def wrap(text: str, first: str, later: str, width: int) -> str:
    lines = textwrap.wrap(text, width, initial_indent=first, subsequent_indent=later, break_long_words=False,
                          break_on_hyphens=False)
    return "\n".join(lines).replace(GLUE, " ")


def mark_up(text: str) -> str:
    """Make links of the references to pages, and code of the names."""
    def replace(match: re.Match[str]) -> str:
        if match["man"]:
            return f"[{match[0]}]({match['man']}.md)"
        if match["page"]:
            anchor = re.sub(r"[^\w -]", "", match["heading"].lower()).replace(" ", "-")
            return f"[{match['heading']}](../{match['page']}#{anchor})".replace(" ", GLUE)
        return f"`{match[0].strip('`')}`".replace(" ", GLUE)

    return re.sub(f"{LINK}|{MAN_PAGE}|{CODE}", replace, " ".join(text.split()))


def split_paragraphs(comment: str) -> list[str]:
    return re.sub(r"^ *\*( |$)", "", comment[3:-2].rstrip(), flags=re.M).split("\n\n")


def is_heading(paragraph: str) -> bool:
    return re.fullmatch(r"\w[\w ,]*", paragraph) is not None


def render_paragraph(paragraph: str, indent: str = "", first: str = "") -> Iterator[str]:
    """Yield the text, and then each item of the list that may follow it. `first` begins the first line."""
    if is_heading(paragraph):
        yield f"## {paragraph}"
        return
    if paragraph.startswith(" "):
        yield f"```text\n{textwrap.dedent(paragraph)}\n```"
        return
    text, *items = re.split(r"^(?=- |\S.*\S  +\S)", paragraph, flags=re.M)
    if text:
        yield wrap(mark_up(text), first or indent, indent, TEXT_WIDTH)
    if items:
        yield "\n".join(wrap(render_item(item), f"{indent}- ", f"{indent}  ", TEXT_WIDTH) for item in items)


def render_item(item: str) -> str:
    if item.startswith("- "):
        return mark_up(item[2:])
    term, meaning = map(mark_up, item.split("  ", 1))
    return f"{term}: {meaning}" if term.startswith("`") else f"**{term}**: {meaning}"


def render_comment(paragraphs: list[str]) -> Iterator[str]:
    for paragraph in paragraphs:
        yield from render_paragraph(paragraph)


def render_code(code: str) -> str:
    """Return the declarations without their comments and attributes, in narrow lines."""
    code = re.sub(rf"{COMMENT}|TX_API |TX_MUST_USE |\s+TX_LINK_AS\(.*\)", "", code)
    code = re.sub(r"(\([^;]*,)\n +", lambda match: " ".join(match[1].split()) + " ", code)
    lines = []
    for line in filter(str.strip, code.splitlines()):
        indent = "    " if line.startswith(" ") else ""
        words = re.sub("(?<!,) ", GLUE, line.strip())
        words = re.sub(CALLBACK, lambda match: match[0].replace(" ", GLUE), words)
        lines.append(wrap(words, indent, indent + "    ", CODE_WIDTH))
    return "\n".join(["```c", *lines, "```"])


def name_members(code: str) -> list[str]:
    return re.findall(r"\(\*(\w+)\)", code)[:1] or re.findall(r"(\w+)(?:\[\w+\]| = \w+)?[;,]", code)


def render_members(body: str) -> Iterator[str]:
    for member in re.finditer(MEMBER, body):
        if comment := member["above"] or member["behind"]:
            term = ", ".join(f"`{name}`" for name in name_members(member["code"]))
            first, *others = split_paragraphs(comment)
            yield from render_paragraph(f"{term}: {first}", "  ", "- ")
            for paragraph in others:
                yield from render_paragraph(paragraph, "  ")


def render_declarations(comment: str, code: str) -> Iterator[str]:
    head, _, body = code.partition(" {")
    names = ([f"{name}()" for name in re.findall(r"^TX_API [^(]*?(\w+)\(", code, re.M)]
             or re.findall(r"^(?:#define|typedef \w+) (\w+)", code, re.M)
             or re.findall(r"^\w+ \w+$", head)
             or re.findall(r"^ +(\w+) = ", body, re.M))  # an enum without a name
    yield "### " + ", ".join(names)
    yield render_code(code)
    yield from render_comment(split_paragraphs(comment))
    yield from render_members(body)


def render_sections(header: str, text: str) -> Iterator[str]:
    """Leave out all that precedes the first section's comment, which only the compiler needs."""
    text = re.sub(r"^ */\* (make generate: .*|end) \*/\n", "", text, flags=re.M)
    text = text[:text.rindex("#ifdef __cplusplus")]
    has_begun = False
    for comment, code in re.findall(rf"^(?=.)({COMMENT}\n)?((?:(?!/\*).+\n)*)", text, re.M):
        if not code:
            has_begun = True
            yield from render_comment(split_paragraphs(comment.rstrip()))
        elif has_begun and comment:
            yield from render_declarations(comment.rstrip(), code)
        elif has_begun or re.search("^TX_API ", code, re.M):
            sys.exit(f"libtx/{header}.h: this needs a comment, and a section's comment before that:\n{code}")


def read_header(header: str) -> tuple[str, list[str], list[str]]:
    """Return the header's summary, the rest of its opening comment, and its sections."""
    opening, rest = Path(f"libtx/{header}.h").read_text("utf-8").split("*/\n", 1)
    first, *others = split_paragraphs(opening + "*/")
    summary = first.removeprefix(f"{header}: ")
    return summary[0].upper() + summary[1:], list(render_comment(others)), list(render_sections(header, rest))


def render_page(page: str) -> Iterator[str]:
    headers = PAGES[page]
    summary, description, sections = read_header(page)
    yield f"<!-- `make generate` writes this page from {', '.join(f'libtx/{name}.h' for name in headers)}. -->"
    yield from (f"# {page}(3)", summary, "## Synopsis")
    yield render_code("".join(f"#include <{name}.h>\n" for name in headers))
    yield "Compile and link with `$(pkg-config --cflags --libs libtx)`."
    yield from ("## Description", *description, *sections)
    for header in headers[1:]:
        _, description, (heading, *sections) = read_header(header)
        yield from (heading, *description, *sections)
    yield "## See also"
    yield from render_paragraph(", ".join(f"{other}(3)" for other in PAGES if other != page))


if __name__ == "__main__":
    sys.exit(write_files({f"docs/reference/{page}.md": "\n\n".join(render_page(page)) + "\n"
                          for page in PAGES}))
