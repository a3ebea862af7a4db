"""Reads processor times and forced writes, and measures the network and the disk."""

import collections
import contextlib
import os
import pathlib
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Callable

PROBES = 200
KINDS = {"postgres": "databases", "mysqld": "databases", "mariadbd": "databases", "redis-server": "databases",
         "txcoordd": "coordinators", "txagentd": "agents"}


def classify_processes(worker: int, starter: int) -> dict[int, str]:
    """Return the kind of each process below the worker, or below the process that has started the servers."""
    names, children = {}, collections.defaultdict(list)
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", errors="replace") as file:
            name, rest = file.read().split("(", 1)[1].rsplit(")", 1)
            names[int(pid)] = name
            children[int(rest.split()[1])].append(int(pid))

    def descend(pid: int) -> list[int]:
        return [pid, *(below for child in children[pid] for below in descend(child))]

    servers = {pid: KINDS[names[pid]] for pid in descend(starter) if names[pid] in KINDS}
    return servers | dict.fromkeys(descend(worker), "application")


def read_cpu_seconds(pid: int) -> float:
    """Use the clock of clock_getcpuclockid(3), because /proc rounds to 10 ms. An ended process has 0."""
    try:
        return time.clock_gettime(~pid << 3 | 2)
    except OSError:
        return 0


def count_forced_writes() -> int:
    """Only the setting `distance` counts them."""
    file = os.environ.get("DISTANCE_FORCED_WRITES")
    return int.from_bytes(pathlib.Path(file).read_bytes(), sys.byteorder) if file else 0


class Meter:
    """Counts from its creation on. A process that starts or ends meanwhile is left out."""

    def __init__(self, worker: int, starter: int) -> None:
        self.kinds = classify_processes(worker, starter)
        self.cpu_seconds = {pid: read_cpu_seconds(pid) for pid in self.kinds}
        self.forced_writes = count_forced_writes()

    def read_cpu_ms(self) -> dict[str, float]:
        used = dict.fromkeys(["application", *KINDS.values()], 0.0)
        for pid, kind in self.kinds.items():
            used[kind] += 1000 * max(0, read_cpu_seconds(pid) - self.cpu_seconds[pid])
        return used

    def read_forced_writes(self) -> int:
        return count_forced_writes() - self.forced_writes


def time_median_ms(action: Callable[[], object]) -> float:
    def time_once() -> float:
        start = time.perf_counter()
        action()
        return time.perf_counter() - start

    return 1000 * statistics.median(time_once() for _ in range(PROBES))


def probe_round_trip_ms() -> float:
    with (socket.create_server(("127.0.0.1", 0)) as listener,
          socket.create_connection(listener.getsockname()) as near, listener.accept()[0] as far):
        return time_median_ms(lambda: (near.send(b"?"), far.recv(1), far.send(b"!"), near.recv(1)))


def probe_forced_write_ms() -> float:
    with tempfile.TemporaryFile() as file:
        def force() -> None:
            os.pwrite(file.fileno(), bytes(200), 0)
            os.fdatasync(file.fileno())

        return time_median_ms(force)
