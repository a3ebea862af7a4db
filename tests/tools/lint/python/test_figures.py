"""The figures in the manual are the measured ones, and the benchmarks' results reach them whole."""

import argparse
import json
import pathlib
import subprocess
import sys

import pytest

ROOT = pathlib.Path(__file__).parents[4]
sys.path.insert(0, str(ROOT / "tests/bench/paths"))

import catalog  # noqa: E402
import main  # noqa: E402
import parts  # noqa: E402
import results  # noqa: E402
from report import Report  # noqa: E402

PUBLISHED = json.loads((ROOT / main.PUBLISHED).read_text())
CPU_MS = dict(application=1, databases=2, coordinators=0, agents=0)


def make_round(**rates):
    variants = {name: dict(transactions_per_second=rate, p50_ms=1, p99_ms=2, cpu_ms=CPU_MS)
                for name, rate in rates.items()}
    return dict(part="saturated", path="node.pg.transfer", load="32", variants=variants)


def test_the_manuals_figures_are_the_measured_ones():
    for name, text in main.render([], ROOT).items():
        assert text == (ROOT / name).read_text()


def test_every_row_has_been_measured():
    assert set(Report(PUBLISHED).cells) == catalog.ON_THE_PAGE


def test_a_partial_run_changes_only_its_row():
    rounds = [make_round(assent=ours, in_turn=50, in_parallel=theirs)
              for ours, theirs in ((700, 100), (8000, 1000), (500, 10))]
    page = "tests/bench/RESULTS.md"
    before, after = (main.render(new, ROOT)[page].splitlines() for new in ([], rounds))
    assert [new for old, new in zip(before, after, strict=True) if new != old] == [
        "| Node, pg | **8.00** ±10.75 | 700 | 1.0 : 1.0 | 3000 : 3000 |"]


@pytest.mark.parametrize("failure", [KeyboardInterrupt(), subprocess.CalledProcessError(1, "servers")])
def test_a_failed_run_keeps_its_rounds(failure, monkeypatch, tmp_path):
    def run_setting(*arguments):
        yield record
        raise failure

    record, journal = make_round(assent=1, in_turn=2), tmp_path / "journal"
    monkeypatch.setattr(parts, "run_setting", run_setting)
    assert not main.measure({"saturated": catalog.PATHS}, argparse.Namespace(parts=["saturated"]), journal)
    with journal.open("a") as file:
        file.write('{"part": "satur')
    assert results.read_journal(journal) == [record]


@pytest.mark.parametrize("rates, is_refused", [([33, 47, 49, 52, 53, 55, 60, 71, 82], True),
                                               ([33, 79, 80, 80, 81, 81, 82, 82, 83], False)])
def test_disturbed_rounds_are_not_published(rates, is_refused, monkeypatch):
    saturated = [make_round(assent=rate, in_turn=rate) for rate in rates]
    distant = [dict(record, part="distance", load="1") for record in saturated]
    written = []
    monkeypatch.setattr(main, "write_files", lambda records, folder: written.extend(records))
    if is_refused:
        with pytest.raises(SystemExit, match=r"(?s)span 33 to 82 tx/s.*--paths=node.pg.transfer --loads=1"):
            main.publish(distant + saturated)
    else:
        main.publish(distant + saturated)
    assert written == ([] if is_refused else distant) + saturated


def test_no_published_row_is_disturbed():
    assert Report(PUBLISHED).find_disturbed() == {}
