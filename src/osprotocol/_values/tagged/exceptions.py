"""Converts exceptions to JSON and back, so that a replay can raise the exception that a step raised.

`_runtime/operations/steps/failures.py` stores a step's exception with `dump_exception`, and rebuilds it with
`load_exception`. For an exception inside another value, `ExceptionWriter` and `ExceptionReader` call these two.

An exception is rebuilt without calling its constructor, which may need arguments that the exception does not keep. Its
*state* consists of its `args`, the *attributes* in its `__dict__`, and its *native fields*, which live in slots or in
C, such as `OSError.filename`. A *part* is one argument, attribute or native field. An exception declares no types for
its parts, so they are written with the type tags of `data.py`. A part that cannot be stored is dropped and reported,
and the rest of the exception is kept.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any

from pydantic import ValidationError
from pydantic_core import PydanticCustomError

from osprotocol._foundation import limits
from osprotocol._values.json import encode
from osprotocol._values.serialization.excerpts import is_hidden_by_serializers
from osprotocol._values.tagged.class_names import stored_class_name
from osprotocol._values.tagged.data import TYPE_KEY, TaggedReader, TaggedWriter, UnstorableError, write_with_codec

_SKIPPED_NATIVE_FIELDS = {(AttributeError, "obj")}
"""The native fields that are not stored, as (class, name). They only serve Python's "Did you mean" suggestions."""


class ExceptionWriter(TaggedWriter):
    """A `TaggedWriter` that also writes exceptions. The names of their unstorable parts are added to `lost`."""

    def _write_live_object(self, value: Any) -> Any:
        """Override the hook for objects that are not data, to write an exception that can be rebuilt."""
        if not isinstance(value, BaseException):
            return super()._write_live_object(value)
        state = dump_exception(value, self.lost, self._depth)
        # Rebuild the exception as a trial, so that the writer fails now instead of the reader in a replay.
        if _build_exception(type(value), state) is None:
            raise UnstorableError(value)
        return {TYPE_KEY: stored_class_name(type(value)), "value": state}


class _PartWriter(ExceptionWriter):
    """Writes one part of an exception, keeping encrypted fields encrypted.

    A part may contain a *record*, a model or dataclass, whose pydantic serializers encrypt a field. Writing the record
    attribute by attribute would bypass them. A record that may have such a field is therefore written by its `Codec`.
    """

    def _write_fields(self, value: Any) -> dict[str, Any]:
        if is_hidden_by_serializers(value, type(value)):
            # If the record does not come back the same, its serializers lose something rather than encrypt it.
            with suppress(UnstorableError):
                # A separate list, so that a failed try reports no losses.
                lost: list[str] = []
                data = write_with_codec(value, lost)
                self.lost += lost
                return data
        return super()._write_fields(value)


class ExceptionReader(TaggedReader):
    """A `TaggedReader` that also reads exceptions."""

    def _read_live_object(self, cls: type, data: dict[str, Any]) -> Any:
        """Override the hook for objects that are not data, to read an exception."""
        if issubclass(cls, Exception):
            return load_exception(cls, data["value"])
        return super()._read_live_object(cls, data)


def dump_exception(error: BaseException, lost: list[str], depth: int = 0) -> dict[str, Any]:
    """Return the state of an exception as JSON data.

    The result has the keys ``args``, ``attributes`` and ``fields`` (the native fields), whose parts share a budget of
    `limits.PAYLOAD_BYTES`. A part that is unstorable or too large is dropped; in ``args``, it becomes None. If the
    rebuilt exception would print another message, the key ``text`` has the original one.

    Args:
        error: the exception to store.
        lost: receives the names of the dropped parts.
        depth: how deeply the exception is nested in an enclosing value.
    """
    remaining_bytes = limits.PAYLOAD_BYTES

    def dump_storable(parts: dict[str, Any]) -> dict[str, Any]:
        nonlocal remaining_bytes
        data_by_name = {}
        for name, part in parts.items():
            try:
                writer = _PartWriter(depth + 1)
                data = writer.write(part)
                size = len(encode(data))
                if size > remaining_bytes:
                    raise UnstorableError(part)
            except UnstorableError:
                lost.append(name)
            else:
                data_by_name[name] = data
                remaining_bytes -= size
                lost.extend(writer.lost)
        return data_by_name

    # The budget is spent in this order: arguments, attributes, native fields.
    args = dump_storable({f"args[{index}]": argument for index, argument in enumerate(error.args)})
    # Of the names with two leading underscores, only the notes of `add_note` are stored.
    attributes = {name: attribute for name, attribute in vars(error).items() if name == "__notes__" or name[:2] != "__"}
    fields = _validation_fields(error, lost, depth) if isinstance(error, ValidationError) else native_fields(error)
    state = {
        "args": [args.get(f"args[{index}]") for index in range(len(error.args))],
        "attributes": dump_storable(attributes),
        "fields": dump_storable(fields),
    }
    text = _message_of(error)
    if text is not None and _message_of(_build_exception(type(error), state)) != text:
        # Encoding replaces lone surrogates, which JSON cannot hold.
        state["text"] = text[: limits.TEXT_CHARACTERS].encode("utf-8", "replace").decode()
    return state


def load_exception(cls: type[Exception], state: dict[str, Any]) -> Exception | None:
    """Rebuild an exception from the state that `dump_exception` returned.

    Return None if the class cannot be instantiated without its constructor. If the state has a ``text``, the exception
    is an instance of a subclass that prints it.
    """
    with suppress(TypeError):  # A class from a compiled library may not allow subclasses.
        cls = subclass_with_message(cls, state["text"]) if "text" in state else cls
    error: Exception | None = _build_exception(cls, state)
    return error


