"""A Django site in one file. It moves money from an account in one PostgreSQL database to one in another.

Start `txadmin dev` (docs/guide/development.md). Then, in another terminal:

    pip install django gunicorn psycopg2-binary
    eval "$(txadmin dev --env)"
    export BANK_A=$BANK_A_URL BANK_B=$BANK_B_URL
    gunicorn --pythonpath /usr/local/share/assent/examples/django --preload --workers 2 bank_site

    curl -X POST localhost:8000/transfer/10
    {"moved": 10}
"""

import os
import secrets
from urllib.parse import unquote, urlsplit

import assent
from assent.django import atomic
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import IntegrityError, models
from django.http import HttpRequest, JsonResponse
from django.urls import re_path
from django.views.decorators.http import require_POST

# settings.py


def database(resource: str) -> dict[str, object]:
    url = urlsplit(os.environ[resource.upper()])
    return {"ENGINE": "django.db.backends.postgresql", "HOST": url.hostname, "PORT": url.port,
            "NAME": url.path[1:], "USER": url.username, "PASSWORD": unquote(url.password or ""),
            "CONN_MAX_AGE": 60, "ASSENT_RESOURCE": resource}


settings.configure(
    SECRET_KEY=secrets.token_hex(), ALLOWED_HOSTS=["localhost"], ROOT_URLCONF=__name__,
    INSTALLED_APPS=["assent.django"],
    DATABASES={"default": database("bank_a"), "bank_b": database("bank_b")},
    # Shorten the wait for a commit's outcome.
    ASSENT={"COMMIT_TIMEOUT_MS": 5000})
application = get_wsgi_application()

# models.py


class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    balance = models.BigIntegerField()

    class Meta:
        app_label = "bank"
        db_table = "accounts"

# views.py


def add(alias: str, amount: int) -> None:
    count = Account.objects.using(alias).filter(id=1).update(balance=models.F("balance") + amount)
    if count != 1:
        raise Account.DoesNotExist


@assent.retry(attempts=3)
def move(amount: int) -> None:
    with atomic("default", "bank_b"):
        add("default", -amount)
        add("bank_b", amount)


@require_POST
def transfer(request: HttpRequest, amount: str) -> JsonResponse:
    try:
        move(int(amount))
    except Account.DoesNotExist:
        return JsonResponse({"error": "no such account"}, status=404)
    except IntegrityError:
        return JsonResponse({"error": "not enough money"}, status=409)
    except assent.InDoubt as error:  # It may still commit, so the caller must not send it again.
        return JsonResponse({"pending": error.transaction_id}, status=202)
    except assent.Error as error:
        if error.retryable:
            return JsonResponse({"error": "nothing was moved; try again"}, status=503)
        if isinstance(error, assent.RolledBack):
            return JsonResponse({"error": "a bank has refused; nothing was moved"}, status=409)
        raise
    return JsonResponse({"moved": int(amount)})


urlpatterns = [re_path(r"^transfer/([1-9][0-9]{0,8})$", transfer)]
