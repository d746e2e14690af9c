"""Chooses a form control for each part of a JSON Schema. Pure.

The result is a tree of *shapes*. A `Shape` describes one field (its control, label and hints) without any value;
``fields.py`` adds the values. The schemas that pydantic writes get specific controls. Anything else becomes a text box
for JSON, so a form exists for every schema.

`shape_of` calls `_shape` for the root. That tries `_choice_shape` and then `_shape_by_type`, which calls `_shape` again
for the properties of an object and the items of a list. Each takes a plain JSON shape, and returns a refined copy.

A schema is *resolved* once its ``$ref`` and "X or null" are unwrapped. `CONVERTED`, `DECIMAL` and `OTHER_NAMES` are
keywords that osprotocol adds to schemas; see ``_values/schemas/reader.py``. A new kind of control must also be handled
in ``prefill.py``, ``entries.py``, ``parsing.py`` and the template ``_form.html``.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from osprotocol._text.facts import humanized
from osprotocol._text.numbers import unambiguous
from osprotocol._values.json import encode
from osprotocol._values.schemas.reader import CONVERTED, DECIMAL, OTHER_NAMES, Schema, unwrap
from osprotocol.documents import FILE

ABSENT: Final = object()
"""No value: the field is omitted, and its default applies if it has one."""
JSON_HINTS: Final = ('As JSON, for example {"name": "value"}, ["a", "b"], "text", 12 or true',)
FILE_HINTS: Final = ("A file cannot be added or changed in a form.",)
_MAX_ONE_LINE_CHARACTERS = 160
_LONG_FORMATS = ("textarea", "multi-line", "multiline", "markdown", "html")
_KINDS_BY_FORMAT = {
    "date-time": "moment",
    "duration": "text",
    "email": "email",
    "date": "date",
    "time": "time",
    "password": "password",
    "uri": "url",
    "url": "url",
}
_MAX_RADIOS = 5
_YES_OR_NO = (("true", "Yes"), ("false", "No"))
_ONE_LINE_KINDS = ("text", "email", "url", "date", "time", "decimal", "moment", "integer", "number")
_BOUND_HINTS = (
    ("minimum", "at least {}"),
    ("exclusiveMinimum", "more than {}"),
    ("maximum", "at most {}"),
    ("exclusiveMaximum", "less than {}"),
    ("multipleOf", "a multiple of {}"),
)
_FORMAT_HINTS = {
    "uuid": "For example 123e4567-e89b-12d3-a456-426614174000",
    "duration": "For example 1h 30m, 2 days or PT1H30M",
    "ipv4": "For example 192.0.2.1",
    "ipv6": "For example 2001:db8::1",
}


@dataclass(frozen=True, slots=True)
class Shape:
    """The description of one form field, without its value.

    Most kinds are named after their HTML control or their type: ``text``, ``email``, ``url``, ``date``, ``time``,
    ``password``, ``decimal``, ``integer``, ``number``, ``checkbox``, ``radios`` and ``select``. The others are:

    - ``area``: a text area.
    - ``moment``: a local date and time, with a second input for the time zone.
    - ``fixed``: a choice with only one valid value.
    - ``checkboxes``: a list whose items are chosen from fixed options.
    - ``group``: an object, with a nested field for each property.
    - ``rows``: a list, with a nested field for each item.
    - ``json``: a text area for any JSON value.
    - ``kept``: no control; the value stays unchanged.

    Attributes:
        label: the visible label.
        kind: the control, as listed above.
        help: the schema's description.
        required: whether the value must be present; always true for the root.
        nullable: whether null is valid; an empty field then means null.
        default: the value that applies if the field is omitted; `ABSENT` if there is none.
        hints: the value's constraints, as text for the user.
        options: the allowed values as JSON, each with its label.
        fields: a group's fields, by key.
        item: the shape of each row of a list.
        min_items, max_items: the bounds on a list's number of rows.
        other_names: a group's alternative keys, such as pydantic's aliases, each mapped to the key of its field.
        limits: for a decimal, the schema of its number variant, which holds the bounds.
        takes_text: whether a decimal field also accepts text that is not a number, as ``float | str`` does.
        has_picker: whether the browser's picker can hold the value of a date, time or moment.
        is_duration: whether a text field holds a duration.
    """

    label: str
    kind: str = "json"
    help: str = ""
    required: bool = True
    nullable: bool = False
    default: Any = ABSENT
    hints: tuple[str, ...] = ()
    options: tuple[tuple[str, str], ...] = ()
    fields: Mapping[str, Shape] = field(default_factory=dict)
    item: Shape | None = None
    min_items: int = 0
    max_items: int | None = None
    other_names: Mapping[str, Any] = field(default_factory=dict)
    limits: Mapping[str, Any] = field(default_factory=dict)
    takes_text: bool = False
    has_picker: bool = True
    is_duration: bool = False

    def key_in(self, value: Mapping[str, Any], name: str) -> str:
        """Return the key under which the object `value` holds the field `name`: that name or an alias.

        If the object lacks the field, return `name`.
        """
        aliases = (key for key, target in self.other_names.items() if target == name and key in value)
        return name if name in value else next(aliases, name)

    @property
    def can_be_empty(self) -> bool:
        """Whether the field may be left empty. A choice with a default may not, unless it is nullable."""
        is_preselected = self.kind in ("checkbox", "radios", "select", "fixed") and self.default is not ABSENT
        return self.nullable or not (self.required or is_preselected)


def shape_of(schema: Any, label: str = "Answer") -> Shape:
    """Return the tree of shapes for a schema. `label` names the root field if the schema has no title."""
    root = schema if isinstance(schema, Mapping) else {}
    return _shape(root, root, label, required=True, references=())


def _shape(schema: Any, root: Mapping[str, Any], name: str, required: bool, references: tuple[str, ...]) -> Shape:
    """Return the shape of one subschema, with its nested shapes.

    Args:
        schema: the subschema as written, which may be a ``$ref`` or "X or null".
        root: the whole schema, in which references are resolved.
        name: the property's name, from which the label is derived if there is no title.
        required: whether the enclosing object requires the property.
        references: the ``$ref`` values followed so far. They are not followed again, so a recursive type ends in a JSON
            field.
    """
    declared = schema if isinstance(schema, Mapping) else {}
    resolved, nullable, references = unwrap(declared, root, references)
    shape = Shape(
        label=_label_of(declared, resolved, name, is_root=declared is root),
        help=str(resolved.get("description") or ""),
        required=required,
        nullable=nullable,
        default=resolved.get("default", ABSENT),
    )
    shape = _choice_shape(resolved, shape) or _shape_by_type(resolved, shape, root, name, references)
    if shape.kind == "json":
        return replace(shape, hints=JSON_HINTS)
    has_default = isinstance(shape.default, str | int | float) and shape.default != ""
    if has_default and shape.kind in _ONE_LINE_KINDS and not required and not nullable:
        # `unambiguous` rewrites a number such as 1.250 so that it reads the same with either decimal mark.
        default = unambiguous(str(shape.default)) if shape.kind in ("number", "decimal") else shape.default
        return replace(shape, hints=(*shape.hints, f"Default: {default}"))
    return shape


def _label_of(declared: Schema, resolved: Schema, name: str, *, is_root: bool) -> str:
    """Return a field's label. `declared` is its schema as written, and `resolved` the same after following ``$ref``."""
    title = str(declared.get("title") or "")
    # Pydantic gives every field a title made from its name, such as "Release Date". Only a title that the author chose
    # is used; `humanized` writes "Release date".
    title_by_pydantic = name.title().replace("_", " ").strip()
    if title and title != title_by_pydantic:
        return title
    # The title of a referenced schema is the name of its class, which is a good label only for the root.
    if is_root and resolved.get("title"):
        return str(resolved["title"])
    return humanized(name)


