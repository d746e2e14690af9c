"""Compares a value with what was read back from its JSON, to find out what storing it would lose.

`==` is not enough for that: it overlooks time zones, the class of a dict and the unset fields of a model, and it does
not say where two values differ. `RoundTrip` walks both values and sorts each difference into one of four groups:

- A *note* records a difference that loading can undo, such as a tuple that became a list (see `restoration.py`).
- A *loss* cannot be undone, but leaves the value usable, such as a private attribute that is dropped.
- A *change* is a part that comes back with the same class but unequal.
- A *problem* means that the value cannot be stored, such as an object that comes back as a string.

Losses, changes and problems together are the *findings*. `Codec._compare` makes a `RoundTrip`, calls `compare` once,
stores the returned notes, and then reads the findings from the attributes. `untyped.py` uses it to warn a sender.

The walk dispatches on the *kinds* of `inspection/kinds.py`. Sequences, sets, mappings and *records* (objects with named
fields, such as models) are compared part by part. All others are *leaves*: immutable atoms, buffers, arrays, and *live*
objects, which are not data, such as clients. `bulk_roundtrip.py` is a fast path that must find the same notes.
"""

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
from osprotocol._values.inspection.columns import MIN_BULK_ITEMS, NotColumnarError
from osprotocol._values.inspection.kinds import LIVE_KINDS, SCALARS, fields_of, kind_of, kind_of_class
from osprotocol._values.inspection.traversal import classes_in
from osprotocol._values.iterators import Drained
from osprotocol._values.problems import find_problem, path_of
from osprotocol._values.serialization.binary import as_utf8
from osprotocol._values.serialization.bulk_roundtrip import EQUALITY_SAFE_CLASSES, ColumnComparer
from osprotocol._values.serialization.restoration import class_note, detail_notes, restore_shallow, set_member_key
from osprotocol._values.type_metadata import Notes

_MISSING: Any = object()
"""Stands for a field or key that only one of the two values has."""


class Loss(NamedTuple):
    """A part of a value that does not come back as it was, although the value can be stored.

    Attributes:
        path: where the part is, such as ``$.items[2].price``.
        text: what is lost, and what to do. It names the field but no index, so it is the same for every item of a list.
        is_excluded: whether the cause is that the type excludes the field from JSON.
    """

    path: str
    text: str
    is_excluded: bool = False


class RoundTripProblem(NamedTuple):
    """A part of a value that cannot be stored, and the reason.

    Attributes:
        lacks_type: whether the part would come back as another class because its own class is not declared.
    """

    path: str
    message: str
    lacks_type: bool = False


