"""What live data holds at one moment, and how it differs later. Only containers are copied, and each on its own."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from io import BytesIO, StringIO
from itertools import filterfalse, islice
from operator import is_
from typing import Any, Final, Literal, NamedTuple, TypeAlias

from osprotocol._values.inspection.columns import address
from osprotocol._values.inspection.kinds import SCALARS, kind_of
from osprotocol._values.state.readings import Batch, Reading, public_in, read

ABSENT: Final = object()
"""In place of a key or an attribute that is not there."""
Extent: TypeAlias = Literal["all", "public", "none"]
"""Which attributes of an object are data."""
_SECTION_READINGS: Final = 128
"""One change makes the next snapshot read its whole section again."""


class Node(NamedTuple):
    """The place of a container, a record or an object.

    Attributes:
        holder: the live one.
        parent: where it was found; None for a root.
        step: from there to it: ``.name`` for an attribute, ``[key]`` for an item. The name of a root.
    """

    holder: Any
    parent: Node | None
    step: Any

    @property
    def lineage(self) -> list[Node]:
        """The nodes from its root to it."""
        found, node = [], self
        while node.parent is not None:
            found.append(node)
            node = node.parent
        return [node, *reversed(found)]

    @property
    def name(self) -> str:
        """As code would write it."""
        return "".join(one.step if isinstance(one.step, str) else repr(one.step) for one in self.lineage)


class Difference(NamedTuple):
    """The items or the attributes of a node at two moments."""

    node: Node
    part: Literal["items", "attributes"]
    before: Any
    after: Any

    @property
    def keys(self) -> list[Any]:
        """Of a dict, those that were set or removed."""
        before, after = self.before, self.after
        changed = [key for key, value in after.items() if not is_same(before.get(key, ABSENT), value)]
        return changed + [key for key in before if key not in after]

    @property
    def span(self) -> tuple[int, int, int]:
        """Of a list: where the difference begins, and where it ends before and after."""
        before, after = self.before, self.after
        start, shorter = 0, min(len(before), len(after))
        while start < shorter and is_same(before[start], after[start]):
            start += 1
        kept = 0
        while start + kept < shorter and is_same(before[-1 - kept], after[-1 - kept]):
            kept += 1
        return start, len(before) - kept, len(after) - kept


def is_same(one: Any, other: Any) -> bool:
    """Whether a place that held one value has not changed if it holds the other."""
    return one is other or (type(one) is type(other) and type(one) in SCALARS and one == other)


class _Section:
    """Plain readings that are checked together."""

    def __init__(self, readings: dict[int, Reading]) -> None:
        self.readings = readings
        self.batch = Batch(readings.values())
        self.size = sum(reading.size for reading in readings.values())


class Snapshot:
    """Everything that can be reached from a value.

    Args:
        name: of the value.
        root: the value.
        extent_of: which attributes of a record or another object count. Of the root, all do.
        skips: whether to leave out a part, with all that it holds.
        unchanged: what `retaken` has found to need no reading.
        covered: the parts of the earlier root, if `unchanged` is exactly what can be reached from them.

    Attributes:
        readings: by the address of their holder.
        partly_read: the readings without private attributes.
        size: about how many parts it has.
    """

    def __init__(
        self,
        name: str,
        root: Any,
        extent_of: Callable[[Any], Extent],
        skips: Callable[[Any], bool] | None = None,
        unchanged: Sequence[_Section] = (),
        covered: tuple[Any, ...] = (),
    ) -> None:
        self._root = Node(root, None, name)
        self._nodes = {address(root): self._root}
        self._unexpanded = deque([self._root])
        self.readings: dict[int, Reading] = {}
        self.partly_read: list[Reading] = []
        self.size = 0
        self._inherited = unchanged
        self._holds_itself = False
        self._top = _read(lambda _: "all", skips, root)
        if self._top is not None:
            self._read_parts(self._top, covered, partial(_read, extent_of, skips))

    def _read_parts(self, top: Reading, covered: tuple[Any, ...], read_part: Callable[[Any], Reading | None]) -> None:
        readings, known, root = self.readings, _readings_in(self._inherited), address(top.holder)
        self._add(root, top)
        has_only_grown = bool(covered) and root not in known and _is_equal([*covered], [*top.parts[: len(covered)]])
        if has_only_grown:
            readings |= known
            self.size += sum(section.size for section in self._inherited)
        pending = deque(top.parts[len(covered) :] if has_only_grown else top.parts)
        while pending:
            key = address(part := pending.popleft())
            if key in readings:
                self._holds_itself |= key == root
            elif reading := known.get(key) or read_part(part):
                self._add(key, reading)
                pending += reading.parts
        if not has_only_grown:
            parts = readings.keys() - {root}
            self._inherited = [section for section in self._inherited if section.readings.keys() <= parts]

    def _add(self, key: int, reading: Reading) -> None:
        self.readings[key] = reading
        self.size += reading.size
        if reading.is_public:
            self.partly_read.append(reading)

    def retaken(self, root: Any, extent_of: Callable[[Any], Extent]) -> Snapshot:
        """Return a snapshot of a value that may have the same parts, such as a conversation with one more message.

        What has not changed is not read again. If nothing has, the result may be this snapshot.
        """
        top, name = self._top, self._root.step
        unchanged = [section for section in self._sections if section.batch.is_unchanged()]
        are_parts_unchanged = sum(len(section.readings) for section in unchanged) == len(self.readings) - 1
        if top is None or not (top.is_plain and are_parts_unchanged) or self._holds_itself:
            return Snapshot(name, root, extent_of, unchanged=unchanged)
        if root is top.holder and Batch([top]).is_unchanged():
            return self
        return Snapshot(name, root, extent_of, unchanged=unchanged, covered=top.parts)

    @cached_property
    def _sections(self) -> list[_Section]:
        """Its plain readings, except that of the root, which is the most likely to change or go."""
        sections = [section for section in self._inherited if len(section.readings) == _SECTION_READINGS]
        others = filterfalse(_readings_in(sections).__contains__, islice(self.readings, 1, None))
        plain = (key for key in others if self.readings[key].is_plain)
        while readings := {key: self.readings[key] for key in islice(plain, _SECTION_READINGS)}:
            sections.append(_Section(readings))
        return sections

    def __contains__(self, value: Any) -> bool:
        return address(value) in self.readings

    def node_of(self, holder: Any) -> Node:
        """Return the nearest place of something that it contains. Only changes need one, so it is found on demand."""
        while address(holder) not in self._nodes:
            parent = self._unexpanded.popleft()
            for step, part in _steps_in(self.readings[address(parent.holder)]):
                if part in self and address(part) not in self._nodes:
                    self._nodes[address(part)] = node = Node(part, parent, step)
                    self._unexpanded.append(node)
        return self._nodes[address(holder)]

    def differences(self, later: Snapshot) -> list[Difference]:
        """What has changed in the holders that are still there. A new one is part of the change that added it."""
        if later is self:
            return []
        found = []
        for key, then in self.readings.items():
            now = later.readings.get(key, then)
            if now is then:
                continue
            if not _is_equal(then.items, now.items):
                found.append(Difference(self.node_of(then.holder), "items", then.items, now.items))
            before, after = then.attributes, now.attributes
            if then.is_public != now.is_public:
                before, after = public_in(before), public_in(after)
            if not _is_equal(before, after):
                found.append(Difference(self.node_of(then.holder), "attributes", before, after))
        return found


def _read(extent_of: Callable[[Any], Extent], skips: Callable[[Any], bool] | None, value: Any) -> Reading | None:
    kind = kind_of(value)
    if kind in ("atom", "callable") or (skips and skips(value)):
        return None
    if kind == "iterator" and not isinstance(value, StringIO | BytesIO):
        return None
    extent = extent_of(value) if kind in ("object", "record") else "all"
    return None if extent == "none" else read(value, is_public=extent == "public")


def _readings_in(sections: Sequence[_Section]) -> dict[int, Reading]:
    found: dict[int, Reading] = {}
    for section in sections:
        found |= section.readings
    return found


def _steps_in(reading: Reading) -> Iterator[tuple[Any, Any]]:
    """Yield the parts of a reading, each with the step that leads to it."""
    if not reading.parts:
        return
    items = reading.items
    if isinstance(items, dict | list):
        pairs = items.items() if isinstance(items, dict) else enumerate(items)
        yield from (([key], part) for key, part in pairs if type(part) not in SCALARS)
    yield from ((f".{name}", part) for name, part in reading.attributes.items() if type(part) not in SCALARS)


def _is_equal(before: Any, after: Any) -> bool:
    if not isinstance(before, dict | list):
        return bool(before == after)
    if len(before) != len(after):
        return False
    if isinstance(before, dict):
        return _is_equal(list(before), list(after)) and _is_equal(list(before.values()), list(after.values()))
    return all(map(is_, before, after)) or all(map(is_same, before, after))
