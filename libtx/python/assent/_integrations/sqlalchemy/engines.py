"""The resource names of engines."""

from collections.abc import Mapping
from typing import Any

from sqlalchemy.engine import Engine

from ..._rules.runs import find_source


def read_engines(engines: Mapping[Any, Any]) -> dict[str, Engine]:
    """A test's fixture may give connections, which stand for their engines."""
    named = {}
    for resource, given in engines.items():
        engine = getattr(given, "sync_engine", None) or getattr(given, "engine", None)
        if not isinstance(engine, Engine):
            raise TypeError(f"{resource}: expected an engine, not {type(given).__name__}. `engines` maps "
                            "resource names to engines")
        if resource is not None:
            named[resource] = engine
            find_source(engine.dialect).is_given = True  # The engine's copies share it.
    return named


def find_resource(engines: Mapping[str, Engine], engine: Engine) -> str | None:
    """Copies from execution_options() share their engine's pool, even after dispose() has replaced it."""
    names = ([name for name, named in engines.items() if named is engine]
             or [name for name, named in engines.items() if named.pool is engine.pool])
    return names[-1] if names else None
