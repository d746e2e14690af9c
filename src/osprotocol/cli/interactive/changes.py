"""Changing the payload of an approval: by words of the command line, or field by field in the terminal."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any

from osprotocol._text.numbers import AmbiguousError
from osprotocol.cli.exits import CommandError
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.output import clean, say, short, to_json
from osprotocol.cli.values import read_source, resolve, typed_value, value_for
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.request import Request

_PAIR = re.compile(r"[A-Za-z_][\w.-]*=.*", re.DOTALL)


def changed_payload(words: Sequence[str], request: Request, seen: str | None) -> Any:
    """What the values of ``--value`` make of a payload: they are all of it, or some of its fields.

    Raises:
        CommandError: they are neither, or the other fields are not those that the person saw.
    """
    schema = request.schema_ or {}
    if not isinstance(request.payload, dict) or not all(map(_PAIR.fullmatch, words)):
        if len(words) > 1:
            raise CommandError("--value: use FIELD=VALUE for several fields, or one value for all of it")
        return value_for(_text_of(words[0]), schema, "--value")
    if request.original is not None and seen is None:
        raise CommandError(
            f"request {request.id} was changed by an approver; read it with 'osp show {request.id}', "
            f"then add the value for --seen"
        )
    payload = request.payload
    for word in words:
        path, _, text = word.partition("=")
        text = _text_of(text) if text.startswith("@") else text
        payload = _put(payload, path.split("."), text, schema, schema)
    return payload


def _text_of(word: str) -> str:
    source = read_source(word)
    return word if source is None else source.removesuffix("\n")


def _put(value: dict[str, Any], path: list[str], text: str, schema: Any, root: Any) -> dict[str, Any]:
    """An object with another value in a field, which may be in a field of a field."""
    name, *rest = path
    fields = resolve(schema, root).get("properties", {})
    if name not in value and name not in fields:
        raise CommandError(f"--value: unknown field {name!r}; use {', '.join(_paths(value))}")
    field = fields.get(name, {})
    if rest:
        inner = value.get(name)
        return {**value, name: _put(inner if isinstance(inner, dict) else {}, rest, text, field, root)}
    return {**value, name: value_for(text, field, f"--value, {name}", root)}


def _paths(value: dict[str, Any]) -> Iterator[str]:
    """How to name the fields of an object, also those in its fields."""
    for name, inner in value.items():
        if isinstance(inner, dict) and inner:
            yield from (f"{name}.{path}" for path in _paths(inner))
        else:
            yield name


async def ask_changes(terminal: Terminal, value: Any, schema: Any, root: Any = None, name: str = "value") -> Any:
    """Ask for each field of a value; where nothing is typed, it stays as it is. The server checks the whole."""
    root = schema if root is None else root
    plain = resolve(schema, root)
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
            return typed_value(text, schema, name, root)
        except (AmbiguousError, InvalidValueError) as error:
            say(f"  {clean(error)}")
    return value