def _choice_shape(resolved: Schema, shape: Shape) -> Shape | None:
    """Return the shape of a choice if the schema allows only certain values; otherwise None.

    The values come from ``const``, from ``enum``, or from a union of constants, whose titles become the labels.
    """
    variants = resolved.get("oneOf") or resolved.get("anyOf") or []
    values = resolved.get("enum")
    options: list[tuple[Any, str]] = []
    if "const" in resolved:
        options = [(resolved["const"], _option_label(resolved["const"]))]
    elif isinstance(values, list):
        options = [(value, _option_label(value)) for value in values]
    elif len(variants) > 1 and all(isinstance(variant, Mapping) and "const" in variant for variant in variants):
        options = [
            (variant["const"], str(variant.get("title") or _option_label(variant["const"]))) for variant in variants
        ]
    if not options:
        return None
    if len(options) == 1 and shape.required and not shape.nullable:
        kind = "fixed"
    elif len(options) <= _MAX_RADIOS:
        kind = "radios"
    else:
        kind = "select"
    return replace(shape, kind=kind, options=tuple((encode(value), label) for value, label in options))


def _option_label(value: Any) -> str:
    if isinstance(value, str):
        return value or "(empty text)"
    if isinstance(value, bool):
        return "Yes" if value else "No"
    return "None" if value is None else encode(value)


