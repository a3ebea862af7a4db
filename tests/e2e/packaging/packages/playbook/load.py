#!/usr/bin/python3
"""Moves money from PostgreSQL to MariaDB with one client, until the file `stop` exists.

It prints a line for each commit. Any error that outlasts the client's own retries ends it.
"""
import os
import time

import assent
import psycopg
import pymysql


@assent.retry
def transfer():
    with client.transaction() as t, bank_b.cursor() as cursor:
        t.enlist("bank_a", bank_a)
        t.enlist("bank_b", bank_b)
        bank_a.execute("UPDATE accounts SET balance = balance - 1 WHERE id = 1")
        cursor.execute("UPDATE accounts SET balance = balance + 1 WHERE id = 1")


bank_a = psycopg.connect("host=db1 dbname=bank user=app password=secret")
bank_b = pymysql.connect(host="db2", database="stock", user="app", password="secret")
with assent.Client() as client:
    while not os.path.exists("stop"):
        transfer()
        print("committed", flush=True)
        time.sleep(0.05)
print("stopped")
