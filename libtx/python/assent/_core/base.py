"""The parts of the synchronous and the asynchronous API that never wait, and so can be shared."""

import contextlib
import os
import weakref
from collections.abc import Iterable
from typing import Any

from .._native.arguments import (callers_argument, flag_option, script_name, switch_option, text_option,
                                 timeout_option)
from .._native.libtx import TxClientOptions, encode, encode_foreign
from .._native.runtime import Runtime
from .._native.stats import Stats
from .._rules.runs import Run
from ..errors import LibraryError
from .ambient import find_joined, refuse_other_copy
from .backend import Backend
from .calls import Call
from .holder import Holder
from .plugins import JOIN_WATCHERS, watch_statements
from .real.session import Session
from .transaction import Core


class BaseClient:
    def __init__(
        self,
        # make generate: parameters, from libtx/client/options.toml
        coordinators: str | None = None,
        *,
        application_name: str | None = None,
        identity: str | os.PathLike[str] | None = None,
        keys: str | os.PathLike[str] | None = None,
        outage: str | None = None,
        tls: str | None = None,
        tls_ca: str | os.PathLike[str] | None = None,
        tls_cert: str | os.PathLike[str] | None = None,
        tls_key: str | os.PathLike[str] | None = None,
        connect_timeout_ms: int | None = None,
        session_timeout_ms: int | None = None,
        transaction_timeout_ms: int | None = None,
        commit_timeout_ms: int | None = None,
        insecure: bool = False,
        parallel_commit: bool | None = None,
        read_only_selects: bool | None = None,
        # end
    ) -> None:
        application_name = application_name or script_name()
        self._backend = self._make_backend(TxClientOptions(
            # make generate: arguments, from libtx/client/options.toml
            coordinators=text_option("coordinators", coordinators),
            application_name=text_option("application_name", application_name),
            connect_timeout_ms=timeout_option("connect_timeout_ms", connect_timeout_ms),
            session_timeout_ms=timeout_option("session_timeout_ms", session_timeout_ms),
            transaction_timeout_ms=timeout_option("transaction_timeout_ms", transaction_timeout_ms),
            commit_timeout_ms=timeout_option("commit_timeout_ms", commit_timeout_ms),
            identity=text_option("identity", identity),
            keys=text_option("keys", keys),
            insecure=flag_option("insecure", insecure),
            parallel_commit=switch_option("parallel_commit", parallel_commit),
            outage=text_option("outage", outage),
            read_only_selects=switch_option("read_only_selects", read_only_selects),
            tls=text_option("tls", tls),
            tls_ca=text_option("tls_ca", tls_ca),
            tls_cert=text_option("tls_cert", tls_cert),
            tls_key=text_option("tls_key", tls_key),
            # end
        ))

    def _make_backend(self, options: TxClientOptions) -> Backend:
        return Session(options)

    def _make_core(self, runtime: Runtime, name: str | None, wait: bool) -> Core:
        refuse_other_copy("the transaction", "joined", "run")
        core = self._backend.make_transaction(runtime, name, bool(wait))
        core.backend, core.parent = self._backend, find_joined()
        return core

    def _make_joined_core(self, runtime: Runtime, context: str, callers: Iterable[str] | None,
                          name: str | None) -> Core:
        for watch in JOIN_WATCHERS:
            watch()
        core = self._backend.make_transaction(runtime, name, wait=True)
        core.context, core.callers = encode_foreign("the context", context), callers_argument(callers)
        core.backend, core.scope.joined, core.service_run = self._backend, core, Run(previous=None)
        try:
            watch_statements()
        except LibraryError:  # Join anyway, but forbid a retry, because this library's writes would go unseen.
            core.has_loose_work = True
        return core

    def stats(self) -> Stats:
        """Return this process's counters, for your own metrics. Sends no message.

        >>> with assent.Client() as client:
        ...     with client.transaction() as t:
        ...         t.enlist("bank_a", conn_a)
        ...     stats = client.stats()
        >>> stats.committed, stats.aborted, stats.latency[float("inf")]
        (1, 0, 1)
        """
        return self._backend.stats()


class BaseLock:
    def __init__(self, holder: Holder) -> None:
        self._holder = holder
        self.token: int = holder.token


class BaseTransaction:
    def __init__(self, core: Core) -> None:
        self._core = core
        core.scope.find_owner = weakref.ref(self)

    def _exclusive(self) -> contextlib.AbstractContextManager[Any]:
        """Return a context that waits for other threads' calls, and keeps them out."""
        return contextlib.nullcontext()

    @property
    def is_open(self) -> bool:
        """True from the start of the block until the commit or rollback."""
        return self._core.is_open

    @property
    def is_committed(self) -> bool:
        """True if it is known to be committed, even if Ctrl-C or a cancellation ended the block."""
        return self._core.is_committed

    @property
    def is_completed(self) -> bool:
        """True if all branches are known to have committed already."""
        return self._core.is_completed

    @property
    def vote(self) -> str:
        """The vote to send to the caller after the block of `Client.join()`, also after an exception.

        It is "" until then.
        """
        return self._core.vote

    @property
    def id(self) -> str:
        """The id for `txadmin` and `Client.outcome()`.

        Reading it before the commit makes the coordinators log the outcome even if only one resource is
        written. After a transaction that they did not log, it is "". It is also "" if the
        transaction began without a session, and reading it then makes a writer roll back.
        """
        with self._exclusive():
            return self._core.id

    def set_name(self, name: str) -> None:
        """Set the label that `Client.transaction()` takes, if you only know it later. "" removes it."""
        with self._exclusive():
            self._core.set_name(name)

    def commit_last(self, resource: str) -> None:
        """Commit this enlisted or used resource after the other databases, so its row locks protect them too.

        Assent finds most locks by itself. The first call of this method switches that off for the transaction.

        >>> with client.transaction() as t:
        ...     t.enlist("bank_a", conn_a)
        ...     t.commit_last("bank_a")
        """
        with self._exclusive():
            self._core.commit_last(resource)

    def call(self, service: str) -> Call:
        """Open a call for one request to a service. The transaction then commits only with its accepted vote.

        It never waits, and any thread or task may use it. An exception in the call's block counts as a lost
        request.

        >>> with client.transaction() as t, t.call("billing") as call:
        ...     with client.join(call.context) as joined:  # in the service
        ...         joined.enlist("bank_b", conn_b)
        ...         _ = conn_b.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
        ...     call.accept(joined.vote)
        >>> conn_b.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()
        (0,)
        """
        self._exclusive()  # A framework's transaction begins here. Other threads' statements may go on.
        with self._core.requesting("call()"):
            return self._core.open_call(encode("the service", service))

    def export(self, resource: str) -> str:
        """Return the context to send along with one request to the service that takes part as `resource`.

        Get a new context for each request. If one of them does not reach the service, the commit fails.

        >>> with client.transaction() as t:
        ...     ask_stock(f"take {t.export('stock')} bolt 3")
        'ok'
        """
        with self._exclusive():
            return self._core.export(resource)
