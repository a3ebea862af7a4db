"""Runs one gate within a time limit, ends every process that it leaves, and reads its result."""

import contextlib
import ctypes
import os
import re
import resource
import shutil
import signal
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from table import Gate

LOGS = Path("build/ci")
GRACE_SECONDS = 10  # between SIGTERM and SIGKILL
NEED_SECONDS = 20
SHOWN_LINES = 300
REPEATED_LINES = 20  # of each gate's failed tests, in the summary
PR_SET_CHILD_SUBREAPER = 36

COUNT = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
# A failed test, as cmocka, Node, pytest, Go and Maven print it. cmocka's reason follows in comments.
FAILED_TEST = re.compile(r"^ *(?:not ok \d+.*(?:\n# .*){0,4}|FAILED .*|--- FAIL: .*|.* <<< (?:FAILURE|ERROR)!.*"
                         r"|run-tests: .*)$", re.MULTILINE)


@dataclass
class Result:
    failure: str = ""  # the reason, or nothing if the gate has passed
    passed: int = 0
    failed: int = 0
    seconds: float = 0
    cpu_seconds: float = 0
    failed_tests: str = ""


def find_obstacle(gate: Gate) -> str:
    """Returns why this machine cannot run the gate, or nothing."""
    for command in gate.needs:
        check = subprocess.run(["timeout", "--signal=KILL", str(NEED_SECONDS), "bash", "-c", command],
                               stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                               text=True)
        if check.returncode != 0:
            return check.stdout.strip().rpartition("\n")[2] or f"`{command}` fails or hangs"
    return ""


def list_descendants() -> list[int]:
    children: dict[int, list[int]] = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            parent = int(path.read_bytes().rpartition(b")")[2].split()[1])
            children.setdefault(parent, []).append(int(path.parent.name))
    found = [os.getpid()]
    for pid in found:
        found.extend(children.get(pid, []))
    return found[1:]


def reap(until: float, pid: int | None = None) -> int | None:
    """Collects children until `pid` has ended, and returns its status. Without `pid`, waits for all of them."""
    with contextlib.suppress(ChildProcessError):
        while time.monotonic() < until:
            ended, status = os.waitpid(-1, os.WNOHANG)
            if ended == pid:
                return os.waitstatus_to_exitcode(status)
            if ended == 0:
                time.sleep(0.02)
    return None


def signal_descendants(number: int, wait_seconds: float) -> None:
    for pid in list_descendants():
        with contextlib.suppress(OSError):
            os.kill(pid, number)
    reap(time.monotonic() + wait_seconds)


def end_descendants() -> None:
    try:
        signal_descendants(signal.SIGTERM, GRACE_SECONDS)
    finally:
        # Send it twice, because a process may have forked while the first was on its way.
        signal_descendants(signal.SIGKILL, 1)
        signal_descendants(signal.SIGKILL, 1)


def run_command(command: str, log: IO[str], limit_seconds: float, environment: dict[str, str]) -> int | None:
    """Returns the exit status, or None if the limit has passed."""
    # Adopt orphans, because database servers and `timeout` leave their process group and session.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    folder = tempfile.mkdtemp(prefix="ci")  # keep it short, because the path of a socket has 107 bytes at most
    os.chmod(folder, 0o711)  # the database servers' user must be able to enter it
    try:
        child = subprocess.Popen(["bash", "-c", command], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                 env={**environment, "TMPDIR": folder})
        return reap(time.monotonic() + limit_seconds, child.pid)
    finally:
        end_descendants()
        if not environment.get("ASSENT_KEEP"):
            shutil.rmtree(folder, ignore_errors=True)


def measure_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run_gate(gate: Gate, limit_seconds: float, environment: dict[str, str]) -> Result:
    """Shows the output if the gate fails. Without a count it is one test, and a skipped test has failed."""
    began, cpu_before, path = time.monotonic(), measure_cpu_seconds(), LOGS / f"{gate.name}.log"
    LOGS.mkdir(parents=True, exist_ok=True)
    with path.open("w+", encoding="utf-8", errors="replace") as log:
        status = run_command(gate.command, log, limit_seconds, environment)
        log.seek(0)
        output = log.read()
    counts = COUNT.findall(output)
    passed, failed, skipped = (int(n or 0) for n in counts[-1]) if counts else (int(status == 0), 0, 0)
    failure = ""
    if status is None:
        failure = f"it has exceeded its limit of {limit_seconds:.0f} s"
    elif failed or skipped:
        failure = f"{failed + skipped} of its tests failed or were skipped"
    elif status != 0:
        failure = f"it has ended with status {status}"
    elif passed == 0:
        failure = "it has run no test"
    if failure:
        print(*output.splitlines()[-SHOWN_LINES:], f"The whole output is in {path}.", sep="\n")
    lines = "\n".join(FAILED_TEST.findall(output)).splitlines() if failure else []
    return Result(failure, passed, max(failed + skipped, int(bool(failure))), time.monotonic() - began,
                  measure_cpu_seconds() - cpu_before, "\n".join(line[:300] for line in lines[:REPEATED_LINES]))
