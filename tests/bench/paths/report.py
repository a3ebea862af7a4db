"""Turns results into Markdown tables and a plot."""

import itertools
import pathlib
import re
import subprocess

from measure import PATHS, Path, Result

RATIO, RATE = "throughput_to_base", "transactions_per_second"
README_PATHS = ["throughput.direct", "python.psycopg", "python.asyncpg", "node.pg", "go.pgxpool",
                "throughput.plain"]


def make_table(heading: list[str], rows: list[list[str]]) -> str:
    first, *others = (f"| {' | '.join(row + [''] * (len(heading) - len(row)))} |" for row in [heading, *rows])
    return "\n".join([first, "|---|" + "--:|" * (len(heading) - 1), *others])


def format_label(path: Path) -> str:
    return path.label if path.is_assent else f"*{path.label}*"


class Report:
    def __init__(self, paths: list[Path], results: list[Result]) -> None:
        self.groups = {name: list(group) for name, group in itertools.groupby(paths, lambda path: path.group)}
        self.results = {(result["path"], result["clients"]): result for result in results}

    def format_cells(self, name: str, key: str, digits: int, clients: tuple[int, ...] = (1, 32)) -> list[str]:
        found = (self.results.get((name, n)) for n in clients)
        return [f"{result[key]:.{digits}f}" if result else "" for result in found]

    def tabulate_paths(self) -> str:
        rows = []
        for group, paths in self.groups.items():
            rows.append([f"**{group}**"])
            rows += [[format_label(path), *self.format_cells(path.name, RATIO, 2, (1, 8, 32)),
                      *self.format_cells(path.name, RATE, 0)] for path in paths]
        return make_table(["path", "ratio, 1 client", "8", "32", "tx/s, 1 client", "32"], rows)

    def tabulate_delays(self) -> str:
        labels = {"redis.push": "*commit, then push*"}
        labels |= {path.name: format_label(path) for path in PATHS if path.benchmark == "redis"}
        return make_table(["a job's delay, ms", "median, 1 client", "32", "99th percentile, 1 client", "32"],
                          [[label, *self.format_cells(name, "p50_ms", 1), *self.format_cells(name, "p99_ms", 1)]
                           for name, label in labels.items()])

    def tabulate_summary(self) -> str:
        paths = [path for path in PATHS if path.name in README_PATHS]
        return make_table(["clients", *map(format_label, paths)],
                          [[str(n), *(f"{self.results[path.name, n][RATIO]:.1f}" for path in paths)]
                           for n in (1, 32)])

    def plot(self) -> str:
        """Return an SVG picture."""
        lines = []
        for group, paths in self.groups.items():
            lines.append(f'"{{/:Bold {group}}}" 0 0 0')
            lines += [f'"{path.label}" {path.is_assent:d} {" ".join(self.format_cells(path.name, RATIO, 2))}'
                      for path in paths]
        script = ["$paths << END", *lines, "END", pathlib.Path(__file__).with_name("plot.gp").read_text()]
        picture = subprocess.check_output(["gnuplot", "/dev/stdin"], input="\n".join(script), text=True)
        return re.sub(r"<(title|desc)>.*?</\1>", "", picture)  # gnuplot's own
