"""Words such as FOR UPDATE count as a lock in SQL that may run, and never in values or comments."""

import contextlib
import cProfile
import pstats
import random

import psycopg
import psycopg.sql
import psycopg2.sql
import pytest
from assent._drivers.sentry import read_sql
from assent._rules.sharing import Sharing
from assent._rules.sql import ends_transaction, find_savepoint_commands, takes_lock
from banks import BANK_A, BANK_M, admin, sql

PIECES = ["waiting for updates", " for update ", "FOR SHARE", "Lock table 4", "\nLock it", "; lock all", "ß",
          "lock in share mode", "pg_advisory_xact_lock(1)", "; DO ", "run(", ")", ";", "'", '"', "`", "\\",
          "\\'", "$$", "$1", "--", "-- ", "#", "/*", "/*!", "*/", "\n", " ", "E", "?"]
PLAIN = ["SELECT {value}, {value} {gap}", "{gap} (SELECT lower(({value})), sign(1), {value})",
         "INSERT INTO notes (body) VALUES ({value}), {gap} (coalesce({value}, {value}))",
         "UPDATE notes SET body = {value} WHERE body IN ({value}) {gap}",
         'WITH n AS (SELECT {value} AS "for update") SELECT sign(1 {gap}) FROM n']
LOCKING = ["SELECT {value} FROM accounts {gap} FOR UPDATE {gap}",
           "SELECT {value} FROM (SELECT id FROM accounts FOR UPDATE) a WHERE 'a' <> {value}"]
POSTGRESQL_LOCKING = ["{gap} LOCK accounts", "SELECT {value} FROM accounts FOR NO KEY UPDATE",
                      "DO $d$BEGIN PERFORM {value};\nLOCK accounts; END$d$",
                      "SELECT {value}, run(lower('SELECT id FROM accounts FOR UPDATE'))"]
MARIADB_LOCKING = ["SELECT {value} FROM accounts /*!50000 FOR UPDATE */",
                   "SELECT {value} FROM accounts LOCK IN \r\n SHARE MODE",
                   "{gap} EXECUTE IMMEDIATE 'SELECT id FROM accounts FOR UPDATE'"]
each_syntax = pytest.mark.parametrize("syntax", [(True, False), (True, True), (False, False), (False, True)])


class Writer:
    """Fills a template's {value} and {gap} with random literals and comments."""

    def __init__(self, seed, is_postgresql, has_escapes):
        self.random, self.is_postgresql, self.has_escapes = random.Random(seed), is_postgresql, has_escapes

    def __getitem__(self, field):
        note = "".join(self.random.choices(PIECES, k=self.random.randrange(6)))
        return self.random.choice(self.list_literals(note) if field == "value" else self.list_comments(note))

    def quote(self, note, mark, has_escapes):
        escape = self.random.choice(["\\", mark]) if has_escapes else mark
        return mark + (note.replace("\\", "\\\\") if has_escapes else note).replace(mark, escape + mark) + mark

    def list_literals(self, note):
        plain = self.quote(note, "'", self.has_escapes)
        if self.is_postgresql:
            return plain, "E" + self.quote(note, "'", True), f"$q${note}$q$"
        return plain, self.quote(note, '"', self.has_escapes)

    def list_comments(self, note):
        line, block = note.replace("\n", " "), note.replace("*", "")
        own = f"/* /* */ {block} */" if self.is_postgresql else f"#{line}\n"
        return "", f"-- {line}\n", f"/* {block} */", own

    def write(self, locks):
        templates = self.random.choices(PLAIN, k=self.random.randrange(not locks, 3))
        if locks:
            own = POSTGRESQL_LOCKING if self.is_postgresql else MARIADB_LOCKING
            templates.append(self.random.choice(LOCKING + own))
        self.random.shuffle(templates)
        return [template.format_map(self) for template in templates]


@each_syntax
def test_random_values_and_comments_neither_add_nor_hide_a_lock(syntax):
    for seed in range(2000):
        for locks in False, True:
            text = ";".join(Writer(seed, *syntax).write(locks))
            for form in text, text.encode():
                assert takes_lock(read_sql(form, None), *syntax) == locks, (seed, text)


