"""`Parameters`: what a workflow takes besides its context. It is stored as a JSON object of named fields."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cached_property
from typing import Annotated, Any, NotRequired, TypeAlias, cast

from pydantic import BaseModel, ConfigDict, Field, RootModel
from pydantic_core import PydanticSerializationError, from_json, to_jsonable_python
from typing_extensions import TypedDict

from osprotocol._values.annex import Annexed, annex_of, notes_in, without_annex
from osprotocol._values.binary import with_any_bytes
from osprotocol._values.codec import EXACT, Codec, Report
from osprotocol._values.ignored import ignored_fields
from osprotocol._values.json import digest, encode
from osprotocol._values.kinds import kind_of
from osprotocol._values.losses import warn_of_losses
from osprotocol._values.redaction import branches
from osprotocol._values.roundtrip import Loss, is_same
from osprotocol.errors import InvalidValueError

_NAMED = "named:"
_UNKNOWN_FIELD = "Extra inputs are not permitted"

Arguments: TypeAlias = tuple[tuple[Any, ...], dict[str, Any]]
"""Of a call: by position, and by name."""


def digest_of_input(data: bytes) -> str:
    """What a run's row keeps of its input: a digest, which also says that the input is an object of named fields."""
    return f"{_NAMED}{digest(data)}"


