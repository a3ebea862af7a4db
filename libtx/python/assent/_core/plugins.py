"""What the integrations add to the core, which cannot import them."""

import sys
from collections.abc import Awaitable, Callable
from typing import Any, TypeAlias

from .._drivers import wrap_imported_drivers

Enlist: TypeAlias = Callable[[Any, str, Any], Awaitable[None]]  # takes the `Core`, resource, and what to enlist

SENDERS: dict[tuple[str, str], Enlist] = {}  # by the module and class of what sends commands to Redis
RUN_WATCHERS: list[Callable[[], None]] = []  # Each makes a framework report its statements to the runs.
JOIN_WATCHERS: list[Callable[[], None]] = []  # Each makes a library refuse what would not wait for the caller.


def find_sender(given: object) -> Enlist | None:
    for (module, name), enlist in SENDERS.items():
        if issubclass(given.__class__, getattr(sys.modules.get(module), name, ())):
            return enlist
    return None


def watch_statements() -> None:
    """Make the imported drivers and frameworks report their statements to the runs."""
    for watch in wrap_imported_drivers, *RUN_WATCHERS:
        watch()
