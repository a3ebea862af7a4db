"""The application "assent.django"."""

from django.apps import AppConfig
from django.core import checks, signals

from .._integrations.django.checks import check_client, check_databases, check_deployment
from .._integrations.django.own_blocks import stay_in_front


def _follow_later_apps(**_: object) -> list[object]:
    """Get in front of their patches before a command or request, whose first block may be an old decorator."""
    stay_in_front()
    return []


class AssentConfig(AppConfig):
    name = "assent.django"
    label = "assent"

    def ready(self) -> None:
        checks.register(_follow_later_apps)
        signals.request_started.connect(_follow_later_apps)
        stay_in_front()
        checks.register(check_client, "assent")
        checks.register(check_databases, "assent")
        checks.register(check_deployment, "assent", deploy=True)
