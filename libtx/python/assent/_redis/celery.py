"""Diverts the tasks that a Celery application sends into the transaction of the calling thread or task.

Passing a producer would not do, because chains and chords do not hand it on to their tasks.
"""

import contextlib
import contextvars
import functools
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from .._outbox import Command
from ..errors import UsageError
from .pipeline import enlist_pipeline

if TYPE_CHECKING:
    from .._core import Core


class _Enlistment(NamedTuple):
    amqp: object  # the part of the application that sends messages
    core: "Core"
    resource: str


_ENLISTED: contextvars.ContextVar[tuple[_Enlistment, ...]] = contextvars.ContextVar("assent.celery", default=())


def _find_enlistments() -> list[_Enlistment]:
    """One that has not committed lasts until its block ends, so that it can refuse further tasks."""
    return [each for each in _ENLISTED.get() if not each.core.is_inherited()
            and (each.core.is_open or not (each.core.is_committed or each.core.has_left_block))]


@contextlib.contextmanager
def _replacing(target: object, name: str, replacement: object) -> Iterator[None]:
    own = vars(target)
    earlier = {name: own[name]} if name in own else {}
    try:
        own[name] = replacement
        yield
    finally:
        own.pop(name, None)
        own.update(earlier)


def _divert_publishing(channel: Any, core: "Core", resource: str) -> Callable[..., object]:
    """Only the message waits. The bindings are written at once, because kombu declares each only once."""
    publish = functools.partial(type(channel).basic_publish, channel)

    def publish_to_redis(*arguments: object, **options: object) -> None:
        with channel.conn_or_acquire() as client:
            pipeline = client.pipeline()
            enlist_pipeline(core, resource, pipeline)
            pipeline.smembers = client.smembers  # reads an exchange's bindings
            with _replacing(channel, "conn_or_acquire", lambda *_: contextlib.nullcontext(pipeline)):
                publish(*arguments, **options)

    def publish_in_test(*arguments: object, **options: object) -> None:
        core.outbox.add(Command(resource, "", [], functools.partial(publish, *arguments, **options)))

    if (broker := channel.connection.client.transport.driver_type) == "redis":
        return publish_to_redis
    if core.is_real:
        raise UsageError(f"{resource}: the application's broker is {broker}, so the task is not sent. Only "
                         "Redis can take part in a transaction")
    return publish_in_test


class _Sender:
    """Wraps the function through which an application sends every task."""

    def __init__(self, amqp: Any) -> None:
        self._amqp = amqp
        self._send = amqp.send_task_message

    def __call__(self, producer: Any, *arguments: object, **options: object) -> object:
        for amqp, core, resource in reversed(_find_enlistments()):
            if amqp is self._amqp:
                if not core.is_open:
                    raise UsageError(f"{resource}: the task is not sent, because the transaction has ended "
                                     "without a commit. Leave its block first")
                channel = producer.channel  # The caller has it to itself.
                with _replacing(channel, "basic_publish", _divert_publishing(channel, core, resource)):
                    # A retry would take a new channel, which sends at once.
                    return self._send(producer, *arguments, **options | {"retry": False})
        return self._send(producer, *arguments, **options)


def enlist_app(core: "Core", resource: str, app: Any) -> None:
    amqp = app.amqp
    if not isinstance(amqp.send_task_message, _Sender):
        amqp.send_task_message = _Sender(amqp)
    _ENLISTED.set((*_find_enlistments(), _Enlistment(amqp, core, resource)))
