"""What live data holds at one moment, and how it differs later. Only containers are copied, and each on its own."""

from __future__ import annotations

from collections import ChainMap, UserDict, UserList, deque
from collections.abc import Callable, Iterator
from io import BytesIO, StringIO
from operator import is_
from typing import Any, Final, Literal, NamedTuple, TypeAlias

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import SCALARS, attributes_of, base_of, kind_of

ABSENT: Final = object()
"""In place of a key or an attribute that is not there."""
Extent: TypeAlias = Literal["all", "public", "none"]
"""Which attributes of an object are data."""


class Node(NamedTuple):
    """A container, a record or an object, and what it held.

    Attributes:
        holder: the live one.
        parent: where it was found; None for a root.
        step: from there to it: ``.name`` for an attribute, ``[key]`` for an item. The name of a root.
        items: a dict, a list or a set; the content of a buffer or an array as bytes; None if it has no items.
        attributes: by name.
        is_public: its private attributes were left out.
    """

    holder: Any
    parent: Node | None
    step: Any
    items: Any
    attributes: dict[str, Any]
    is_public: bool = False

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


class Snapshot:
    """Everything that can be reached from a value.

    Args:
        name: of the value.
        root: the value.
        extent_of: which attributes of a record or another object count. Of the root, all do.
        skips: whether to leave out a part, with all that it holds.

    Attributes:
        nodes: by the id of their holder.
        size: about how many parts were read.
    """

    def __init__(
        self, name: str, root: Any, extent_of: Callable[[Any], Extent], skips: Callable[[Any], bool] | None = None
    ) -> None:
        self.nodes: dict[int, Node] = {}
        self.size = 0
        pending: deque[tuple[Any, Node | None, Any]] = deque([(root, None, name)])
        while pending:
            value, parent, step = pending.popleft()
            kind = kind_of(value)
            if id(value) in self.nodes or kind in ("atom", "callable") or (skips and skips(value)):
                continue
            if kind == "iterator" and not isinstance(value, StringIO | BytesIO):
                continue
            extent = extent_of(value) if kind in ("object", "record") and parent is not None else "all"
            if extent == "none":
                continue
            items = items_of(value)
            has_attributes = kind in ("record", "object") or (kind != "array" and hasattr(type(value), "__weakref__"))
            is_wrapper = isinstance(value, UserDict | UserList | ChainMap)
            node = Node(value, parent, step, items, attributes_of(value) if has_attributes or is_wrapper else {})
            if extent == "public":
                node = node._replace(attributes=public_in(node.attributes), is_public=True)
            self.nodes[id(value)] = node
            self.size += 1 + len(node.attributes) + len(items or ()) // 20
            pending += [(part, node, step) for step, part in _parts(node)]

    def differences(self, later: Snapshot) -> list[Difference]:
        """What has changed in the nodes that are still there. A new one is part of the change that added it."""
        found = []
        for key, node in self.nodes.items():
            now = later.nodes.get(key)
            if now is None:
                continue
            if not _is_equal(node.items, now.items):
                found.append(Difference(node, "items", node.items, now.items))
            before, after = node.attributes, now.attributes
            if node.is_public != now.is_public:
                before, after = public_in(before), public_in(after)
            if not _is_equal(before, after):
                found.append(Difference(node, "attributes", before, after))
        return found


def public_in(attributes: dict[str, Any]) -> dict[str, Any]:
    """The attributes whose names do not begin with an underscore."""
    return {name: one for name, one in attributes.items() if name[:1] != "_"}


def items_of(value: Any) -> Any:
    """See `Node.items`."""
    base = base_of(type(value))
    if base is not None:
        if issubclass(base, dict):
            return dict(base.items(value))
        return (set if base in (set, frozenset) else list)(base.__iter__(value))
    if isinstance(value, StringIO | BytesIO):
        return None if value.closed else canonical([value.getvalue(), value.tell()])
    return canonical(value) if kind_of(value) in ("array", "buffer") else None


def _parts(node: Node) -> Iterator[tuple[Any, Any]]:
    items = node.items
    if isinstance(items, dict | list):
        values = items.values() if isinstance(items, dict) else items
        if not SCALARS.issuperset(map(type, values)):
            pairs = items.items() if isinstance(items, dict) else enumerate(items)
            yield from (([key], part) for key, part in pairs if type(part) not in SCALARS)
    yield from ((f".{name}", part) for name, part in node.attributes.items() if type(part) not in SCALARS)


def _is_equal(before: Any, after: Any) -> bool:
    if not isinstance(before, dict | list):
        return bool(before == after)
    if len(before) != len(after):
        return False
    if isinstance(before, dict):
        return _is_equal(list(before), list(after)) and _is_equal(list(before.values()), list(after.values()))
    return all(map(is_, before, after)) or all(map(is_same, before, after))
