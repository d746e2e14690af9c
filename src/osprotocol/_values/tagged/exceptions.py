"""The exceptions that steps declare, as JSON and back. No constructor is called: it may need more than it keeps.

An exception declares no types, so its parts have type tags.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any

from pydantic import ValidationError
from pydantic_core import PydanticCustomError

from osprotocol._foundation import limits
from osprotocol._values.json import encode
from osprotocol._values.serialization.excerpts import may_be_encrypted
from osprotocol._values.tagged.data import TYPE, Reader, UnstorableError, Writer, by_codec, name_of

_CONTEXT = {(AttributeError, "obj")}
"""Native fields that only serve Python's own suggestions."""


class ExceptionWriter(Writer):
    """Writes exceptions too. The names of their parts that cannot be stored are added to `lost`."""

    def _live(self, value: Any) -> Any:
        if not isinstance(value, BaseException):
            return super()._live(value)
        state = dump_exception(value, self.lost, self._depth)
        if _built(type(value), state) is None:
            raise UnstorableError(value)
        return {TYPE: name_of(type(value)), "value": state}


class _PartWriter(ExceptionWriter):
    """Writes a part of an exception. A record with an encrypted field is written by its class's serializers."""

    def _by_fields(self, value: Any) -> dict[str, Any]:
        if may_be_encrypted(value, type(value)):
            with suppress(UnstorableError):  # its serializers lose something, so they do not encrypt it
                lost: list[str] = []
                data = by_codec(value, lost)
                self.lost += lost
                return data
        return super()._by_fields(value)


class ExceptionReader(Reader):
    """Reads exceptions too."""

    def _live(self, cls: type, data: dict[str, Any]) -> Any:
        return load_exception(cls, data["value"]) if issubclass(cls, Exception) else super()._live(cls, data)


def dump_exception(error: BaseException, lost: list[str], depth: int = 0) -> dict[str, Any]:
    """The state of an exception as JSON data. The names of the parts that cannot be stored are added to `lost`."""
    room = limits.PAYLOAD_BYTES

    def kept(parts: dict[str, Any]) -> dict[str, Any]:
        nonlocal room
        found = {}
        for name, part in parts.items():
            try:
                data = (writer := _PartWriter(depth + 1)).write(part)
                if (size := len(encode(data))) > room:
                    raise UnstorableError(part)
            except UnstorableError:
                lost.append(name)
            else:
                found[name], room = data, room - size
                lost.extend(writer.lost)
        return found

    args = kept({f"args[{index}]": one for index, one in enumerate(error.args)})
    attributes = {name: one for name, one in vars(error).items() if name == "__notes__" or name[:2] != "__"}
    fields = _validation_fields(error, lost, depth) if isinstance(error, ValidationError) else native_fields(error)
    state = {
        "args": [args.get(f"args[{index}]") for index in range(len(error.args))],
        "attributes": kept(attributes),
        "fields": kept(fields),
    }
    text = _text_of(error)
    if text is not None and _text_of(_built(type(error), state)) != text:
        state["text"] = text[: limits.TEXT_CHARACTERS].encode("utf-8", "replace").decode()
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


def _descriptors(cls: type) -> Iterator[tuple[str, Any]]:
    """Where a class keeps state outside of its dictionary: slots, and fields such as `OSError.filename`."""
    for base in cls.__mro__:
        for name, member in vars(base).items() if base not in (BaseException, object) else ():
            is_field = isinstance(member, MemberDescriptorType | GetSetDescriptorType) and name[:2] != "__"
            if is_field and (base, name) not in _CONTEXT:
                yield name, member


def native_fields(error: BaseException) -> dict[str, Any]:
    """The state of an exception besides its `args` and its dictionary, for `refill`."""
    found = {}
    for name, member in () if isinstance(error, BaseExceptionGroup) else _descriptors(type(error)):
        with suppress(AttributeError):  # not set
            value = member.__get__(error)
            if value is not None or member.__objclass__.__module__ != "builtins":
                found[name] = value
    return found


def refill(error: BaseException, args: Iterable[Any], attributes: dict[str, Any], fields: dict[str, Any]) -> None:
    """Give an exception the state of another one, without calling its methods."""
    BaseException.args.__set__(error, tuple(args))  # type: ignore[attr-defined]
    vars(error).update(attributes)
    for name, member in _descriptors(type(error)):
        if name in fields:
            with suppress(AttributeError):  # read-only: it comes from the arguments
                member.__set__(error, fields[name])


def _validation_fields(error: ValidationError, lost: list[str], depth: int) -> dict[str, Any]:
    lines: list[dict[str, Any]] = [dict(line) for line in error.errors(include_url=False)]
    for index, line in enumerate(lines):
        for name in ("input", "ctx"):
            try:
                ExceptionWriter(depth + 3).write(line.get(name))
            except UnstorableError:
                lost.append(f"errors()[{index}][{name!r}]")
                line[name] = None
    return {"title": error.title, "errors": lines}


def _built(cls: type[Any], state: dict[str, Any]) -> Any:
    args, fields = [ExceptionReader().read(one) for one in state["args"]], _loaded(state["fields"])
    error = _validation_error(cls, fields) if issubclass(cls, ValidationError) else allocated(cls, args)
    if error is not None:
        refill(error, args, _loaded(state["attributes"]), fields)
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


def _loaded(parts: dict[str, Any]) -> dict[str, Any]:
    return {name: ExceptionReader().read(part) for name, part in parts.items()}
