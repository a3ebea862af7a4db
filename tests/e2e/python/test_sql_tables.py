"""Which statements take a lock or may write, by the tables that all languages share."""

import json

from psycopg2 import sql

from assent._rules.sql import Effect, find_effect, takes_lock
from banks import ROOT


def read_rows(name):
    lines = (ROOT / f"tests/e2e/drivers/{name}.tsv").read_text().splitlines()
    rows = [line.split("\t") for line in lines if not line.startswith("#")]
    assert rows
    return [(database, verdict == name, json.loads(text)) for database, verdict, text in rows]


def test_the_shared_locks():
    for _, locks, text in read_rows("locks"):
        assert takes_lock(text) == locks, text


def test_the_shared_writes():
    for database, writes, text in read_rows("writes"):
        for kind in ("postgresql", "mariadb") if database == "both" else (database,):
            assert (Effect.WRITES in find_effect(text, kind == "postgresql")) == writes, text


def test_the_word_lock_in_a_value_does_not_change_the_order_of_commits():
    assert not takes_lock("INSERT INTO log VALUES ('door lock broken'), ('lock it')")
    text = "/* note */ INSERT INTO notes VALUES ('Tür; it''s late.\nLock it; lock all')"
    composed = sql.SQL("INSERT INTO notes VALUES ({})").format(sql.Literal("It's late;\nLock it"))
    others = "SET LOCAL a = 1; EXECUTE p('a\nLock it')", "INSERT INTO n VALUES ('It\\'s late; go.\nLock it')"
    for each in text, text.encode(), sql.SQL(text), composed, *others:
        assert not takes_lock(str(each)), each


def test_lock_counts_in_each_form_of_a_statement():
    for text in "LOCK t", "SELECT 'a';\n\tLOCK t", "-- why\nLOCK t", "DO $$BEGIN\nLOCK t; END$$":
        for each in text, text.encode(), sql.SQL(text):
            assert takes_lock(str(each)), each
    for each in (bytearray(b"SELECT 1; LOCK t"), "# why\nLOCK TABLES t WRITE",
                 "CREATE PROCEDURE p() LANGUAGE sql AS $$\nLOCK t$$; CALL p()"):
        assert takes_lock(str(each)), each
    assert takes_lock(str(sql.SQL("SELECT {}; LOCK {}").format(sql.Literal("'"), sql.Identifier("t"))))


def test_a_shared_lock_counts_across_lines():
    for text in "SELECT 1\nLOCK IN\n\tSHARE MODE", "SELECT 1 LOCK IN \r\n  SHARE MODE":
        for each in text, text.encode():
            assert takes_lock(str(each)), each
