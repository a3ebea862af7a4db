"""Print the throughput of a transfer that locks its first row, and of one that only reads it, for `ratios`.

Assent commits the first in order, and the second in parallel. It runs under `servers`, for ROUNDS rounds.
"""

import concurrent.futures
import functools
import os
import sys
import time

import assent
from bench import repeat
from transfers import SELECT, Psycopg

LOADS = 1, 8
RESOURCES = "bank_a", "bank_b"
SECONDS = 1.0


def transfer(teller: Psycopg, query: str, t: assent.Transaction) -> None:
    teller.cursors[0].execute(query, (teller.account,))
    teller.transfer(t)


def measure(client: assent.Client, tellers: list[Psycopg], query: str) -> float:
    """Return the transactions per second."""
    def run(teller: Psycopg) -> int:
        work = functools.partial(transfer, teller, query)
        return len(repeat(lambda: teller.through_assent(client, work), 1, start + SECONDS))

    start = time.perf_counter()
    with concurrent.futures.ThreadPoolExecutor(len(tellers)) as threads:
        return sum(threads.map(run, tellers)) / (time.perf_counter() - start)


def main() -> None:
    tellers = [Psycopg(account + 1, "transfer", {resource: Psycopg.connect(resource) for resource in RESOURCES})
               for account in range(max(LOADS))]
    queries = [SELECT + " FOR UPDATE", SELECT]
    with assent.Client() as client:
        measure(client, tellers, SELECT)  # warms up
        for number in range(int(os.environ["ROUNDS"])):
            print(f"round {number + 1}", file=sys.stderr)
            for load in LOADS:
                turns = queries if number % 2 else queries[::-1]
                rates = {query: measure(client, tellers[:load], query) for query in turns}
                print(*(f"tx/s, {load} clients\t{rates[query]}" for query in queries), sep="\t")


if __name__ == "__main__":
    main()
