"""A FastAPI application that moves money from an account in one PostgreSQL database to an account in another.

Start `txadmin dev` (docs/guide/development.md). Then, in another terminal:

    pip install fastapi uvicorn asyncpg
    eval "$(txadmin dev --env)"
    export BANK_A=$BANK_A_URL BANK_B=$BANK_B_URL
    uvicorn --app-dir /usr/local/share/assent/examples/fastapi bank_api:app

    curl -X POST localhost:8000/transfer/10
    {"moved":10}
"""

import contextlib
import os
from collections.abc import AsyncIterator

import assent
import asyncpg
from fastapi import FastAPI, Path, Request
from fastapi.responses import JSONResponse

# Shorten the wait for a commit's outcome.
client = assent.AsyncClient(commit_timeout_ms=5000)
pools: dict[str, asyncpg.Pool] = {}


@contextlib.asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with (asyncpg.create_pool(os.environ["BANK_A"], min_size=1) as pools["bank_a"],
                asyncpg.create_pool(os.environ["BANK_B"], min_size=1) as pools["bank_b"]):
        yield
    await client.close()


app = FastAPI(lifespan=lifespan)


class NoSuchAccount(Exception):
    pass


async def add(conn: asyncpg.Connection, amount: int) -> None:
    status = await conn.execute("UPDATE accounts SET balance = balance + $1 WHERE id = 1", amount)
    if status != "UPDATE 1":
        raise NoSuchAccount


@app.post("/transfer/{amount}")
@assent.retry(attempts=3)
async def transfer(amount: int = Path(gt=0, lt=10**9)) -> dict[str, int]:
    async with pools["bank_a"].acquire() as a, pools["bank_b"].acquire() as b, client.transaction() as t:
        await t.enlist("bank_a", a)
        await t.enlist("bank_b", b)
        await add(a, -amount)
        await add(b, amount)
    return {"moved": amount}


@app.exception_handler(NoSuchAccount)
async def answer_missing_account(request: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"error": "no such account"}, 404)


@app.exception_handler(asyncpg.CheckViolationError)
async def answer_overdraft(request: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"error": "not enough money"}, 409)


@app.exception_handler(assent.Error)
async def answer_failure(request: Request, error: assent.Error) -> JSONResponse:
    if isinstance(error, assent.InDoubt):  # It may still commit, so the caller must not send it again.
        return JSONResponse({"pending": error.transaction_id}, 202)
    if error.retryable:
        return JSONResponse({"error": "nothing was moved; try again"}, 503)
    if isinstance(error, assent.RolledBack):
        return JSONResponse({"error": "a bank has refused; nothing was moved"}, 409)
    raise error
