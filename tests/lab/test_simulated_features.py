"""The simulation draws every option, operation and action of the public API, or says why it does not."""

import inspect
from collections.abc import Callable
from dataclasses import fields
from itertools import takewhile
from typing import Any, get_args, get_overloads

from osprotocol import (
    ApprovalConfig,
    Budget,
    Cancel,
    Client,
    Context,
    CurrentStep,
    Execution,
    Limit,
    Retry,
    Task,
    Timeout,
    Workflow,
    step,
    task,
    workflow,
)
from osprotocol._lifecycle import commands as c
from osprotocol._schedule import Schedule
from tests.lab.sim.crossings.features import EXCUSES, FEATURES
from tests.lab.sim.crossings.pairs import Coverage, Meetings
from tests.lab.sim.crossings.runs import Run

_READS = {
    "run": "state refresh wait read_value steps read_logs events parts",
    "client": "open close create_run get runs requests find_request events schedules workflows workflow statistics "
    "failures histogram workers",
}
"""Methods that change no run, and so are not actions."""
_IN_BULK = {
    c.Cancel: "client.cancel_many",
    c.Pause: "client.pause_many",
    c.Resume: "client.resume_many",
    c.RetryRun: "client.retry_many",
    c.RetryNow: "bulk.retry_now",
}


def _options(owner: str, function: Callable[..., Any]) -> set[str]:
    signatures = map(inspect.signature, (function, *get_overloads(function)))
    return {
        f"{owner}.{one.name}" for each in signatures for one in each.parameters.values() if one.kind is one.KEYWORD_ONLY
    }


def _methods(owner: str, kind: type) -> dict[str, Callable[..., Any]]:
    return {
        f"{owner}.{name}": member
        for base in takewhile(lambda base: base is not Workflow, kind.__mro__)  # a task's starts are a workflow's
        for name, member in vars(base).items()
        if inspect.isfunction(member) and not name.startswith("_") and name not in _READS.get(owner, "").split()
    }


def _surface() -> set[str]:
    found = {_IN_BULK.get(command, command.__name__) for command in get_args(c.ControlCommand)}
    functions: dict[str, Any] = {"step": step, "task": task, "workflow": workflow, "start": Workflow.with_options}
    for owner, function in (functions | _methods("ctx", Context)).items():
        found |= _options(owner, function)
    kinds = {"ctx": Context, "current_step": CurrentStep, "run": Execution, "client": Client}
    for owner, kind in {**kinds, "schedule": Schedule, "task": Task}.items():
        found |= _methods(owner, kind).keys()
    for group in (Retry, Timeout, Cancel, Limit, Budget):
        given = inspect.signature(group).parameters
        found |= {f"{group.__name__}.{one.name}" for one in fields(group) if one.name in given}
    for one in fields(ApprovalConfig):  # most of them are keywords of the operation as well
        if f"ctx.wait_for_approval.{one.name.removesuffix('_ms').removesuffix('_approvals')}" not in found:
            found.add(f"ApprovalConfig.{one.name}")
    return found


def test_every_option_operation_and_action_is_drawn_or_excused() -> None:
    assert _surface() - set(FEATURES) == EXCUSES.keys()


def test_runs_meet_on_a_worker_only_if_neither_has_ended() -> None:
    meetings, coverage = Meetings(), Coverage("abc")
    for name in "abc":
        run = Run(name, "sim.order", "default", {}, None, None, None, None)
        meetings.add(run)
        meetings.note(name, name)
        meetings.share("worker", 1, run)
        run.status = "completed" if name == "a" else "in-progress"
    coverage.add(meetings)
    assert coverage.closest() == {("a", "b"): None, ("a", "c"): None, ("b", "c"): "worker"}
