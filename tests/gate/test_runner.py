"""Stages run with real make, on a Makefile of their own."""

import os
import re

import pytest

from tests.gate.runner import run_stages
from tests.gate.stages import Stage

pytestmark = pytest.mark.slow

MAKEFILE = """
first second third:
\t@echo $@ $(SELECT) >>log
\t@test ! -e $@.fails
"""
STAGES = [Stage("first", lane="background"), Stage("second", selection=("--slice=3",)), Stage("third")]


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Returns whether the stages passed, and those that ran."""
    monkeypatch.delenv("MAKEFLAGS", raising=False)
    (tmp_path / "Makefile").write_text(MAKEFILE)

    def run(*, failing="nothing", resume=False):
        log, flag = tmp_path / "log", tmp_path / f"{failing}.fails"
        log.write_text("")
        flag.touch()
        has_passed = run_stages(STAGES, tmp_path / "records/full.json", resume=resume, root=tmp_path)
        flag.unlink()
        return has_passed, log.read_text().splitlines()

    return run


def test_later_stages_run_after_a_failure_and_the_whole_fails(run):
    assert run(failing="first") == (False, ["first", "second --slice=3", "third"])


def test_the_summary_has_the_result_and_time_of_each_stage(run, capfd):
    run(failing="second")
    summary = capfd.readouterr().out.partition("=== Summary\n")[2]
    assert re.sub(r" +", " ", re.sub(r"\d+ s\b", "N s", summary)).splitlines() == [
        "first passed N s",
        'second FAILED N s repeat with: make second SELECT="--slice=3"',
        "third passed N s",
        "elapsed N s",
    ]


def test_a_stage_in_the_background_prints_its_errors(run, capfd):
    run(failing="first")
    assert re.search(r"make first, in the background\n.*first.* 1\n=== End of first", capfd.readouterr().out)


def test_the_foreground_runs_beside_the_background(tmp_path):
    os.mkfifo(tmp_path / "pipe")  # neither end opens without the other
    (tmp_path / "Makefile").write_text("read:\n\tcat pipe\nwrite:\n\techo >pipe\n")
    stages = [Stage("read", lane="background"), Stage("write", lane="foreground")]
    assert run_stages(stages, tmp_path / "record.json", root=tmp_path)


def test_the_summary_says_why_a_stage_was_skipped(tmp_path, capfd):
    stages = [Stage("no-such-target", reason_to_skip=lambda: "there is no history")]
    assert run_stages(stages, tmp_path / "record.json", root=tmp_path)
    assert re.search(r"no-such-target +skipped: there is no history", capfd.readouterr().out)


def test_resuming_runs_only_what_has_not_passed(run):
    run(failing="first")
    assert run(resume=True) == (True, ["first"])


def test_a_new_run_forgets_what_passed_before(run):
    run()
    run(failing="third")
    assert run(failing="third", resume=True) == (False, ["third"])


def test_resuming_without_an_earlier_run_runs_everything(run):
    assert run(resume=True) == (True, ["first", "second --slice=3", "third"])
