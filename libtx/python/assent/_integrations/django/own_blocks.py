"""Watches Django's own atomic(), so that it can be the outermost block of a transaction."""

from collections.abc import Callable
from typing import Any

from django.db import transaction

from ..._drivers.patches import find_library
from .atomic import begin_work, find_work
from .database import is_test_block, note_djangos_block
from .guards import COVERED
from .settings import begins_branches


def _must_begin_branch(block: Any, wrapper: Any) -> bool:
    return (begins_branches(wrapper) and not wrapper.in_atomic_block and id(wrapper) not in COVERED
            and not is_test_block(block) and not (block.durable and find_work()) and wrapper.get_autocommit())


def _watch_entry(enter: Callable[[Any], None]) -> Callable[[Any], None]:
    def run(block: Any) -> None:
        wrapper = transaction.get_connection(block.using)
        if not _must_begin_branch(block, wrapper):
            enter(block)
        elif work := find_work():
            work.add([wrapper.alias])
            enter(block)
        else:
            begin_work([wrapper.alias], None).outermost.add(wrapper.alias)
        note_djangos_block(wrapper)

    return run


def _watch_exit(leave: Callable[..., None]) -> Callable[..., None]:
    def run(block: Any, kind: object, exception: BaseException | None, traceback: object) -> None:
        wrapper = transaction.get_connection(block.using)
        if (id(wrapper) in COVERED and (work := find_work()) and wrapper.alias in work.outermost
                and len(wrapper.savepoint_ids) == work.databases[wrapper.alias].depth):
            work.leave_outermost(wrapper.alias, exception)
        else:
            leave(block, kind, exception, traceback)

    return run


find_library("django").wrap(transaction.Atomic, "__exit__", _watch_exit)
find_library("django").wrap(transaction.Atomic, "__enter__", _watch_entry)