class Parameters:
    """The parameters of one workflow.

    Args:
        owner: name of the workflow.
        types: annotation of each parameter, by its name, in order.
        defaults: of those that have one.
        positional: how many of the first can only be given by position.

    Attributes:
        what: how errors name the input.
        strict: whether every loss of a part of an argument is an error.
    """

    def __init__(self, owner: str, types: Mapping[str, Any], defaults: Mapping[str, Any], positional: int = 0) -> None:
        self.what = f"input of workflow {owner!r}"
        self._names = tuple(types)
        self._defaults = defaults
        self._is_remote = self.strict = False
        self._positional = self._names[:positional]
        # A renamed parameter must never turn into its default: unknown fields are refused.
        kinds = {name: with_any_bytes(kind) for name, kind in types.items()}
        kinds |= {name: _optional(kinds[name], default) for name, default in defaults.items()}
        fields: Any = cast(Any, TypedDict)(owner, kinds)
        fields.__pydantic_config__ = ConfigDict(
            extra="forbid", validate_by_name=True, validate_by_alias=True, arbitrary_types_allowed=True
        )
        self._codec: Codec[dict[str, Any]] = Codec(
            fields,
            self.what,
            is_exact=all(kind in EXACT for kind in types.values()),
            undeclared=[name for name, kind in types.items() if kind is Any],
        )

    @classmethod
    def of_schema(cls, owner: str, schema: Mapping[str, Any] | None) -> Parameters:
        """Those of a workflow that only a server has, which checks them and knows their defaults."""
        found = cls(owner, dict.fromkeys((schema or {}).get("properties", ()), Any), {})
        found.schema = None if schema is None else dict(schema)
        found._codec = Codec(dict[str, Any], found.what)
        found._is_remote = True
        return found

    @cached_property
    def schema(self) -> dict[str, Any] | None:
        """JSON Schema of the object of named fields; None if the workflow takes nothing."""
        if not self._names:
            return None
        return {name: value for name, value in self._codec.schema().items() if name != "title"}

    @cached_property
    def has_sets(self) -> bool:
        """Whether a set is declared somewhere in them."""
        return re.search(r"'type': '(frozen)?set'", repr(self._codec.prepare().schema)) is not None

    @cached_property
    def has_records(self) -> bool:
        """Whether a type with fields, which may ignore unknown ones, is declared somewhere in them."""
        found = re.findall(r"'type': '(?:model|dataclass|typed-dict)'", repr(self._codec.prepare().schema))
        return len(found) > 1  # the parameters themselves are one

    def ignored_fields(self, data: str | bytes, arguments: Arguments) -> dict[str, Any]:
        """By path, the values in a stored input that the `arguments` which were loaded from it do not have."""
        values = dict(zip(self._positional, arguments[0], strict=True)) | arguments[1]
        return ignored_fields(self._codec, data.encode() if isinstance(data, str) else data, values)

    def without_removed(self, data: str | bytes, error: InvalidValueError) -> tuple[str, dict[str, Any]] | None:
        """A stored input without the arguments that are no parameters any more, and those by their paths.

        None if that is not all that `error` says, or if a parameter has no argument: it may have been renamed.
        """
        stored = from_json(data)
        unknown = {path for path, message in error.problems if message == _UNKNOWN_FIELD}
        if not isinstance(stored, dict) or len(unknown) < len(error.problems):
            return None
        removed = {f"$.{name}": stored.pop(name) for name in list(stored) if f"$.{name}" in unknown}
        if len(removed) < len(unknown) or len(stored) < len(self._names):
            return None
        return encode(stored) + annex_of(data), removed

    def dump(self, args: tuple[Any, ...], kwargs: dict[str, Any], report: Report | None = None) -> bytes:
        """JSON of the arguments of a call, with the defaults of those that are left out.

        What is lost of them is told to `report`; without one, it is a Python warning or an error.

        Raises:
            InvalidValueError: they do not fit, or would lose an excluded field.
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
        """As `dump`, for a caller that learns only later whether the losses matter."""
        lost: list[Loss] = []
        return self.dump(args, kwargs, lambda what, losses: lost.extend(losses)), tuple(lost)

    def _warn(self, what: str, losses: list[Loss]) -> None:
        warn_of_losses(what, losses, is_input=True, strict=self.strict)

    def read(self, value: Any) -> Arguments:
        """The arguments of the call that a program or a person outside means by a JSON value.

        The reading of `named` comes first. If it fails for a workflow of one parameter, the value is that argument.

        Raises:
            InvalidValueError: it does not fit.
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
        """The arguments of a call, from a JSON object that has them by name.

        Raises:
            InvalidValueError: it does not fit.
        """
        return self._arguments(self._codec.load(encode(fields)))

    def _read_bare(self, value: dict[str, Any] | None) -> Arguments | None:
        """A value as the only argument; None if it looks like a mistake in a named argument instead.

        Raises:
            InvalidValueError: it has fields of the argument's type, and does not fit.
        """
        name, given = self._names[0], value or {}
        declared = bare_fields(self.schema)
        if declared and name not in declared and isinstance(given.get(name), dict) and self._takes_empty_object():
            return None
        try:
            values = self._codec.load(encode({name: value}))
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
        """JSON of the arguments that `read` gives. A value with an annex is what a client's `dump` wrote.

        Raises:
            InvalidValueError: the value does not fit.
        """
        value, annex = value if isinstance(value, Annexed) else (value, "")
        return self.dump(*(self.load(encode(value) + annex) if annex else self.read(value)))

    def load(self, data: str | bytes, digest: str = _NAMED) -> Arguments:
        """The arguments of the call, from what was stored with its `digest_of_input`.

        Raises:
            InvalidValueError: they do not fit the parameters any more.
        """
        if digest.startswith(_NAMED):
            return self._arguments(self._codec.load(data))
        return self._arguments(self._load_bare(data if isinstance(data, str) else data.decode()))

    def is_same(self, stored: str | bytes, digest: str, data: bytes, *, exactly: bool = False) -> bool:
        """Whether a stored input is equal to that of a new call, as today's types read both.

        With `exactly`, their annexes must say the same too. Earlier releases wrote none.

        Raises:
            InvalidValueError: the stored one does not fit them.
        """
        known = self.dump(*self.load(stored, digest), lambda what, losses: None)
        if known == data or (not exactly and not annex_of(stored) and without_annex(known) == without_annex(data)):
            return True
        if exactly and notes_in(known) != notes_in(data):
            return False
        return is_same(self._codec.load(known), self._codec.load(data))

    def _load_bare(self, data: str) -> dict[str, Any]:
        """Version 0.1 knew one parameter, and stored its value alone; null where there was none."""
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
    """The type of a field that may be left out, and says what it is then."""
    if kind_of(default) == "iterator":
        return NotRequired[kind]
    try:
        told = {"default": to_jsonable_python(default)}
    except PydanticSerializationError:
        return NotRequired[kind]
    return NotRequired[Annotated[kind, Field(json_schema_extra=told)]]


