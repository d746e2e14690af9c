"""`Parameters`: a workflow's parameters besides its context. Input is stored as a JSON object of named fields."""

from __future__ import annotations

import re
from collections.abc import Mapping
from copy import copy
from functools import cached_property
from typing import Annotated, Any, NotRequired, TypeAlias, cast

from pydantic import BaseModel, ConfigDict, Field, RootModel
from pydantic_core import PydanticSerializationError, from_json, to_jsonable_python
from typing_extensions import TypedDict

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import SCALARS, kind_of
from osprotocol._values.json import digest, encode
from osprotocol._values.problems import has_only_unknown_fields, unknown_fields
from osprotocol._values.schemas.durations import with_iso_durations
from osprotocol._values.schemas.reader import child_branches, expand_branches, properties_of
from osprotocol._values.serialization.binary import with_binary_support
from osprotocol._values.serialization.codec import LOSSLESS_TYPES, Codec, LossReporter
from osprotocol._values.serialization.core_schemas import is_plain_json
from osprotocol._values.serialization.ignored_fields import ignored_fields
from osprotocol._values.serialization.losses import warn_of_losses
from osprotocol._values.serialization.provenance import digest_form, provenance_of
from osprotocol._values.serialization.roundtrip import Loss, is_same
from osprotocol._values.type_metadata import ValueWithMetadata, has_metadata, metadata_of, notes_in, without_metadata
from osprotocol.errors import InvalidValueError

_NAMED = "named:"

Arguments: TypeAlias = tuple[tuple[Any, ...], dict[str, Any]]
"""The positional and keyword arguments of a call."""


def digest_of_input(data: bytes) -> str:
    """Return the input digest for a run's row. Its prefix marks the input as an object of named fields."""
    return f"{_NAMED}{digest(digest_form(data) if has_metadata(data) else data)}"


