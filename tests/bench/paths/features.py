"""Runs each feature on and off in turn, on the workloads of shop.py, and prints the ratios."""

import argparse
import collections
import contextlib
import dataclasses
import functools
import itertools
import os
import pathlib
import random
import signal
import string
import subprocess
import sys
import time
from typing import NamedTuple

import parts
import shop
from books import connect
from catalog import AB, DISTANCE, MN, ROUNDS, Load, Path
from meters import Meter
from report import RATE, Cell
from results import Record
from worker import Worker, find_command

COORDINATORS = 3
GRANT_LIMIT = 511  # bytes
SWITCH_SECONDS = 0.05  # for a setting or a grant to arrive everywhere
WARM_UP = ["transfer", "transfer", "mix"]
# For PostgreSQL and for MariaDB
DRIVERS = {"c": ("libpq", "libmariadb"), "python": ("psycopg", "mysqlclient"), "node": ("pg", "mysql2"),
           "go": ("pgxpool", "mysql"), "java": ("postgresql", "mysql")}
PRINT_ENVIRONMENT = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.read()"


class Variant(NamedTuple):
    way: str = "assent"  # the VARIANT of worker.py
    option: str = ""  # of servers.c
    standby: str = ""  # "asynchronous" or "synchronous", for the first server
    locks: bool = False
    has_long_grant: bool = False


type Round = dict[Variant, Record]

DEFAULT, AGENTS, ASYNCHRONOUS = Variant(), Variant("agents"), Variant(standby="asynchronous")
FEATURES = {  # on, and off
    "tls": (DEFAULT, Variant(option="--insecure")),
    "tls_agents": (AGENTS, Variant("agents", "--insecure")),
    "history": (DEFAULT, Variant(option="--history=0s")),
    "standby": (ASYNCHRONOUS, Variant(standby="synchronous")),
    "standby_agents": (ASYNCHRONOUS._replace(way="agents"), Variant("agents", standby="synchronous")),
    "order": (Variant(locks=True), DEFAULT),
    "grant": (Variant("agents", has_long_grant=True), AGENTS),
    "assent": (DEFAULT, Variant("plain")),
}


@functools.cache
def deal(workload: str, warehouse: int, n_warehouses: int) -> list[shop.Transaction]:
    """Only the first client ever runs alone."""
    count = shop.WORKLOADS[workload].count(clients=warehouse)
    return list(itertools.islice(shop.WORKLOADS[workload].deal(warehouse, n_warehouses), count))


def name_script(workload: str, locks: bool) -> str:
    return f"{workload}{'.locks' if locks else ''}.script"


