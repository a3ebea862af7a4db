"""The retry loop."""

import functools
import inspect
import logging
import random
from collections.abc import Awaitable, Callable
from typing import Any, ParamSpec, TypeVar, cast, overload

from .._drivers import wrap_imported_drivers
from .._native.runtime import Runtime, find_runtime, run_now
from .._rules.facts import DEFAULT_ATTEMPTS, FIRST_PAUSE_MS, MAX_PAUSE_MS
from .._rules.runs import RUNS, Run, find_open_blocks, may_repeat
from ..errors import UsageError
from .ambient import is_in_other_copy
from .async_client import _tasks
from .plugins import watch_statements

P = ParamSpec("P")
T = TypeVar("T")

_log = logging.getLogger("assent")
_random = random.SystemRandom()  # It leaves the program's seeded generator alone, and differs after fork().


async def _repeat(call: Callable[[], Awaitable[T]], attempts: int, runtime: Runtime) -> T:
    # Inside an open transaction, call the function only once, because nothing would undo its writes.
    if find_open_blocks() or is_in_other_copy("transaction"):
        return await call()
    watch_statements()
    outer, run, attempt, pause_ms = RUNS.get(), None, 1, FIRST_PAUSE_MS
    while True:
        token = RUNS.set((*outer, run := Run(previous=run)))
        try:
            return await call()
        except Exception as failure:
            if not may_repeat(run, failure):
                raise
            if attempt == attempts:
                for each in outer:
                    each.exhausted.append(failure)
                raise
            await runtime.wait([], _random.randint(pause_ms // 2, pause_ms))
            run.is_replaced = True
            if not may_repeat(run, failure):  # One of its tasks has begun a transaction meanwhile.
                run.is_replaced = False
                raise
            _log.info("attempt %d of %d is rolled back, so the next one begins: %r", attempt, attempts, failure)
        finally:
            RUNS.reset(token)
        attempt, pause_ms = attempt + 1, min(2 * pause_ms, MAX_PAUSE_MS)


def _wrap(function: Callable[P, T], attempts: int) -> Callable[P, T]:
    @functools.wraps(function)
    async def repeat_async(*arguments: P.args, **keywords: P.kwargs) -> Any:
        return await _repeat(lambda: cast(Awaitable[Any], function(*arguments, **keywords)), attempts, _tasks())

    @functools.wraps(function)
    def repeat(*arguments: P.args, **keywords: P.kwargs) -> T:
        async def call() -> T | StopIteration:
            try:
                return function(*arguments, **keywords)
            except StopIteration as stop:  # Carry it past the coroutine, which would make it a RuntimeError.
                stops.append(stop)
                return stop

        stops: list[StopIteration] = []
        result = run_now(_repeat(call, attempts, find_runtime()))
        if stops:
            raise stops.pop()
        if inspect.iscoroutine(result):
            result.close()
            raise TypeError(f"{function!r} has returned a coroutine; put @assent.retry on the `async def`")
        return cast(T, result)

    if not callable(function):
        raise TypeError(f"expected a function, not {type(function).__name__}; write @assent.retry(attempts=N)")
    inner = inspect.unwrap(function)
    if inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner):
        raise TypeError(f"cannot retry the generator {function!r}, whose caller has used its values already. "
                        "Move the transaction into a function of its own")
    wrap_imported_drivers()  # Wrap them now, to see the statements that precede the first call.
    is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
    return cast(Callable[P, T], repeat_async) if is_async else repeat


@overload
def retry(function: Callable[P, T], /, *, attempts: int = DEFAULT_ATTEMPTS) -> Callable[P, T]: ...


@overload
def retry(*, attempts: int = DEFAULT_ATTEMPTS) -> Callable[[Callable[P, T]], Callable[P, T]]: ...


def retry(function: Callable[P, T] | None = None, /, *, attempts: int = DEFAULT_ATTEMPTS) -> Any:
    """Run a plain or async function again, after a short pause, if its transaction has failed temporarily.

    It passes the exception on after `attempts` runs in all, or if any transaction of the run may have
    committed. Inside an open transaction it calls the function only once.

    >>> @assent.retry(attempts=3)
    ... def pay():
    ...     with client.transaction() as t:
    ...         transfer(t)
    >>> pay()
    """
    if not isinstance(attempts, int) or attempts < 1:
        raise UsageError(f"attempts is {attempts!r}; pass a whole number from 1 up")
    return functools.partial(_wrap, attempts=attempts) if function is None else _wrap(function, attempts)
