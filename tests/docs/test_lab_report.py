"""The published figures of the lab are what the lab wrote."""

import json
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from osprotocol import __version__
from tests.lab import guarantees
from tests.lab.guarantees import HARNESSES, published_runs
from tests.lab.harness import Failure, Harness, Tally
from tests.lab.publish import publish
from tests.lab.report import Outcome, cases_of, write_report

HARNESS = Harness("parked", "a harness", lambda number, tally: None, full=4, small=1, quotas={"asking": 2})
RESULTS = [result for run in published_runs() for result in run["harnesses"].values()]


@pytest.fixture
def run(tmp_path: Path) -> Any:
    """What the lab writes for one harness with a failed case."""
    write_report(tmp_path, [Outcome(HARNESS, 4, 4, failures=[Failure(1, "lost", HARNESS.replay(1))])], 1.0, 1.0)
    written = json.loads((tmp_path / "report.json").read_text(encoding="utf-8"))
    written["facts"]["commit"] = written["harnesses"]["parked"]["commit"] = "abc1234"
    return written


def after_publishing(run: Any, folder: Path, *fixed: str) -> Any:
    report, published = folder / "report.json", folder / "published.json"
    report.write_text(json.dumps(run), encoding="utf-8")
    if not published.exists():
        published.write_text(json.dumps({"runs": published_runs()}), encoding="utf-8")
    publish(report, published, fixed=fixed)
    return json.loads(published.read_text(encoding="utf-8"))["runs"]


def test_the_report_has_only_the_fields_that_the_lab_writes(run: Any) -> None:
    written = run["harnesses"]["parked"]
    for published in published_runs():
        assert (published.keys(), published["facts"].keys()) == (run.keys(), run["facts"].keys())
    for result in RESULTS:
        assert result.keys() == written.keys()
        assert all(failure.keys() == written["failures"][0].keys() for failure in result["failures"])


def test_every_published_failure_is_among_the_problems() -> None:
    for result in RESULTS:
        assert all(failure["replay"] in "\n".join(result["problems"]) for failure in result["failures"])


def passing(run: Any, commit: str) -> Any:
    result = run["harnesses"]["parked"] | {"commit": commit, "problems": [], "failures": []}
    return {"facts": run["facts"] | {"commit": commit}, "harnesses": {"parked": result}}


def test_a_rerun_replaces_only_the_result_of_its_harness(run: Any, tmp_path: Path) -> None:
    others = [item for one in published_runs() for item in one["harnesses"].items() if item[0] != "parked"]
    results = [item for one in after_publishing(run, tmp_path, "parked") for item in one["harnesses"].items()]
    assert results == [*others, *run["harnesses"].items()]


@pytest.mark.parametrize(
    ("commit", "fixed", "is_shown"),
    [("def5678", [], True), ("abc1234", ["parked"], True), ("def5678", ["parked"], False)],
)
def test_a_failure_is_shown_until_another_commit_fixes_it(run, tmp_path, monkeypatch, commit, fixed, is_shown):
    after_publishing(run, tmp_path)
    after_publishing(passing(run, commit), tmp_path, *fixed)
    monkeypatch.setattr(guarantees, "REPORT", tmp_path / "published.json")
    assert ("parked case 1: lost" in guarantees.figures()) == is_shown


def test_a_run_of_every_harness_replaces_the_earlier_runs(run: Any, tmp_path: Path) -> None:
    run["harnesses"] = dict.fromkeys(HARNESSES, run["harnesses"]["parked"])
    assert after_publishing(run, tmp_path, *HARNESSES) == [run]


def test_a_result_is_shown_with_its_commit(run, tmp_path, monkeypatch):
    after_publishing(run, tmp_path)
    monkeypatch.setattr(guarantees, "REPORT", tmp_path / "published.json")
    assert "| 4 fleets | 100% | 1 | abc1234 |" in guarantees.figures()


def test_the_results_are_shown_with_their_versions_and_oldest_date(run, tmp_path, monkeypatch):
    run["facts"]["date"] = "2020-02-02"
    after_publishing(run, tmp_path)
    monkeypatch.setattr(guarantees, "REPORT", tmp_path / "published.json")
    assert __version__ in guarantees.figures()
    assert "No result is older than 2020-02-02." in guarantees.figures()


def test_a_run_is_published_once(run: Any, tmp_path: Path) -> None:
    after_publishing(run, tmp_path)
    assert after_publishing(run, tmp_path).count(run) == 1


def test_a_run_of_uncommitted_code_is_not_published(run: Any, tmp_path: Path) -> None:
    run["facts"]["commit"] += "-dirty"
    with pytest.raises(ValueError, match="uncommitted code"):
        after_publishing(run, tmp_path)


def test_the_row_of_a_smaller_run_says_so(run, tmp_path, monkeypatch):
    run["facts"]["scale"] = 0.2
    after_publishing(run, tmp_path)
    monkeypatch.setattr(guarantees, "REPORT", tmp_path / "published.json")
    assert "| 4 fleets | 20% | 1 |" in guarantees.figures()


def test_a_smaller_run_that_is_cut_short_has_a_problem() -> None:
    assert Outcome(HARNESS, 2, 1).problems(is_full=False) == ["parked: 1 of 2 cases done"]


def test_control_runs_do_not_count_as_mutants() -> None:
    assert cases_of("mutants", {"cases": 144, "counts": {"bugs": 83}}) == "83 mutants, 61 control runs"


def test_cases_without_a_fault_do_not_count_as_faults() -> None:
    assert cases_of("io_faults", {"cases": 10, "counts": {"beyond the last call": 3}}) == "7 faults, 3 skipped"


def test_a_longer_run_has_higher_quotas() -> None:
    outcome = Outcome(HARNESS, 12, 12, tally=Tally(marks=Counter(asking=5)))
    assert outcome.problems(is_full=True) == ["parked: 'asking' was reached 5 times, 6 are needed"]
