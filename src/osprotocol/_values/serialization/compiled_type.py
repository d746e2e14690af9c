"""How pydantic validates, writes and reads one type for storage.

pydantic's own JSON does not always bring a value back: it writes names and reads aliases, writes computed fields that
it then forbids, and knows no arrays. Where a type has such parts, a copy of its core schema is adapted and compiled.
The user's classes stay as they are.
"""

from __future__ import annotations

import dataclasses
import re
import sys
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from datetime import date, datetime
from functools import cache, cached_property, lru_cache, partial
from types import SimpleNamespace
from typing import Any, Final, Literal, NamedTuple, NotRequired, TypeAlias, cast, get_type_hints

from pydantic_core import (
    CoreConfig,
    SchemaSerializer,
    SchemaValidator,
    ValidationError,
    core_schema,
    from_json,
    to_json,
)
from typing_extensions import TypedDict

from osprotocol._foundation.clock import unfrozen
from osprotocol._values.frames import arrays, scalars
from osprotocol._values.inspection.annotations import code_of, names_in_fields
from osprotocol._values.inspection.kinds import fields_of, kind_of, set_field
from osprotocol._values.redaction import ALL_SECRET
from osprotocol._values.serialization.binary import with_any_bytes
from osprotocol._values.serialization.core_schemas import (
    INNER,
    Node,
    UnsupportedTypeError,
    as_text,
    compiling,
    drained,
    initialized,
    is_node,
    iterable,
    nodes_in,
    paths_for,
    schema_of,
    wrapped,
)
from osprotocol._values.serialization.json_schema import json_schema
from osprotocol._values.serialization.members import TAG, Members, with_tags
from osprotocol._values.serialization.provenance import ORDER, Provenance, layout_of
from osprotocol._values.serialization.pydantic_v1 import is_v1_model, reject_v1_value, v1_class_of, v1_problem
from osprotocol.documents import Document

Purpose: TypeAlias = Literal["usual", "exact", "lazy"]

_SECRET: Final = re.compile("'writeOnly': True|'format': 'password'")
_COLLECTIONS: Final = ("list", "tuple", "set", "frozenset", "deque")
_SIMPLE: Final = frozenset(
    (
        *("int", "float", "str", "bool", "none", "date", "uuid", "literal", "list", "tuple", "dict", "nullable"),
        *("default", "typed-dict", "typed-dict-field"),
    )
)
"""The nodes whose valid values have nothing that `==` does not compare."""
_SIMPLE_IF_PLAIN: Final = _SIMPLE - {"default"} | {"any"}
_RECORDS: Final = ("model", "dataclass", "typed-dict")
_ALWAYS: Final = (*_RECORDS, "model-fields", "dataclass-args", "model-field", "dataclass-field", "typed-dict-field")
"""The nodes whose inner schemas apply to every value."""
_CHECKED: Final = [
    key for key in INNER if key not in ("python_schema", "strict_schema", "serialization", "definitions")
]
"""The inner schemas that read stored JSON. Definitions are checked where they are referred to."""


class _Position(NamedTuple):
    """What the nodes around a node mean for it.

    Attributes:
        is_always: every value of the type has this part.
        is_lenient: arbitrary types are allowed here, or a validator may convert them.
    """

    is_always: bool = True
    is_lenient: bool = False

    def inside(self, node: Node) -> _Position:
        """The position of the inner schemas of a node that has this one."""
        kind = str(node.get("type"))
        cls = node.get("cls")
        config = getattr(cls, "model_config", None) or getattr(cls, "__pydantic_config__", {})
        may_convert = kind.startswith("function-") and kind != "function-after"
        allows_any_class = kind != "typed-dict" and bool(config.get("arbitrary_types_allowed"))
        has_fixed_parts = (
            kind in (*_ALWAYS, "definitions", "lax-or-strict", "tuple") and "variadic_item_index" not in node
        )
        writes_all_parts = has_fixed_parts and node.get("required", True) and _writer_of(node) is None
        return _Position(self.is_always and writes_all_parts, self.is_lenient or may_convert or allows_any_class)


