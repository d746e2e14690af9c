"""Titles: one line that says what a run or a step is about, made from its arguments.

A template names parts of the arguments as JSON has them. To fill it in executes nobody's code, and cannot fail.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from inspect import Parameter
from string import Formatter
from typing import Any, NamedTuple

from pydantic import PydanticUserError, TypeAdapter
from pydantic.json_schema import GenerateJsonSchema

from osprotocol import _limits
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK, branches, hides, is_declared, redact_text
from osprotocol.errors import InvalidOptionError

_FIELD = re.compile(r"[^\W\d]\w*(?:\.\w+|\[[^\[\]]+\])*")
_PARTS = re.compile(r"\[([^\[\]]+)\]|(\w+)")
_INDEX = re.compile(r"[0-9]{1,9}")
_MISSING = object()
_LOOKED_AT = 8_192
"""Characters of a value in which tokens are found, before the title is cut."""
_SAYING = ("type", "properties", "enum", "const", "anyOf", "oneOf", "allOf")
"""A schema without any of these allows everything."""


class _Field(NamedTuple):
    """A part of the arguments; `is_secret` if its type says so."""

    text: str
    path: tuple[str, ...]
    is_secret: bool = False


class Title:
    """A template such as ``Refund {order.amount} EUR``.

    Args:
        option: what it was given as, for errors: ``workflow.title`` or ``step.title``.
        text: the template.
        parameters: what it may name.
        types: of the parameters, by name.

    Attributes:
        names: the arguments that it needs.
        defaults: of those that may be left out.

    Raises:
        InvalidOptionError: it is no template, or names what the arguments do not have.
    """

    __slots__ = ("_pieces", "defaults", "names")

    def __init__(self, option: str, text: Any, parameters: Sequence[Parameter], types: Mapping[str, Any]) -> None:
        self._pieces = [
            (literal, None if field is None else _find(option, field, parameters, types))
            for literal, field in _parse(option, text)
        ]
        self.names = {field.path[0] for _, field in self._pieces if field is not None}
        self.defaults = {
            one.name: one.default for one in parameters if one.name in self.names and one.default is not one.empty
        }

    def of(self, arguments: Mapping[str, Any]) -> str:
        """The title for some arguments, as JSON has them. It has no tokens and at most TITLE_CHARACTERS."""
        text = "".join(
            literal if field is None else literal + _value_text(field, arguments) for literal, field in self._pieces
        )
        line = " ".join(redact_text(text).replace("\x00", "␀").split()).encode("utf-8", "replace").decode()
        most = _limits.TITLE_CHARACTERS
        return line if len(line) <= most else f"{line[: most - 1]}…"


def _parse(option: str, text: Any) -> list[tuple[str, str | None]]:
    """The texts of a template, each with the field behind it.

    Raises:
        InvalidOptionError: it is no template.
    """
    if not isinstance(text, str) or not text.strip():
        raise InvalidOptionError(option, f"must be a text, not {text!r:.60}")
    found = []
    try:
        for literal, field, form, conversion in Formatter().parse(text):
            if field is not None and (form or conversion or not _FIELD.fullmatch(field)):
                advice = "name only arguments and their parts, such as {order.amount} or {items[0]}"
                raise InvalidOptionError(option, f"{text!r:.60} is not allowed; {advice}")
            found.append((literal, field))
    except ValueError as error:
        raise InvalidOptionError(option, f"{text!r:.60} is not valid: {error}; write {{{{ for a brace") from None
    return found


def _find(option: str, text: str, parameters: Sequence[Parameter], types: Mapping[str, Any]) -> _Field:
    """What a field names, as far as that can be known before there are arguments.

    Raises:
        InvalidOptionError: it names nothing, or what does not fit into a line.
    """
    first, *rest = path = tuple(inner or name for inner, name in _PARTS.findall(text))
    named = [one.name for one in parameters if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
    if first not in named:
        if any(one.kind is one.VAR_KEYWORD for one in parameters):
            return _Field(text, path)
        has = f"the arguments are {', '.join(named)}" if named else "there are no arguments"
        raise InvalidOptionError(option, f"{{{text}}} names no argument; {has}")
    schemas = _schemas_of(types.get(first, Any))
    for root in schemas:
        found: list[Mapping[str, Any]] = [root]
        is_secret = is_declared(root, root)
        for part in rest:
            found = [inner for one in found for inner in _inside(one, part, root)]
            is_secret = is_secret or any(is_declared(one, root) for one in found)
        kinds = {one.get("type", "null") for schema in found for one in branches(schema, root)} - {"null"}
        if kinds and kinds <= {"object", "array"}:
            raise InvalidOptionError(option, f"{{{text}}} is an object or a list; name a part of it")
        if found:
            return _Field(text, path, is_secret)
    if schemas:
        raise InvalidOptionError(option, f"{{{text}}} names nothing that {first!r} has")
    return _Field(text, path)


class _Quiet(GenerateJsonSchema):
    """Does not warn of defaults without a JSON form: nobody looks at them here."""

    def emit_warning(self, kind: Any, detail: str) -> None:
        pass


def _schemas_of(kind: Any) -> list[dict[str, Any]]:
    """JSON Schemas of a type, by the names and by the aliases of its fields; none if it has none, or not yet."""
    try:
        adapter: TypeAdapter[Any] = TypeAdapter(kind)
        return [
            adapter.json_schema(by_alias=by_alias, schema_generator=_Quiet, mode="serialization")
            for by_alias in (False, True)
        ]
    except (PydanticUserError, NameError):
        return []


def _inside(schema: Mapping[str, Any], part: str, root: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """What a schema says of a field or an item, by each of its branches that allow one."""
    found: list[Any] = []
    for one in branches(schema, root):
        if one.get("type") == "array":
            first = one.get("prefixItems", ())
            if _INDEX.fullmatch(part):
                found.append(first[int(part)] if int(part) < len(first) else one.get("items"))
        elif one.get("type") == "object":
            named = one.get("properties", {})
            others = one.get("additionalProperties", "properties" not in one)
            if part in named or others is not False:
                found.append(named.get(part, others))
        elif not any(word in one for word in _SAYING):
            found.append(one)
    return [one if isinstance(one, Mapping) else {} for one in found]


def _value_text(field: _Field, arguments: Mapping[str, Any]) -> str:
    """A part of the arguments as text; the field as it is written if there is no such text."""
    value: Any = arguments
    for part in field.path:
        if isinstance(value, Mapping):
            value = value.get(part, _MISSING)
        elif isinstance(value, list) and _INDEX.fullmatch(part) and int(part) < len(value):
            value = value[int(part)]
        else:
            value = _MISSING
        if value is not _MISSING and (field.is_secret or hides(part, value)):
            return MASK
    if isinstance(value, str):
        return value[:_LOOKED_AT]
    if isinstance(value, int | float):
        return encode(value)[:_LOOKED_AT]
    return "–" if value is None else f"{{{field.text}}}"
