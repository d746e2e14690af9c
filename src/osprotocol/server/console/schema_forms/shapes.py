"""What kind of field a JSON Schema asks for. Pure: a schema in, a tree of shapes out.

Covers what pydantic writes. What it does not know becomes a JSON box, so nothing is impossible to answer.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from osprotocol import _limits
from osprotocol._text.facts import humanized
from osprotocol._text.numbers import unambiguous
from osprotocol._values.json import encode
from osprotocol._values.redaction import OTHER_NAMES
from osprotocol._values.schema_refs import resolve
from osprotocol._values.schemas import CONVERTED, DECIMAL
from osprotocol.documents import FILE

ABSENT: Final = object()
"""No value: the field is left out, and its default applies if it has one."""
JSON_HINTS: Final = ('As JSON, for example {"name": "value"}, ["a", "b"], "text", 12 or true',)
FILE_HINTS: Final = ("A file cannot be added or changed in a form.",)
_LONG_TEXT = 160
_LONG_FORMATS = ("textarea", "multi-line", "multiline", "markdown", "html")
_KINDS_BY_FORMAT = {
    "date-time": "moment",
    "email": "email",
    "date": "date",
    "time": "time",
    "password": "password",
    "uri": "url",
    "url": "url",
}
_FEW_OPTIONS = 5
_YES_OR_NO = (("true", "Yes"), ("false", "No"))
_ONE_LINE = ("text", "email", "url", "date", "time", "decimal", "moment", "integer", "number")
_BOUNDS = (
    ("minimum", "at least {}"),
    ("exclusiveMinimum", "more than {}"),
    ("maximum", "at most {}"),
    ("exclusiveMaximum", "less than {}"),
    ("multipleOf", "a multiple of {}"),
)
_FORMAT_HINTS = {
    "uuid": "For example 123e4567-e89b-12d3-a456-426614174000",
    "duration": "For example PT1H30M for one and a half hours",
    "ipv4": "For example 192.0.2.1",
    "ipv6": "For example 2001:db8::1",
}


@dataclass(frozen=True, slots=True)
class Shape:
    """What one field asks for.

    Attributes:
        label: its name for people.
        kind: how it is filled in: ``text``, ``area`` (of text), ``email``, ``url``, ``date``, ``time``, ``password``,
            ``decimal``, ``integer``, ``number``, ``moment`` (a local time and its zone), ``checkbox``, ``radios``,
            ``select``, ``fixed`` (only one value fits), ``checkboxes``, ``group`` (an object), ``rows`` (a list),
            ``json``, or ``kept`` (it has no control, and stays as it is).
        help: the schema's description.
        required: whether it must be there; the whole answer always is.
        nullable: whether no answer is an answer.
        default: what it is when left out; `ABSENT` without one.
        hints: what a value has to be like, in words.
        options: the values that fit, as JSON, each with its label.
        fields: of a group, by their keys.
        item: of a list: what each row asks for.
        least, most: how many rows there are to be.
        other_names: of a group: further keys under which a value may have a field, each with the field's key.
        limits: of a decimal: the schema of its number.
        takes_text: of a decimal: whether a text that is no number fits too.
        has_picker: of a date, time or moment: whether the browser's own control can hold its value.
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
    least: int = 0
    most: int | None = None
    other_names: Mapping[str, Any] = field(default_factory=dict)
    limits: Mapping[str, Any] = field(default_factory=dict)
    takes_text: bool = False
    has_picker: bool = True

    def key_in(self, value: Mapping[str, Any], name: str) -> str:
        """The key under which an object has a field of this group; the field's own if it lacks it."""
        others = (key for key, meant in self.other_names.items() if meant == name and key in value)
        return name if name in value else next(others, name)

    @property
    def can_be_empty(self) -> bool:
        """Whether no answer is an answer of its own. What has a default is chosen from, not left out."""
        is_chosen = self.kind in ("checkbox", "radios", "select", "fixed") and self.default is not ABSENT
        return self.nullable or not (self.required or is_chosen)


def shape_of(schema: Any, label: str = "Answer") -> Shape:
    """The shape of a whole answer or input."""
    root = schema if isinstance(schema, Mapping) else {}
    return _shape(root, root, label, True, ())