@each_syntax
def test_a_long_list_neither_adds_nor_hides_a_lock(syntax):
    items = {"lower({value}) {gap}": False, "run(1, (2), 3), 'for update'": False,
             "(SELECT 1 FROM t FOR {gap} UPDATE)": True, "run(1, (2), 'LOCK TABLE t', 3)": True,
             "@q := 'LOCK TABLE t'": not syntax[0]}
    for seed in range(50):
        for item, locks in items.items():
            text = f"SELECT {'(1, f(2)), ' * seed * 5}{{value}}, {item}, {{value}}, 'for share'"
            assert takes_lock(text.format_map(Writer(seed, *syntax)), *syntax) == locks, (seed, item)


@each_syntax
@pytest.mark.parametrize("template, row", [("INSERT INTO t VALUES {}(0)", "(-1, '{}'::text, NULL, f(2)), "),
                                           ("UPDATE t SET a = CASE {}END", "WHEN (t.id = 1) THEN '{}' "),
                                           ("DELETE FROM t WHERE ({}false)", "a = '{}' OR ")])
def test_a_bulk_statement_costs_less_than_a_call_for_each_row(syntax, template, row):
    rows = row.format("it''s") * 25_000
    with cProfile.Profile() as profile:
        assert not takes_lock(template.format(rows + row.format("for update") + rows), *syntax)
    assert pstats.Stats(profile).total_calls < 50_000


@each_syntax
def test_semicolons_in_values_cost_no_calls(syntax):
    text = "INSERT INTO t VALUES " + "(1, 'a lock; release the end\\n'), " * 25_000 + "(2, '')"
    with cProfile.Profile() as profile:
        assert not (takes_lock(text, *syntax) or ends_transaction(text, *syntax))
        assert not any(find_savepoint_commands(text, *syntax))
    assert pstats.Stats(profile).total_calls < 100


@each_syntax
def test_the_servers_read_the_random_literals_as_values(syntax):
    is_postgresql, has_escapes = syntax
    conn = admin(BANK_A if is_postgresql else BANK_M)
    setting, modes = (("standard_conforming_strings", ["on", "off"]) if is_postgresql
                      else ("sql_mode", ["NO_BACKSLASH_ESCAPES", ""]))
    with contextlib.ExitStack() as stack, conn.cursor() as cursor:
        stack.callback(sql, conn, f"SET {setting} = DEFAULT")
        cursor.execute(f"SET {setting} = '{modes[has_escapes]}'")
        for seed in range(100):
            writer = Writer(seed, *syntax)
            note = "".join(writer.random.choices(PIECES, k=5))
            for literal in writer.list_literals(note):
                cursor.execute(f"SELECT {writer['gap']} {literal}")
                assert cursor.fetchone() == (note,)


