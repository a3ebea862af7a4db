"""The package must not depend on the private parts of a driver or framework."""

import ast
import pathlib
import re

import pytest

PACKAGE = pathlib.Path(__file__).parents[4] / "libtx/python/assent"
TREES = {path: ast.parse(path.read_text()) for path in PACKAGE.rglob("*.py")}
PRIVATE = re.compile(r"_(?!_\w+__$)\w+")
# These are in Python's manual, and `_meta` is in Django's.
DOCUMENTED = {"_thread", "_current_frames", "_fields", "_make", "_replace", "_asdict", "_meta"}
# Django's public decorator non_atomic_requests() leaves this mark on a view, and nothing public reads it.
# If SQLAlchemy drops its flag or its pool's limit, that costs only speed.
EXCEPTIONS = {("requests.py", "_non_atomic_requests"), ("watch.py", "_has_events"),
              ("pools.py", "_max_overflow"), ("listeners.py", "_connection_record"), ("psycopg.py", "_tpc"),
              ("asyncpg.py", "_copy_out"), ("asyncpg_session.py", "_process_log_message"),
              ("psycopg_sentry.py", "_num_transactions"), ("psycopg_sentry.py", "_pool"),
              ("mariadb.py", "_execute_command"), ("mariadb.py", "_sock"), ("mariadb.py", "_result"),
              ("starlette.py", "_status_handlers"), ("starlette.py", "_exception_handlers"),
              ("database.py", "_from_testcase"), ("rq.py", "_enqueue_or_defer"),
              ("own_blocks.py", "_recreate_cm")}
MEMORY = {"from_address", "memmove", "pythonapi", "py_object"}  # ctypes' ways into an object


def find_definitions(tree):
    for node in ast.walk(tree):
        match node:
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.Name(name, ast.Store()):
                yield name
            case ast.Attribute(ast.Name("self" | "cls"), name, ast.Store()):
                yield name


OWN_NAMES = {name for tree in TREES.values() for name in find_definitions(tree)}


def find_intrusions(tree, allowed_on_others):
    """A private name must be one of the package's own."""
    fragments = {part for node in ast.walk(tree) if isinstance(node, ast.JoinedStr) for part in node.values}
    for node in set(ast.walk(tree)) - fragments:
        match node:
            case ast.Attribute(_, name) if name in MEMORY:
                yield name
            case ast.Attribute(ast.Name("self" | "cls"), name):
                yield from {name} - OWN_NAMES if PRIVATE.fullmatch(name) else ()
            case ast.Attribute(_, name) | ast.Constant(str(name)):  # The latter is for getattr() and vars().
                yield from {name} - allowed_on_others if PRIVATE.fullmatch(name) else ()
            case ast.ImportFrom(module, aliases, 0) if module.partition(".")[0] not in ("assent", "__future__"):
                yield from filter(PRIVATE.fullmatch, [*module.split("."), *(alias.name for alias in aliases)])
            case ast.Import(aliases):
                yield from (p for alias in aliases for p in alias.name.split(".")[1:] if PRIVATE.fullmatch(p))


def test_package_uses_only_public_names():
    # Links may share a name with their driver, so they may use no private name of any other object.
    found = {(path.name, name) for path, tree in TREES.items()
             for name in find_intrusions(tree, set() if path.parent.name == "_drivers" else OWN_NAMES)}
    assert not {(file, name) for file, name in found if name not in DOCUMENTED} - EXCEPTIONS


@pytest.mark.parametrize("source", [
    "conn._top_xact = None", "self._protocol.abort()", "getattr(conn, '_sock')", "import psycopg._pipeline",
    "from psycopg2 import _psycopg", "ctypes.c_void_p.from_address(id(conn) + 16)"])
def test_intrusion_is_found(source):
    assert list(find_intrusions(ast.parse(source), OWN_NAMES))
