"""A client's counters."""

import ctypes
import math
from typing import NamedTuple

from .libtx import libtx

TX_BUCKETS = 18


class Stats(NamedTuple):
    """What a client has done since it was opened. The fields are those of `struct tx_stats` in libtx(3).

    `latency` is a cumulative histogram. It maps microseconds to the number of commits that took at most so
    long, and its last key is `math.inf`.
    """

    begun: int
    rolled_back: int
    committed: int
    unfinished: int
    aborted: int
    in_doubt: int
    heuristic: int
    hazard: int
    commit_us: int
    latency: dict[float, int]


class _TxStats(ctypes.Structure):
    _fields_ = [("counters", ctypes.c_uint64 * Stats._fields.index("latency")),
                ("latency", ctypes.c_uint64 * 2 * TX_BUCKETS)]


def read_stats(client: ctypes.c_void_p) -> Stats:
    stats = _TxStats()
    libtx().tx_client_stats(client, ctypes.byref(stats), ctypes.sizeof(stats))  # fails only without a client
    *bounded, (_, total) = stats.latency
    return Stats._make([*stats.counters, {**dict(bounded), math.inf: total}])
