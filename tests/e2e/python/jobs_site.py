"""The resource `jobs`, and a job for RQ's and Celery's workers. It does not import Assent."""

import os

import psycopg2
import redis

URL = f"redis://127.0.0.1:{os.environ['STAGE_JOBS_PORT']}/0"


def connect_redis(**options):
    return redis.Redis("127.0.0.1", int(os.environ["STAGE_JOBS_PORT"]), **options)


def list_keys(client):
    return sorted(key for key in client.keys() if not key.startswith(b"assent:"))


def send_mail(label, account=1):
    """Record the balance that the worker sees."""
    conn = psycopg2.connect(os.environ["STAGE_BANK_A"])
    with conn, conn.cursor() as cursor:
        cursor.execute("SELECT balance FROM accounts WHERE id = %s", [account])
        connect_redis().rpush("sent", f"{label} {cursor.fetchone()[0]}")
    conn.close()
