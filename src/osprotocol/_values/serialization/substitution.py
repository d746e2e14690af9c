"""Replaces the parts of a value that pydantic would reject or get wrong, leaving the original value unchanged.

The value belongs to the user's code, so every container or record on the way to a replaced part is copied.
`replace_parts` is the general tool. The functions after it handle Django's lazy strings, pandas' time classes, and the
subclasses of dict that validation turns into plain dicts.

A *record* is a model, a dataclass or the like, and the *parts* of a value are its items or fields. The argument `what`
is how errors name the value.
"""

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
from osprotocol._values.serialization.restoration import class_note, detail_notes, restore_shallow
from osprotocol.errors import InvalidValueError

DICT_SUBCLASSES: Final[frozenset[type]] = frozenset((OrderedDict, Counter, defaultdict))
"""The subclasses of dict that a value's type metadata can restore."""
_DJANGO_LAZY: Final = "django.utils.functional"


def replace_parts(
    value: Any,
    should_replace: Callable[[type], bool],
    replace: Callable[[Any, str], Any],
    what: str,
    skipped: Collection[tuple[type, str]] = (),
) -> Any:
    """Return a value with some parts replaced, or the same object if there are none.

    The containers and records that hold a replaced part are copied by `with_parts`. Keys of mappings are not replaced.

    Args:
        value: the value to search, which may itself be replaced.
        should_replace: selects the parts by their class.
        replace: takes a selected part and its path, and returns the replacement, which is searched too.
        what: how errors name the value.
        skipped: the fields to leave as they are, as (class, name).

    Raises:
        InvalidValueError: the value is nested too deeply, or contains itself.
    """

    def visit(part: Any, path: str, depth: int) -> Any:
        if depth > limits.JSON_DEPTH:
            raise InvalidValueError(what, ((path, TOO_DEEP),))
        if should_replace(type(part)):
            part = replace(part, path)
        # Do not descend into a part that has nothing to replace at any depth.
        if type(part) in SCALARS or not any(map(should_replace, classes_in(part))):
            return part
        parts = [(key, child) for key, child in parts_of(part) if (type(part), key) not in skipped]
        changed = {}
        for key, child in parts:
            replaced = visit(child, path_to(path, key), depth + 1)
            if replaced is not child:
                changed[key] = replaced
        return with_parts(part, changed) if changed else part

    return visit(value, "$", 0)


def with_parts(value: Any, changed: dict[Any, Any]) -> Any:
    """Return a shallow copy of a container or record, with new values for some keys, indexes or fields.

    Records, tuples and `Drained` lists keep their class. Any mapping becomes a dict, and any other collection a list.
    """
    kind = kind_of(value)
    if kind == "mapping":
        return {**value, **changed}
    if kind != "record":
        items = [changed.get(key, part) for key, part in parts_of(value)]
        if isinstance(value, tuple):
            return tuple.__new__(type(value), items)
        return Drained(items) if type(value) is Drained else items
    record = copy(value)
    for name, part in changed.items():
        set_field(record, name, part)
    return record


def is_lazy_text(cls: type) -> bool:
    """Return whether a class is one of Django's lazy strings, such as the result of `gettext_lazy`."""
    # A Promise can stand for any type. Only one that stands for a str has the methods of str.
    return getattr(sys.modules.get(_DJANGO_LAZY), "Promise", None) in cls.__mro__ and hasattr(cls, "casefold")


def with_plain_text(value: Any, what: str) -> Any:
    """Return a value with Django's lazy strings converted to `str`, in the currently active language."""
    if _DJANGO_LAZY not in sys.modules:
        return value
    # `replace_parts` turns each mapping that it copies into a plain dict, so the classes are put back.
    return with_dict_classes(replace_parts(value, is_lazy_text, lambda part, path: str(part), what), value)


def with_plain_times(value: Any, classes: Collection[type], what: str) -> Any:
    """Return a value with pandas' NaT as None and its Timedelta as a `timedelta`, which pydantic can write.

    `classes` are all the classes in the value.
    """
    if not any(map(_is_unwritable_time, classes)):
        return value
    return replace_parts(value, _is_unwritable_time, _plain_time, what)


def _is_unwritable_time(cls: type) -> bool:
    return scalars.name_of(cls) in ("NaTType", "Timedelta")


def _plain_time(part: Any, path: str) -> timedelta | None:
    """Return a pandas Timedelta as a `timedelta`, without its nanoseconds, and NaT as None."""
    return timedelta(part.days, part.seconds, part.microseconds) if isinstance(part, timedelta) else None


def with_dict_classes(valid: Any, original: Any, depth: int = 0) -> Any:
    """Return a validated value in which each of the `DICT_SUBCLASSES` has the class that it had in `original`.

    Only lists, tuples and dicts are searched, and only where both values have the same shape.
    """
    cls = type(valid)
    if valid is original or depth > limits.JSON_DEPTH:
        return valid
    if cls in (list, tuple) and type(original) is cls and len(valid) == len(original):
        return cls(
            [
                with_dict_classes(item, original_item, depth + 1)
                for item, original_item in zip(valid, original, strict=True)
            ]
        )
    if cls is not dict or not isinstance(original, dict) or valid.keys() != original.keys():
        return valid
    rebuilt = {key: with_dict_classes(part, original[key], depth + 1) for key, part in valid.items()}
    # Convert the dict as loading would: build the notes for its class and factory (`restoration.py`), and apply them.
    notes = class_note(type(original), dict) | detail_notes(original)
    # A defaultdict whose factory cannot be stored stays a plain dict.
    return rebuilt if type(original) is defaultdict and "factory" not in notes else restore_shallow(rebuilt, notes)
