"""Programs as data, and their translation into the steps that adapters execute."""

import tomllib
from pathlib import Path

STATEMENTS = tomllib.loads((Path(__file__).parent / "statements.toml").read_text())
REMOTE, SERVICE = "r", "s"
# For each step with inner steps: their position. `together` and `apart` have a list of such lists there.
BODIES = {"transaction": 1, "inner": 1, "try": 1, "once": 1, "retry": 2, "nested": 2, "lock": 2, "call": 2}


class DoesNotApply(Exception):
    pass


def find_bodies(step):
    if step[0] in ("together", "apart"):
        return step[1]
    return [step[BODIES[step[0]]]] if step[0] in BODIES else []


def walk(steps):
    for step in steps:
        yield step
        for body in find_bodies(step):
            yield from walk(body)


def has_statement(steps, name):
    return any(step[0] in ("sql", "read") and step[2].split()[0] == f"@{name}" for step in walk(steps))


def find_text(name, database):
    """Return None if the database has no such statement."""
    entry = STATEMENTS[name]
    return entry.get("all") or entry.get("mariadb" if database == "mysql" and entry.get("mysql") else database)


def translate(steps, database, number, resources, has_agents=True):
    """`resources` maps letters to names. Without agents, a remote write becomes a command for Redis."""
    def translate_step(step):
        match step:
            case ["sql" | "read" | "alone" as verb, at, text]:
                name, *arguments = text.removeprefix("@").split()
                if not (text := find_text(name, database)):
                    raise DoesNotApply(f"{database} has no @{name}")
                if at == REMOTE and not has_agents:
                    if name != "write":
                        raise DoesNotApply("a testing client executes no remote SQL")
                    return ["remote", "jobs", "INCR"]
                text = text.format(*arguments, id=number, at=at)
                return ["remote" if at == REMOTE else verb, resources[at], text]
            case ["nested" | "call" as verb, at, body]:
                return [verb, resources[at], translate_list(body)]
            case ["lock", name, body]:
                return ["lock", f"{name}.{database}.{number}", translate_list(body)]
            case ["probe", name]:
                return ["probe", f"{name}.{database}.{number}"]
            case ["save", at, mark]:
                return ["save", resources[at], number, f"{at}:{mark}"]
            case ["together" | "apart" as verb, bodies]:
                return [verb, [translate_list(body) for body in bodies]]
            case ["fail" | "meet" | "jobs"] | ["job", _]:
                return step
            case [verb, *arguments, body] if verb in BODIES:
                return [verb, *arguments, translate_list(body)]
        raise ValueError(f"unknown step {step}")

    def translate_list(body):
        return [translate_step(step) for step in body]

    return translate_list(steps)