class Installation:
    """Coordinators, two servers with the shop's tables, and their agents. Several variants can share one."""

    def __init__(self, option: str, resources: tuple[str, ...], n_warehouses: int) -> None:
        self.resources, self.n_warehouses = resources, n_warehouses
        self.starter = Worker((f"{parts.BUILT}/servers", *option.split(), str(COORDINATORS),
                               ",".join(resources), sys.executable, "-c", PRINT_ENVIRONMENT))
        self.environment: dict[str, str] = self.starter.greeting
        self.folder = pathlib.Path(self.environment["BENCH_FOLDER"])
        self.servers = [connect(resource, self.environment) for resource in resources]
        self.has_long_grant = False
        for number, server in enumerate(self.servers):
            for sql in shop.list_setup(number, n_warehouses):
                server.execute(sql)
            server.execute(f"ANALYZE {'TABLE ' if resources == MN else ''}{', '.join(shop.TABLES)}")

    def write_scripts(self, workload: str) -> None:
        for warehouse, locks in itertools.product(range(1, self.n_warehouses + 1), (False, True)):
            script = shop.format_script(deal(workload, warehouse, self.n_warehouses), locks)
            (self.folder / f"{name_script(workload, locks)}.{warehouse}").write_text(script)

    def set_grant(self, grant: str) -> None:
        environment = self.environment | {"ASSENT_IDENTITY": str(self.folder / "operator.key")}
        for verb, resources in ("withdraw", "*"), ("grant", grant):
            result = subprocess.run(["build/release/txadmin", "key", verb, "client", resources],
                                    env=environment, capture_output=True, text=True)
            if result.returncode != 0:
                sys.exit(result.stderr)

    def switch_to(self, variant: Variant) -> None:
        if variant.standby:
            names = "*" if variant.standby == "synchronous" else ""
            server = connect(self.resources[0], self.environment, "postgres")
            with server.connection:
                server.execute(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
                server.execute("SELECT pg_reload_conf()")
        if variant.way == "agents" and variant.has_long_grant != self.has_long_grant:
            # As many short names as fit, before the real ones.
            names = ",".join(map("".join, itertools.product(string.ascii_lowercase, repeat=2)))
            longest = f"{names},{','.join(self.resources)}"[-GRANT_LIMIT:].partition(",")[2]
            self.set_grant(longest if variant.has_long_grant else "*")
            self.has_long_grant = variant.has_long_grant
        time.sleep(SWITCH_SECONDS)

    def read_totals(self) -> shop.Totals:
        totals: shop.Totals = collections.Counter()
        for (number, server), (name, sql) in itertools.product(enumerate(self.servers), shop.TOTALS.items()):
            server.execute(sql)
            totals[number, name] = int(server.fetchone()[0])
        return totals

    def empty_offers(self) -> None:
        for server in self.servers:
            server.execute("TRUNCATE offers")

    def close(self) -> None:
        self.starter.close()


@dataclasses.dataclass
class Contender:
    """A variant in one language. Each has its own process, so that all compilers get equally far."""

    variant: Variant
    installation: Installation
    path: Path
    worker: Worker

    def run(self, workload: str, clients: int) -> Record:
        """Also check the books."""
        place, count = self.installation, shop.WORKLOADS[workload].count(clients)
        expected = place.read_totals()
        for warehouse in range(1, clients + 1):
            for t in deal(workload, warehouse, place.n_warehouses)[:count]:
                expected.update(t.changes)
        place.switch_to(self.variant)

        path = dataclasses.replace(self.path, workload=name_script(workload, self.variant.locks))
        meter = Meter(self.worker.process.pid, place.starter.process.pid)
        seconds = self.worker.run(path, self.variant.way, Load(clients), count, 0)["seconds"]
        cpu_ms = meter.read_cpu_ms()

        if place.read_totals() != expected:
            sys.exit(f"{path.name}, {self.variant}: the servers do not have exactly the script's commits")
        if workload == "bulk":
            place.empty_offers()
        n = clients * count
        return {RATE: n / seconds, "cpu_ms": sum(cpu_ms.values()) / n, "own_cpu_ms": cpu_ms["application"] / n}


def open_contenders(stack: contextlib.ExitStack, path: Path, options: argparse.Namespace) -> list[Contender]:
    @functools.cache
    def install(option: str, resources: tuple[str, ...]) -> Installation:
        installation = Installation(option, resources, max(2, *options.clients))
        stack.callback(installation.close)
        for workload in {*WARM_UP, *options.workloads}:
            installation.write_scripts(workload)
        return installation

    contenders = []
    for variant in dict.fromkeys(variant for name in options.features for variant in FEATURES[name]):
        installation = install(variant.option, ("bank_s", "bank_b") if variant.standby else path.resources)
        worker = Worker(find_command(path, "plain" if variant.way == "plain" else "assent"),
                        installation.environment)
        stack.callback(worker.close)
        own_path = dataclasses.replace(path, resources=installation.resources)
        contenders.append(Contender(variant, installation, own_path, worker))
    return contenders


def print_row(feature: str, path: Path, workload: str, clients: int, rounds: list[Round]) -> None:
    on, off = FEATURES[feature]
    cell = Cell(path, [{"on": each[on], "off": each[off]} for each in rounds])
    pairs = (f"{cell.format('on', key):>7} : {cell.format('off', key):<7}"
             for key in (RATE, "cpu_ms", "own_cpu_ms"))
    print(f"{feature:15}{path.language:9}{workload:9}{clients:7}  {cell.compare('on', 'off'):.2f} "
          f"{cell.format_spread('on', 'off'):5}", *pairs, flush=True)


def compare(path: Path, options: argparse.Namespace) -> None:
    with contextlib.ExitStack() as stack:
        contenders = open_contenders(stack, path, options)
        n_passes = options.warm_up if path.language in ("java", "node") else 0
        for workload, contender in itertools.product(WARM_UP * n_passes, contenders):
            contender.run(workload, max(options.clients))
        for workload, clients in itertools.product(options.workloads, options.clients):
            # An extra round comes first, in which the workers connect and read their scripts.
            rounds = [{each.variant: each.run(workload, clients)
                       for each in random.sample(contenders, len(contenders))}
                      for _ in range(1 + options.rounds)][-max(options.rounds, 1):]
            for feature in options.features:
                print_row(feature, path, workload, clients, rounds)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="features", description=__doc__)
    parser.add_argument("--features", nargs="+", choices=FEATURES, default=list(FEATURES),
                        help="`assent` compares Assent with the driver's own transactions")
    parser.add_argument("--languages", nargs="+", choices=DRIVERS, default=list(DRIVERS))
    parser.add_argument("--workloads", nargs="+", choices=shop.WORKLOADS, default=list(shop.WORKLOADS))
    parser.add_argument("--clients", nargs="+", type=int, choices=range(1, 33), metavar="1..32", default=[1, 4])
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="each runs every variant once")
    parser.add_argument("--warm-up", type=int, default=4, help="passes for the compilers of Java and Node")
    parser.add_argument("--mariadb", action="store_true", help="in place of PostgreSQL, and without a standby")
    parser.add_argument("--distance", action="store_true", help="with a slow network and disk")
    parser.add_argument("--smoke", action="store_true", help="only test that it runs")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be greater than 0")
    if options.mariadb:
        options.features = [name for name in options.features if not FEATURES[name][0].standby]
    if options.smoke:
        options.clients, options.rounds, options.warm_up = [2], 0, 0
    return options


def main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C needs no traceback.
    options = parse_options()
    paths = [Path(language, DRIVERS[language][options.mariadb], "", MN if options.mariadb else AB, "", {}, ())
             for language in options.languages]
    if "DISTANCE_FORCED_WRITES" not in os.environ:
        parts.build(paths)
        if options.distance:
            os.execv((command := [*parts.wrap(DISTANCE), *sys.orig_argv])[0], command)

    print(f"{'feature':15}{'language':9}{'workload':9}clients  {'on : off':10} {'tx/s':^17} "
          f"{'CPU time, ms':^17} of it the program's", flush=True)
    for path in paths:
        compare(path, options)


if __name__ == "__main__":
    main()
