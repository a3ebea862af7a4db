"""Runs commands, and waits for conditions."""

import json
import subprocess
import time

PATIENCE_S = 600


def run(*command, text="", check=True, status=0, **options):
    """Return the command's standard output. `text` is its input, and `status` the expected exit status."""
    done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=3 * PATIENCE_S,
                          **options)
    if check and done.returncode != status:
        shown = " ".join(map(str, command))
        raise AssertionError(f"{shown}: exit status {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def eventually(check, *arguments, interval_s=0.5):
    """Repeat a function until no assertion and no command fails in it, and return its result."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            return check(*arguments)
        except AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(interval_s)


def kubectl(*arguments, **options):
    return run("kubectl", *arguments, **options)


def create(*objects):
    """Each object is its kind, its name and its specification."""
    items = [{"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
             for kind, name, spec in objects]
    kubectl("create", "-f-", text=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def get(kind, selector=""):
    """Return the objects with these labels, by name."""
    items = json.loads(kubectl("get", kind, "-ojson", f"--selector={selector}"))["items"]
    return {item["metadata"]["name"]: item for item in items}
