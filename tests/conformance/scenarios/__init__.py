"""The contract as scenarios: one for each sentence, runnable against every engine.

`SCENARIOS` has them all. Give each one's `check` a fresh `Harness`::

    async with EmbeddedHarness() as harness:
        await scenario.check(harness)

The harness over HTTP, which needs the extra ``server``, is `tests.conformance.scenarios.http.HttpHarness`.
"""

from importlib import import_module

from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.conformance.scenarios.harness import Harness
from tests.conformance.scenarios.scenario import SCENARIOS, Scenario

# By section of the contract.
_FILES = (
    "surface",
    "titles",
    "parts",
    "stream",
    "discards",
    "attending",
    "listing",
    "arguments",
    "erasing",
    "journal",
    "values",
    "large",
    "documents",
    "replay",
    "versions",
    "unclaimed",
    "misuse",
    "branches",
    "maps",
    "first",
    "hosting",
    "hosted_retries",
    "stopping",
    "starting",
    "start_options",
    "statuses",
    "pause",
    "paused_time",
    "paused_queues",
    "holds",
    "cancel",
    "remedies",
    "cleanup",
    "held_cleanup",
    "slow_cleanups",
    "cleanup_limits",
    "timeout",
    "timeout_cleanups",
    "parent_timeouts",
    "deployed_timeouts",
    "retry",
    "retry_now",
    "retrying_and_forking",
    "repeating",
    "chapters",
    "what_a_retry_keeps",
    "saga_retries",
    "replayed_failures",
    "rollback_ends",
    "draws",
    "late",
    "discarded_results",
    "successors",
    "failures",
    "people",
    "deciding",
    "deciding_once",
    "denials",
    "kept_votes",
    "four_eyes",
    "reassigning",
    "edits",
    "consent",
    "inputs",
    "expiry",
    "messages",
    "calls",
    "published_state",
    "schedules",
    "limits",
    "full_limits",
    "step_limits",
    "step_limit_ends",
    "checkpoints",
    "idle_timeouts",
    "budgets",
    "resources",
    "callbacks",
    "callback_processes",
    "hooks",
    "errors",
)
for _name in _FILES:
    import_module(f"tests.conformance.scenarios.{_name}")

__all__ = ["SCENARIOS", "EmbeddedHarness", "Harness", "Scenario"]