def _shape(schema: Any, root: Mapping[str, Any], name: str, required: bool, seen: tuple[str, ...]) -> Shape:
    own = schema if isinstance(schema, Mapping) else {}
    plain, nullable, seen = _resolved(own, root, seen)
    title = str(own.get("title") or "")
    if title == name.title().replace("_", " ").strip():
        title = ""  # pydantic made it from the name
    shape = Shape(
        label=title or str((plain.get("title") if own is root else "") or humanized(name)),
        help=str(plain.get("description") or ""),
        required=required,
        nullable=nullable,
        default=plain.get("default", ABSENT),
    )
    shape = _chosen(plain, shape) or _typed(plain, shape, root, name, seen)
    if shape.kind == "json":
        return replace(shape, hints=JSON_HINTS)
    has_default = isinstance(shape.default, str | int | float) and shape.default != ""
    if has_default and shape.kind in _ONE_LINE and not required and not nullable:
        default = unambiguous(str(shape.default)) if shape.kind in ("number", "decimal") else shape.default
        return replace(shape, hints=(*shape.hints, f"Default: {default}"))
    return shape


def _resolved(
    schema: Mapping[str, Any], root: Mapping[str, Any], seen: tuple[str, ...]
) -> tuple[Mapping[str, Any], bool, tuple[str, ...]]:
    """The schema behind references and ``anyOf`` with null; whether null fits; the references that led there."""
    nullable = False
    for _ in range(_limits.JSON_DEPTH):
        reference = schema.get("$ref")
        if isinstance(reference, str):
            target = resolve(reference, root)
            schema = {key: value for key, value in schema.items() if key != "$ref"}
            if reference in seen or not isinstance(target, Mapping):
                break  # a type that holds itself would be a form without end
            seen = (*seen, reference)
            schema = {**target, **schema}
            continue
        keyword = next((word for word in ("anyOf", "oneOf", "allOf") if isinstance(schema.get(word), list)), None)
        if keyword is None:
            break
        variants = [one for one in schema[keyword] if one not in ({"type": "null"}, {"const": None})]
        if keyword != "allOf" and len(variants) < len(schema[keyword]):
            nullable = True
        rest = {key: value for key, value in schema.items() if key != keyword}
        if len(variants) != 1 or not isinstance(variants[0], Mapping):
            return {**rest, keyword: variants}, nullable, seen
        schema = {**variants[0], **rest}
    if isinstance(schema.get("type"), list):
        kinds = [kind for kind in schema["type"] if kind != "null"]
        nullable = nullable or len(kinds) < len(schema["type"])
        schema = {**schema, "type": kinds[0] if len(kinds) == 1 else None}
    return schema, nullable, seen


def _chosen(plain: Mapping[str, Any], shape: Shape) -> Shape | None:
    """A choice, if only certain values fit."""
    variants = plain.get("oneOf") or plain.get("anyOf") or []
    values = plain.get("enum")
    options: list[tuple[Any, str]] = []
    if "const" in plain:
        options = [(plain["const"], _label(plain["const"]))]
    elif isinstance(values, list):
        options = [(value, _label(value)) for value in values]
    elif len(variants) > 1 and all(isinstance(one, Mapping) and "const" in one for one in variants):
        options = [(one["const"], str(one.get("title") or _label(one["const"]))) for one in variants]
    if not options:
        return None
    is_fixed = len(options) == 1 and shape.required and not shape.nullable
    kind = "fixed" if is_fixed else "radios" if len(options) <= _FEW_OPTIONS else "select"
    return replace(shape, kind=kind, options=tuple((encode(value), label) for value, label in options))


def _label(value: Any) -> str:
    if isinstance(value, str):
        return value or "(empty text)"
    if isinstance(value, bool):
        return "Yes" if value else "No"
    return "None" if value is None else encode(value)


def _typed(plain: Mapping[str, Any], shape: Shape, root: Mapping[str, Any], name: str, seen: tuple[str, ...]) -> Shape:
    match plain.get("type"):
        case "string":
            return _text(plain, shape, not seen and plain is root)
        case "integer":
            return replace(shape, kind="integer", hints=_limits_of(plain, "a whole number"))
        case "number":
            return replace(shape, kind="number", hints=_limits_of(plain))
        case "boolean" if isinstance(shape.default, bool) and not shape.required and not shape.nullable:
            return replace(shape, kind="checkbox")  # no third state is possible
        case "boolean":
            return replace(shape, kind="radios", options=_YES_OR_NO)
        case "array" if isinstance(plain.get("items"), Mapping) and not plain.get("prefixItems"):
            return _list(plain, shape, root, name, seen)
        case "object" if FILE in (plain.get("properties") or ()):
            return replace(shape, kind="kept", hints=FILE_HINTS)
        case "object" if isinstance(plain.get("properties"), Mapping):
            needed = plain.get("required") or ()
            properties = plain["properties"].items()
            fields = {key: _shape(child, root, key, key in needed, seen) for key, child in properties}
            others = plain.get(OTHER_NAMES)
            return replace(shape, kind="group", fields=fields, other_names=others if isinstance(others, dict) else {})
        case None if "anyOf" in plain:
            made = _numeric(plain["anyOf"], shape)
            return replace(made, limits={}) if CONVERTED in plain else made  # they hold after the conversion
        case _:
            return shape


