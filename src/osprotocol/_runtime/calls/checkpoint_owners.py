"""Tells whether a stored checkpoint is of a call with the same arguments.

The call is compared as with a record, but nothing is excused: neither `ignore_changes` nor a person's accept. Default
values count too, since a page number means something else with another page size. A new parameter may have its default.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._runtime.calls.by_name import names_of
from osprotocol._runtime.calls.describe import DescribedStep
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import Fingerprint, IdentityDigests, format_fingerprint, with_names
from osprotocol._store.checkpoints import CheckpointOwner, CheckpointRow
from osprotocol._values.inspection.annotations import parameters_of
from osprotocol._values.json import decode, encode


def checkpoint_owner(call: DescribedStep, step_key: str) -> CheckpointOwner:
    """Return what the checkpoint of a call stores about it."""
    # Not the call's own digest, which may be that of a record with other arguments.
    arguments, parts = call.arguments, call.arguments.parts()
    fingerprint = Fingerprint(arguments.digest, parts, call.fingerprint.identity or IdentityDigests())
    digest = with_names(format_fingerprint(fingerprint), names_of(arguments, call.definition.parameters, parts))
    given = _given(call)
    defaults = {name: _digest_of(value) for name, value in _defaults(call).items() if name not in given}
    return CheckpointOwner(step_key, call.position, call.name, digest, encode(defaults))


def is_checkpoint_of(checkpoint: CheckpointRow, call: DescribedStep) -> bool:
    """Return whether the function gets the same values in a call as in the one that has saved a checkpoint."""
    saved = Recorded("step", checkpoint.step, checkpoint.arguments)
    used_defaults: dict[str, str] = decode(checkpoint.defaults)
    values = _defaults(call) | _given(call)
    keeps_defaults = all(_digest_of(values[name]) == old for name, old in used_defaults.items() if name in values)
    has_same_values = keeps_defaults and _keeps_arguments(call, saved, used_defaults)
    return checkpoint.step == call.name and has_same_values and _keeps_captured_state(call, saved)


def _keeps_arguments(call: DescribedStep, saved: Recorded, used_defaults: Mapping[str, str]) -> bool:
    """Return whether each argument is as it was, or is passed only now, and has the value of a default."""
    if call.arguments.differing(saved.fingerprint) is None:
        return True
    changed, given, defaults = call.changed(saved), _given(call), _defaults(call)
    if changed is None or not changed.isdisjoint(saved.details.names or ()):
        return False
    new_parameters = changed.difference(used_defaults)
    return all(name in defaults and _digest_of(given[name]) == _digest_of(defaults[name]) for name in new_parameters)


def _keeps_captured_state(call: DescribedStep, saved: Recorded) -> bool:
    """Return whether its closure and the attributes of its objects are as they were."""
    # Empty also for objects that exist outside the run, such as a client, whose attributes change all the time.
    now, before = call.identify().stable, saved.fingerprint.identity or IdentityDigests()
    return not now or now == before.held + before.attributes


def _given(call: DescribedStep) -> dict[str, Any]:
    return call.definition.parameters.bind(*call.original_arguments)


def _defaults(call: DescribedStep) -> dict[str, Any]:
    parameters = parameters_of(call.definition.function)
    return {parameter.name: parameter.default for parameter in parameters if parameter.default is not parameter.empty}


def _digest_of(value: Any) -> str:
    return Arguments((value,), {}).digest
