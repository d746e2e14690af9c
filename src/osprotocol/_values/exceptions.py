"""The exceptions that steps declare, as JSON and back. No constructor is called: it may need more than it keeps.

An exception declares no types, so a part that JSON would not bring back names its class:
``{"$type": "decimal.Decimal", "value": "1.50"}``. Only classes that are already loaded are looked up.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Iterator
from contextlib import suppress
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any

from pydantic import ValidationError
from pydantic_core import PydanticCustomError

from osprotocol import _limits
from osprotocol._json import decode, encode
from osprotocol._values.codec import codec
from osprotocol._values.content import canonical
from osprotocol._values.kinds import LIVE, kind_of, kind_of_class
from osprotocol._values.problems import find_problem
from osprotocol.errors import OSProtocolError

_TYPE = "$type"
_CONTAINERS = {"tuple": tuple, "set": set, "frozenset": frozenset, "dict": dict}
_CONTEXT = {(AttributeError, "obj")}
"""Native fields that only serve Python's own suggestions."""


class _LostError(Exception):
    """A part cannot be stored."""


def name_of(cls: type) -> str:
    """The name under which a class is stored."""
    return f"{cls.__module__}.{cls.__qualname__}"


def subclass_named(name: str, *bases: type) -> Any:
    """The class with this name among some classes and their subclasses, or None."""
    pending, seen = list(bases), set[int]()
    for cls in pending:
        if name_of(cls) == name:
            return cls
        subclasses: list[type] = type.__subclasses__(cls)
        below = [one for one in reversed(subclasses) if id(one) not in seen]
        seen.update(map(id, below))
        pending += below
    return None


def dump_exception(error: BaseException, lost: list[str], depth: int = 0) -> dict[str, Any]:
    """The state of an exception as JSON data. The names of the parts that cannot be stored are added to `lost`."""
    room = _limits.PAYLOAD_BYTES

    def kept(parts: dict[str, Any]) -> dict[str, Any]:
        nonlocal room
        found = {}
        for name, part in parts.items():
            try:
                data = _dump(part, lost, depth + 1)
                if (size := len(encode(data))) > room:
                    raise _LostError
            except _LostError:
                lost.append(name)
            else:
                found[name], room = data, room - size
        return found

    args = kept({f"args[{index}]": one for index, one in enumerate(error.args)})
    attributes = {name: one for name, one in vars(error).items() if name == "__notes__" or name[:2] != "__"}
    state = {
        "args": [args.get(f"args[{index}]") for index in range(len(error.args))],
        "attributes": kept(attributes),
        "fields": kept(_fields_of(error, lost, depth)),
    }
    text = _text_of(error)
    if text is not None and _text_of(_built(type(error), state)) != text:
        state["text"] = text[: _limits.TEXT_CHARACTERS].encode("utf-8", "replace").decode()
    return state


def load_exception(cls: type[Exception], state: dict[str, Any]) -> Exception | None:
    """The exception that `dump_exception` has stored; None if its class cannot be made without its constructor."""
    with suppress(TypeError):  # a class of a compiled library may be final
        cls = with_text(cls, state["text"]) if "text" in state else cls
    error: Exception | None = _built(cls, state)
    return error


def with_text(cls: type[Exception], text: str) -> type[Exception]:
    """A subclass of the same name whose instances print a text, for those that would need a lost part to make it."""
    members = {"__str__": lambda _: text, "__module__": cls.__module__, "__qualname__": cls.__qualname__}
    return type(cls)(cls.__name__, (cls,), members)  # type: ignore[misc,no-any-return]


def _text_of(error: BaseException | None) -> str | None:
    try:
        return None if error is None else str(error)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return None


def descriptors(cls: type) -> Iterator[tuple[str, Any]]:
    """Where a class keeps state outside of its dictionary: slots, and fields such as `OSError.filename`."""
    for base in cls.__mro__:
        for name, member in vars(base).items() if base not in (BaseException, object) else ():
            is_field = isinstance(member, MemberDescriptorType | GetSetDescriptorType) and name[:2] != "__"
            if is_field and (base, name) not in _CONTEXT:
                yield name, member


def _fields_of(error: BaseException, lost: list[str], depth: int) -> dict[str, Any]:
    if isinstance(error, ValidationError):
        lines: list[dict[str, Any]] = [dict(line) for line in error.errors(include_url=False)]
        for index, line in enumerate(lines):
            for name in ("input", "ctx"):
                try:
                    _dump(line.get(name), [], depth + 3)
                except _LostError:
                    lost.append(f"errors()[{index}][{name!r}]")
                    line[name] = None
        return {"title": error.title, "errors": lines}
    found = {}
    for name, member in () if isinstance(error, BaseExceptionGroup) else descriptors(type(error)):
        with suppress(AttributeError):  # not set
            value = member.__get__(error)
            if value is not None or member.__objclass__.__module__ != "builtins":
                found[name] = value
    return found