class CompiledType:
    """The compiled forms of one type.

    Attributes:
        schema: pydantic's own core schema.
        json_schema: returns the JSON Schema, which is shared and must not be changed.
        usual: validates Python data, and reads JSON with aliases or names.
        serializer: writes JSON; pass it `fallback=to_data`.
        excluded: the fields that may be left out of JSON, as (class, name); the class of a TypedDict is `dict`.
        needs_exact: why `usual` may not read what was written: ``names`` that are aliases of other fields, or ``init``.
        obstacle: why no value can be stored, although the type can validate one; else None.
        v1_class: a class of `pydantic.v1` that every value would have, so that none is valid; else None.
        is_simple: whether a value that comes back equal is the same in every way.
        is_simple_if_plain: the same for a value that was given as JSON's own values; parts without a type stay those.
        has_classes: whether it has a model or a dataclass.
        has_iterables: whether it has an `Iterable`, which only `lazy` validates as pydantic does.
        has_optional_keys: whether it has a TypedDict that does not require all its keys.
        has_own_json: whether a field's JSON is not simply that of its value.
        has_serializers: whether a function writes a part.
        has_user_serializers: whether one of those functions is neither pydantic's nor ours.
        has_sets: whether it declares a set.
        may_list_sets: whether it declares a sequence, for which a set may be given.

    Raises:
        UnsupportedTypeError: its values cannot be stored.
    """

    def __init__(self, annotation: Any) -> None:
        self.excluded: set[tuple[type, str]] = set()
        self.needs_exact: set[str] = set()
        self.has_iterables = self.has_own_json = self.has_serializers = self.has_user_serializers = False
        self.has_sets = self.may_list_sets = self.has_optional_keys = False
        self.is_simple = self.is_simple_if_plain = True
        self.obstacle: str | None = None
        self.v1_class: type | None = None
        self._classes: set[type] = set()
        self.schema, adapter = schema_of(annotation)
        self.json_schema = cache(partial(json_schema, self.schema))
        config = getattr(adapter, "_config", None) or {}
        self._config = cast(CoreConfig, {key: config[key] for key in config.keys() & CoreConfig.__annotations__.keys()})
        self._check(self.schema, _Position(), seen=set())
        adapted = self._adapted(self.schema, "usual", None)
        self.has_classes, self._tagged = bool(self._classes), cache(self._compile_tagged)
        if adapted is self.schema and adapter is not None:
            self.usual: Any = adapter.validator
            self.serializer: SchemaSerializer = adapter.serializer
        else:
            self.usual = self._compile(SchemaValidator, adapted)
            self.serializer = self._compile(SchemaSerializer, adapted)

    @cached_property
    def exact(self) -> SchemaValidator:
        """Reads JSON that we wrote: each field by the key that it wrote, and as it was before `__init__`."""
        return cast(SchemaValidator, self._compile(SchemaValidator, self._adapted(self.schema, "exact", None)))

    @cached_property
    def exact_serializer(self) -> SchemaSerializer:
        """Also writes the fields of dataclasses that pydantic ignores, for `exact`."""
        return cast(SchemaSerializer, self._compile(SchemaSerializer, self._adapted(self.schema, "exact", None)))

    @cached_property
    def lazy(self) -> SchemaValidator:
        """Validates Python data that has iterators. It reads them within `allowance`, and only for a collection."""
        return cast(SchemaValidator, self._compile(SchemaValidator, self._adapted(self.schema, "lazy", None)))

    @cached_property
    def members(self) -> Members:
        """Its models and dataclasses."""
        return Members(self.schema)

    @cached_property
    def secrets(self) -> dict[str, Any] | None:
        """Its JSON Schema, if that may declare a secret."""
        try:
            schema = self.json_schema(with_names=True)
        except Exception:  # noqa: BLE001 - it runs the type's own hooks, and a value needs no schema to be stored
            return dict(ALL_SECRET) if _SECRET.search(repr(self.schema)) else None
        return schema if _SECRET.search(repr(schema)) else None

    def read(self, data: str | bytes, written: Provenance, *, is_exact: bool) -> tuple[Any, bool]:
        """Read JSON, each member of a union as the class that was written. Also returns whether that took tags."""
        guessed = None
        with suppress(ValidationError):
            value = (self.exact if is_exact else self.usual).validate_json(data)
            if (guessed := layout_of(value)) == written.layout:
                return value, False
        tree = from_json(data)
        self.members.tag(tree, written)
        if TAG.encode() not in (tagged := to_json(tree)) and guessed is not None:
            return value, False
        named = self._tagged("exact" if is_exact else "usual").validate_json(tagged)
        return (value, False) if layout_of(named) == guessed else (named, True)

    def is_rearranged(self, value: Any, data: bytes, written: Provenance) -> bool:
        """Whether a serializer has moved the records of a value, as by sorting them, so that its layout is wrong."""
        if repr(ORDER) not in repr(written.layout):
            return False  # each column has one class, so no order matters
        self.members.tag(tree := from_json(data), written)
        with suppress(ValueError, TypeError):
            return bool(self._tagged("usual").validate_json(to_json(tree)) != value)
        return True

    def _compile_tagged(self, purpose: Purpose) -> Any:
        return self._compile(SchemaValidator, with_tags(self._adapted(self.schema, purpose, None)))

    def _compile(self, kind: Any, schema: Node) -> Any:
        # pydantic takes the compiled forms of a complete class and ignores its part of the schema.
        with compiling:
            complete = [cls for cls in self._classes if vars(cls).get("__pydantic_complete__")]
            try:
                for cls in complete:
                    type.__setattr__(cls, "__pydantic_complete__", False)
                return kind(schema, self._config)
            finally:
                for cls in complete:
                    type.__setattr__(cls, "__pydantic_complete__", True)

    # ------------------------------------------------------------ what cannot be stored

    def _check(self, node: Node, position: _Position, seen: set[tuple[str, _Position]]) -> None:
        """Find the `obstacle` in a schema. `seen` has the references that were followed already."""
        kind = node.get("type")
        writer = _writer_of(node)
        self.has_optional_keys |= node.get("required") is False
        if kind == "definition-ref" and (node["schema_ref"], position) not in seen:
            seen.add((node["schema_ref"], position))
            self._check(self._definition(node["schema_ref"]), position, seen)
        elif getattr(writer, "__name__", "").startswith("_serialize_secret"):
            if position.is_always:
                self.obstacle = "it has a secret, and secrets are not stored"
        elif kind in ("callable", "is-subclass"):
            if position.is_always and writer is None:
                self.obstacle = "a function or class has no JSON form"
        elif kind == "is-instance":
            self._check_class(node, position)
        elif position.is_always and (v1_class := v1_class_of(node)):
            self.v1_class = v1_class
        else:
            inside = position.inside(node)
            for inner in nodes_in([node.get(key) for key in _CHECKED]):
                self._check(inner, inside, seen)

    def _definition(self, ref: str) -> Node:
        return next(node for node in self.schema["definitions"] if node.get("ref") == ref)

    def _check_class(self, node: Node, position: _Position) -> None:
        """Reject a class that has no JSON form. Where arbitrary types are allowed, an optional field may have one."""
        cls = node["cls"]
        if hasattr(cls, "__attrs_attrs__"):
            fields = _check_attrs(cls)
            self.has_user_serializers |= fields is not None and fields.has_user_serializers
            return
        if _converter(cls) is not None or _writer_of(node) is not None:
            return
        obstacle = f"{getattr(cls, '__name__', cls)} has no JSON form"
        if not position.is_lenient:
            raise UnsupportedTypeError(obstacle)
        if position.is_always:
            self.obstacle = obstacle

    # ------------------------------------------------------------------------- adapting

    def _adapted(self, part: Any, purpose: Purpose, owner: Node | None) -> Any:
        """A node or a collection of nodes, adapted; the same object if nothing in it needs that."""
        if isinstance(part, list | tuple):
            made = [self._adapted(one, purpose, owner) for one in part]
            return part if all(new is old for new, old in zip(made, part, strict=True)) else type(part)(made)
        if not isinstance(part, dict):
            return part
        if part.get("type") in _RECORDS:
            owner = part
            self._classes |= {part["cls"]} if part["type"] != "typed-dict" else set()
        keys = [key for key in INNER if key in part] if is_node(part) else part
        inner = {key: new for key in keys if (new := self._adapted(part[key], purpose, owner)) is not part[key]}
        node = {**part, **inner} if inner else part
        if not is_node(part):
            return node
        return self._node(_rejecting_v1(node), purpose, owner or {})

    def _node(self, node: Node, purpose: Purpose, owner: Node) -> Node:
        kind = node.get("type")
        is_open = kind in ("list", "dict") and not node.keys() & {"items_schema", "values_schema"}
        self.is_simple &= kind in _SIMPLE and not is_open and "extras_schema" not in node
        self.is_simple_if_plain &= kind in _SIMPLE_IF_PLAIN and "extras_schema" not in node
        self.has_sets |= kind in ("set", "frozenset")
        self.may_list_sets |= kind in ("list", "tuple", "deque", "generator")
        self.has_serializers |= "function" in node.get("serialization", ())
        self.has_user_serializers |= _is_from_user(_writer_of(node))
        if kind == "is-instance" and (convert := _converter(node["cls"])) is not None:
            kept: Node = {key: node[key] for key in ("ref", "serialization") if key in node}
            return {**core_schema.no_info_plain_validator_function(convert), **kept}
        if kind == "json" and "serialization" not in node:
            self.has_own_json = True
            writer = core_schema.wrap_serializer_function_ser_schema(as_text, schema=node.get("schema"))
            return {**node, "serialization": writer}
        if kind == "generator":
            items, self.has_iterables = {**node, "type": "list"}, True
            return (
                wrapped(items, partial(core_schema.no_info_wrap_validator_function, iterable))
                if purpose == "lazy"
                else items
            )
        if kind in _COLLECTIONS and purpose == "lazy" and not node.get("strict"):
            return wrapped(node, partial(core_schema.no_info_before_validator_function, drained))
        if kind in ("model-fields", "dataclass-args", "typed-dict"):
            node = self._fields(node, purpose, owner)
        if kind in _RECORDS:
            return self._record(node, purpose)
        return node

    def _fields(self, node: Node, purpose: Purpose, owner: Node) -> Node:
        """The fields of a record, each read by every key that it may have."""
        config = owner.get("config", {})
        given = node["fields"]
        fields = given if isinstance(given, dict) else {field["name"]: field for field in given}
        cls = dict if node["type"] == "typed-dict" else owner.get("cls", dict)
        made = {name: self._field(cls, name, field, purpose) for name, field in fields.items()}
        for name, paths in self._aliases(fields, config, purpose).items():
            made[name] = {**made[name], "validation_alias": paths}
        if any(made[name] is not field for name, field in fields.items()):
            node = {**node, "fields": made if isinstance(given, dict) else list(made.values())}
        extra = node.get("extra_behavior") or config.get("extra_fields_behavior")
        if node.get("computed_fields") and extra in ("forbid", "allow"):  # they would be rejected, or become extras
            self.has_own_json = True
            node = {**node, "computed_fields": []}
        return node

    def _field(self, cls: type, name: str, field: Node, purpose: Purpose) -> Node:
        """Note whether pydantic skips a field when it writes or reads. `exact` reads it all the same."""
        if field.get("serialization_exclude") or field.get("serialization_exclude_if"):
            self.excluded.add((cls, name))
        if field.get("init") is False:
            self.needs_exact.add("init")
            if purpose == "exact":
                return {**field, "init": True}
        return field

    def _aliases(self, fields: dict[str, Node], config: Node, purpose: Purpose) -> dict[str, list[list[Any]]]:
        """The paths that read each field with several: its preferred ones, then those that no other field prefers."""
        paths_by_name = {name: paths_for(name, field, config) for name, field in fields.items()}
        preferred = "exact" if purpose == "exact" else "usual"
        aliases = {}
        for name, paths in paths_by_name.items():
            if len(paths["all"]) == 1:
                continue
            taken = {path[0] for other in fields.keys() - {name} for path in paths_by_name[other][preferred]}
            further = [path for path in paths["all"] if path not in paths[preferred]]
            free = [path for path in further if path[0] not in taken]
            if free != further:
                self.needs_exact.add("names")
            aliases[name] = paths[preferred] + free
        return aliases

    def _record(self, node: Node, purpose: Purpose) -> Node:
        config = node.get("config", {})
        self.is_simple &= "allow" not in (node.get("extra_behavior"), config.get("extra_fields_behavior"))
        self.has_own_json |= config.get("ser_json_bytes", "utf8") != "utf8"
        if config.get("validate_by_alias") is False or (purpose == "exact" and config.get("validate_by_name")):
            node = {**node, "config": {**config, "validate_by_alias": True, "validate_by_name": False}}
        if node.get("custom_init") and not node.get("root_model"):
            self.needs_exact.add("init")
            if purpose == "exact":
                after = partial(core_schema.no_info_after_validator_function, initialized)
                return wrapped({**node, "custom_init": False}, after)
        if node["type"] == "dataclass":
            if _ignored_fields(node):
                self.needs_exact.add("init")
            if purpose == "exact":
                return _keeping_fields(node)
        return node


