"""Forms from JSON Schema: a schema, the value that the form starts with and what was typed in, as fields for a page."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from osprotocol._invisible import mark_invisible
from osprotocol._text.numbers import Mark
from osprotocol._values.attachments import describe
from osprotocol.server.console.schema_forms.entries import ROOT, Entries, child, first_of, inputs_for, rows_of
from osprotocol.server.console.schema_forms.prefill import HIDDEN, MOST_ROWS, fitted, within_limit
from osprotocol.server.console.schema_forms.shapes import ABSENT, Shape, shape_of

_TICKED = ("checkbox", "checkboxes", "rows", "group")
"""A browser sends nothing for these when they are off or empty."""
_SECRET_MASK = "**********"
"""What pydantic writes for a secret in a default."""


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
        known: the value that it starts with; `ABSENT` without one.
        is_default: whether that is its own default, and not a part of the value around it.
        shown: what its inputs held at first.
        inputs: what they hold now.
        fields: of a group, or the rows of a list.
        problem: what is wrong with it; empty when nothing is.
    """

    shape: Shape
    name: str
    path: str
    id: str
    label: str
    place: str
    known: Any
    is_default: bool
    shown: Entries
    inputs: Entries
    fields: list[Field] = field(default_factory=list)
    problem: str = ""

    @property
    def kind(self) -> str:
        """That of the shape; a text of several lines needs room for them."""
        return "area" if self.shape.kind == "text" and "\n" in self.value else self.shape.kind

    @property
    def typed(self) -> list[str]:
        """Every value of its input."""
        return self.inputs.get(self.name, [])

    @property
    def zone(self) -> str:
        """The time zone of a moment."""
        return first_of(self.inputs, f"{self.name}#zone").strip()

    @property
    def is_on(self) -> bool:
        """Whether a group is filled in."""
        return not self.shape.can_be_empty or bool(first_of(self.inputs, f"{self.name}#on"))

    @property
    def file(self) -> str:
        """The name, type and size of the file that it keeps; empty without one."""
        return describe(self.known) or ""

    @property
    def keeps_secret(self) -> bool:
        """Whether it is a password that stays if nothing is typed."""
        return self.kind == "password" and (isinstance(self.known, str) or (self.known is HIDDEN and self.is_default))

    @property
    def value(self) -> str:
        """What its input holds."""
        return next(iter(self.typed), "")

    @property
    def options(self) -> list[tuple[str, str, bool]]:
        """Each value that fits, as JSON, its label, and whether it is chosen."""
        options = [(value, mark_invisible(label), value in self.typed) for value, label in self.shape.options]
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
        if self.shape.item is None or self.shape.item.kind == "kept":
            return False
        return len(self.fields) < (MOST_ROWS if self.shape.most is None else self.shape.most)


class Form:
    """A form as a page shows it.

    Args:
        schema: what is asked for: a JSON Schema, or its shape.
        entries: what was typed in; None before the form was sent.
        problems: what is wrong with it, as (path, message).
        known: the value that the form starts with; the schema's defaults without one.
        mark: the reader's decimal mark.
        zones: the names of the time zones of times in `known`, so that another date gets the right offset.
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
        known: Any = ABSENT,
        mark: Mark = None,
        zones: Mapping[str, str] | None = None,
        prefix: str = "f",
        label: str = "Answer",
    ) -> None:
        self.schema, self.mark = schema, mark
        self._entries = entries
        self._prefix, self._zones = prefix, zones or {}
        self._fields: list[Field] = []
        shape = schema if isinstance(schema, Shape) else shape_of(schema, label)
        self.root = self._add(within_limit(shape, known), known, ROOT, "$")
        self.problems = [(self._field_at(path), message) for path, message in problems]
        for found, message in self.problems:
            found.problem = f"{found.problem}; {message}" if found.problem else message

    def _add(self, shape: Shape, known: Any, name: str, path: str, within: str = "", number: str = "") -> Field:
        """The field of a shape with all that is in it; `number` tells it from its likes."""
        is_default = known is ABSENT
        known = shape.default if is_default else known
        known = HIDDEN if shape.kind == "password" and known == _SECRET_MASK else known
        shape, label = fitted(shape, known), f"{shape.label}{number}"
        shown = inputs_for(shape, known, name, self.mark)
        if f"{name}#zone" in shown and isinstance(known, str) and "/" in self._zones.get(known, ""):
            shown[f"{name}#zone"] = [self._zones[known]]
        sent = shown if self._entries is None else self._entries
        made = Field(
            shape=shape,
            name=name,
            path=path,
            id=f"{self._prefix}{len(self._fields)}",
            label=label,
            place=f"{within}{label}",
            known=known,
            is_default=is_default,
            shown=shown,
            inputs={key: sent.get(key, [] if shape.kind in _TICKED else texts) for key, texts in shown.items()},
        )
        self._fields.append(made)
        below, parts = "" if name == ROOT else f"{made.place}, ", known if isinstance(known, dict) else {}
        for key, inner in shape.fields.items():
            part = parts.get(shape.key_in(parts, key), ABSENT)
            made.fields.append(self._add(inner, part, child(name, key), f"{path}.{key}", below))
        if shape.item is not None:
            items = dict(enumerate(known)) if isinstance(known, list) else {}
            for place, row in enumerate(rows_of(made.inputs, name)):
                item, at = items.get(int(row), ABSENT), f"{path}[{place}]"
                made.fields.append(self._add(shape.item, item, child(name, row), at, within, f" {place + 1}"))
        return made

    @property
    def entries(self) -> Entries:
        """What all its inputs hold."""
        return {name: texts for field in self._fields for name, texts in field.inputs.items()}

    def edited(self, edit: str) -> Entries | None:
        """What was typed in, with one row more or less; None when the edit is none of ours.

        Args:
            edit: ``add:NAME`` of a list, or ``remove:NAME`` of a row.
        """
        action, _, name = edit.partition(":")
        row = ""
        if action == "remove":
            name, _, row = name.rpartition("/")
        found = next((field for field in self._fields if field.name == name), None)
        if found is None or found.shape.item is None:
            return None
        rows = rows_of(found.inputs, name)
        if action == "remove" and row in rows:
            return {**self.entries, f"{name}#row": [one for one in rows if one != row]}
        if action != "add" or len(rows) >= MOST_ROWS:
            return None
        # Never the number of a row that was removed: the new one would inherit its value.
        row = str(max(map(int, (*rows, *rows_of(found.shown, name))), default=-1) + 1)
        added = Form(found.shape.item, mark=self.mark).entries
        moved = {child(name, row) + key.removeprefix(ROOT): texts for key, texts in added.items()}
        return {**self.entries, **moved, f"{name}#row": [*rows, row]}

    def _field_at(self, path: str) -> Field:
        """The field that shows a problem: the innermost one that leads there."""
        leading = [one for one in self._fields if path == one.path or path.startswith((f"{one.path}.", f"{one.path}["))]
        return max(leading, key=lambda one: len(one.path), default=self.root)