@pytest.mark.parametrize("is_postgresql, locks, text", [
    (True, True, "CREATE PROCEDURE p() LANGUAGE sql AS $$\nLOCK t$$; CALL p()"),
    (True, True, "CALL run(1, (2), 'LOCK TABLE t')"),
    (True, True, "SELECT mine.lower('SELECT 1 FROM t FOR UPDATE')"),
    (True, True, "SELECT \"run\"('SELECT 1 FROM t FOR UPDATE')"),
    (True, True, 'SELECT "pg_advisory_xact_lock"(1)'),
    (True, True, "EXECUTE p('SELECT 1 FROM t FOR UPDATE')"),
    (True, False, "SET LOCAL a.b = 'for update'; EXECUTE p('a\nLock it', 'waiting for updates')"),
    (True, False, "SELECT pg_catalog.lower('for update'), a @> ('for update')"),
    (True, False, "SELECT DISTINCT ON (f(a)) ('for update')"),
    (True, False, "INSERT INTO t VALUES ('for update') ON CONFLICT (a) DO UPDATE SET b = 'Lock table 4'"),
    (True, False, "DO $$BEGIN END$$; CREATE TABLE t AS SELECT 'a;\nLock table 4'"),
    (True, False, "INSERT INTO t VALUES (hstore(ARRAY['a'], ARRAY['for update']))"),  # psycopg2's dict
    (True, False, "INSERT INTO t (VALUES ('for update')); INSERT INTO s.t (SELECT 'Lock table 4')"),
    (False, True, "BEGIN NOT ATOMIC DECLARE q TEXT DEFAULT 'SELECT 1 FROM t FOR UPDATE'; CALL run(q); END"),
    (False, True, "# why\nLOCK TABLES t WRITE"),
    (False, True, "PREPARE p FROM 'SELECT 1 FROM t FOR UPDATE'"),
    (False, True, "SET @q = concat('SELECT 1 FROM t', ' FOR UPDATE')"),
    (False, True, "SELECT 'SELECT 1 FROM t FOR UPDATE' INTO @q"),
    (False, True, "IF 1 THEN SELECT 1; EXECUTE IMMEDIATE 'SELECT 1 FROM t FOR UPDATE'; END IF"),
    (False, True, "SELECT '表' FROM t FOR UPDATE".encode("sjis")),
    (False, False, "IF 1 THEN INSERT INTO t VALUES ('a; Lock table 4'); END IF"),
    (True, False, "SELECT 1 -- for update"),
    (False, False, "SELECT 1 # for update"),
    (False, False, "INSERT INTO t VALUE (_binary'for update', @a)"),
])
def test_a_string_counts_only_if_it_may_run(is_postgresql, locks, text):
    assert takes_lock(read_sql(text, None), is_postgresql) == locks


def commits_last(client, conn, statement):
    with client.transaction() as t:
        if conn:
            t.enlist("bank_a", conn)
        t._core.admit("bank_a", statement, is_postgresql=True)
        return "bank_a" in t._core.gate.order.locking


@pytest.mark.parametrize("has_sentry", [True, False])
def test_each_form_of_a_statement_keeps_its_lock(client, driver, a, has_sentry):
    make, conn = driver.sql, a if has_sentry else None
    texts = {"SELECT 'a';\n\tLOCK t": True, "SELECT FROM t FOR\nUPDATE": True, "SELECT 'for share'": False}
    for text, locks in texts.items():
        for form in text, text.encode(), bytearray(text.encode()), make.SQL(text):
            assert commits_last(client, conn, form) == locks, form
    composed = make.SQL("SELECT {}; LOCK {}").format(make.Literal("'"), make.Identifier("t"))
    assert commits_last(client, conn, composed)
    assert commits_last(client, conn, make.SQL("DO {}").format(make.Literal("BEGIN LOCK TABLE t; END")))
    assert commits_last(client, conn, r"SELECT '\'' FROM t FOR UPDATE -- '") != has_sentry


@pytest.mark.parametrize("driver", [psycopg, psycopg2])
def test_a_composed_value_is_no_lock(client, driver, a):
    assert not commits_last(client, a, driver.sql.SQL("SELECT {}").format(driver.sql.Literal("';Lock table 4")))


def test_a_template_string_shows_its_nested_sql():
    assert takes_lock(read_sql(t"SELECT 1 FROM t {t'FOR UPDATE':q}", None), True)  # noqa: F542
    assert not takes_lock(read_sql(t"SELECT {'FOR UPDATE'}", None), True)


@each_syntax
def test_a_value_takes_no_turn_on_a_shared_connection(syntax):
    sharing = Sharing(syntax[0], lambda text: syntax[1])
    assert sharing.admit("holder", "first", "SELECT n FROM t FOR UPDATE", 0)
    assert sharing.must_wait("other", "second", "SELECT n FROM t FOR UPDATE", 0)
    for seed in range(200):
        text = "INSERT INTO notes VALUES ({value}, {value}) {gap}".format_map(Writer(seed, *syntax))
        assert not sharing.must_wait("other", "second", text, 0), text
        assert sharing.admit("other", "second", text, 0)
    assert sharing.admit("holder", "first", "UPDATE t SET n = 1", 0)