def _shape_by_type(resolved: Schema, shape: Shape, root: Schema, name: str, references: tuple[str, ...]) -> Shape:
    """Return `shape` with the control for the schema's type. If no control fits, it stays a JSON field."""
    match resolved.get("type"):
        case "string":
            return _text_shape(resolved, shape, is_root=not references and resolved is root)
        case "integer":
            return replace(shape, kind="integer", hints=_number_hints(resolved, "a whole number"))
        case "number":
            return replace(shape, kind="number", hints=_number_hints(resolved))
        # A checkbox cannot say "no answer", so it fits only where leaving the field out means True or False.
        case "boolean" if isinstance(shape.default, bool) and not shape.required and not shape.nullable:
            return replace(shape, kind="checkbox")
        case "boolean":
            return replace(shape, kind="radios", options=_YES_OR_NO)
        case "array" if isinstance(resolved.get("items"), Mapping) and not resolved.get("prefixItems"):
            return _list_shape(resolved, shape, root, name, references)
        # An object with the key `FILE` is an attached file.
        case "object" if FILE in (resolved.get("properties") or ()):
            return replace(shape, kind="kept", hints=FILE_HINTS)
        case "object" if isinstance(resolved.get("properties"), Mapping):
            required_keys = resolved.get("required") or ()
            properties = resolved["properties"].items()
            fields = {key: _shape(child, root, key, key in required_keys, references) for key, child in properties}
            aliases = resolved.get(OTHER_NAMES)
            return replace(shape, kind="group", fields=fields, other_names=aliases if isinstance(aliases, dict) else {})
        case None if "anyOf" in resolved:
            numeric = _numeric_shape(resolved["anyOf"], shape)
            # If a validator converts the input first, the limits apply to its result and cannot be checked here.
            return replace(numeric, limits={}) if CONVERTED in resolved else numeric
        case _:
            return shape


def _numeric_shape(variants: Sequence[Any], shape: Shape) -> Shape:
    """Return the shape of a union that holds a number; for any other union, return `shape` unchanged.

    ``int | float`` is a number field. "Number or string" is a decimal field: pydantic describes a Decimal that way,
    because only text keeps its digits, but the type may also be ``float | str``.
    """
    by_type = {str(variant.get("type")): variant for variant in variants if isinstance(variant, Mapping)}
    if len(variants) != 2:
        return shape
    if by_type.keys() == {"integer", "number"}:
        return replace(shape, kind="number", hints=_number_hints(by_type["number"]))
    if by_type.keys() != {"number", "string"}:
        return shape
    has_other_text_rules = bool(by_type["string"].keys() - {"type", "pattern"})
    if has_other_text_rules:
        return shape
    number = by_type["number"]
    # A real Decimal is recognized by osprotocol's own keyword, or by a pattern for its text.
    is_decimal = DECIMAL in number or "pattern" in by_type["string"]
    hints = ("A decimal number" if is_decimal else "A number, or text", *_number_hints(number))
    return replace(shape, kind="decimal", hints=hints, limits=number, takes_text=not is_decimal)


