"""Renders Markdown as GitHub does. mkdocs's own parser has other rules for lists, fences and anchors."""

import itertools
import re
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pygments
from markdown_it import MarkdownIt
from markdown_it.common.utils import escapeHtml
from markdown_it.token import Token
from pygments.formatters import HtmlFormatter
from pygments.lexers import get_all_lexers, get_lexer_by_name

PARSER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
LEXERS = {alias for _, aliases, _, _ in get_all_lexers(plugins=False) for alias in aliases}
TABS = {"python": "Python", "js": "Node", "go": "Go", "java": "Java", "c": "C"}
DETAILS = rf"<details><summary>({'|'.join(TABS.values())})</summary>((?s:.*?))</details>\s*"
PROSE_WORDS = 8  # a table's cell with this many words gets a minimum width


def plain_text(tokens: list[Token] | None) -> str:
    return "".join(" " if token.type == "softbreak" else token.content for token in tokens or ())


def raw_html(text: str) -> Token:
    return Token("html_block", "", 0, content=text)


def language_of(fence: Token) -> str:
    """Leave out the tests' marks, as in "sh run"."""
    return str(fence.info).partition(" ")[0]


def is_list_of_messages(cell: Token) -> bool:
    """Check for code spans with only commas between them, of which one has several words."""
    return bool(re.fullmatch(r"`[^`]+`(, `[^`]+`)+", cell.content)) and any(
        token.content.count(" ") > 1 for token in cell.children or ())


def highlight(code: str, language: str) -> str:
    lexer = get_lexer_by_name(language if language in LEXERS else "text")
    return str(pygments.highlight(code, lexer, HtmlFormatter(wrapcode=True)))


def render_tabs(tabs: dict[str, str], name: str) -> str:
    """`tabs` has the HTML for each language."""
    inputs = labels = blocks = ""
    for language, html in tabs.items():
        checked = "" if inputs else " checked"
        inputs += f'<input type="radio" name="{name}" id="{name}_{language}" value="{language}"{checked}>'
        labels += f'<label for="{name}_{language}">{TABS[language]}</label>'
        blocks += f'<div class="tabbed-block">{html}</div>'
    return (f'<div class="tabbed-set tabbed-alternate" data-tabs="{name}">{inputs}'
            f'<div class="tabbed-labels">{labels}</div><div class="tabbed-content">{blocks}</div></div>')


def render_fences(fences: list[Token], name: str) -> str:
    """Render adjacent code blocks, as tabs if each has another binding's language."""
    languages = [language_of(fence) for fence in fences]
    if not 1 < len(fences) == len(TABS.keys() & languages):
        return "".join(highlight(fence.content, language_of(fence)) for fence in fences)
    tabs = {}
    for fence, language in zip(fences, languages):
        # The tab replaces a first comment that only names the language.
        code = re.sub(rf"\A(#|//|/\*) {TABS[language]}( \*/)?\n", "", fence.content)
        tabs[language] = highlight(code, language)
    return render_tabs(tabs, name)


def render_details(run: re.Match[str]) -> str:
    """Render adjacent <details> elements as tabs."""
    languages = {label: language for language, label in TABS.items()}
    tabs = {languages[label]: html for label, html in re.findall(DETAILS, run[0])}
    return render_tabs(tabs, f"__details_{run.start()}")


class Document:
    """A parsed page. `outline` is its tree of headings, in the form that mkdocs takes."""

    def __init__(self, markdown: str) -> None:
        self.tokens = PARSER.parse(markdown)
        self.anchors: set[str] = set()
        self.outline: list[dict[str, Any]] = []
        self._slugs: Counter[str] = Counter()
        for opening, inline in itertools.pairwise(self.tokens):
            if opening.type == "heading_open":
                self._add_heading(opening, plain_text(inline.children))
            elif opening.type == "td_open" and is_list_of_messages(inline):
                opening.attrSet("class", "prose messages")
                inline.children = [token for token in inline.children or () if token.type == "code_inline"]
            elif opening.type == "td_open" and len(inline.content.split()) >= PROSE_WORDS:
                opening.attrSet("class", "prose")

    def _add_heading(self, opening: Token, title: str) -> None:
        slug = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
        anchor = f"{slug}-{self._slugs[slug]}" if self._slugs[slug] else slug
        self._slugs[slug] += 1
        self.anchors.add(anchor)
        opening.attrSet("id", anchor)
        level, siblings = int(opening.tag[1]), self.outline
        while siblings and siblings[-1]["level"] < level:
            siblings = siblings[-1]["children"]
        siblings.append(dict(level=level, id=anchor, name=escapeHtml(title), children=[]))

    def links(self) -> Iterator[tuple[Token, str]]:
        """Yield each link and picture, with the name of the attribute that has its address."""
        for block in self.tokens:
            for token in block.children or ():
                if token.type in ("link_open", "image"):
                    yield token, "src" if token.type == "image" else "href"

    def render(self) -> str:
        tokens: list[Token] = []
        for kind, run in itertools.groupby(self.tokens, lambda token: str(token.type)):
            if kind == "heading_close":
                anchor = tokens[-2].attrs["id"]
                tokens.append(raw_html(f'<a class="headerlink" href="#{anchor}" title="Link to here"></a>'))
            tokens += [raw_html(render_fences(list(run), f"__tabs_{len(tokens)}"))] if kind == "fence" else run
        return re.sub(f"(?:{DETAILS})+", render_details, PARSER.renderer.render(tokens, PARSER.options, {}))
