"""Measures the tables of the pages about speed. Saves each round as it ends, in build/bench."""

import argparse
import json
import pathlib
import re
import subprocess
import sys
import time

import parts
import results
from catalog import ON_THE_PAGE, PATHS, SATURATED, SETTINGS, Load, Path, Setting
from report import Report
from results import PUBLISHED

PARTS = [*SETTINGS, *parts.OTHER_PARTS]
PAGES = ["README.md", "docs/reference/speed.md", "tests/bench/RESULTS.md"]
TABLE = re.compile(r"(?s)(<!-- make bench: (\w+) -->\n).*?(?=<!-- end -->)")


def matches(word: str, path: Path) -> bool:
    return set(word.split(".")) <= set(path.name.split("."))


def parse_paths(text: str) -> list[str]:
    for word in text.split(","):
        if not any(matches(word, path) for path in PATHS):
            raise argparse.ArgumentTypeError(f'there is no path "{word}"; --help lists them')
    return text.split(",")


def parse_parts(text: str) -> list[str]:
    if unknown := set(text.split(",")) - set(PARTS):
        raise argparse.ArgumentTypeError(f'there is no part "{min(unknown)}"; choose from {", ".join(PARTS)}')
    return text.split(",")


def parse_loads(text: str) -> tuple[Load, ...]:
    found = [re.fullmatch(r"([1-9]|[12][0-9]|3[0-2])(hot)?", word) for word in text.split(",")]
    if not all(found):
        raise argparse.ArgumentTypeError("give numbers of clients from 1 to 32, such as 1,8,8hot")
    return tuple(dict.fromkeys(Load(int(match[1]), bool(match[2])) for match in found if match))


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="paths", description=__doc__,
                                     epilog="The paths are: " + ", ".join(sorted(path.name for path in PATHS)))
    add = parser.add_argument
    add("--parts", type=parse_parts, help=f"among {', '.join(PARTS)}; with --paths, the first two")
    add("--paths", type=parse_paths, help="names or their pieces, such as node,java.write. "
                                          "A whole name also runs a path that the page leaves out")
    add("--loads", type=parse_loads, help="numbers of clients, such as 1,8,8hot; the last share one row")
    add("--rounds", type=int, help="each runs every variant once")
    add("--seconds", type=float, help="of one run")
    add("--warm-up", type=float, default=1, help="a factor for the uncounted transactions (default: 1)")
    add("--results", type=pathlib.Path, help="measure nothing, and take this file of an earlier run")
    purpose = parser.add_mutually_exclusive_group().add_argument
    purpose("--publish", action="store_true", help="put the results into the manual, and keep its other rows")
    purpose("--build", action="store_true", help="only install and build")
    purpose("--smoke", action="store_true", help="only test that all runs, with a few transactions")
    options = parser.parse_args()
    if any(value is not None and not value > 0 for value in (options.rounds, options.seconds)):
        parser.error("--rounds and --seconds must be greater than 0")
    if options.results and not options.results.is_file():
        parser.error(f"there is no file {options.results}")
    if options.smoke:
        options.rounds, options.seconds, options.warm_up = 1, 0.001, 0
    options.parts = options.parts or (list(SETTINGS) if options.paths else PARTS)
    return options


def select_paths(setting: Setting, words: list[str] | None, is_smoke: bool) -> list[Path]:
    """A smoke test also runs the quick paths that the page leaves out, on saturated cores."""
    listed = [path for path in PATHS
              if setting in (path.settings or ((SATURATED,) if is_smoke and path.is_quick else ()))]
    if words is None:
        return listed
    return [path for path in PATHS
            if path.name in words or path in listed and any(matches(word, path) for word in words)]


def measure(selected: dict[str, list[Path]], options: argparse.Namespace, journal: pathlib.Path) -> bool:
    """Go on after a part has failed. Return whether all are complete."""
    is_complete = True
    for part in options.parts:
        if selected.get(part) == []:
            continue
        start = time.monotonic()
        try:
            for record in (parts.run_setting(SETTINGS[part], selected[part], options) if part in SETTINGS
                           else parts.OTHER_PARTS[part](options)):
                results.append(journal, {"part": part, **record})
            print(f"== {part} took {time.monotonic() - start:.0f} s", file=sys.stderr)
        except subprocess.CalledProcessError:
            print(f"== {part} has failed; its error is above", file=sys.stderr)
            is_complete = False
        except KeyboardInterrupt:
            return False
    return is_complete


def fill_tables(page: str, report: Report) -> str:
    return TABLE.sub(lambda match: f"{match[1]}{report.tabulate(match[2])}\n", page)


def render(new: list[results.Record], root: pathlib.Path) -> dict[str, str]:
    """Return the published files, with these records in place of the older ones."""
    records = [record for record in results.merge(json.loads((root / PUBLISHED).read_text()), new)
               if "load" not in record or results.identify(record) in ON_THE_PAGE]
    report = Report(records)
    return {PUBLISHED: results.format_published(records),
            **{page: fill_tables((root / page).read_text(), report) for page in PAGES}}


def write_files(new: list[results.Record], folder: pathlib.Path) -> None:
    files = render(new, pathlib.Path())
    files["docs/reference/bench.svg"] = Report(json.loads(files[PUBLISHED])).plot()
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def publish(records: list[results.Record]) -> None:
    """Publish all rows but the disturbed ones, and then fail if there were any."""
    disturbed = Report(records).find_disturbed()
    write_files([record for record in records if results.identify(record) not in disturbed], pathlib.Path())
    if disturbed:
        names = ",".join(name for _, name, _ in disturbed)
        sys.exit("\n".join([*disturbed.values(), "These rows keep their old figures. On an idle machine, run: "
                            f"make bench NAME=distance BENCH_ARGS='--paths={names} --loads=1 --publish'"]))


def main() -> None:
    options = parse_options()
    journal, is_complete = options.results, True
    if journal is None:
        selected = {part: select_paths(SETTINGS[part], options.paths, options.smoke)
                    for part in options.parts if part in SETTINGS}
        if len(selected) == len(options.parts) and not any(selected.values()):
            sys.exit("the page has none of these paths in these parts; give a path's whole name")
        parts.build([path for paths in selected.values() for path in paths])
        if options.build:
            return
        journal = pathlib.Path(time.strftime("build/bench/%Y%m%d-%H%M%S.jsonl"))
        journal.parent.mkdir(exist_ok=True)
        journal.touch()
        print(f"The results go to {journal}. --results reads that file.", file=sys.stderr)
        is_complete = measure(selected, options, journal)

    records = results.read_journal(journal)
    print(Report(records).describe())
    if not is_complete:
        sys.exit(f"The run is incomplete. To publish what it has: --results={journal} --publish")
    if options.publish:
        publish(records)
    else:
        write_files(records, pathlib.Path("build/bench/preview"))


if __name__ == "__main__":
    main()
