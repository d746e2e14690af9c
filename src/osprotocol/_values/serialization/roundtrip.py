"""Compares a value with what is read from its JSON: what notes can bring back, what is lost, and what changes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from datetime import UTC, date, datetime, time
from functools import cached_property
from itertools import compress, repeat
from typing import Any, NamedTuple, cast

from pydantic import BaseModel

from osprotocol._foundation import limits
from osprotocol._foundation.clock import unfrozen
from osprotocol._values.frames import arrays, scalars
from osprotocol._values.inspection.columns import MANY, IrregularError
from osprotocol._values.inspection.kinds import LIVE, SCALARS, fields_of, kind_of, kind_of_class
from osprotocol._values.inspection.traversal import classes_in
from osprotocol._values.iterators import Drained
from osprotocol._values.problems import find_problem, path_of
from osprotocol._values.serialization.binary import as_utf8
from osprotocol._values.serialization.bulk_roundtrip import FLAT, SameColumns
from osprotocol._values.serialization.restoration import class_note, details_of, label_of, restore_itself
from osprotocol._values.type_metadata import Notes

_MISSING: Any = object()


class Loss(NamedTuple):
    """A part of a value that does not come back as it is, although the value can be stored.

    Attributes:
        path: where it is.
        text: what is lost, and what to do. It names the field, and is the same for every item of a list.
        is_excluded: its type excludes the field from JSON.
    """

    path: str
    text: str
    is_excluded: bool = False


class Problem(NamedTuple):
    """Why a part of a value cannot be stored.

    Attributes:
        lacks_type: it would come back as another class, because its own is not declared.
    """

    path: str
    message: str
    lacks_type: bool = False


class RoundTrip:
    """One comparison.

    Args:
        excluded: the fields that the type keeps out of JSON, as (class, name); the class of a TypedDict is `dict`.
        undeclared: paths of the parts that have no declared type, in which a tuple comes back as a list.

    Attributes:
        losses: what is lost.
        changes: what comes back unequal, as the same class. It is a loss if its JSON stays the same, else a problem.
        problems: why the value cannot be stored.
    """

    def __init__(self, excluded: Collection[tuple[type, str]] = (), undeclared: Collection[tuple[str, ...]] = ()):
        self.losses: list[Loss] = []
        self.changes: list[Loss] = []
        self.problems: list[Problem] = []
        self._excluded, self._undeclared = excluded, undeclared
        self._path: list[Any] = []
        self._owners: list[type | None] = []
        self._compared: dict[tuple[int, int], Any] = {}
        self._is_stored, self._is_key = True, False
        self._is_regular = True  # or each list in one that is not would be tried again

    def compare(self, value: Any, back: Any) -> Notes:
        """The notes that make `back` the same as `value`, as far as notes can. Neither is changed."""
        cls: Any = type(value)
        if value is back or len(self._path) > 2 * limits.JSON_DEPTH:
            return {}
        if cls is type(back) and isinstance(value, BaseModel):
            return self._model(value, back)
        kind, notes = kind_of_class(cls), Notes()
        if self._is_stored and not (cls is type(back) and (kind == "record" or cls in (list, tuple, dict))):
            notes = self._notes(value, back)
            if cls is not Drained and notes:
                back = restore_itself(back, notes)
        if cls is not type(back) and unfrozen(cls) is not type(back) and not self._may_differ(value, back):
            return notes if "as" in notes else {}
        if kind == "sequence":
            return notes | self._sequence(value, back)
        if kind == "mapping":
            return notes | self._mapping(value, back)
        if kind == "record":
            return notes | self._record(value, back)
        if kind == "set":
            return notes | self._set(value, back)
        self._leaf(value, back)
        return notes

    def is_same(self, one: Any, other: Any) -> bool:
        """Whether two values are the same as they are. Live objects count by their class and plain attributes."""
        if (id(one), id(other)) in self._compared:
            return True  # it contains itself
        inner = RoundTrip()
        inner._compared, inner._path = self._compared, [*self._path, ""]
        self._compared[id(one), id(other)] = one, other
        inner.compare_restored(one, other)
        is_same = not (inner.losses or inner.changes or inner.problems)
        if not is_same:
            del self._compared[id(one), id(other)]
        return is_same

    def compare_restored(self, value: Any, back: Any) -> None:
        """As `compare`, where `back` has all the notes that it will get."""
        self._is_stored = False
        self.compare(value, back)

    def _notes(self, value: Any, back: Any) -> Notes:
        """The notes on a value itself, without its parts: its details, and its class if JSON loses that."""
        cls, read = type(value), type(back)
        notes = details_of(value)
        if cls is read and notes == details_of(back):
            notes = {}
        if scalars.name_of(cls) is not None:
            return notes | scalars.notes_on(value)
        if cls is read or (cls is int and not self._is_key):
            return notes
        if read is str:
            return notes | self._class_of_text(value, back)
        if cls is tuple and self._is_in_undeclared_part():
            return notes
        return notes | class_note(cls, read)

    def _class_of_text(self, value: Any, text: str) -> Notes:
        """The notes that turn a string back into the value that it was written for."""
        cls = type(value)
        if arrays.name_of(cls) is not None:
            return {"array": True}
        if cls is bytes:
            written = as_utf8(value)
            if written == text.encode():
                return {"as": "bytes"} if written is value else {"as": "bytes", "binary": True}
        restorable_bases = (date, time, int) if self._is_key else (date, time)
        if cls is not bool and issubclass(cls, restorable_bases):
            cls = next(base for base in cls.__mro__ if class_note(base, str))
        return class_note(cls, str)

    def _is_in_undeclared_part(self) -> bool:
        return any(tuple(self._path[: len(path)]) == path for path in self._undeclared)

    def _may_differ(self, value: Any, back: Any) -> bool:
        """Whether a value that comes back as another class can be stored, so that its parts are to be compared."""
        cls, read = type(value), type(back)
        if cls is Drained or (cls is tuple and read is list and self._is_stored):
            return True
        is_alike = any(isinstance(value, base) and isinstance(back, base) for base in (list | tuple, dict))
        if not is_alike and not is_equal(value, back):
            message = f"{cls.__name__} would come back as {read.__name__}; declare its type"
            self.problems.append(self._problem_in(value) or Problem(self._here, message, lacks_type=True))
            return False
        if cls not in SCALARS:
            self._lose(f"is a {cls.__name__}, but comes back as a {read.__name__}; declare its type")
        return is_alike

    def _problem_in(self, value: Any) -> Problem | None:
        found = find_problem(value, self._here) if self._is_stored else None
        return None if found is None else Problem(*found)

    def _leaf(self, value: Any, back: Any) -> None:
        cls: Any = type(value)
        kind = kind_of_class(cls)
        if kind == "array":
            if (difference := arrays.difference(value, back)) is not None:
                self.changes.append(Loss(self._here, f"{self._place} changes when it is stored: {difference}"))
        elif isinstance(value, datetime | time) and scalars.name_of(type(value)) != "NaTType":
            self._moment(value, back)
        elif is_equal(value, back):
            return
        elif kind in LIVE and (kind != "object" or cls.__eq__ is object.__eq__):
            if kind == "object" and not self.is_same(*map(self._attributes, (value, back))):
                self._change(value)
        elif not (_is_nan(value) and _is_nan(back) and (not self._is_stored or scalars.name_of(type(value)))):
            self._change(value)

    def _attributes(self, live: Any) -> dict[str, Any]:
        """Those of an instance of an unknown class that are compared. Only a custom serializer stores one."""
        held = getattr(live, "__dict__", {})
        return {name: part for name, part in held.items() if self._is_stored or type(part) in SCALARS}

    def _moment(self, value: datetime | time, back: Any) -> None:
        zone = value.tzinfo
        is_same = value.replace(tzinfo=None) == back.replace(tzinfo=None) and value.utcoffset() == back.utcoffset()
        if not is_same and value != back:
            self._change(value)
        elif zone is not None and zone.utcoffset(None) is None and not _is_same_zone(zone, back.tzinfo):
            self._lose("loses its time zone; only a zoneinfo.ZoneInfo is kept, and not through a custom serializer")

    def _change(self, value: Any) -> None:
        if (problem := self._problem_in(value)) is not None:
            self.problems.append(problem)
        else:
            self.changes.append(Loss(self._here, f"{self._place} changes when it is stored as JSON"))

    def _sequence(self, value: Any, back: Any) -> Notes:
        if len(value) != len(back):
            self._change(value)
            return {}
        return self._by_position("items", value, back)

    def _by_position(self, name: str, parts: Collection[Any], others: Collection[Any]) -> Notes:
        classes = set(map(type, parts))
        if classes <= SCALARS and classes == set(map(type, others)) and list(parts) == list(others):
            return {}
        positions = range(len(parts))
        found = self._by_columns(None, positions, parts, others) if len(parts) >= MANY else None
        if found is None:
            found = self._parts(None, zip(positions, parts, others, strict=True))
        return {name: list(map(found.get, range(max(found) + 1), repeat(0)))} if found else {}

    def _by_columns(
        self, owner: type | None, keys: Iterable[Any], parts: Iterable[Any], others: Iterable[Any]
    ) -> dict[Any, Notes] | None:
        """As `_parts`, without a call for each; None if one of them needs a closer look."""
        excluding = {cls for cls, _ in self._excluded}
        if not (self._is_stored and self._is_regular) or owner in excluding:
            return None
        try:
            notes = SameColumns(excluding, _notes_on_leaf).compare(list(parts), list(others), len(self._path))
        except IrregularError:
            self._is_regular = False
            return None
        return dict(compress(zip(keys, cast("list[Notes]", notes), strict=True), notes))

    def _parts(self, owner: type | None, triples: Iterable[tuple[Any, Any, Any]]) -> dict[Any, Notes]:
        """Notes by key, for the (key, part, part that came back) of a container or a record."""
        found, path, excluded = {}, self._path, self._excluded
        path.append(None)
        self._owners.append(owner)
        for key, part, other in triples:
            cls = type(part)
            if cls is type(other):  # the most common parts, without a call
                if cls in FLAT or (cls is datetime and (part.tzinfo is None or part.tzinfo is UTC) and not part.fold):
                    if part == other:
                        continue
                elif cls is list and SCALARS.issuperset(map(type, part)) and is_equal(part, other):
                    continue
            path[-1] = key
            if excluded and (owner, key) in excluded and not self._is_written(part, other):
                advice = "remove exclude from it, or pass the value in another way"
                self._lose(f"is excluded from JSON, so its value is lost; {advice}", is_excluded=True)
            elif other is _MISSING or part is _MISSING:
                self._change(None)
            elif notes := self.compare(part, other):
                found[key] = notes
        path.pop()
        self._owners.pop()
        return found

    def _is_written(self, part: Any, other: Any) -> bool:
        """Whether a field that may be excluded comes back all the same: as its default, or as it was not excluded."""
        if self.is_same(part, other):
            return True
        trial = RoundTrip(self._excluded)
        trial.compare(part, other)
        return not (trial.changes or trial.problems)

    def _mapping(self, value: Mapping[Any, Any], back: Mapping[Any, Any]) -> Notes:
        if isinstance(value, defaultdict) and value.default_factory is not getattr(back, "default_factory", None):
            self._lose("loses its default_factory; use a built-in class such as list or int, or a plain dict")
        if set(map(type, value)) | set(map(type, back)) <= {str}:
            if value.keys() != back.keys() and (problem := self._problem_in(dict.fromkeys(value))):
                self.problems.append(problem)
            return self._by_name(dict, value, back)
        if len(value) != len(back):
            self._change(value)
            return {}
        self._is_key = True
        keys = self._by_position("keys", value.keys(), back.keys())
        self._is_key = False
        return keys | self._by_position("items", value.values(), back.values())

    def _by_name(self, owner: type, parts: Mapping[str, Any], others: Mapping[str, Any]) -> Notes:
        if tuple(parts) == tuple(others):
            is_long = owner is dict and len(parts) >= MANY
            found = self._by_columns(owner, parts, parts.values(), others.values()) if is_long else None
            if found is None:
                found = self._parts(owner, zip(parts, parts.values(), others.values(), strict=True))
        else:
            names = dict.fromkeys((*parts, *others))
            found = self._parts(owner, ((one, parts.get(one, _MISSING), others.get(one, _MISSING)) for one in names))
        return {"fields": found} if found else {}

    def _set(self, value: Collection[Any], back: Collection[Any]) -> Notes:
        if set(map(type, value)) <= SCALARS and value == back:
            return {}
        members, others = ({label_of(one): one for one in group} for group in (value, back))
        if members.keys() != others.keys():
            if value != back:
                self._change(value)
            return {}
        labels = sorted(members)
        found = self._parts(None, ((at, members[label], others[label]) for at, label in enumerate(labels)))
        return {"members": {labels[at]: notes for at, notes in found.items()}} if found else {}

    def _model(self, value: BaseModel, back: BaseModel) -> Notes:
        cls, parts, others = type(value), value.__dict__, back.__dict__
        has_only_fields = parts.keys() == others.keys() == cls.__pydantic_fields__.keys()
        if not has_only_fields or value.__pydantic_extra__ or back.__pydantic_extra__:
            parts, others = fields_of(value), fields_of(back)
        notes = self._by_name(cls, parts, others)
        if value.__pydantic_fields_set__ != back.__pydantic_fields_set__:
            notes["set"] = sorted(value.__pydantic_fields_set__)
        if private := getattr(value, "__pydantic_private__", None):
            self._unstored(cls, "private attribute", private, back.__pydantic_private__ or {})
        return notes

    def _record(self, value: Any, back: Any) -> Notes:
        cls, parts = type(value), fields_of(value)
        held = getattr(value, "__dict__", parts)
        if others := held.keys() - parts.keys():
            names = [name for name in sorted(others) if not isinstance(getattr(cls, name, None), cached_property)]
            self._unstored(cls, "attribute", {name: held[name] for name in names if name[:2] != "__"}, vars(back))
        return self._by_name(cls, parts, fields_of(back))

    def _unstored(self, cls: type, what: str, parts: Mapping[str, Any], others: Mapping[str, Any]) -> None:
        for name, part in parts.items():
            if name not in others or not self.is_same(part, others[name]):
                text = f"the {what} {cls.__name__}.{name} is not stored, so its value is lost; make it a field"
                self.losses.append(Loss(f"{self._here}.{name}", text))

    def _lose(self, text: str, *, is_excluded: bool = False) -> None:
        self.losses.append(Loss(self._here, f"{self._place} {text}", is_excluded))

    @property
    def _here(self) -> str:
        return path_of(tuple(self._path))

    @property
    def _place(self) -> str:
        """The innermost field that holds the part that is being compared."""
        steps = list(zip(self._owners, self._path, strict=False))
        fields = [f"{owner.__name__}.{key}" for owner, key in steps if owner not in (None, dict)]
        if steps and steps[-1] in self._excluded and steps[-1][0] is dict:
            fields.append(steps[-1][1])
        fields = fields or [key for owner, key in steps if owner is dict][:1]
        return f"the field {fields[-1]}" if fields else "an item" if steps else "the value"


def _notes_on_leaf(value: Any, back: Any) -> Notes | None:
    trip = RoundTrip()
    notes = trip.compare(value, back)
    return None if trip.losses or trip.changes or trip.problems else notes


def is_same(one: Any, other: Any) -> bool:
    """Whether two values that were read from JSON are equal, also if they hold arrays or numpy's NaN."""
    kinds = set(map(kind_of_class, classes_in(one)))
    return ("array" not in kinds and is_equal(one, other)) or (
        kinds.isdisjoint(LIVE) and RoundTrip().is_same(one, other)
    )


def is_equal(one: Any, other: Any) -> bool:
    """Whether `==` says so."""
    try:
        return bool(one == other)
    except Exception:  # noqa: BLE001 - arrays and NA have no truth value, and each library has its own error
        return False


def _is_nan(value: Any) -> bool:
    return kind_of(value) == "atom" and not is_equal(value, value)


def _is_same_zone(one: Any, other: Any) -> bool:
    return type(one) is type(other) and str(one) == str(other)
