"""Computes the fingerprint of the input with which a workflow starts another run, and compares such inputs.

`operations/children/run_call.py` recognizes a recorded `ctx.run` or `ctx.start` in two stages:

1. It compares the record with `child_digest`, which despite its name serves both calls.
2. If they differ, it asks `is_same_input`. The digest changes if a deploy adds a field with a default to the input's
   type, although the call is the same. But the input is stored with the started run, so it can be loaded with the
   current types and compared. If that wrongly finds a difference, a replay stops with a mismatch, and a retry may start
   a second run.

`run_child.py` and `fan_out/set_order.py` use the digests too. Throughout, `data` is the input that the code passes now,
as JSON followed by its type metadata.

Sets matter twice. If a parameter's *type* has a set (`has_sets`), the digest is of the loaded values. If sorting the
sets of a *value* has changed its JSON, `data` is a `ReorderedJson`: bytes that also carry the unsorted JSON, for the
comparison with old records here and in `run_call.py`.
"""

from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol._legacy import first_release
from osprotocol._runtime.calls.arguments import arguments_digest
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import ARGUMENTS_LENGTH, Fingerprint, IdentityDigests, format_fingerprint
from osprotocol._values.identity.content import ContentReader, canonical_json
from osprotocol._values.identity.sets import unsorted_json_of
from osprotocol._values.json import digest
from osprotocol._values.serialization.provenance import digest_form
from osprotocol._values.type_metadata import without_metadata
from osprotocol.errors import InvalidValueError
from osprotocol.workflow import Workflow


class StoredInput(NamedTuple):
    """The input of an existing run, as the store has it."""

    json: str
    digest: str  # the run's `input_digest`, whose prefix tells `Parameters.load` the format of the JSON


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
        # `digest_form` is the same JSON, followed by the type metadata without the notes on provenance and secrets.
        # Cutting off the JSON leaves that metadata.
        metadata = digest_form(data)[len(without_metadata(data)) :]
        values_digest = arguments_digest((without_metadata(data).decode(),), {})
        types_digest = digest(metadata)[:ARGUMENTS_LENGTH] if metadata else ""
    return format_fingerprint(Fingerprint(values_digest, identity=IdentityDigests(types_digest), start_key=start_key))


def is_same_input(recorded: Recorded, stored: StoredInput | None, workflow: Workflow[..., Any], data: bytes) -> bool:
    """Return whether a recorded call started its run with the same input, as the current types read it.

    Args:
        recorded: the record of the `ctx.run` or `ctx.start`.
        stored: the input of the run that it started; None if that run was deleted.
        workflow: the workflow that the code starts.
        data: the input that the code passes.
    """
    if (unsorted := unsorted_json_of(data)) is not data and _has_input(recorded, stored, workflow, unsorted):
        return True
    # An input that the current types cannot load counts as different.
    with suppress(InvalidValueError):
        portable_content = _portable_content(workflow.parameters.load(data))
        if stored is None:
            return False
        # An input with a value such as a data frame is the same if its content is, whatever version of the library
        # wrote it. `*stored` passes the JSON and the digest that tells its format.
        if portable_content and portable_content == _portable_content(workflow.parameters.load(*stored)):
            return True
        # Compare the two inputs as the current types load them. `as_written` makes 1 and 1.0 differ. `exactly` compares
        # the type metadata too, which a record with a bare digest does not have.
        exactly = not recorded.has_bare_digest
        return workflow.parameters.is_same(*stored, data, as_written=True, exactly=exactly)
    return False


def _portable_content(arguments: Any) -> tuple[bytes, list[str]] | None:
    """Return an input's content and types in a form that does not depend on the versions of libraries.

    Returns None unless the input has a value that needs this, such as a data frame.
    """
    reader = ContentReader(is_portable=True)
    text = canonical_json(reader.read(arguments))
    return (text, sorted(map(repr, reader.types))) if reader.is_version_dependent else None


def _has_input(recorded: Recorded, stored: StoredInput | None, workflow: Workflow[..., Any], data: bytes) -> bool:
    recorded_digest = format_fingerprint(recorded.fingerprint._replace(start_key=None))
    digests = child_digest(workflow, data), *first_release.child_digests(data)
    return recorded_digest in digests or is_same_input(recorded, stored, workflow, data)
