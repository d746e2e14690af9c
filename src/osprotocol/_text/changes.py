"""Describes an approver's edits to a payload, as a list of fields with their old and new values.

Headings, notifications and logs show these, for example as ``Amount: 500 → 95000``. The differences are found in the
real values, but their texts are taken from redacted copies, so a changed secret is named without being shown. A *path*
is the keys and indexes that lead to a part of a JSON value.
"""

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
"""Stands for a part that one of two compared values lacks. None would mean JSON's null."""
_MAX_VALUE_CHARACTERS: Final = 60
_CONTEXT_CHARACTERS: Final = 15
"""How many characters before the first difference are kept when texts are truncated."""

Path = tuple[str | int, ...]


class FieldChange(NamedTuple):
    """One changed field: its label, and two short texts without secrets, which may have invisible characters."""

    field: str
    old: str
    new: str
    adds_null: bool = False
    """Whether the field was absent, and is null now."""

    def __str__(self) -> str:
        # The texts are equal if they cannot show the difference, as with two masked secrets.
        return f"{self.field} changed" if self.old == self.new else f"{self.field}: {self.old} → {self.new}"


def changes_of(request: Request) -> list[FieldChange]:
    """Return how a request's payload differs from the original that the run submitted; empty if it was not edited."""
    if request.original is None:
        return []
    # The schema says which fields are declared as secrets or as Decimals.
    return changes_between(request.original, request.payload, request._redaction_schema)


def changes_between(before: Any, after: Any, schema: Mapping[str, Any] | None) -> list[FieldChange]:
    """Return the fields in which two JSON values differ, amounts first. A changed secret is named, not shown."""
    # `fully` also masks what a field's name or the schema marks as secret.
    redacted_before, redacted_after = (redact(value, fully=True, schema=schema) for value in (before, after))
    changes = []
    for old_path, new_path in _differences(before, after, old_path=(), new_path=()):
        old_text = _text_at(redacted_before, old_path, schema)
        new_text = _text_at(redacted_after, new_path, schema)
        path = new_path or old_path or ()
        adds_null = old_path is None and _is_null_at(redacted_after, path)
        changes.append(FieldChange(_label_of(path), *_truncate(old_text, new_text), adds_null=adds_null))
    # `is_amount` tests only the last word, so it works on a label such as "Items 1, Unit price" too.
    return sorted(changes, key=lambda change: not is_amount(change.field))


def conversions_between(approved: Any, loaded: Any, schema: Mapping[str, Any]) -> list[FieldChange]:
    """Return the unexpected changes that loading an approved value into its Python type has made.

    A validator may change a value after people have approved it. The result is used only for a warning about that.
    These changes are expected, and left out:

    - A number or a time has another notation, such as ``5`` and ``5.0``.
    - A computed field, for which approvers saw the placeholder `PENDING`, has got its value.
    - An absent field has become null.

    Args:
        approved: the JSON value that was approved.
        loaded: the same value after it was loaded and serialized again.
        schema: the JSON Schema of the type.
    """

    def is_expected(change: FieldChange) -> bool:
        # The first parser that accepts both texts decides. These are the display texts from `_text_at`, so ``5 EUR``
        # and ``5.00 EUR`` do not parse, and count as different.
        for parse in (Decimal, datetime.fromisoformat):
            with suppress(ArithmeticError, ValueError):
                return parse(change.old) == parse(change.new)
        return change.old == PENDING or change.adds_null

    changes = changes_between(_normalized(approved, schema), _normalized(loaded, schema), schema)
    return [change for change in changes if not is_expected(change)]


def _normalized(value: Any, schema: Mapping[str, Any], path: Path = ()) -> Any:
    """Return a value with its sets sorted and each field under its name in the schema."""
    if not isinstance(value, dict | list):
        return value
    # The schemas that may apply to this part: several for a union.
    schema_branches = branches_at(schema, path)
    if isinstance(value, list):
        items = [_normalized(item, schema, (*path, index)) for index, item in enumerate(value)]
        return sorted(items, key=canonical) if any(branch.get("uniqueItems") for branch in schema_branches) else items
    # `OTHER_NAMES` is our schema keyword that maps an object's aliases to the names of its properties.
    name_by_alias = {alias: name for branch in schema_branches for alias, name in branch.get(OTHER_NAMES, {}).items()}
    return {name_by_alias.get(key, key): _normalized(part, schema, (*path, key)) for key, part in value.items()}


