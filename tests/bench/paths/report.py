"""Computes the ratios from the records, and turns them into Markdown tables and a plot."""

import collections
import dataclasses
import itertools
import math
import pathlib
import re
import statistics
import subprocess
import textwrap
from collections.abc import Callable

from catalog import (DISTANCE, HOT, LOST_MACHINES, MANY, ONE, PATHS, PATHS_BY_NAME, ROUNDS, SATURATED,
                     SETTINGS, SEVERAL, Load, Path, Setting)
from results import Record

RATE = "transactions_per_second"
FIGURES = [RATE, "p50_ms", "p99_ms", "forced_writes"]
CPU_KINDS = ["application", "databases", "coordinators", "agents"]
# The README's rows: a path, the transaction, the alternative, and its variant if that is not the baseline.
SUMMARY = [
    ("c.libpq.transfer", "writes in two databases, C", "two plain commits, **not atomic**", "plain"),
    ("c.libpq.transfer", "writes in two databases, C", "hand-written two-phase commit", None),
    ("java.postgresql.transfer", "writes in two databases, Java", "Narayana, a JTA manager, tuned", None),
    ("java.postgresql.write", "a write in one database, Java", "an ordinary transaction", None),
]
STEPS = {"work": "`BEGIN` and `UPDATE` in each database, ms", "prepare": "`PREPARE TRANSACTION` in both, ms",
         "decide": "the decision, ms", "commit": "`COMMIT PREPARED` in both, ms"}
COUNTS = {"client_messages": "messages to and from the coordinator",
          "forced_writes": "forced writes at the coordinator",
          "database_syncs": "forced writes in the databases"}
MOST_SPREAD = 1.2  # Delays set one client's rate at a distance, so its quartiles differ by a smaller factor.


def format_wait(ms: float) -> str:
    return f"{ms / 1000:.{2 if ms < 1000 else 1}f} s"


def format_bounded_wait(record: Record, settings: str,
                        choose: Callable[[list[float]], float] = statistics.median_high) -> str:
    ms = choose([math.inf if wait is None else wait for wait in record["waits_ms"][settings]])
    return f"over {record['bound_ms'] // 1000} s" if ms == math.inf else format_wait(ms)


def make_table(heading: list[str], rows: list[list[str]], n_labels: int = 1) -> str:
    first, *others = (f"| {' | '.join(row + [''] * (len(heading) - len(row)))} |" for row in [heading, *rows])
    return "\n".join([first, "|" + "---|" * n_labels + "--:|" * (len(heading) - n_labels), *others])


@dataclasses.dataclass
class Cell:
    """The rounds of one path under one load. Each has the figures of every variant."""

    path: Path
    rounds: list[dict[str, Record]]

    def list_ratios(self, variant: str, base: str) -> list[float]:
        """Compare within each round, because a disturbance affects both alike."""
        return [each[variant][RATE] / each[base][RATE] for each in self.rounds]

    def compare(self, variant: str, base: str) -> float:
        return statistics.median(self.list_ratios(variant, base))

    @property
    def base(self) -> str:
        """The baseline that makes the first row's ratio lowest."""
        return min((base for base in self.path.bases if base in self.rounds[0]),
                   key=lambda base: self.compare(next(iter(self.path.rows)), base))

    def format_ratio(self, variant: str) -> str:
        return f"{self.compare(variant, self.base):.2f}"

    def format_spread(self, variant: str, base: str) -> str:
        """Return half the distance between the quartiles of the rounds' ratios."""
        if len(self.rounds) < 2:
            return ""
        low, _, high = statistics.quantiles(self.list_ratios(variant, base), method="inclusive")
        return f"±{(high - low) / 2:.2f}"

    def describe_disturbance(self) -> str:
        """Return "" if the rounds of each variant agree."""
        if len(self.rounds) < ROUNDS:
            return f"{self.path.name}: it has only {len(self.rounds)} of {ROUNDS} rounds."
        for variant in self.rounds[0]:
            rates = sorted(each[variant][RATE] for each in self.rounds)
            n_outliers = len(rates) // 4  # at each end
            if rates[-1 - n_outliers] > MOST_SPREAD * rates[n_outliers]:
                return f"{self.path.name}: the rounds of {variant} span {rates[0]:.0f} to {rates[-1]:.0f} tx/s."
        return ""

    def format(self, variant: str, key: str) -> str:
        if key not in self.rounds[0][variant]:
            return ""
        return f"{statistics.median(each[variant][key] for each in self.rounds):.{0 if key == RATE else 1}f}"

    def format_cpu_us(self, variant: str, kinds: list[str]) -> str:
        sums = (sum(each[variant]["cpu_ms"][kind] for kind in kinds) for each in self.rounds)
        return f"{1000 * statistics.median(sums):.0f}"


