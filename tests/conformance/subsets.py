"""The scenarios that the blocking client can run, and those that the engine over HTTP can."""

from tests.conformance.scenarios import SCENARIOS, Scenario
from tests.conformance.scenarios.http import HttpHarness

# A thread cannot be interrupted, so `attend` does not withdraw a question.
NOT_BLOCKING = {"a_question_that_somebody_else_answers_is_withdrawn", "a_question_that_expires_is_withdrawn"}


def fits(scenario: Scenario) -> bool:
    """A scenario with tasks of its own relies on their order in the loop, which threads do not have."""
    return scenario.name not in NOT_BLOCKING and "asyncio" not in scenario.check.__code__.co_names


POSSIBLE = [scenario for scenario in SCENARIOS if scenario.needs <= HttpHarness.capabilities]