def _built(cls: type[Any], state: dict[str, Any]) -> Any:
    args, fields = _load(state["args"]), _load(state["fields"])
    error = _validation_error(cls, fields) if issubclass(cls, ValidationError) else allocated(cls, args)
    if error is not None:
        BaseException.args.__set__(error, tuple(args))  # type: ignore[attr-defined]
        error.__dict__.update(_load(state["attributes"]))
        for name, member in descriptors(cls):
            if name in fields:
                with suppress(AttributeError):  # read-only: it comes from the arguments
                    member.__set__(error, fields[name])
    return error


def allocated(cls: type[Any], args: list[Any]) -> Any:
    """An instance whose constructor was not called; None if the class allows none."""
    for base in cls.__mro__[:-1]:
        with suppress(TypeError, ValueError):
            error = base.__new__(cls, *args)
            if type(error) is cls:
                return error
    return None


def _validation_error(cls: type[ValidationError], fields: dict[str, Any]) -> ValidationError | None:
    if "errors" not in fields:
        return None
    lines: list[Any] = []
    for line in fields["errors"]:
        known: Any = {name: line[name] for name in ("type", "loc", "input", "ctx") if name != "ctx" or line.get(name)}
        try:
            is_builtin = cls.from_exception_data("", [known]).errors()[0]["msg"] == line["msg"]
        except (KeyError, TypeError):
            is_builtin = False
        lines.append(
            known if is_builtin else known | {"type": PydanticCustomError(line["type"], line["msg"], line.get("ctx"))}
        )
    return cls.from_exception_data(fields["title"], lines)


def _dump(value: Any, lost: list[str], depth: int) -> Any:
    cls: type = type(value)
    if depth > _limits.JSON_DEPTH // 4:
        raise _LostError
    if cls is float and not math.isfinite(value):
        return {_TYPE: "float", "value": repr(value)}
    if cls in (str, int, float, bool, type(None)) and find_problem(value) is None:
        return value
    if cls is list:
        return [_dump(item, lost, depth + 1) for item in value]
    if cls is dict and all(type(key) is str and key != _TYPE and find_problem(key) is None for key in value):
        return {key: _dump(item, lost, depth + 1) for key, item in value.items()}
    if cls in _CONTAINERS.values():
        return {_TYPE: cls.__name__, "value": _dump(list(value.items() if cls is dict else value), lost, depth)}
    if isinstance(value, BaseException):
        state = dump_exception(value, lost, depth)
        if _built(cls, state) is None:
            raise _LostError
        return {_TYPE: name_of(cls), "value": state}
    if kind_of(value) in LIVE:
        raise _LostError
    try:
        stored = {_TYPE: name_of(cls), "json": codec(cls, "an exception").dump(value)[0].decode()}
        back = _load(stored)
    except (OSProtocolError, LookupError):
        raise _LostError from None
    if type(back) is not cls or canonical(back) != canonical(value):
        raise _LostError
    # As data where that keeps all of it, so that secrets in it are redacted like any others.
    is_plain = encode(data := decode(stored["json"])) == stored["json"]
    return {_TYPE: name_of(cls), "value": data} if is_plain else stored


def _load(data: Any) -> Any:
    if isinstance(data, list):
        return [_load(item) for item in data]
    if not isinstance(data, dict):
        return data
    if _TYPE not in data:
        return {key: _load(item) for key, item in data.items()}
    name = data[_TYPE]
    if name == "float":
        return float(data["value"])
    if name in _CONTAINERS:
        return _CONTAINERS[name](_load(data["value"]))
    cls: Any = _class_named(name)
    if issubclass(cls, Exception):
        return load_exception(cls, data["value"])
    return codec(cls, "an exception").load(data.get("json") or encode(data["value"]))


def _class_named(name: str) -> type:
    """The loaded class of data or of exceptions that has this name.

    Raises:
        LookupError: there is none.
    """
    module, _, last = name.rpartition(".")
    named = getattr(sys.modules.get(module), last, None)
    found: type | None = named if isinstance(named, type) else subclass_named(name, object)
    if found is None or (kind_of_class(found) in LIVE and not issubclass(found, Exception)):
        raise LookupError(f"the class {name} is not loaded")
    return found
