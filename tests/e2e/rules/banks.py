"""The servers of `stage rules` and `stage integrations`: their tables, and what a program has left in them."""

import itertools
import os
import time

import psycopg2
import pymysql

LETTERS = "abrs"  # two resources with direct branches, a remote one, and the service's
COUNTER_START = 100
PATIENCE_S = 30

TABLES = [
    "DROP TABLE IF EXISTS marks, counters, wakers",
    "CREATE TABLE marks (program int, mark varchar(40))",
    "CREATE INDEX by_program ON marks (program)",
    "CREATE TABLE counters (program int PRIMARY KEY, n int)",
    "INSERT INTO counters VALUES (-1, 0)",
]
POSTGRESQL_OBJECTS = [
    "CREATE TABLE wakers (n int)",
    "CREATE OR REPLACE FUNCTION wake() RETURNS trigger LANGUAGE plpgsql "
    "AS 'BEGIN NOTIFY jobs; RETURN NULL; END'",
    "CREATE TRIGGER wake AFTER INSERT ON wakers EXECUTE FUNCTION wake()",
    "CREATE OR REPLACE FUNCTION price(int) RETURNS int LANGUAGE sql AS 'SELECT 3'",
    "CREATE OR REPLACE FUNCTION put(int, text) RETURNS int LANGUAGE sql "
    "AS 'INSERT INTO marks VALUES ($1, $2) RETURNING 1'",
    "GRANT ALL ON marks, counters, wakers TO PUBLIC",
]
MARIADB_ROUTINES = {
    "FUNCTION price": "(n int) RETURNS int DETERMINISTIC RETURN 3",
    "FUNCTION put": "(p int, m text) RETURNS int DETERMINISTIC "
                    "BEGIN INSERT INTO marks VALUES (p, m); RETURN 1; END",
    "PROCEDURE return_to_s1": "() ROLLBACK TO s1",
    "PROCEDURE return_to_s2": "() ROLLBACK TO s2",
}


def execute(connection, text):
    """Return the rows of the first statement."""
    with connection.cursor() as cursor:
        cursor.execute(text)
        rows = cursor.fetchall() if cursor.description else []
        while isinstance(connection, pymysql.Connection) and cursor.nextset():
            pass
        return rows


def wait_for(condition, patience_s=PATIENCE_S):
    end = time.monotonic() + patience_s
    while not (is_met := condition()) and time.monotonic() < end:
        time.sleep(0.01)
    return is_met


class Banks:
    """The servers of one kind."""

    def __init__(self, kind, letters=LETTERS):
        self.kind = kind
        self.is_postgresql = kind == "postgresql"
        self.database = kind if self.is_postgresql else os.environ["STAGE_BANK_M_KIND"]
        self.resources = {letter: f"{kind}_{letter}" for letter in letters}
        self.ports = {letter: int(os.environ[f"STAGE_{kind}_{letter}_PORT"]) for letter in letters}
        self.numbers = itertools.count(1)
        self._observers = {at: self.connect(at, "postgres" if self.is_postgresql else "root") for at in letters}
        for observer in self._observers.values():
            for text in self._list_definitions():
                execute(observer, text)

    def _list_definitions(self):
        yield from TABLES
        if self.is_postgresql:
            yield from POSTGRESQL_OBJECTS
            return
        for name, definition in MARIADB_ROUTINES.items():
            yield from [f"DROP {name.replace(' ', ' IF EXISTS ')}", f"CREATE {name}{definition}"]
        yield "GRANT EXECUTE ON bank.* TO assent_agent@'127.0.0.1'"

    def connect(self, letter, user="app"):
        """The connection has autocommit on."""
        if not self.is_postgresql:
            return pymysql.connect(host="127.0.0.1", port=self.ports[letter], user=user, database="bank",
                                   autocommit=True, client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS)
        connection = psycopg2.connect(host="127.0.0.1", port=self.ports[letter], user=user, dbname="bank")
        connection.autocommit = True
        return connection

    def add_counter(self, number):
        execute(self._observers["a"], f"INSERT INTO counters VALUES ({number}, {COUNTER_START})")

    def read_rows(self, number, letters=None):
        """Return the program's marks, and its counter if that has changed."""
        text = (f"SELECT mark FROM marks WHERE program = {number} UNION ALL SELECT concat('counter=', n) "
                f"FROM counters WHERE program = {number} AND n <> {COUNTER_START}")
        return sorted(row[0] for at in letters or self.ports for row in execute(self._observers[at], text))

    def read_all_rows(self) -> dict[int, list[str]]:
        """Like `read_rows()`, for each program that has any."""
        text = ("SELECT program, mark FROM marks UNION ALL SELECT program, concat('counter=', n) "
                f"FROM counters WHERE n <> {COUNTER_START}")
        rows = sorted(row for observer in self._observers.values() for row in execute(observer, text))
        return {number: [row[1] for row in own] for number, own in itertools.groupby(rows, lambda row: row[0])}

    def has_session_lock(self, number):
        text = (f"SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND objid = {number} AND classid = 0"
                if self.is_postgresql else f"SELECT 1 FROM dual WHERE IS_USED_LOCK('program {number}')")
        return bool(execute(self._observers["a"], text))

    def has_prepared(self) -> bool:
        text = "SELECT 1 FROM pg_prepared_xacts" if self.is_postgresql else "XA RECOVER"
        return any(execute(observer, text) for observer in self._observers.values())

    def has_open_work(self):
        """Return whether a transaction is open or prepared."""
        if self.is_postgresql:
            text = "SELECT 1 FROM pg_stat_activity WHERE usename = 'app' AND state LIKE 'idle in transaction%'"
        else:
            time.sleep(0.15)  # Leave the table unread for 0.1 s, because only then does the server refresh it.
            text = "SELECT 1 FROM information_schema.INNODB_TRX WHERE trx_rows_modified > 0"
        return any(execute(observer, text) for observer in self._observers.values()) or self.has_prepared()