def subclass_with_message(cls: type[Exception], text: str) -> type[Exception]:
    """Return a subclass with the same name whose instances always print `text`.

    This is for exceptions whose own `__str__` needs a part that was not stored.
    """
    members = {"__str__": lambda _: text, "__module__": cls.__module__, "__qualname__": cls.__qualname__}
    return type(cls)(cls.__name__, (cls,), members)  # type: ignore[misc,no-any-return]


def _message_of(error: BaseException | None) -> str | None:
    """Return the message of an exception; None if there is no exception, or if its `__str__` fails."""
    try:
        return None if error is None else str(error)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return None


def _native_field_descriptors(cls: type) -> Iterator[tuple[str, Any]]:
    """Yield the name and descriptor of each native field of an exception class."""
    for base in cls.__mro__:
        if base in (BaseException, object):
            continue
        for name, member in vars(base).items():
            is_field = isinstance(member, MemberDescriptorType | GetSetDescriptorType) and name[:2] != "__"
            if is_field and (base, name) not in _SKIPPED_NATIVE_FIELDS:
                yield name, member


def native_fields(error: BaseException) -> dict[str, Any]:
    """Return the state that an exception keeps outside of `args` and its `__dict__`, for `set_exception_state`."""
    if isinstance(error, BaseExceptionGroup):
        return {}  # Its fields are read-only, and come from its arguments.
    fields = {}
    for name, member in _native_field_descriptors(type(error)):
        with suppress(AttributeError):  # The field has no value.
            value = member.__get__(error)
            # Built-in exceptions report an unset field as None. Setting it to None could change their message.
            if value is not None or member.__objclass__.__module__ != "builtins":
                fields[name] = value
    return fields


def set_exception_state(
    error: BaseException, args: Iterable[Any], attributes: dict[str, Any], fields: dict[str, Any]
) -> None:
    """Set the `args`, attributes and native fields of an exception, without calling its methods."""
    BaseException.args.__set__(error, tuple(args))  # type: ignore[attr-defined]
    vars(error).update(attributes)
    for name, member in _native_field_descriptors(type(error)):
        if name in fields:
            with suppress(AttributeError):  # A read-only field gets its value from the arguments.
                member.__set__(error, fields[name])


def _validation_fields(error: ValidationError, lost: list[str], depth: int) -> dict[str, Any]:
    """Return the title and errors of a pydantic `ValidationError`, which keeps them out of reach of `native_fields`.

    An ``input`` or ``ctx`` that cannot be stored becomes None, so that the other details survive.
    """
    line_errors: list[dict[str, Any]] = [dict(line_error) for line_error in error.errors(include_url=False)]
    for index, line_error in enumerate(line_errors):
        for name in ("input", "ctx"):
            try:
                # This is only a trial, at the depth that the part will have: in a dict, in a list, in the exception.
                ExceptionWriter(depth + 3).write(line_error.get(name))
            except UnstorableError:
                lost.append(f"errors()[{index}][{name!r}]")
                line_error[name] = None
    return {"title": error.title, "errors": line_errors}


def _build_exception(cls: type[Any], state: dict[str, Any]) -> Any:
    """Create an exception of exactly this class from its stored state; None if it cannot be instantiated."""
    args = [ExceptionReader().read(argument) for argument in state["args"]]
    fields = _read_parts(state["fields"])
    error = _validation_error(cls, fields) if issubclass(cls, ValidationError) else allocate_exception(cls, args)
    if error is not None:
        set_exception_state(error, args, _read_parts(state["attributes"]), fields)
    return error


def allocate_exception(cls: type[Any], args: list[Any]) -> Any:
    """Create an instance of an exception class without calling `__init__`; None if that is not possible.

    The class's own `__new__` may need other arguments, or return another class as that of `OSError` does. The `__new__`
    of each base is then tried in turn.
    """
    # The first entry is the class itself. The last is `object`, which cannot create an exception.
    for base in cls.__mro__[:-1]:
        with suppress(TypeError, ValueError):
            error = base.__new__(cls, *args)
            if type(error) is cls:
                return error
    return None


def _validation_error(cls: type[ValidationError], fields: dict[str, Any]) -> ValidationError | None:
    """Rebuild a pydantic `ValidationError` from its `_validation_fields`; None if its errors were not stored."""
    if "errors" not in fields:
        return None
    line_errors: list[Any] = []
    for stored_error in fields["errors"]:
        details: Any = {name: stored_error[name] for name in ("type", "loc", "input")}
        if stored_error.get("ctx"):
            details["ctx"] = stored_error["ctx"]
        try:
            # pydantic derives the message from the type. If that fails or differs, a custom error has to carry the
            # message.
            is_builtin = cls.from_exception_data("", [details]).errors()[0]["msg"] == stored_error["msg"]
        except KeyError, TypeError:
            is_builtin = False
        if not is_builtin:
            details["type"] = PydanticCustomError(stored_error["type"], stored_error["msg"], stored_error.get("ctx"))
        line_errors.append(details)
    return cls.from_exception_data(fields["title"], line_errors)


def _read_parts(parts: dict[str, Any]) -> dict[str, Any]:
    """Read stored parts by name. Each had its own writer, so each needs its own reader."""
    return {name: ExceptionReader().read(part) for name, part in parts.items()}