class Report:
    def __init__(self, records: list[Record]) -> None:
        self.records = records
        rounds = collections.defaultdict(list)
        for record in records:
            if "variants" in record and record["path"] in PATHS_BY_NAME:
                rounds[record["part"], record["path"], record["load"]].append(record["variants"])
        self.cells = {key: Cell(PATHS_BY_NAME[key[1]], each) for key, each in rounds.items()}

    def find_cell(self, setting: Setting, path: Path, load: Load) -> Cell | None:
        return self.cells.get((setting.name, path.name, str(load)))

    def find_ratio(self, setting: Setting, path: Path, variant: str, load: Load) -> str:
        cell = self.find_cell(setting, path, load)
        return cell.format_ratio(variant) if cell and variant in cell.rounds[0] else ""

    def find_disturbed(self) -> dict[tuple[str, str, str], str]:
        return {key: text for key, cell in self.cells.items()
                if (key[0], key[2]) == (DISTANCE.name, str(ONE)) and (text := cell.describe_disturbance())}

    def list_records(self, part: str) -> dict[str, Record]:
        return {record["path"]: record for record in self.records if record["part"] == part}

    def tabulate(self, name: str) -> str:
        """`name` is that in a page's marker."""
        return str(getattr(self, f"tabulate_{name}")())

    def tabulate_setting(self, setting: Setting, heading: list[str]) -> str:
        rows = []
        listed = [path for path in PATHS if setting in path.settings]
        for group, paths in itertools.groupby(listed, lambda path: path.group):
            rows.append([f"**{group.replace(' : ', '**, compared with **')}**"])
            rows += [[label, *(text for load in setting.loads
                               for text in self.format_load(setting, path, variant, load))]
                     for path in paths for variant, label in path.list_rows(setting).items()]
        return make_table(["workload", *heading], rows)

    def format_load(self, setting: Setting, path: Path, variant: str, load: Load) -> list[str]:
        if not (cell := self.find_cell(setting, path, load)) or variant not in cell.rounds[0]:
            return [""] * 3
        texts = [f"**{cell.format_ratio(variant)}** {cell.format_spread(variant, cell.base)}",
                 cell.format(variant, RATE),
                 f"{cell.format(variant, 'p50_ms')} : {cell.format(cell.base, 'p50_ms')}"]
        if setting == SATURATED:
            texts.append(" : ".join(cell.format_cpu_us(each, CPU_KINDS) for each in (variant, cell.base)))
        return texts

    def tabulate_distance(self) -> str:
        return self.tabulate_setting(DISTANCE, [
            text for load in ("1 client", f"{SEVERAL.clients} clients", f"{HOT.clients} clients, one row")
            for text in (load, "tx/s", "ms")])

    def tabulate_saturated(self) -> str:
        return self.tabulate_setting(SATURATED,
                                     [f"{MANY.clients} clients", "tx/s", "ms", "CPU time, µs"])

    def find_summary_cells(self, name: str) -> tuple[Cell, Cell]:
        return self.cells[DISTANCE.name, name, str(ONE)], self.cells[SATURATED.name, name, str(MANY)]

    def tabulate_tails(self) -> str:
        rows = [[transaction, alternative,
                 *(" : ".join(cell.format(variant, "p99_ms")
                              for variant in (next(iter(cell.path.rows)), other or cell.base))
                   for cell in self.find_summary_cells(name))]
                for name, transaction, alternative, other in SUMMARY]
        return make_table(["transaction", "alternative", "one client, ms", "saturated, ms"], rows, 2)

    def tabulate_worst(self) -> str:
        """Return the README's sentence on the lowest ratio of the page."""
        key, cell, variant = min(((key, cell, variant) for key, cell in self.cells.items()
                                  for variant in cell.path.list_rows(SETTINGS[key[0]])),
                                 key=lambda row: row[1].compare(row[2], row[1].base))
        workload, baseline = cell.path.group.split(" : ")
        text = (f"**The worst case in Speed is {workload[0].lower()}{workload[1:]} "
                f"({cell.path.rows[variant]}), with a ratio of {cell.format_ratio(variant)}** to {baseline}, "
                + ("saturated." if key[0] == SATURATED.name else "with a data centre's delays."))
        if "selects" in cell.path.rows:
            text += (" With [`read_only_selects`](docs/operations/mysql-and-mariadb.md#cheaper-reads), "
                     f"it is {cell.format_ratio('selects')}.")
        return textwrap.fill(text, 120, break_on_hyphens=False)

    def tabulate_summary(self) -> str:
        rows = []
        for name, transaction, alternative, other in SUMMARY:
            one, many = self.find_summary_cells(name)
            ours = next(iter(one.path.rows))
            rows.append([transaction, alternative, f"{one.format(ours, 'p50_ms')} ms",
                         f"{one.format(other or one.base, 'p50_ms')} ms",
                         *(f"{cell.compare(ours, other or cell.base):.2f}" for cell in (one, many))])
        return make_table(["transaction", "alternative", "Assent", "the alternative", "ratio, one client",
                           "ratio, saturated"], rows, 2)

    def tabulate_settings(self) -> str:
        rows = []
        for setting in SETTINGS.values():
            probes = [each for each in self.records if (each["part"], each["path"]) == (setting.name, "probe")]
            if probes:
                rows.append([setting.name, *(f"{statistics.median(probe[key] for probe in probes):.2f}"
                                             for key in ("round_trip_ms", "forced_write_ms")),
                             str(setting.coordinators)])
        return make_table(["setting", "round trip, ms", "forced write, ms", "coordinators"], rows)

    def tabulate_versions(self) -> str:
        texts = {record["path"]: record["versions"] for record in self.records if "versions" in record}
        return "; ".join(texts[key] for key in sorted(texts, key=lambda key: (key != "machine", key))) + "."

    def tabulate_profile(self) -> str:
        modes = dict(sorted(self.list_records("profile").items(), key=lambda item: item[0] != "floor"))
        rows = [[label, *(f"{mode['steps_p50_ms'][step]:.2f}" for mode in modes.values())]
                for step, label in STEPS.items()]
        rows.append(["**total, ms**", *(f"{mode['p50_ms']:.2f}" for mode in modes.values())])
        rows += [[label, *(str(round(mode[key])) for mode in modes.values())] for key, label in COUNTS.items()]
        return make_table(["one client, one coordinator", *(f"`{mode}`" for mode in modes)], rows)

    def tabulate_failover(self) -> str:
        faults = sorted(self.list_records("failover").values(), key=lambda fault: int(fault["row"]))
        return make_table(["fault", "median wait", "longest wait", "rounds"],
                          [[fault["text"], *(format_wait(fault["wait_ms"][key]) for key in ("median", "max")),
                            str(fault["rounds"])] for fault in faults])

    def tabulate_machines(self) -> str:
        records = self.list_records("machines")
        rows = [[text, format_bounded_wait(record, "installed"), format_bounded_wait(record, "recipe"),
                 format_bounded_wait(record, "recipe", max), str(len(record["waits_ms"]["recipe"]))]
                for name, text in LOST_MACHINES.items() if (record := records.get(name))]
        return make_table(["the lost machine has", "median wait", "with the recipe", "longest with it",
                           "rounds"], rows)

    def tabulate_recovery(self) -> str:
        return make_table(["branches in doubt", "connections", "agent, s", "floor, s", "rate : floor"],
                          [[f"{row['branches']:,}", str(row["connections"]),
                            *(f"{row[key]:.2f}" for key in ("agent_seconds", "floor_seconds", "rate_to_floor"))]
                           for row in self.list_records("recovery").values()])

    def describe(self) -> str:
        """Return all figures of a run, with those of the baselines."""
        lines = [["setting", "path", "load", "variant", "ratio", "spread", "tx/s", "p50 ms", "p99 ms",
                  "forced writes", *(f"{kind} µs" for kind in CPU_KINDS)]]
        for key, cell in self.cells.items():
            lines += [[*key, variant, cell.format_ratio(variant), cell.format_spread(variant, cell.base),
                       *(cell.format(variant, figure) for figure in FIGURES),
                       *(cell.format_cpu_us(variant, [kind]) for kind in CPU_KINDS)]
                      for variant in (*cell.path.rows, *cell.path.bases) if variant in cell.rounds[0]]
        widths = [max(map(len, column)) for column in zip(*lines)]
        details = "\n".join("  ".join(text.ljust(width) if i < 4 else text.rjust(width)
                                      for i, (text, width) in enumerate(zip(line, widths))) for line in lines)
        others = [self.tabulate(part) for part in ("profile", "failover", "machines", "recovery")
                  if self.list_records(part)]
        return "\n\n".join(([details, self.tabulate_settings()] if self.cells else []) + others)

    def plot(self) -> str:
        """Return an SVG picture of the paths that run in both settings."""
        lines = []
        in_both = [path for path in PATHS if DISTANCE in path.settings and SATURATED in path.settings]
        for group, paths in itertools.groupby(in_both, lambda path: path.group):
            workload, baseline = group.split(" : ")
            lines.append(f'"{{/:Bold {workload}}}" 0 0 0 "compared with {baseline}"')
            lines += [f'"{label.strip("*")}" {label[0] != "*":d} '
                      f"{self.find_ratio(DISTANCE, path, variant, ONE) or 0} "
                      f'{self.find_ratio(SATURATED, path, variant, MANY) or 0} ""'
                      for path in paths for variant, label in path.list_rows(SATURATED).items()]
        script = ["$paths << END", *lines, "END", pathlib.Path(__file__).with_name("plot.gp").read_text()]
        picture = subprocess.check_output(["gnuplot", "/dev/stdin"], input="\n".join(script), text=True)
        return re.sub(r"<(title|desc)>.*?</\1>", "", picture)  # gnuplot's own
