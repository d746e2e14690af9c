"""Stores a step's changes to shared objects as JSON, and applies them again to the objects of a later pass.

A replay does not execute a finished step, so it repeats the step's changes from its journal record instead.
`_runtime/shared_state.py` calls `PatchWriter.changes` when the step ends, and `PatchReader.apply` in the replay.

Each `Difference` between two snapshots becomes a *change*: a JSON object whose key ``at`` is the path of the *holder*,
the container or object that was changed. Stored steps have these forms, so their meaning must never change:

    holder      key          content
    dict        set          the new and changed items
                delete       the deleted keys, if any
                order        all keys, only if setting and deleting would not produce their order
    object      attributes   the new and changed attributes
                delete       the names of the deleted attributes, if any
    list        from, to     the slice of the earlier list that was replaced
                items        what replaces that slice
                length       the earlier length of the list
    set         add          the new members
                discard      the removed members
    any other   content      the whole content of an array, a buffer or an in-memory stream
                position     only for a stream, its position

`PatchWriter._change` writes these forms, and `PatchReader._prepare` tells them apart by their keys.

Except for a set, ``was`` is a checksum of what the change replaced, by which a replay notices that it overwrites
something else. So ``deps.cart["tea"] = 2`` becomes ``{"at": ["deps", ".cart"], "set": {"tea": 2}, "was": 123}``.

Values are tagged JSON (see `tagged/data.py`). Where `PatchWriter` writes them, an object that was already in the shared
data becomes a reference, ``{"$type": "at", "value": PATH}``, so it keeps its identity. Keys, the members of sets and
``content`` are written by `dump_tagged`, which makes no such references.
"""

import sys
from collections.abc import Callable
from functools import partial
from io import BytesIO, StringIO
from types import MemberDescriptorType
from typing import Any, NamedTuple, TypeAlias
from zlib import crc32

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import attributes_of, container_base_of, kind_of, library_of, set_attribute
from osprotocol._values.state.shallow_copies import items_of
from osprotocol._values.state.snapshots import ABSENT, Difference, Node, Snapshot
from osprotocol._values.tagged.data import TYPE_KEY, UnstorableError
from osprotocol._values.tagged.exceptions import ExceptionReader
from osprotocol._values.tagged.objects import ObjectWriter, dump_tagged, load_tagged

Change: TypeAlias = dict[str, Any]
"""A stored change, in one of the forms that the module's docstring lists."""
OnLoss: TypeAlias = Callable[[Difference, Any, UnstorableError], None]
"""A callback for a change that cannot be stored. It may raise.

It gets the difference, the affected key (or `ABSENT` if the whole difference is lost) and the error.
"""
_AT = "at"
"""Both the key of a change's path, and the type tag of a reference to an existing object."""


class _PreparedChange(NamedTuple):
    """A decoded change that has not been applied yet.

    Attributes:
        apply: makes the change in its holder.
        is_as_before: whether the holder still has what the change replaced when it was stored.
    """

    apply: Callable[[], None]
    is_as_before: bool


def path_of(node: Node) -> list[Any]:
    """Return the path of a node as JSON data, such as ``["deps", ".orders", [0]]`` for ``deps.orders[0]``."""
    return [
        ancestor.segment if isinstance(ancestor.segment, str) else [dump_tagged(ancestor.segment[0])]
        for ancestor in node.lineage
    ]


