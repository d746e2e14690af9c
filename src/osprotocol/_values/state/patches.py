"""Changes to live data as JSON, and how they are made again in the data of another pass.

Stored steps have these forms, so their meaning never changes. Each change is `at` a path, as in `snapshots.Node`, and:

    set, delete, order   items of a dict; `order` has all keys, if the others do not say where each stands
    attributes, delete   attributes of a record or an object
    from, to, items      a slice of a list and what replaces it, with the `length` of the list before
    add, discard         members of a set
    content, position    of an array, a buffer or a stream in memory

`was` is a digest of what is replaced. Values have type tags; ``{"$type": "at", "value": PATH}`` was there before.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial
from io import BytesIO, StringIO
from types import MemberDescriptorType
from typing import Any, TypeAlias
from zlib import crc32

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import attributes_of, base_of, kind_of, library_of, set_attribute
from osprotocol._values.state.readings import items_of
from osprotocol._values.state.snapshots import ABSENT, Difference, Node, Snapshot
from osprotocol._values.tagged.data import TYPE, UnstorableError
from osprotocol._values.tagged.exceptions import ExceptionReader
from osprotocol._values.tagged.objects import ObjectWriter, dump_tagged, load_tagged

Change: TypeAlias = dict[str, Any]
OnLoss: TypeAlias = Callable[[Difference, Any, UnstorableError], None]
"""Told of a part of a difference that cannot be stored, with its key or `ABSENT`. It may raise."""
_AT = "at"


def path_of(node: Node) -> list[Any]:
    """Where a node is, as JSON data."""
    return [one.step if isinstance(one.step, str) else [dump_tagged(one.step[0])] for one in node.lineage]


class PatchWriter(ObjectWriter):
    """Writes the differences from a snapshot."""

    def __init__(self, known: Snapshot) -> None:
        super().__init__()
        self._known = known

    def _compound(self, value: Any) -> Any:
        may_be_constant = isinstance(value, tuple | frozenset)  # equal ones may be one object by chance
        if may_be_constant or value not in self._known:
            return super()._compound(value)
        return {TYPE: _AT, "value": path_of(self._known.node_of(value))}

    def whole(self, value: Any) -> Any:
        """As `write`, but what comes later is not affected if it fails."""
        count = len(self._written)
        try:
            return self.write(value)
        except UnstorableError:
            self._written = dict(list(self._written.items())[:count])
            raise

    def changes(self, differences: list[Difference], on_loss: OnLoss) -> list[Change]:
        """Those that can be stored."""
        found = []
        for difference in differences:
            try:
                found.append({_AT: path_of(difference.node), **self._change(difference, on_loss)})
            except UnstorableError as error:
                on_loss(difference, ABSENT, error)
        return found

    def _change(self, difference: Difference, on_loss: OnLoss) -> Change:
        holder, before, after = difference.node.holder, difference.before, difference.after
        if isinstance(after, dict):
            return self._of_keys(difference, on_loss)
        if isinstance(after, list):
            start, end, new_end = difference.span
            items = self.whole(after[start:new_end])
            return {"from": start, "to": end, "length": len(before), "items": items, "was": _was(before[start:end])}
        if isinstance(after, set):
            return {"add": dump_tagged(list(after - before)), "discard": dump_tagged(list(before - after))}
        if isinstance(holder, StringIO | BytesIO) and not holder.closed:
            return {"content": dump_tagged(holder.getvalue()), "position": holder.tell(), "was": _was([before])}
        return {"content": dump_tagged(holder), "was": _was([before])}

    def _of_keys(self, difference: Difference, on_loss: OnLoss) -> Change:
        before, after, keys = difference.before, difference.after, difference.keys
        deleted = [key for key in keys if key not in after]
        change: Change = {"delete": dump_tagged(deleted)} if deleted else {}
        if difference.part == "items" and list(after) != [key for key in before | after if key in after]:
            change["order"] = dump_tagged(list(after))
        values = {key: after[key] for key in keys if key in after}
        try:
            written = self.whole(dict(values))
        except UnstorableError:
            for key in list(values):
                if error := self._error_in({key: values[key]}):
                    on_loss(difference, key, error)
                    del values[key]
            written = self.whole(dict(values))
        was = _was([before.get(key, ABSENT) for key in (*values, *deleted)])
        return {"set" if difference.part == "items" else "attributes": written, **change, "was": was}

    def _error_in(self, value: Any) -> UnstorableError | None:
        try:
            PatchWriter(self._known).write(value)
        except UnstorableError as error:
            return error
        return None


def _was(values: list[Any]) -> int:
    return crc32(canonical([one if kind_of(one) == "atom" else type(one).__name__ for one in values]))


class PatchReader(ExceptionReader):
    """Reads changes for the data that has this root."""

    def __init__(self, root: Any) -> None:
        super().__init__()
        self._root = root

    def find(self, path: list[Any]) -> Any:
        """What is at a path.

        Raises:
            LookupError: nothing is.
        """
        found = self._root
        for step in path[1:]:
            if isinstance(step, str):
                found = attributes_of(found)[step[1:]]
            elif (base := base_of(type(found))) is None or (
                isinstance(found, dict) and load_tagged(step[0]) not in found
            ):
                raise KeyError(step[0])
            else:
                found = base.__getitem__(found, load_tagged(step[0]))
        return found

    def _tagged(self, name: str, data: dict[str, Any]) -> Any:
        return self.find(data["value"]) if name == _AT else super()._tagged(name, data)

    def apply(self, changes: list[Change], is_shared: Callable[[Any], bool]) -> list[list[Any]]:
        """Make changes. What `is_shared` with other runs may have gone on since, and is changed only if it has not.

        Returns the paths at which something else was overwritten than when the change was stored.

        Raises:
            LookupError: a path leads nowhere, or a class is not loaded.
        """
        actions, overwritten = [], []
        for change in changes:  # all paths are those before the first change
            holder = self.find(change[_AT])
            action, is_as_before = self._action(holder, change)
            if is_as_before or not is_shared(holder):
                actions.append(action)
                overwritten += [] if is_as_before or change.get("from", -1) == change.get("length") else [change[_AT]]
        for action in actions:
            action()
        return overwritten

    def _action(self, holder: Any, change: Change) -> tuple[Callable[[], None], bool]:
        now: Any = attributes_of(holder) if "attributes" in change else items_of(holder)
        if "attributes" in change or "set" in change:
            values, deleted = (
                self.read(change.get("set", change.get("attributes"))),
                load_tagged(change.get("delete", [])),
            )
            is_as_before = _was([now.get(key, ABSENT) for key in (*values, *deleted)]) == change["was"]
            values |= dict.fromkeys(deleted, ABSENT)
            if "attributes" in change:
                return partial(put_attributes, holder, values), is_as_before
            return partial(put_items, holder, values, load_tagged(change.get("order", []))), is_as_before
        if "items" in change:
            is_as_before = len(now) == change["length"] and _was(now[change["from"] : change["to"]]) == change["was"]
            return partial(_splice, holder, change, self.read(change["items"])), is_as_before
        if "add" in change:
            return partial(put_members, holder, load_tagged(change["add"]), load_tagged(change["discard"])), True
        return partial(_refill, holder, load_tagged(change["content"]), change), _was([now]) == change["was"]


def put_attributes(holder: Any, values: dict[str, Any]) -> None:
    """Set attributes, and delete those that are `ABSENT`, without the methods of the class."""
    for name, value in values.items():
        if value is not ABSENT:
            set_attribute(holder, name, value)
        elif not isinstance(getattr(type(holder), name, None), MemberDescriptorType):
            holder.__dict__.pop(name, None)
        elif name in attributes_of(holder):
            object.__delattr__(holder, name)


def put_items(holder: Any, values: dict[Any, Any], order: list[Any]) -> None:
    """Likewise for a dict, whose keys then have an order if one is given."""
    base = base_of(type(holder))
    for key, value in values.items():
        if value is not ABSENT:
            base.__setitem__(holder, key, value)
        elif key in holder:
            base.__delitem__(holder, key)
    for key in order:
        if key in holder:
            value = dict.__getitem__(holder, key)
            base.__delitem__(holder, key)
            base.__setitem__(holder, key, value)


def put_members(holder: set[Any], added: list[Any], removed: list[Any]) -> None:
    """Likewise for a set."""
    set.difference_update(holder, removed)
    set.update(holder, added)


def put_list(holder: Any, items: list[Any]) -> None:
    """Likewise for a list or a deque."""
    base = base_of(type(holder))
    base.clear(holder)
    base.extend(holder, items)


def _splice(holder: Any, change: Change, items: list[Any]) -> None:
    now, length = items_of(holder), change["length"]
    # Code that is replayed, such as a hook, may have appended beside the step. The change may or may not include that.
    appended, contents = [], [canonical(item) for item in items] if len(now) > length else []
    for item in now[length:]:
        if (content := canonical(item)) in contents:
            at = contents.index(content)
            items[at], contents[at] = item, b""
        else:
            appended.append(item)
    put_list(holder, [*now[: change["from"]], *items, *now[change["to"] : length], *appended])


def _refill(holder: Any, content: Any, change: Change) -> None:
    if "position" in change:
        holder.seek(0)
        holder.truncate()
        holder.write(content)
        holder.seek(change["position"])
    elif isinstance(holder, bytearray):
        holder[:] = content
    elif library_of(type(holder)) == "numpy":
        sys.modules["numpy"].copyto(holder, content)
    else:
        holder.__setstate__(content.__getstate__())
