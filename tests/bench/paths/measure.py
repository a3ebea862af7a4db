"""Runs the benchmarks, and brings their results into one form."""

import dataclasses
import json
import os
import subprocess
import sys
from typing import Any


@dataclasses.dataclass(frozen=True)
class Path:
    benchmark: str  # a NAME of `make bench`
    mode: str  # or driver
    group: str
    label: str
    is_assent: bool = True

    @property
    def name(self) -> str:
        return f"{self.benchmark}.{self.mode}"


POSTGRESQL, MARIADB = "Two PostgreSQL servers", "Two MariaDB servers"
MYSQL, REDIS = "PostgreSQL and MySQL", "A row and a Redis job"
PATHS = [
    Path("throughput", "direct", POSTGRESQL, "C, direct"),
    Path("throughput", "step", POSTGRESQL, "C, steps"),
    Path("throughput", "remote", POSTGRESQL, "C, remote"),
    Path("python", "psycopg", POSTGRESQL, "Python, psycopg"),
    Path("python", "psycopg-async", POSTGRESQL, "Python, async psycopg"),
    Path("python", "psycopg2", POSTGRESQL, "Python, psycopg2"),
    Path("python", "asyncpg", POSTGRESQL, "Python, asyncpg"),
    Path("node", "pg", POSTGRESQL, "Node, pg"),
    Path("go", "pgxpool", POSTGRESQL, "Go, pgxpool"),
    Path("go", "pgx", POSTGRESQL, "Go, pgx"),
    Path("go", "pq", POSTGRESQL, "Go, lib/pq"),
    Path("throughput", "bitronix", POSTGRESQL, "Bitronix", is_assent=False),
    Path("throughput", "plain", POSTGRESQL, "two plain commits", is_assent=False),
    Path("python", "pymysql", MARIADB, "Python, PyMySQL"),
    Path("python", "mysqlclient", MARIADB, "Python, mysqlclient"),
    Path("node", "mysql2", MARIADB, "Node, mysql2"),
    Path("go", "mysql", MARIADB, "Go, go-sql-driver"),
    Path("mysql", "direct", MYSQL, "C, direct"),
    Path("mysql", "remote", MYSQL, "C, remote"),
    Path("mysql", "bitronix", MYSQL, "Bitronix", is_assent=False),
    Path("redis", "assent", REDIS, "C"),
    Path("redis", "last", REDIS, "C, last command"),
    Path("redis", "outbox", REDIS, "outbox table", is_assent=False),
]

Result = dict[str, Any]  # like a row of `txbench --json`, with the key "path"


def run(benchmark: str, options: list[str]) -> str:
    print(f"== make bench NAME={benchmark} BENCH_ARGS='{' '.join(options)}'", file=sys.stderr)
    command = [os.environ.get("MAKE", "make"), "--silent", "--no-print-directory", "bench", f"NAME={benchmark}",
               f"BENCH_ARGS={' '.join(options)}"]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, close_fds=False)  # for make's job server
    if done.returncode != 0:
        sys.exit(f"{done.stdout}the benchmark \"{benchmark}\" has failed")
    return done.stdout


def run_c(benchmark: str, options: list[str]) -> list[Result]:
    output = run(benchmark, [*options, "--json=true"])
    return list(json.loads(output[output.rindex("[{"):]))  # An installer's messages may precede it.


def run_binding(benchmark: str, options: list[str]) -> list[Result]:
    heading, _, *lines = ([cell.strip() for cell in line.split("|")]
                          for line in run(benchmark, options).splitlines() if line.startswith("|"))
    return [dict(clients=int(row["clients"]), mode=row["driver"],
                 transactions_per_second=float(row["Assent, tx/s"]),
                 throughput_to_base=float(row["Assent : by hand"]),
                 cpu_ms=dict(application=float(row["Assent, CPU ms"])),
                 base_transactions_per_second=float(row["by hand, tx/s"]),
                 base_cpu_ms=dict(application=float(row["by hand, CPU ms"])))
            for row in (dict(zip(heading, line)) for line in lines)]


def run_modes(benchmark: str, modes: str, rounds: int) -> list[Result]:
    options = [f"--rounds={rounds}"]
    if benchmark == "throughput":
        return run_c("peers" if "bitronix" in modes else benchmark,
                     [*options, f"--modes=journal,{modes.replace('bitronix', 'peer')}", "--base=journal",
                      "--prepared=true", "--clients=1,8,32", "--seconds=1"])
    if benchmark in ("mysql", "redis"):  # These always run all their modes.
        return run_c(benchmark, options)
    return run_binding(benchmark, [*options, f"--drivers={modes}"])


def measure(paths: list[Path], rounds: int) -> list[Result]:
    """Each benchmark interleaves its paths with their baselines, on the same servers."""
    results = []
    for benchmark in dict.fromkeys(path.benchmark for path in paths):
        modes = ",".join(path.mode for path in paths if path.benchmark == benchmark)
        for row in run_modes(benchmark, modes, rounds):
            results.append({"path": f"{benchmark}.{row['mode']}", **row})
    return results
