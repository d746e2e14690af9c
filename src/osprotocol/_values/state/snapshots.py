"""Takes snapshots of everything that can be reached from an object, and finds what has changed between two of them.

To learn what a step has changed in place, `_runtime/shared_state.py` has a `Snapshot` from before the step, calls its
`retake` afterwards, and asks the earlier snapshot for its `differences` to the later one. `patches.py` stores those.

A snapshot is not a deep copy. It has one `ShallowCopy` (`shallow_copies.py`) of each container or object.

- The *holder* of a copy is its original. Holders are matched by *address* (`object_id`), so a difference names the very
  object that has changed.
- The *parts* of a holder are its items and attributes other than JSON scalars.
- A copy is *plain* if its holder is a built-in container, a model or a dataclass, and directly holds only data.
- A *section* is a group of plain copies whose holders are checked for changes at once. Snapshots are taken often, so
  `retake` *inherits* the unchanged sections instead of copying their holders again.
"""

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from io import BytesIO, StringIO
from itertools import filterfalse, islice
from operator import is_
from typing import Any, Final, Literal, NamedTuple, TypeAlias

from osprotocol._values.inspection.columns import object_id
from osprotocol._values.inspection.kinds import SCALARS, kind_of
from osprotocol._values.state.shallow_copies import ChangeDetector, ShallowCopy, copy_shallowly, public_attributes

ABSENT: Final = object()
"""Stands for the value of a key or attribute that does not exist."""
Extent: TypeAlias = Literal["all", "public", "none"]
"""Which attributes of an object are tracked: all of them, the public ones, or none."""
_COPIES_PER_SECTION: Final = 128
"""The number of copies in a section. One change makes the next snapshot copy its whole section again."""


class Node(NamedTuple):
    """The location of a holder in a snapshot.

    Attributes:
        holder: the live container or object.
        parent: the node in which the holder was found; None for the root.
        segment: how to get from the parent to the holder: the string ``".name"`` for an attribute, or the one-item list
            ``[key]`` for an item. For the root, its name.
    """

    holder: Any
    parent: Node | None
    segment: Any

    @property
    def lineage(self) -> list[Node]:
        """The nodes from the root down to this one, including both."""
        below_root, node = [], self
        while node.parent is not None:
            below_root.append(node)
            node = node.parent
        return [node, *reversed(below_root)]

    @property
    def name(self) -> str:
        """The path as code would write it, such as ``deps.orders[0]``."""
        return "".join(node.segment if isinstance(node.segment, str) else repr(node.segment) for node in self.lineage)


class Difference(NamedTuple):
    """A change in the items or the attributes of one holder.

    Attributes:
        node: the holder's location in the earlier snapshot.
        part: whether the holder's items or its attributes have changed. This is not a part in the module's sense.
        before: the earlier shallow copy. Attributes are a dict. Items are a dict, a list or a set, or bytes that
            identify the content of an array, buffer or stream.
        after: the later shallow copy, in the same form.
    """

    node: Node
    part: Literal["items", "attributes"]
    before: Any
    after: Any

    @property
    def keys(self) -> list[Any]:
        """For a dict or for attributes, the keys that were added, changed or removed."""
        before, after = self.before, self.after
        changed = [key for key, value in after.items() if not is_same(before.get(key, ABSENT), value)]
        return changed + [key for key in before if key not in after]

    @property
    def span(self) -> tuple[int, int, int]:
        """For a list, the changed slice as ``(start, old_end, new_end)``.

        ``after[start:new_end]`` has replaced ``before[start:old_end]``. From ``[a, b, c]`` to ``[a, x, y, c]``, the
        span is ``(1, 2, 3)``. Several separate changes become one slice that covers them all.
        """
        before, after = self.before, self.after
        start, shorter = 0, min(len(before), len(after))
        while start < shorter and is_same(before[start], after[start]):
            start += 1
        common_suffix = 0
        while start + common_suffix < shorter and is_same(before[-1 - common_suffix], after[-1 - common_suffix]):
            common_suffix += 1
        return start, len(before) - common_suffix, len(after) - common_suffix


def is_same(first: Any, second: Any) -> bool:
    """Return whether two values are the same object, or equal JSON scalars of the same class."""
    return first is second or (type(first) is type(second) and type(first) in SCALARS and first == second)


class _Section:
    """A group of plain copies, by the address of their holders, with one check of whether all are unchanged."""

    def __init__(self, copies: dict[int, ShallowCopy]) -> None:
        self.copies = copies
        self.detector = ChangeDetector(copies.values())
        self.size = sum(copy.size for copy in copies.values())


