"""The retry loop."""

import functools
import inspect
import logging
import random
from collections.abc import Awaitable, Callable
from typing import Any, ParamSpec, TypeVar, cast, overload

from .._drivers.sentry import PsycopgSentry
from .._native.runtime import Runtime, find_runtime, run_now
from .._rules.causes import is_temporary_exception
from .._rules.runs import RUNS, Run, find_open_blocks
from ..errors import Error, RolledBack, UsageError
from .async_client import _tasks

P = ParamSpec("P")
T = TypeVar("T")

FIRST_PAUSE_MS = 20
MAX_PAUSE_MS = 1000

_log = logging.getLogger("assent")
_random = random.SystemRandom()  # It leaves the program's seeded generator alone, and differs after fork().


def _may_repeat(run: Run, failure: Exception) -> bool:
    # A context admits one join. Beside a caller's transaction, a joined one is its service's, in a test.
    cores = [core for core in run.cores if not core.is_joined]
    if run.cores and not cores:
        return False
    if not all(core.is_undone for core in cores) or any(failure is each for each in run.exhausted):
        return False
    if run.has_older_work:
        failure.add_note("assent.retry has not run the function again, because the rollback has also undone "
                         "statements from before the call. Move them into the function, or commit them first")
        return False
    if isinstance(failure, Error):
        # Its transaction may have run in another thread, which may have committed others unseen.
        is_unseen = not run.cores and (isinstance(failure, RolledBack) or failure.transaction_id is not None)
        return failure.retryable and not is_unseen
    is_temporary = is_temporary_exception(failure) or any(core.is_loss(failure) for core in cores)
    return is_temporary and any(failure is each for each in run.escaped)


async def _repeat(call: Callable[[], Awaitable[T]], attempts: int, runtime: Runtime) -> T:
    if find_open_blocks():  # The function may write in that transaction, and nothing would undo its first run.
        return await call()
    PsycopgSentry.wrap_driver()  # It fills Run.begun.
    outer, attempt, pause_ms = RUNS.get(), 1, FIRST_PAUSE_MS
    while True:
        token = RUNS.set((*outer, run := Run(is_repetition=attempt > 1)))
        try:
            return await call()
        except Exception as failure:
            if not _may_repeat(run, failure):
                raise
            if attempt == attempts:
                for each in outer:
                    each.exhausted.append(failure)
                raise
            await runtime.wait([], _random.randint(pause_ms // 2, pause_ms))
            run.is_replaced = True
            if not _may_repeat(run, failure):  # One of its tasks has begun a transaction meanwhile.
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
            except StopIteration as stop:  # A coroutine would turn it into a RuntimeError.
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
    PsycopgSentry.wrap_driver()  # It must see the statements before the first call.
    is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
    return cast(Callable[P, T], repeat_async) if is_async else repeat


@overload
def retry(function: Callable[P, T], /, *, attempts: int = 5) -> Callable[P, T]: ...


@overload
def retry(*, attempts: int = 5) -> Callable[[Callable[P, T]], Callable[P, T]]: ...


def retry(function: Callable[P, T] | None = None, /, *, attempts: int = 5) -> Any:
    """Run a plain or async function again, after a short pause, if its transaction has failed temporarily.

    It passes the exception on after `attempts` runs in all, or if any transaction of the run may have
    committed. Inside an open transaction it calls the function only once.

    >>> @assent.retry(attempts=3)
    ... def withdraw(amount):
    ...     with client.transaction() as t:
    ...         t.enlist("bank_a", conn_a)
    ...         conn_a.execute("UPDATE accounts SET balance = balance - %s WHERE id = 1", [amount])
    >>> withdraw(10)
    """
    if not isinstance(attempts, int) or attempts < 1:
        raise UsageError(f"attempts is {attempts!r}; pass a whole number from 1 up")
    return functools.partial(_wrap, attempts=attempts) if function is None else _wrap(function, attempts)
