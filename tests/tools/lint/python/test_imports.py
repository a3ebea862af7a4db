"""The package's imports point one way, also those inside functions and those for types."""

import ast
import graphlib
import pathlib

PACKAGE = pathlib.Path(__file__).parents[4] / "libtx/python/assent"
LAYERS = "errors", "_rules", "_native", "_drivers", "_core", "_integrations"  # The public modules follow.
# What the rules may import besides. None of these does I/O.
PURE = {"collections", "contextlib", "contextvars", "dataclasses", "enum", "functools", "itertools", "re",
        "threading", "typing", "weakref"}


def name_module(path):
    return tuple(part for part in path.relative_to(PACKAGE).with_suffix("").parts if part != "__init__")


PATHS = {name_module(path): path for path in PACKAGE.rglob("*.py")}


def list_nodes(module):
    return ast.walk(ast.parse(PATHS[module].read_text()))


def find_imports(module):
    folder = PATHS[module].relative_to(PACKAGE).parts[:-1]
    for node in list_nodes(module):
        if isinstance(node, ast.ImportFrom) and node.level:
            base = (*folder[:len(folder) + 1 - node.level], *filter(None, (node.module or "").split(".")))
            yield from ((*base, alias.name) if (*base, alias.name) in PATHS else base for alias in node.names)


def find_absolute_imports(module):
    for node in list_nodes(module):
        if isinstance(node, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level:
            yield node.module.partition(".")[0]


def rank(module):
    return LAYERS.index(module[0]) if module and module[0] in LAYERS else len(LAYERS)


def test_no_folder_imports_a_higher_one():
    assert not [(module, other) for module in PATHS for other in find_imports(module)
                if rank(other) > rank(module)]
    assert not [module for module in PATHS if "assent" in find_absolute_imports(module)]


def test_there_is_no_circle():
    order = graphlib.TopologicalSorter({module: set(find_imports(module)) for module in PATHS}).static_order()
    assert set(order) == set(PATHS)


def test_the_rules_are_pure():
    assert {name for module in PATHS if module[:1] == ("_rules",)
            for name in find_absolute_imports(module)} <= PURE
