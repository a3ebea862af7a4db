"""Flask-SQLAlchemy, and scoped sessions in general."""

import contextlib
import types

import assent
import flask
import flask_sqlalchemy
import pytest
from assent.sqlalchemy import atomic
from banks import BANK_A, BANK_B, BANK_M, MOVED, UNCHANGED, balances
from engines import Account, make_url, open_banks, transfer
from sqlalchemy.orm import scoped_session

ALL = BANK_A, BANK_B, BANK_M


@pytest.fixture
def shop():
    app = flask.Flask(__name__)
    app.config["SQLALCHEMY_DATABASE_URI"] = make_url("postgresql+psycopg2", BANK_A)
    app.config["SQLALCHEMY_BINDS"] = {"bank_b": make_url("postgresql+psycopg2", BANK_B),
                                      "bank_m": make_url("mysql+pymysql", BANK_M)}
    db = flask_sqlalchemy.SQLAlchemy(app)
    a, b, m = (type(f"In_{key}", (Account, db.Model), {"__bind_key__": key})
               for key in (None, "bank_b", "bank_m"))
    yield types.SimpleNamespace(app=app, db=db, A=a, B=b, M=m)
    with app.app_context():
        for engine in db.engines.values():
            assert engine.pool.checkedout() == 0
            engine.dispose()


def test_requests_commit_or_roll_back(client, shop):
    db = shop.db

    @shop.app.post("/<int:status>")
    def pay(status):
        with atomic(client, db.session, {"bank_a": db.engine, **db.engines}, name=flask.request.path):
            db.session.get(shop.A, 1).balance -= 10
            db.session.get(shop.B, 1).balance += 7
            shop.M.query.filter_by(id=1).update({"balance": shop.M.balance + 3})
            if status != 200:
                flask.abort(status)
        return str(db.session.get(shop.A, 1).balance)

    answers = [shop.app.test_client().post(f"/{status}") for status in (200, 409, 200)]
    assert ([answer.status_code for answer in answers], answers[2].text) == ([200, 409, 200], "980")
    assert balances(banks=ALL) == [980, 1014, 1006]


@pytest.mark.parametrize("uses_default", [False, True])
def test_bind_keys_are_resource_names(client, shop, uses_default):
    refusal = pytest.raises(assent.UsageError, match="without a resource name")
    with shop.app.app_context(), refusal if uses_default else contextlib.nullcontext():
        with atomic(client, shop.db.session, shop.db.engines):
            shop.db.session.get(shop.B, 1).balance -= 10
            shop.db.session.get(shop.M, 1).balance += 10
            if uses_default:
                shop.db.session.get(shop.A, 1)
    assert balances(banks=ALL[1:]) == (UNCHANGED if uses_default else MOVED)


def test_a_decorator_finds_the_current_session(client):
    with open_banks("postgresql+psycopg2", client) as banks:
        scoped = scoped_session(banks.make_session)
        move = atomic(client, scoped, banks.engines)(transfer)
        for _ in range(2):
            move(scoped)
            scoped.remove()
        assert banks.balances() == [980, 1020]
