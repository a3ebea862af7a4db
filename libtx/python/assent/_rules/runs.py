"""Records which transactions belong to a run of a function that `retry()` may repeat."""

import contextvars
import weakref
from typing import TYPE_CHECKING

from ..errors import UsageError

if TYPE_CHECKING:
    from .._core.transaction import Core


class Run:
    """One call of the function, with the tasks that it starts."""

    def __init__(self, is_repetition: bool) -> None:
        self.is_repetition = is_repetition
        self.begun: weakref.WeakSet[object] = weakref.WeakSet()  # connections whose transactions it has begun
        self.has_older_work = False  # work from before the run: a rollback undoes it, and no retry redoes it
        self.cores: list["Core"] = []
        self.escaped: list[BaseException] = []  # exceptions that have left a block
        self.exhausted: list[BaseException] = []  # exceptions for which an inner helper has used all attempts
        self.is_replaced = False


RUNS: contextvars.ContextVar[tuple[Run, ...]] = contextvars.ContextVar("assent.runs", default=())
_BLOCKS: contextvars.ContextVar[tuple["weakref.ref[Core]", ...]] = contextvars.ContextVar("assent.blocks",
                                                                                          default=())


def find_open_blocks() -> list["Core"]:
    return [core for reference in _BLOCKS.get() if (core := reference()) and core.is_open]


def note_begin(core: "Core") -> None:
    _BLOCKS.set(tuple(map(weakref.ref, [*find_open_blocks(), core])))
    for run in RUNS.get():
        run.cores.append(core)  # first, because the helper sets the flag before it reads the list
        if run.is_replaced:
            raise UsageError("this task is left from a failed run that assent.retry has repeated, so its work "
                             "would be done twice. Wait for all tasks inside the retried function")


def is_older_than_run(connection: object) -> bool:
    return any(connection not in run.begun for run in RUNS.get())


def note_adoption(resource: str, connection: object) -> None:
    """The connection brings an open transaction into a block."""
    for run in RUNS.get():
        if connection in run.begun:
            continue
        if run.is_repetition:
            raise UsageError(f"{resource}: the connection's transaction is older than this run of "
                             "assent.retry, so the failed run's work could commit too. Call its rollback(), "
                             "and enlist it before its first statement")
        run.has_older_work = True


def note_exception(exception: BaseException) -> None:
    for run in RUNS.get():
        run.escaped.append(exception)
