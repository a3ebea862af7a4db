"""What the page about speed measures: the settings, and the paths with their baselines."""

import dataclasses
from typing import NamedTuple


class Load(NamedTuple):
    clients: int
    is_hot: bool = False  # All clients use one account. Otherwise each has its own.

    def __str__(self) -> str:
        return f"{self.clients}{'hot' if self.is_hot else ''}"


ONE, SEVERAL, HOT, MANY = Load(1), Load(8), Load(8, is_hot=True), Load(32)


@dataclasses.dataclass(frozen=True)
class Setting:
    name: str
    coordinators: int
    loads: tuple[Load, ...]
    left_out: tuple[str, ...]  # baselines that are not the fastest here, and rows that tell nothing new


ROUNDS, SECONDS = 9, 1.2  # Fewer or shorter runs give ratios that do not repeat.
EARLY = ("logged", "parallel")  # These variants return before their branches have committed.

DISTANCE = Setting("distance", 3, (ONE, SEVERAL, HOT), ("in_turn", "narayana_journal"))
SATURATED = Setting("saturated", 1, (MANY,), ("narayana_files", *EARLY))
SETTINGS = {setting.name: setting for setting in (DISTANCE, SATURATED)}


@dataclasses.dataclass(frozen=True)
class Path:
    """Variants of one transaction. They run one after the other in each round."""

    language: str
    driver: str
    workload: str
    resources: tuple[str, ...]  # of servers.c
    group: str
    rows: dict[str, str]  # the label of each variant that gets a ratio
    bases: tuple[str, ...]  # The fastest counts.
    settings: tuple[Setting, ...] = (DISTANCE, SATURATED)  # With none, it runs only if its name is given.
    suffix: str = ""
    skipped_loads: tuple[Load, ...] = (HOT,)  # They run only on request.
    coordinators: int = 0  # in place of the setting's
    is_large: bool = False  # A few of its transactions are enough to warm up.

    @property
    def name(self) -> str:
        return f"{self.language}.{self.driver}.{self.suffix or self.workload}"

    @property
    def written(self) -> tuple[str, ...]:
        """The resources that a transaction changes. A worker checks its broker itself."""
        if self.workload in ("read", "read_only", "outside"):
            return ()
        return self.resources[:1 if self.workload == "beside_read" or "broker" in self.resources else None]

    @property
    def is_quick(self) -> bool:
        return not self.is_large and "broker" not in self.resources

    @property
    def has_accounts(self) -> bool:
        """C's programs choose their own rows, and check them."""
        return self.language != "c"

    def list_rows(self, setting: Setting) -> dict[str, str]:
        return {variant: label for variant, label in self.rows.items() if variant not in setting.left_out}

    def list_variants(self, setting: Setting) -> list[str]:
        return [*self.list_rows(setting),
                *([base for base in self.bases if base not in setting.left_out] or self.bases)]

    def list_loads(self, loads: tuple[Load, ...]) -> list[Load]:
        """Leave out the loads that tell nothing new, unless they are asked for without the first."""
        return [load for load in loads if (ONE not in loads or load not in self.skipped_loads)
                and (self.has_accounts or not load.is_hot)]

    def count_accounts(self, load: Load) -> int:
        """After an early return the row is still locked, so a client then takes several accounts in turn."""
        if load.is_hot:
            return 1
        return load.clients * (4 if set(EARLY) & set(self.rows) else 1)

    def count_warm_up(self) -> int:
        """Compilers go by the number of calls, so all variants get the same transactions, not the same time."""
        return 0 if self.is_large else {"java": 4000, "node": 6000}.get(self.language, 0)


WRITE = "One write : the driver's own transaction"
READ = "One read : the driver's own transaction"
READ_WRITE = "A read, then a write : the driver's own transaction"
BESIDE_READ = "A write, and a read in another database : the driver's own transactions"
NARAYANA = "Two databases : the best Narayana"
MESSAGE = "Receive, write and send : the best Narayana"
POSTGRESQL = "Two PostgreSQL : two-phase commit by hand"
MARIADB = "Two MariaDB : two-phase commit by hand"
JOB = "A row and a Redis job : commit, then push"
CALL = "A call to a service : separate commits"
WRAPPED = "A transfer through wrapped pools : Assent's own connections"
OUTSIDE = "A read outside of a transaction : a bare pool"
CHECKOUTS = "A checkout for each statement : the same code without a transaction"
LISTENER = "A listener : local transactions"
GROUPS = [WRITE, READ, READ_WRITE, BESIDE_READ, NARAYANA, MESSAGE, POSTGRESQL, MARIADB, JOB, CALL, WRAPPED,
          OUTSIDE, CHECKOUTS, LISTENER]