def summary(changes: Sequence[FieldChange], limit: int = 3) -> str:
    """Return changes in one line: ``Amount: 500 → 95000; Payee: Acme → Apex``."""
    more = [f"and {len(changes) - limit} more"] if len(changes) > limit else []
    return "; ".join([*map(str, changes[:limit]), *more])


def _differences(before: Any, after: Any, old_path: Path, new_path: Path) -> Iterator[tuple[Path | None, Path | None]]:
    """Yield the path of each difference in the old and in the new value; None on the side that lacks the part."""
    if before is _ABSENT or after is _ABSENT:
        yield (None if before is _ABSENT else old_path), (None if after is _ABSENT else new_path)
    # An object that stands for an attached file is compared as a whole.
    elif isinstance(before, dict) and isinstance(after, dict) and not (attachment_of(before) or attachment_of(after)):
        for key in dict.fromkeys((*before, *after)):
            yield from _differences(
                before.get(key, _ABSENT), after.get(key, _ABSENT), (*old_path, key), (*new_path, key)
            )
    elif isinstance(before, list) and isinstance(after, list):
        # Items are paired even if they have moved, which is why the two sides have separate paths.
        for old_index, new_index in paired_items(before, after):
            old_item = _ABSENT if old_index is None else before[old_index]
            new_item = _ABSENT if new_index is None else after[new_index]
            # If an index is None, that side's path is not used, so 0 is only a filler.
            yield from _differences(old_item, new_item, (*old_path, old_index or 0), (*new_path, new_index or 0))
    elif canonical(before) != canonical(after):
        yield old_path, new_path


def _label_of(path: Path) -> str:
    """Return a path as a label for people: ``("items", 0, "unit_price")`` becomes ``Items 1, Unit price``."""
    label = ""
    for part in path:
        if isinstance(part, int):
            label = f"{label or 'Item'} {part + 1}"
        else:
            label = f"{label}, {humanized(part)}" if label else humanized(part)
    return " ".join(redact_text(label).split())[: 2 * _MAX_VALUE_CHARACTERS] or "Value"


def _is_null_at(redacted: Any, path: Path) -> bool:
    try:
        for part in path:
            redacted = redacted[part]
    except LookupError, TypeError:  # it is inside a secret
        return False
    return redacted is None


def _text_at(value: Any, path: Path | None, schema: Mapping[str, Any] | None) -> str:
    """Return the text for a part of a redacted value. `path` is None if the value lacks that part.

    The first form that fits is used: an amount with its currency, None or a boolean in words, a number, plain text, or
    JSON. `conversions_between` parses these texts, so a change here can change what it reports.
    """
    if path is None:
        return "(not set)"
    parent = None
    for part in path:
        if not isinstance(value, dict | list) or (isinstance(value, dict) and part not in value):
            return MASK  # it is inside a secret
        parent, value = value, value[part]  # type: ignore[index]
    name = str(path[-1]) if path else ""
    # An amount beside a currency field becomes "1,249.50 EUR". ``mark=None`` says that the reader's decimal mark is
    # unknown, so numbers are written to read alike with a point or a comma.
    if isinstance(parent, dict) and (money := amounts_in(parent, mark=None).get(name)):
        return money
    # Attached files and links become one-line descriptions.
    value = with_documents_described(value)
    if value is None:
        return "(none)"
    if isinstance(value, bool):
        return "Yes" if value else "No"
    if number := number_text(name, value, mark=None):
        return number
    # A Decimal is a string in JSON. If the schema declares one, write "1.250" as "1.25", which nobody reads as 1250.
    if isinstance(value, str) and any(DECIMAL in branch for branch in branches_at(schema or {}, path)):
        value = unambiguous(value)
    # An empty string, or one with unusual whitespace, is shown as JSON so that the difference is visible.
    is_plain = isinstance(value, str) and value != "" and value == " ".join(value.split())
    return value if is_plain else encode(value)


def _truncate(old: str, new: str) -> tuple[str, str]:
    """Truncate two texts so that their first difference stays visible."""
    start = 0
    if max(len(old), len(new)) > _MAX_VALUE_CHARACTERS:
        start = max(0, _common_prefix_length(old, new) - _CONTEXT_CHARACTERS)
    end = start + _MAX_VALUE_CHARACTERS

    def excerpt(text: str) -> str:
        prefix = "…" if start > 0 else ""
        suffix = "…" if len(text) > end else ""
        return prefix + text[start:end] + suffix

    return excerpt(old), excerpt(new)


def _common_prefix_length(old: str, new: str) -> int:
    shorter_length = min(len(old), len(new))
    return next((index for index in range(shorter_length) if old[index] != new[index]), shorter_length)
