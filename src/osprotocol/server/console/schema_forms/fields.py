"""Builds the fields of an HTML form from a JSON Schema, an initial value and the submitted entries.

A `Form` is a tree of `Field` objects, one for each `Shape` (see ``shapes.py``) and for each row of a list. *Entries*
are the raw text of HTML inputs, by input name; ``entries.py`` explains the names, such as ``v/tags#row``. Each field
has both its initial and its current entries, so that ``parsing.py`` can detect which fields the user changed.
Attributes named ``inputs`` hold the entries of one field, without those of its nested fields.

A route builds the form twice with the same initial value: without entries to render it with ``_form.html``, and with
the submitted entries to parse it or show it again.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from osprotocol._foundation.invisible import mark_invisible
from osprotocol._text.numbers import DecimalMark
from osprotocol._values.attachments import describe_document
from osprotocol.server.console.schema_forms.entries import ROOT, Entries, child_name, first_of, inputs_for, rows_of
from osprotocol.server.console.schema_forms.prefill import HIDDEN, MAX_ROWS, fit_to_size_limit, fit_to_value
from osprotocol.server.console.schema_forms.shapes import ABSENT, Shape, shape_of

_OMITTED_WHEN_EMPTY = ("checkbox", "checkboxes", "rows", "group")
"""Browsers submit nothing for these kinds when they are unchecked or empty."""
_SECRET_MASK = "**********"
"""How pydantic writes a secret in a default."""


@dataclass(slots=True)
class Field:
    """One field of a form, ready to render.

    Attributes:
        shape: the field's control and constraints, adapted to its initial value.
        name: the name of its HTML input, such as ``v/items/0``.
        path: the path of its value as validation errors write it, such as ``$.items[0]``.
        id: the id of its element, which the error summary links to.
        label: the visible label, numbered inside a list.
        full_label: the label, prefixed with the labels of the enclosing fields.
        initial_value: the value that it starts with; `ABSENT` if there is none, and `HIDDEN` for an unknown secret.
        is_default: whether that value is the field's own default, rather than part of the enclosing value.
        initial_inputs: the entries that its inputs started with.
        inputs: the current entries of its inputs.
        fields: the fields of a group, or the rows of a list.
        problem: the validation message; empty if the field is valid.
    """

    shape: Shape
    name: str
    path: str
    id: str
    label: str
    full_label: str
    initial_value: Any
    is_default: bool
    initial_inputs: Entries
    inputs: Entries
    fields: list[Field] = field(default_factory=list)
    problem: str = ""

    @property
    def kind(self) -> str:
        """The shape's kind, except that multi-line text needs a text area."""
        return "area" if self.shape.kind == "text" and "\n" in self.value else self.shape.kind

    @property
    def typed(self) -> list[str]:
        """The texts that the field's input currently holds. Only a set of checkboxes has several."""
        return self.inputs.get(self.name, [])

    @property
    def zone(self) -> str:
        """The time zone of a date-time field."""
        return first_of(self.inputs, f"{self.name}#zone").strip()

    @property
    def is_on(self) -> bool:
        """Whether a group is part of the value. An optional group is so only if the user has switched it on."""
        return not self.shape.can_be_empty or bool(first_of(self.inputs, f"{self.name}#on"))

    @property
    def file(self) -> str:
        """The name, type and size of the file that the field holds; empty if there is none."""
        return describe_document(self.initial_value) or ""

    @property
    def keeps_secret(self) -> bool:
        """Whether the field is a password that keeps its initial value when left empty.

        That is so if the form knows the value, or if the value is a hidden default, which applies when the field is
        omitted.
        """
        return self.kind == "password" and (
            isinstance(self.initial_value, str) or (self.initial_value is HIDDEN and self.is_default)
        )

    @property
    def value(self) -> str:
        """The current text of the field's input; "" if there is none."""
        return next(iter(self.typed), "")

    @property
    def options(self) -> list[tuple[str, str, bool]]:
        """Each allowed value as JSON, with its label and whether it is selected."""
        options = [(value, mark_invisible(label), value in self.typed) for value, label in self.shape.options]
        if self.shape.can_be_empty and self.shape.kind in ("radios", "select"):
            options.append(("", "No answer", not any(self.typed)))
        return options

    @property
    def is_empty(self) -> bool:
        """Whether nothing was entered. Whitespace counts only in text fields, and an unchecked checkbox means False."""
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
        """Whether a row can be added to this list."""
        # Only a list has an `item`. A row of the kind "kept" has no control, so a new row could not be filled in.
        if self.shape.item is None or self.shape.item.kind == "kept":
            return False
        return len(self.fields) < (MAX_ROWS if self.shape.max_items is None else self.shape.max_items)


