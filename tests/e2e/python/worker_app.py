"""An application with a module-level client, for gunicorn and Celery."""

import contextlib
import itertools
import json
import os

import assent
import psycopg2

ADD = "UPDATE accounts SET balance = balance + %s WHERE id = %s"

client = assent.Client(connect_timeout_ms=500, commit_timeout_ms=1000)
importer = os.getpid()
accounts = itertools.cycle(range(1, 11))  # A transfer in doubt keeps its rows locked.


def transfer():
    answer = {"worker": os.getpid(), "is_forked": os.getpid() != importer}
    account = next(accounts)
    try:
        with contextlib.ExitStack() as stack, client.transaction() as t:
            for resource, amount in ("bank_a", -10), ("bank_b", 10):
                conn = psycopg2.connect(os.environ[f"STAGE_{resource.upper()}"])
                t.enlist(resource, stack.enter_context(contextlib.closing(conn)))
                conn.cursor().execute(ADD, [amount, account])
    except assent.Error as error:
        return answer | {"result": "retryable" if error.retryable else type(error).__name__}
    return answer | {"result": "committed"}


def application(environ, start_response):
    answer = transfer()
    start_response("200 OK", [])
    return [json.dumps(answer).encode()]


while "USE_AT_IMPORT" in os.environ and transfer()["result"] != "committed":
    pass

if "CELERY_SETTINGS" in os.environ:
    import celery
    app = celery.Celery(changes=json.loads(os.environ["CELERY_SETTINGS"]))
    app.task(transfer, name="transfer")
