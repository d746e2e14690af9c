"""Which harness and which test holds which guarantee of docs/guarantees.md, and the published figures.

The guarantee G1 has the anchor ``g1`` on that page.
"""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.lab.report import cases_of

_ROOT = Path(__file__).resolve().parent.parent.parent
REPORT = _ROOT / "docgen" / "lab-report.json"
"""The latest result of each harness, and earlier ones with open failures; written by `make publish-lab`."""

HARNESSES = {
    "simulation": ("Simulated systems", "schedules"),
    "sagas": ("Simulated sagas", "schedules"),
    "power_loss": ("Power cuts", "disk images"),
    "io_faults": ("Disk errors", "faults"),
    "forked_kills": ("Workers killed at random", "rounds"),
    "named_points": ("Workers killed at chosen points", "cases"),
    "product_kills": ("Servers killed under load", "rounds"),
    "histories": ("Concurrent calls, simulated", "histories"),
    "real_histories": ("Concurrent calls, in real processes", "histories"),
    "permutations": ("Parallel branches", "orders"),
    "oracle": ("Comparison with plain Python", "seeds"),
    "deploys": ("Deploys under unfinished runs", "programs"),
    "golden": ("Older journals", "replays"),
    "clock_cases": ("Clocks", "clock changes"),
    "parked": ("Kills with 10,000 waiting runs", "fleets"),
    "contention": ("Eight workers on one file", "rounds"),
    "migrations": ("Interrupted or concurrent upgrades", "upgrades"),
    "bit_rot": ("Flipped bits", "bits"),
    "fuzz": ("Random input", "batches"),
    "api_fuzz": ("Random HTTP requests", "rounds"),
    "deliveries": ("Webhooks with crashes", "schedules"),
    "votes": ("Concurrent votes", "histories"),
    "soak": ("Steady load for 15 minutes", "run"),
    "mutants": ("Reintroduced bugs", "mutants"),
}
"""The title of each harness in the manual, and what one of its cases is, in the plural."""


@dataclass(frozen=True)
class Held:
    """What holds a guarantee.

    Attributes:
        harnesses: names of harnesses of the lab.
        tests: tests besides, as file::function below tests/.
    """

    harnesses: tuple[str, ...]
    tests: tuple[str, ...] = ()