class Parameters:
    """The parameters of one workflow.

    Args:
        owner: the name of the workflow.
        types: the annotation of each parameter, by name, in order.
        defaults: the default of each parameter that has one.
        positional: how many leading parameters are positional-only.

    Attributes:
        what: how errors name the input.
        strict: whether losing any part of an argument in serialization is an error.
    """

    def __init__(self, owner: str, types: Mapping[str, Any], defaults: Mapping[str, Any], positional: int = 0) -> None:
        self.what = f"input of workflow {owner!r}"
        self._names = tuple(types)
        self._defaults = defaults
        self._is_remote = self.strict = False
        self._positional = self._names[:positional]
        # A renamed parameter must never fall back to its default, so unknown fields are rejected.
        kinds = {name: with_binary_support(kind) for name, kind in types.items()}
        kinds |= {name: _optional(kinds[name], default) for name, default in defaults.items()}
        fields: Any = cast(Any, TypedDict)(owner, kinds)
        fields.__pydantic_config__ = ConfigDict(
            extra="forbid", validate_by_name=True, validate_by_alias=True, arbitrary_types_allowed=True
        )
        self._codec: Codec[dict[str, Any]] = Codec(
            fields,
            self.what,
            is_lossless=all(kind in LOSSLESS_TYPES for kind in types.values()),
            undeclared=[name for name, kind in types.items() if kind is Any],
            is_input=True,
        )

    @classmethod
    def of_schema(cls, owner: str, schema: Mapping[str, Any] | None) -> Parameters:
        """Return the parameters of a remote workflow. The server validates arguments and applies defaults."""
        found = cls(owner, dict.fromkeys((schema or {}).get("properties", ()), Any), {})
        found.schema = None if schema is None else dict(schema)
        found._codec = Codec(dict[str, Any], found.what, is_input=True)
        found._is_remote = True
        return found

    @cached_property
    def schema(self) -> dict[str, Any] | None:
        """The JSON Schema of the object of named fields; None if the workflow has no parameters."""
        if not self._names:
            return None
        return {name: value for name, value in self._codec.schema().items() if name != "title"}

    @cached_property
    def has_sets(self) -> bool:
        """Whether any parameter's type contains a set."""
        return re.search(r"'type': '(frozen)?set'", repr(self._codec.prepare().schema)) is not None

    @cached_property
    def has_records(self) -> bool:
        """Whether any parameter's type contains a type with fields, which may ignore unknown ones."""
        found = re.findall(r"'type': '(?:model|dataclass|typed-dict)'", repr(self._codec.prepare().schema))
        return len(found) > 1  # the first match is the object of parameters itself

    @cached_property
    def are_plain_json(self) -> bool:
        """Whether an input without type metadata loads as new objects of JSON's own classes, and runs no user code."""
        if not SCALARS.issuperset(map(type, self._defaults.values())):
            return False
        schema = self._codec.prepare().schema
        return "fields" in schema and all(is_plain_json(field["schema"]) for field in schema["fields"].values())

    def ignored_fields(self, data: str | bytes, arguments: Arguments) -> dict[str, Any]:
        """Return, by path, the values of a stored input that are missing from the `arguments` loaded from it."""
        return ignored_fields(self._codec, data.encode() if isinstance(data, str) else data, self._values(arguments))

    @cached_property
    def lenient(self) -> Parameters:
        """The same, but ignoring unknown fields. Otherwise a plain dataclass rejects them, as the parameters do."""
        strict, found = self._codec.annotation, copy(self)
        fields: Any = cast(Any, TypedDict)(strict.__name__, strict.__annotations__)
        fields.__pydantic_config__ = strict.__pydantic_config__ | {"extra": "ignore"}
        found._codec = Codec(fields, self.what, is_input=True)
        return found

    def has_unknown(self, error: InvalidValueError) -> bool:
        """Return whether an input was rejected for an argument that has no parameter."""
        return any(path.count(".") == 1 for path in unknown_fields(error))

    def as_loaded(self, arguments: Arguments) -> tuple[Codec[Any], dict[str, Any]]:
        """Return the codec of the input, and the object of named fields that it has loaded for these arguments."""
        return self._codec, self._values(arguments)

    def _values(self, arguments: Arguments) -> dict[str, Any]:
        """The inverse of `_arguments`."""
        return dict(zip(self._positional, arguments[0], strict=True)) | arguments[1]

    def without_removed(self, data: str | bytes, error: InvalidValueError) -> tuple[str, dict[str, Any]] | None:
        """Return a stored input without the arguments of removed parameters, and those arguments by path.

        Returns None if `error` has other problems too, or if a parameter has no argument: it may have been renamed.
        """
        stored = from_json(data)
        unknown = unknown_fields(error)
        if not isinstance(stored, dict) or not has_only_unknown_fields(error):
            return None
        removed = {f"$.{name}": stored.pop(name) for name in list(stored) if f"$.{name}" in unknown}
        if len(removed) < len(unknown) or len(stored) < len(self._names):
            return None
        return encode(stored) + metadata_of(data), removed

    def dump(self, args: tuple[Any, ...], kwargs: dict[str, Any], report: LossReporter | None = None) -> bytes:
        """Return the JSON of a call's arguments, including the defaults of omitted ones.

        Serialization losses are passed to `report`; without one, they cause a Python warning or an error.

        Raises:
            InvalidValueError: the arguments do not match the parameters, or would lose an excluded field.
        """
        if len(args) > len(self._names):
            takes = "no arguments" if not self._names else f"only {', '.join(self._names)}"
            raise InvalidValueError(
                self.what, (("$", f"the workflow takes {takes}, but {len(args)} values were given"),)
            )
        given = dict(zip(self._names, args, strict=False))
        twice = given.keys() & kwargs.keys()
        if twice:
            raise InvalidValueError(self.what, tuple((f"$.{name}", "is given twice") for name in sorted(twice)))
        return self._codec.dump({**self._defaults, **given, **kwargs}, report or self._warn)[0]

    def dump_with_losses(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[bytes, tuple[Loss, ...]]:
        """Like `dump`, but also return the losses, for a caller that learns only later whether they matter."""
        lost: list[Loss] = []
        return self.dump(args, kwargs, lambda what, losses: lost.extend(losses)), tuple(lost)

    def _warn(self, what: str, losses: list[Loss]) -> None:
        warn_of_losses(what, losses, is_input=True, strict=self.strict)

    def read(self, value: Any) -> Arguments:
        """Convert a JSON value from an outside caller to the arguments of a call.

        Tries the interpretation of `named` first. If that fails and there is one parameter, the value is its argument.

        Raises:
            InvalidValueError: the value does not match the parameters.
        """
        if self._is_remote:
            return self.read_named(named_by_shape(value, self.schema))
        fields = named(value, self.schema)
        try:
            return self.read_named(fields)
        except InvalidValueError:
            is_untried = value is None or fields is value
            arguments = self._read_bare(value) if len(self._names) == 1 and is_untried else None
            if arguments is None:
                raise
            return arguments

    def read_named(self, fields: Any) -> Arguments:
        """Convert a JSON object of named fields to the arguments of a call.

        Raises:
            InvalidValueError: the object does not match the parameters.
        """
        return self._arguments(self._load_given(fields))

    def _load_given(self, fields: Any) -> dict[str, Any]:
        """Load the JSON of an outside caller, who may write a duration as ``"2h"``."""
        try:
            return self._codec.load(encode(fields))
        except InvalidValueError:
            if (rewritten := with_iso_durations(fields, self.schema or {})) == fields:
                raise
        return self._codec.load(encode(rewritten))

    def _read_bare(self, value: dict[str, Any] | None) -> Arguments | None:
        """Read a value as the only argument; return None if it looks like a mistake in a named argument instead.

        Raises:
            InvalidValueError: it has fields of the argument's type, but is not valid for it.
        """
        name, given = self._names[0], value or {}
        declared = bare_fields(self.schema)
        if declared and name not in declared and isinstance(given.get(name), dict) and self._takes_empty_object():
            return None
        try:
            values = self._load_given({name: value})
        except InvalidValueError:
            if (given.keys() - {name}) & declared.keys():
                raise
            return None
        # A model ignores unknown fields, so if all its fields have defaults, it would accept any typo.
        is_ignored = given and not given.keys() & declared.keys() and not _keeps_any(values[name], given)
        return None if is_ignored and self._takes_empty_object() else self._arguments(values)

    def _takes_empty_object(self) -> bool:
        try:
            self.read_named({self._names[0]: {}})
        except InvalidValueError:
            return False
        return True

    def dump_given(self, value: Any) -> bytes:
        """Return the JSON of the arguments from `read`. A client's `dump` wrote any value with type metadata.

        Raises:
            InvalidValueError: the value does not match the parameters.
        """
        value, metadata = value if isinstance(value, ValueWithMetadata) else (value, "")
        return self.dump(*(self.load(encode(value) + metadata) if metadata else self.read(value)))

    def load(self, data: str | bytes, digest: str = _NAMED) -> Arguments:
        """Return the arguments of a call from its stored input and `digest_of_input`.

        Raises:
            InvalidValueError: they no longer match the parameters.
        """
        if digest.startswith(_NAMED):
            return self._arguments(self._codec.load(data))
        return self._arguments(self._load_bare(data if isinstance(data, str) else data.decode()))

    def is_same(
        self, stored: str | bytes, digest: str, data: bytes, *, as_written: bool = False, exactly: bool = False
    ) -> bool:
        """Return whether a stored input equals that of a new call, when the current types load both.

        With `as_written`, equal values with different JSON differ, such as 1 and 1.0; the order of sets and keys does
        not count. With `exactly`, their type metadata must match too. Earlier releases wrote none.

        Raises:
            InvalidValueError: the stored input does not match the current types.
        """
        known = self.dump(*self.load(stored, digest), lambda what, losses: None)
        is_bare = (
            not exactly
            and not metadata_of(digest_form(metadata_of(stored).encode()))
            and not provenance_of(data).is_needed
        )
        if known == data or (is_bare and without_metadata(known) == without_metadata(data)):
            return True
        if exactly and notes_in(digest_form(known)) != notes_in(digest_form(data)):
            return False
        one, other = self._codec.load(known), self._codec.load(data)
        return is_same(one, other) and (not as_written or canonical(one) == canonical(other))

    def _load_bare(self, data: str) -> dict[str, Any]:
        """Load an input of version 0.1, which stored the value of its one parameter alone, or null without one."""
        if not self._names:
            return {}
        try:
            return self._codec.load(f"{{{encode(self._names[0])}:{data}}}")
        except InvalidValueError:
            if data != "null":
                raise
            return self._codec.load("{}")

    def _arguments(self, values: dict[str, Any]) -> Arguments:
        values = {**self._defaults, **values} if self._positional else values
        return tuple(map(values.pop, self._positional)), values


def _optional(kind: Any, default: Any) -> Any:
    """Return the type of an optional field, with its default in the JSON Schema."""
    if kind_of(default) == "iterator":
        return NotRequired[kind]
    try:
        schema_extra = {"default": to_jsonable_python(default)}
    except PydanticSerializationError:
        return NotRequired[kind]
    return NotRequired[Annotated[kind, Field(json_schema_extra=schema_extra)]]


def _keeps_any(argument: Any, given: Mapping[str, Any]) -> bool:
    """Return whether an argument kept any field of the object that it was read from."""
    if isinstance(argument, RootModel):
        return _keeps_any(argument.root, given)
    if isinstance(argument, BaseModel):
        return not argument.model_fields_set.isdisjoint(given)
    return isinstance(argument, Mapping) and bool(argument)


def named(value: Any, schema: Mapping[str, Any] | None) -> Any:
    """Return an input as an object of named fields. If one argument is enough, its bare value is accepted.

    An object counts as a bare value only if it has fields of the argument's type, and that type has no field with
    the argument's name.

    Args:
        value: a JSON value; None for no input.
        schema: the JSON Schema of the workflow's input.
    """
    if value is None:
        return {}
    only = only_name(schema)
    if schema is None or only is None:
        return value
    if isinstance(value, dict):
        fields = properties_of(schema["properties"][only], schema)
        if only in value or only in fields or not fields.keys() & value.keys():
            return value
    return {only: value}


def named_by_shape(value: Any, schema: Mapping[str, Any] | None) -> Any:
    """Like `named`, but also wrap an object that can only be the argument of a one-parameter workflow.

    For callers that cannot validate the input: only a server has the types, or a person has yet to complete it.
    """
    only, declared = only_name(schema), bare_fields(schema)
    if isinstance(value, dict) and (others := value.keys() - {only}):
        is_misnamed = bool(declared) and only in value and only not in declared
        if not is_misnamed and (others & declared.keys() or other_bare_fields(schema) is not None):
            return {only: value}
    return named(value, schema)


def bare_fields(schema: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the fields that the type of a workflow's only parameter declares, in any member of a union."""
    return {name: kind for one in _bare_variants(schema) for name, kind in one.get("properties", {}).items()}


def other_bare_fields(schema: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Return the JSON Schema of undeclared fields, if the only parameter's type keeps them, as a dict does."""
    return next(iter(child_branches(_bare_variants(schema), None, schema or {})), None)


def _bare_variants(schema: Mapping[str, Any] | None) -> list[Mapping[str, Any]]:
    kinds = list((schema or {}).get("properties", {}).values())
    return expand_branches(kinds, schema or {}) if len(kinds) == 1 else []


def only_name(schema: Mapping[str, Any] | None) -> str | None:
    """Return the name of the one argument that is enough: the only required one, or the first if none is required."""
    names = (schema or {}).get("required") or tuple((schema or {}).get("properties", ()))[:1]
    return str(names[0]) if len(names) == 1 else None
