"""The system checks."""

import socket

import django_site
import pytest
from assent._integrations.django import atomic as _atomic
from assent.django import atomic
from django.core.checks import run_checks
from django.db import connections
from django.test import override_settings

MIDDLEWARE = ["assent.django.AtomicRequestsMiddleware"]


def check(is_deployment=False, **settings):
    with override_settings(**settings):
        return {message.id.removeprefix("assent."): str(message)
                for message in run_checks(tags=["assent"], include_deployment_checks=is_deployment)}


@pytest.fixture(autouse=True)
def no_decorators():
    _atomic.decorated_aliases.clear()


def test_a_good_configuration_passes_without_any_server():
    with socket.create_server(("127.0.0.1", 0)) as coordinator:
        address = f"tcp://127.0.0.1:{coordinator.getsockname()[1]}"
        assert check(True, ASSENT={"COORDINATORS": address, "COMMIT_TIMEOUT_MS": 5000}) == {}
        coordinator.setblocking(False)
        with pytest.raises(BlockingIOError):
            coordinator.accept()
    assert django_site.connected() == []


@pytest.mark.parametrize("options, text", [
    ("ipc:///nonexistent", "must be a dict"),
    ({"coordinators": "ipc:///nonexistent"}, "unknown key 'coordinators'"),
    ({"COORDINATORS": "nonsense"}, "nonsense"),
    ({"COORDINATORS": ["ipc:///nonexistent"]}, "one string"),
    ({"COMMIT_TIMEOUT_MS": "5"}, "whole milliseconds"),
    ({"INSECURE": "false"}, "True or False"),
    ({"IDENTITY": "/nonexistent/key"}, "/nonexistent/key"),
    ({"KEYS": "/nonexistent/keys"}, "/nonexistent/keys"),
    ({"CLIENT": "assent.Typo"}, "cannot be imported"),
    ({"CLIENT": "assent.AsyncClient"}, "subclass of assent.Client"),
])
def test_a_wrong_option(options, text):
    assert text in check(ASSENT=options)["E001"]


@pytest.mark.parametrize("alias, key, value, expected", [
    ("default", "ASSENT_RESOURCE", "bank a", "E005"),
    ("default", "ASSENT_RESOURCE", "a" * 64, "E005"),
    ("default", "ASSENT_RESOURCE", None, "E005"),
    ("default", "ASSENT_RESOURCE", "bank_b", "E006"),
    ("bank_m", "ATOMIC_REQUESTS", True, "W008"),
    ("default", "AUTOCOMMIT", False, "E009"),
])
def test_a_wrong_database(monkeypatch, alias, key, value, expected):
    monkeypatch.setitem(connections[alias].settings_dict, key, value)
    assert list(check()) == [expected]


def test_atomic_requests_needs_no_middleware_if_a_block_can_take_over(monkeypatch):
    for alias in "default", "bank_m":
        monkeypatch.setitem(connections[alias].settings_dict, "ATOMIC_REQUESTS", True)
    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_RESOURCE", "bank_m")
    assert list(check()) == ["E008"]
    monkeypatch.setitem(connections["bank_m"].settings_dict, "ASSENT_ATOMIC", True)
    assert check() == {}


def test_two_aliases_of_one_database(monkeypatch):
    for key in "NAME", "OPTIONS", "ASSENT_RESOURCE":
        monkeypatch.setitem(connections["bank_b"].settings_dict, key, connections["default"].settings_dict[key])
    assert check() == {}
    for alias in "default", "bank_b":
        monkeypatch.setitem(connections[alias].settings_dict, "ATOMIC_REQUESTS", True)
    assert list(check(MIDDLEWARE=MIDDLEWARE)) == ["E006"]


def test_the_aliases_of_decorators(monkeypatch):
    monkeypatch.setitem(connections["bank_b"].settings_dict, "AUTOCOMMIT", False)
    atomic("bank_b", "typo")(print)
    messages = check()
    assert list(messages) == ["E003", "E009"] and '"typo"' in messages["E003"]


def test_the_middleware(monkeypatch):
    assert list(check(MIDDLEWARE=MIDDLEWARE)) == ["E004"]
    monkeypatch.setitem(connections["default"].settings_dict, "ATOMIC_REQUESTS", True)
    assert check(MIDDLEWARE=MIDDLEWARE) == {}
