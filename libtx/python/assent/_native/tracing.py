"""A commit's span, if the program has imported OpenTelemetry.

A tracer's exceptions are only logged: a committed transaction that looks failed would be repeated.
"""

import ctypes
import functools
import logging
import sys
from typing import Any

from .libtx import TxTrace, libtx

_log = logging.getLogger("assent")


@functools.lru_cache(maxsize=1)
def _get_tracer(api: Any, provider: Any) -> Any:
    """Return None for the placeholder that the API has until the program sets a provider."""
    if type(provider) is getattr(api, "ProxyTracerProvider", None):
        return None
    package = sys.modules[__name__.rsplit(".", 2)[0]]
    return provider.get_tracer("assent", package.__version__)


class Span:
    """A span that records."""

    def __init__(self, api: Any, span: Any) -> None:
        self._api = api
        self._span = span
        self._attributes: dict[str, object] = {}

    def read_trace(self, transaction: ctypes.c_void_p) -> None:
        """Copy libtx's trace, which exists once libtx has ended the transaction. Call it before txn_free()."""
        trace = TxTrace()
        if libtx().txn_trace(transaction, trace, ctypes.sizeof(trace)) == 0:
            self._attributes = {
                "assent.resources": trace.resources.decode().split(",") if trace.resources else [],
                "assent.outcome": trace.outcome.decode(),
                "assent.prepare_us": trace.prepare_us,
                "assent.decide_us": trace.decide_us,
                "assent.finish_us": trace.finish_us,
            }

    def end(self, transaction_id: str | None, failure: str | None) -> None:
        """`failure` overrides libtx's outcome, because the package makes checks of its own."""
        outcome = failure or self._attributes.get("assent.outcome", "rolled_back")
        attributes = self._attributes | {"assent.outcome": outcome}
        if transaction_id:
            attributes["assent.transaction.id"] = transaction_id
        try:
            try:
                if outcome not in ("committed", "prepared"):
                    attributes["error.type"] = outcome
                    self._span.set_status(self._api.Status(self._api.StatusCode.ERROR))
                self._span.set_attributes(attributes)
            finally:
                self._span.end()
        except Exception:
            _log.exception("the tracer could not end a span; the transaction is not affected")


def start_span(name: str) -> Span | None:
    if (api := sys.modules.get("opentelemetry.trace")) is None:
        return None
    try:
        if (tracer := _get_tracer(api, api.get_tracer_provider())) is None:
            return None
        span = tracer.start_span(name)
        if span.is_recording():
            return Span(api, span)
        span.end()
    except Exception:
        _log.exception("the tracer could not start a span; the transaction is not affected")
    return None
