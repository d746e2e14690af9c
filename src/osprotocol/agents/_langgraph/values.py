"""`GraphValues`: what models, tools and nodes of LangChain give, as JSON and back."""

from __future__ import annotations

from dataclasses import fields
from typing import Any

from langchain_core import messages
from langgraph.types import Command, Overwrite, Send

from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.codec import StepCodec
from osprotocol.errors import InvalidValueError, OSProtocolError

_KIND = "langchain"
_MESSAGES = frozenset(
    getattr(messages, f"{role}Message{part}")
    for role in ("AI", "Chat", "Function", "Human", "System", "Tool")
    for part in ("", "Chunk")
)
"""The classes that `messages_from_dict` knows by their type."""


class GraphValues(StepCodec[Any]):
    """Any ordinary value with its type. JSON stays as it is, and messages have LangChain's own form."""

    def dump(self, value: Any) -> Any:
        try:
            return _dump(value, "$")
        except RecursionError:
            raise _unstorable("$", "contains itself, or is nested too deeply") from None

    def load(self, data: Any) -> Any:
        if isinstance(data, list):
            return [self.load(one) for one in data]
        if not isinstance(data, dict):
            return data
        match data.get(_KIND):
            case "message":
                return messages.messages_from_dict([data])[0]
            case "command":
                found = self.load(data["fields"])  # a ToolNode compares `graph` by identity
                return Command(**found | ({"graph": Command.PARENT} if found.get("graph") == Command.PARENT else {}))
            case "send":
                options = {"timeout": self.load(data["timeout"])} if "timeout" in data else {}
                return Send(data["node"], self.load(data["arg"]), **options)
            case "overwrite":
                return Overwrite(self.load(data["value"]))
            case "tuple":
                return tuple(self.load(data["items"]))
            case "dict":
                return {name: self.load(one) for name, one in data["items"].items()}
            case "value":
                return load_tagged(data["value"])
            case _:
                return {name: self.load(one) for name, one in data.items()}


class WithEffects(GraphValues):
    """For one step that returns a dict: what else it did to its graph is stored with its result, or with its error.

    Args:
        **effects: lists of JSON. The step adds to them, and loading its outcome fills them.
    """

    def __init__(self, **effects: list[Any]) -> None:
        self._effects = effects

    def dump(self, value: Any) -> Any:
        effects = {name: one for name, one in self._effects.items() if one}
        return {**super().dump(value), "effects": effects} if effects else super().dump(value)

    def load(self, data: Any) -> Any:
        if isinstance(data, dict) and "effects" in data:
            for name, stored in data["effects"].items():
                self._effects[name][:] = stored
            data = {name: one for name, one in data.items() if name != "effects"}
        return GraphValues().load(data)

    def dump_error(self, error: Exception) -> Any:
        if not any(self._effects.values()) or isinstance(error, OSProtocolError):
            return None
        try:
            return self.dump({"error": error})
        except InvalidValueError:
            return None

    def load_error(self, data: Any) -> Exception:
        error: Exception = self.load(data)["error"]
        return error


def _dump(value: Any, path: str) -> Any:
    kind: Any = type(value)
    if kind is list or kind is tuple:
        items = [_dump(one, f"{path}[{index}]") for index, one in enumerate(value)]
        return items if kind is list else {_KIND: "tuple", "items": items}
    if kind is dict and all(type(name) is str for name in value):
        named = {name: _dump(one, f"{path}.{name}") for name, one in value.items()}
        return {_KIND: "dict", "items": named} if _KIND in named else named
    if kind in _MESSAGES and _is_json(data := dict(value)):
        return {_KIND: "message", "type": value.type, "data": data}
    if kind is Command:
        return {_KIND: "command", "fields": _dump({one.name: getattr(value, one.name) for one in fields(value)}, path)}
    if kind is Send:
        options = {} if value.timeout is None else {"timeout": _dump(value.timeout, path)}
        return {_KIND: "send", "node": value.node, "arg": _dump(value.arg, f"{path}.arg"), **options}
    if kind is Overwrite:
        return {_KIND: "overwrite", "value": _dump(value.value, f"{path}.value")}
    return _leaf(value, path)


def _is_json(value: Any) -> bool:
    if type(value) is dict:
        return all(type(name) is str and _is_json(one) for name, one in value.items())
    if type(value) is list:
        return all(map(_is_json, value))
    return value is None or (type(value) in (str, int, float, bool) and dump_tagged(value) is value)


def _leaf(value: Any, path: str) -> Any:
    try:
        data = dump_tagged(value)
    except UnstorableError as error:
        raise _unstorable(path, f"{error}; give data instead, such as its id") from None
    return data if data is value else {_KIND: "value", "value": data}


def _unstorable(path: str, problem: str) -> InvalidValueError:
    return InvalidValueError("the result of a model, tool or node", ((path, problem),))
