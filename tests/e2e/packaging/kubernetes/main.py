"""main.py DIR [TEST…] runs the tests of steps.py inside the cluster. DIR has the images, and gets the logs."""

import pathlib
import sys
import time
import traceback

import steps
from commands import get, kubectl
from stage import Stage

TESTS = {name.removeprefix("test_"): test for name, test in vars(steps).items() if name.startswith("test_")}
ALWAYS = "install", "add_mariadb"


def print_evidence(stage):
    print(kubectl("get", "pods,pvc,jobs", "-owide", check=False))
    print(*kubectl("get", "events", "--sort-by=.lastTimestamp", check=False).splitlines()[-60:], sep="\n")
    for pod in get("pods"):
        for title, options in ("the previous log", ["--previous"]), ("the log", []):
            if log := kubectl("logs", pod, "--tail=40", *options, check=False):
                print(f"--- {title} of {pod}\n{log}", end="")
    print("--- the diary's end", *stage.diary.entries()[-10:], sep="\n")


def passes(name, stage):
    start = time.monotonic()
    try:
        TESTS[name](stage)
        stage.settle()
    except Exception:
        failure = traceback.format_exc()
        try:
            print_evidence(stage)
        except Exception as error:
            print(f"cannot ask the cluster: {error}")
        print(f"{failure}FAILED  {name}")
        return False
    print(f"ok      {name} ({time.monotonic() - start:.0f} s)", *stage.notes, sep="\n          ")
    stage.notes.clear()
    return True


def main(build, *selected):
    if unknown := set(selected) - set(TESTS):
        sys.exit(f"unknown tests: {' '.join(unknown)}. Choose among: {' '.join(TESTS)}")
    names = [name for name in TESTS if not selected or name in (*ALWAYS, *selected)]
    stage = Stage(pathlib.Path(build).resolve())
    passed = 0
    while passed < len(names) and passes(names[passed], stage):
        passed += 1
    for name in names[passed + 1:]:
        print(f"FAILED  {name}: not run, as it builds on the tests before it")
    print(f"{len(stage.diary.commit_times(''))} transfers committed. The servers' logs are in {build}/log.")
    print(f"{passed} passed, {len(names) - passed} failed")
    return passed < len(names)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
