"""Takes back what one of several writers did to live data, and leaves what the others have done since.

Stored steps have these forms. Each is `at` a path, and has one of:

    keys, attributes   for each key, its values `before` and `after`; one is left out where the key was not there
    added, removed     items of a list, and `from` where; or members of a set
"""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal
from functools import partial
from typing import Any

from osprotocol._values.inspection.kinds import attributes_of, kind_of
from osprotocol._values.state.patches import (
    Change,
    PatchReader,
    PatchWriter,
    path_of,
    put_attributes,
    put_items,
    put_list,
    put_members,
)
from osprotocol._values.state.readings import items_of
from osprotocol._values.state.snapshots import ABSENT, Difference, Snapshot
from osprotocol._values.tagged.data import UnstorableError

_NUMBERS = (int, float, Decimal)


def undo_of(difference: Difference, now: Snapshot) -> Change | None:
    """What takes a difference back in data that is as `now`; None if its holder is gone.

    Raises:
        UnstorableError: that cannot be stored.
    """
    if difference.node.holder not in now:
        return None
    node, before, after = now.node_of(difference.node.holder), difference.before, difference.after
    undo: Change
    if isinstance(after, dict):
        sides = ("before", before), ("after", after)
        keys = {key: {name: side[key] for name, side in sides if key in side} for key in difference.keys}
        undo = {"keys" if difference.part == "items" else "attributes": keys}
    elif isinstance(after, list):
        start, end, new_end = difference.span
        undo = {"from": start, "added": after[start:new_end], "removed": before[start:end]}
    elif isinstance(after, set):
        undo = {"added": list(after - before), "removed": list(before - after)}
    else:
        raise UnstorableError(node.holder)
    return {"at": path_of(node), **PatchWriter(now).write(undo)}


def action_of(undo: Change, root: Any) -> Callable[[], None]:
    """What carries it out later. The data must be as when it was written."""
    reader = PatchReader(root)
    return partial(_undo, reader.find(undo["at"]), reader.read({key: undo[key] for key in undo if key != "at"}))


def _undo(holder: Any, undo: Change) -> None:
    if "attributes" in undo:
        put_attributes(holder, _earlier(attributes_of(holder), undo["attributes"]))
    elif "keys" in undo:
        put_items(holder, _earlier(items_of(holder), undo["keys"]), [])
    elif "from" in undo:
        items = items_of(holder)
        for added in undo["added"]:
            places = [at for at, item in enumerate(items) if _is(item, added)]
            if places:
                del items[min(places, key=lambda at: abs(at - undo["from"]))]
        items[undo["from"] : undo["from"]] = undo["removed"]
        put_list(holder, items)
    else:
        put_members(holder, undo["removed"], undo["added"])


def _is(one: Any, other: Any) -> bool:
    is_value = kind_of(one) == "atom" or isinstance(one, tuple | frozenset)
    return one is other or (is_value and type(one) is type(other) and one == other)


def _earlier(now: dict[Any, Any], keys: dict[Any, dict[str, Any]]) -> dict[Any, Any]:
    found = {}
    for key, sides in keys.items():
        value, before, after = now.get(key, ABSENT), sides.get("before", ABSENT), sides.get("after", ABSENT)
        if _is(value, after):
            found[key] = before
        elif all(type(one) in _NUMBERS for one in (value, after)) and (before is ABSENT or type(before) in _NUMBERS):
            found[key] = value - (after - (0 if before is ABSENT else before))
        elif (
            all(type(one) is str for one in (value, before, after))
            and value.startswith(after)
            and after.startswith(before)
        ):
            found[key] = before + value[len(after) :]
    return found
