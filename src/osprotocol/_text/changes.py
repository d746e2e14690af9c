"""An approver's edits to a payload: each field with its old and new value, for headings, messages and logs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Any, Final, NamedTuple

from osprotocol._text.facts import amounts_in, humanized, is_amount, number_text
from osprotocol._text.numbers import unambiguous
from osprotocol._values.attachments import attachment_of, with_documents_described
from osprotocol._values.edits.computed_fields import PENDING
from osprotocol._values.edits.unchanged_parts import paired_items
from osprotocol._values.identity.content import canonical
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK, redact, redact_text
from osprotocol._values.schemas.reader import DECIMAL, OTHER_NAMES, branches_at
from osprotocol.protocol.request import Request

_ABSENT: Final = object()
_VALUE_CHARACTERS: Final = 60
_CONTEXT_CHARACTERS: Final = 15

Path = tuple[str | int, ...]


class FieldChange(NamedTuple):
    """One changed field. The texts are short and have no secrets, but may have invisible characters."""

    field: str
    old: str
    new: str
    adds_null: bool = False
    """Whether the field was absent, and is null now."""

    def __str__(self) -> str:
        return f"{self.field} changed" if self.old == self.new else f"{self.field}: {self.old} → {self.new}"


def changes_of(request: Request) -> list[FieldChange]:
    """Return how a request's payload differs from the original that the run submitted."""
    return (
        []
        if request.original is None
        else changes_between(request.original, request.payload, request._redaction_schema)
    )


def changes_between(before: Any, after: Any, schema: Mapping[str, Any] | None) -> list[FieldChange]:
    """Return the fields in which two JSON values differ, amounts first. A changed secret is named, not shown."""
    old, new = (redact(value, fully=True, schema=schema) for value in (before, after))
    found = []
    for old_path, new_path in _differences(before, after, (), ()):
        texts = _truncate(_text_at(old, old_path, schema), _text_at(new, new_path, schema))
        path = new_path or old_path or ()
        found.append(FieldChange(_name(path), *texts, adds_null=old_path is None and _is_null_at(new, path)))
    return sorted(found, key=lambda change: not is_amount(change.field))


def conversions_between(approved: Any, read: Any, schema: Mapping[str, Any]) -> list[FieldChange]:
    """Return how loading into its type changed an approved value, except in notation or as approvers were warned."""

    def is_expected(change: FieldChange) -> bool:
        for parse in (Decimal, datetime.fromisoformat):
            with suppress(ArithmeticError, ValueError):
                return parse(change.old) == parse(change.new)
        return change.old == PENDING or change.adds_null

    changes = changes_between(_normalized(approved, schema, ()), _normalized(read, schema, ()), schema)
    return [change for change in changes if not is_expected(change)]


def _normalized(value: Any, schema: Mapping[str, Any], path: Path) -> Any:
    """Return a value with its sets sorted and each field under its name in the schema."""
    if not isinstance(value, dict | list):
        return value
    branches = branches_at(schema, path)
    if isinstance(value, list):
        items = [_normalized(item, schema, (*path, index)) for index, item in enumerate(value)]
        return sorted(items, key=canonical) if any(one.get("uniqueItems") for one in branches) else items
    names = {other: name for one in branches for other, name in one.get(OTHER_NAMES, {}).items()}
    return {names.get(key, key): _normalized(part, schema, (*path, key)) for key, part in value.items()}


def summary(changes: Sequence[FieldChange], most: int = 3) -> str:
    """Return changes in one line: ``Amount: 500 → 95000; Payee: Acme → Apex``."""
    more = [f"and {len(changes) - most} more"] if len(changes) > most else []
    return "; ".join([*map(str, changes[:most]), *more])


def _differences(before: Any, after: Any, old_path: Path, new_path: Path) -> Iterator[tuple[Path | None, Path | None]]:
    """Yield the path of each difference in the old and in the new value; None on the side that lacks the part."""
    if before is _ABSENT or after is _ABSENT:
        yield None if before is _ABSENT else old_path, None if after is _ABSENT else new_path
    elif isinstance(before, dict) and isinstance(after, dict) and not (attachment_of(before) or attachment_of(after)):
        for key in dict.fromkeys((*before, *after)):
            yield from _differences(
                before.get(key, _ABSENT), after.get(key, _ABSENT), (*old_path, key), (*new_path, key)
            )
    elif isinstance(before, list) and isinstance(after, list):
        for old, new in paired_items(before, after):
            first, second = _ABSENT if old is None else before[old], _ABSENT if new is None else after[new]
            yield from _differences(first, second, (*old_path, old or 0), (*new_path, new or 0))
    elif canonical(before) != canonical(after):
        yield old_path, new_path


def _name(path: Path) -> str:
    name = ""
    for part in path:
        if isinstance(part, int):
            name = f"{name or 'Item'} {part + 1}"
        else:
            name = f"{name}, {humanized(part)}" if name else humanized(part)
    return " ".join(redact_text(name).split())[: 2 * _VALUE_CHARACTERS] or "Value"


def _is_null_at(redacted: Any, path: Path) -> bool:
    try:
        for part in path:
            redacted = redacted[part]
    except (LookupError, TypeError):  # it is inside a secret
        return False
    return redacted is None


def _text_at(value: Any, path: Path | None, schema: Mapping[str, Any] | None) -> str:
    """Return a part of a redacted value as text."""
    if path is None:
        return "(not set)"
    holder = None
    for part in path:
        if not isinstance(value, dict | list) or (isinstance(value, dict) and part not in value):
            return MASK  # it is inside a secret
        holder, value = value, value[part]  # type: ignore[index]
    name = str(path[-1]) if path else ""
    if isinstance(holder, dict) and (money := amounts_in(holder, None).get(name)):
        return money
    value = with_documents_described(value)
    if value is None or isinstance(value, bool):
        return "(none)" if value is None else "Yes" if value else "No"
    if number := number_text(name, value, None):
        return number
    if isinstance(value, str) and any(DECIMAL in one for one in branches_at(schema or {}, path)):
        value = unambiguous(value)
    is_plain = isinstance(value, str) and value == " ".join(value.split()) != ""
    return value if is_plain else encode(value)


def _truncate(old: str, new: str) -> tuple[str, str]:
    """Truncate two texts so that their first difference stays visible."""
    start = 0
    if max(len(old), len(new)) > _VALUE_CHARACTERS:
        differing = (at for at, pair in enumerate(zip(old, new, strict=False)) if pair[0] != pair[1])
        start = max(0, next(differing, min(len(old), len(new))) - _CONTEXT_CHARACTERS)
    end = start + _VALUE_CHARACTERS
    old, new = (f"{'…' if start else ''}{text[start:end]}{'…' if text[end:] else ''}" for text in (old, new))
    return old, new
