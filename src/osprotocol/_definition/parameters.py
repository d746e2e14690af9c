"""Converts between the arguments of a workflow's call and the input that is stored with its run.

The *input* is a JSON object with a named field for each parameter except the context. `Parameters` builds a TypedDict
of those fields, and a `Codec` validates it with pydantic. There are three directions:

- `dump` turns a Python call into an input.
- `load` turns a stored input back into a call.
- `read` turns JSON from an outside caller, such as HTTP or the command line, into a call.

An outside caller may send a *bare* value: just the argument, as in ``7`` instead of ``{"order": 7}``. That is ambiguous
if the argument is itself an object, so `as_named_fields` and the functions after it guess from the JSON Schema. For
``def ship(order: Order)``, where ``Order`` has the field ``id``, `read` decides as follows:

    7                        bare, because it is not an object
    {"order": {"id": 7}}     named, because it has the parameter's name
    {"id": 7}                bare, because it has a field of the type
    {"colour": 1}            tried as named, and then as bare; see `_read_bare`

A *loss* is a part of an argument that does not survive serialization. *Type metadata* is what JSON cannot say about a
value (`_values/type_metadata.py`). `call_parameters.py` has the subclass for tasks.
"""

import re
from collections.abc import Mapping
from copy import copy
from functools import cached_property
from typing import Annotated, Any, NotRequired, TypeAlias, TypedDict, cast

from pydantic import BaseModel, ConfigDict, Field, RootModel
from pydantic_core import PydanticSerializationError, from_json, to_jsonable_python

from osprotocol._legacy.bare_inputs import load_bare_input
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

_NAMED_PREFIX = "named:"
"""The prefix of an input's digest. Without it, the input is a bare value."""

Arguments: TypeAlias = tuple[tuple[Any, ...], dict[str, Any]]
"""The positional and keyword arguments of a call."""


def digest_of_input(data: bytes) -> str:
    """Return the input digest for a run's row. Its prefix marks the input as an object of named fields."""
    return f"{_NAMED_PREFIX}{digest(digest_form(data) if has_metadata(data) else data)}"


