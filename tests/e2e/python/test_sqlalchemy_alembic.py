"""Alembic's autogenerate, if it looks into all schemas."""

import types

import pytest
import sqlalchemy
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from banks import BANK_A, BANK_M
from engines import make_url
from pages import find_block


def find_dropped(connection, target_metadata, include_name=lambda *_: True, **options):
    """MySQL lists performance_schema to every user, but Alembic may not read it, with or without Assent."""
    options["include_name"] = lambda name, *rest: name != "performance_schema" and include_name(name, *rest)
    changes = compare_metadata(MigrationContext.configure(connection, opts=options), target_metadata)
    return {change[1].fullname for change in changes if change[0] == "remove_table"}


@pytest.mark.parametrize("driver, bank, table", [("postgresql+psycopg2", BANK_A, "assent.witness"),
                                                 ("mysql+pymysql", BANK_M, "assent.receipt")],
                         ids=["postgresql", "mariadb"])
def test_the_guides_line_hides_only_assents_schema(driver, bank, table):
    engine = sqlalchemy.create_engine(make_url(driver, bank), poolclass=sqlalchemy.pool.NullPool)
    metadata, options = sqlalchemy.MetaData(), {}
    with engine.connect() as connection:
        exec(find_block("Alembic"), {
            "context": types.SimpleNamespace(configure=options.update),
            "connection": connection, "target_metadata": metadata})
        everything = find_dropped(connection, metadata, include_schemas=True)
        assert {table, "accounts"} <= everything
        assert find_dropped(**options) == {name for name in everything if not name.startswith("assent.")}
