"""The last release's scenarios as tests. `python -m tests.releases.last_scenarios` gives this file to pytest.

It needs a process of its own, because the released package takes the name of today's.
"""

import inspect
import os
import sys
import tomllib
from importlib import import_module
from pathlib import Path

import pytest

from tests.gate.rotation import NoHistoryError, changed_files
from tests.releases.last_scenarios.redirects import Redirects, ReleasedPackage
from tests.releases.last_scenarios.selection import Trial, is_in_slice, problems_of

PACKAGE = "tests.conformance.scenarios"
FOLDER = Path(os.environ["RELEASED_SCENARIOS"])
SLICE = os.environ.get("RELEASED_SCENARIOS_SLICE")
REDIRECTS = Redirects.read(Path(__file__).with_name("redirects.toml"))
EXCEPTIONS = tomllib.loads(Path(__file__).with_name("exceptions.toml").read_text(encoding="utf-8"))

assert PACKAGE not in sys.modules, "today's scenarios are already imported"
sys.meta_path.insert(0, ReleasedPackage(PACKAGE, FOLDER, REDIRECTS))
released = import_module(PACKAGE)
HttpHarness = import_module(f"{PACKAGE}.http").HttpHarness

SCENARIO_BY_NAME = {scenario.name: scenario for scenario in released.SCENARIOS}
HARNESS_BY_SETUP = {
    "lingering": lambda: released.EmbeddedHarness(always_park=False),
    "parking": lambda: released.EmbeddedHarness(always_park=True),
    "http": HttpHarness,
}


def trials_of(scenario) -> list[Trial]:
    file = inspect.unwrap(scenario.check).__module__.replace(".", "/") + ".py"
    works_over_http = scenario.needs <= HttpHarness.capabilities
    return [Trial(scenario.name, setup, file) for setup in HARNESS_BY_SETUP if setup != "http" or works_over_http]


def selected_trials() -> list[Trial]:
    """Return all trials, or those of the slice. A stale entry in either list stops the whole stage."""
    trials = [trial for scenario in released.SCENARIOS for trial in trials_of(scenario)]
    unused = [f"no scenario needs the redirect of {name}" for name in REDIRECTS.unused_in(FOLDER)]
    if problems := [*problems_of(EXCEPTIONS, trials), *unused]:
        pytest.fail(f"Correct the lists in tests/releases/last_scenarios: {'; '.join(problems)}", pytrace=False)
    if not SLICE:
        return trials
    try:
        changed = changed_files()
    except NoHistoryError:
        changed = frozenset()
    return [trial for trial in trials if is_in_slice(trial, int(SLICE), EXCEPTIONS, changed)]


def parameter_of(trial: Trial):
    wrong_result = trial.wrong_result(EXCEPTIONS)
    if wrong_result is None:
        return pytest.param(trial, id=trial.id)
    must_fail = pytest.mark.xfail(reason=f"listed in exceptions.toml: {wrong_result}", strict=True)
    return pytest.param(trial, id=trial.id, marks=must_fail)


@pytest.mark.parametrize("trial", [parameter_of(trial) for trial in selected_trials()])
async def test_a_scenario_of_the_last_release_holds(trial):
    async with HARNESS_BY_SETUP[trial.setup]() as harness:
        await SCENARIO_BY_NAME[trial.scenario].check(harness)
