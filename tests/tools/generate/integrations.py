#!/usr/bin/python3
"""integrations.py [--check] writes the table of libraries in docs/reference/guarantees.md.

The versions come from facts.toml and from the files that pin the tests' dependencies. A library counts as
private if PRIVATE-NAMES.md has a row for it. With --check it writes nothing, and fails if the page is out of
date. Run it in the repository's root.
"""

import re
import sys
import tomllib
from pathlib import Path

PAGE = Path("docs/reference/guarantees.md")
PRIVATE_NAMES = Path("libtx/PRIVATE-NAMES.md")
FACTS = tomllib.loads(Path("libtx/shared/facts.toml").read_text("utf-8"))["libraries"]

PIP = "tests/e2e/python/requirements.txt"
NPM = "tests/e2e/node/libraries/package.json"
GO = "tests/e2e/go/libraries/go.mod"
SQLC = "tests/e2e/go/libraries/orms/sqlc/mysql/db.go"
MAVEN = "tests/e2e/java/pom.xml"

# The manual's names for the libraries of facts.toml, if they differ. Entries with one name are merged.
NAMES = {
    "celery": "Celery", "django": "Django", "pymysql": "PyMySQL", "python": "Python", "redis": "redis-py",
    "rq": "RQ", "sqlalchemy": "SQLAlchemy", "starlette": "Starlette",
    "@prisma/client": "Prisma", "@prisma/orm-postgres": "Prisma", "bullmq": "BullMQ", "drizzle-orm": "Drizzle",
    "express": "Express", "knex": "Knex", "kysely": "Kysely", "sequelize": "Sequelize", "typeorm": "TypeORM",
    "github.com/hibiken/asynq": "asynq", "github.com/jackc/pgx/v4": "pgx", "github.com/jackc/pgx/v5": "pgx",
    "hibernate-core": "Hibernate", "mariadb-java-client": "MariaDB's driver",
    "mysql-connector-j": "Connector/J", "postgresql": "pgjdbc",
}
# The other libraries: the text that precedes the version, and the files that have it.
PINS: dict[str, dict[str, tuple[str, ...]]] = {
    "Python": {"grpcio": ("grpcio==", PIP)},
    "Node": {"Fastify": ('"fastify": "', NPM)},
    "Go": {
        "bun": ("uptrace/bun v", GO),
        "ent": ("entgo.io/ent v", GO),
        "go-sql-driver": ("go-sql-driver/mysql v", GO),
        "GORM": ("gorm.io/gorm v", GO),
        "gRPC": ("google.golang.org/grpc v", GO),
        "lib/pq": ("lib/pq v", GO),
        "sqlc": ("sqlc v", SQLC),
        "sqlx": ("jmoiron/sqlx v", GO),
    },
    "Java": {
        "jOOQ": ("<jooq.version>", MAVEN),
        "Spring Boot": ("<spring-boot.version>", MAVEN),
    },
}


def read_pins(prefix: str, *files: str) -> list[str]:
    text = "".join(Path(file).read_text("utf-8") for file in files)
    versions = re.findall(prefix + r"(\d+\.\d+)", text)
    if not versions:
        sys.exit(f"integrations.py: no version follows {prefix} in {', '.join(files)}. Correct PINS.")
    return versions


def find_versions(language: str) -> dict[str, list[str]]:
    versions = {name: read_pins(*pin) for name, pin in PINS[language].items()}
    for key, entry in FACTS[language.lower()].items():
        versions.setdefault(NAMES.get(key, key), []).extend(entry["tested"])
    return versions


def find_private_users(language: str) -> set[str]:
    """Return the words in the first column of the language's table."""
    section = PRIVATE_NAMES.read_text("utf-8").split(f"\n## {language}\n")[1].split("\n## ")[0]
    cells = re.findall(r"^\| ([^|]+)", section, re.MULTILINE)
    return set(" ".join(cells).replace(",", " ").split())


def describe(name: str, versions: list[str]) -> str:
    ordered = sorted(versions, key=lambda version: [int(part) for part in version.split(".")])
    oldest, newest = ordered[0], ordered[-1]
    return f"{name} {oldest}" if oldest == newest else f"{name} {oldest}–{newest}"


def make_row(language: str) -> str:
    versions = find_versions(language)
    private_users = find_private_users(language)
    public: list[str] = []
    private: list[str] = []
    for name in sorted(versions, key=str.lower):
        column = private if name.split()[0] in private_users else public
        column.append(describe(name, versions[name]))
    return f"| {language} | {', '.join(public) or 'none'} | {', '.join(private)} |\n"


def main() -> int:
    table = "| | on public hooks | on private names or patches |\n|---|---|---|\n"
    table += "".join(map(make_row, PINS))
    old = PAGE.read_text("utf-8")
    before, marker, rest = old.partition("<!-- make generate: integrations -->\n")
    new = before + marker + table + rest[rest.index("<!-- end -->"):]
    if new == old:
        return 0
    if "--check" in sys.argv[1:]:
        print(f"{PAGE} is out of date: run make generate")
        return 1
    PAGE.write_text(new, "utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
