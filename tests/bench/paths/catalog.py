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
    rounds: int
    seconds: float  # of one run
    warm_up: float  # the share of a path's warm-up. Compiled code matters less at a distance.
    left_out: tuple[str, ...]  # baselines that are not the fastest here


DISTANCE = Setting("distance", 3, (ONE, SEVERAL, HOT), 5, 0.35, 0.4, ("in_turn", "narayana_journal"))
SATURATED = Setting("saturated", 1, (MANY,), 7, 0.6, 1, ("narayana_files",))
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

    @property
    def name(self) -> str:
        return f"{self.language}.{self.driver}.{self.suffix or self.workload}"

    @property
    def is_reading(self) -> bool:
        return self.workload in ("read", "read_only", "outside")

    @property
    def has_accounts(self) -> bool:
        """C's programs choose their own rows, and check them."""
        return self.language != "c"

    def list_variants(self, setting: Setting) -> list[str]:
        return [*self.rows, *([base for base in self.bases if base not in setting.left_out] or self.bases)]

    def list_loads(self, loads: tuple[Load, ...]) -> list[Load]:
        """Leave out the loads that tell nothing new."""
        if self.is_reading and ONE in loads:
            return [load for load in loads if load not in (SEVERAL, HOT)]
        return [load for load in loads if self.has_accounts or not load.is_hot]

    def count_warm_up(self) -> int:
        """Compilers go by the number of calls, so all variants get the same transactions, not the same time."""
        if self.language == "java":
            return 12000 if self.workload == "transfer" else 4000
        return 1500 if self.language == "node" else 0


WRITE = "One write : the driver's own transaction"
READ = "One read : the driver's own transaction"
NARAYANA = "Two databases : the best Narayana"
POSTGRESQL = "Two PostgreSQL : two-phase commit by hand"
MARIADB = "Two MariaDB : two-phase commit by hand"
JOB = "A row and a Redis job : commit, then push"
CALL = "A call to a service : separate commits"
WRAPPED = "A transfer through wrapped pools : Assent's own connections"
OUTSIDE = "A read outside of a transaction : a bare pool"
GROUPS = [WRITE, READ, NARAYANA, POSTGRESQL, MARIADB, JOB, CALL, WRAPPED, OUTSIDE]

A, Y, AB, MN = ("bank_a",), ("bank_y",), ("bank_a", "bank_b"), ("bank_m", "bank_n")
BOTH, ONLY_SATURATED = (DISTANCE, SATURATED), (SATURATED,)
IN_TURN, EITHER = ("in_turn",), ("in_turn", "in_parallel")
NARAYANAS = ("narayana_files", "narayana_journal", "narayana_parallel")


def in_one_database(language: str, driver: str, label: str, resources: tuple[str, ...],
                    settings: tuple[Setting, ...] = BOTH, can_declare: bool = True) -> list[Path]:
    kinds = [("write", WRITE, label), ("read", READ, label), ("read_only", READ, f"{label}, read-only")]
    return [Path(language, driver, workload, resources, group, {"assent": text}, ("plain",), settings)
            for workload, group, text in kinds[:3 if can_declare else 2]]


def by_hand(language: str, driver: str, label: str, resources: tuple[str, ...], bases: tuple[str, ...],
            settings: tuple[Setting, ...] = ONLY_SATURATED) -> Path:
    group = POSTGRESQL if resources == AB else MARIADB
    return Path(language, driver, "transfer", resources, group, {"assent": label}, bases, settings)


def wrapped(language: str, driver: str, label: str) -> list[Path]:
    return [Path(language, driver, "transfer", AB, WRAPPED, {"wrapped": label}, ("assent",), ONLY_SATURATED,
                 suffix="wrapped"),
            Path(language, driver, "outside", A, OUTSIDE, {"wrapped": label}, ("plain",), ONLY_SATURATED)]


# txbench starts its own servers.
TXBENCH = Path("c", "libpq", "transfer", (), POSTGRESQL,
               {"direct": "C", "remote": "C, through agents", "plain": "*C, two plain commits*"}, ("journal",))

# A label in italics does not use Assent.
PATHS = sorted([
    *in_one_database("java", "postgresql", "Java", A),
    *in_one_database("python", "psycopg", "Python, psycopg", A),
    *in_one_database("node", "pg", "Node, pg", A),
    *in_one_database("go", "pgxpool", "Go, pgx", A),
    *in_one_database("java", "mysql", "Java, MySQL", Y),
    *in_one_database("python", "psycopg2", "Python, psycopg2", A, settings=()),
    *in_one_database("python", "pymysql", "Python, PyMySQL", Y, settings=(), can_declare=False),
    *in_one_database("node", "mysql2", "Node, mysql2", Y, settings=()),
    *in_one_database("go", "pgx", "Go, pgx under database/sql", A, settings=()),
    *in_one_database("go", "pq", "Go, lib/pq", A, settings=()),
    *in_one_database("go", "mysql", "Go, go-sql-driver", Y, settings=()),
    Path("java", "postgresql", "transfer", AB, NARAYANA,
         {"assent": "Java, two PostgreSQL", "atomikos": "*Atomikos, two PostgreSQL*"}, NARAYANAS),
    Path("java", "mysql", "transfer", A + Y, NARAYANA,
         {"assent": "Java, with MySQL", "atomikos": "*Atomikos, with MySQL*"}, NARAYANAS),
    by_hand("python", "psycopg", "Python, psycopg", AB, IN_TURN, BOTH),
    by_hand("python", "psycopg-async", "Python, async psycopg", AB, EITHER),
    by_hand("python", "psycopg2", "Python, psycopg2", AB, IN_TURN, BOTH),
    by_hand("python", "asyncpg", "Python, asyncpg", AB, EITHER),
    by_hand("node", "pg", "Node, pg", AB, EITHER, BOTH),
    by_hand("go", "pgxpool", "Go, pgx", AB, EITHER, BOTH),
    by_hand("go", "pgx", "Go, pgx under database/sql", AB, EITHER),
    by_hand("go", "pq", "Go, lib/pq", AB, EITHER),
    TXBENCH,
    by_hand("python", "pymysql", "Python, PyMySQL", MN, IN_TURN),
    by_hand("python", "mysqlclient", "Python, mysqlclient", MN, IN_TURN),
    by_hand("node", "mysql2", "Node, mysql2", MN, EITHER),
    by_hand("go", "mysql", "Go, go-sql-driver", MN, EITHER),
    Path("python", "psycopg", "job", (*A, "jobs"), JOB, {"assent": "Python, psycopg"}, ("push",)),
    Path("c", "libpq", "job", (*A, "jobs"), JOB,
         {"assent": "C", "last": "C, last command", "outbox": "*C, outbox table*"}, ("push",)),
    Path("go", "pgx", "call", AB, CALL, {"assent": "Go, PostgreSQL"}, ("plain",)),
    Path("go", "mysql", "call", MN, CALL, {"assent": "Go, MariaDB"}, ("plain",)),
    *wrapped("node", "pg", "Node, `attach()`"),
    *wrapped("go", "pgx", "Go, `assent.Open`"),
], key=lambda path: GROUPS.index(path.group))

PATHS_BY_NAME = {path.name: path for path in PATHS}
ON_THE_PAGE = {(setting.name, path.name, str(load))
               for path in PATHS for setting in path.settings for load in path.list_loads(setting.loads)}
