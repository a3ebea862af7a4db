"""check.py NAME ROLE COMMAND… [-- NAME …] checks hooks and middleware. See README.md."""

import fnmatch
import importlib
import os
import sys
import traceback
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
SELECTED = os.environ.get("ASSENT_TEST") or "*"


def check_adapter(name, role, command, banks):
    """Return whether each selected check has passed."""
    protocol, side = role.split("-")
    module = importlib.import_module({"caller": "hooks", "service": "middleware", "keeper": "kept"}[side])
    checks = [check for title, check in vars(module).items() if title.startswith(("check_", f"{protocol}_"))
              and fnmatch.fnmatch(f"{name}.{title.partition('_')[2]}", SELECTED)]
    if not checks:
        return []
    kind = "mariadb" if side == "keeper" else "postgresql"
    subject, results = module.Subject(command, banks[kind], protocol), []
    for check in [*checks, module.Subject.finish]:
        try:
            subject.begin()
            check(subject)
            results.append(True)
        except Exception as error:
            place = [each for each in traceback.extract_tb(error.__traceback__) if each.name == check.__name__]
            print(f"FAIL {name}.{check.__name__.split('_', 1)[-1]}, line {place[0].lineno if place else 0}: "
                  f"{error!r}", flush=True)
            results.append(False)
    print(f"{name}: {sum(results)} of {len(results)} checks passed", flush=True)
    return results


def main(*words):
    sys.path += [str(ROOT / "tests/e2e/rules"), str(ROOT / "libtx/python")]
    from adapter import read_entries
    from banks import Banks

    banks = {kind: Banks(kind, "a") for kind in ("postgresql", "mariadb")}
    results = [result for entries in read_entries(words).values() for name, role, *command in entries
               for result in check_adapter(name, role, command, banks)]
    print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
