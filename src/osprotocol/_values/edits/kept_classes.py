"""Carries the classes of a payload over to an edited version that arrives as plain JSON.

If a type has a union such as ``Refund | Charge`` whose members accept the same JSON, only the type metadata says which
class an object had. An edit from the console or the CLI has no metadata, so pydantic would choose again, and could turn
a refund into a charge. This module matches the edited objects with the original ones, and copies the class wherever the
match is clear. An object without a clear match gets no class, which leaves the choice to the union.

A *record* is a model or dataclass. A value's `Provenance` is the part of its type metadata that names its classes, in a
compact *layout*. A *member* is the subschema of one alternative of a union.

`_lifecycle/edits.py` calls `with_classes_of`. It converts both versions' layouts to trees (`class_tree.py`), copies
classes from the old tree to the new, and converts that back. `_keeps_class` decides for an object, and
`_origins_of_items` says which old item each item of a list was.
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from osprotocol._values.edits.class_tree import ClassTree, spellings_of, to_layout, to_tree
from osprotocol._values.identity.content import canonical
from osprotocol._values.json import decode
from osprotocol._values.schemas.reader import Schema, branches_at, child_branches
from osprotocol._values.serialization.provenance import Provenance, provenance_of
from osprotocol._values.type_metadata import metadata_for, notes_in

Fits: TypeAlias = Callable[[Any, Schema], bool]
"""A function that returns whether JSON data is valid for a subschema."""


def has_union_of_records(schema: Any) -> bool:
    """Return whether any union in a schema has several members that may be or contain records.

    ``Order | None`` has only one, so its class is never ambiguous.
    """
    if isinstance(schema, list):
        return any(map(has_union_of_records, schema))
    if not isinstance(schema, dict):
        return False
    members = schema.get("anyOf")
    if isinstance(members, list) and sum(map(_may_hold_record, members)) > 1:
        return True
    return any(map(has_union_of_records, schema.values()))


def _may_hold_record(member: Any) -> bool:
    """Return whether a member may be or contain a record. A member without a type, such as a ``$ref``, may."""
    return isinstance(member, dict) and member.get("type") in (None, "object", "array")


def with_classes_of(before: str, after: str, schema: Schema, fits: Fits) -> str:
    """Return the stored text of an edited value, with the classes of the previous version added to its metadata.

    Classes that the edit names itself, as one from Python code does, take precedence.

    Args:
        before: the JSON of the previous version, with its type metadata.
        after: the JSON of the edited version, with any type metadata.
        schema: the JSON Schema of the value's type.
        fits: validates data against a subschema.
    """
    old_provenance = provenance_of(before)
    if not old_provenance.layout:
        return after
    new_provenance = provenance_of(after)
    old, new = decode(before), decode(after)
    try:
        new_tree = to_tree(new, new_provenance.layout, schema)
        initial_layout = to_layout([(new, new_tree)])
        old_tree = to_tree(old, old_provenance.layout, schema)
        _ClassMatcher(schema, old_provenance, fits).copy_classes(old, new, old_tree, new_tree, branches_at(schema))
        bases = {**old_provenance.bases_by_class, **new_provenance.bases_by_class}
        notes = notes_in(after)
    except ValueError, TypeError, LookupError, AttributeError:
        return after  # the metadata is damaged, which is reported when the value is loaded
    layout = to_layout([(new, new_tree)])
    # No class was copied.
    if layout == initial_layout:
        return after
    provenance = new_provenance._replace(layout=layout, bases_by_class=bases)
    # Type metadata is whitespace after the JSON, so `rstrip` removes the edit's own, which `notes` has.
    return after.rstrip() + metadata_for(notes | provenance.as_notes())


@dataclass(frozen=True, slots=True)
class _ClassMatcher:
    """Decides which classes survive one edit.

    Attributes:
        root: the JSON Schema of the whole value.
        old_provenance: the provenance of the previous version.
        fits: validates data against a subschema.
    """

    root: Schema
    old_provenance: Provenance
    fits: Fits

    def copy_classes(self, old: Any, new: Any, old_tree: ClassTree, new_tree: ClassTree, schemas: list[Schema]) -> None:
        """Copy the classes that still apply from `old_tree` to `new_tree`, recursively.

        `old` and `new` are the same part of the value before and after the edit, and `schemas` are the subschemas that
        may describe that part.
        """
        if new_tree.name or old_tree == ClassTree():
            return  # the edit names the classes of this whole part itself, or there are none to copy
        old_key_by_new_key: dict[Any, Any] = {}
        if isinstance(old, list) and isinstance(new, list):
            old_key_by_new_key = _origins_of_items(old, new, old_tree)
        elif isinstance(old, dict) and isinstance(new, dict) and self._keeps_class(old, new, old_tree.name, schemas):
            new_tree.name = old_tree.name
            # The edit may use another alias of a field. The last match wins, so `reversed` prefers the same key.
            old_key_by_new_key = {
                key: old_key for key in new for old_key in reversed(spellings_of(key, schemas)) if old_key in old
            }
        for key, old_key in old_key_by_new_key.items():
            child_tree = new_tree.parts.setdefault(key, ClassTree())
            self.copy_classes(
                old[old_key], new[key], old_tree.at(old_key), child_tree, child_branches(schemas, key, self.root)
            )

    def _keeps_class(self, old: dict[str, Any], new: dict[str, Any], class_name: str, schemas: list[Schema]) -> bool:
        """Return whether an edited object still belongs to its previous class.

        It does if it still fits that class, and has not gained a field of another member of the union that it also
        fits. An object without a class always passes, so that the records inside it are compared.
        """
        if not class_name or canonical(old) == canonical(new):
            return True
        members = [schema for schema in schemas if "properties" in schema]
        # If the schema has the class under another name, it may be any member that the old data fits.
        previous_members = self._members_for_class(class_name, members) or [
            member for member in members if self.fits(old, member)
        ]
        # If the old class cannot be told among several members, the edit must fit them all.
        if not all(self.fits(new, member) for member in previous_members):
            return False
        # A class ignores unknown keys, so the edit fits it even if it has added the fields of another member.
        foreign_keys = [key for key in new.keys() - old.keys() if not _members_declaring(key, previous_members)]
        return not any(self.fits(new, member) for key in foreign_keys for member in _members_declaring(key, members))

    def _members_for_class(self, class_name: str, members: list[Schema]) -> list[Schema]:
        """Return the union's member for a class, or else for its nearest base, as a list of at most one."""
        for qualified_name in self.old_provenance.lineage_of(class_name):
            short_name = qualified_name.rpartition(".")[2]
            if (definition := self.root.get("$defs", {}).get(short_name)) in members:
                return [definition]
        return []


