"""Computes the digest of the input with which a workflow starts another run, and compares such inputs.

A replay recognizes a `ctx.run` or `ctx.start` by this digest. The digest changes if a deploy adds a field with a
default to the input's type, although the call is the same. But unlike a step's arguments, the input is stored with the
started run, so `is_same_input` can load it with the current types and compare the values. If that wrongly finds a
difference, a replay stops with a mismatch, and a retry may start a second run.

`operations/children/run_call.py` calls both functions, `child_digest` and `is_same_input`. Throughout, `data` is the
input that the code passes now, as JSON followed by its type metadata.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol._runtime.calls.arguments import arguments_digest
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import ARGUMENTS_LENGTH, Fingerprint, IdentityDigests, format_fingerprint
from osprotocol._values.identity.content import ContentReader, canonical_json
from osprotocol._values.identity.sets import ReorderedJson
from osprotocol._values.json import digest
from osprotocol._values.serialization.provenance import digest_form
from osprotocol._values.type_metadata import without_metadata
from osprotocol.errors import InvalidValueError
from osprotocol.workflow import Workflow


class StoredInput(NamedTuple):
    """The input of an existing run, as the store has it."""

    json: str
    digest: str  # the run's `input_digest`, which `Parameters.load` needs to read the JSON


def child_digest(workflow: Workflow[..., Any], data: bytes, start_key: str | None = None) -> str:
    """Return the fingerprint of a call that starts a run, as stored text.

    It has two digests of the input: one of the values, and one of the types that JSON omits. `start_key` is the digest
    of the idempotency key of a `ctx.start` (empty without a key), and None for a `ctx.run`.
    """
    if workflow.parameters.has_sets:
        # The JSON of a set may have another order in each process, so digest the loaded values.
        reader = ContentReader()
        values_digest = arguments_digest((reader.read(workflow.parameters.load(data)),), {})
        types_digest = arguments_digest((sorted(map(repr, reader.types)),), {})
    else:
        # Cut off the JSON, which leaves the type metadata. `digest_form` drops the notes that digests do not cover.
        metadata = digest_form(data)[len(without_metadata(data)) :]
        values_digest = old_child_digest(data)
        types_digest = digest(metadata)[:ARGUMENTS_LENGTH] if metadata else ""
    return format_fingerprint(Fingerprint(values_digest, identity=IdentityDigests(types_digest), start_key=start_key))


def old_child_digest(data: bytes) -> str:
    """Return the digest of the input's JSON without type metadata.

    Late 0.1 recorded only this digest. It is also the digest of the values in today's `child_digest`.
    """
    return arguments_digest((without_metadata(data).decode(),), {})


def is_same_input(recorded: Recorded, stored: StoredInput | None, workflow: Workflow[..., Any], data: bytes) -> bool:
    """Return whether a recorded call started its run with the same input, as the current types read it.

    Args:
        recorded: the record of the `ctx.run` or `ctx.start`.
        stored: the input of the run that it started; None if that run was deleted.
        workflow: the workflow that the code starts.
        data: the input that the code passes.
    """
    # Old releases only: `ReorderedJson` is an input whose sets were sorted, which older records have unsorted.
    if isinstance(data, ReorderedJson) and _matches_unsorted(recorded, stored, workflow, data.unsorted_json):
        return True
    # An input that the current types cannot load counts as different.
    with suppress(InvalidValueError):
        portable_content = _portable_content(workflow.parameters.load(data))
        if stored is None:
            return False
        if portable_content and portable_content == _portable_content(workflow.parameters.load(*stored)):
            return True
        # With `as_written`, 1 and 1.0 differ. With `exactly`, the type metadata must match too, which is not asked of a
        # record from release 0.1, because that release stored none.
        exactly = not recorded.has_old_digest
        return workflow.parameters.is_same(*stored, data, as_written=True, exactly=exactly)
    return False


def _portable_content(arguments: Any) -> tuple[bytes, list[str]] | None:
    """Return an input's content and types in a form that does not depend on the versions of libraries.

    Returns None unless the input has a value that needs this, such as a data frame.
    """
    reader = ContentReader(is_portable=True)
    text = canonical_json(reader.read(arguments))
    # `has_legacy_digest` says that `is_portable` has made a difference for some value.
    return (text, sorted(map(repr, reader.types))) if reader.has_legacy_digest else None


def _matches_unsorted(
    recorded: Recorded, stored: StoredInput | None, workflow: Workflow[..., Any], unsorted: bytes
) -> bool:
    """Old releases only: return whether a record has the input with unsorted sets, as releases up to 0.3.0 wrote it."""
    digests = (
        child_digest(workflow, unsorted),
        old_child_digest(unsorted),
        first_release.child_digest(without_metadata(unsorted)),
    )
    recorded_digest = format_fingerprint(recorded.fingerprint._replace(start_key=None))
    return recorded_digest in digests or is_same_input(recorded, stored, workflow, unsorted)