class Form:
    """A form, ready to render.

    Args:
        schema: the JSON Schema of the value, or its shape.
        entries: the submitted entries; None before the form is submitted.
        problems: the validation errors, as (path, message).
        initial: the initial value; without one, the schema's defaults apply.
        mark: the reader's decimal mark, "." or ","; None if it is unknown.
        zones: the time zone's name by the text of each time in `initial`, so that a changed date gets the right offset.
        prefix: the prefix of element ids, for pages with several forms.
        label: the label of the root field, if the schema has no title.

    Attributes:
        root: the field of the whole value.
        problems: each validation message, with its field.
    """

    def __init__(
        self,
        schema: Any,
        entries: Entries | None = None,
        problems: Iterable[tuple[str, str]] = (),
        *,
        initial: Any = ABSENT,
        mark: DecimalMark = None,
        zones: Mapping[str, str] | None = None,
        prefix: str = "f",
        label: str = "Answer",
    ) -> None:
        self.schema, self.mark = schema, mark
        self._entries = entries
        self._prefix, self._zones = prefix, zones or {}
        self._fields: list[Field] = []
        """All fields of the tree, with each parent before its children."""
        shape = schema if isinstance(schema, Shape) else shape_of(schema, label)
        # If the form would be too large to submit, `fit_to_size_limit` removes the controls of its largest fields.
        self.root = self._add_field(fit_to_size_limit(shape, initial), initial, ROOT, "$")
        self.problems = [self._shown_problem(path, message) for path, message in problems]
        for invalid, message in self.problems:
            invalid.problem = f"{invalid.problem}; {message}" if invalid.problem else message

    def _add_field(
        self, shape: Shape, initial: Any, name: str, path: str, label_prefix: str = "", row_number: str = ""
    ) -> Field:
        """Build the field of a shape with its nested fields, and append them all to `_fields`.

        Args:
            shape: the field's shape, before it is adapted to the value.
            initial: the field's initial value; `ABSENT` to use the shape's default.
            name: the name of the field's input.
            path: the path of the field's value in validation errors.
            label_prefix: the labels of the enclosing fields, for `Field.full_label`.
            row_number: the suffix of the label of a list's row, such as " 2"; otherwise "".
        """
        is_default = initial is ABSENT
        if is_default:
            initial = shape.default
        if shape.kind == "password" and initial == _SECRET_MASK:
            initial = HIDDEN
        label = f"{shape.label}{row_number}"
        # Switch to another control if this one cannot show the value, such as to JSON for a value of the wrong type.
        shape = fit_to_value(shape, initial)
        initial_inputs = self._initial_inputs(shape, initial, name)
        new_field = Field(
            shape=shape,
            name=name,
            path=path,
            id=f"{self._prefix}{len(self._fields)}",
            label=label,
            full_label=f"{label_prefix}{label}",
            initial_value=initial,
            is_default=is_default,
            initial_inputs=initial_inputs,
            inputs=self._current_inputs(shape, initial_inputs),
        )
        self._fields.append(new_field)
        self._add_group_fields(new_field)
        self._add_rows(new_field, label_prefix)
        return new_field

    def _initial_inputs(self, shape: Shape, initial: Any, name: str) -> Entries:
        """Return the entries with which the inputs of a field start."""
        inputs = inputs_for(shape, initial, name, self.mark)
        # Show a named time zone, such as Europe/Berlin, instead of the bare offset in the value.
        if f"{name}#zone" in inputs and isinstance(initial, str) and "/" in self._zones.get(initial, ""):
            inputs[f"{name}#zone"] = [self._zones[initial]]
        return inputs

    def _current_inputs(self, shape: Shape, initial_inputs: Entries) -> Entries:
        """Return the submitted entries of a field's inputs, or the initial ones before the form is submitted."""
        if self._entries is None:
            return dict(initial_inputs)
        if shape.kind in _OMITTED_WHEN_EMPTY:
            return {name: self._entries.get(name, []) for name in initial_inputs}
        # For the other kinds, an input that was not submitted counts as untouched.
        return {name: self._entries.get(name, texts) for name, texts in initial_inputs.items()}

    def _add_group_fields(self, group: Field) -> None:
        """Give a group a nested field for each property. Other kinds of field have no properties."""
        label_prefix = "" if group.name == ROOT else f"{group.full_label}, "
        initial_object = group.initial_value if isinstance(group.initial_value, dict) else {}
        for key, shape in group.shape.fields.items():
            initial = initial_object.get(group.shape.key_in(initial_object, key), ABSENT)
            name = child_name(group.name, key)
            group.fields.append(self._add_field(shape, initial, name, f"{group.path}.{key}", label_prefix))

    def _add_rows(self, list_field: Field, label_prefix: str) -> None:
        """Give a list a nested field for each of its current rows. Other kinds of field have no rows."""
        row_shape = list_field.shape.item
        if row_shape is None:
            return
        initial_list = list_field.initial_value if isinstance(list_field.initial_value, list) else []
        initial_by_row_id = dict(enumerate(initial_list))
        # A row's id is its index in the initial list, and stays the same when other rows are removed. `index` is the
        # row's current position, which labels and validation errors use.
        for index, row_id in enumerate(rows_of(list_field.inputs, list_field.name)):
            row = self._add_field(
                row_shape,
                initial=initial_by_row_id.get(int(row_id), ABSENT),
                name=child_name(list_field.name, row_id),
                path=f"{list_field.path}[{index}]",
                label_prefix=label_prefix,
                row_number=f" {index + 1}",
            )
            list_field.fields.append(row)

    @property
    def entries(self) -> Entries:
        """The current entries of all inputs."""
        return {name: texts for field in self._fields for name, texts in field.inputs.items()}

    def edited(self, edit: str) -> Entries | None:
        """Return the entries with one row added or removed; None if `edit` is not a valid edit of a list.

        The buttons that add and remove rows submit the form. The route calls this first and, unless it gets None, shows
        the form again with the returned entries. This form is not changed.

        Args:
            edit: the pressed button's value, such as ``add:v/tags`` for a list, or ``remove:v/tags/2`` for a row.
        """
        action, _, name = edit.partition(":")
        edited_row_id = ""
        if action == "remove":
            name, _, edited_row_id = name.rpartition("/")
        list_field = next((field for field in self._fields if field.name == name), None)
        if list_field is None or list_field.shape.item is None:
            return None
        row_ids = rows_of(list_field.inputs, name)
        if action == "remove" and edited_row_id in row_ids:
            return {**self.entries, f"{name}#row": [row_id for row_id in row_ids if row_id != edited_row_id]}
        if action != "add" or len(row_ids) >= MAX_ROWS:
            return None
        # Never reuse a removed row's number: the new row would inherit its value.
        used_ids = (*row_ids, *rows_of(list_field.initial_inputs, name))
        edited_row_id = str(max(map(int, used_ids), default=-1) + 1)
        # Build the new row as a form of its own to get its defaults, then move its input names below the list's.
        new_row_entries = Form(list_field.shape.item, mark=self.mark).entries
        renamed_entries = {
            child_name(name, edited_row_id) + input_name.removeprefix(ROOT): texts
            for input_name, texts in new_row_entries.items()
        }
        return {**self.entries, **renamed_entries, f"{name}#row": [*row_ids, edited_row_id]}

    def _shown_problem(self, path: str, message: str) -> tuple[Field, str]:
        """Return the field that displays a problem, and the message to show.

        A JSON field has no nested fields, so its message begins with the path inside the JSON.
        """
        enclosing = self._field_at(path)
        inner_path = path.removeprefix(enclosing.path).removeprefix(".") if enclosing.shape.kind == "json" else ""
        return enclosing, f"{inner_path}: {message}" if inner_path else message

    def _field_at(self, path: str) -> Field:
        """Return the innermost field that contains a path; it displays that path's problems."""
        enclosing = [
            candidate
            for candidate in self._fields
            if path == candidate.path or path.startswith((f"{candidate.path}.", f"{candidate.path}["))
        ]
        return max(enclosing, key=lambda candidate: len(candidate.path), default=self.root)
