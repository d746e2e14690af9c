"""Carries the classes of a value over to an edit in plain JSON, so that a union does not choose its members anew."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from osprotocol._values.edits.class_tree import ClassTree, spellings_of, to_layout, to_tree
from osprotocol._values.identity.content import canonical
from osprotocol._values.json import decode
from osprotocol._values.schemas.reader import Schema, child_branches, schemas_at
from osprotocol._values.serialization.provenance import Provenance, provenance_of
from osprotocol._values.type_metadata import metadata_for, notes_in

Fits: TypeAlias = Callable[[Any, Schema], bool]
"""Whether JSON data fits a part of the schema."""


def has_union_of_records(schema: Any) -> bool:
    """Whether a union in a schema has several members that may be or hold records. ``Order | None`` has one."""
    if isinstance(schema, list):
        return any(map(has_union_of_records, schema))
    if not isinstance(schema, dict):
        return False
    members = schema.get("anyOf")
    if isinstance(members, list) and sum(map(_may_hold_record, members)) > 1:
        return True
    return any(map(has_union_of_records, schema.values()))


def _may_hold_record(member: Any) -> bool:
    return isinstance(member, dict) and member.get("type") in (None, "object", "array")


def with_classes_of(before: str, after: str, schema: Schema, fits: Fits) -> str:
    """The JSON of an edited value, with the earlier classes of the records for which it names none itself."""
    earlier = provenance_of(before)
    if not earlier.layout:
        return after
    own = provenance_of(after)
    old, new = decode(before), decode(after)
    try:
        tree = to_tree(new, own.layout, schema)
        named = to_layout([(new, tree)])
        _Edit(schema, earlier, fits).carry(old, new, to_tree(old, earlier.layout, schema), tree, schemas_at(schema))
        bases = {**earlier.bases_by_class, **own.bases_by_class}
        notes = notes_in(after)
    except (ValueError, TypeError, LookupError, AttributeError):
        return after  # whoever loads the value reports a damaged annex
    layout = to_layout([(new, tree)])
    if layout == named:
        return after
    return after.rstrip() + metadata_for(notes | own._replace(layout=layout, bases_by_class=bases).as_notes())


@dataclass(frozen=True, slots=True)
class _Edit:
    """Decides which classes survive an edit of a value with this schema and provenance."""

    root: Schema
    earlier: Provenance
    fits: Fits

    def carry(self, old: Any, new: Any, source: ClassTree, target: ClassTree, schemas: list[Schema]) -> None:
        """Add to `target`, the classes of `new`, those of `old` that still hold."""
        if target.name or source == ClassTree():
            return  # an instance has its own classes throughout
        origins: dict[Any, Any] = {}
        if isinstance(old, list) and isinstance(new, list):
            origins = _origins_of_items(old, new, source)
        elif isinstance(old, dict) and isinstance(new, dict) and self._keeps_class(old, new, source.name, schemas):
            target.name = source.name
            origins = {key: was for key in new for was in reversed(spellings_of(key, schemas)) if was in old}
        for key, was in origins.items():
            part = target.parts.setdefault(key, ClassTree())
            self.carry(old[was], new[key], source.at(was), part, child_branches(schemas, key, self.root))

    def _keeps_class(self, old: dict[str, Any], new: dict[str, Any], name: str, schemas: list[Schema]) -> bool:
        if not name or canonical(old) == canonical(new):
            return True
        members = [schema for schema in schemas if "properties" in schema]
        # Where the schema has the class under another name, it may be any member that the old data fits.
        own = self._named(name, members) or [member for member in members if self.fits(old, member)]
        if not all(self.fits(new, member) for member in own):
            return False
        # A class ignores unknown keys, so the edit fits it even if it has added the fields of another member.
        foreign = [key for key in new.keys() - old.keys() if not _declaring(key, own)]
        return not any(self.fits(new, member) for key in foreign for member in _declaring(key, members))

    def _named(self, name: str, members: list[Schema]) -> list[Schema]:
        """The members for a class, or else for the nearest of its bases."""
        for qualified in self.earlier.lineage_of(name):
            short = qualified.rpartition(".")[2]
            if (definition := self.root.get("$defs", {}).get(short)) in members:
                return [definition]
        return []


def _declaring(key: str, members: list[Schema]) -> list[Schema]:
    return [member for member in members if member["properties"].keys() & spellings_of(key, [member])]


def _origins_of_items(old: list[Any], new: list[Any], classes: ClassTree) -> dict[int, int]:
    """By its new position, the old position of each item whose classes are not in doubt."""
    old_texts, new_texts = list(map(canonical, old)), list(map(canonical, new))
    if len(old) == len(new):
        changed = {at for at, text in enumerate(new_texts) if text != old_texts[at]}
        has_moved = {old_texts[at] for at in changed} & {new_texts[at] for at in changed}
        if not has_moved:
            doubtful = changed - _edited_in_place(old, new, sorted(changed), classes)
            return {at: at for at in range(len(new)) if at not in doubtful}
    return _origins_by_content(old_texts, new_texts, classes)


def _edited_in_place(old: list[Any], new: list[Any], changed: list[int], classes: ClassTree) -> set[int]:
    """Those of the changed items that cannot have traded places with one of another class."""
    if _are_alike(changed, classes):
        return set(changed)
    owners = defaultdict[bytes, list[int]](list)
    for at in changed:
        for field in _fields_of(old[at]):
            owners[field].append(at)
    # A field that only one item had, such as an id, identifies it.
    unique = {field: positions[0] for field, positions in owners.items() if len(positions) == 1}
    return {at for at in changed if {unique[field] for field in _fields_of(new[at]) if field in unique} == {at}}


def _fields_of(item: Any) -> list[bytes]:
    return [canonical([key, part]) for key, part in item.items()] if isinstance(item, dict) else []


def _origins_by_content(old_texts: list[bytes], new_texts: list[bytes], classes: ClassTree) -> dict[int, int]:
    """Pair equal items. Of equal ones with different classes, nothing says which was removed or copied."""
    old_positions = _positions_by_text(old_texts)
    origins: dict[int, int] = {}
    for text, positions in _positions_by_text(new_texts).items():
        candidates = old_positions.get(text, [])
        if len(candidates) == len(positions):
            origins.update(zip(positions, candidates, strict=True))
        elif candidates and _are_alike(candidates, classes):
            origins.update(dict.fromkeys(positions, candidates[0]))
    return origins


def _positions_by_text(texts: list[bytes]) -> dict[bytes, list[int]]:
    positions: dict[bytes, list[int]] = {}
    for at, text in enumerate(texts):
        positions.setdefault(text, []).append(at)
    return positions


def _are_alike(positions: list[int], classes: ClassTree) -> bool:
    return all(classes.at(at) == classes.at(positions[0]) for at in positions)