A, Y, AB, MN = ("bank_a",), ("bank_y",), ("bank_a", "bank_b"), ("bank_m", "bank_n")
BOTH, ONLY_DISTANCE, ONLY_SATURATED = (DISTANCE, SATURATED), (DISTANCE,), (SATURATED,)
BUT_ONE = (SEVERAL, HOT)
IN_TURN, EITHER = ("in_turn",), ("in_turn", "in_parallel")
NARAYANAS = ("narayana_files", "narayana_journal", "narayana_parallel")


def in_one_database(language: str, driver: str, label: str, resources: tuple[str, ...],
                    can_declare: bool = True, **settings: tuple[Setting, ...]) -> list[Path]:
    """`settings` has those of each workload that is on the page."""
    kinds = [("write", WRITE, label), ("read", READ, label), ("read_only", READ, f"{label}, read-only")]
    return [Path(language, driver, workload, resources, group, {"assent": text}, ("plain",),
                 settings.get(workload, ()), skipped_loads=(HOT,) if group == WRITE else BUT_ONE)
            for workload, group, text in kinds[:3 if can_declare else 2]]


def in_mariadb(workload: str, group: str) -> Path:
    rows = {"assent": "Go, MariaDB", "selects": "Go, MariaDB, `read_only_selects`"}
    return Path("go", "mysql", workload, ("bank_m",), group, rows, ("plain",), ONLY_SATURATED,
                f"mariadb_{workload}")


def by_hand(language: str, driver: str, label: str, resources: tuple[str, ...], bases: tuple[str, ...],
            settings: tuple[Setting, ...] = ()) -> Path:
    group = POSTGRESQL if resources == AB else MARIADB
    return Path(language, driver, "transfer", resources, group, {"assent": label}, bases, settings)


def wrapped(language: str, driver: str, label: str) -> list[Path]:
    return [Path(language, driver, "transfer", AB, WRAPPED, {"wrapped": label}, ("assent",), (), "wrapped"),
            Path(language, driver, "outside", A, OUTSIDE, {"wrapped": label}, ("plain",), ())]


def checkouts(language: str, driver: str, kind: str, resources: tuple[str, ...] = A) -> list[Path]:
    return [Path(language, driver, f"{kind}_{count}", resources, CHECKOUTS, {"wrapped": driver}, ("plain",), (),
                 is_large=count > 2) for count in (2, 200)]


def listener(workload: str, suffix: str) -> Path:
    rows = {"assent": "Java, Artemis"} | {variant: "*Narayana*" for variant in NARAYANAS}
    return Path("java", "postgresql", workload, (*A, "broker"), LISTENER, rows, ("plain",), (), suffix,
                is_large=workload == "large_message")


# txbench starts its own servers.
TXBENCH = [
    Path("c", "libpq", "transfer", (), POSTGRESQL,
         {"direct": "C", "logged": "C, returns when logged", "parallel": "C, parallel commit",
          "remote": "C, through agents", "plain": "*C, two plain commits*"}, ("journal",)),
    Path("c", "libpq", "transfer", (), POSTGRESQL, {"direct": "C, one coordinator"}, ("journal",),
         ONLY_DISTANCE, "one_coordinator", coordinators=1),
]

