"""Checks the arguments that C's types cannot."""

import os
import re
import sys
from collections.abc import Iterable

from .._rules.facts import MAX_NAME_BYTES
from ..errors import UsageError
from .libtx import encode

MAX_TIMEOUT_MS = 2**32 - 1
MAX_WAIT_MS = 2**31 - 1
TX_WAIT_FOREVER = -1


def script_name() -> str | None:
    """Return the script's name for `application_name`, because libtx's default would be "python3"."""
    name = os.path.basename(sys.argv[0]) if sys.argv else ""
    return re.sub(r"[^A-Za-z0-9_.-]", "_", name)[:MAX_NAME_BYTES] if name[:1].isalnum() else None


def text_option(name: str, value: str | os.PathLike[str] | None) -> bytes | None:
    if isinstance(value, os.PathLike):
        value = os.fspath(value)
    return None if value is None else encode(name, value)


def timeout_option(name: str, value: int | None) -> int:
    if value is not None and not (isinstance(value, int) and 1 <= value <= MAX_TIMEOUT_MS):
        raise UsageError(f"{name} is {value!r}; pass whole milliseconds from 1 to {MAX_TIMEOUT_MS}")
    return value or 0


def switch_option(name: str, value: bool | None) -> int:
    if value not in (None, True, False):  # "false" from a settings file must not switch encryption off
        raise UsageError(f"{name} is {value!r}; pass True or False")
    return 0 if value is None else 1 if value else -1


def flag_option(name: str, value: bool | None) -> int:
    return max(switch_option(name, value), 0)


def check_name(what: str, name: str) -> str:
    if not re.fullmatch(f"[a-zA-Z0-9_.-]{{1,{MAX_NAME_BYTES}}}", name):
        raise UsageError(f'{what} "{name}": write 1 to {MAX_NAME_BYTES} of a-z A-Z 0-9 _ . -')
    return name


def callers_argument(callers: Iterable[str] | None) -> bytes | None:
    if callers is None:
        return None
    if not (names := [callers] if isinstance(callers, str) else list(callers)):
        raise UsageError("callers is empty; name the keys that may call, or pass None to admit every client")
    return encode("callers", ",".join(names))


def lock_arguments(name: str, shared: bool, wait_ms: int | None) -> tuple[bytes, int, int]:
    if wait_ms is not None and not (isinstance(wait_ms, int) and 0 <= wait_ms <= MAX_WAIT_MS):
        raise UsageError(f"wait_ms is {wait_ms!r}; pass whole milliseconds from 0 to {MAX_WAIT_MS}, or None")
    return encode("the lock's name", name), bool(shared), TX_WAIT_FOREVER if wait_ms is None else wait_ms
