"""Decides whether a stored checkpoint belongs to a call, so that the step may continue from it.

A checkpoint is the progress that a long step has saved under its idempotency key, and its *owner* is the call that
saved it. `checkpoint_owner` describes that call for the store. Before a later call continues,
`operations/steps/checkpoint.py` asks `is_checkpoint_of`.

A call can keep its idempotency key although its arguments have changed, but "page 7" means something else for another
query or page size. So the comparison is stricter than that with a journal record: neither `ignore_changes` nor a
person's accept excuses a difference. For a checkpoint that ``fetch("a")`` saved with ``def fetch(query, size=10)``:

    the later call                                      continues
    fetch("a", size=10)                                 yes
    fetch("b"), or fetch("a", size=20)                  no
    fetch("a"), after the default size became 20        no
    fetch("a", deep=False), a new parameter's default   yes

A false match would make the step skip work. A false mismatch makes it start over.
"""

from collections.abc import Mapping
from typing import Any

from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._runtime.calls.by_name import argument_names
from osprotocol._runtime.calls.describe import DescribedStep
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import Fingerprint, IdentityDigests, format_fingerprint, with_names
from osprotocol._store.checkpoints import CheckpointOwner, CheckpointRow
from osprotocol._values.inspection.annotations import parameters_of
from osprotocol._values.json import decode, encode


def checkpoint_owner(call: DescribedStep, step_key: str) -> CheckpointOwner:
    """Return what a checkpoint stores about its call: the digests of the arguments, and of the defaults in use.

    `step_key` is the call's idempotency key.
    """
    # `call.digest` may have been taken over from a record with other arguments, so compute the digest again. The
    # "parts" are the digests of the single arguments and fields, which show later which of them has changed.
    arguments, part_digests = call.arguments, call.arguments.parts()
    fingerprint = Fingerprint(arguments.digest, part_digests, call.fingerprint.identity or IdentityDigests())
    digest = with_names(
        format_fingerprint(fingerprint), argument_names(arguments, call.definition.parameters, part_digests)
    )
    passed = _passed_arguments(call)
    defaults = {name: _digest_of(value) for name, value in _defaults(call).items() if name not in passed}
    return CheckpointOwner(step_key, call.position, call.name, digest, encode(defaults))


def is_checkpoint_of(checkpoint: CheckpointRow, call: DescribedStep) -> bool:
    """Return whether a call gives the step's function the same values as the call that saved a checkpoint."""
    # `checkpoint.arguments` is the digest from `checkpoint_owner`. Wrapped as a record, it can be compared like one.
    saved = Recorded("step", checkpoint.step, checkpoint.arguments)
    used_defaults: dict[str, str] = decode(checkpoint.defaults)
    values = _defaults(call) | _passed_arguments(call)
    keeps_defaults = all(
        _digest_of(values[name]) == saved_digest for name, saved_digest in used_defaults.items() if name in values
    )
    has_same_values = keeps_defaults and _has_same_arguments(call, saved, used_defaults)
    return checkpoint.step == call.name and has_same_values and _has_same_captured_state(call, saved)


def _has_same_arguments(call: DescribedStep, saved: Recorded, used_defaults: Mapping[str, str]) -> bool:
    """Return whether each argument is unchanged, or is newly passed and equals its parameter's default.

    `used_defaults` has the parameters that the saved call left at their defaults. The caller has already compared
    those.
    """
    # None means that the arguments are the same.
    if call.arguments.differing(saved.fingerprint) is None:
        return True
    changed, passed, defaults = call.changed(saved), _passed_arguments(call), _defaults(call)
    # `changed` has the names of the parameters that differ, or is None if they are unknown. `details.names` has the
    # parameters that the saved call passed, and none of those may differ.
    if changed is None or not changed.isdisjoint(saved.details.names or ()):
        return False
    new_parameters = changed.difference(used_defaults)
    return all(name in defaults and _digest_of(passed[name]) == _digest_of(defaults[name]) for name in new_parameters)


def _has_same_captured_state(call: DescribedStep, saved: Recorded) -> bool:
    """Return whether the step's closure and the attributes of its objects are the same as in the saved call."""
    # `stable_digest` is `held` (the closure's data) followed by `attributes` (of objects). It is empty if the call has
    # neither, or if they may differ in each pass, as with a client that exists outside the run. Nothing is compared
    # then.
    current, saved_digests = call.identify().stable_digest, saved.fingerprint.identity or IdentityDigests()
    return not current or current == saved_digests.held + saved_digests.attributes


def _passed_arguments(call: DescribedStep) -> dict[str, Any]:
    """Return the arguments that the code has passed, by parameter name."""
    return call.definition.parameters.bind(*call.original_arguments)


def _defaults(call: DescribedStep) -> dict[str, Any]:
    parameters = parameters_of(call.definition.function)
    return {parameter.name: parameter.default for parameter in parameters if parameter.default is not parameter.empty}


def _digest_of(value: Any) -> str:
    return Arguments((value,), {}).digest
