"""Gives each framework and queue the four checks that all languages share, beside servers of their own."""

import itertools
import sys

from banks import run
from integrations_adapter import FRAMEWORKS, QUEUES

# parts.sh would make the servers' templates again.
SCRIPT = 'own=$ASSENT_TEMPLATES && . tests/e2e/stage/parts.sh && ASSENT_TEMPLATES=$own check_integrations "$@"'


def test_every_integration_passes_the_four_checks():
    entries = list(itertools.product([*FRAMEWORKS, *QUEUES], ["postgresql", "mariadb"]))
    words = [word for name, kind in entries for word in (
        "--", f"python-{name}_{kind}", kind, sys.executable, "tests/e2e/python/integrations_adapter.py", name)]
    assert f"{4 * len(entries)} passed, 0 failed" in run("bash", "-c", SCRIPT, "bash", *words[1:])