class RoundTrip:
    """One comparison of a value with its loaded copy. The findings accumulate, so use a new instance for each value.

    The copy either comes straight from JSON, to find the notes to store, or it is *restored*: it already has its notes,
    so that every remaining difference is a finding. These are all the differences between the two uses:

                                        straight from JSON        restored
        a lost class, zone and so on    a note, if there is one   a finding
        a tuple that became a list      no finding                a loss
        a part that JSON cannot hold    a problem that says so    an ordinary difference
        two NaNs                        the same only in numpy    the same
                                        and pandas
        a live object's attributes      all are compared          only the scalars
        long collections                by columns                item by item

    Args:
        excluded: the fields that the type keeps out of JSON, as (class, name). The class of a TypedDict is `dict`.
        undeclared: the paths of the parts that have no declared type. In these, a tuple comes back as a list.
        is_restored: whether the copy already has its notes.

    Attributes:
        losses: the parts that are lost.
        changes: the parts that come back unequal. `Codec` accepts them as losses if the loaded value produces the same
            JSON, and rejects the value otherwise.
        problems: the reasons why the value cannot be stored.
    """

    def __init__(
        self,
        excluded: Collection[tuple[type, str]] = (),
        undeclared: Collection[tuple[str, ...]] = (),
        *,
        is_restored: bool = False,
    ):
        self.losses: list[Loss] = []
        self.changes: list[Loss] = []
        self.problems: list[RoundTripProblem] = []
        self._excluded, self._undeclared = excluded, undeclared
        self._path: list[Any] = []
        """The keys, indexes and field names that lead from the root to the part being compared."""
        self._owners: list[type | None] = []
        """For each entry of `_path`: the record's class, `dict` for a mapping with string keys, or otherwise None."""
        self._compared: dict[tuple[int, int], Any] = {}
        """The pairs that `is_same` is comparing or has found equal, by their ids. Holding them prevents id reuse."""
        self._is_restored = is_restored
        self._is_key = False
        """Whether the keys of a mapping are being compared, which JSON turns into strings."""
        # Once comparing by columns has failed, it stays off. Otherwise each nested list would try it again.
        self._may_use_columns = not is_restored

    def compare(self, value: Any, loaded: Any) -> Notes:
        """Return the notes that make `loaded` the same as `value`, and add all other differences to the findings.

        Neither argument is changed. There are three stages: find the notes on the value itself, report a class that
        differs in spite of them, and compare the parts, for each of which this method is called again.
        """
        cls: Any = type(value)
        # The bound on the depth ends the walk of a value that contains itself.
        if value is loaded or len(self._path) > 2 * limits.JSON_DEPTH:
            return {}
        if cls is type(loaded) and isinstance(value, BaseModel):
            return self._compare_models(value, loaded)
        kind, notes = kind_of_class(cls), Notes()
        # Records and plain containers that keep their class never need notes of their own.
        needs_no_notes = cls is type(loaded) and (kind == "record" or cls in (list, tuple, dict))
        if not needs_no_notes and not self._is_restored:
            notes = self._shallow_notes(value, loaded)
            # Apply the notes, so that only the remaining differences are reported. A `Drained` list would become an
            # iterator, whose items could not be compared.
            if cls is not Drained and notes:
                loaded = restore_shallow(loaded, notes)
        # Under freezegun, a date has a frozen class and comes back as the real one, which is no difference.
        if cls is not type(loaded) and unfrozen(cls) is not type(loaded):
            has_comparable_parts = self._report_other_class(value, loaded)
            if not has_comparable_parts:
                # Without a note ``as``, which restores the class, details such as a zone have nothing to apply to.
                return notes if "as" in notes else {}
        if kind == "sequence":
            return notes | self._compare_sequences(value, loaded)
        if kind == "mapping":
            return notes | self._compare_mappings(value, loaded)
        if kind == "record":
            return notes | self._compare_records(value, loaded)
        if kind == "set":
            return notes | self._compare_sets(value, loaded)
        self._compare_leaves(value, loaded)
        return notes

    def is_same(self, first: Any, second: Any) -> bool:
        """Return whether two values are the same without any notes. This adds no findings to the comparison.

        Live objects are compared by their class and their scalar attributes.
        """
        if (id(first), id(second)) in self._compared:
            # The pair was found equal before, or is being compared further up, because the value contains itself.
            return True
        inner = RoundTrip(is_restored=True)
        inner._compared = self._compared
        inner._path = [*self._path, ""]  # Only its length matters, which bounds the recursion.
        self._compared[id(first), id(second)] = first, second
        inner.compare(first, second)
        is_same = not (inner.losses or inner.changes or inner.problems)
        if not is_same:
            del self._compared[id(first), id(second)]
        return is_same

    def _shallow_notes(self, value: Any, loaded: Any) -> Notes:
        """Return the notes on a value itself, without its parts: details such as a zone, and its class if lost."""
        cls, loaded_class = type(value), type(loaded)
        notes = detail_notes(value)
        if cls is loaded_class and notes == detail_notes(loaded):
            notes = {}
        # A scalar of numpy or pandas.
        if scalars.name_of(cls) is not None:
            return notes | scalars.notes_on(value)
        # JSON turns an int into a string only as the key of a mapping. Anywhere else, a validator or serializer did.
        if cls is loaded_class or (cls is int and not self._is_key):
            return notes
        if loaded_class is str:
            return notes | self._notes_for_string(value, loaded)
        # Where no type is declared, a tuple gets no note, and comes back as a list.
        if cls is tuple and self._is_in_undeclared_part():
            return notes
        return notes | class_note(cls, loaded_class)

    def _notes_for_string(self, value: Any, text: str) -> Notes:
        """Return the notes that convert a loaded string back to the value that it was written for."""
        cls = type(value)
        if arrays.name_of(cls) is not None:
            return {"array": True}
        if cls is bytes:
            # This is the same object if the bytes are UTF-8, and otherwise their data URL, which ``binary`` decodes.
            written = as_utf8(value)
            if written == text.encode():
                return {"as": "bytes"} if written is value else {"as": "bytes", "binary": True}
        restorable_bases = (date, time, int) if self._is_key else (date, time)
        # A note cannot name a subclass, so restore the nearest base that it can name.
        if cls is not bool and issubclass(cls, restorable_bases):
            cls = next(base for base in cls.__mro__ if class_note(base, str))
        return class_note(cls, str)

    def _is_in_undeclared_part(self) -> bool:
        """Return whether the part being compared is at or below one of the paths without a declared type."""
        return any(tuple(self._path[: len(path)]) == path for path in self._undeclared)

    def _report_other_class(self, value: Any, loaded: Any) -> bool:
        """Record the finding for a value that comes back as another class. Return whether to compare its parts.

        value and copy                                    finding                compare the parts
        a `Drained`, the list of an iterator's items      none                   yes
        a tuple and a list, straight from JSON            none                   yes
        two lists or tuples, or two dicts                 a loss                 yes
        other equal values, such as 1 and 1.0             a loss; for a JSON     no
                                                          scalar, none
        anything else                                     a problem              no
        """
        cls, loaded_class = type(value), type(loaded)
        if cls is Drained or (cls is tuple and loaded_class is list and not self._is_restored):
            return True
        is_alike = any(isinstance(value, base) and isinstance(loaded, base) for base in (list | tuple, dict))
        if not is_alike and not is_equal(value, loaded):
            message = f"{cls.__name__} would come back as {loaded_class.__name__}; declare its type"
            self.problems.append(
                self._problem_in(value) or RoundTripProblem(self._current_path, message, lacks_type=True)
            )
            return False
        if cls not in SCALARS:
            self._report_loss(f"is a {cls.__name__}, but comes back as a {loaded_class.__name__}; declare its type")
        return is_alike

    def _problem_in(self, value: Any) -> RoundTripProblem | None:
        """Return a part that JSON cannot hold at all, such as NaN; None if there is none, or the copy is restored."""
        if self._is_restored:
            return None
        path_and_message = find_problem(value, self._current_path)
        return None if path_and_message is None else RoundTripProblem(*path_and_message)

    def _compare_leaves(self, value: Any, loaded: Any) -> None:
        """Compare two values that have no parts, and record any difference."""
        cls: Any = type(value)
        kind = kind_of_class(cls)
        if kind == "array":
            if (difference := arrays.describe_difference(value, loaded)) is not None:
                self.changes.append(
                    Loss(self._current_path, f"{self._current_subject} changes when it is stored: {difference}")
                )
        elif isinstance(value, datetime | time) and scalars.name_of(type(value)) != "NaTType":
            self._compare_times(value, loaded)
        elif is_equal(value, loaded):
            return
        # These compare by identity, so being unequal means nothing. Compare an object's attributes instead.
        elif kind in LIVE_KINDS and (kind != "object" or cls.__eq__ is object.__eq__):
            if kind == "object" and not self.is_same(*map(self._attributes, (value, loaded))):
                self._report_change(value)
        elif not self._are_same_nan(value, loaded):
            self._report_change(value)

    def _are_same_nan(self, value: Any, loaded: Any) -> bool:
        """Return whether two values are NaNs that count as the same, although NaN never equals itself."""
        if not (_is_nan(value) and _is_nan(loaded)):
            return False
        # Only the scalars of numpy and pandas have a stored form for NaN.
        return self._is_restored or bool(scalars.name_of(type(value)))

    def _attributes(self, live: Any) -> dict[str, Any]:
        """Return the attributes by which a live object is compared. Only a custom serializer can store one."""
        attributes = getattr(live, "__dict__", {})
        return {name: part for name, part in attributes.items() if not self._is_restored or type(part) in SCALARS}

    def _compare_times(self, value: datetime | time, loaded: Any) -> None:
        """Compare two datetimes or times, and record a changed instant or a lost time zone."""
        zone = value.tzinfo
        is_same = value.replace(tzinfo=None) == loaded.replace(tzinfo=None) and value.utcoffset() == loaded.utcoffset()
        if not is_same and value != loaded:
            self._report_change(value)
        # A zone without a fixed offset has rules, such as daylight saving time, that the stored offset does not keep.
        elif zone is not None and zone.utcoffset(None) is None and not _is_same_zone(zone, loaded.tzinfo):
            self._report_loss(
                "loses its time zone; only a zoneinfo.ZoneInfo is kept, and not through a custom serializer"
            )

    def _report_change(self, value: Any) -> None:
        """Record that the current part comes back unequal: as a problem if JSON cannot hold it, else as a change."""
        if (problem := self._problem_in(value)) is not None:
            self.problems.append(problem)
        else:
            self.changes.append(Loss(self._current_path, f"{self._current_subject} changes when it is stored as JSON"))

    def _compare_sequences(self, value: Any, loaded: Any) -> Notes:
        if len(value) != len(loaded):
            self._report_change(value)
            return {}
        return self._compare_by_position("items", value, loaded)

    def _compare_by_position(self, note_key: str, parts: Collection[Any], loaded_parts: Collection[Any]) -> Notes:
        """Compare two collections of equal length item by item, and return their notes under `note_key`."""
        classes = set(map(type, parts))
        if classes <= SCALARS and classes == set(map(type, loaded_parts)) and list(parts) == list(loaded_parts):
            return {}
        positions = range(len(parts))
        # None means that the columns have not answered; an empty dict means that no item needs notes.
        notes_by_position = None
        if len(parts) >= MIN_BULK_ITEMS:
            # The owner is None, because items by position belong to neither a record nor a dict with string keys.
            notes_by_position = self._compare_by_columns(None, positions, parts, loaded_parts)
        if notes_by_position is None:
            notes_by_position = self._compare_parts(None, zip(positions, parts, loaded_parts, strict=True))
        if not notes_by_position:
            return {}
        # The list ends at the last item that has notes, and 0 stands for an item without any.
        return {note_key: list(map(notes_by_position.get, range(max(notes_by_position) + 1), repeat(0)))}

    def _compare_by_columns(
        self, owner: type | None, keys: Iterable[Any], parts: Iterable[Any], loaded_parts: Iterable[Any]
    ) -> dict[Any, Notes] | None:
        """Return the result of `_compare_parts` by the fast path for long collections; None if it does not apply."""
        classes_with_exclusions = {cls for cls, _ in self._excluded}
        if not self._may_use_columns or owner in classes_with_exclusions:
            return None
        try:
            notes = ColumnComparer(classes_with_exclusions, _notes_on_leaf).compare(
                list(parts), list(loaded_parts), len(self._path)
            )
        except NotColumnarError:
            self._may_use_columns = False
            return None
        # Keep only the keys that have notes.
        return dict(compress(zip(keys, cast("list[Notes]", notes), strict=True), notes))

    def _compare_parts(self, owner: type | None, triples: Iterable[tuple[Any, Any, Any]]) -> dict[Any, Notes]:
        """Compare the parts of one container or record, and return the notes by key.

        Args:
            owner: the record's class, `dict` for a mapping with string keys, or None for any other container.
            triples: for each part, its key, its original value and its loaded value.
        """
        notes_by_key, path, excluded = {}, self._path, self._excluded
        # A placeholder, which the loop replaces with the key of each part.
        path.append(None)
        self._owners.append(owner)
        for key, part, loaded in triples:
            cls = type(part)
            if cls is type(loaded):  # Fast path: handle the most common parts without a recursive call.
                if cls in EQUALITY_SAFE_CLASSES or (
                    cls is datetime and (part.tzinfo is None or part.tzinfo is UTC) and not part.fold
                ):
                    if part == loaded:
                        continue
                elif cls is list and SCALARS.issuperset(map(type, part)) and is_equal(part, loaded):
                    continue
            path[-1] = key
            if excluded and (owner, key) in excluded and not self._survives_exclusion(part, loaded):
                advice = "remove exclude from it, or pass the value in another way"
                self._report_loss(f"is excluded from JSON, so its value is lost; {advice}", is_excluded=True)
            elif loaded is _MISSING or part is _MISSING:
                # Only one side has the key, so there is no value to search for a problem.
                self._report_change(None)
            elif notes := self.compare(part, loaded):
                notes_by_key[key] = notes
        path.pop()
        self._owners.pop()
        return notes_by_key

    def _survives_exclusion(self, part: Any, loaded: Any) -> bool:
        """Return whether a possibly excluded field survives, because it has its default or was written after all."""
        if self.is_same(part, loaded):
            return True
        trial = RoundTrip(self._excluded)
        trial.compare(part, loaded)
        return not (trial.changes or trial.problems)

    def _compare_mappings(self, value: Mapping[Any, Any], loaded: Mapping[Any, Any]) -> Notes:
        """Compare two mappings: by name if all keys are strings, and otherwise their keys and values by position."""
        if isinstance(value, defaultdict) and value.default_factory is not getattr(loaded, "default_factory", None):
            self._report_loss("loses its default_factory; use a built-in class such as list or int, or a plain dict")
        if set(map(type, value)) | set(map(type, loaded)) <= {str}:
            # Search only the keys, for one that JSON cannot hold.
            if value.keys() != loaded.keys() and (problem := self._problem_in(dict.fromkeys(value))):
                self.problems.append(problem)
            return self._compare_by_name(dict, value, loaded)
        if len(value) != len(loaded):
            self._report_change(value)
            return {}
        self._is_key = True
        key_notes = self._compare_by_position("keys", value.keys(), loaded.keys())
        self._is_key = False
        return key_notes | self._compare_by_position("items", value.values(), loaded.values())

    def _compare_by_name(self, owner: type, parts: Mapping[str, Any], loaded_parts: Mapping[str, Any]) -> Notes:
        """Compare the fields of a record or the values of a mapping by name, and return their notes as ``fields``."""
        if tuple(parts) == tuple(loaded_parts):
            notes_by_name = None
            if owner is dict and len(parts) >= MIN_BULK_ITEMS:
                notes_by_name = self._compare_by_columns(owner, parts, parts.values(), loaded_parts.values())
            if notes_by_name is None:
                notes_by_name = self._compare_parts(
                    owner, zip(parts, parts.values(), loaded_parts.values(), strict=True)
                )
        else:
            names = dict.fromkeys((*parts, *loaded_parts))
            notes_by_name = self._compare_parts(
                owner, ((name, parts.get(name, _MISSING), loaded_parts.get(name, _MISSING)) for name in names)
            )
        return {"fields": notes_by_name} if notes_by_name else {}

    def _compare_sets(self, value: Collection[Any], loaded: Collection[Any]) -> Notes:
        """Compare two sets, pairing their members by `set_member_key`."""
        if set(map(type, value)) <= SCALARS and value == loaded:
            return {}
        members, loaded_members = ({set_member_key(member): member for member in group} for group in (value, loaded))
        if members.keys() != loaded_members.keys():
            if value != loaded:
                self._report_change(value)
            return {}
        member_keys = sorted(members)
        notes_by_index = self._compare_parts(
            None,
            ((index, members[member_key], loaded_members[member_key]) for index, member_key in enumerate(member_keys)),
        )
        return (
            {"members": {member_keys[index]: notes for index, notes in notes_by_index.items()}}
            if notes_by_index
            else {}
        )

    def _compare_models(self, value: BaseModel, loaded: BaseModel) -> Notes:
        """Compare two pydantic models: their fields, which of those were set, and their private attributes."""
        cls, parts, loaded_parts = type(value), value.__dict__, loaded.__dict__
        # Usually `__dict__` holds exactly the fields, which saves building a dict for each model.
        has_only_fields = parts.keys() == loaded_parts.keys() == cls.__pydantic_fields__.keys()
        if not has_only_fields or value.__pydantic_extra__ or loaded.__pydantic_extra__:
            parts, loaded_parts = fields_of(value), fields_of(loaded)
        notes = self._compare_by_name(cls, parts, loaded_parts)
        if value.__pydantic_fields_set__ != loaded.__pydantic_fields_set__:
            notes["set"] = sorted(value.__pydantic_fields_set__)
        if private := getattr(value, "__pydantic_private__", None):
            self._report_unstored(cls, "private attribute", private, loaded.__pydantic_private__ or {})
        return notes

    def _compare_records(self, value: Any, loaded: Any) -> Notes:
        """Compare two records other than models. An attribute that is not a field is a loss unless it is recreated."""
        cls, parts = type(value), fields_of(value)
        attributes = getattr(value, "__dict__", parts)
        if non_fields := attributes.keys() - parts.keys():
            # A `cached_property` is computed again on demand, so its value is no loss.
            names = [name for name in sorted(non_fields) if not isinstance(getattr(cls, name, None), cached_property)]
            self._report_unstored(
                cls, "attribute", {name: attributes[name] for name in names if name[:2] != "__"}, vars(loaded)
            )
        return self._compare_by_name(cls, parts, fields_of(loaded))

    def _report_unstored(
        self, cls: type, attribute_kind: str, attributes: Mapping[str, Any], loaded_attributes: Mapping[str, Any]
    ) -> None:
        """Record a loss for each attribute that is not stored and does not come back with the same value."""
        for name, part in attributes.items():
            if name not in loaded_attributes or not self.is_same(part, loaded_attributes[name]):
                text = (
                    f"the {attribute_kind} {cls.__name__}.{name} is not stored, so its value is lost; make it a field"
                )
                self.losses.append(Loss(f"{self._current_path}.{name}", text))

    def _report_loss(self, text: str, *, is_excluded: bool = False) -> None:
        """Record a loss of the current part. `text` completes a sentence whose subject is `_current_subject`."""
        self.losses.append(Loss(self._current_path, f"{self._current_subject} {text}", is_excluded))

    @property
    def _current_path(self) -> str:
        """The path of the part being compared, such as ``$.items[2].price``."""
        return path_of(tuple(self._path))

    @property
    def _current_subject(self) -> str:
        """How messages name the part being compared: by its innermost record field, as in "the field Order.total".

        Outside of records, it is named by its outermost dict key, or as "an item" or "the value".
        """
        levels = list(zip(self._owners, self._path, strict=False))
        fields = [f"{owner.__name__}.{key}" for owner, key in levels if owner not in (None, dict)]
        if not levels:
            return "the value"
        last_owner, last_key = levels[-1]
        # An excluded key of a dict is a field of a TypedDict.
        if levels[-1] in self._excluded and last_owner is dict:
            return f"the field {last_key}"
        if fields:
            return f"the field {fields[-1]}"
        dict_keys = [key for owner, key in levels if owner is dict]
        return f"the field {dict_keys[0]}" if dict_keys else "an item"


