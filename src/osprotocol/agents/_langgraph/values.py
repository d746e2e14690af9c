"""Converts the results of LangChain's models, tools and nodes to JSON data and back.

These results have no declared type, so the stored form says what each value is. Plain JSON stays as it is. Anything
else becomes a dict with a tag, such as ``{"langchain": "tuple", "items": [1, 2]}``. Journals contain these forms, so
`GraphCodec.load` must keep reading all of them.
"""

from dataclasses import fields
from typing import Any

from langchain_core import messages
from langgraph.types import Command, Overwrite, Send

from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.codec import StepCodec
from osprotocol.errors import InvalidValueError, OSProtocolError

_TAG_KEY = "langchain"
"""The key that holds the tag of a stored value."""
_MESSAGE_CLASSES = frozenset(
    getattr(messages, f"{role}Message{part}")
    for role in ("AI", "Chat", "Function", "Human", "System", "Tool")
    for part in ("", "Chunk")
)
"""The message classes that LangChain's `messages_from_dict` can rebuild from their ``type``."""


class GraphCodec(StepCodec[Any]):
    """The codec for values of a graph. It preserves their types, and stores messages in LangChain's own form."""

    def dump(self, value: Any) -> Any:
        try:
            return _dump(value, "$")
        except RecursionError:
            raise _unstorable("$", "contains itself, or is nested too deeply") from None

    def load(self, data: Any) -> Any:
        if isinstance(data, list):
            return [self.load(element) for element in data]
        if not isinstance(data, dict):
            return data
        match data.get(_TAG_KEY):
            case "message":
                return messages.messages_from_dict([data])[0]
            case "command":
                # A `ToolNode` compares `graph` with `Command.PARENT` by identity, so an equal string is not enough.
                command_fields = self.load(data["fields"])
                if command_fields.get("graph") == Command.PARENT:
                    command_fields["graph"] = Command.PARENT
                return Command(**command_fields)
            case "send":
                options = {"timeout": self.load(data["timeout"])} if "timeout" in data else {}
                return Send(data["node"], self.load(data["arg"]), **options)
            case "overwrite":
                return Overwrite(self.load(data["value"]))
            case "tuple":
                return tuple(self.load(data["items"]))
            case "dict":
                return {name: self.load(element) for name, element in data["items"].items()}
            case "value":
                return load_tagged(data["value"])
            # A dict without a tag is an ordinary dict.
            case _:
                return {name: self.load(element) for name, element in data.items()}


class EffectsCodec(GraphCodec):
    """The codec for one step that returns a dict. It stores the step's side effects with its result or its error.

    For example, ``EffectsCodec(writes=[w])`` stores ``{"result": 1}`` as ``{"result": 1, "effects": {"writes": [w]}}``.

    Args:
        **effects: lists of JSON data, which are shared with the caller. The step appends to them, and loading its
            outcome replaces their contents, so the caller can repeat the effects on replay.
    """

    def __init__(self, **effects: list[Any]) -> None:
        self._effects = effects

    def dump(self, value: Any) -> Any:
        effects = {name: entries for name, entries in self._effects.items() if entries}
        return {**super().dump(value), "effects": effects} if effects else super().dump(value)

    def load(self, data: Any) -> Any:
        if isinstance(data, dict) and "effects" in data:
            for name, stored in data["effects"].items():
                self._effects[name][:] = stored
            data = {name: value for name, value in data.items() if name != "effects"}
        # With `super()`, nested dicts would come back here, and lose a key that happens to be named ``effects``.
        return GraphCodec().load(data)

    def dump_error(self, error: Exception) -> Any:
        """Return the error together with the effects, or None to have the error stored in the default way."""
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
    """Return a value as JSON data. `path` locates the value for error messages, as in ``$.messages[0]``."""
    kind: Any = type(value)
    if kind is list or kind is tuple:
        items = [_dump(element, f"{path}[{index}]") for index, element in enumerate(value)]
        return items if kind is list else {_TAG_KEY: "tuple", "items": items}
    if kind is dict and all(type(name) is str for name in value):
        dumped_by_name = {name: _dump(element, f"{path}.{name}") for name, element in value.items()}
        # A dict that happens to have the tag's key is wrapped, so that it is not mistaken for a tagged value.
        return {_TAG_KEY: "dict", "items": dumped_by_name} if _TAG_KEY in dumped_by_name else dumped_by_name
    # A message of a subclass, or with fields that are not plain JSON, is left to `_dump_other`.
    if kind in _MESSAGE_CLASSES and _is_json(data := dict(value)):
        return {_TAG_KEY: "message", "type": value.type, "data": data}
    if kind is Command:
        return {
            _TAG_KEY: "command",
            "fields": _dump({field.name: getattr(value, field.name) for field in fields(value)}, path),
        }
    if kind is Send:
        options = {} if value.timeout is None else {"timeout": _dump(value.timeout, path)}
        return {_TAG_KEY: "send", "node": value.node, "arg": _dump(value.arg, f"{path}.arg"), **options}
    if kind is Overwrite:
        return {_TAG_KEY: "overwrite", "value": _dump(value.value, f"{path}.value")}
    return _dump_other(value, path)


def _is_json(value: Any) -> bool:
    """Return whether a value is plain JSON that can be stored without any tag."""
    if type(value) is dict:
        return all(type(name) is str and _is_json(element) for name, element in value.items())
    if type(value) is list:
        return all(map(_is_json, value))
    # `dump_tagged` returns the same object if that needs no tag.
    return value is None or (type(value) in (str, int, float, bool) and dump_tagged(value) is value)


def _dump_other(value: Any, path: str) -> Any:
    """Return any other value in osprotocol's general tagged form, or unchanged if it needs no tag."""
    try:
        data = dump_tagged(value)
    except UnstorableError as error:
        raise _unstorable(path, f"{error}; give data instead, such as its id") from None
    return data if data is value else {_TAG_KEY: "value", "value": data}


def _unstorable(path: str, problem: str) -> InvalidValueError:
    return InvalidValueError("the result of a model, tool or node", ((path, problem),))