class Snapshot:
    """Shallow copies of all the containers and objects that can be reached from a root value.

    Args:
        name: how paths name the root, for example ``deps``.
        root: the value.
        extent_of: returns which attributes of an object are tracked. All attributes of the root are.
        skips: returns whether to leave out a part, together with everything inside it.
        unchanged_sections: for `retake`, the sections of an earlier snapshot whose copies can be reused.
        covered_parts: for `retake`, the parts of the earlier root, if `unchanged_sections` has exactly the copies of
            all that can be reached from these parts. Otherwise empty.

    Attributes:
        copies: the copies by the address of their holders. That of the root comes first.
        public_only_copies: the copies that leave out private attributes.
        size: a rough count of the parts, as a measure of the work that a snapshot takes.
        _node_by_address: the nodes that `node_of` has found so far, by the address of their holders.
        _unexpanded: the queue of `node_of`'s breadth-first search, which resumes on each call.
        _inherited_sections: the sections of the earlier snapshot that are still valid.
        _has_cycle_to_root: whether a part refers back to the root.
        _root_copy: the copy of the root; None if the root is not tracked, such as a number.
    """

    def __init__(
        self,
        name: str,
        root: Any,
        extent_of: Callable[[Any], Extent],
        skips: Callable[[Any], bool] | None = None,
        unchanged_sections: Sequence[_Section] = (),
        covered_parts: tuple[Any, ...] = (),
    ) -> None:
        self._root_node = Node(root, None, name)
        self._node_by_address = {object_id(root): self._root_node}
        self._unexpanded = deque([self._root_node])
        self.copies: dict[int, ShallowCopy] = {}
        self.public_only_copies: list[ShallowCopy] = []
        self.size = 0
        self._inherited_sections = unchanged_sections
        self._has_cycle_to_root = False
        # The lambda takes the place of `extent_of`, so that all attributes of the root are tracked.
        self._root_copy = _copy_if_tracked(lambda _: "all", skips, root)
        if self._root_copy is not None:
            self._copy_parts(self._root_copy, covered_parts, partial(_copy_if_tracked, extent_of, skips))

    def _copy_parts(
        self, root_copy: ShallowCopy, covered_parts: tuple[Any, ...], copy_part: Callable[[Any], ShallowCopy | None]
    ) -> None:
        """Add the root's copy, and then breadth-first a copy of everything in it, reusing the inherited copies."""
        copies = self.copies
        inherited_copies = _copies_in(self._inherited_sections)
        root_address = object_id(root_copy.holder)
        self._add(root_address, root_copy)
        # A shortcut for a root that has only been appended to: if it begins with the same parts as before, every
        # inherited copy is still reachable. These copies are then adopted without a traversal, and only the new parts
        # are visited.
        has_only_grown = (
            bool(covered_parts)
            and root_address not in inherited_copies
            and _has_same_parts([*covered_parts], [*root_copy.parts[: len(covered_parts)]])
        )
        if has_only_grown:
            copies |= inherited_copies
            self.size += sum(section.size for section in self._inherited_sections)
        pending = deque(root_copy.parts[len(covered_parts) :] if has_only_grown else root_copy.parts)
        while pending:
            part = pending.popleft()
            part_address = object_id(part)
            if part_address in copies:
                self._has_cycle_to_root |= part_address == root_address
            # The copy is None for a part that is not tracked.
            elif copy := inherited_copies.get(part_address) or copy_part(part):
                self._add(part_address, copy)
                pending += copy.parts
        # A section can be passed on to the next snapshot only if all its holders are still parts of this one.
        if not has_only_grown:
            reachable = copies.keys() - {root_address}
            self._inherited_sections = [
                section for section in self._inherited_sections if section.copies.keys() <= reachable
            ]

    def _add(self, holder_address: int, copy: ShallowCopy) -> None:
        self.copies[holder_address] = copy
        self.size += copy.size
        if copy.is_public_only:
            self.public_only_copies.append(copy)

    def retake(self, root: Any, extent_of: Callable[[Any], Extent]) -> Snapshot:
        """Return a new snapshot of `root`, reusing this snapshot's copies of the holders that have not changed.

        The root may be another object with mostly the same parts, such as a conversation with one more message. If
        nothing has changed, the result may be this snapshot itself. The filter `skips` is not passed on.
        """
        root_copy, name = self._root_copy, self._root_node.segment
        unchanged = [section for section in self._sections if section.detector.is_unchanged()]
        # This holds if every copy except the root's is in an unchanged section.
        are_parts_unchanged = sum(len(section.copies) for section in unchanged) == len(self.copies) - 1
        # There are three outcomes. If anything below the root may have changed, traverse all of the data, and reuse the
        # copies in the unchanged sections. If nothing has changed at all, this snapshot is still right. If only the
        # root has changed, `covered_parts` lets the new snapshot try its shortcut.
        if root_copy is None or not (root_copy.is_plain and are_parts_unchanged) or self._has_cycle_to_root:
            return Snapshot(name, root, extent_of, unchanged_sections=unchanged)
        if root is root_copy.holder and ChangeDetector([root_copy]).is_unchanged():
            return self
        return Snapshot(name, root, extent_of, unchanged_sections=unchanged, covered_parts=root_copy.parts)

    @cached_property
    def _sections(self) -> list[_Section]:
        """The plain copies, grouped into sections. The root is left out, because it is the most likely to change."""
        # Keep the full sections and regroup the rest, so that small sections do not accumulate.
        sections = [section for section in self._inherited_sections if len(section.copies) == _COPIES_PER_SECTION]
        addresses_without_root = islice(self.copies, 1, None)
        ungrouped = filterfalse(_copies_in(sections).__contains__, addresses_without_root)
        plain_addresses = (holder_address for holder_address in ungrouped if self.copies[holder_address].is_plain)
        while addresses := list(islice(plain_addresses, _COPIES_PER_SECTION)):
            sections.append(_Section({address: self.copies[address] for address in addresses}))
        return sections

    def __contains__(self, value: Any) -> bool:
        """Return whether this very object is a holder in the snapshot."""
        return object_id(value) in self.copies

    def node_of(self, holder: Any) -> Node:
        """Return the node with the shortest path to a holder, which must be in this snapshot.

        Only changed holders need a path, so paths are searched for on demand.
        """
        while object_id(holder) not in self._node_by_address:
            parent = self._unexpanded.popleft()
            for segment, part in _segments_in(self.copies[object_id(parent.holder)]):
                if part in self and object_id(part) not in self._node_by_address:
                    self._node_by_address[object_id(part)] = node = Node(part, parent, segment)
                    self._unexpanded.append(node)
        return self._node_by_address[object_id(holder)]

    def differences(self, later: Snapshot) -> list[Difference]:
        """Return the changes from this snapshot to a later one, in the holders that both contain.

        A new holder gets no difference of its own, because it is part of the change that added it.
        """
        if later is self:
            return []
        differences = []
        for holder_address, old_copy in self.copies.items():
            new_copy = later.copies.get(holder_address, old_copy)
            # The holder is gone, or its copy was reused because it is unchanged.
            if new_copy is old_copy:
                continue
            if not _has_same_parts(old_copy.items, new_copy.items):
                differences.append(Difference(self.node_of(old_copy.holder), "items", old_copy.items, new_copy.items))
            before, after = old_copy.attributes, new_copy.attributes
            # Only one of the copies has the private attributes, so those cannot be compared.
            if old_copy.is_public_only != new_copy.is_public_only:
                before, after = public_attributes(before), public_attributes(after)
            if not _has_same_parts(before, after):
                differences.append(Difference(self.node_of(old_copy.holder), "attributes", before, after))
        return differences


