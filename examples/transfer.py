"""Moves money from an account in one PostgreSQL database to an account in another, like transfer.c.

    python3 transfer.py 'host=… dbname=…' 'host=… dbname=…' [AMOUNT]

It needs psycopg 3. While `txadmin dev` runs (docs/guide/development.md):

    eval "$(txadmin dev --env)"
    python3 transfer.py "$BANK_A_URL" "$BANK_B_URL"

Expected output of the first run:

    committed: moved 10
    bank_a: 990
    bank_b: 1010
"""

import argparse
import sys
from typing import Any

import assent
import psycopg


class NoSuchAccount(Exception):
    pass


def add(conn: psycopg.Connection[Any], resource: str, amount: int) -> None:
    cursor = conn.execute("UPDATE accounts SET balance = balance + %s WHERE id = 1", [amount])
    if cursor.rowcount != 1:
        raise NoSuchAccount(f"{resource} has no such account")


def transfer(bank_a: str, bank_b: str, amount: int) -> None:
    with psycopg.connect(bank_a) as a, psycopg.connect(bank_b) as b, assent.Client() as client:
        with client.transaction() as t:
            t.enlist("bank_a", a)
            t.enlist("bank_b", b)
            add(a, "bank_a", -amount)
            add(b, "bank_b", amount)
        print(f"committed: moved {amount}")
        for resource, conn in ("bank_a", a), ("bank_b", b):
            for (balance,) in conn.execute("SELECT balance FROM accounts WHERE id = 1"):
                print(f"{resource}: {balance}")


def main() -> None:
    parser = argparse.ArgumentParser(description="Move money from bank_a to bank_b.")
    parser.add_argument("bank_a", help="connection string")
    parser.add_argument("bank_b", help="connection string")
    parser.add_argument("amount", type=int, nargs="?", default=10)
    args = parser.parse_args()
    if args.amount <= 0:
        parser.error("the amount must be above 0")
    try:
        transfer(args.bank_a, args.bank_b, args.amount)
    except (NoSuchAccount, assent.RolledBack, psycopg.IntegrityError) as error:
        sys.exit(f"not committed: {error}")
    except (assent.Error, psycopg.Error) as error:  # InDoubt is among these, so do not simply run it again
        sys.exit(f"{type(error).__name__}: {error}")


if __name__ == "__main__":
    main()
