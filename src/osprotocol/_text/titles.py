"""Implements the ``title`` option: a one-line description of a run or a step, built from its arguments.

A template such as ``Refund {order.amount} EUR`` has *fields* that name parts of the arguments in their JSON form.
`Title` checks the fields against the parameters' types when it is created, so that a typo fails early. Rendering runs
no user code, cannot fail, and masks secrets: a field that the arguments lack stays in the title as it was written.
"""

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
"""A valid field: a name, followed by any number of ``.name`` or ``[key]``."""
_PARTS = re.compile(r"\[([^\[\]]+)\]|(\w+)")
"""One part of a field: a key in brackets (group 1) or a name (group 2)."""
_INDEX = re.compile(r"[0-9]{1,9}")
_MISSING = sentinel("_MISSING")
_SCANNED_CHARACTERS = 8_192
"""How many characters of a value are scanned for secrets before the title is truncated."""


class _Field(NamedTuple):
    """A reference to a part of the arguments.

    Attributes:
        text: the field as written, without braces, such as ``items[0].name``.
        path: its parts, such as ``("items", "0", "name")``.
        is_secret: whether a type along the path is declared as secret.
    """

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
        """Each literal text of the template, with the field that follows it; None if none does."""
        self.names = {field.path[0] for _, field in self._pieces if field is not None}
        self.defaults = {
            parameter.name: parameter.default
            for parameter in parameters
            if parameter.name in self.names and parameter.default is not parameter.empty
        }

    def of(self, arguments: Mapping[str, Any]) -> str:
        """Render the title for arguments in JSON form, as one redacted line of at most `limits.TITLE_CHARACTERS`."""
        text = "".join(
            literal if field is None else literal + _value_text(field, arguments) for literal, field in self._pieces
        )
        # Replace NUL characters and lone surrogates, which a database may reject.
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
    pieces = []
    try:
        for literal, field, format_spec, conversion in Formatter().parse(text):
            if field is not None and (format_spec or conversion or not _FIELD.fullmatch(field)):
                advice = "name only arguments and their parts, such as {order.amount} or {items[0]}"
                raise InvalidOptionError(option, f"{text!r:.60} is not allowed; {advice}")
            pieces.append((literal, field))
    except ValueError as error:
        raise InvalidOptionError(option, f"{text!r:.60} is not valid: {error}; write {{{{ for a brace") from None
    return pieces


def _resolve_field(option: str, text: str, parameters: Sequence[Parameter], types: Mapping[str, Any]) -> _Field:
    """Check a field against the parameters' types, and return it. A field whose type is unknown is accepted.

    The check uses the JSON Schema of the argument's type, first with the fields' names and then with their aliases. The
    first schema that has the path decides.

    Raises:
        InvalidOptionError: the field names nothing, or names an object or a list.
    """
    path = tuple(key or name for key, name in _PARTS.findall(text))
    argument_name, *inner_path = path
    parameter_names = [
        parameter.name
        for parameter in parameters
        if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
    ]
    if argument_name not in parameter_names:
        # ``**kwargs`` may supply any name.
        if any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters):
            return _Field(text, path)
        hint = f"the arguments are {', '.join(parameter_names)}" if parameter_names else "there are no arguments"
        raise InvalidOptionError(option, f"{{{text}}} names no argument; {hint}")
    schemas = _schemas_of(types.get(argument_name, Any))
    # Follow the path through each schema. `branches` are the schemas that may apply so far: several for a union.
    for schema in schemas:
        branches = branches_at(schema)
        is_secret = is_declared_secret(branches)
        for part in inner_path:
            # Digits may be the index of a list or the key of a dict.
            item_branches = child_branches(branches, int(part), schema) if _INDEX.fullmatch(part) else []
            branches = item_branches + child_branches(branches, part, schema)
            is_secret = is_secret or is_declared_secret(branches)
        json_types = {json_type for branch in branches for json_type in types_of(branch)} - {"null"}
        if json_types and json_types <= {"object", "array"}:
            raise InvalidOptionError(option, f"{{{text}}} is an object or a list; name a part of it")
        # No branches are left if this schema lacks the path.
        if branches:
            return _Field(text, path, is_secret)
    if schemas:
        raise InvalidOptionError(option, f"{{{text}}} names nothing that {argument_name!r} has")
    return _Field(text, path)


class _QuietSchemaGenerator(GenerateJsonSchema):
    """Suppresses warnings about defaults without a JSON form, which titles do not use."""

    def emit_warning(self, kind: Any, detail: str) -> None:
        pass


def _schemas_of(annotation: Any) -> list[dict[str, Any]]:
    """Return a type's JSON Schemas by field name and by alias; empty if it has no schema, or none yet."""
    try:
        adapter: TypeAdapter[Any] = TypeAdapter(annotation)
        return [
            adapter.json_schema(by_alias=by_alias, schema_generator=_QuietSchemaGenerator, mode="serialization")
            for by_alias in (False, True)
        ]
    except PydanticUserError, NameError:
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
        # Mask a value that is declared as secret, or that lies under a name such as ``password``.
        if value is not _MISSING and (field.is_secret or is_secret_field(part, value)):
            return MASK
    if isinstance(value, str):
        return value[:_SCANNED_CHARACTERS]
    if isinstance(value, int | float):
        return encode(value)[:_SCANNED_CHARACTERS]
    return "–" if value is None else f"{{{field.text}}}"
