"""The last release's scenarios as tests. `python -m tests.releases.last_scenarios` gives this file to pytest.

It needs a process of its own, because the released package takes the name of today's.
"""

import inspect
import os
import sys
from importlib import import_module
from pathlib import Path

import pytest

from tests.releases.last_scenarios import exceptions
from tests.releases.last_scenarios.redirects import Redirects, ReleasedPackage
from tests.releases.last_scenarios.selection import Trial, gate_slice, is_in_slice, known_changes

PACKAGE = "tests.conformance.scenarios"
FOLDER = Path(os.environ["RELEASED_SCENARIOS"])
REDIRECTS = Redirects.read(Path(__file__).with_name("redirects.toml"))
EXCEPTIONS = exceptions.read("scenarios", Path(__file__).with_name("exceptions.toml"))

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
    names = {name for trial in trials for name in (trial.id, trial.scenario)}
    unused = REDIRECTS.unused_in(FOLDER, FOLDER.parents[1] / "docs", FOLDER.parents[1] / "docs" / "recipes")
    problems = exceptions.problems_of(EXCEPTIONS, names, exceptions.changelog())
    if problems := [*problems, *(f"no scenario or example needs the redirect of {name}" for name in unused)]:
        pytest.fail(f"Correct the lists in tests/releases/last_scenarios: {'; '.join(problems)}", pytrace=False)
    if (number := gate_slice()) is None:
        return trials
    changed = known_changes()
    return [trial for trial in trials if is_in_slice(trial, number, EXCEPTIONS, changed)]


@pytest.mark.parametrize(
    "trial", [exceptions.parameter_of(trial, trial.id, trial.quote_in(EXCEPTIONS)) for trial in selected_trials()]
)
async def test_a_scenario_of_the_last_release_holds(trial):
    async with HARNESS_BY_SETUP[trial.setup]() as harness:
        await SCENARIO_BY_NAME[trial.scenario].check(harness)