def compiled_type(annotation: Any) -> CompiledType:
    """The compiled forms of a type, made once: a replay names each type again."""
    try:
        return _cached(annotation, repr(annotation))  # equal unions and literals can differ in their order
    except TypeError:  # it has no hash
        return CompiledType(annotation)


@lru_cache(maxsize=1_024, typed=True)
def _cached(annotation: Any, text: str) -> CompiledType:
    return CompiledType(annotation)


def _rejecting_v1(node: Node) -> Node:
    """Return a node; for a class of `pydantic.v1`, one that rejects each value and says what to do."""
    if (cls := v1_class_of(node)) is None:
        return node
    return {**node, "steps": [core_schema.no_info_plain_validator_function(partial(reject_v1_value, cls))]}


def _writer_of(node: Node) -> Any:
    """The function that serializes a node, if it has one."""
    return node.get("serialization", {}).get("function")


def _is_from_user(writer: Any) -> bool:
    if writer is None:
        return False
    library = str(getattr(code_of(writer), "__module__", "")).partition(".")[0]
    return library not in ("pydantic", "osprotocol")


def _ignored_fields(node: Node) -> list[str]:
    """Those of a dataclass that pydantic neither writes nor reads: they have ``init=False`` and no default."""
    args = node["schema"]
    known = {field["name"] for field in args["fields"]} if args["type"] == "dataclass-args" else None
    return [] if known is None else [field.name for field in dataclasses.fields(node["cls"]) if field.name not in known]


