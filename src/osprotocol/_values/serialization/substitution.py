"""Replaces the parts of a value that pydantic would get wrong, without changing the value."""

from __future__ import annotations

import sys
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Callable, Collection
from copy import copy
from datetime import timedelta
from typing import Any, Final

from osprotocol._foundation import limits
from osprotocol._values.frames import scalars
from osprotocol._values.inspection.kinds import SCALARS, kind_of, parts_of, set_field
from osprotocol._values.inspection.traversal import classes_in
from osprotocol._values.iterators import Drained
from osprotocol._values.problems import TOO_DEEP, path_to
from osprotocol._values.serialization.restoration import class_note, details_of, restore_itself
from osprotocol.errors import InvalidValueError

DICTS: Final[frozenset[type]] = frozenset((OrderedDict, Counter, defaultdict))
"""The subclasses of dict that notes can bring back."""
_DJANGO_LAZY: Final = "django.utils.functional"


def replace_parts(
    value: Any,
    is_meant: Callable[[type], bool],
    replace: Callable[[Any, str], Any],
    what: str,
    skipped: Collection[tuple[type, str]] = (),
) -> Any:
    """A value with something else for some parts. What holds such a part is copied, not changed.

    Args:
        value: the value.
        is_meant: which parts, by their class.
        replace: is given such a part and its path.
        what: how errors name the value.
        skipped: fields that stay as they are, as (class, name).
    """

    def visit(part: Any, path: str, depth: int) -> Any:
        if depth > limits.JSON_DEPTH:
            raise InvalidValueError(what, ((path, TOO_DEEP),))
        if is_meant(type(part)):
            part = replace(part, path)
        if type(part) in SCALARS or not any(map(is_meant, classes_in(part))):
            return part
        parts = [(key, one) for key, one in parts_of(part) if (type(part), key) not in skipped]
        changed = {key: made for key, one in parts if (made := visit(one, path_to(path, key), depth + 1)) is not one}
        return with_parts(part, changed) if changed else part

    return visit(value, "$", 0)


def with_parts(value: Any, changed: dict[Any, Any]) -> Any:
    """A copy of a container or record with other values for some of its keys, indexes or fields."""
    kind = kind_of(value)
    if kind == "mapping":
        return {**value, **changed}
    if kind != "record":
        items = [changed.get(key, part) for key, part in parts_of(value)]
        if isinstance(value, tuple):
            return tuple.__new__(type(value), items)
        return Drained(items) if type(value) is Drained else items
    made = copy(value)
    for name, part in changed.items():
        set_field(made, name, part)
    return made


def is_lazy_text(cls: type) -> bool:
    """Whether it is the class of a text that Django makes on demand, such as a lazy translation."""
    return getattr(sys.modules.get(_DJANGO_LAZY), "Promise", None) in cls.__mro__ and hasattr(cls, "casefold")


def with_plain_text(value: Any, what: str) -> Any:
    """A value with its lazy texts as strings, in the language that is active here."""
    if _DJANGO_LAZY not in sys.modules:
        return value
    return with_dict_classes(replace_parts(value, is_lazy_text, lambda part, path: str(part), what), value)


def with_plain_times(value: Any, classes: Collection[type], what: str) -> Any:
    """A value without pandas' NaT and Timedelta, which pydantic cannot write. `classes` are those in the value."""
    return replace_parts(value, _is_odd_time, _plain_time, what) if any(map(_is_odd_time, classes)) else value


def _is_odd_time(cls: type) -> bool:
    return scalars.name_of(cls) in ("NaTType", "Timedelta")


def _plain_time(part: Any, path: str) -> timedelta | None:
    return timedelta(part.days, part.seconds, part.microseconds) if isinstance(part, timedelta) else None


def with_dict_classes(valid: Any, given: Any, depth: int = 0) -> Any:
    """A validated value in which the `DICTS` that were given for a dict still have their class."""
    cls = type(valid)
    if valid is given or depth > limits.JSON_DEPTH:
        return valid
    if cls in (list, tuple) and type(given) is cls and len(valid) == len(given):
        return cls([with_dict_classes(one, other, depth + 1) for one, other in zip(valid, given, strict=True)])
    if cls is not dict or not isinstance(given, dict) or valid.keys() != given.keys():
        return valid
    made = {key: with_dict_classes(part, given[key], depth + 1) for key, part in valid.items()}
    notes = class_note(type(given), dict) | details_of(given)
    return made if type(given) is defaultdict and "factory" not in notes else restore_itself(made, notes)
