"""Finds which arguments have changed when a workflow starts a task with another input than the recorded one.

A task is a step that runs as a run of its own, and its input is a JSON object with one field for each parameter. That
input includes defaults, so a deploy that adds a parameter or changes a default changes the input's digest, although the
calling code is the same. Comparing argument by argument lets such a call keep its record, and makes `ignore_changes`
work for tasks. If an argument wrongly counts as changed, a replay stops with a mismatch, and a retry may start the task
again.

`operations/children/run_call.py` stores `input_names` in the caller's record, and later calls `changed_inputs`. The
*current* input (`data`) is what the code passes now, and the *stored* input is that of the run that it started before.
"""

import re
from contextlib import suppress
from typing import Any

from osprotocol._definition.call_parameters import POSITIONAL_COUNT_FIELD
from osprotocol._runtime.calls.by_name import argument_digests, names_with_digests
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import PassedArgument
from osprotocol._values.json import decode, encode
from osprotocol._values.serialization.provenance import KEYS_LABEL, Layout, provenance_of
from osprotocol.errors import InvalidValueError
from osprotocol.workflow import Workflow


def input_names(data: bytes) -> dict[str, PassedArgument]:
    """Return the names of a task's arguments, each with its digest, for the caller's record.

    The record needs its own digests, because the task's run may be deleted before its caller ends.
    """
    return names_with_digests(_input_digests(data))


def changed_inputs(task: Workflow[..., Any], data: bytes, recorded: Recorded, stored: str | None) -> set[str] | None:
    """Return the names of the arguments that were changed, added or removed; None if that cannot be known.

    Stored values are read with the current types. So if ``send(to="ann")`` was recorded and a deploy adds the parameter
    ``urgent=False``, nothing has changed.

    Args:
        task: the task that the code starts.
        data: the input that the code passes.
        recorded: the record of the earlier call.
        stored: the input of the run that the earlier call started; None if that run was deleted.
    """
    current_digests = _input_digests(data)
    stored_arguments = decode(stored or "null")
    current_arguments = decode(data)
    recorded_digests = _recorded_digests(recorded, stored_arguments)
    if recorded_digests is None:
        return None
    changed = {
        name
        for name in current_digests.keys() | recorded_digests.keys()
        if current_digests.get(name) != recorded_digests.get(name)
    }
    # Two members of a union may have the same JSON, so an equal digest does not rule out another class.
    stored_layouts, current_layouts = _union_layouts(stored or ""), _union_layouts(data)
    with_other_class = {
        name
        for name in (stored_layouts.keys() & current_layouts.keys()) - changed
        if stored_layouts[name] != current_layouts[name]
    }
    # An argument is unchanged after all if its stored value, or its absence, loads as the current value.
    for name in changed & current_arguments.keys():
        if name not in recorded_digests:
            # The parameter is new, so test whether the code passes its default.
            earlier_field = {}
        elif isinstance(stored_arguments, dict) and name in stored_arguments:
            earlier_field = {name: stored_arguments[name]}
        else:
            continue  # Only the digest of the earlier value is left.
        if _is_unchanged_with(task, data, name, earlier_field):
            changed.remove(name)
    return changed | with_other_class


def _recorded_digests(recorded: Recorded, stored: Any) -> dict[str, str] | None:
    """Return each argument's digest from the record, or else from its run's `stored` input; None if neither has it."""
    if recorded.details.names is not None:
        return {name: passing.digest for name, passing in recorded.details.names.items()}
    return _input_digests(encode(stored)) if isinstance(stored, dict) else None


def _union_layouts(data: str | bytes) -> dict[str, Layout]:
    """Return which classes each argument contains, for the arguments with a union that JSON alone leaves ambiguous."""
    # The provenance is the part of the input's type metadata that says which class wrote each value. The entry
    # `KEYS_LABEL` of its layout has a nested layout for each argument.
    provenance = provenance_of(data)
    layouts = provenance.layout.get(KEYS_LABEL, {})
    # A layout is a nested structure, so its text is searched for the classes that share their JSON with another.
    return {
        name: layout
        for name, layout in layouts.items()
        if any(repr(rival) in repr(layout) for rival in provenance.competing_classes)
    }


def differs_by_defaults(workflow: Workflow[..., Any], data: bytes, recorded: Recorded, stored: str | None) -> bool:
    """Return whether the input has changed, but only in arguments that have their default now or were removed.

    A stored input includes defaults, so the caller may never have passed those arguments. The parameters are those of
    `changed_inputs`.
    """
    changed = changed_inputs(workflow, data, recorded, stored) or ()
    return bool(changed) and all(_is_unchanged_with(workflow, data, name, {}) for name in changed)


def _is_unchanged_with(workflow: Workflow[..., Any], data: bytes, name: str, replacement: dict[str, Any]) -> bool:
    """Return whether the argument `name` keeps its value if its field is replaced and the input is loaded again.

    `replacement` is ``{name: value}``, or empty to leave the field out, so that the parameter takes its default.
    """
    fields = {other: value for other, value in decode(data).items() if other != name} | replacement
    with suppress(InvalidValueError):
        args, kwargs = workflow.parameters.load(encode(fields))
        reloaded = workflow.parameters.dump(args, kwargs, lambda what, losses: None)  # without warnings about losses
        return _input_digests(reloaded).get(name) == _input_digests(data).get(name)
    return False


def without_positional_count(data: str | bytes) -> bytes:
    """Return an input without `POSITIONAL_COUNT_FIELD`, which says how many arguments were passed by position.

    That lets the caller compare two inputs whose arguments were only passed in different ways.
    """
    text = data.encode() if isinstance(data, str) else data
    # That field comes last. The text is edited in place, because decoding it would drop the type metadata.
    return re.sub(rb',"%s":\d+(?=}\s*$)' % POSITIONAL_COUNT_FIELD.encode(), b"", text)


def _input_digests(data: str | bytes) -> dict[str, str]:
    """Return the digest of each argument in an input, by name."""
    return argument_digests({name: value for name, value in decode(data).items() if name != POSITIONAL_COUNT_FIELD})
