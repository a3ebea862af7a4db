"""What sends commands to Redis. Neither redis-py nor Celery is imported unless the program has done so."""

import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .celery import enlist_app
from .pipeline import enlist_pipeline

if TYPE_CHECKING:
    from ..._core.transaction import Core

_SENDERS: dict[tuple[str, str], Callable[["Core", str, Any], None]] = {
    ("redis.client", "Pipeline"): enlist_pipeline,
    ("redis.asyncio.client", "Pipeline"): enlist_pipeline,
    ("celery.app.base", "Celery"): enlist_app,
}


def find_sender(given: object) -> Callable[["Core", str, Any], None] | None:
    """Return the function that enlists it, if it is a pipeline or a Celery application."""
    for (module, name), enlist in _SENDERS.items():
        if issubclass(given.__class__, getattr(sys.modules.get(module), name, ())):
            return enlist
    return None