def _keeping_fields(node: Node) -> Node:
    """A dataclass with all its fields, which stay as they were stored although its `__post_init__` runs."""
    cls, args, read = node["cls"], node["schema"], threading.local()
    added = [field for name in _ignored_fields(node) if (field := _added_field(cls, name)) is not None]
    if added:
        args = {**args, "fields": [*args["fields"], *added]}
        node = {**node, "fields": [*dict.fromkeys((*node["fields"], *(field["name"] for field in added)))]}

    def remember(arguments: Any) -> Any:
        read.fields = {name: part for name, part in arguments[0].items() if part is not dataclasses.MISSING}
        return dict(read.fields), *arguments[1:]

    def put_back(record: Any) -> Any:
        for name, part in vars(read).pop("fields", {}).items():
            set_field(record, name, part)
        return record

    inner = {**node, "schema": core_schema.no_info_after_validator_function(remember, args)}
    return wrapped(inner, partial(core_schema.no_info_after_validator_function, put_back))


def _added_field(cls: type, name: str) -> Any:
    """The schema of a field that pydantic ignores; None if its type cannot be stored, so that it stays derived."""
    try:
        compiled = CompiledType(
            get_type_hints(cls, localns={**names_in_fields(cls), cls.__name__: cls}, include_extras=True)[name]
        )
    except (NameError, UnsupportedTypeError):
        return None
    write = partial(compiled.serializer.to_python, mode="json", fallback=to_data, warnings=False)
    schema = core_schema.no_info_plain_validator_function(
        lambda data: compiled.usual.validate_json(to_json(data)),
        serialization=core_schema.plain_serializer_function_ser_schema(write),
    )
    return core_schema.dataclass_field(
        name, core_schema.with_default_schema(schema, default_factory=lambda: dataclasses.MISSING)
    )


