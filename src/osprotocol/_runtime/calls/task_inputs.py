"""Compares the input with which a workflow starts a task with a recorded one, argument by argument."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any

from osprotocol._definition.call_parameters import POSITIONAL
from osprotocol._runtime.calls.by_name import digests_of, names_with
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import Passing
from osprotocol._values.json import decode, encode
from osprotocol._values.serialization.provenance import KEYS, Layout, provenance_of
from osprotocol.errors import InvalidValueError
from osprotocol.workflow import Workflow


def input_names(data: bytes) -> dict[str, Passing]:
    """Return the names, with a digest of each argument. The task's own run may be deleted before its caller ends."""
    return names_with(_digests(data))


def changed_inputs(task: Workflow[..., Any], data: bytes, recorded: Recorded, stored: str | None) -> set[str] | None:
    """Return the arguments that were changed, added or removed; None if nothing tells.

    The `stored` input of the record's run is read with the current types, so that a new default is no change.
    """
    now, old, new = _digests(data), decode(stored or "null"), decode(data)
    known = _recorded_digests(recorded, old)
    if known is None:
        return None
    changed = {name for name in now.keys() | known.keys() if now.get(name) != known.get(name)}
    before, after = _members(stored or ""), _members(data)
    swapped = {name for name in (before.keys() & after.keys()) - changed if before[name] != after[name]}
    for name in changed & new.keys():
        is_known = name not in known or (isinstance(old, dict) and name in old)
        if is_known and _is_same_with(task, data, name, {name: old[name]} if name in known else {}):
            changed.remove(name)
    return changed | swapped


def _recorded_digests(recorded: Recorded, stored: Any) -> dict[str, str] | None:
    """Return the digest of each argument: from the record, else from its run's input; None if neither has them."""
    if recorded.details.names is not None:
        return {name: passing.digest for name, passing in recorded.details.names.items()}
    return _digests(encode(stored)) if isinstance(stored, dict) else None


def _members(data: str | bytes) -> dict[str, Layout]:
    """Return the layouts of the arguments that hold a member of a union, whose class their JSON does not tell."""
    written = provenance_of(data)
    layouts = written.layout.get(KEYS, {})
    return {name: one for name, one in layouts.items() if any(repr(rival) in repr(one) for rival in written.rivals)}


def differs_by_defaults(workflow: Workflow[..., Any], data: bytes, recorded: Recorded, stored: str | None) -> bool:
    """Return whether each changed argument has its default now, or no parameter. A stored input includes defaults."""
    changed = changed_inputs(workflow, data, recorded, stored) or ()
    return bool(changed) and all(_is_same_with(workflow, data, name, {}) for name in changed)


def _is_same_with(workflow: Workflow[..., Any], data: bytes, name: str, instead: dict[str, Any]) -> bool:
    fields = {other: value for other, value in decode(data).items() if other != name} | instead
    with suppress(InvalidValueError):
        again = workflow.parameters.dump(*workflow.parameters.load(encode(fields)), lambda what, losses: None)
        return _digests(again).get(name) == _digests(data).get(name)
    return False


def without_spelling(data: str | bytes) -> bytes:
    """Return an input without the note of how many arguments were passed by position."""
    text = data.encode() if isinstance(data, str) else data
    return re.sub(rb',"%s":\d+(?=}\s*$)' % POSITIONAL.encode(), b"", text)


def _digests(data: str | bytes) -> dict[str, str]:
    return digests_of({name: value for name, value in decode(data).items() if name != POSITIONAL})
