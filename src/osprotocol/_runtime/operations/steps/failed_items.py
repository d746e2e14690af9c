"""Describes which item of a `ctx.map` or `ctx.gather` a failed step or child run belongs to.

When one call among thousands fails, the error should say which. The text has the item's index in each enclosing
*fan-out* (a map or a gather) and an excerpt of the arguments. `_text/excerpts.py` has the wording.

For a failed step, `item_of_step` makes the text, and `item_fields` puts it into the failure's record. For a child run,
`outcome_with_item` does both. The workflow's exception gets its note (`add_note`) from that record, so the note is the
same on replay. `item_repr` is separate: it shows an item in the summary of a whole map's failures.

A failure whose record names no item gets no note, because the workflow may have passed the notes on to a step, whose
arguments must not change.
"""

from collections.abc import Callable
from typing import Any

from osprotocol._foundation import limits
from osprotocol._runtime.calls.describe import CallArguments, excerpt, is_last_encrypted, unwrap_partial
from osprotocol._runtime.core.branches import Branch, Withdrawn
from osprotocol._runtime.failures import failed_items_of
from osprotocol._runtime.operations.callees import starts_runs, workflow_call
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._text.excerpts import item_details, item_text, items_in, truncate_line
from osprotocol._values.json import decode, encode
from osprotocol._values.serialization.excerpts import placeholder
from osprotocol.errors import ChildFailedError, StepFailedError
from osprotocol.errors._wording import format_child_failure
from osprotocol.workflow import Workflow

_MAX_ITEM_CHARACTERS = 60
"""The length after which the `repr` of an item is cut off."""


def item_of_step(call: StepCall) -> list[str]:
    """Return a list with the text that names the item of a step; an empty list outside of a fan-out."""
    return _item_of(call.branch, call.definition.function, (call.arguments.args, call.arguments.kwargs))


def item_of_child(branch: Branch, workflow: Workflow[..., Any], arguments: CallArguments) -> list[str]:
    """Return a list with the text that names the item of a child run; an empty list outside of a fan-out."""
    passed_args, kwargs = arguments
    function, args = _function_call(workflow, passed_args)
    return _item_of(branch, function, (args, kwargs))


def _function_call(workflow: Workflow[..., Any], args: tuple[Any, ...]) -> tuple[Callable[..., Any], tuple[Any, ...]]:
    """Return the user's function behind a workflow or a task, and the positional arguments that it gets."""
    if workflow._step is not None:  # a task
        return workflow._step.function, args
    return workflow.function, (None, *args)  # None stands for the context


def item_repr(mapped: Callable[..., Any], item: Any, error: Exception) -> str:
    """Return the text of a failed item for a `PartialFailureError`, which is stored if that error ends the run.

    An item that has to be stored encrypted is shown only by the name of its class, because a ciphertext would differ in
    each replay.

    Args:
        mapped: the step, task or workflow that was passed to `ctx.map`.
        item: the item for which it has failed.
        error: the failure.
    """
    # Find the user's function and its arguments, of which the item is the last. Its annotation decides on encryption.
    if starts_runs(mapped):
        workflow, passed_args, _ = workflow_call(mapped, (item,), {})
        function, args = _function_call(workflow, passed_args)
    else:
        function, args, _ = unwrap_partial(mapped, (item,), {})
    # If the record names no items, its pass used the `repr`, and the workflow may have passed that on to a step.
    names_no_items = isinstance(error, StepFailedError | ChildFailedError) and not failed_items_of(error)
    if not names_no_items and is_last_encrypted(function, args):
        return placeholder(item)
    try:
        text = repr(item)
    except Exception as repr_error:  # noqa: BLE001 - the user's code may raise anything
        text = f"(its text cannot be had: {type(repr_error).__name__})"
    return text if len(text) <= _MAX_ITEM_CHARACTERS else f"{text[:_MAX_ITEM_CHARACTERS]}…"


def outcome_with_item(outcome: str, branch: Branch, workflow: Workflow[..., Any], arguments: CallArguments) -> str:
    """Return the JSON of a child run's outcome, with the child's item added if the child has failed.

    If the child has failed at an item of its own fan-out, the text names that item too.
    """
    outcome_fields = decode(outcome)
    error = outcome_fields["error"] or {}
    # `Withdrawn` means that the parent stopped waiting for the child, which is no failure of the item.
    is_withdrawn = error.get("type") == Withdrawn.__name__
    if outcome_fields["status"] == "completed" or is_withdrawn:
        return outcome
    texts = item_of_child(branch, workflow, arguments)
    if inner_items := items_in(error.get("details")):
        # The server recognizes this wording, and hides the text from users who may not see the child's workflow.
        texts.append(format_child_failure(outcome_fields["runId"], workflow.name, f"failed at {inner_items[0]}"))
    if not texts:
        return outcome
    return encode({**item_fields([truncate_line("; ".join(texts), limits.ERROR_CHARACTERS)]), **outcome_fields})


def item_fields(items: list[str]) -> dict[str, Any]:
    """Return the fields to add to the record of a failure so that it names its items; an empty dict without items."""
    return {"details": item_details(items)} if items else {}


def _item_of(branch: Branch, function: Callable[..., Any], arguments: CallArguments) -> list[str]:
    """Return a list with the text that names the item of a call in a branch; an empty list outside of a fan-out."""
    indexes = _indexes_of(branch)
    if not indexes:
        return []
    args, kwargs = arguments
    if branch.group.is_map:
        # The item is the last argument. The others come from a `partial`, and are the same for all items.
        # Blank them with None, so that the item keeps its place among the parameters.
        blanks = [None] * (len(args) - 1)
        args = (*blanks, *args[-1:])
        kwargs = {}
    return [item_text(indexes, excerpt(function, args, kwargs))]


def _indexes_of(branch: Branch) -> list[int]:
    """Return the index of a branch in the results of each map and gather around it, from the outermost."""
    indexes: list[int] = []
    while branch.group is not None and branch.parent is not None:
        # Other groups, such as a race, have no indexes. A map over a set may have them in another order than its
        # branches.
        if branch.group.indexes is not None:
            # `base_prefix` is how the branch's positions begin, apart from sagas. It ends with the number of the branch
            # in its group, from 1: ``"3.2."`` is the second branch.
            number = int(branch.base_prefix.split(".")[-2])
            indexes.insert(0, branch.group.indexes[number - 1])
        branch = branch.parent
    return indexes
