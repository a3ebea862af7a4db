"""Checks that the servers have exactly the commits that a worker has counted."""

import collections
import os
import sys
import time
from collections.abc import Mapping
from typing import Any

import psycopg
import pymysql
import redis
from catalog import EARLY, Load, Path

FINISH_SECONDS = 10  # how long agents may take for the last branches of a run

State = dict[tuple[str, int], int]  # by resource and account. Redis has only its queue, as account 0.


def connect(resource: str, environment: Mapping[str, str] = os.environ, user: str = "app") -> Any:
    host, port = "127.0.0.1", int(environment[f"BENCH_PORT_{resource}"])
    if resource == "jobs":
        return redis.Redis(host, port)
    if resource in ("bank_a", "bank_b", "bank_s"):
        return psycopg.connect(host=host, port=port, user=user, dbname="bank", autocommit=True).cursor()
    return pymysql.connect(host=host, port=port, user=user, database="bank", autocommit=True).cursor()


class Books:
    def __init__(self, resources: set[str]) -> None:
        self.servers = {resource: connect(resource) for resource in resources - {"broker"}}

    def describe_versions(self) -> dict[str, str]:
        versions = {}
        for resource, server in self.servers.items():
            if resource == "jobs":
                versions["Redis"] = server.info()["redis_version"]
                continue
            server.execute("SELECT version()")
            (text,) = server.fetchone()
            product = next((name for name in ("PostgreSQL", "MariaDB") if name in text), "MySQL")
            versions[product] = text.removeprefix("PostgreSQL").split()[0].split("-")[0]
        return {product: f"{product} {version}" for product, version in versions.items()}

    def read(self, path: Path) -> State:
        """Also empty the queue, as the next path expects."""
        state = {}
        for resource in self.servers.keys() & path.resources:
            server = self.servers[resource]
            if resource == "jobs":
                state[resource, 0] = server.llen("mail")
                server.delete("mail")
            else:
                server.execute("SELECT id, balance FROM accounts")
                state |= {(resource, account): balance for account, balance in server.fetchall()}
        return state

    def check(self, path: Path, variant: str, load: Load, before: State, commits: list[int]) -> float:
        """The first resource pays, and the second gets the money or a job. Return the seconds spent waiting for
        agents, which only an early return may need."""
        expected, start, waited = collections.Counter(before), time.monotonic(), 0.0
        for client, count in enumerate(commits if path.has_accounts else []):
            for n in range(count):
                account = (client + n * load.clients) % path.count_accounts(load) + 1
                for resource, sign in zip(path.written, (-1, 1)):
                    expected[resource, 0 if resource == "jobs" else account] += sign
        while self.read(path) != dict(expected):
            waited = time.monotonic() - start
            if variant not in EARLY or waited > FINISH_SECONDS:
                sys.exit(f"{path.name}, {variant}: the servers do not have exactly the counted commits")
        return waited