HELD = {
    "G1": Held(
        ("power_loss", "forked_kills", "product_kills", "simulation", "histories"),
        ("crash/test_every_commit.py::test_a_death_at_any_commit_costs_no_result",),
    ),
    "G2": Held(
        ("power_loss", "forked_kills", "named_points", "simulation", "io_faults", "deploys"),
        ("crash/test_every_commit.py::test_a_death_at_any_commit_costs_no_result",),
    ),
    "G3": Held(
        ("named_points", "simulation"),
        (
            "runtime/operations/test_late_results.py::test_an_interrupted_step_may_be_answered_with_an_action",
            "processes/test_deploys.py::",
        ),
    ),
    "G4": Held(
        ("simulation", "forked_kills"),
        (
            "processes/test_workers.py::test_what_an_evicted_worker_still_writes_is_refused",
            "processes/test_workers.py::test_the_result_of_a_run_from_an_evicted_worker_is_refused",
        ),
    ),
    "G5": Held(
        ("permutations", "golden", "deploys"),
        (
            "runtime/test_code_changed.py::test_a_mismatch_is_named_and_nothing_happens",
            "runtime/test_changed_types.py::test_what_no_longer_loads_stops_the_run_and_does_not_end_it",
            "runtime/operations/test_unknown_input.py::",
            "processes/test_redeployments.py::",
        ),
    ),
    "G6": Held(("simulation", "named_points", "io_faults"), ("crash/test_state_machine.py::TestEngines",)),
    "G7": Held(
        ("histories", "real_histories", "simulation", "product_kills", "power_loss"),
        ("processes/test_terminal.py::test_votes_from_two_processes_have_one_outcome",),
    ),
    "G8": Held(
        ("votes", "histories", "simulation"),
        (
            "lifecycle/test_votes.py::",
            "lifecycle/test_eligibility.py::",
            "lifecycle/test_edits.py::",
            "server/security/test_objects.py::",
        ),
    ),
    "G9": Held(
        ("histories", "clock_cases", "simulation"),
        ("processes/test_workers.py::test_a_request_of_a_frozen_worker_expires_in_time",),
    ),
    "G10": Held(("histories", "simulation", "product_kills")),
    "G11": Held(("clock_cases", "parked", "simulation")),
    "G12": Held(
        ("histories", "real_histories", "simulation"),
        ("processes/test_terminal.py::test_a_forced_cancel_fences_what_another_process_executes",),
    ),
    "G13": Held(
        ("simulation", "histories", "clock_cases"),
        ("engine/test_unusual_orders.py::test_a_run_paused_in_memory_goes_on_after_its_worker_died",),
    ),
    "G14": Held(
        ("product_kills", "simulation", "soak"),
        ("engine/test_unusual_orders.py::test_an_event_never_comes_before_the_state_that_it_made",),
    ),
    "G15": Held(
        ("bit_rot", "fuzz"),
        (
            "engine/test_damaged_journals.py::test_a_run_with_a_damaged_journal_awaits_attention",
            "engine/test_damaged_journals.py::test_other_runs_go_on_beside_a_damaged_one",
            "server/test_damage.py::test_damaged_records_hide_nothing_else",
        ),
    ),
    "G16": Held(("io_faults",), ("lab/test_io_faults.py::test_a_real_disk_that_is_full",)),
    "G17": Held(
        ("migrations", "golden", "power_loss"),
        (
            "sqlite/test_schema.py::test_a_newer_schema_is_refused",
            "releases/test_file_upgrade.py::test_the_copy_has_all_that_the_file_had",
            "releases/test_databases.py::test_stored_runs_finish_with_the_results_and_effects_of_their_release",
        ),
    ),
    "G18": Held(
        ("forked_kills",),
        ("processes/test_poison.py::test_a_run_that_kills_its_worker_is_parked_after_three_deaths",),
    ),
    "G19": Held(
        ("product_kills", "power_loss"),
        (
            "services/test_audit.py::test_what_cannot_be_committed_is_in_no_record",
            "services/test_audit.py::test_a_commit_of_unknown_outcome_is_one_record",
        ),
    ),
    "G20": Held(
        ("product_kills",),
        (
            "processes/test_read_files.py::test_runs_go_on_after_a_step_has_archived_the_project",
            "processes/test_read_files.py::test_two_workers_whose_files_are_read_all_the_time_lose_nothing",
            "sqlite/test_locks.py::",
        ),
    ),
    "G21": Held(
        ("simulation",),
        (
            "conformance/scenarios/schedules.py::a_clock_that_is_set_back_starts_no_tick_twice",
            "conformance/scenarios/limits.py::a_run_waits_until_it_has_a_place",
            "conformance/scenarios/step_limits.py::every_try_counts_against_a_rate",
            "conformance/scenarios/step_limit_ends.py::a_thread_keeps_the_slot_of_its_step_after_its_run_has_ended",
            "conformance/scenarios/messages.py::a_message_and_its_wait_at_the_same_instant_meet",
            "model/test_model.py::test_a_file_does_what_the_model_allows",
        ),
    ),
    "G22": Held(
        ("deliveries",),
        (
            "server/outbound/test_webhooks.py::test_what_an_endpoint_missed_arrives_when_it_is_up_again",
            "postgres/test_webhooks.py::test_an_event_that_is_committed_late_is_told",
        ),
    ),
    "G23": Held(
        ("oracle",),
        (
            "oracle/test_plain_python.py::test_generated_programs_do_what_plain_python_does",
            "postgres/test_plain_python.py::test_generated_programs_do_what_plain_python_does",
        ),
    ),
    "G24": Held(
        ("sagas", "simulation"),
        (
            "docs/recipes/test_saga.py::test_a_disturbed_rollback_still_undoes_the_order",
            "docs/recipes/test_saga_workers.py::test_an_order_is_undone_across_workers_and_its_retry_completes_it",
        ),
    ),
}


def published_runs() -> list[dict[str, Any]]:
    """The published reports, oldest first."""
    runs: list[dict[str, Any]] = json.loads(REPORT.read_text(encoding="utf-8"))["runs"]
    return runs


def _latest_results() -> dict[str, Any]:
    return {name: result for run in published_runs() for name, result in run["harnesses"].items()}


def attention_rates() -> str:
    """A table of how often the programs of `deploys` asked for attention."""
    marks = _latest_results()["deploys"]["marks"]
    groups = {"edited programs": "Any edit", "safe edits": "A safe edit", "unchanged programs": "None"}
    lines = ["| Change | Programs | Asked for attention |", "| --- | --: | --: |"]
    for group, label in groups.items():
        lines.append(f"| {label} | {marks[group]:,} | {marks.get(f'{group} that asked', 0) / marks[group]:.0%} |")
    return "\n".join(lines) + "\n"


def figures() -> str:
    """A table with the latest result of each harness, then every published failure."""
    runs, latest = published_runs(), _latest_results()
    version, cores, python, sqlite = (
        " or ".join(dict.fromkeys(str(run["facts"][fact]) for run in runs))
        for fact in ("version", "cores", "python", "sqlite")
    )
    oldest_date = min(run["facts"]["date"] for run in runs)
    lines = [
        f"Version {version} on {cores} cores, with Python {python} and SQLite {sqlite}.",
        f"No result is older than {oldest_date}.",
        "",
        "| Test | Cases | Of full size | Failed | Commit |",
        "|---|--:|--:|--:|---|",
    ]
    scale_by_name = {name: run["facts"]["scale"] for run in runs for name in run["harnesses"]}
    for name, (title, unit) in HARNESSES.items():
        result, scale = latest[name], scale_by_name[name]
        cases = cases_of(name, result, unit)
        lines.append(f"| {title} | {cases} | {scale:.0%} | {len(result['failures'])} | {result['commit']} |")
    results = [result for run in runs for result in run["harnesses"].values()]
    if problems := [f"- {result['commit']}, {problem}" for result in results for problem in result["problems"]]:
        lines += ["", "Open failures:", "", *problems]
    return "\n".join(lines) + "\n"