def _copy_if_tracked(
    extent_of: Callable[[Any], Extent], skips: Callable[[Any], bool] | None, value: Any
) -> ShallowCopy | None:
    """Return a shallow copy of a value, or None if the value is not tracked.

    Immutable values, callables and iterators other than in-memory streams never are.
    """
    kind = kind_of(value)
    if kind in ("atom", "callable") or (skips and skips(value)):
        return None
    if kind == "iterator" and not isinstance(value, StringIO | BytesIO):
        return None
    extent = extent_of(value) if kind in ("object", "record") else "all"
    return None if extent == "none" else copy_shallowly(value, is_public=extent == "public")


def _copies_in(sections: Sequence[_Section]) -> dict[int, ShallowCopy]:
    """Return the copies in all sections, by the address of their holders."""
    copies: dict[int, ShallowCopy] = {}
    for section in sections:
        copies |= section.copies
    return copies


def _segments_in(copy: ShallowCopy) -> Iterator[tuple[Any, Any]]:
    """Yield each part of a copy that is not a JSON scalar, as a pair of its `Node.segment` and the part."""
    if not copy.parts:
        return
    items = copy.items
    if isinstance(items, dict | list):
        pairs = items.items() if isinstance(items, dict) else enumerate(items)
        yield from (([key], part) for key, part in pairs if type(part) not in SCALARS)
    yield from ((f".{name}", part) for name, part in copy.attributes.items() if type(part) not in SCALARS)


def _has_same_parts(before: Any, after: Any) -> bool:
    """Return whether the items or attributes from two shallow copies are the same, scalars included.

    Lists and dicts are compared in order, by `is_same`. Sets, bytes and None are compared by equality.
    """
    if not isinstance(before, dict | list):
        return bool(before == after)
    if len(before) != len(after):
        return False
    if isinstance(before, dict):
        has_same_keys = _has_same_parts(list(before), list(after))
        return has_same_keys and _has_same_parts(list(before.values()), list(after.values()))
    # The first test is a faster way to the usual result.
    return all(map(is_, before, after)) or all(map(is_same, before, after))
