#!/usr/bin/python3
"""Writes each transfer to PostgreSQL and MariaDB with one client, until the file `stop` exists.

It appends the outcome of each transfer to the file `outcomes`, and goes on after an outage.
"""
import contextlib
import itertools
import os
import time
from collections.abc import Iterator
from typing import TextIO

import assent
import psycopg
import pymysql


def transfer_until_failure(client: assent.Client, rows: Iterator[int], outcomes: TextIO) -> None:
    bank_a = psycopg.connect("host=db1 dbname=bank user=app password=secret")
    bank_b = pymysql.connect(host="db2", database="stock", user="app", password="secret")
    outcome = "committed"
    while outcome == "committed" and not os.path.exists("stop"):
        row = next(rows)
        try:
            with client.transaction() as t:
                t.enlist("bank_a", bank_a)
                t.enlist("bank_b", bank_b)
                bank_a.execute("INSERT INTO debits VALUES (%s, %s)", [row, t.id])
                bank_b.cursor().execute("INSERT INTO credits VALUES (%s, %s)", [row, t.id])
        except assent.Error as error:
            print(row, repr(error), flush=True)
            if isinstance(error, assent.InDoubt):
                outcome = "unknown"
            elif isinstance(error, assent.RolledBack) or error.retryable:
                outcome = "rolled_back"
            else:
                raise
        print("transfer", row, outcome, file=outcomes, flush=True)
        time.sleep(0.05)
    bank_a.close()
    with contextlib.suppress(pymysql.Error):  # Assent may have closed it, to hand its branch to an agent.
        bank_b.close()


def main() -> None:
    rows = itertools.count(time.time_ns() // 1_000_000)  # A later run begins above this run's last row.
    with assent.Client() as client, open("outcomes", "a") as outcomes:
        while not os.path.exists("stop"):
            transfer_until_failure(client, rows, outcomes)
    print("stopped")


main()