def _notes_on_leaf(value: Any, loaded: Any) -> Notes | None:
    """Return the notes for a value without parts; None if it does not come back the same even with notes."""
    round_trip = RoundTrip()
    notes = round_trip.compare(value, loaded)
    return None if round_trip.losses or round_trip.changes or round_trip.problems else notes


def is_same(first: Any, second: Any) -> bool:
    """Return whether two values that were read from JSON are equal, even if they hold arrays or numpy's NaN.

    This tries `is_equal`, which is plain `==`, and then `RoundTrip.is_same`, which compares part by part.
    """
    kinds = set(map(kind_of_class, classes_in(first)))
    if "array" not in kinds and is_equal(first, second):
        return True
    return kinds.isdisjoint(LIVE_KINDS) and RoundTrip().is_same(first, second)


def is_equal(first: Any, second: Any) -> bool:
    """Return ``first == second`` as a bool; False if the comparison raises."""
    try:
        return bool(first == second)
    # Arrays and pandas' NA have no truth value, and each library raises its own error.
    except Exception:  # noqa: BLE001
        return False


def _is_nan(value: Any) -> bool:
    return kind_of(value) == "atom" and not is_equal(value, value)


def _is_same_zone(first: Any, second: Any) -> bool:
    return type(first) is type(second) and str(first) == str(second)
