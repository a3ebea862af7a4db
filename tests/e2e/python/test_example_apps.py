"""The applications in examples/, under real servers."""

import functools

import psycopg
import pytest
from banks import (BANK_A, BANK_B, BANKS, MOVED, ROOT, UNCHANGED, admin, balances, count_prepared,
                   missing_account, sql, stopped)
from web import serving

URLS = {name: "postgresql://{user}@{host}:{port}/{dbname}".format(**psycopg.conninfo.conninfo_to_dict(bank))
        for name, bank in (("BANK_A", BANK_A), ("BANK_B", BANK_B))}
DJANGO = "django", "gunicorn", "--preload", "bank_site"
FASTAPI = "fastapi", "uvicorn", "bank_api:app"
# Old versions of uvicorn do not replace a dead worker.
FASTAPI_IN_GUNICORN = "fastapi", "gunicorn", "--worker-class=uvicorn.workers.UvicornWorker", "bank_api:app"


@pytest.fixture
def serve(request):
    name, *command = request.param
    return functools.partial(serving, *command, directory=ROOT / "examples" / name, **URLS)


@pytest.fixture
def constraints():
    """The tutorial's check, and a rule that makes PREPARE TRANSACTION refuse a balance of 1013."""
    sql(admin(BANK_A), "ALTER TABLE accounts ADD CONSTRAINT covered CHECK (balance >= 0)")
    sql(admin(BANK_B), """
        CREATE FUNCTION unlucky() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''unlucky''; END';
        CREATE CONSTRAINT TRIGGER unlucky AFTER UPDATE ON accounts INITIALLY DEFERRED
            FOR EACH ROW WHEN (NEW.balance = 1013) EXECUTE FUNCTION unlucky()""")
    yield
    sql(admin(BANK_A), "ALTER TABLE accounts DROP CONSTRAINT covered")
    sql(admin(BANK_B), "DROP FUNCTION unlucky CASCADE")


@pytest.mark.parametrize("serve", [DJANGO, FASTAPI], indirect=True, ids=lambda command: command[0])
def test_the_answers(serve, constraints, client):
    with serve() as post:
        assert post("/transfer/5000") == (409, {"error": "not enough money"})
        with missing_account(BANK_B):
            assert post("/transfer/10") == (404, {"error": "no such account"})
        assert post("/transfer/13") == (409, {"error": "a bank has refused; nothing was moved"})
        assert post("/transfer/10") == (200, {"moved": 10})
        assert balances() == MOVED
        with stopped("COORDINATOR"):
            status, answer = post("/transfer/10")
        assert status == 202 and client.outcome(answer["pending"])
        assert balances() in (MOVED, [980, 1020])


@pytest.mark.parametrize("serve", [DJANGO, FASTAPI_IN_GUNICORN], indirect=True, ids=lambda command: command[0])
@pytest.mark.parametrize("point, expected", [("all_prepared", UNCHANGED), ("one_committed", MOVED)])
def test_a_worker_is_killed_in_its_commit(serve, point, expected):
    with serve(FIRST_WORKER_CRASH=f"client.{point}=kill") as post:
        with pytest.raises(ConnectionError):
            post("/transfer/10")
        assert balances() == expected
        assert post("/transfer/10") == (200, {"moved": 10})
    assert balances() == [expected[0] - 10, expected[1] + 10]
    assert list(map(count_prepared, BANKS)) == [0, 0]
