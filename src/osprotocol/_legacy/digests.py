"""Computes the digests of arguments as 0.1 and 0.2.0 did. Without them, a retry would execute a recorded call again.

Journals contain these digests, so the results must never change. Two releases digested only the JSON of the arguments:
early 0.1 (376b92e), which the parameter `first` selects, and late 0.1 (62416b8). Both represented a value without a
JSON form by the name of its class alone, and early 0.1 did so for binary data too. Release 0.2.0 read values such as
data frames in a form that depended on the versions of libraries.
"""

import hashlib
import json
from collections.abc import Iterator
from contextlib import suppress
from copy import copy
from dataclasses import fields, is_dataclass
from functools import cached_property, partial
from typing import Any, NamedTuple

from pydantic import BaseModel
from pydantic_core import PydanticSerializationError, from_json, to_json

from osprotocol._runtime.calls.argument_display import by_slot
from osprotocol._runtime.stored.fingerprints import Fingerprint, format_fingerprint, unpack_parts
from osprotocol._values.identity.bulk_content import BulkContentReader
from osprotocol._values.identity.content import NEWER_FIELDS, ContentReader, Path
from osprotocol._values.inspection.kinds import LIVE_KINDS, SCALARS, kind_of
lazy from osprotocol._runtime.calls.arguments import Arguments

_MAX_DEPTH = 128
"""The nesting depth beyond which a value is replaced by an ellipsis."""
_ADDED_FIELDS = {
    "Approval": "value",
    "ApprovalConfig": "channels four_eyes not_by remind_ms escalate_ms escalate_to",
    "Response": "changed on_behalf_of group",
    "RunOptions": "start_at limit head_start_ms budget connection",
}
"""The fields that late 0.1 added to the types that workflow code creates or gets from its context, by class name."""
_RECORDED_MODULES = {
    "osprotocol._runtime.operations.context": "osprotocol._runtime.context",
    "osprotocol._client.pagination": "osprotocol._listing",
}
"""The module names that those releases wrote for our classes that code can pass to a step, by their current module."""


class FirstDigests(NamedTuple):
    """The digests that the two builds of 0.1 gave the arguments."""

    late: str
    early: str


class OldArguments:
    """The arguments of a call as earlier releases digested them. Each form is computed when it is first needed."""

    def __init__(self, today: Arguments) -> None:
        # A copy without the way back here, so that no cycle keeps the user's values alive.
        self._today = copy(today)

    @cached_property
    def first_digests(self) -> FirstDigests:
        """The digests of release 0.1."""
        today = self._today
        if today.content is None:
            return FirstDigests(today.digest, today.digest)
        digest = partial(arguments_digest, today.args, today.kwargs)
        return FirstDigests(digest(), digest(first=True))

    @cached_property
    def raw(self) -> Arguments:
        """The same arguments as release 0.2.0 read them."""
        today = self._today
        return Arguments(today.args, today.kwargs, BulkContentReader()) if today.is_version_dependent else copy(today)

    @cached_property
    def _under_pandas_2(self) -> list[Arguments]:
        """There are four forms: a missing string was None or NaN, and times may have been in nanoseconds."""
        readers = (Pandas2Content(gap, in_ns) for gap in (None, float("nan")) for in_ns in (True, False))
        return [Arguments(self._today.args, self._today.kwargs, reader) for reader in readers]

    @property
    def digests(self) -> tuple[str, ...]:
        """The digests of 0.2.0 and 0.1."""
        return (self.raw.digest, *self.first_digests)

    def first_fingerprints(self, parts: str) -> list[str]:
        """Return what 0.1 may have stored: each digest bare, and with the digests of the `parts`."""
        digests = self.first_digests
        return [*digests, *(format_fingerprint(Fingerprint(digest, parts)) for digest in digests)]

    def reconsider(self, recorded: Fingerprint, differences: dict[str, Any] | None) -> dict[str, Any] | None:
        """Return today's `differences` from a record, unless the release that may have written it finds others."""
        today = self._today
        if differences is None or today.content is None or self._matches_raw(recorded):
            return None
        if recorded.identity is not None:  # 0.1 wrote none
            return differences
        if any(issubclass(type(live), Iterator) for _, live in today.content.live):
            return None  # 0.1 digested an iterator's items. Reading them would consume it, so assume a match.
        if recorded.arguments in self.first_digests:
            return None
        value_by_slot = by_slot(today.args, today.kwargs)
        return today.differing_parts(recorded, {slot: to_old_json_data(value) for slot, value in value_by_slot.items()})

    def _matches_raw(self, recorded: Fingerprint) -> bool:
        if not self._today.is_version_dependent:
            return False
        return self.raw.differing(recorded) is None or any(
            form.differing(recorded) is None for form in self._under_pandas_2
        )

    def may_match(self, recorded: Fingerprint) -> bool:
        """Return whether release 0.2.0, with other versions of libraries, may have recorded these arguments so.

        That is possible if the parts that do not depend on a version all agree with the record.
        """
        is_portable = recorded.identity is not None and recorded.identity.flags.is_portable
        if is_portable or not self._today.is_version_dependent:
            return False
        recorded_parts = unpack_parts(recorded.parts)
        stable_parts = unpack_parts(self._today.parts()).items() & unpack_parts(self.raw.parts()).items()
        return all(recorded_parts[path] == digest for path, digest in stable_parts if path in recorded_parts)

    @property
    def has_data_without_json(self) -> bool:
        """Whether the arguments contain data that release 0.1 identified by its class alone, such as an array."""
        if self._today.content is None:
            return False
        hidden: list[Any] = []
        to_old_json_data([self._today.args, self._today.kwargs], hidden=hidden)
        return any(kind_of(value) not in LIVE_KINDS for value in hidden)


