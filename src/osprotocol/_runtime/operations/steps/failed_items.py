"""Says which item of a `ctx.map` or `ctx.gather` a failed call belongs to. Only failures get here.

The text is stored with the failure, and the workflow's exception gets its note from that record. So the note is the
same on replay, and the failures that releases up to 0.5.0 recorded have none: their code may have passed on the notes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from osprotocol._foundation import limits
from osprotocol._runtime.calls.describe import CallArguments, excerpt, is_last_encrypted, unpacked
from osprotocol._runtime.core.branches import Branch, Withdrawn
from osprotocol._runtime.failures import failed_items_of
from osprotocol._runtime.operations.callees import starts_runs, workflow_call
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._text.excerpts import cut, item_details, item_text, items_in
from osprotocol._values.json import decode, encode
from osprotocol._values.serialization.excerpts import placeholder
from osprotocol.errors import ChildFailedError, StepFailedError
from osprotocol.errors._wording import child_failure
from osprotocol.workflow import Workflow

_ITEM_CHARACTERS = 60


def item_of_step(call: StepCall) -> list[str]:
    """Return the text that names the item of a step, in a list that is empty outside of a fan-out."""
    return _item_of(call.branch, call.definition.function, (call.arguments.args, call.arguments.kwargs))


def item_of_child(branch: Branch, workflow: Workflow[..., Any], arguments: CallArguments) -> list[str]:
    """Return the text that names the item of a child run, in a list that is empty outside of a fan-out."""
    given, kwargs = arguments
    function, args = _function_call(workflow, given)
    return _item_of(branch, function, (args, kwargs))


def _function_call(workflow: Workflow[..., Any], args: tuple[Any, ...]) -> tuple[Callable[..., Any], tuple[Any, ...]]:
    """Return the user's function behind a workflow or a task, and the positional arguments that it gets."""
    if workflow._step is not None:  # a task
        return workflow._step.function, args
    return workflow.function, (None, *args)  # None stands for the context


def item_repr(mapped: Callable[..., Any], item: Any, error: Exception) -> str:
    """Return the text of a failed item in a `PartialFailureError`, which is stored if that ends the run.

    An encrypted item has only the name of its class: a ciphertext would differ in each replay.
    """
    if starts_runs(mapped):
        function, args = _function_call(*workflow_call(mapped, (item,), {})[:2])
    else:
        function, args, _ = unpacked(mapped, (item,), {})
    # Releases up to 0.5.0 recorded no items, and their code may have passed on the text.
    is_old_failure = isinstance(error, StepFailedError | ChildFailedError) and not failed_items_of(error)
    if not is_old_failure and is_last_encrypted(function, args):
        return placeholder(item)
    try:
        text = repr(item)
    except Exception as failed:  # noqa: BLE001 - the user's code may raise anything
        text = f"(its text cannot be had: {type(failed).__name__})"
    return text if len(text) <= _ITEM_CHARACTERS else f"{text[:_ITEM_CHARACTERS]}…"


def outcome_with_item(outcome: str, branch: Branch, workflow: Workflow[..., Any], arguments: CallArguments) -> str:
    """Return the JSON of a child run's outcome. That of a failure names its item, and the child's own."""
    facts = decode(outcome)
    error = facts["error"] or {}
    has_lost_race = error.get("type") == Withdrawn.__name__
    if facts["status"] == "completed" or has_lost_race:
        return outcome
    parts = item_of_child(branch, workflow, arguments)
    if inner := items_in(error.get("details")):
        # By this wording, a server recognizes what it has to hide from those who may not see the child's workflow.
        parts.append(child_failure(facts["runId"], workflow.name, f"failed at {inner[0]}"))
    if not parts:
        return outcome
    return encode({**item_fields([cut("; ".join(parts), limits.ERROR_CHARACTERS)]), **facts})


def item_fields(items: list[str]) -> dict[str, Any]:
    """Return the fields with which the record of a failure names its item."""
    return {"details": item_details(items)} if items else {}


def _item_of(branch: Branch, function: Callable[..., Any], arguments: CallArguments) -> list[str]:
    indexes = _indexes_of(branch)
    if not indexes:
        return []
    args, kwargs = arguments
    if branch.group.is_map:
        # The item is the last argument. The others come from a `partial`, and are the same for all items.
        args, kwargs = (*[None] * (len(args) - 1), *args[-1:]), {}
    return [item_text(indexes, excerpt(function, args, kwargs))]


def _indexes_of(branch: Branch) -> list[int]:
    """Return the index of a branch in the results of each map and gather around it, from the outermost."""
    indexes: list[int] = []
    while branch.group is not None and branch.parent is not None:
        if branch.group.indexes is not None:
            number = int(branch.own_prefix.split(".")[-2])
            indexes.insert(0, branch.group.indexes[number - 1])
        branch = branch.parent
    return indexes