def _keeps_any(argument: Any, given: Mapping[str, Any]) -> bool:
    """Whether an argument kept a field of the object that it was read from."""
    if isinstance(argument, RootModel):
        return _keeps_any(argument.root, given)
    if isinstance(argument, BaseModel):
        return not argument.model_fields_set.isdisjoint(given)
    return isinstance(argument, Mapping) and bool(argument)


def named(value: Any, schema: Mapping[str, Any] | None) -> Any:
    """An input as an object of named fields. Where one argument is enough, its value alone will do.

    An object is that value only if it has fields of the argument's type, and that type has none of the argument's name.

    Args:
        value: as JSON has it; None for nothing.
        schema: of the workflow's input.
    """
    if value is None:
        return {}
    only = only_name(schema)
    if schema is None or only is None:
        return value
    if isinstance(value, dict):
        fields = fields_of(schema["properties"][only], schema)
        if only in value or only in fields or not fields.keys() & value.keys():
            return value
    return {only: value}


def named_by_shape(value: Any, schema: Mapping[str, Any] | None) -> Any:
    """Like `named`, and also names an object that can only be the argument of a workflow of one parameter.

    For callers that cannot validate the input: only a server has the types, or a person has yet to complete it.
    """
    only, declared = only_name(schema), bare_fields(schema)
    if isinstance(value, dict) and (others := value.keys() - {only}):
        is_misnamed = bool(declared) and only in value and only not in declared
        if not is_misnamed and (others & declared.keys() or other_bare_fields(schema) is not None):
            return {only: value}
    return named(value, schema)


def bare_fields(schema: Mapping[str, Any] | None) -> dict[str, Any]:
    """The fields that the type of a workflow's one parameter declares, in any member of a union."""
    return {name: kind for one in _bare_variants(schema) for name, kind in one.get("properties", {}).items()}


def other_bare_fields(schema: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """The JSON Schema of undeclared fields, if the type of a workflow's one parameter keeps them, as a dict does."""
    for one in _bare_variants(schema):
        is_any = one.keys() <= {"title", "description", "default"}
        is_mapping = one.get("type") == "object" and "properties" not in one
        others = one.get("additionalProperties", is_any or is_mapping)
        if others is not False:
            return others if isinstance(others, Mapping) else {}
    return None


def _bare_variants(schema: Mapping[str, Any] | None) -> list[Mapping[str, Any]]:
    kinds = list((schema or {}).get("properties", {}).values())
    return branches(kinds[0], schema or {}) if len(kinds) == 1 else []


def only_name(schema: Mapping[str, Any] | None) -> str | None:
    """The name of the argument that is enough: the only required one, or the first if none is."""
    names = (schema or {}).get("required") or tuple((schema or {}).get("properties", ()))[:1]
    return str(names[0]) if len(names) == 1 else None


def fields_of(kind: Any, schema: Mapping[str, Any]) -> Mapping[str, Any]:
    """The fields of a model, by its part of the JSON Schema; nothing for any other type."""
    variants = [one for one in kind.get("anyOf", ()) if one != {"type": "null"}]
    kind = variants[0] if len(variants) == 1 else kind
    kind = schema.get("$defs", {}).get(str(kind.get("$ref", "")).removeprefix("#/$defs/"), kind)
    fields: Mapping[str, Any] = kind.get("properties", {})
    return fields