class PatchWriter(ObjectWriter):
    """Writes differences as changes. An object in the given snapshot is written as a reference to its path.

    For `changes`, that is the snapshot from before the step, since a replay resolves the paths before it applies any
    change.
    """

    def __init__(self, snapshot: Snapshot) -> None:
        super().__init__()
        self._snapshot = snapshot

    def _write_by_kind(self, value: Any) -> Any:
        """Override `TaggedWriter._write_by_kind`, to write an object of the snapshot as a reference."""
        # Python may use one object for equal constants, so the identity of a tuple or frozenset means nothing.
        may_be_constant = isinstance(value, tuple | frozenset)
        if may_be_constant or value not in self._snapshot:
            return super()._write_by_kind(value)
        return {TYPE_KEY: _AT, "value": path_of(self._snapshot.node_of(value))}

    def write_atomically(self, value: Any) -> Any:
        """Write a value as `write` does, but leave the writer unchanged if that fails.

        The writer numbers objects so that later values can refer to them. The reader never sees the objects of a failed
        value, so their numbers must be taken back.
        """
        count = len(self._written)
        try:
            return self.write(value)
        except UnstorableError:
            # `TaggedWriter._written` has the numbered objects in order, so this drops those of the failed value.
            self._written = dict(list(self._written.items())[:count])
            raise

    def changes(self, differences: list[Difference], on_loss: OnLoss) -> list[Change]:
        """Return the change for each difference. Whatever cannot be stored is reported to `on_loss` and left out."""
        changes = []
        for difference in differences:
            try:
                changes.append({_AT: path_of(difference.node), **self._change(difference, on_loss)})
            except UnstorableError as error:
                on_loss(difference, ABSENT, error)
        return changes

    def _change(self, difference: Difference, on_loss: OnLoss) -> Change:
        """Return the change for one difference, without its path."""
        holder, before, after = difference.node.holder, difference.before, difference.after
        # The class of the shallow copy selects the form. Attributes are a dict too, and a deque is a list.
        if isinstance(after, dict):
            return self._dict_change(difference, on_loss)
        if isinstance(after, list):
            start, end, new_end = difference.span
            items = self.write_atomically(after[start:new_end])
            return {
                "from": start,
                "to": end,
                "length": len(before),
                "items": items,
                "was": _replaced_checksum(before[start:end]),
            }
        if isinstance(after, set):
            return {"add": dump_tagged(list(after - before)), "discard": dump_tagged(list(before - after))}
        if isinstance(holder, StringIO | BytesIO) and not holder.closed:
            return {
                "content": dump_tagged(holder.getvalue()),
                "position": holder.tell(),
                "was": _replaced_checksum([before]),
            }
        # An array or a buffer is stored whole. Its shallow copy is only bytes that identify the content.
        return {"content": dump_tagged(holder), "was": _replaced_checksum([before])}

    def _dict_change(self, difference: Difference, on_loss: OnLoss) -> Change:
        """Return the change for a dict or for attributes. A value that cannot be stored loses only its own key."""
        before, after, changed_keys = difference.before, difference.after, difference.keys
        deleted = [key for key in changed_keys if key not in after]
        change: Change = {"delete": dump_tagged(deleted)} if deleted else {}
        # Setting and deleting keys leaves the old keys in place and appends the new ones. Any other order is stored.
        if difference.part == "items" and list(after) != [key for key in before | after if key in after]:
            change["order"] = dump_tagged(list(after))
        new_value_by_key = {key: after[key] for key in changed_keys if key in after}
        try:
            written = self.write_atomically(dict(new_value_by_key))
        except UnstorableError:
            # Find the values that cannot be stored, and write the others without them.
            for key in list(new_value_by_key):
                if error := self._error_in({key: new_value_by_key[key]}):
                    on_loss(difference, key, error)
                    del new_value_by_key[key]
            written = self.write_atomically(dict(new_value_by_key))
        checksum = _replaced_checksum([before.get(key, ABSENT) for key in (*new_value_by_key, *deleted)])
        return {"set" if difference.part == "items" else "attributes": written, **change, "was": checksum}

    def _error_in(self, value: Any) -> UnstorableError | None:
        """Return the error that writing a value would raise, or None. A separate writer keeps this one unchanged."""
        try:
            PatchWriter(self._snapshot).write(value)
        except UnstorableError as error:
            return error
        return None


def _replaced_checksum(values: list[Any]) -> int:
    """Return a checksum of the values that a change replaces.

    Immutable values count by their content, and all others only by the name of their class.
    """
    return crc32(canonical([value if kind_of(value) == "atom" else type(value).__name__ for value in values]))


