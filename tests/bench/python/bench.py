"""Times one transfer in C and in Python. Every round runs all variants, in a new order."""

import argparse
import functools
import json
import os
import random
import statistics
import subprocess
import time

import assent
import psycopg
import psycopg2

BANKS = os.environ["STAGE_BANK_A"], os.environ["STAGE_BANK_B"]


def update(a, b):
    a.cursor().execute("UPDATE accounts SET balance = balance - 1 WHERE id = 1")
    b.cursor().execute("UPDATE accounts SET balance = balance + 1 WHERE id = 1")


def time_python(client, a, b, commit, count):
    wall, cpu = time.perf_counter(), time.process_time()
    for _ in range(count):
        if commit == "plain":
            update(a, b)
            a.commit()
            b.commit()
        else:
            with client.transaction() as t:
                t.enlist("bank_a", a)
                t.enlist("bank_b", b)
                update(a, b)
    return time.perf_counter() - wall, time.process_time() - cpu


def time_c(twin, commit, count):
    print(commit, count, file=twin.stdin, flush=True)
    wall, cpu = twin.stdout.readline().split()
    return float(wall), float(cpu)


def measure(programs, rounds, count):
    """Return (wall, cpu) microseconds per transfer for each variant and round, without the warm-up."""
    samples = {(commit, name): [] for commit in ("assent", "plain") for name in programs}
    for _ in range(rounds + 1):
        for commit, name in random.sample(list(samples), len(samples)):
            samples[commit, name].append([seconds / count * 1e6 for seconds in programs[name](commit, count)])
    return {variant: times[1:] for variant, times in samples.items()}


def summarize(samples):
    for (commit, name), times in samples.items():
        wall, cpu = (round(statistics.median(column)) for column in zip(*times))
        over = [ours[0] - c[0] for ours, c in zip(times, samples[commit, "C"])]
        low, middle, high = map(round, statistics.quantiles(over, method="inclusive"))
        yield dict(commit=commit, program=name, us=wall, cpu_us=cpu, over_c_us=middle, quartiles_us=[low, high])


def print_table(rows):
    print("| commit | program | µs a transfer | µs over C (quartiles) | program's processor µs |")
    print("|---|---|--:|--:|--:|")
    for row in rows:
        over = "" if row["program"] == "C" else "{} ({} to {})".format(row["over_c_us"], *row["quartiles_us"])
        print(f"| {row['commit']:6} | {row['program']:28} | {row['us']:6} | {over:>22} | {row['cpu_us']:6} |")


def read_balances(connections):
    balances = [c.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()[0] for c in connections]
    for c in connections:
        c.rollback()
    return balances


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=21)
    parser.add_argument("--transfers", type=int, default=200, help="in each round and variant")
    parser.add_argument("--json", action="store_true")
    args = parser.parse_args()
    if args.rounds < 2 or args.transfers < 1:
        parser.error("it takes at least two rounds and one transfer")
    new = [psycopg.connect(bank, prepare_threshold=None) for bank in BANKS]  # no variant prepares statements
    old = [psycopg2.connect(bank) for bank in BANKS]
    a, b = read_balances(new)
    with subprocess.Popen([os.environ["ASSENT_BUILD"] + "/tests/bench/python/twin", *BANKS], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as twin, assent.Client() as client:
        in_python = functools.partial(functools.partial, time_python, client)
        rows = list(summarize(measure({
            "C": functools.partial(time_c, twin),
            f"psycopg {psycopg.__version__} ({psycopg.pq.__impl__})": in_python(*new),
            f"psycopg2 {psycopg2.__version__.split()[0]}": in_python(*old),
        }, args.rounds, args.transfers)))
    moved = len(rows) * (args.rounds + 1) * args.transfers
    assert read_balances(new) == [a - moved, b + moved], "the balances do not match the transfers"
    if args.json:
        print(json.dumps(rows))
    else:
        print_table(rows)


if __name__ == "__main__":
    main()