# ---------------------------------------------------------- classes that pydantic does not know


def _converter(cls: Any) -> Callable[[Any], Any] | None:
    """What makes an instance of a class that pydantic does not know from its JSON data; None if nothing does."""
    if not isinstance(cls, type):
        return None
    if (real := unfrozen(cls)) in (unfrozen(date), unfrozen(datetime)):  # pydantic knows the real or the frozen one
        return SchemaValidator({"type": real.__name__}).validate_python
    if arrays.name_of(cls) is not None:
        return partial(_array, cls)
    if scalars.name_of(cls) is not None:
        return partial(scalars.convert, cls)
    return partial(_record, cls) if cls is SimpleNamespace or hasattr(cls, "__attrs_attrs__") else None


def _array(cls: type, value: Any) -> Any:
    made = arrays.from_text(value) if isinstance(value, str) else value
    if not isinstance(made, cls):
        raise ValueError(f"must be a {arrays.name_of(cls)}, not a {type(made).__name__}")
    return made


def _record(cls: Any, value: Any) -> Any:
    """A namespace or an instance of an attrs class. Converters do not run again on what they have converted."""
    if isinstance(value, cls):
        return value
    if not isinstance(value, dict):
        raise ValueError(f"must be a {cls.__name__}")
    if cls is SimpleNamespace:
        return SimpleNamespace(**value)
    fields, made = _compiled_attrs(cls).usual.validate_json(to_json(value, fallback=to_data)), object.__new__(cls)
    attrs = sys.modules["attr"]
    for field in cls.__attrs_attrs__:
        part = fields.get(field.name, field.default)
        if isinstance(part, attrs.Factory):
            part = part.factory(made) if part.takes_self else part.factory()
        if part is not attrs.NOTHING:
            set_field(made, field.name, part)
    attrs.validate(made)
    if hasattr(made, "__attrs_post_init__"):
        made.__attrs_post_init__()
        for name, part in fields.items():
            set_field(made, name, part)
    return made


