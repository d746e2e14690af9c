"""The digests of the input with which code starts a run, and whether a stored input is the same."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol._runtime.calls.arguments import arguments_digest
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import ARGUMENTS_LENGTH, Fingerprint, IdentityDigests, format_fingerprint
from osprotocol._values.identity.content import Content, as_json
from osprotocol._values.identity.sets import Reordered
from osprotocol._values.json import digest
from osprotocol._values.serialization.provenance import comparable
from osprotocol._values.type_metadata import without_metadata
from osprotocol.errors import InvalidValueError
from osprotocol.workflow import Workflow


class StoredInput(NamedTuple):
    """The input of an existing run."""

    json: str
    digest: str  # the run's `input_digest`, which `Parameters.load` needs to read the JSON


def child_digest(workflow: Workflow[..., Any], data: bytes, start_key: str | None = None) -> str:
    """Return the digest of a run's input: of its JSON, and of the types that the JSON omits."""
    if workflow.parameters.has_sets:
        content = Content()  # the JSON of a set has a different order in each process
        arguments = arguments_digest((content.read(workflow.parameters.load(data)),), {})
        kinds = arguments_digest((sorted(map(repr, content.types)),), {})
    else:
        metadata = comparable(data)[len(without_metadata(data)) :]
        arguments = old_child_digest(data)
        kinds = digest(metadata)[:ARGUMENTS_LENGTH] if metadata else ""
    return format_fingerprint(Fingerprint(arguments, identity=IdentityDigests(kinds), start_key=start_key))


def old_child_digest(data: bytes) -> str:
    """Return the digest that release 62416b8 computed."""
    return arguments_digest((without_metadata(data).decode(),), {})


def is_same_input(recorded: Recorded, stored: StoredInput | None, workflow: Workflow[..., Any], data: bytes) -> bool:
    """Return whether the `stored` input of a record's run is `data` under the current types."""
    if isinstance(data, Reordered):
        old = data.former
        digests = child_digest(workflow, old), old_child_digest(old), first_release.child_digest(without_metadata(old))
        of_input = format_fingerprint(recorded.fingerprint._replace(start_key=None))
        if of_input in digests or is_same_input(recorded, stored, workflow, old):
            return True
    with suppress(InvalidValueError):
        cells = _by_cells(workflow.parameters.load(data))
        if stored and cells and cells == _by_cells(workflow.parameters.load(*stored)):
            return True
        exactly = not recorded.has_old_digest
        return bool(stored and workflow.parameters.is_same(*stored, data, as_written=True, exactly=exactly))
    return False


def _by_cells(arguments: Any) -> tuple[bytes, list[str]] | None:
    """Return the content and the types of an input whose stored form depends on versions; None for any other."""
    content = Content(is_portable=True)
    text = as_json(content.read(arguments))
    return (text, sorted(map(repr, content.types))) if content.has_legacy_digest else None
