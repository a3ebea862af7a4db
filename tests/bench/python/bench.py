"""Python's worker. paths/worker.py describes its orders and answers."""

import asyncio
import concurrent.futures
import functools
import json
import platform
import sys
import time

import assent
import psycopg
from journal import TaskJournal, ThreadJournal
from replay import Replayer
from transfers import DRIVERS, in_parallel, in_turn

MAX_CLIENTS = 32


def repeat(transaction, count, deadline):
    latencies = []
    while (start := time.perf_counter()) < deadline or len(latencies) < count:
        transaction()
        latencies.append(time.perf_counter() - start)
    return latencies


async def repeat_async(transaction, count, deadline):
    latencies = []
    while (start := time.perf_counter()) < deadline or len(latencies) < count:
        await transaction()
        latencies.append(time.perf_counter() - start)
    return latencies


async def gather(coroutines):
    return await asyncio.gather(*coroutines)


class Worker:
    def __init__(self, loop, threads, client, async_client):
        self.loop, self.threads, self.client, self.async_client = loop, threads, client, async_client
        self.thread_journal, self.task_journal = ThreadJournal(), TaskJournal()
        self.connections = {}  # by driver, resource and client

    def connect(self, driver, resource, number):
        if (key := (driver, resource, number)) not in self.connections:
            connection = driver.connect(resource)
            self.connections[key] = self.loop.run(connection) if driver.is_async else connection
        return self.connections[key]

    def bind(self, teller, workload, variant):
        """Return the function that makes one transaction."""
        if isinstance(teller, Replayer):
            return functools.partial(getattr(teller, variant), self.client)
        if variant == "assent":
            client = self.async_client if teller.is_async else self.client
            return functools.partial(teller.through_assent, client, getattr(teller, workload))
        if variant == "plain":
            return functools.partial(teller.plainly, getattr(teller, workload))
        if variant == "push":
            return teller.commit_then_push
        if teller.is_async:
            both = {"in_turn": in_turn, "in_parallel": in_parallel}[variant]
            return functools.partial(teller.by_hand, self.task_journal, both)
        return functools.partial({"in_turn": teller.by_hand}[variant], self.thread_journal)

    def run(self, name, workload, variant, clients, accounts, count, seconds, *resources):
        driver = DRIVERS[name]
        kind = Replayer if workload.endswith(".script") else driver
        tellers = [kind(number % int(accounts) + 1, workload,
                        {resource: self.connect(driver, resource, number) for resource in resources})
                   for number in range(int(clients))]
        start = time.perf_counter()
        jobs = [(self.bind(teller, workload, variant), int(count), start + float(seconds))
                for teller in tellers]
        if driver.is_async:
            latencies = self.loop.run(gather(repeat_async(*job) for job in jobs))
        else:
            latencies = list(self.threads.map(lambda job: repeat(*job), jobs))
        return dict(seconds=time.perf_counter() - start, latencies=latencies)


def main():
    async_client = assent.AsyncClient()
    with (asyncio.Runner() as loop, concurrent.futures.ThreadPoolExecutor(MAX_CLIENTS) as threads,
          assent.Client() as client):
        worker = Worker(loop, threads, client, async_client)
        print(json.dumps(f"Python {platform.python_version()}, psycopg {psycopg.__version__} "
                         f"({psycopg.pq.__impl__})"), flush=True)
        for order in sys.stdin:
            print(json.dumps(worker.run(*order.split())), flush=True)
        loop.run(async_client.close())


if __name__ == "__main__":
    main()
