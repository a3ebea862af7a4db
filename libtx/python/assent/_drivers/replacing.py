"""Replaces a method of a single object for a while."""

import contextlib
from collections.abc import Iterator


@contextlib.contextmanager
def replacing(target: object, name: str, replacement: object) -> Iterator[None]:
    own = vars(target)
    earlier = {name: own[name]} if name in own else {}
    try:
        own[name] = replacement
        yield
    finally:
        own.pop(name, None)
        own.update(earlier)