_checking: set[type] = set()


def _check_attrs(cls: type) -> CompiledType | None:
    """Compile the fields of an attrs class; None while they are being compiled, because it contains itself."""
    with compiling:
        if cls in _checking:
            return None
        _checking.add(cls)
        try:
            return _compiled_attrs(cls)
        finally:
            _checking.remove(cls)


@lru_cache(maxsize=256)
def _compiled_attrs(cls: Any) -> CompiledType:
    """Those of the fields of an attrs class, as a dict."""
    try:
        hints = get_type_hints(cls, localns={**names_in_fields(cls), cls.__name__: cls}, include_extras=True)
    except NameError as error:
        raise UnsupportedTypeError(f"the name {error.name!r} in {cls.__name__} is not defined") from None
    nothing, kinds = sys.modules["attr"].NOTHING, {}
    for field in cls.__attrs_attrs__:
        kind = with_any_bytes(hints.get(field.name, field.type or Any))
        kinds[field.name] = kind if field.init and field.default is nothing else NotRequired[kind]
    return CompiledType(cast(Any, TypedDict)(cls.__name__, kinds))


def to_data(value: Any, unknown: list[type] | None = None) -> Any:
    """JSON data of a value that pydantic does not know.

    A class that we do not know either is added to `unknown`, because pydantic passes on only the text of an error.

    Raises:
        ValueError: it has none.
    """
    cls: Any = type(value)
    if scalars.name_of(cls) is not None:
        return scalars.to_data(value)
    if kind_of(value) == "array":
        return arrays.to_text(value)
    if hasattr(cls, "__attrs_attrs__"):
        return _compiled_attrs(cls).serializer.to_python(
            fields_of(value), mode="json", fallback=partial(to_data, unknown=unknown), warnings=False
        )
    if isinstance(value, Document):
        return value.to_json()
    if cls is SimpleNamespace:
        return fields_of(value)
    if cls is deque:
        return list(value)
    if is_v1_model(cls):
        raise ValueError(v1_problem(cls))
    if unknown is not None:
        unknown.append(cls)
    raise ValueError(f"a {cls.__name__} value has no JSON form")
