"""Compares the input with which a workflow starts a task with a recorded one, argument by argument."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any

from osprotocol._definition.call_parameters import POSITIONAL
from osprotocol._runtime.calls.by_name import digests_in, digests_of, mark_in, mark_with
from osprotocol._runtime.records import Recorded
from osprotocol._values.json import decode, encode
from osprotocol._values.serialization.provenance import KEYS, Layout, provenance_of
from osprotocol.errors import InvalidValueError
from osprotocol.workflow import Workflow


def input_mark(data: bytes) -> str:
    """Return the mark with a digest of each argument. The task's own run may be deleted before its caller ends."""
    return mark_with(_digests(data))


def changed_inputs(task: Workflow[..., Any], data: bytes, recorded: Recorded, stored: str | None) -> set[str] | None:
    """Return the arguments that were changed, added or removed; None if nothing tells.

    The `stored` input of the record's run is read with the current types, so that a new default is no change.
    """
    now, known = _digests(data), digests_in(recorded) if mark_in(recorded) else None
    old, new = decode(stored or "null"), decode(data)
    if known is None and isinstance(old, dict):
        known = _digests(encode(old))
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