# A label in italics does not use Assent.
PATHS = sorted([
    *in_one_database("java", "postgresql", "Java", A, write=BOTH, read=ONLY_DISTANCE),
    *in_one_database("python", "psycopg", "Python, psycopg", A, write=BOTH),
    *in_one_database("node", "pg", "Node, pg", A, write=BOTH),
    *in_one_database("go", "pgxpool", "Go, pgx", A, write=BOTH),
    *in_one_database("java", "mysql", "Java, MySQL", Y, read=ONLY_DISTANCE, read_only=ONLY_DISTANCE),
    *in_one_database("python", "psycopg2", "Python, psycopg2", A),
    *in_one_database("python", "pymysql", "Python, PyMySQL", Y, can_declare=False),
    *in_one_database("node", "mysql2", "Node, mysql2", Y),
    *in_one_database("go", "pgx", "Go, pgx under database/sql", A),
    *in_one_database("go", "pq", "Go, lib/pq", A),
    *in_one_database("go", "mysql", "Go, go-sql-driver", Y),
    in_mariadb("write", WRITE),
    in_mariadb("read", READ),
    in_mariadb("read_write", READ_WRITE),
    Path("go", "pgxpool", "beside_read", AB, BESIDE_READ, {"assent": "Go, pgx"}, ("plain",), ONLY_SATURATED),
    Path("java", "postgresql", "transfer", AB, NARAYANA,
         {"assent": "Java", "logged": "Java, returns when logged", "parallel": "Java, parallel commit"},
         NARAYANAS, skipped_loads=()),
    Path("java", "postgresql", "transfer", AB, NARAYANA, {"assent": "Java, one coordinator"}, NARAYANAS,
         ONLY_DISTANCE, "one_coordinator", coordinators=1),
    Path("java", "postgresql", "transfer", AB, NARAYANA, {"atomikos": "*Atomikos*"}, NARAYANAS, (), "atomikos"),
    Path("java", "mysql", "transfer", A + Y, NARAYANA,
         {"assent": "Java, with MySQL", "atomikos": "*Atomikos, with MySQL*"}, NARAYANAS, ()),
    Path("java", "postgresql", "message", (*A, "broker"), MESSAGE, {"assent": "Java, Artemis"}, NARAYANAS,
         ONLY_DISTANCE),
    by_hand("python", "psycopg", "Python, psycopg", AB, IN_TURN, BOTH),
    by_hand("python", "psycopg-async", "Python, async psycopg", AB, EITHER),
    by_hand("python", "psycopg2", "Python, psycopg2", AB, IN_TURN),
    by_hand("python", "asyncpg", "Python, asyncpg", AB, EITHER),
    by_hand("node", "pg", "Node, pg", AB, EITHER, BOTH),
    by_hand("go", "pgxpool", "Go, pgx", AB, EITHER, BOTH),
    by_hand("go", "pgx", "Go, pgx under database/sql", AB, EITHER),
    by_hand("go", "pq", "Go, lib/pq", AB, EITHER),
    *TXBENCH,
    by_hand("python", "pymysql", "Python, PyMySQL", MN, IN_TURN),
    by_hand("python", "mysqlclient", "Python, mysqlclient", MN, IN_TURN),
    by_hand("node", "mysql2", "Node, mysql2", MN, EITHER),
    by_hand("go", "mysql", "Go, go-sql-driver", MN, EITHER, ONLY_SATURATED),
    Path("python", "psycopg", "job", (*A, "jobs"), JOB, {"assent": "Python, psycopg"}, ("push",), ()),
    Path("c", "libpq", "job", (*A, "jobs"), JOB, {"assent": "C", "outbox": "*C, outbox table*"}, ("push",),
         ONLY_DISTANCE, skipped_loads=BUT_ONE),
    Path("c", "libpq", "job", (*A, "jobs"), JOB, {"last": "C, last command"}, ("push",), (), "last_command"),
    Path("go", "pgx", "call", AB, CALL, {"assent": "Go, PostgreSQL"}, ("plain",), ONLY_DISTANCE,
         skipped_loads=BUT_ONE),
    Path("go", "mysql", "call", MN, CALL, {"assent": "Go, MariaDB"}, ("plain",), ()),
    *wrapped("node", "pg", "Node, `attach()`"),
    *wrapped("go", "pgx", "Go, `assent.Open`"),
    *checkouts("node", "pg", "checkouts"),
    *checkouts("node", "pg_hook", "checkouts"),
    *checkouts("node", "pg", "locals"),
    *checkouts("node", "mysql2", "checkouts", MN[:1]),
    *checkouts("node", "mysql2_hook", "checkouts", MN[:1]),
    *checkouts("go", "pgxpool", "checkouts"),
    *checkouts("go", "pgxpool_hook", "checkouts"),
    *checkouts("go", "pgx", "locals"),
    listener("message", "listener"),
    listener("large_message", "large_listener"),
], key=lambda path: GROUPS.index(path.group))

PATHS_BY_NAME = {path.name: path for path in PATHS}
ON_THE_PAGE = {(setting.name, path.name, str(load))
               for path in PATHS for setting in path.settings for load in path.list_loads(setting.loads)}

# The rows about lost machines. Each key is a kind of server and a fault of tests/lib/world/vanish_faults.c.
LOST_MACHINES = {
    "postgresql.database": "the first database of `host=db1,db2`, after the decision",
    "postgresql.agent": "an agent with open branches",
    "mariadb.prepared": "a program with a prepared branch in MariaDB",
    "postgresql.open": "a program with open branches",
    "postgresql.busy": "busy programs, an agent and the leader",
}
