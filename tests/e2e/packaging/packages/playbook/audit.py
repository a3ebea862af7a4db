#!/usr/bin/python3
"""audit.py FOLDER judges the files that the script `release` has left there, and prints a report."""
import itertools
import json
import os
import statistics
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path

# The lists below identify an alert by its name, followed by these labels.
ALERT_LABELS = ["agent", "instance", "node", "resource"]

# These must fire in their phase.
REQUIRED_ALERTS = {
    "one_lost": [
        "AssentNodeDown node=1",
        *(f"AssentScrapeFails instance=m1:{port}" for port in (7480, 7580)),
    ],
    "two_lost": [
        "AssentNoLeader",
        *(f"AssentScrapeFails instance={machine}:{port}" for machine in ("m2", "m3") for port in (7480, 7580)),
    ],
}

# These are true as well, but do not fire in every run. Any other alert is false.
POSSIBLE_ALERTS = {
    "upgrade": ["AssentNoLeader"],  # All daemons stop while apt installs.
    # If m1 was the leader, the next leader has never heard of its agent.
    "one_lost": [f"AssentAgentFailed agent=agent1 resource={resource}" for resource in ("bank_a", "bank_b")],
    "restore": [
        *REQUIRED_ALERTS["two_lost"],
        "AssentScrapeFails instance=m1:7480",  # The playbook stops the survivor's node until all is resolved.
        # The branches have been prepared since the loss.
        *(f"AssentBranchInDoubt resource={resource}" for resource in ("bank_a", "bank_b", "broker")),
        "AssentHeuristicOutcome",  # Each decision of the operator counts as one, until `txadmin forget`.
    ],
}

STEADY_PHASES = ["upgraded", "replaced", "restored"]
PROGRAMS = ["teller", "shop"]
DAEMONS = [f"{machine}/{daemon}" for machine in ("m1", "m2", "m3") for daemon in ("txcoordd", "txagentd")]

# The figures of a sample, and by how much each may rise.
ALLOWED_GROWTH = {"memory_kb": 2048, "descriptors": 4, "threads": 2, "heap_kb": 1024}
# By how much each metric of a node's ledger may rise. The ledger must not grow with the number of commits.
ALLOWED_LEDGER_GROWTH = {"assent_recorded_decisions": 20, "assent_snapshot_size_bytes": 8192}


def read_lines(name: str) -> list[list[str]]:
    return [line.split() for line in Path(name).read_text().splitlines()]


def read_book(name: str) -> Counter[str]:
    return Counter(words[0] for words in read_lines(f"books/{name}"))


def complain(text: str, rows: Counter[str] | set[str]) -> Iterator[str]:
    if rows:
        yield f"{len(rows)} {text}, such as {min(rows)}"


def compare_books(names: str, first: Counter[str], second: Counter[str]) -> Iterator[str]:
    yield from complain(f"rows differ between {names}", (first - second) + (second - first))


def compare_outcomes(kind: str, name: str) -> Iterator[str]:
    """A row of the listener can have several attempts, because the broker delivers its message again."""
    book = read_book(name)
    outcomes: dict[str, Counter[str]] = defaultdict(Counter)
    for line_kind, row, outcome in read_lines("outcomes"):
        if line_kind == kind:
            outcomes[outcome][row] += 1
    committed, rolled_back, unknown = outcomes["committed"], outcomes["rolled_back"], outcomes["unknown"]
    print(f"{kind}: {committed.total()} committed, {rolled_back.total()} rolled back,",
          f"{unknown.total()} unknown; {book.total()} rows in {name}")
    if not committed:
        yield f"no {kind} has committed"
    yield from complain(f"rows are duplicates in {name}", book - Counter(set(book)))
    yield from complain(f"commits are missing in {name}", committed - book)
    yield from complain(f"rows in {name} were reported as rolled back, or never", book - committed - unknown)


def check_books() -> Iterator[str]:
    yield from compare_outcomes("transfer", "debits")
    yield from compare_outcomes("place", "placed")
    yield from compare_outcomes("accept", "accepted")
    orders, shipping, accepted = read_book("orders"), read_book("shipping"), read_book("accepted")
    print(f"messages: {orders.total()} in orders, {shipping.total()} in shipping")
    yield from compare_books("debits and credits", read_book("debits"), read_book("credits"))
    yield from compare_books("placed and accepted plus orders", read_book("placed"), accepted + orders)
    yield from compare_books("accepted and shipping", accepted, shipping)


