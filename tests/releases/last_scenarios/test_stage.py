"""The stage as a whole: on a small release with lists of its own, on broken source, and without git."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.files import ROOT
from tests.releases.catalog import RELEASES, environment_of, missing_history

pytestmark = pytest.mark.slow

STAGE = ("-m", "tests.releases.last_scenarios")
SMALL_RELEASE = """
from contextlib import nullcontext
from types import SimpleNamespace

def EmbeddedHarness(always_park):
    return nullcontext(always_park)

async def holds(is_parking): ...

async def fails_when_parking(is_parking):
    assert not is_parking

SCENARIOS = [SimpleNamespace(name=check.__name__, check=check, needs={"all"}) for check in (holds, fails_when_parking)]
"""
CORRECTED = 'fails_when_parking-parking = "It parked."\n'
WITH_A_CHANGELOG = """
from tests.releases.last_scenarios import exceptions

exceptions.changelog = lambda: "## [2.0] - unreleased\\n- It parked.\\n- It held."
"""


def python(*arguments, **variables):
    """Return the exit code and all output."""
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    done = subprocess.run([sys.executable, *arguments], cwd=ROOT, env=os.environ | variables, **output)
    return done.returncode, done.stdout


@pytest.fixture
def judge(tmp_path):
    """Returns a function that runs a copy of the suite, with these lists, on the small release."""
    scenarios = tmp_path / "conformance" / "scenarios"
    scenarios.mkdir(parents=True)
    (scenarios / "__init__.py").write_text(SMALL_RELEASE)
    (scenarios / "http.py").write_text("class HttpHarness:\n    capabilities = set()")
    suite = shutil.copy(Path(__file__).with_name("suite.py"), tmp_path)
    (tmp_path / "conftest.py").write_text(WITH_A_CHANGELOG)

    def judge(exceptions="", redirects=""):
        (tmp_path / "exceptions.toml").write_text(f"[scenarios]\n{exceptions}")
        (tmp_path / "redirects.toml").write_text(redirects)
        settings = ["-c", "pyproject.toml", "-p", "tests.conftest", f"--confcutdir={tmp_path}"]
        return python("-m", "pytest", *settings, suite, RELEASED_SCENARIOS=str(scenarios))

    return judge


def test_a_scenario_that_fails_fails_the_stage(judge):
    code, output = judge()
    assert (code, "1 failed, 3 passed" in output) == (1, True), output


def test_a_listed_exception_passes_and_shows_its_quote(judge):
    code, output = judge(CORRECTED)
    assert (code, "It parked." in output) == (0, True), output


@pytest.mark.parametrize(
    ("exceptions", "redirects", "message"),
    [
        ('holds = "It held."', "", "[XPASS(strict)] listed in exceptions.toml: It held."),
        ('gone = "It held."', "", "the exception gone names nothing of the last release"),
        ('holds = "It fell."', "", "the exception holds must quote one unreleased entry of CHANGELOG.md"),
        ("", '[attributes]\n_old = "_new"', "no scenario or example needs the redirect of _old"),
    ],
    ids=["no longer fails", "no scenario", "not in the changelog", "unused redirect"],
)
def test_a_wrong_entry_fails_the_stage(judge, exceptions, redirects, message):
    code, output = judge(CORRECTED + exceptions, redirects)
    assert (code != 0, message in output) == (True, True), output


@pytest.mark.skipif(missing_history() is not None, reason=f"the git history lacks {RELEASES[-1]}")
def test_the_released_scenarios_judge_the_source_that_is_imported_today(tmp_path):
    """In this copy of the source, a pause does nothing."""
    package = shutil.copytree(ROOT / "src/osprotocol", tmp_path / "src/osprotocol")
    with (package / "execution.py").open("a", encoding="utf-8") as file:
        file.write("\n\nasync def _ignore(*args, **kwargs): ...\n\n\nExecution.pause = _ignore\n")
    code, output = python(
        *STAGE, "-k", "a_running_step_finishes_before_a_pause_is_settled and parking", **environment_of(tmp_path)
    )
    assert (code, "1 failed" in output, "osp-release-" in output) == (1, True, True), output


@pytest.mark.skipif(missing_history() is not None, reason=f"the git history lacks {RELEASES[-1]}")
def test_the_released_manual_judges_the_source_that_is_imported_today(tmp_path):
    """In this copy of the source, a function that an example calls is gone."""
    package = shutil.copytree(ROOT / "src/osprotocol", tmp_path / "src/osprotocol")
    with (package / "__init__.py").open("a", encoding="utf-8") as file:
        file.write("\n\nrun = None\n")
    code, output = python(*STAGE, "-x", "-k", "last_manual and retries-and-timeouts", **environment_of(tmp_path))
    assert (code, "1 failed" in output, "'NoneType' object is not callable" in output) == (1, True, True), output


def test_without_git_history_the_stage_says_that_it_is_skipped(tmp_path):
    reason = f"git does not find the commit {RELEASES[-1]} here"
    assert python(*STAGE, GIT_DIR=str(tmp_path)) == (
        0,
        f"The last release's scenarios and manual are skipped: {reason}.\n",
    )
