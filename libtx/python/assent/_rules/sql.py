"""Finds SQL that would end the transaction, that uses a savepoint, or that only reads."""

import functools
import re
from collections.abc import Iterator

_KEYWORD = re.compile(r"commit|rollback|abort|end|prepare|begin|start|xa", re.I)
_SAVEPOINT_KEYWORD = re.compile(r"savepoint|release|rollback", re.I)
_ORDINARY = re.compile(r"\s*(?:select|insert|update|delete|with)\b", re.I)
_COMMENT_MARK = re.compile(r"/\*|\*/")
_LETTER = r"[^\x00-@\[-^`{-\x7f]"  # also the underscore, and all that is not ASCII
_WORD = rf"{_LETTER}(?:{_LETTER}|[0-9$])*+"
# MariaDB's compound statements: how they start, and the words after which an inner statement can start.
_COMPOUNDS = {"BEGIN", "IF", "CASE", "LOOP", "WHILE", "REPEAT", "FOR"}
_OPENERS = {"ATOMIC", "BEGIN", "THEN", "ELSE", "DO", "LOOP", "REPEAT", "SQLEXCEPTION"}
_HARMLESS_CALLS = set("""
    COUNT SUM MIN MAX AVG COALESCE SELECT DISTINCT FROM JOIN ON USING WHERE HAVING BY AND OR NOT IN EXISTS
    ANY ALL BETWEEN LIKE CASE WHEN THEN ELSE UNION AS OVER FILTER VALUES ROW ARRAY CAST EXTRACT NUMERIC
    DECIMAL CHAR VARCHAR NULLIF GREATEST LEAST ABS ROUND FLOOR CEIL NOW DATE DATE_TRUNC TO_CHAR LOWER UPPER
    LENGTH TRIM SUBSTRING CONCAT STRING_AGG ARRAY_AGG JSON_AGG ROW_NUMBER RANK
""".split())
_OPERATORS = set("(,+-*/%<>=|&^~![")


def _quoted(quote: str, has_escapes: bool) -> str:
    part = rf"[^{quote}\\]++|\\." if has_escapes else f"[^{quote}]++"
    return f"{quote}(?:{part}|{quote}{quote})*+{quote}?"


@functools.cache
def _compile_token(is_postgresql: bool, has_escapes: bool) -> re.Pattern[str]:
    if is_postgresql:
        blank = r"--[^\r\n]*"
        others = [r"(?P<nested>/\*)", "[eE]" + _quoted("'", True), _quoted('"', False),
                  rf"(?P<tag>\$(?:{_LETTER}(?:{_LETTER}|[0-9])*+)?\$).*?(?:(?P=tag)|\Z)"]
    else:  # The server executes the inside of /*! */.
        blank = r"(?:#|--(?=[\x00- ]))[^\n]*|/\*M?!\d*|\*/(?!\*)|/\*.*?(?:\*/|\Z)"
        others = [_quoted('"', has_escapes), _quoted("`", False)]
    kinds = [rf"(?P<blank>\s+|{blank})", *others, _quoted("'", has_escapes), f"(?P<word>{_WORD})", "."]
    return re.compile("|".join(kinds), re.S | re.A)


def _skip_nested_comment(text: str, at: int) -> int:
    depth = 1
    for mark in _COMMENT_MARK.finditer(text, at):
        depth += 1 if mark[0] == "/*" else -1
        if depth == 0:
            return mark.end()
    return len(text)


def _split(text: str, token: re.Pattern[str]) -> Iterator[list[str]]:
    """Yield each statement's words in capitals. Any other token stays as it is, with its quotes."""
    at = 0
    words: list[str] = []
    while found := token.match(text, at):
        at = found.end()
        if found.lastgroup == "nested":
            at = _skip_nested_comment(text, at)
        elif found[0] == ";":
            yield words
            words = []
        elif found.lastgroup != "blank":
            words.append(found[0].upper() if found.lastgroup == "word" else found[0])
    yield words


def _commits_or_rolls_back(words: list[str]) -> bool:
    return words[:1] == ["COMMIT"] or (words[:1] == ["ROLLBACK"] and "TO" not in words[1:3])