def compare_samples(title: str, early: list[list[int]], late: list[list[int]],
                    limits: dict[str, int] = ALLOWED_GROWTH) -> Iterator[str]:
    figures = []
    for (figure, allowed), *columns in zip(limits.items(), zip(*early), zip(*late)):
        before, after = map(statistics.median_low, columns)
        figures.append(f"{figure} {before} -> {after}")
        if after - before > allowed:
            yield f"{title} has grown: {figures[-1]}"
    print(f"{title}: {', '.join(figures)}")


def check_growth() -> Iterator[str]:
    """Compares each process within each phase. Only the programs live through all three phases."""
    samples: dict[tuple[str, str], list[list[int]]] = defaultdict(list)
    for phase, name, *figures in read_lines("samples"):
        samples[phase, name].append([int(figure) for figure in figures])
    late = {}
    for phase, name in itertools.product(STEADY_PHASES, DAEMONS + PROGRAMS):
        rows = [row[1:] for row in samples[phase, name]]
        if len(rows) < 2:
            yield f"{name} has too few samples in the phase {phase}"
            return
        if len({row[0] for row in samples[phase, name]}) > 1:
            yield f"{name} has restarted in the phase {phase}"
        quarter = max(len(rows) // 4, 1)
        late[phase, name] = rows[-quarter:]
        # Skip the first quarter, in which the process still warms up.
        yield from compare_samples(f"{name} in {phase}", rows[quarter:2 * quarter], rows[-quarter:])
    for name in PROGRAMS:
        yield from compare_samples(f"{name} over all phases", late["upgraded", name], late["restored", name])


def read_phases() -> list[tuple[str, int]]:
    return [(phase, int(start)) for phase, start in read_lines("phases")]


def check_ledgers() -> Iterator[str]:
    """Compares the halves of the last steady phase, which is the longest."""
    starts = dict(read_phases())
    all_series = json.loads(Path("ledger.json").read_text())["data"]["result"]
    if len(all_series) != 3 * len(ALLOWED_LEDGER_GROWTH):
        yield f"Prometheus has {len(all_series)} series about the three ledgers"
    for series in all_series:
        figure, node = series["metric"]["__name__"], series["metric"]["instance"]
        rows = [[int(value)] for at, value in series["values"] if starts["restored"] <= at < starts["end"]]
        if half := len(rows) // 2:
            limits = {figure: ALLOWED_LEDGER_GROWTH[figure]}
            yield from compare_samples(f"{node} in restored", rows[:half], rows[half:], limits)
        else:
            yield f"{node} has too few samples of {figure}"


def read_alerts() -> dict[str, list[float]]:
    """Returns the times at which each alert was firing."""
    times = defaultdict(list)
    for series in json.loads(Path("alerts.json").read_text())["data"]["result"]:
        labels = series["metric"]
        words = [f"{name}={labels[name]}" for name in ALERT_LABELS if name in labels]
        times[" ".join([labels["alertname"], *words])] += [at for at, _ in series["values"]]
    return times


def check_alerts() -> Iterator[str]:
    phases = read_phases()
    alerts = read_alerts()
    for (phase, start), (_, end) in itertools.pairwise(phases):
        print(f"{phase}: {end - start} s")
        fired = set()
        for alert, times in sorted(alerts.items()):
            if seconds := [round(at - start) for at in times if start <= at < end]:
                print(f"  {alert}, from {min(seconds)} to {max(seconds)} s")
                fired.add(alert)
        required = set(REQUIRED_ALERTS.get(phase, []))
        for alert in sorted(required - fired):
            yield f"{alert} has not fired in the phase {phase}"
        for alert in sorted(fired - required - set(POSSIBLE_ALERTS.get(phase, []))):
            yield f"{alert} has fired in the phase {phase}"
    print(f"all phases: {phases[-1][1] - phases[0][1]} s")


def main() -> None:
    os.chdir(sys.argv[1])
    faults = [*check_books(), *check_growth(), *check_ledgers(), *check_alerts()]
    for fault in faults:
        print("FAULT:", fault)
    sys.exit(1 if faults else 0)


main()
