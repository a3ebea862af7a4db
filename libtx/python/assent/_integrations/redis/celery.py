"""Diverts the tasks that a Celery application sends into the transaction of the calling thread or task.

Passing a producer would not do, because chains and chords do not hand it on to their tasks.
"""

import contextlib
import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from ..._core.ambient import list_scopes
from ..._core.outbox import Command
from ..._drivers.replacing import replacing
from ...errors import UsageError
from .pipeline import enlist_pipeline

if TYPE_CHECKING:
    from ..._core.transaction import Core


class Enlistment(NamedTuple):
    core: "Core"
    resource: str


def _find_enlistment(app: object) -> Enlistment | None:
    """Return the innermost one that has not committed. If it is over, the caller must refuse the task."""
    for scope in list_scopes():
        found = scope.enlistments.get(app)
        if found and not (found.core.is_committed or found.core.is_inherited()):
            return found
    return None


def _divert_publishing(channel: Any, core: "Core", resource: str) -> Callable[..., object]:
    """Only the message waits. Kombu's routes are written at once, because it declares each only once."""
    publish = functools.partial(type(channel).basic_publish, channel)

    def publish_to_redis(*arguments: object, **options: object) -> None:
        with channel.conn_or_acquire() as client:
            pipeline = client.pipeline()
            enlist_pipeline(core, resource, pipeline)
            pipeline.smembers = client.smembers  # reads an exchange's routes
            with replacing(channel, "conn_or_acquire", lambda *_: contextlib.nullcontext(pipeline)):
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

    def __init__(self, app: Any) -> None:
        self._app = app
        self._send = app.amqp.send_task_message

    def __call__(self, producer: Any, name: str, message: Any, *arguments: object, **options: object) -> object:
        send = functools.partial(self._send, producer, name, message, *arguments, **options)
        enlistment = _find_enlistment(self._app)
        if enlistment is None or self._is_retry(message):
            return send()
        core, resource = enlistment
        if core.is_prepared:
            raise UsageError(f"{resource}: the task is not sent, because the service's caller has not "
                             "committed yet. Send it inside the block, or from the caller")
        if not core.is_open:
            raise UsageError(f"{resource}: the task is not sent, because the transaction has ended without a "
                             "commit. Send it after the block, from code that did not start inside the block")
        channel = producer.channel  # The caller has it to itself.
        with replacing(channel, "basic_publish", _divert_publishing(channel, core, resource)):
            return send(retry=False)  # Another attempt would take a new channel, which sends at once.

    def _is_retry(self, message: Any) -> bool:
        """Task.retry() sends the running task again and then raises. The rollback must not lose that task."""
        running = self._app.current_worker_task
        return running is not None and bool(running.request.id == message.properties["correlation_id"])


def enlist_app(core: "Core", resource: str, app: Any) -> None:
    app = app.amqp.app  # `celery.current_app` is only a proxy.
    if not isinstance(app.amqp.send_task_message, _Sender):
        app.amqp.send_task_message = _Sender(app)
    core.scope.enlistments[app] = Enlistment(core, resource)
    if core.parent:  # A task that follows the block must not overtake the caller's commit either.
        core.parent.scope.enlistments.setdefault(app, Enlistment(core, resource))
    core.scope.open(is_guest=True)