def _text_shape(resolved: Schema, shape: Shape, is_root: bool) -> Shape:
    """Return the shape of a string. If it is the whole form (`is_root`) and has no length limit, use a text area."""
    string_format, max_length = str(resolved.get("format")), resolved.get("maxLength")
    hints = _size_hints(resolved, "minLength", "maxLength", "characters")
    if string_format in _FORMAT_HINTS:
        hints += (_FORMAT_HINTS[string_format],)
    # Few people can read patterns. If the field has a description, show the pattern only with the error.
    if resolved.get("pattern") and not shape.help:
        hints += (f"Must match {resolved['pattern']}",)
    has_lines = isinstance(shape.default, str) and "\n" in shape.default
    is_long = is_root if max_length is None else max_length > _MAX_ONE_LINE_CHARACTERS
    fallback_kind = "area" if is_long or has_lines or string_format in _LONG_FORMATS else "text"
    return replace(
        shape,
        kind=_KINDS_BY_FORMAT.get(string_format, fallback_kind),
        hints=hints,
        is_duration=string_format == "duration",
    )


def _list_shape(resolved: Schema, shape: Shape, root: Schema, name: str, references: tuple[str, ...]) -> Shape:
    """Return the shape of a list: checkboxes if its items are a choice other than yes or no, and otherwise rows."""
    shape = replace(shape, hints=_size_hints(resolved, "minItems", "maxItems", "items"))
    row_shape = _shape(resolved["items"], root, singular(name), required=True, references=references)
    if row_shape.kind in ("radios", "select") and row_shape.options != _YES_OR_NO and not row_shape.nullable:
        return replace(shape, kind="checkboxes", options=row_shape.options)
    max_items = resolved.get("maxItems")
    min_items = int(resolved.get("minItems") or 0)
    return replace(
        shape,
        kind="rows",
        item=row_shape,
        min_items=min_items,
        max_items=max_items if isinstance(max_items, int) else None,
    )


def singular(name: str) -> str:
    """Guess the singular of a list's name, to label its rows: ``entries`` becomes ``entry``.

    A wrong guess affects only the label.
    """
    if name.endswith("ies"):
        return name[:-3] + "y"
    if name.endswith("s") and not name.endswith("ss") and len(name) > 3:
        return name[:-1]
    return "item" if name in ("Answer", "Input") else name


# ----------------------------------------------------------------------------------------------- limit hints


def _number_hints(resolved: Schema, noun: str = "") -> tuple[str, ...]:
    """Return a number's constraints as one hint, such as ``A whole number from 1 to 5``.

    `noun` begins the hint. Without a noun and without bounds, the result is empty.
    """
    bound_by_keyword = {key: _number_text(resolved[key]) for key, _ in _BOUND_HINTS if resolved.get(key) is not None}
    if "minimum" in bound_by_keyword and "maximum" in bound_by_keyword:
        noun = f"{noun} from {bound_by_keyword.pop('minimum')} to {bound_by_keyword.pop('maximum')}".lstrip()
    bounds = [template.format(bound_by_keyword[key]) for key, template in _BOUND_HINTS if key in bound_by_keyword]
    hint = ", ".join(part for part in (noun, " and ".join(bounds)) if part)
    return (humanized(hint),) if hint else ()


def _number_text(value: Any) -> str:
    """Format a bound for a hint, without a trailing ``.0``, and so that it reads the same with either decimal mark."""
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e15:
        value = int(value)
    return unambiguous(f"{value:,}" if isinstance(value, int) and not isinstance(value, bool) else _option_label(value))


def _size_hints(resolved: Schema, min_keyword: str, max_keyword: str, unit: str) -> tuple[str, ...]:
    """Return a hint such as ``From 2 to 5 items``; none without bounds. "At least 1 character" is left out."""
    low, high = resolved.get(min_keyword), resolved.get(max_keyword)
    if unit == "characters" and low == 1:
        low = None
    last_number = low if high is None else high
    if last_number == 1:
        unit = unit.removesuffix("s")
    if low and high:
        return (f"Exactly {low} {unit}",) if low == high else (f"From {low} to {high} {unit}",)
    if low:
        return (f"At least {low} {unit}",)
    return () if high is None else (f"At most {high} {unit}",)
