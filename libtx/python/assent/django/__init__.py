"""Django's `atomic()`, across several databases.

Add "assent.django" to INSTALLED_APPS, for the system checks.
"""

from .._integrations.django import own_blocks as _own_blocks  # noqa: F401 (it installs its patches)
from .._integrations.django.atomic import atomic, commit_last
from .._integrations.django.join import JoinMiddleware
from .._integrations.django.requests import AtomicRequestsMiddleware
from .._integrations.django.settings import get_client

__all__ = ["AtomicRequestsMiddleware", "JoinMiddleware", "atomic", "commit_last", "get_client"]