def arguments_digest(args: tuple[Any, ...], kwargs: dict[str, Any], *, first: bool = False) -> str:
    """Return the digest of a call's arguments as late 0.1 computed it or, with `first`, as early 0.1 did."""
    if not kwargs and len(args) == 1:
        encoded = _canonical_json(args[0], first)
    elif not kwargs and SCALARS.issuperset(map(type, args)):
        is_ascii = all(arg.isascii() for arg in args if type(arg) is str)
        # The star keeps ``f(1, 2)`` apart from ``f([1, 2])``.
        encoded = b"*" + (to_json(args) if is_ascii else _canonical_json(args, first))
    else:
        encoded = _canonical_json([args, kwargs], first)
    return hashlib.sha256(encoded).hexdigest()[:16]


def _canonical_json(value: Any, first: bool) -> bytes:
    """Return the JSON that was hashed for a value: compact, with sorted keys."""
    if type(value) is int or (type(value) is str and value.isascii()):
        return to_json(value)
    text = json.dumps(
        to_old_json_data(value, first), sort_keys=True, separators=(",", ":"), ensure_ascii=False, default=str
    )
    return text.encode("utf-8", "surrogatepass")


def to_old_json_data(value: Any, first: bool = False, hidden: list[Any] | None = None, depth: int = 0) -> Any:
    """Return a value as the JSON data that an earlier release digested.

    Those releases read iterators to their end. Here iterators are left unread, so their digests never match.

    Args:
        value: an argument, or a part of one.
        first: follow early 0.1 instead of late 0.1.
        hidden: a list that collects the parts which the release represented by their class alone.
        depth: how deeply `value` is nested in the argument.
    """
    cls = type(value)
    if cls in SCALARS:
        return value
    if depth > _MAX_DEPTH:
        return "…"
    convert = partial(to_old_json_data, first=first, hidden=hidden, depth=depth + 1)
    if isinstance(value, set | frozenset):
        return sorted(map(convert, value), key=lambda member: json.dumps(member, sort_keys=True))
    if isinstance(value, dict):
        return {str(key): convert(child) for key, child in value.items()}
    if isinstance(value, list | tuple):
        return list(map(convert, value))
    if names := _field_names(cls, first):
        return {name: convert(getattr(value, name, None)) for name in names}
    try:
        if not _has_iterator(value):
            return from_json(to_json(value))
    except PydanticSerializationError, ValueError:
        if isinstance(value, bytes) and not first:
            return f"<bytes {hashlib.sha256(value).hexdigest()}>"
    # The value has no JSON form, or contains an iterator, so its class stands for it.
    if hidden is not None:
        hidden.append(value)
    return f"<{_RECORDED_MODULES.get(cls.__module__, cls.__module__)}.{cls.__qualname__}>"


def _has_iterator(value: Any) -> bool:
    """Return whether a value is or contains an iterator, which serializing it would consume."""
    content = ContentReader(for_people=True)
    content.read(value)
    return any(isinstance(part, Iterator) for _, part in content.live)


def _field_names(cls: type, first: bool) -> list[str]:
    """Return the fields of a model or dataclass, without those added to our own classes after that release.

    The result is empty for any other class.
    """
    if issubclass(cls, BaseModel):
        names = list(cls.model_fields)
    else:
        names = [field.name for field in fields(cls)] if is_dataclass(cls) else []
    is_ours = first and cls.__module__.startswith("osprotocol.")
    added_in_late_0_1 = _ADDED_FIELDS.get(cls.__name__, "").split() if is_ours else ()
    # These fields were added after 0.1, so neither build had them.
    added_later = NEWER_FIELDS.get((cls.__module__, cls.__name__), ())
    if added_later and cls.__name__ == "RunOptions":
        added_later += ("by",)  # This field was added in 0.2.0.
    return [name for name in names if name not in (*added_in_late_0_1, *added_later)]


class Pandas2Content(BulkContentReader):
    """Reads data frames for a digest as release 0.2.0 did under pandas 2, which stored strings and times differently.

    A record does not say which variant applied, so the caller tries each combination of the arguments.

    Args:
        missing_value: what stands for a missing string, None or NaN. Strings are read as an array of objects.
        in_ns: whether times and durations are converted to nanoseconds.
    """

    __slots__ = ("_in_ns", "_missing_value")

    def __init__(self, missing_value: float | None, in_ns: bool) -> None:
        super().__init__()
        self._missing_value, self._in_ns = missing_value, in_ns

    def read(self, value: Any, path: Path = None) -> Any:
        name = type(value).__name__
        if "StringArray" in name and hasattr(value, "dtype"):
            value = value.to_numpy(object, na_value=self._missing_value)
        # In NumPy, the kind ``m`` is a duration, and ``M`` is a time.
        elif self._in_ns and name == "ndarray" and value.dtype.kind in "mM":
            with suppress(OverflowError):  # pandas 2 had no times outside this range.
                value = value.astype(f"{value.dtype.kind}8[ns]")
        return super().read(value, path)
