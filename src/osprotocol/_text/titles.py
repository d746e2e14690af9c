"""Titles: a one-line description of a run or a step, built from its arguments.

A template names parts of the arguments in their JSON form. Rendering it runs no user code and cannot fail.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from inspect import Parameter
from string import Formatter
from typing import Any, NamedTuple

from pydantic import PydanticUserError, TypeAdapter
from pydantic.json_schema import GenerateJsonSchema

from osprotocol._foundation import limits
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK, is_declared_secret, is_secret_field, redact_text
from osprotocol._values.schemas.reader import branches_at, child_branches, types_of
from osprotocol.errors import InvalidOptionError

_FIELD = re.compile(r"[^\W\d]\w*(?:\.\w+|\[[^\[\]]+\])*")
_PARTS = re.compile(r"\[([^\[\]]+)\]|(\w+)")
_INDEX = re.compile(r"[0-9]{1,9}")
_MISSING = object()
_SCANNED_CHARACTERS = 8_192
"""How many characters of a value are scanned for tokens before the title is truncated."""


class _Field(NamedTuple):
    """A reference to a part of the arguments; `is_secret` if its type marks it as secret."""

    text: str
    path: tuple[str, ...]
    is_secret: bool = False


class Title:
    """A template such as ``Refund {order.amount} EUR``.

    Args:
        option: the option's name, for errors: ``workflow.title`` or ``step.title``.
        text: the template.
        parameters: the parameters that it may name.
        types: the parameters' types, by name.

    Attributes:
        names: the arguments that it uses.
        defaults: the defaults of those arguments.

    Raises:
        InvalidOptionError: it is not a valid template, or names something that the arguments do not have.
    """

    __slots__ = ("_pieces", "defaults", "names")

    def __init__(self, option: str, text: Any, parameters: Sequence[Parameter], types: Mapping[str, Any]) -> None:
        self._pieces = [
            (literal, None if field is None else _resolve_field(option, field, parameters, types))
            for literal, field in _parse(option, text)
        ]
        self.names = {field.path[0] for _, field in self._pieces if field is not None}
        self.defaults = {
            one.name: one.default for one in parameters if one.name in self.names and one.default is not one.empty
        }

    def of(self, arguments: Mapping[str, Any]) -> str:
        """Render the title for arguments in JSON form, with tokens redacted and at most TITLE_CHARACTERS long."""
        text = "".join(
            literal if field is None else literal + _value_text(field, arguments) for literal, field in self._pieces
        )
        line = " ".join(redact_text(text).replace("\x00", "␀").split()).encode("utf-8", "replace").decode()
        limit = limits.TITLE_CHARACTERS
        return line if len(line) <= limit else f"{line[: limit - 1]}…"


def _parse(option: str, text: Any) -> list[tuple[str, str | None]]:
    """Split a template into its literal texts, each with the field that follows it.

    Raises:
        InvalidOptionError: it is not a valid template.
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


def _resolve_field(option: str, text: str, parameters: Sequence[Parameter], types: Mapping[str, Any]) -> _Field:
    """Resolve a field against the parameters' types, as far as is possible without arguments.

    Raises:
        InvalidOptionError: it names nothing, or an object or a list.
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
        found = branches_at(root)
        is_secret = is_declared_secret(found)
        for part in rest:
            items = child_branches(found, int(part), root) if _INDEX.fullmatch(part) else []
            found = items + child_branches(found, part, root)
            is_secret = is_secret or is_declared_secret(found)
        kinds = {kind for one in found for kind in types_of(one)} - {"null"}
        if kinds and kinds <= {"object", "array"}:
            raise InvalidOptionError(option, f"{{{text}}} is an object or a list; name a part of it")
        if found:
            return _Field(text, path, is_secret)
    if schemas:
        raise InvalidOptionError(option, f"{{{text}}} names nothing that {first!r} has")
    return _Field(text, path)


class _QuietSchemaGenerator(GenerateJsonSchema):
    """Suppresses warnings about defaults without a JSON form, which titles do not use."""

    def emit_warning(self, kind: Any, detail: str) -> None:
        pass


def _schemas_of(kind: Any) -> list[dict[str, Any]]:
    """Return a type's JSON Schemas by field name and by alias; empty if it has no schema, or none yet."""
    try:
        adapter: TypeAdapter[Any] = TypeAdapter(kind)
        return [
            adapter.json_schema(by_alias=by_alias, schema_generator=_QuietSchemaGenerator, mode="serialization")
            for by_alias in (False, True)
        ]
    except (PydanticUserError, NameError):
        return []


def _value_text(field: _Field, arguments: Mapping[str, Any]) -> str:
    """Return a part of the arguments as text, or the field as written if that part has no text form."""
    value: Any = arguments
    for part in field.path:
        if isinstance(value, Mapping):
            value = value.get(part, _MISSING)
        elif isinstance(value, list) and _INDEX.fullmatch(part) and int(part) < len(value):
            value = value[int(part)]
        else:
            value = _MISSING
        if value is not _MISSING and (field.is_secret or is_secret_field(part, value)):
            return MASK
    if isinstance(value, str):
        return value[:_SCANNED_CHARACTERS]
    if isinstance(value, int | float):
        return encode(value)[:_SCANNED_CHARACTERS]
    return "–" if value is None else f"{{{field.text}}}"
