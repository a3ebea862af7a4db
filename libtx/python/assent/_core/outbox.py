"""The Redis commands that a transaction keeps until its commit, so that a savepoint can still drop them."""

import dataclasses
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from .._native.libtx import TxnStatement
from .._native.rows import Parameter, encode_parameters, make_statement
from .._rules.savepoints import Savepoints, always
from ..errors import UsageError

# These keep a batch within libtx's limits for the size of a message and the number of its values.
BATCH_BYTES = 256 << 10
WORD_OVERHEAD_BYTES = 16


@dataclasses.dataclass
class Command:
    resource: str
    name: str
    arguments: list[bytes]
    run_directly: Callable[[], object] | None = None  # for `assent.testing`; the result may be awaitable


class Server(NamedTuple):
    """A Redis server that the program takes for the resource's."""

    resource: str
    address: tuple[str, ...]


def make_command(resource: str, name: str, parameters: Sequence[Parameter]) -> Command:
    arguments = [data for _, data in encode_parameters(parameters)]
    if None in arguments:
        raise UsageError(f"{resource}: Redis has no null; pass a str, bytes or a number in place of None")
    return Command(resource, name, [each or b"" for each in arguments])


class Outbox:
    def __init__(self, savepoints: Savepoints) -> None:
        self._savepoints = savepoints
        self.resources: set[str] = set()
        # Separate from the transaction's mutex, which a pipeline does not hold.
        self._mutex = threading.RLock()
        self._is_closed = False
        self._entries: list[tuple[Command, Callable[[], bool]]] = []
        self._databases: dict[str, int] = {}
        self.run_ids: dict[Server, str] = {}  # for the agents to compare with those of their own servers
        self.sent_servers: list[Server] = []  # those whose run_id is in a statement of `make_rounds()`

    def __len__(self) -> int:
        return len(self._entries)

    def note_database(self, resource: str, number: int) -> None:
        if self._databases.setdefault(resource, number) != number:
            raise UsageError(f"{resource}: this client uses Redis's database {number}, but another one in the "
                             f"transaction uses {self._databases[resource]}. Each needs a resource of its own")

    def note_server(self, server: Server, run_id: str) -> None:
        if self._find_run_id(server.resource) not in (None, run_id):
            raise UsageError(f"{server.resource}: this Redis client leads to another server than an earlier "
                             "one in the transaction. Each server needs a resource of its own")
        self.run_ids[server] = run_id

    def _find_run_id(self, resource: str) -> str | None:
        return next((each for server, each in list(self.run_ids.items()) if server.resource == resource), None)

    def add(self, command: Command) -> None:
        has_survived = always if self._is_closed else self._savepoints.watch_framework()
        with self._mutex:
            if not self._is_closed:
                self._savepoints.note_work(has_survived)
                return self._entries.append((command, has_survived))
        raise UsageError(f"{command.resource}: {command.name} is not queued, because the transaction is over. "
                         "Enlist the pipeline again, or make a new one. If django-rq has put the job off, get "
                         'the queue with commit_mode="auto"')

    def close(self) -> list[Command]:
        """Return the commands that no savepoint has undone."""
        with self._mutex:
            self._is_closed = True
            entries, self._entries = self._entries, []
        return [command for command, has_survived in entries if has_survived()]

    def make_rounds(self, commands: list[Command]) -> Iterator[tuple[dict[str, TxnStatement], bool]]:
        """Yield rounds of at most one statement for each resource, as libtx requires.

        Each comes with a flag for the last round, which holds the last statement of every resource.
        """
        queues: dict[str, list[Command]] = {}
        for command in commands:
            queues.setdefault(command.resource, []).append(command)
        self.sent_servers = [server for server in self.run_ids if server.resource in queues]
        batches = {name: list(_make_batches(own, self._make_check(name))) for name, own in queues.items()}
        for left in range(max(map(len, batches.values()), default=0), 0, -1):
            yield {name: make_statement(name, "PIPELINE", own[-left])
                   for name, own in batches.items() if len(own) >= left}, left == 1

    def _make_check(self, resource: str) -> list[Parameter]:
        """Return the SELECT with which the agent compares the program's database and server with its own."""
        words = [each for each in (self._databases.get(resource), self._find_run_id(resource))
                 if each is not None]
        return [len(words) + 1, "SELECT", *words] if words else []


def _make_batches(commands: list[Command], check: list[Parameter]) -> Iterator[list[Parameter]]:
    """Yield the values of PIPELINE statements. Each command is the number of its words, and then the words."""
    batch, batch_bytes = check, 0
    for command in commands:
        size_bytes = sum(len(word) + WORD_OVERHEAD_BYTES for word in command.arguments)
        if batch_bytes and batch_bytes + size_bytes > BATCH_BYTES:
            yield batch
            batch, batch_bytes = [], 0
        batch += [len(command.arguments) + 1, command.name, *command.arguments]
        batch_bytes += size_bytes + 2 * WORD_OVERHEAD_BYTES
    yield batch
