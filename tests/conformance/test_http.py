"""The engine over HTTP keeps the contract, sentence by sentence, through a real server."""

import pytest

from tests.conformance.scenarios import SCENARIOS, Scenario
from tests.conformance.scenarios.harness import CALLBACKS
from tests.conformance.scenarios.http import HttpHarness
from tests.conformance.subsets import POSSIBLE

# Functions do not travel: who starts a run over HTTP cannot give it any (contract, section 9).
NOT_OVER_HTTP = {
    "a_timeout_calls_no_callback_of_a_cancel",
    "a_timeout_that_should_retry_refuses_is_the_last",
    "a_client_leaves_callbacks_to_a_worker",
    "one_of_several_workers_calls_a_callback",
    "a_client_calls_the_callbacks_that_a_dead_worker_left",
    "a_client_calls_callbacks_while_their_queue_has_no_worker",
    "a_worker_without_the_should_retry_of_a_start_warns",
    "a_worker_without_the_before_cancel_of_a_start_warns",
    "a_worker_with_the_functions_of_a_start_does_not_warn",
    "a_start_replaces_only_the_functions_that_it_gives",
    "async_callbacks_are_awaited_before_the_result",
    "callbacks_of_the_workflow_work_after_a_restart",
    "callbacks_outlive_a_chapter",
    "functions_that_could_not_be_called_are_refused",
}


@pytest.mark.slow
@pytest.mark.parametrize("scenario", POSSIBLE, ids=[scenario.name for scenario in POSSIBLE])
async def test_the_engine_over_http_keeps_the_sentence(scenario: Scenario) -> None:
    """What the scenario's sentence says is true over HTTP."""
    async with HttpHarness() as harness:
        await scenario.check(harness)


def test_only_callbacks_of_the_starting_process_are_left_out() -> None:
    """Nothing is left out but the scenarios whose functions live in the process that starts the run."""
    left_out = [scenario for scenario in SCENARIOS if scenario not in POSSIBLE]
    assert {scenario.name for scenario in left_out} == NOT_OVER_HTTP
    assert all(CALLBACKS in scenario.needs for scenario in left_out)
