"""The Redis commands that a transaction keeps until its commit, so that a savepoint can still drop them."""

import dataclasses
import threading
from collections.abc import Callable, Iterator, Sequence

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

    def __len__(self) -> int:
        return len(self._entries)

    def note_database(self, resource: str, number: int) -> None:
        if self._databases.setdefault(resource, number) != number:
            raise UsageError(f"{resource}: this client uses Redis's database {number}, but another one in the "
                             f"transaction uses {self._databases[resource]}. Each needs a resource of its own")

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
        batches = {name: list(_make_batches(own, self._databases.get(name))) for name, own in queues.items()}
        for left in range(max(map(len, batches.values()), default=0), 0, -1):
            yield {name: make_statement(name, "PIPELINE", own[-left])
                   for name, own in batches.items() if len(own) >= left}, left == 1


def _make_batches(commands: list[Command], database: int | None) -> Iterator[list[Parameter]]:
    """Yield the values of PIPELINE statements. Each command is the number of its words, and then the words."""
    batch: list[Parameter] = [] if database is None else [2, "SELECT", database]  # The agent checks it.
    batch_bytes = 0
    for command in commands:
        size_bytes = sum(len(word) + WORD_OVERHEAD_BYTES for word in command.arguments)
        if batch_bytes and batch_bytes + size_bytes > BATCH_BYTES:
            yield batch
            batch, batch_bytes = [], 0
        batch += [len(command.arguments) + 1, command.name, *command.arguments]
        batch_bytes += size_bytes + 2 * WORD_OVERHEAD_BYTES
    yield batch
