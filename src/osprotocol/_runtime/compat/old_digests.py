"""The digests of arguments that earlier releases wrote. Journals contain them, so they must not change.

Releases 376b92e and 62416b8 knew a value without a JSON form by its class alone, 376b92e binary data too.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import fields, is_dataclass
from functools import partial
from typing import Any

from pydantic import BaseModel
from pydantic_core import PydanticSerializationError, from_json, to_json

from osprotocol._values.identity.bulk_content import WholeContent
from osprotocol._values.identity.content import NEWER_FIELDS, Content, Path
from osprotocol._values.inspection.kinds import SCALARS

_DEPTH = 128
_ADDED_FIELDS = {
    "Approval": "value",
    "ApprovalConfig": "channels four_eyes not_by remind_ms escalate_ms escalate_to",
    "Response": "changed on_behalf_of group",
    "RunOptions": "start_at limit head_start_ms budget connection",
}
"""What 62416b8 added to the types that workflow code creates or gets from its context."""
_RECORDED_MODULES = {
    "osprotocol._runtime.operations.context": "osprotocol._runtime.context",
    "osprotocol._client.pagination": "osprotocol._listing",
}
"""For our own objects that workflow code can pass to a step: the module that those releases wrote for their class."""


def arguments_digest(args: tuple[Any, ...], kwargs: dict[str, Any], *, first: bool = False) -> str:
    """The digest of a call's arguments as 62416b8 made it, or as the `first` release did."""
    if not kwargs and len(args) == 1:
        data = _canonical(args[0], first)
    elif not kwargs and SCALARS.issuperset(map(type, args)):
        is_ascii = all(arg.isascii() for arg in args if type(arg) is str)
        data = b"*" + (to_json(args) if is_ascii else _canonical(args, first))
    else:
        data = _canonical([args, kwargs], first)
    return hashlib.sha256(data).hexdigest()[:16]


def _canonical(value: Any, first: bool) -> bytes:
    if type(value) is int or (type(value) is str and value.isascii()):
        return to_json(value)
    text = json.dumps(plain(value, first), sort_keys=True, separators=(",", ":"), ensure_ascii=False, default=str)
    return text.encode("utf-8", "surrogatepass")


def plain(value: Any, first: bool = False, hidden: list[Any] | None = None, depth: int = 0) -> Any:
    """What a release saw of a value. The parts that it knew by their class alone are added to `hidden`.

    It read iterators to their end. Here they are left alone, so their digests never match.
    """
    kind = type(value)
    if kind in SCALARS:
        return value
    if depth > _DEPTH:
        return "…"
    inner = partial(plain, first=first, hidden=hidden, depth=depth + 1)
    if isinstance(value, set | frozenset):
        return sorted(map(inner, value), key=lambda item: json.dumps(item, sort_keys=True))
    if isinstance(value, dict):
        return {str(key): inner(child) for key, child in value.items()}
    if isinstance(value, list | tuple):
        return list(map(inner, value))
    if names := _field_names(kind, first):
        return {name: inner(getattr(value, name, None)) for name in names}
    try:
        if not _has_iterator(value):
            return from_json(to_json(value))
    except (PydanticSerializationError, ValueError):
        if isinstance(value, bytes) and not first:
            return f"<bytes {hashlib.sha256(value).hexdigest()}>"
    if hidden is not None:
        hidden.append(value)
    return f"<{_RECORDED_MODULES.get(kind.__module__, kind.__module__)}.{kind.__qualname__}>"


def _has_iterator(value: Any) -> bool:
    content = Content(for_people=True)
    content.read(value)
    return any(isinstance(part, Iterator) for _, part in content.live)


def _field_names(kind: type, first: bool) -> list[str]:
    if issubclass(kind, BaseModel):
        names = list(kind.model_fields)
    else:
        names = [field.name for field in fields(kind)] if is_dataclass(kind) else []
    is_ours = first and kind.__module__.startswith("osprotocol.")
    added = _ADDED_FIELDS.get(kind.__name__, "").split() if is_ours else ()
    later = NEWER_FIELDS.get((kind.__module__, kind.__name__), ())
    later += ("by",) if later and kind.__name__ == "RunOptions" else ()  # since 0.2.0
    return [name for name in names if name not in (*added, *later)]


class Pandas2Content(WholeContent):
    """Reads frames as release 0.2.0 did under pandas 2: strings as objects with a `gap`, times perhaps `in_ns`."""

    __slots__ = ("_gap", "_in_ns")

    def __init__(self, gap: float | None, in_ns: bool) -> None:
        super().__init__()
        self._gap, self._in_ns = gap, in_ns

    def read(self, value: Any, path: Path = None) -> Any:
        name = type(value).__name__
        if "StringArray" in name and hasattr(value, "dtype"):
            value = value.to_numpy(object, na_value=self._gap)
        elif self._in_ns and name == "ndarray" and value.dtype.kind in "mM":
            with suppress(OverflowError):  # pandas 2 had no such times
                value = value.astype(f"{value.dtype.kind}8[ns]")
        return super().read(value, path)
