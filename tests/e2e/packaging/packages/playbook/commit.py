#!/usr/bin/python3
"""commit.py ID RESOURCE RESOURCE inserts the row ID into the table `books` of both, in one transaction.

It prints the transaction's id once the commit is decided, and leaves PostgreSQL's branches to the agents.
"""
import sys

import assent
import psycopg
import pymysql

CONNECT = {
    "bank_a": lambda: psycopg.connect("host=db1 dbname=bank user=app password=secret"),
    "extra": lambda: psycopg.connect("host=db1 dbname=extra user=app password=secret"),
    "bank_b": lambda: pymysql.connect(host="db2", database="stock", user="app", password="secret"),
}

row, *resources = sys.argv[1:]
with assent.Client() as client:
    with client.transaction(wait=False) as t:
        for resource in resources:
            connection = CONNECT[resource]()
            t.enlist(resource, connection)
            connection.cursor().execute("INSERT INTO books VALUES (%s)", [row])
        txid = t.id
    print(txid)
