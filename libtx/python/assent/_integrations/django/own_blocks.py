"""Watches Django's own atomic(), so that it can be the outermost block of a transaction."""

import contextlib
import functools
import gc
import weakref
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any

from django.db import transaction

from ..._drivers.patches import find_library
from .atomic import begin_work, find_work
from .database import forget_djangos_block, is_test_block, note_djangos_block
from .guards import COVERED
from .settings import begins_branches

_caller: ContextVar[object] = ContextVar("assent.caller", default=None)  # the block whose subclass is running
_redirects: weakref.WeakSet[Callable[..., object]] = weakref.WeakSet()


@contextlib.contextmanager
def _calling_from(block: object) -> Iterator[None]:
    token = _caller.set(block)
    try:
        yield
    finally:
        _caller.reset(token)


def _must_begin_branch(block: Any, wrapper: Any) -> bool:
    return (begins_branches(wrapper) and not wrapper.in_atomic_block and id(wrapper) not in COVERED
            and not is_test_block(block) and not (block.durable and find_work()) and wrapper.get_autocommit())


class _Watched(transaction.Atomic):
    """The class of every block. As a subclass it runs before other libraries' patches, even later ones.

    So a query cache sees the block end when its transaction does, and with the real outcome.
    """

    @_calling_from(None)
    def __enter__(self) -> None:
        wrapper = transaction.get_connection(self.using)
        if _must_begin_branch(self, wrapper):
            if (work := find_work()) is None:
                return begin_work([wrapper.alias], None, super()).outermost.add(wrapper.alias)
            work.add([wrapper.alias])
        super().__enter__()
        note_djangos_block(wrapper, super())

    @_calling_from(None)
    def __exit__(self, exc_type: object, exc_value: BaseException | None, traceback: object) -> None:
        wrapper = transaction.get_connection(self.using)
        forget_djangos_block(wrapper)
        if (id(wrapper) in COVERED and (work := find_work()) and wrapper.alias in work.outermost
                and len(wrapper.savepoint_ids) == work.databases[wrapper.alias].depth):
            work.leave_outermost(wrapper.alias, exc_value)
        else:
            super().__exit__(exc_type, exc_value, traceback)


def _redirect(name: str, original: Callable[..., object]) -> Callable[..., object]:
    def run(block: object, *arguments: object, **options: object) -> object:
        return (getattr(_Watched, name) if _caller.get() is block else original)(block, *arguments, **options)

    _redirects.add(run)
    return run


class _Redirected(transaction.Atomic):
    """Precedes a program's subclass, whose `Atomic.__enter__(self)` would otherwise bypass `_Watched`."""

    def __enter__(self) -> object:
        for name in "__enter__", "__exit__":  # Check each time, to get in front of a later patch too.
            if getattr(transaction.Atomic, name) not in _redirects:
                find_library("django").wrap(transaction.Atomic, name, functools.partial(_redirect, name))
        with _calling_from(self):
            return super().__enter__()

    def __exit__(self, *arguments: object, **options: object) -> Any:
        with _calling_from(self):
            return super().__exit__(*arguments, **options)


@functools.cache
def _find_watched_class(plain: type) -> type:
    """Keep the methods of a program's own subclass first, because their statements belong inside the block."""
    if issubclass(_Watched, plain):
        return _Watched
    return plain if issubclass(plain, _Watched) else type(plain.__name__, (_Redirected, plain, _Watched), {})


def _watch_new_blocks(create: Callable[[type], object]) -> Callable[..., object]:
    return lambda plain, /, *arguments, **options: create(_find_watched_class(plain))


def _watch_existing_blocks() -> None:
    """Search the heap, because a decorator in a module that was imported earlier keeps its block."""
    for each in gc.get_objects():
        if issubclass(type(each), transaction.Atomic):
            each.__class__ = _find_watched_class(each.__class__)


find_library("django").wrap(transaction.Atomic, "__new__", _watch_new_blocks)
_watch_existing_blocks()
