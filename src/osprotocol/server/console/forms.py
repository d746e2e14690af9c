"""Forms from JSON Schema: a schema and what was typed in, as fields for a page, and as the JSON value that it means."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

from osprotocol._json import decode
from osprotocol._lifecycle.schema import problems_in
from osprotocol._values.parsing import parse
from osprotocol.errors import InvalidValueError, LimitExceededError
from osprotocol.server.console.entries import MOST_ROWS, ROOT, Entries, child, entries_of, fill, first_of, rows_of
from osprotocol.server.console.shapes import ABSENT, Shape, shape_of
from osprotocol.server.console.visible import visible_text

_WHOLE = re.compile(r"[+-]?[0-9]+")
_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?")
_DECIMAL = re.compile(r"[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?")
_ZONE = re.compile(r"(UTC|Z|[+-][0-9]{2}:[0-9]{2})?")


@dataclass(slots=True)
class Field:
    """A field as a page shows it.

    Attributes:
        shape: what it asks for.
        name: of its input.
        path: of its value, as errors of ours write it.
        id: of its element; the error summary links to it.
        label: for people; in a list with its number.
        place: its label after those of what it is in.
        typed: every value of its input.
        zone: of a moment.
        is_on: whether a group is filled in.
        fields: of a group, or the rows of a list.
        problem: what is wrong with it; empty when nothing is.
    """

    shape: Shape
    name: str
    path: str
    id: str
    label: str
    place: str
    typed: list[str]
    zone: str
    is_on: bool
    fields: list[Field] = field(default_factory=list)
    problem: str = ""

    @property
    def kind(self) -> str:
        """That of the shape; a text of several lines needs room for them."""
        return "area" if self.shape.kind == "text" and "\n" in self.value else self.shape.kind

    @property
    def value(self) -> str:
        """What its input holds."""
        return next(iter(self.typed), "")

    @property
    def options(self) -> list[tuple[str, str, bool]]:
        """Each value that fits, as JSON, its label, and whether it is chosen."""
        options = [(value, visible_text(label), value in self.typed) for value, label in self.shape.options]
        if self.shape.can_be_empty and self.shape.kind in ("radios", "select"):
            options.append(("", "No answer", not any(self.typed)))
        return options

    @property
    def is_empty(self) -> bool:
        """Whether nothing was typed in."""
        match self.shape.kind:
            case "group":
                return not self.is_on
            case "rows":
                return not self.fields
            case "checkbox":
                return False
            case "text" | "area" | "password":
                return not self.value
            case _:
                return not any(text.strip() for text in self.typed)

    @property
    def can_add(self) -> bool:
        """Whether a list takes one more row."""
        return len(self.fields) < (MOST_ROWS if self.shape.most is None else self.shape.most)


class Form:
    """A form as a page shows it.

    Args:
        schema: what is asked for.
        entries: what was typed in; the defaults when nothing was.
        problems: what is wrong with it, as (path, message).
        prefix: of the ids, for several forms on a page.
        label: of the whole, when the schema has no title.

    Attributes:
        root: the field of the whole value.
        problems: each with the field that it is about.
    """

    def __init__(
        self,
        schema: Any,
        entries: Entries | None = None,
        problems: Iterable[tuple[str, str]] = (),
        *,
        prefix: str = "f",
        label: str = "Answer",
    ) -> None:
        self._entries = entries_of(schema) if entries is None else entries
        self._prefix = prefix
        self._fields: dict[str, Field] = {}
        self.root = self._add(shape_of(schema, label), ROOT, "$")
        self.problems = [(self._field_at(path), message) for path, message in problems]
        for found, message in self.problems:
            found.problem = f"{found.problem}; {message}" if found.problem else message

    def _add(self, shape: Shape, name: str, path: str, within: str = "", number: str = "") -> Field:
        """The field of a shape with all that is in it; `number` tells it from its likes."""
        entries, label = self._entries, f"{shape.label}{number}"
        made = self._fields[path] = Field(
            shape=shape,
            name=name,
            path=path,
            id=f"{self._prefix}{len(self._fields)}",
            label=label,
            place=f"{within}{label}",
            typed=entries.get(name, []),
            zone=first_of(entries, f"{name}#zone").strip() if f"{name}#zone" in entries else "UTC",
            is_on=not shape.can_be_empty or bool(first_of(entries, f"{name}#on")),
        )
        below = "" if name == ROOT else f"{made.place}, "
        for key, inner in shape.fields.items():
            made.fields.append(self._add(inner, child(name, key), f"{path}.{key}", below))
        if shape.item is not None:
            for place, row in enumerate(rows_of(entries, name)):
                made.fields.append(self._add(shape.item, child(name, row), f"{path}[{place}]", within, f" {place + 1}"))
        return made

    def named(self, name: str) -> Field | None:
        """The field of an input."""
        return next((field for field in self._fields.values() if field.name == name), None)

    def _field_at(self, path: str) -> Field:
        """The field that shows a problem: the innermost one that leads there."""
        leading = [known for known in self._fields if path == known or path.startswith((f"{known}.", f"{known}["))]
        return self._fields[max(leading, key=len, default="$")]


def edited(schema: Any, entries: Entries, edit: str) -> Entries | None:
    """What was typed in, with one row more or less; None when the edit is none of ours.

    Args:
        schema: of the whole value.
        entries: what was typed in.
        edit: ``add:NAME`` of a list, or ``remove:NAME`` of a row.
    """
    action, _, name = edit.partition(":")
    row = ""
    if action == "remove":
        name, _, row = name.rpartition("/")
    found = Form(schema, entries).named(name)
    rows = rows_of(entries, name)
    if found is None or found.shape.item is None:
        return None
    if action == "remove" and row in rows:
        return {**entries, f"{name}#row": [one for one in rows if one != row]}
    if action != "add" or len(rows) >= MOST_ROWS:
        return None
    row = str(max(map(int, rows), default=-1) + 1)
    added: Entries = {f"{name}#row": [*rows, row]}
    fill(found.shape.item, found.shape.item.default, child(name, row), added)
    return {**entries, **added}


class Reading(NamedTuple):
    """What a form says.

    Attributes:
        value: the JSON value; `ABSENT` when it cannot be told.
        problems: path and message of each field that is wrong, as errors of ours have them.
    """

    value: Any
    problems: tuple[tuple[str, str], ...]


def read(schema: Any, entries: Entries) -> Reading:
    """The value that was typed in, with everything that is wrong with it. The engine judges again."""
    problems: list[tuple[str, str]] = []
    value = _read(Form(schema, entries).root, problems)
    if value is ABSENT:
        return Reading(ABSENT, tuple(problems) or (("$", "is required"),))
    known = tuple(path for path, _ in problems)
    return Reading(value, (*problems, *(one for one in problems_in(value, schema) if not one[0].startswith(known))))


def _read(field: Field, problems: list[tuple[str, str]]) -> Any:
    """The value, or `ABSENT`: left empty, or wrong and in `problems`."""
    shape = field.shape
    if field.is_empty:
        return _left_empty(shape)
    match shape.kind:
        case "group":
            parts = {
                key: _read_part(inner, problems, "is required" if inner.shape.required else "")
                for key, inner in zip(shape.fields, field.fields, strict=True)
            }
            return {key: part for key, part in parts.items() if part is not ABSENT}
        case "rows":
            rows = [_read_part(row, problems, "is empty; enter a value or remove it") for row in field.fields]
            return [None if row is ABSENT else row for row in rows]
        case _:
            try:
                return _read_text(field)
            except InvalidValueError as error:
                problems.append((field.path, error.problems[0][1]))
            except (ValueError, LimitExceededError) as error:
                problems.append((field.path, str(error)))
            return ABSENT


def _read_part(field: Field, problems: list[tuple[str, str]], missing: str) -> Any:
    """As `_read`; when it was left empty, that is a problem too if `missing` says so."""
    before = len(problems)
    value = _read(field, problems)
    if value is ABSENT and missing and len(problems) == before:
        problems.append((field.path, missing))
    return value


def _left_empty(shape: Shape) -> Any:
    """What it means that nothing was typed in. Where a value is left out, its default comes back."""
    if shape.nullable:
        return None
    has_default = shape.default is not ABSENT and bool(shape.default)
    if shape.kind in ("rows", "checkboxes") and (shape.required or has_default):
        return []
    return "" if shape.kind in ("text", "area") and has_default and not shape.required else ABSENT


def _read_text(field: Field) -> Any:
    shape, text = field.shape, field.value.strip()
    match shape.kind:
        case "text" | "area" | "password":
            return field.value.replace("\r\n", "\n").replace("\r", "\n")
        case "decimal" if not _DECIMAL.fullmatch(text):
            raise ValueError("must be a number, for example 12.50")
        case "moment":
            return _moment(text, field.zone)
        case "integer" | "number":
            return _number(text, shape.kind == "integer")
        case "checkbox":
            return text == "true"
        case "json":
            return parse(text, shape.label)
        case "radios" | "select" | "fixed" | "checkboxes":
            chosen = [decode(value) for value, _ in shape.options if value in field.typed]
            is_one = shape.kind != "checkboxes"
            if len(chosen) != len(set(field.typed)):
                raise ValueError(f"{'must be one' if is_one else 'has a value that is none'} of the options")
            return chosen[0] if is_one else chosen
        case _:
            return text


def _number(text: str, whole: bool) -> int | float:
    if _WHOLE.fullmatch(text):
        try:
            return int(text)
        except ValueError:
            raise ValueError("has too many digits") from None
    if whole:
        raise ValueError("must be a whole number, for example 1000")
    if not _NUMBER.fullmatch(text) or not math.isfinite(float(text)):
        raise ValueError("must be a number, for example 12.5")
    return float(text)


def _moment(text: str, zone: str) -> str:
    if not _ZONE.fullmatch(zone):
        raise ValueError("the time zone must be UTC or an offset, for example +02:00")
    try:
        local = datetime.fromisoformat(text)
    except ValueError:
        raise ValueError("must be a date and time, for example 2030-12-31T18:00") from None
    return local.replace(tzinfo=None).isoformat() + ("Z" if zone in ("UTC", "Z") else zone)
