"""Measures every path against its own baseline. Prints a table, and writes build/paths.svg and .json."""

import argparse
import json
import os
import pathlib
import re
import shutil
import sys

from measure import PATHS, Path, measure
from report import Report

RESULTS, PICTURE = pathlib.Path("build/paths.json"), pathlib.Path("build/paths.svg")


def select_paths(text: str) -> list[Path]:
    words = set(text.split(","))
    if unknown := words - {word for path in PATHS for word in (path.name, path.benchmark)}:
        raise argparse.ArgumentTypeError(f"there is no path \"{min(unknown)}\"; --help lists them")
    return [path for path in PATHS if words & {path.name, path.benchmark}]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="paths", description=__doc__,
                                     epilog="The paths are: " + ", ".join(sorted(path.name for path in PATHS)))
    extent = parser.add_mutually_exclusive_group()
    extent.add_argument("--paths", type=select_paths, default=PATHS, help="only these, such as node,go.pgx")
    extent.add_argument("--publish", action="store_true", help="also update the README and the manual")
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--rounds", type=int, default=5, help="each runs every path and baseline (default: 5)")
    length.add_argument("--short", action="store_true", help="one round, and hardly any warm-up for Bitronix")
    length.add_argument("--results", type=argparse.FileType(), help="take an earlier run's JSON file instead")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be greater than 0")
    return options


def replace_table(page: str, name: str, table: str) -> None:
    file, mark = pathlib.Path(page), f"<!-- make bench: {name} -->"
    text, count = re.subn(f"(?s)(?<={mark}).*?(?=<!-- end -->)", f"\n{table}\n", file.read_text())
    if count != 1:
        sys.exit(f"{page} must have one table between {mark} and <!-- end -->")
    file.write_text(text)


def publish(report: Report) -> None:
    replace_table("README.md", "summary", report.tabulate_summary())
    replace_table("docs/reference/speed.md", "paths", report.tabulate_paths())
    replace_table("docs/reference/speed.md", "delays", report.tabulate_delays())
    shutil.copyfile(PICTURE, "docs/reference/bench.svg")
    shutil.copyfile(RESULTS, "tests/bench/bench.json")


def main() -> None:
    options = parse_options()
    if options.short:
        options.rounds, os.environ["WARM_UP_SECONDS"] = 1, "2"
    results = json.load(options.results) if options.results else measure(options.paths, options.rounds)
    if missing := {path.name for path in options.paths} - {result["path"] for result in results}:
        sys.exit(f"there is no result for {min(missing)}; select the measured paths with --paths")
    RESULTS.parent.mkdir(exist_ok=True)
    RESULTS.write_text("[\n" + ",\n".join(map(json.dumps, results)) + "\n]\n")
    report = Report(options.paths, results)
    print(report.tabulate_paths(), flush=True)
    PICTURE.write_text(report.plot())
    print(f"The plot is in {PICTURE}, and all figures are in {RESULTS}.", file=sys.stderr)
    if options.publish:
        publish(report)


if __name__ == "__main__":
    main()