def _numeric(variants: Sequence[Any], shape: Shape) -> Shape:
    """``int | float``, or a Decimal: a number or a text. Its digits survive as text, not as a JSON number."""
    by_type = {str(one.get("type")): one for one in variants if isinstance(one, Mapping)}
    if len(variants) == 2 and by_type.keys() == {"integer", "number"}:
        return replace(shape, kind="number", hints=_limits_of(by_type["number"]))
    if len(variants) != 2 or by_type.keys() != {"number", "string"} or by_type["string"].keys() - {"type", "pattern"}:
        return shape
    number = by_type["number"]
    is_decimal = DECIMAL in number or "pattern" in by_type["string"]
    hints = ("A decimal number" if is_decimal else "A number, or text", *_limits_of(number))
    return replace(shape, kind="decimal", hints=hints, limits=number, takes_text=not is_decimal)


def _text(plain: Mapping[str, Any], shape: Shape, alone: bool) -> Shape:
    form, most = str(plain.get("format")), plain.get("maxLength")
    hints = _sizes(plain, "minLength", "maxLength", "characters")
    if form in _FORMAT_HINTS:
        hints += (_FORMAT_HINTS[form],)
    # Few people read patterns. Where the field is described in words, the pattern comes with the error only.
    if plain.get("pattern") and not shape.help:
        hints += (f"Must match {plain['pattern']}",)
    has_lines = isinstance(shape.default, str) and "\n" in shape.default
    is_long = alone if most is None else most > _LONG_TEXT
    plain_kind = "area" if is_long or has_lines or form in _LONG_FORMATS else "text"
    return replace(shape, kind=_KINDS_BY_FORMAT.get(form, plain_kind), hints=hints)


def _list(plain: Mapping[str, Any], shape: Shape, root: Mapping[str, Any], name: str, seen: tuple[str, ...]) -> Shape:
    shape = replace(shape, hints=_sizes(plain, "minItems", "maxItems", "items"))
    item = _shape(plain["items"], root, singular(name), True, seen)
    if item.kind in ("radios", "select") and item.options != _YES_OR_NO and not item.nullable:
        return replace(shape, kind="checkboxes", options=item.options)
    most = plain.get("maxItems")
    least = int(plain.get("minItems") or 0)
    return replace(shape, kind="rows", item=item, least=least, most=most if isinstance(most, int) else None)


def singular(name: str) -> str:
    """What one item of a list is called."""
    if name.endswith("ies"):
        return name[:-3] + "y"
    if name.endswith("s") and not name.endswith("ss") and len(name) > 3:
        return name[:-1]
    return "item" if name in ("Answer", "Input") else name


# ------------------------------------------------------------------------------------------- limits in words


def _limits_of(plain: Mapping[str, Any], what: str = "") -> tuple[str, ...]:
    """What a number has to be like, in a sentence; nothing when any number will do."""
    given = {key: _number_text(plain[key]) for key, _ in _BOUNDS if plain.get(key) is not None}
    if "minimum" in given and "maximum" in given:
        what = f"{what} from {given.pop('minimum')} to {given.pop('maximum')}".lstrip()
    bounds = [words.format(given[key]) for key, words in _BOUNDS if key in given]
    told = ", ".join(part for part in (what, " and ".join(bounds)) if part)
    return (humanized(told),) if told else ()


def _number_text(value: Any) -> str:
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e15:
        value = int(value)
    return unambiguous(f"{value:,}" if isinstance(value, int) and not isinstance(value, bool) else _label(value))


def _sizes(plain: Mapping[str, Any], least: str, most: str, unit: str) -> tuple[str, ...]:
    low, high = plain.get(least), plain.get(most)
    low = None if unit == "characters" and low == 1 else low
    unit = unit.removesuffix("s") if (high if high is not None else low) == 1 else unit
    if low and high:
        return (f"Exactly {low} {unit}",) if low == high else (f"From {low} to {high} {unit}",)
    return (f"At least {low} {unit}",) if low else ((f"At most {high} {unit}",) if high is not None else ())
