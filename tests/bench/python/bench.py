"""Compares a transfer through Assent with hand-written two-phase commit plus a journal, in the same driver."""

import argparse
import asyncio
import concurrent.futures
import dataclasses
import json
import random
import statistics
import sys
import time

import assent
from journal import TaskJournal, ThreadJournal
from transfers import DRIVERS, in_parallel, in_turn, read_balances

MAX_CLIENTS = 40  # Four drivers share the 200 connections of each PostgreSQL server with the agent.


@dataclasses.dataclass
class Variant:
    pairs: list  # one for each thread or task
    method: str
    arguments: tuple
    rates: list = dataclasses.field(default_factory=list)  # transfers a second, in each round
    cpu_ms: list = dataclasses.field(default_factory=list)  # this process's time for a transfer


def repeat(transfer, arguments, deadline):
    count = 0
    while count == 0 or time.perf_counter() < deadline:
        transfer(*arguments)
        count += 1
    return count


async def repeat_async(transfer, arguments, deadline):
    count = 0
    while count == 0 or time.perf_counter() < deadline:
        await transfer(*arguments)
        count += 1
    return count


async def gather(coroutines):
    return await asyncio.gather(*coroutines)


class Bench:
    def __init__(self, loop, threads, client, async_client):
        self.loop, self.threads, self.client, self.async_client = loop, threads, client, async_client
        self.thread_journal, self.task_journal = ThreadJournal(), TaskJournal()
        self.balances = read_balances()  # as the transfers so far must have left them

    def connect(self, driver, account):
        connections = [driver.connect(bank) for bank in driver.banks.values()]
        return driver(account, *(self.loop.run(gather(connections)) if driver.is_async else connections))

    def make_variants(self, pairs):
        """Return Assent's variant, and then the hand-written ones."""
        if pairs[0].is_async:
            return [Variant(pairs, "through_assent", (self.async_client,)),
                    *(Variant(pairs, "by_hand", (self.task_journal, both)) for both in (in_turn, in_parallel))]
        return [Variant(pairs, "through_assent", (self.client,)),
                Variant(pairs, "by_hand", (self.thread_journal,))]

    def run(self, variant, seconds):
        """Return the rate and the processor time."""
        start, cpu = time.perf_counter(), time.process_time()
        jobs = [(getattr(pair, variant.method), variant.arguments, start + seconds) for pair in variant.pairs]
        if variant.pairs[0].is_async:
            counts = self.loop.run(gather(repeat_async(*job) for job in jobs))
        else:
            counts = list(self.threads.map(lambda job: repeat(*job), jobs))
        elapsed, cpu = time.perf_counter() - start, time.process_time() - cpu
        for pair, count in zip(variant.pairs, counts):
            self.balances[pair.resource_a, pair.account] -= count
            self.balances[pair.resource_b, pair.account] += count
        return sum(counts) / elapsed, cpu * 1000 / sum(counts)

    def measure(self, options):
        """Return the variants by driver and number of clients."""
        groups = {}
        for name in options.drivers:
            pairs = [self.connect(DRIVERS[name], account + 1) for account in range(max(options.clients))]
            groups |= {(name, clients): self.make_variants(pairs[:clients]) for clients in options.clients}
        variants = [variant for group in groups.values() for variant in group]
        for number in range(options.rounds + 1):
            print(f"round {number} of {options.rounds}" if number else "warming up", file=sys.stderr)
            for variant in random.sample(variants, len(variants)):
                rate, cpu_ms = self.run(variant, options.seconds)
                if number:
                    variant.rates.append(rate)
                    variant.cpu_ms.append(cpu_ms)
        if read_balances() != self.balances:
            sys.exit("the balances do not match the transfers")
        return groups


def compare(variant, base):
    return round(statistics.median(ours / theirs for ours, theirs in zip(variant.rates, base.rates)), 2)


def summarize(groups):
    for (name, clients), (ours, *by_hand) in sorted(groups.items(), key=lambda group: group[0][1]):
        base = max(by_hand, key=lambda variant: statistics.median(variant.rates))
        threads = groups.get(("psycopg", clients)) if DRIVERS[name].is_async else None
        yield dict(clients=clients, driver=name,
                   by_hand_tx_s=round(statistics.median(base.rates), 1),
                   assent_tx_s=round(statistics.median(ours.rates), 1),
                   ratio=compare(ours, base),
                   by_hand_cpu_ms=round(statistics.median(base.cpu_ms), 2),
                   assent_cpu_ms=round(statistics.median(ours.cpu_ms), 2),
                   tasks_to_threads=compare(ours, threads[0]) if threads else None)


def print_table(rows):
    print("| clients | driver | by hand, tx/s | Assent, tx/s | Assent : by hand | by hand, CPU ms "
          "| Assent, CPU ms | tasks : threads |\n|--:|---|--:|--:|--:|--:|--:|--:|")
    for row in rows:
        to_threads = "" if row["tasks_to_threads"] is None else f"{row['tasks_to_threads']:.2f}"
        print("| {clients:2} | {driver:13} | {by_hand_tx_s:4.0f} | {assent_tx_s:4.0f} | {ratio:.2f} "
              "| {by_hand_cpu_ms:.2f} | {assent_cpu_ms:.2f} | {:4} |".format(to_threads, **row))


def parse_options():
    def numbers(text):
        return [int(number) for number in text.split(",")]

    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--drivers", type=lambda text: text.split(","), default=",".join(DRIVERS),
                        help="the drivers to compare")
    parser.add_argument("--clients", type=numbers, default="1,32", help="the numbers of threads or tasks")
    parser.add_argument("--rounds", type=int, default=7, help="each runs all variants, in a new order")
    parser.add_argument("--seconds", type=float, default=0.75, help="for each variant in each round")
    parser.add_argument("--json", action="store_true", help="print JSON instead of the table")
    options = parser.parse_args()
    if unknown := [name for name in options.drivers if name not in DRIVERS]:
        parser.error(f"there is no driver \"{unknown[0]}\"; choose from {', '.join(DRIVERS)}")
    if not all(1 <= clients <= MAX_CLIENTS for clients in options.clients):
        parser.error(f"--clients takes numbers from 1 to {MAX_CLIENTS}")
    if options.rounds < 1 or not options.seconds > 0:
        parser.error("--rounds and --seconds must be greater than 0")
    return options


def main():
    options = parse_options()
    async_client = assent.AsyncClient()
    with (asyncio.Runner() as loop, concurrent.futures.ThreadPoolExecutor(MAX_CLIENTS) as threads,
          assent.Client() as client):
        rows = list(summarize(Bench(loop, threads, client, async_client).measure(options)))
        loop.run(async_client.close())
    if options.json:
        print(json.dumps(rows))
    else:
        print_table(rows)


if __name__ == "__main__":
    main()
