"""Reads the settings, and keeps the process's client."""

import inspect
from collections.abc import Mapping
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.db import connections
from django.dispatch import receiver
from django.utils.module_loading import import_string

from ..._core.client import Client
from ..._native.arguments import callers_argument
from ...errors import UsageError

VENDORS = "postgresql", "mysql"
USE_TESTING_CLIENT = 'ASSENT = {"CLIENT": "assent.testing.Client"}'
_OWN_KEYS = {"CALLERS", "CLIENT"}  # The others are the client's arguments.

# At most one. A dict needs no lock, which fork() could copy in its locked state.
_clients: dict[None, Client] = {}


def find_resource(alias: str) -> str:
    resource: str = connections[alias].settings_dict.get("ASSENT_RESOURCE", alias)
    return resource


def begins_branches(wrapper: Any) -> bool:
    """True if Django's own atomic() must begin a transaction of Assent. Other servers can adopt one later."""
    return bool(wrapper.settings_dict.get("ASSENT_ATOMIC")) and wrapper.vendor == "mysql"


def read_settings() -> tuple[type[Client], dict[str, Any]]:
    """Return the client's class and its arguments."""
    options = getattr(settings, "ASSENT", {})
    if not isinstance(options, Mapping):
        raise ImproperlyConfigured(f"settings.ASSENT must be a dict, not {type(options).__name__}.")
    client_class = options.get("CLIENT", Client)
    if isinstance(client_class, str):
        try:
            client_class = import_string(client_class)
        except ImportError as error:
            raise ImproperlyConfigured(f'ASSENT["CLIENT"] cannot be imported: {error}') from error
    if not (isinstance(client_class, type) and issubclass(client_class, Client)):
        raise ImproperlyConfigured(f'ASSENT["CLIENT"] is {client_class!r}. Name a subclass of assent.Client, '
                                   'such as "assent.testing.Client".')
    signatures = inspect.signature(Client), inspect.signature(client_class)
    known = _OWN_KEYS | {name.upper() for each in signatures for name, parameter in each.parameters.items()
                         if parameter.default is not parameter.empty}
    for key in options:
        if key not in known:
            raise ImproperlyConfigured(f"settings.ASSENT has the unknown key {key!r}. The keys are "
                                       f"{', '.join(sorted(known))}.")
    try:
        callers_argument(options.get("CALLERS"))
    except (UsageError, TypeError, ValueError) as error:
        raise ImproperlyConfigured(f'ASSENT["CALLERS"]: {error}') from error
    return client_class, {key.lower(): value for key, value in options.items() if key not in _OWN_KEYS}


def make_client(**replacements: Any) -> Client:
    client_class, arguments = read_settings()
    try:
        return client_class(**arguments | replacements)
    except (UsageError, TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"settings.ASSENT: {error}") from error


def get_client() -> Client:
    """Return the process's client, which `settings.ASSENT` or the environment describes. Do not close it."""
    if (client := _clients.get(None)) is None:
        new = make_client()
        if (client := _clients.setdefault(None, new)) is not new:  # Another thread was faster.
            new.close()
    return client


@receiver(setting_changed)
def _forget_client(setting: str, **_: object) -> None:
    if setting == "ASSENT" and (client := _clients.pop(None, None)):
        client.close()
