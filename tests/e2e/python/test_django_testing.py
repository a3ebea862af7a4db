"""Users' own tests, with assent.testing behind assent.django."""

import pathlib

import assent
import django_site
import pytest
from assent.django import atomic
from banks import python, sql, stopped
from django.db import connections
from django.test import override_settings
from django_site import ALL, add_everywhere, gains, once

site = django_site.site
SHOP = pathlib.Path(__file__).with_name("django_shop.py")


def test_djangos_runner_on_sqlite():
    with stopped("COORDINATOR"):
        assert "Ran 15 tests" in python(SHOP, "test", "__main__")


def test_only_a_deployment_check_rejects_the_testing_client():
    assert "no issues" in python(SHOP, "check")
    assert "assent.E002" in python(SHOP, "check", "--deploy", status=1)


@once
@override_settings(ASSENT={"CLIENT": "assent.testing.Client"})
def test_on_real_databases(site):
    with atomic(*ALL):
        add_everywhere(1)
    with pytest.raises(assent.RolledBack, match="bank_b.*duplicate"), atomic(*ALL):
        add_everywhere(10)
        sql(connections["bank_b"], "INSERT INTO once VALUES (1), (1)")
    assert gains() == [1, 1, 1]


@once
@override_settings(ASSENT={"CLIENT": "assent.testing.Client"})
def test_a_commit_that_fails_halfway_is_reported(site):
    with pytest.raises(assent.Hazard, match="bank_m"), atomic(*ALL):
        add_everywhere(1)
        connections["bank_m"].connection.close()
    assert gains() == [1, 1, 0]
