"""Undoes one step's changes to shared objects, and keeps what other steps have changed since.

When a step finishes, its journal record includes the changes of steps that are still running beside it. If such a step
is interrupted and runs again, it would make its changes twice. So the record also has an *undo* for each of these
changes, which has nothing to do with the undos of a saga. `_runtime/shared_state.py` calls `undo_of` when it writes
the record, `prepare_undo` when it replays the record, and the prepared function before the step runs again.

An undo is a JSON object whose key ``at`` is the path of the *holder*, the container or object that was changed. Paths
and values are written as in `patches.py`. Stored steps have these forms:

    holder   keys
    dict     keys                   for each changed key, its `_Sides`
    object   attributes             the same for each changed attribute
    list     from, added, removed   the index at which the step has put the items ``added`` in the place of ``removed``
    set      added, removed         the members that the step has added and removed
"""

from collections.abc import Callable
from decimal import Decimal
from functools import partial
from typing import Any, TypedDict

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
from osprotocol._values.state.shallow_copies import items_of
from osprotocol._values.state.snapshots import ABSENT, Difference, Snapshot
from osprotocol._values.tagged.data import UnstorableError

_NUMBERS = (int, float, Decimal)


class _Sides(TypedDict, total=False):
    """The values of one key before and after a step. A side is left out if the key was absent."""

    before: Any
    after: Any


_DecodedUndo = TypedDict(
    "_DecodedUndo",
    {"keys": dict[Any, _Sides], "attributes": dict[str, _Sides], "from": int, "added": list[Any], "removed": list[Any]},
    total=False,
)
"""An undo with Python values instead of tagged JSON, and without ``at``. It has only the keys of one form."""


def undo_of(difference: Difference, snapshot: Snapshot) -> Change | None:
    """Return the undo for a difference, or None if its holder is no longer in the data.

    Args:
        difference: the change to undo.
        snapshot: the data as it will be when the undo is read. The undo's paths refer to it.

    Raises:
        UnstorableError: a value cannot be stored, or the holder is an array, a buffer or a stream.
    """
    if difference.node.holder not in snapshot:
        return None
    node = snapshot.node_of(difference.node.holder)
    before, after = difference.before, difference.after
    undo: Change
    # The class of the shallow copy selects the form. Attributes are a dict too, and a deque is a list.
    if isinstance(after, dict):
        sides = ("before", before), ("after", after)
        # For example, ``{"count": {"before": 1, "after": 3}, "new_key": {"after": 5}}``.
        sides_by_key = {key: {name: side[key] for name, side in sides if key in side} for key in difference.keys}
        undo = {"keys" if difference.part == "items" else "attributes": sides_by_key}
    elif isinstance(after, list):
        start, end, new_end = difference.span
        undo = {"from": start, "added": after[start:new_end], "removed": before[start:end]}
    elif isinstance(after, set):
        undo = {"added": list(after - before), "removed": list(before - after)}
    else:
        raise UnstorableError(node.holder)
    return {"at": path_of(node), **PatchWriter(snapshot).write(undo)}


def prepare_undo(undo: Change, root: Any) -> Callable[[], None]:
    """Resolve a stored undo, and return a function that applies it later.

    The data under `root` must be as it was when the undo was written, but may change before the function is called.
    """
    reader = PatchReader(root)
    holder = reader.find(undo["at"])
    decoded: _DecodedUndo = reader.read({key: undo[key] for key in undo if key != "at"})
    return partial(_apply_undo, holder, decoded)


def _apply_undo(holder: Any, undo: _DecodedUndo) -> None:
    """Apply a decoded undo to its holder."""
    if "attributes" in undo:
        put_attributes(holder, _reverted_values(attributes_of(holder), undo["attributes"]))
    elif "keys" in undo:
        # An empty order moves no keys, so a key that the step has deleted returns at the end.
        put_items(holder, _reverted_values(items_of(holder), undo["keys"]), order=[])
    elif "from" in undo:
        items = items_of(holder)
        # Other steps may have shifted the items, so remove the match that is nearest to the original index.
        for added in undo["added"]:
            indexes = [index for index, item in enumerate(items) if _is_same_value(item, added)]
            if indexes:
                del items[min(indexes, key=lambda index: abs(index - undo["from"]))]
        # Insert the items that the step has removed.
        items[undo["from"] : undo["from"]] = undo["removed"]
        put_list(holder, items)
    else:
        # The holder is a set. Undoing swaps the two lists.
        put_members(holder, added=undo["removed"], removed=undo["added"])


def _is_same_value(first: Any, second: Any) -> bool:
    """Return whether two values are the same object, or equal immutable values of the same class."""
    is_value = kind_of(first) == "atom" or isinstance(first, tuple | frozenset)
    return first is second or (is_value and type(first) is type(second) and first == second)


def _reverted_values(current: dict[Any, Any], sides_by_key: dict[Any, _Sides]) -> dict[Any, Any]:
    """Return the value that each changed key would have without the step's change. `ABSENT` means to delete the key.

    A key that still has the step's value gets its earlier one. If another step has changed it since, numbers are
    assumed to be counters and strings to be appended to. After a change from 1 to 3, a current 7 becomes 5. After a
    change from "a" to "ab", a current "abc" becomes "ac". The result is wrong if the other step assigned its value
    instead. Any other key is left out, and so keeps its current value.
    """
    reverted = {}
    for key, sides in sides_by_key.items():
        current_value = current.get(key, ABSENT)
        before: Any = sides.get("before", ABSENT)
        after: Any = sides.get("after", ABSENT)
        initial_count = 0 if before is ABSENT else before
        if _is_same_value(current_value, after):
            reverted[key] = before
        elif all(type(operand) in _NUMBERS for operand in (initial_count, after, current_value)):
            reverted[key] = current_value - (after - initial_count)
        elif _was_appended_to(before, after, current_value):
            reverted[key] = before + current_value[len(after) :]
    return reverted


def _was_appended_to(before: Any, after: Any, current: Any) -> bool:
    """Return whether three successive values are strings of which each begins with the previous one."""
    if not all(type(text) is str for text in (before, after, current)):
        return False
    return bool(current.startswith(after) and after.startswith(before))
