"""The system checks. They contact no server."""

import os
import re
from collections.abc import Iterator
from typing import Any

from django.conf import settings
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.urls import get_resolver

from ..._rules.facts import MAX_NAME_BYTES
from ...errors import Error
from .atomic import MIDDLEWARE, decorated_aliases
from .requests import check_middleware, find_request_aliases
from .settings import USE_TESTING_CLIENT, VENDORS, begins_branches, find_resource, make_client, read_settings

_NOWHERE = f"ipc://{os.devnull}"  # The check must contact no server.
_WITHOUT_KEYS = ("Correct settings.ASSENT or the environment. On a machine that has no key on purpose, add "
                 '"assent.E001" to SILENCED_SYSTEM_CHECKS.')
_ADDRESS_OPTIONS = "host", "hostaddr", "port", "service", "unix_socket", "read_default_file"


def _is_testing_client() -> bool:
    try:
        return any(each.__module__ == "assent.testing" for each in read_settings()[0].__mro__)
    except ImproperlyConfigured:
        return False


def _check_coordinators() -> None:
    addresses = read_settings()[1].get("coordinators") or os.environ.get("ASSENT_COORDINATORS", "")
    if not (isinstance(addresses, str) and all(re.fullmatch(r"tcp://.+:\d+|ipc://.+", each)
                                               for each in addresses.replace(",", " ").split())):
        raise ImproperlyConfigured(f"The coordinators are {addresses!r}. Write them as one string: "
                                   '"tcp://host:port,tcp://host:port".')


def check_client(**_: object) -> list[Any]:
    try:
        _check_coordinators()
        if not _is_testing_client():  # Skip the testing client, which refuses to exist outside of a test run.
            make_client(coordinators=_NOWHERE).close()
    except (ImproperlyConfigured, Error) as error:
        return [checks.Error(str(error), hint=_WITHOUT_KEYS, id="assent.E001")]
    return []


def check_deployment(**_: object) -> list[Any]:
    if not _is_testing_client():
        return []
    return [checks.Error('ASSENT["CLIENT"] is the testing client, whose commits are not atomic.',
                         hint="Set it only in the test settings.", id="assent.E002")]


def _may_share_resource(*aliases: str) -> bool:
    """True if two aliases lead to one database, and ATOMIC_REQUESTS does not put both in one block."""
    first, second = (connections[alias].settings_dict for alias in aliases)
    return (all(first[key] == second[key] for key in ("HOST", "PORT", "NAME"))
            and all(first["OPTIONS"].get(key) == second["OPTIONS"].get(key) for key in _ADDRESS_OPTIONS)
            and not (first["ATOMIC_REQUESTS"] and second["ATOMIC_REQUESTS"]))


def _find_faults(alias: str, resources: dict[str, str]) -> Iterator[tuple[int, str, str]]:
    """Yield the number, the message and the hint. `resources` collects the alias of each resource."""
    options, resource = connections[alias].settings_dict, find_resource(alias)
    if not (isinstance(resource, str) and re.fullmatch(f"[A-Za-z0-9_.-]{{1,{MAX_NAME_BYTES}}}", resource)):
        yield (5, f"has the invalid resource name {resource!r}",
               f'Set its "ASSENT_RESOURCE" to 1 to {MAX_NAME_BYTES} letters, digits, "_", "-" or ".".')
    elif (other := resources.setdefault(resource, alias)) != alias and not _may_share_resource(alias, other):
        yield (6, f'has the same resource name as "{other}", "{resource}"',
               'Set its "ASSENT_RESOURCE" to the name that the agent of its database has.')
    if connections[alias].vendor not in VENDORS and not _is_testing_client():
        yield (7, f"has the unsupported engine {options['ENGINE']}",
               f"Use PostgreSQL, MariaDB or MySQL. For tests, set {USE_TESTING_CLIENT}.")
    if (options["ATOMIC_REQUESTS"] and MIDDLEWARE not in settings.MIDDLEWARE
            and connections[alias].vendor == "mysql" and not begins_branches(connections[alias])):
        yield (8, "has ATOMIC_REQUESTS, so assent.django.atomic() refuses it in a view",
               f'Add "{MIDDLEWARE}" to MIDDLEWARE.')
    if not options["AUTOCOMMIT"]:
        yield 9, "has AUTOCOMMIT off, so assent.django.atomic() refuses it", "Remove that option."


def check_databases(**_: object) -> list[Any]:
    """Check the aliases. One that only a `with` block might name gets warnings, because that shows too late."""
    if getattr(settings, "ROOT_URLCONF", None):
        get_resolver().url_patterns  # imports the views, with their decorators
    messages = [checks.Error(f'assent.django.atomic() names the alias "{alias}", which is not in DATABASES.',
                             id="assent.E003") for alias in sorted(decorated_aliases - set(connections))]
    used = {alias for alias in connections
            if alias in decorated_aliases or "ASSENT_RESOURCE" in connections[alias].settings_dict
            or begins_branches(connections[alias])}
    if MIDDLEWARE in settings.MIDDLEWARE:
        used.update(find_request_aliases())
        try:
            check_middleware()
        except ImproperlyConfigured as error:
            messages.append(checks.Error(str(error), id="assent.E004"))
    resources: dict[str, str] = {}
    for alias in sorted(connections, key=lambda each: each in used):
        if alias in used or connections[alias].vendor in VENDORS:
            kind, letter = (checks.Error, "E") if alias in used else (checks.Warning, "W")
            messages += [kind(f'The database "{alias}" {text}.', hint=hint, id=f"assent.{letter}{number:03}")
                         for number, text, hint in _find_faults(alias, resources)]
    return messages
