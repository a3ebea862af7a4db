"""Gives mkdocs the manual: a start page, the pages of docs/index.md, and every file that a link reaches.

Paths are relative to the repository's root, in which mkdocs must run. Each warning fails the build.
"""

import itertools
import json
import logging
import os
import re
import warnings
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page
from mkdocs.structure.toc import get_toc

from render import Document, plain_text

INDEX = Path("docs/index.md")
README = Path("README.md")
START = "index.md"  # the start page's name; the index becomes CONTENTS
CONTENTS = "contents.md"
START_END = "\n## Languages and databases\n"  # the start page has all of the README before this
START_NEXT = """
## Next

- [Quick start](docs/guide/quickstart.md): a first commit and a first crash, in C, Python, Node, Go or Java
- [Languages and databases](README.md#languages-and-databases), followed by the limits and the cost
- [All pages of the manual](docs/index.md)
"""
API = Path("build/api")  # written by docs/tools/api/generate
# The first page of each API reference, by the name of its language and guide. ASSENT_API selects languages.
API_PAGES = {language: pages for language, pages in {
    "python": {"Python API": "python/assent.html"},
    "node": {"Node API": "node/index.html"},
    "go": {"Go API": "go/index.md"},
    "java": {"Java API": "java/assent/index.html", "Spring API": "java/assent-spring-boot-starter/index.html"},
}.items() if language in os.environ.get("ASSENT_API", "").split()}
# A search for one of these words finds the section first, although its title lacks them.
SEARCH_WORDS = {
    "operations/troubleshooting.html#a-transaction-is-stuck": ["resolve", "stuck"],
    "operations/recover.html": ["recover", "recovery", "dead", "died"],
}
PICTURES = (".png", ".svg")
LANGUAGES = {".conf": "ini", ".h": "c", ".mjs": "js", ".yml": "yaml"}  # other suffixes name their language
BUILD_FOLDERS = ("__pycache__", "build", "node_modules", "target")

log = logging.getLogger("mkdocs.plugins.manual")
documents: dict[str, Document] = {}  # by site_path()


def site_path(path: Path) -> str:
    """Return mkdocs's name for a file. It makes a page of each name that ends in .md."""
    if path == INDEX:
        return CONTENTS
    if path.is_relative_to(API):
        return str(path.relative_to(API.parent))
    if path.is_relative_to("docs") and path.suffix in (".md", *PICTURES):
        return str(path.relative_to("docs"))
    return f"source/{path}" + ("" if path.suffix in PICTURES else ".md")


def read_as_markdown(path: Path) -> str:
    """Return a page as it is, a folder as a list, and any other file as a code block."""
    if path.is_dir():
        names = sorted(child.name + "/" * child.is_dir() for child in path.iterdir()
                       if child.name not in BUILD_FOLDERS and not child.name.startswith("."))
        return f"# `{path}/`\n" + "".join(f"- [`{name}`]({quote(f'{path.name}/{name}')})\n" for name in names)
    text = path.read_text("utf-8", "replace")
    if path.suffix == ".md":
        return text
    if "\0" in text:
        return f"# `{path}`\nThis is a binary file."
    language = LANGUAGES.get(path.suffix, path.suffix[1:])
    fence = "```" + max(re.findall("`*", text))
    return f"# `{path}`\n{fence}{language}\n{text.rstrip()}\n{fence}\n"


def read_start_page() -> str:
    text, end, _ = README.read_text("utf-8").partition(START_END)
    if not end:
        log.warning("%s lacks the heading that ends the start page: %s", README, START_END.strip())
    links = [f"[{title}]({API / page})" for pages in API_PAGES.values() for title, page in pages.items()]
    return text + START_NEXT + (f"- {', '.join(links)}\n" if links else "")


def add_file(path: Path, files: Files, config: MkDocsConfig, name: str = "") -> File:
    """Add a file to the site, with all that it links to."""
    name = name or site_path(path)
    if file := files.get_file_from_path(name):
        return file
    file = File(name, config.docs_dir, config.site_dir, config.use_directory_urls)
    file.abs_src_path = str(path.absolute())
    files.append(file)
    if name.endswith(".md"):
        documents[name] = Document(read_start_page() if name == START else read_as_markdown(path))
        resolve_links(path, file, files, config)
    return file