class Parameters:
    """The parameters of one workflow.

    Args:
        owner: the name of the workflow.
        types: the annotation of each parameter, by name, in order.
        defaults: the default of each parameter that has one.
        positional: how many leading parameters are positional-only.

    Attributes:
        what: the name of the input in error messages.
        strict: whether losing any part of an argument in serialization is an error.
    """

    def __init__(self, owner: str, types: Mapping[str, Any], defaults: Mapping[str, Any], positional: int = 0) -> None:
        self.what = f"input of workflow {owner!r}"
        self._names = tuple(types)
        self._defaults = defaults
        self.strict = False
        self._is_remote = False
        """Whether only a server has the workflow's types; see `of_schema`."""
        self._positional = self._names[:positional]
        # Let each `bytes` in an annotation store any binary data, and make the fields with defaults optional.
        annotation_by_name = {name: with_binary_support(annotation) for name, annotation in types.items()}
        annotation_by_name |= {name: _optional(annotation_by_name[name], default) for name, default in defaults.items()}
        typed_dict: Any = cast(Any, TypedDict)(owner, annotation_by_name)
        # A renamed parameter must never fall back to its default, so unknown fields are rejected.
        typed_dict.__pydantic_config__ = ConfigDict(
            extra="forbid", validate_by_name=True, validate_by_alias=True, arbitrary_types_allowed=True
        )
        self._codec: Codec[dict[str, Any]] = Codec(
            typed_dict,
            self.what,
            is_lossless=all(annotation in LOSSLESS_TYPES for annotation in types.values()),
            undeclared=[name for name, annotation in types.items() if annotation is Any],
            is_input=True,
        )

    @classmethod
    def of_schema(cls, owner: str, schema: Mapping[str, Any] | None) -> Parameters:
        """Return the parameters of a workflow that only a server has. The server validates and applies defaults."""
        parameters = cls(owner, dict.fromkeys((schema or {}).get("properties", ()), Any), {})
        parameters.schema = None if schema is None else dict(schema)
        parameters._codec = Codec(dict[str, Any], parameters.what, is_input=True)
        parameters._is_remote = True
        return parameters

    @cached_property
    def schema(self) -> dict[str, Any] | None:
        """The JSON Schema of the object of named fields; None if the workflow has no parameters."""
        if not self._names:
            return None
        return {name: value for name, value in self._codec.schema().items() if name != "title"}

    @cached_property
    def has_sets(self) -> bool:
        """Whether any parameter's type contains a set."""
        # Searching the text of pydantic's core schema finds a type at any depth. `has_records` does the same.
        return re.search(r"'type': '(frozen)?set'", repr(self._codec.prepare().schema)) is not None

    @cached_property
    def has_records(self) -> bool:
        """Whether any parameter's type contains a model, dataclass or TypedDict, which may ignore unknown fields."""
        matches = re.findall(r"'type': '(?:model|dataclass|typed-dict)'", repr(self._codec.prepare().schema))
        return len(matches) > 1  # the first match is the object of parameters itself

    @cached_property
    def are_plain_json(self) -> bool:
        """Whether loading an input without type metadata creates only new, plain JSON values, and runs no user code."""
        if not SCALARS.issuperset(map(type, self._defaults.values())):
            return False
        schema = self._codec.prepare().schema
        return "fields" in schema and all(is_plain_json(field["schema"]) for field in schema["fields"].values())

    def ignored_fields(self, data: str | bytes, arguments: Arguments) -> dict[str, Any]:
        """Return, by path, the values of a stored input that are missing from the `arguments` loaded from it."""
        return ignored_fields(self._codec, data.encode() if isinstance(data, str) else data, self._values(arguments))

    @cached_property
    def lenient(self) -> Parameters:
        """A copy of these parameters that ignores unknown fields.

        A plain dataclass in an argument inherits the input's ``extra="forbid"``, so a stored input would stop loading
        once one of its fields is removed. The runtime then falls back to this copy.
        """
        strict_dict = self._codec.annotation
        lenient_dict: Any = cast(Any, TypedDict)(strict_dict.__name__, strict_dict.__annotations__)
        lenient_dict.__pydantic_config__ = strict_dict.__pydantic_config__ | {"extra": "ignore"}
        parameters = copy(self)
        parameters._codec = Codec(lenient_dict, self.what, is_input=True)
        return parameters

    def has_unknown_argument(self, error: InvalidValueError) -> bool:
        """Return whether an input was rejected for an argument that has no parameter."""
        # "$.name" is an argument, whereas "$.name.field" is a field inside one.
        return any(path.count(".") == 1 for path in unknown_fields(error))

    def as_loaded(self, arguments: Arguments) -> tuple[Codec[Any], dict[str, Any]]:
        """Return the codec of the input, and the object of named fields that it has loaded for these arguments."""
        return self._codec, self._values(arguments)

    def _values(self, arguments: Arguments) -> dict[str, Any]:
        """Convert a call's ``(args, kwargs)``, as `_arguments` returns them, back to values by parameter name."""
        args, kwargs = arguments
        return dict(zip(self._positional, args, strict=True)) | kwargs

    def without_removed(self, data: str | bytes, error: InvalidValueError) -> tuple[str, dict[str, Any]] | None:
        """Repair a stored input that `load` has rejected with `error`, by dropping the arguments of removed parameters.

        Returns the new input, and the dropped arguments by path. Returns None if `error` has other problems too, or if
        a current parameter has no argument, since that parameter may have been renamed rather than removed.
        """
        stored = from_json(data)
        unknown = unknown_fields(error)
        if not isinstance(stored, dict) or not has_only_unknown_fields(error):
            return None
        removed = {f"$.{name}": stored.pop(name) for name in list(stored) if f"$.{name}" in unknown}
        # `unknown` has paths such as "$.name" and "$.name.field", and only the first kind was removed.
        has_unknown_nested_field = len(removed) < len(unknown)
        lacks_argument = len(stored) < len(self._names)
        if has_unknown_nested_field or lacks_argument:
            return None
        # Type metadata is text that follows the JSON, so append it again.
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
        positional_values = dict(zip(self._names, args, strict=False))
        duplicates = positional_values.keys() & kwargs.keys()
        if duplicates:
            raise InvalidValueError(self.what, tuple((f"$.{name}", "is given twice") for name in sorted(duplicates)))
        # The first item of the codec's result is the JSON.
        return self._codec.dump({**self._defaults, **positional_values, **kwargs}, report or self._warn)[0]

    def dump_with_losses(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[bytes, tuple[Loss, ...]]:
        """Like `dump`, but also return the losses, for a caller that learns only later whether they matter."""
        lost: list[Loss] = []
        return self.dump(args, kwargs, lambda what, losses: lost.extend(losses)), tuple(lost)

    def _warn(self, what: str, losses: list[Loss]) -> None:
        warn_of_losses(what, losses, is_input=True, strict=self.strict)

    def read(self, value: Any) -> Arguments:
        """Convert a JSON value from an outside caller to the arguments of a call.

        This tries the interpretation of `as_named_fields` first. If that fails and the workflow has one parameter, it
        tries the whole value as the argument.

        Raises:
            InvalidValueError: the value does not match the parameters.
        """
        if self._is_remote:
            return self.read_named(as_named_fields_by_shape(value, self.schema))
        fields = as_named_fields(value, self.schema)
        try:
            return self.read_named(fields)
        except InvalidValueError:
            # If `as_named_fields` has wrapped the value, the bare interpretation is the one that has just failed.
            was_wrapped = value is not None and fields is not value
            if was_wrapped or len(self._names) != 1:
                raise
            arguments = self._read_bare(value)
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
        """Load an outside caller's named fields. On failure, try again with durations like ``"2h"`` in ISO form."""
        try:
            return self._codec.load(encode(fields))
        except InvalidValueError:
            if (rewritten := with_iso_durations(fields, self.schema or {})) == fields:
                raise
        return self._codec.load(encode(rewritten))

    def _read_bare(self, value: dict[str, Any] | None) -> Arguments | None:
        """Read a value as the workflow's only argument.

        Returns None if the value looks like a mistake in named fields instead, so that `read` raises its first error.

        Raises:
            InvalidValueError: the value has fields of the argument's type, but is not valid for that type.
        """
        name = self._names[0]
        given_fields = value or {}
        declared_fields = bare_fields(self.schema)
        # The caller did write {name: {...}}, and that was invalid. Read as a bare value, it would be ignored as an
        # unknown field, and a type whose fields all have defaults would hide the mistake.
        is_named_object = name not in declared_fields and isinstance(given_fields.get(name), dict)
        if declared_fields and is_named_object and self._takes_empty_object():
            return None
        try:
            values = self._load_given({name: value})
        except InvalidValueError:
            # If the caller wrote fields of the type, the value was meant as bare, and this error is the helpful one.
            if (given_fields.keys() - {name}) & declared_fields.keys():
                raise
            return None
        # A model ignores unknown fields, so if all its fields have defaults, it would accept any typo.
        has_only_undeclared_fields = bool(given_fields) and given_fields.keys().isdisjoint(declared_fields)
        if has_only_undeclared_fields and not _keeps_any(values[name], given_fields) and self._takes_empty_object():
            return None
        return self._arguments(values)

    def _takes_empty_object(self) -> bool:
        """Return whether ``{}`` is a valid argument for the only parameter."""
        try:
            self.read_named({self._names[0]: {}})
        except InvalidValueError:
            return False
        return True

    def dump_given(self, value: Any) -> bytes:
        """Validate a JSON value from an outside caller, and return the input to store.

        A value with type metadata was written by a Python client's `dump`, so it is loaded exactly. Any other value is
        interpreted by `read`.

        Raises:
            InvalidValueError: the value does not match the parameters.
        """
        value, metadata = value if isinstance(value, ValueWithMetadata) else (value, "")
        args, kwargs = self.load(encode(value) + metadata) if metadata else self.read(value)
        return self.dump(args, kwargs)

    def load(self, data: str | bytes, digest: str = _NAMED_PREFIX) -> Arguments:
        """Return the arguments of a call from its stored input.

        `digest` is the run's `digest_of_input`, whose prefix tells the format. The default is the current format.

        Raises:
            InvalidValueError: the input no longer matches the parameters.
        """
        if digest.startswith(_NAMED_PREFIX):
            return self._arguments(self._codec.load(data))
        return self._arguments(load_bare_input(self._codec, self._names, data))

    def is_same(
        self, stored: str | bytes, digest: str, data: bytes, *, as_written: bool = False, exactly: bool = False
    ) -> bool:
        """Return whether a stored input equals that of a new call, when the current types load both.

        A start uses this to check that an idempotency key is reused with the same input. A replay uses it, with the
        stricter options, to recognize a recorded child run (`_runtime/calls/run_inputs.py`).

        Args:
            stored: the input of an existing run.
            digest: that run's `digest_of_input`.
            data: the input of the new call.
            as_written: treat equal values with different JSON as different, such as 1 and 1.0. The order of sets and
                keys never counts.
            exactly: also require the same type metadata.

        Raises:
            InvalidValueError: the stored input does not match the current types.
        """
        # Rewrite the stored input with the current types and defaults, ignoring losses, so that the bytes compare.
        rewritten = self.dump(*self.load(stored, digest), lambda what, losses: None)
        ignores_metadata = not exactly and _may_ignore_metadata(stored, data)
        if rewritten == data:
            return True
        if ignores_metadata and without_metadata(rewritten) == without_metadata(data):
            return True
        # The notes are the type metadata as a tree. `digest_form` keeps only the part that digests cover.
        if exactly and notes_in(digest_form(rewritten)) != notes_in(digest_form(data)):
            return False
        # Different bytes may still hold equal values, such as a set in another order.
        stored_values = self._codec.load(rewritten)
        new_values = self._codec.load(data)
        if not is_same(stored_values, new_values):  # the function in `roundtrip.py`, not this method
            return False
        # The canonical form ignores the order of sets and keys, but tells 1 from 1.0.
        return not as_written or canonical(stored_values) == canonical(new_values)

    def _arguments(self, values: dict[str, Any]) -> Arguments:
        """Convert values by name to ``(args, kwargs)``. Only positional-only parameters are passed by position."""
        # Python fills in omitted keywords itself, but an omitted positional-only argument needs its default here.
        values = {**self._defaults, **values} if self._positional else values
        return tuple(map(values.pop, self._positional)), values


def _may_ignore_metadata(stored: str | bytes, new: bytes) -> bool:
    """Return whether two inputs may be compared by their JSON alone, without their type metadata.

    A stored input without type metadata may come from a release that wrote none. The metadata of the new input then
    counts only if that input needs it to load as the right classes.
    """
    # `digest_form` strips the metadata that digests do not cover, which does not count here either.
    stored_metadata = metadata_of(digest_form(metadata_of(stored).encode()))
    return not stored_metadata and not provenance_of(new).is_needed


def _optional(annotation: Any, default: Any) -> Any:
    """Return the type of an optional field, with its default in the JSON Schema."""
    # Converting an iterator to JSON would use it up.
    if kind_of(default) == "iterator":
        return NotRequired[annotation]
    try:
        schema_extra = {"default": to_jsonable_python(default)}
    except PydanticSerializationError:
        return NotRequired[annotation]
    return NotRequired[Annotated[annotation, Field(json_schema_extra=schema_extra)]]


def _keeps_any(argument: Any, fields: Mapping[str, Any]) -> bool:
    """Return whether an argument kept any field of the object that it was read from."""
    if isinstance(argument, RootModel):
        return _keeps_any(argument.root, fields)
    if isinstance(argument, BaseModel):
        return not argument.model_fields_set.isdisjoint(fields)
    return isinstance(argument, Mapping) and bool(argument)


def as_named_fields(value: Any, schema: Mapping[str, Any] | None) -> Any:
    """Return an outside caller's value as an object of named fields, wrapping it if it is a bare value.

    A value can be bare only if one argument is enough (`bare_parameter_name`). For a parameter ``order`` whose type has
    the field ``id``, both ``7`` and ``{"id": 7}`` are wrapped as ``{"order": ...}``. An object is returned unchanged if
    it has the key ``order``, if it has none of the type's fields, or if the type itself has a field ``order``.

    Args:
        value: a JSON value; None for no input.
        schema: the JSON Schema of the workflow's input.
    """
    if value is None:
        return {}
    parameter = bare_parameter_name(schema)
    if schema is None or parameter is None:
        return value
    if isinstance(value, dict):
        declared_fields = properties_of(schema["properties"][parameter], schema)
        may_be_named = parameter in value or parameter in declared_fields
        if may_be_named or declared_fields.keys().isdisjoint(value):
            return value
    return {parameter: value}


def as_named_fields_by_shape(value: Any, schema: Mapping[str, Any] | None) -> Any:
    """Like `as_named_fields`, but also wrap an object that can only be the argument of a one-parameter workflow.

    This is for callers that cannot try both interpretations as `Parameters.read` does, because only a server has the
    types, or because a person has yet to complete the input.
    """
    parameter = bare_parameter_name(schema)
    declared_fields = bare_fields(schema)
    if isinstance(value, dict) and (other_keys := value.keys() - {parameter}):
        # A value like {"order": ..., "id": 7}, where the type has no field "order", is a named input with a stray key.
        if declared_fields and parameter in value and parameter not in declared_fields:
            return as_named_fields(value, schema)
        type_takes_other_keys = other_keys & declared_fields.keys() or other_bare_fields(schema) is not None
        if type_takes_other_keys:
            return {parameter: value}
    return as_named_fields(value, schema)


def bare_fields(schema: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the fields that the type of a workflow's only parameter declares, in any member of a union."""
    return {
        name: field_schema
        for variant in _bare_variants(schema)
        for name, field_schema in variant.get("properties", {}).items()
    }


def other_bare_fields(schema: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Return the schema of undeclared fields if the only parameter's type keeps them, as a dict does; else None."""
    return next(iter(child_branches(_bare_variants(schema), None, schema or {})), None)


def _bare_variants(schema: Mapping[str, Any] | None) -> list[Mapping[str, Any]]:
    """Return the schema of each union member of the only parameter's type; empty unless there is just one."""
    parameter_schemas = list((schema or {}).get("properties", {}).values())
    return expand_branches(parameter_schemas, schema or {}) if len(parameter_schemas) == 1 else []


def bare_parameter_name(schema: Mapping[str, Any] | None) -> str | None:
    """Return the parameter that a bare value would fill: the only required one, or the first if none is required.

    Returns None if several parameters are required, or if there are no parameters.
    """
    if schema is None:
        return None
    if required := schema.get("required"):
        return str(required[0]) if len(required) == 1 else None
    names = list(schema.get("properties", ()))
    return str(names[0]) if names else None