def _ends_on_postgresql(statements: Iterator[list[str]]) -> bool:
    is_in_body = False  # of a function, which END closes
    for words in filter(None, statements):
        if is_in_body:
            is_in_body = words[0] != "END"
        elif words[0] == "CREATE":
            is_in_body = ("BEGIN", "ATOMIC") in zip(words, words[1:]) and words[-2:] != ["ATOMIC", "END"]
        elif (_commits_or_rolls_back(words) or words[0] in ("END", "ABORT")
              or (words[:2] == ["PREPARE", "TRANSACTION"] and "AS" not in words)):
            return True
    return False


def _begins(words: list[str]) -> bool:
    return words in (["BEGIN"], ["BEGIN", "WORK"]) or words[:2] == ["START", "TRANSACTION"]


def _ends_on_mariadb(statements: Iterator[list[str]]) -> bool:
    is_compound = False
    for words in filter(None, statements):
        if _commits_or_rolls_back(words) or _begins(words) or (words[0] == "XA" and words[1:2] != ["RECOVER"]):
            return True
        is_compound |= words[0] in _COMPOUNDS
        # Before the END of a CASE expression, the word is a column's name.
        if is_compound and any(word in _OPENERS and _commits_or_rolls_back(words[i:i + 3])
                               and "END" not in words[i:] for i, word in enumerate(words, 1)):
            return True
    return False


def is_ordinary(text: str) -> bool:
    """True for most statements, which certainly neither end the transaction nor use a savepoint."""
    return text.find(";", 0, -1) < 0 and bool(_ORDINARY.match(text))


def _may_have(keyword: re.Pattern[str], text: str) -> bool:
    return not is_ordinary(text) and bool(keyword.search(text))


def ends_transaction(text: str, is_postgresql: bool, has_escapes: bool | None = None) -> bool:
    """`has_escapes`: a backslash escapes in a plain string. None stands for the server's default."""
    if not _may_have(_KEYWORD, text):
        return False
    token = _compile_token(is_postgresql, not is_postgresql if has_escapes is None else has_escapes)
    return (_ends_on_postgresql if is_postgresql else _ends_on_mariadb)(_split(text, token))


def only_begins(text: str) -> bool:
    """True for MariaDB's BEGIN without other statements. A program loses nothing if that is refused."""
    if not _may_have(_KEYWORD, text):
        return False
    statements = filter(None, _split(text, _compile_token(False, True)))
    return _begins(next(statements, [])) and not any(statements)


def find_savepoint_commands(text: str, is_postgresql: bool,
                            has_escapes: bool | None = None) -> Iterator[tuple[str, str]]:
    """Yield SAVEPOINT, RELEASE or ROLLBACK, and a key that is equal for all spellings of the name."""
    if not _may_have(_SAVEPOINT_KEYWORD, text):
        return
    token = _compile_token(is_postgresql, not is_postgresql if has_escapes is None else has_escapes)
    for verb, *rest in filter(None, _split(text, token)):
        if verb == "ROLLBACK" and "TO" in rest[:2]:
            rest = rest[rest.index("TO") + 1:]
        elif verb not in ("SAVEPOINT", "RELEASE"):
            continue
        name = "".join(rest[1:] if len(rest) > 1 and rest[0] == "SAVEPOINT" else rest)
        if name.startswith(('"', "`")):
            name = name[1:-1].swapcase() if is_postgresql else name[1:-1].upper()
        if name:
            yield verb, name


def _is_read(statements: list[list[str]]) -> bool:
    if len(statements) != 1 or (words := statements[0])[0] not in ("SELECT", "WITH", "SHOW") or "INTO" in words:
        return False
    if words[0] == "WITH" and ("UPDATE" in words or "DELETE" in words):
        return False
    return all(word in _OPERATORS or (word in _HARMLESS_CALLS and before != ".")
               for before, word, after in zip(words, words[1:], words[2:]) if after == "(")


def only_reads(text: str) -> bool:
    """A remote resource's kind is unknown, so this must hold by the rules of both."""
    return all(_is_read(list(filter(None, _split(text, _compile_token(is_postgresql, not is_postgresql)))))
               for is_postgresql in (True, False))
