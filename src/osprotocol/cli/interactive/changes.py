"""Lets an approver edit the payload of an approval before approving it.

`changed_payload` applies the ``--value`` arguments of a command, and `ask_changes` prompts for each field in the
terminal. In this file, `schema` is the JSON Schema of the value at hand, and `root` is the schema of the whole payload,
in which ``$ref`` is resolved.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any

from osprotocol._text.numbers import AmbiguousError
from osprotocol._values.schemas.reader import plain_schema, properties_of
from osprotocol.cli.exits import CommandError
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.output import clean, say, short, to_json
from osprotocol.cli.sources import text_of
from osprotocol.cli.values import parse_prompted_value, parse_value
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.request import Request

_FIELD_ASSIGNMENT = re.compile(r"[A-Za-z_][\w.-]*=.*", re.DOTALL)


def changed_payload(arguments: Sequence[str], request: Request, seen: str | None) -> Any:
    """Return the request's payload with the ``--value`` arguments applied.

    Args:
        arguments: either one value that replaces the whole payload, or pairs such as ``address.city=Rome`` that each
            replace a field.
        request: the approval.
        seen: the value of ``--seen``, which identifies the revision that the user has read; None without that option.

    Raises:
        CommandError: the arguments have neither form, a field is unknown, or the other fields may differ from those
            that the user saw.
    """
    schema = request.schema_ or {}
    if not isinstance(request.payload, dict) or not all(map(_FIELD_ASSIGNMENT.fullmatch, arguments)):
        if len(arguments) > 1:
            raise CommandError("--value: use FIELD=VALUE for several fields, or one value for all of it")
        return parse_value(text_of(arguments[0]), schema, "--value")
    # Another approver has edited the payload, so the user might approve fields that they have never seen.
    if request.original is not None and seen is None:
        raise CommandError(
            f"request {request.id} was changed by an approver; read it with 'osp show {request.id}', "
            f"then add the value for --seen"
        )
    payload = request.payload
    for argument in arguments:
        path, _, text = argument.partition("=")
        text = text_of(text) if text.startswith("@") else text
        payload = _with_field(payload, path.split("."), text, schema, schema)
    return payload


def _with_field(value: dict[str, Any], path: list[str], text: str, schema: Any, root: Any) -> dict[str, Any]:
    """Return a copy of an object in which the field at `path` has the value that `text` denotes."""
    name, *rest = path
    schema_by_field = properties_of(schema, root)
    if name not in value and name not in schema_by_field:
        raise CommandError(f"--value: unknown field {name!r}; use {', '.join(_paths(value))}")
    field_schema = schema_by_field.get(name, {})
    if rest:
        inner = value.get(name)
        return {**value, name: _with_field(inner if isinstance(inner, dict) else {}, rest, text, field_schema, root)}
    return {**value, name: parse_value(text, field_schema, f"--value, {name}", root)}


def _paths(value: dict[str, Any]) -> Iterator[str]:
    """Yield the dotted path of each field of an object, including nested fields."""
    for name, inner in value.items():
        if isinstance(inner, dict) and inner:
            yield from (f"{name}.{path}" for path in _paths(inner))
        else:
            yield name


async def ask_changes(terminal: Terminal, value: Any, schema: Any, root: Any = None, name: str = "value") -> Any:
    """Prompt for each field of a value, and return the edited value. An empty line keeps a field.

    The result is not validated here, but when it is submitted. `name` labels the prompt for a value without fields.
    """
    root = schema if root is None else root
    plain = plain_schema(schema, root)
    if "const" in plain:
        return value
    fields = plain.get("properties")
    if isinstance(value, dict) and fields:
        changed = dict(value)
        for field in fields:
            if field in value:
                changed[field] = await ask_changes(terminal, value[field], fields[field], root, field)
        return changed
    while text := await terminal.ask(f"  {clean(name)} [{clean(short(to_json(value)))}]: "):
        try:
            return parse_prompted_value(text, schema, name, root)
        except (AmbiguousError, InvalidValueError) as error:
            say(f"  {clean(error)}")
    return value