def _members_declaring(key: str, members: list[Schema]) -> list[Schema]:
    """Return the members of a union that have a field with this key, as its name or an alias."""
    return [member for member in members if member["properties"].keys() & spellings_of(key, [member])]


def _origins_of_items(old: list[Any], new: list[Any], old_tree: ClassTree) -> dict[int, int]:
    """Map the new index of each list item to its old index, leaving out the items whose class would be a guess.

    If the list has kept its length and no item has moved unchanged, the items are matched by index. Otherwise only
    unchanged items are matched, by content. With B2 for an edited B::

        [A, B] -> [A, B2]   {0: 0, 1: 1}
        [A, B] -> [B, A]    {0: 1, 1: 0}
        [A, B] -> [B2]      {}
    """
    old_texts, new_texts = list(map(canonical, old)), list(map(canonical, new))
    if len(old) == len(new):
        changed = {index for index, text in enumerate(new_texts) if text != old_texts[index]}
        moved_texts = {old_texts[index] for index in changed} & {new_texts[index] for index in changed}
        if not moved_texts:
            uncertain = changed - _edited_in_place(old, new, sorted(changed), old_tree)
            return {index: index for index in range(len(new)) if index not in uncertain}
    return _origins_by_content(old_texts, new_texts, old_tree)


def _edited_in_place(old: list[Any], new: list[Any], changed: list[int], old_tree: ClassTree) -> set[int]:
    """Return the indexes among `changed` whose items cannot have traded places with an item of another class.

    That holds for all of them if they had the same classes. Otherwise an item must have kept a field value that only it
    had among the changed items, such as ``"id": 7``, and have no such value of another item.
    """
    if _have_same_classes(changed, old_tree):
        return set(changed)
    indexes_by_field = defaultdict[bytes, list[int]](list)
    for index in changed:
        for field in _field_texts(old[index]):
            indexes_by_field[field].append(index)
    index_by_unique_field = {field: indexes[0] for field, indexes in indexes_by_field.items() if len(indexes) == 1}
    in_place = set()
    for index in changed:
        new_fields = _field_texts(new[index])
        origins = {index_by_unique_field[field] for field in new_fields if field in index_by_unique_field}
        if origins == {index}:
            in_place.add(index)
    return in_place


def _field_texts(item: Any) -> list[bytes]:
    """Return the canonical JSON of each (key, value) pair of an object. Any other value has none."""
    return [canonical([key, part]) for key, part in item.items()] if isinstance(item, dict) else []


def _origins_by_content(old_texts: list[bytes], new_texts: list[bytes], old_tree: ClassTree) -> dict[int, int]:
    """Map new indexes to the old indexes of equal items, given the canonical JSON of each item.

    If equal items had different classes and their number has changed, nothing says which was removed or copied, so they
    are left out.
    """
    old_indexes_by_text = _positions_by_text(old_texts)
    origins: dict[int, int] = {}
    for text, new_indexes in _positions_by_text(new_texts).items():
        old_indexes = old_indexes_by_text.get(text, [])
        if len(old_indexes) == len(new_indexes):
            origins.update(zip(new_indexes, old_indexes, strict=True))
        elif old_indexes and _have_same_classes(old_indexes, old_tree):
            origins.update(dict.fromkeys(new_indexes, old_indexes[0]))
    return origins


def _positions_by_text(texts: list[bytes]) -> dict[bytes, list[int]]:
    positions: dict[bytes, list[int]] = {}
    for position, text in enumerate(texts):
        positions.setdefault(text, []).append(position)
    return positions


def _have_same_classes(indexes: list[int], old_tree: ClassTree) -> bool:
    """Return whether the old items at these indexes all had the same classes, including those nested in them."""
    return all(old_tree.at(index) == old_tree.at(indexes[0]) for index in indexes)