class PatchReader(ExceptionReader):
    """Reads stored changes, and applies them to the objects that can be reached from `root`."""

    def __init__(self, root: Any) -> None:
        super().__init__()
        self._root = root

    def find(self, path: list[Any]) -> Any:
        """Return the object at a path that `path_of` wrote.

        Raises:
            LookupError: nothing is at that path.
        """
        current = self._root
        # The first segment is the name of the root. A string is ".attribute", and a list holds a key or index.
        for segment in path[1:]:
            if isinstance(segment, str):
                current = attributes_of(current)[segment[1:]]
                continue
            base = container_base_of(type(current))
            if base is None:
                raise KeyError(segment[0])
            key = load_tagged(segment[0])
            # Without this check, a defaultdict would create the missing item.
            if isinstance(current, dict) and key not in current:
                raise KeyError(segment[0])
            current = base.__getitem__(current, key)
        return current

    def _read_tagged(self, name: str, data: dict[str, Any]) -> Any:
        """Override `TaggedReader._read_tagged`, to resolve references to existing objects."""
        return self.find(data["value"]) if name == _AT else super()._read_tagged(name, data)

    def apply(self, changes: list[Change], is_shared: Callable[[Any], bool]) -> list[list[Any]]:
        """Apply changes, and return the paths at which they overwrote an unexpected value.

        A value is unexpected if it is not the one that the change replaced when it was stored.

            the holder has          the change is    its path is returned
            the expected value      applied          no
            another, if shared      skipped          no
            another, if not         applied          yes, unless the change only appends to a list

        Args:
            changes: the changes from one journal record.
            is_shared: returns whether a holder is shared with other runs. Such a holder may have changed since, so it
                is left alone if it has an unexpected value.

        Raises:
            LookupError: a path leads nowhere, or a class is not loaded.
        """
        actions, overwritten = [], []
        # All paths refer to the data before the first change, so every change is prepared before any is applied.
        for change in changes:
            holder = self.find(change[_AT])
            action, is_as_before = self._prepare(holder, change)
            if not is_as_before and is_shared(holder):
                continue
            actions.append(action)
            # A change that begins at the end of a list only appends, and so overwrites nothing.
            only_appends = "from" in change and change["from"] == change["length"]
            if not is_as_before and not only_appends:
                overwritten.append(change[_AT])
        for action in actions:
            action()
        return overwritten

    def _prepare(self, holder: Any, change: Change) -> _PreparedChange:
        """Decode a change of any form, without applying it."""
        current: Any = attributes_of(holder) if "attributes" in change else items_of(holder)
        if "attributes" in change or "set" in change:
            return self._prepare_dict_change(holder, change, current)
        # The remaining forms are, in this order: a list, a set, and a whole content.
        if "items" in change:
            is_as_before = (
                len(current) == change["length"]
                and _replaced_checksum(current[change["from"] : change["to"]]) == change["was"]
            )
            return _PreparedChange(partial(_splice, holder, change, self.read(change["items"])), is_as_before)
        if "add" in change:
            action = partial(put_members, holder, load_tagged(change["add"]), load_tagged(change["discard"]))
            return _PreparedChange(action, is_as_before=True)
        action = partial(_replace_content, holder, load_tagged(change["content"]), change)
        return _PreparedChange(action, is_as_before=_replaced_checksum([current]) == change["was"])

    def _prepare_dict_change(self, holder: Any, change: Change, current: dict[Any, Any]) -> _PreparedChange:
        """Decode a change of a dict's items or of attributes. `current` is what the holder has of those."""
        values = self.read(change["set"] if "set" in change else change["attributes"])
        deleted = load_tagged(change.get("delete", []))
        replaced = [current.get(key, ABSENT) for key in (*values, *deleted)]
        is_as_before = _replaced_checksum(replaced) == change["was"]
        values |= dict.fromkeys(deleted, ABSENT)
        if "attributes" in change:
            return _PreparedChange(partial(put_attributes, holder, values), is_as_before)
        order = load_tagged(change.get("order", []))
        return _PreparedChange(partial(put_items, holder, values, order), is_as_before)


def put_attributes(holder: Any, values: dict[str, Any]) -> None:
    """Set attributes, and delete those whose value is `ABSENT`, bypassing the methods of the holder's class."""
    for name, value in values.items():
        if value is not ABSENT:
            set_attribute(holder, name, value)
        # An attribute is either in the `__dict__`, or in a slot, which the class has as a member descriptor.
        elif not isinstance(getattr(type(holder), name, None), MemberDescriptorType):
            holder.__dict__.pop(name, None)
        elif name in attributes_of(holder):
            object.__delattr__(holder, name)


def put_items(holder: Any, values: dict[Any, Any], order: list[Any]) -> None:
    """Set the items of a dict, and delete those whose value is `ABSENT`, bypassing a subclass's methods.

    The keys in `order` are then moved to the end, in that order.
    """
    base = container_base_of(type(holder))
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
    """Add and remove members of a set, bypassing a subclass's methods."""
    set.difference_update(holder, removed)
    set.update(holder, added)


def put_list(holder: Any, items: list[Any]) -> None:
    """Replace all items of a list or deque, bypassing a subclass's methods."""
    base = container_base_of(type(holder))
    base.clear(holder)
    base.extend(holder, items)


def _splice(holder: Any, change: Change, items: list[Any]) -> None:
    """Replace a slice of a list with `items`, and keep what other code has appended to the list.

    For example, the step has changed ``[a]`` to ``[a, b, c]``, and the replay finds ``[a, b, x]``. The result is ``[a,
    b, c, x]``, where ``b`` is the object that the replay found.
    """
    current, earlier_length = items_of(holder), change["length"]
    # Code that runs again on replay, such as a hook, may have appended items while the step was running, and the change
    # may or may not include them. An appended item replaces an equal one in the change, so that it does not appear
    # twice.
    appended = []
    # This has the content of each item of the change, and None once an appended item has replaced that item.
    unmatched: list[bytes | None] = [canonical(item) for item in items] if len(current) > earlier_length else []
    for item in current[earlier_length:]:
        if (content := canonical(item)) in unmatched:
            index = unmatched.index(content)
            items[index] = item
            unmatched[index] = None
        else:
            appended.append(item)
    put_list(holder, [*current[: change["from"]], *items, *current[change["to"] : earlier_length], *appended])


def _replace_content(holder: Any, content: Any, change: Change) -> None:
    """Replace the content of a stream, a bytearray, an array or a frame in place."""
    if "position" in change:
        holder.seek(0)
        holder.truncate()
        holder.write(content)
        holder.seek(change["position"])
    elif isinstance(holder, bytearray):
        holder[:] = content
    elif library_of(type(holder)) == "numpy":
        sys.modules["numpy"].copyto(holder, content)
    else:  # A frame takes over the state of the loaded one, as if it were unpickled.
        holder.__setstate__(content.__getstate__())