def resolve_links(path: Path, file: File, files: Files, config: MkDocsConfig) -> None:
    for token, attribute in documents[file.src_uri].links():
        url = urlsplit(str(token.attrs[attribute]))
        if url.scheme or url.netloc:
            if token.type == "image":
                log.warning("%s: the picture %s is on another host. Add it to docs/.", path, url.geturl())
            continue
        if not url.path and unquote(url.fragment) in documents[file.src_uri].anchors:
            continue
        target = Path(os.path.relpath(path.parent / unquote(url.path))) if url.path else path
        if ".." in target.parts or not target.exists():
            log.warning("%s: no such file: %s", path, url.geturl())
            continue
        linked = add_file(target, files, config)
        document = documents.get(linked.src_uri)
        if url.fragment and not (document and unquote(url.fragment) in document.anchors):
            log.warning("%s: no such heading: %s", path, url.geturl())
        token.attrSet(attribute, url._replace(path=linked.url_relative_to(file)).geturl())


def read_navigation() -> list[Any]:
    """Make a section of each heading of the index. A page stands in the first section that links to it.

    A language's API reference follows its guide.
    """
    unlisted = {site_path(path) for path in INDEX.parent.rglob("*.md") if path != INDEX}
    sections: list[list[Any]] = [[{"Home": START}, {"Contents": CONTENTS}]]  # from the top to the current one
    api_by_guide = {f"guide/{language}.md": pages for language, pages in API_PAGES.items()}
    for opening, inline in itertools.pairwise(Document(read_as_markdown(INDEX)).tokens):
        if opening.type == "heading_open" and opening.tag != "h1":
            sections[int(opening.tag[1]) - 1:] = [[]]
            sections[-2].append({plain_text(inline.children): sections[-1]})
        tokens = iter(inline.children or ())
        for token in tokens:
            if len(sections) > 1 and (name := str(token.attrGet("href"))) in unlisted:
                title = plain_text(list(itertools.takewhile(lambda part: part.type != "link_close", tokens)))
                sections[-1].append({title: name})
                sections[-1] += [{label: site_path(API / page)}
                                 for label, page in api_by_guide.get(name, {}).items()]
                unlisted.remove(name)
    for name in sorted(unlisted):
        log.warning("%s lacks %s. Link to it in one of the sections.", INDEX, name)
    return sections[0]


def on_files(files: Files, config: MkDocsConfig) -> Files:
    # mkdocs would list each source file as missing from the navigation.
    logging.getLogger("mkdocs.structure.nav").setLevel(logging.WARNING)
    warnings.filterwarnings("ignore", "invalid escape sequence")  # in a template of Debian 12's theme
    config.nav = read_navigation()
    add_file(README, files, config, START)
    add_file(INDEX, files, config)
    for language in API_PAGES:
        for path in (API / language).rglob("*"):
            if path.is_file():
                add_file(path, files, config)
    return files


def on_page_read_source(page: Page, **_: Any) -> str:
    """Give mkdocs's parser only the title."""
    outline = documents[page.file.src_uri].outline
    return f"# {outline[0]['name']}" if outline else ""


def on_page_content(html: str, page: Page, **_: Any) -> str:
    document = documents[page.file.src_uri]
    page.toc = get_toc(document.outline)
    if page.parent is None:
        page.meta["hide"] = ["navigation"]
    return document.render()


def list_words(sections: list[dict[str, Any]]) -> str:
    """Return the text under which the search finds a page: each word of its sections, once.

    A page must match whenever a section does, or the theme heads the result with the weakest section.
    Repeated words would rank the page above its best section, which the theme would then fold away.
    """
    text = " ".join(part for entry in sections
                    for part in (entry["title"], entry["text"], *entry.get("tags", ())))
    return " ".join(dict.fromkeys(re.findall(r"\w+", text.lower())))


def on_post_build(config: MkDocsConfig) -> None:
    """Keep source code out of the search, and add SEARCH_WORDS as tags, which outweigh titles."""
    path = Path(config.site_dir, "search/search_index.json")
    index = json.loads(path.read_text("utf-8"))
    index["docs"] = [entry for entry in index["docs"]
                     if not entry["location"].startswith(("source/", "api/java/"))
                     or ".md.html" in entry["location"]]
    for entry in index["docs"]:
        if entry["location"] in SEARCH_WORDS:
            entry["tags"] = SEARCH_WORDS[entry["location"]]
    for location in sorted(SEARCH_WORDS.keys() - {entry["location"] for entry in index["docs"]}):
        log.warning("SEARCH_WORDS names %s, which the site lacks.", location)
    for _, entries in itertools.groupby(index["docs"], lambda entry: str(entry["location"]).partition("#")[0]):
        page, *sections = entries
        if sections:
            page["text"] = list_words(sections)
    path.write_text(json.dumps(index), "utf-8")
