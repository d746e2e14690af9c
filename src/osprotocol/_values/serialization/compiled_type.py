"""Compiles a declared type into the pydantic validators and serializers that store its values.

pydantic's own JSON does not always bring a value back: it writes field names but reads aliases, it writes computed
fields that it then forbids, and it does not know arrays or attrs classes. Where a type has such parts, a copy of its
*core schema* is adapted and compiled; the user's classes are left as they are. The core schema is pydantic's internal
description of a type, a tree of dicts that are called *nodes* here. A *record* is a model, a dataclass or a TypedDict.

`Codec` (`codec.py`) gets a `CompiledType` from `compiled_type`, which caches it, and picks one of three validators:

    usual   for Python data, and for most stored JSON
    exact   for stored JSON that the usual one would misread, because of clashing aliases or a computing constructor
    lazy    for Python data that contains iterators

The last section converts the classes that pydantic does not know: `_converter` reads them, `to_json_data` writes them.
"""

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
from typing import Any, Final, Literal, NamedTuple, NotRequired, TypeAlias, TypedDict, cast

from pydantic_core import (
    CoreConfig,
    SchemaSerializer,
    SchemaValidator,
    ValidationError,
    core_schema,
    from_json,
    to_json,
)

from osprotocol._foundation.clock import unfrozen
from osprotocol._values.frames import arrays, scalars
from osprotocol._values.inspection.annotations import field_types_of, underlying_function
from osprotocol._values.inspection.kinds import fields_of, kind_of, set_field
from osprotocol._values.redaction import ALL_SECRET
from osprotocol._values.serialization.binary import with_binary_support
from osprotocol._values.serialization.core_schemas import (
    INNER_SCHEMA_KEYS,
    Node,
    UnsupportedTypeError,
    compile_lock,
    drain_if_lazy,
    field_paths,
    is_node,
    nodes_in,
    run_custom_init,
    schema_of,
    serialize_json_field,
    validate_iterable,
    wrap_node,
)
from osprotocol._values.serialization.declared_classes import CLASS_TAG, DeclaredClasses, with_tags
from osprotocol._values.serialization.json_schema import json_schema
from osprotocol._values.serialization.provenance import ORDER_LABEL, Provenance, layout_of
from osprotocol._values.serialization.pydantic_v1 import is_v1_model, reject_v1_value, v1_class_of, v1_problem
from osprotocol.documents import Document

Purpose: TypeAlias = Literal["usual", "exact", "lazy"]
"""Which validator a schema is adapted for: `CompiledType.usual_validator`, `CompiledType.exact_validator` or
`CompiledType.lazy_validator`."""

_SECRET_KEYWORDS: Final = re.compile("'writeOnly': True|'format': 'password'")
"""Finds the keywords that declare a secret in the `repr` of a schema."""
_COLLECTIONS: Final = ("list", "tuple", "set", "frozenset", "deque")
_SIMPLE_NODES: Final = frozenset(
    (
        *("int", "float", "str", "bool", "none", "date", "uuid", "literal", "list", "tuple", "dict", "nullable"),
        *("default", "typed-dict", "typed-dict-field"),
    )
)
"""The node types whose valid values have nothing that `==` overlooks, such as a time zone."""
_SIMPLE_IF_PLAIN_NODES: Final = _SIMPLE_NODES - {"default"} | {"any"}
"""The simple node types for *plain* input, which has only JSON's own values.

Under ``any`` such values stay plain, but a default may be anything.
"""
_RECORDS: Final = ("model", "dataclass", "typed-dict")
_UNCONDITIONAL_NODES: Final = (
    *_RECORDS,
    "model-fields",
    "dataclass-args",
    "model-field",
    "dataclass-field",
    "typed-dict-field",
)
"""The node types whose inner schemas apply to every value, unlike those of an optional value or a list."""
_CHECKED_KEYS: Final = [
    key for key in INNER_SCHEMA_KEYS if key not in ("python_schema", "strict_schema", "serialization", "definitions")
]
"""The keys of the inner schemas that read stored JSON. A definition is checked where it is referred to."""


class _NodeContext(NamedTuple):
    """What the enclosing nodes imply for a node, while `CompiledType._check` looks for unstorable parts.

    Attributes:
        is_in_every_value: every value of the type has this part. If the part is unstorable, so is the type.
        is_lenient: an enclosing class allows arbitrary types, or an enclosing validator may convert the value.
    """

    is_in_every_value: bool = True
    is_lenient: bool = False

    def inside(self, node: Node) -> _NodeContext:
        """Return the context for the inner schemas of `node`, given that this is the context of `node` itself."""
        node_type = str(node.get("type"))
        cls = node.get("cls")
        config = getattr(cls, "model_config", None) or getattr(cls, "__pydantic_config__", {})
        # A before, wrap or plain validator gets the raw input, and may build the instance from its JSON itself.
        may_convert = node_type.startswith("function-") and node_type != "function-after"
        allows_any_class = node_type != "typed-dict" and bool(config.get("arbitrary_types_allowed"))
        # A tuple with a ``variadic_item_index``, such as ``tuple[X, ...]``, may be empty.
        has_fixed_parts = (
            node_type in (*_UNCONDITIONAL_NODES, "definitions", "lax-or-strict", "tuple")
            and "variadic_item_index" not in node
        )
        writes_all_parts = has_fixed_parts and node.get("required", True) and _serializer_of(node) is None
        return _NodeContext(
            is_in_every_value=self.is_in_every_value and writes_all_parts,
            is_lenient=self.is_lenient or may_convert or allows_any_class,
        )


class CompiledType:
    """The validators and serializers of one type, and facts about the type that let `Codec` skip work.

    The constructor walks the schema twice, and each walk records the facts that it meets:

    1. `_check` visits the parts that read stored JSON, and looks for those that cannot be stored.
    2. `_adapt` visits every node and builds the adapted copy. It runs again for each validator that is compiled later,
       and then finds the same facts.

    A fact starts at the value for the simplest type, and a node can only move it the other way. A new fact about single
    nodes belongs in `_record_facts`.

    Attributes:
        schema: pydantic's own core schema, not adapted.
        json_schema: a cached function that returns the JSON Schema, which is shared and must not be changed.
        usual_validator: the validator for Python data and for most JSON. It accepts both aliases and field names.
        serializer: writes JSON. Pass it ``fallback=to_json_data``.

    Facts from `_check`:
        unstorable_reason: why no value can be stored, although the type can validate values; None if nothing prevents
            it.
        v1_class: a `pydantic.v1` class that every value would contain, so that no value is valid; usually None.
        has_optional_keys: whether the type contains a TypedDict with optional keys.

    Facts from `_record_facts`, during `_adapt`:
        is_simple: whether `==` is enough to show that a value came back the same. `_adapt_record` also clears it, for
            a record with extra fields.
        is_simple_if_plain: the same, for a value that had only JSON's own classes before validation.
        has_sets: whether the type contains a set.
        may_list_sets: whether it contains a sequence, which validation may fill from a set.
        has_serializers: whether a serializer function writes some part.
        has_user_serializers: whether any such function comes from neither pydantic nor this library. `_check_class`
            adds those in the fields of attrs classes.

    Facts that `_adapt` records where it handles their cause:
        has_classes: whether the type contains a model or a dataclass.
        has_iterables: whether it contains an `Iterable`, which only `lazy_validator` validates as pydantic does.
        has_own_json: whether a record's JSON is not simply that of its fields' values, as with a `Json[...]` field.
        excluded_fields: the fields that may be left out of JSON, as (class, name). The class of a TypedDict is `dict`.
        needs_exact: the reasons why `usual_validator` may misread what was written: ``names`` if a key of one field is
            also a key of another, and ``init`` if a constructor computes or skips fields. Empty if there are none.

    Raises:
        UnsupportedTypeError: values of the type cannot be stored.
    """

    def __init__(self, annotation: Any) -> None:
        self.unstorable_reason: str | None = None
        self.v1_class: type | None = None
        self.has_optional_keys = False

        self.is_simple = self.is_simple_if_plain = True
        self.has_sets = self.may_list_sets = False
        self.has_serializers = self.has_user_serializers = False

        self.has_iterables = self.has_own_json = False
        self.excluded_fields: set[tuple[type, str]] = set()
        self.needs_exact: set[Literal["names", "init"]] = set()
        self._classes: set[type] = set()
        """The models and dataclasses in the type."""

        # The adapter is pydantic's `TypeAdapter`; None if pydantic accepts the type only with arbitrary classes
        # allowed.
        self.schema, adapter = schema_of(annotation)
        self.json_schema = cache(partial(json_schema, self.schema))
        config = getattr(adapter, "_config", None) or {}
        self._config = cast(CoreConfig, {key: config[key] for key in config.keys() & CoreConfig.__annotations__.keys()})
        self._check(self.schema, _NodeContext(), seen=set())
        adapted = self._adapt(self.schema, "usual")
        self.has_classes = bool(self._classes)
        self._tagged_validator = cache(self._compile_tagged)
        # If nothing needed adapting, reuse what pydantic has already compiled.
        if adapted is self.schema and adapter is not None:
            self.usual_validator: Any = adapter.validator
            self.serializer: SchemaSerializer = adapter.serializer
        else:
            self.usual_validator = self._compile(SchemaValidator, adapted)
            self.serializer = self._compile(SchemaSerializer, adapted)

    @cached_property
    def exact_validator(self) -> SchemaValidator:
        """The validator for JSON that `usual_validator` would misread.

        It reads each field by the key that it was written with, and keeps the stored values of fields that `__init__`
        or `__post_init__` would compute again.
        """
        return cast(SchemaValidator, self._compile(SchemaValidator, self._adapt(self.schema, "exact")))

    @cached_property
    def exact_serializer(self) -> SchemaSerializer:
        """The serializer for `exact_validator`. It also writes the dataclass fields that pydantic ignores."""
        return cast(SchemaSerializer, self._compile(SchemaSerializer, self._adapt(self.schema, "exact")))

    @cached_property
    def lazy_validator(self) -> SchemaValidator:
        """The validator for Python data that contains iterators.

        It reads an iterator only where the type asks for a collection, and within the budget that the caller has put in
        the context variable `current_allowance`.
        """
        return cast(SchemaValidator, self._compile(SchemaValidator, self._adapt(self.schema, "lazy")))

    @cached_property
    def declared_classes(self) -> DeclaredClasses:
        """The index of the type's models and dataclasses."""
        return DeclaredClasses(self.schema)

    @cached_property
    def secrets_schema(self) -> dict[str, Any] | None:
        """The type's JSON Schema if it may declare a secret; otherwise None.

        If no JSON Schema can be generated, a type that may have a secret counts as secret as a whole.
        """
        try:
            schema = self.json_schema(with_extensions=True)
        # Generating the schema runs the type's own hooks, and a value can be stored without a schema.
        except Exception:  # noqa: BLE001
            return dict(ALL_SECRET) if _SECRET_KEYWORDS.search(repr(self.schema)) else None
        return schema if _SECRET_KEYWORDS.search(repr(schema)) else None

    def read_with_provenance(self, data: str | bytes, provenance: Provenance, *, is_exact: bool) -> tuple[Any, bool]:
        """Read JSON so that each union gets the class that was written, according to the provenance.

        The provenance has a *layout*, which says which class was where when the value was stored (`provenance.py`).
        pydantic's own choice is tried first. If its layout differs, each JSON object is tagged with the name of its
        class, and read by a validator that obeys the tags.

        Return the value, and whether the tags were needed to get it. `is_exact` selects `exact_validator` instead of
        `usual_validator`.
        """
        # This stays None if the JSON cannot be read without tags. Otherwise `value` holds pydantic's own choice.
        untagged_layout = None
        with suppress(ValidationError):
            value = (self.exact_validator if is_exact else self.usual_validator).validate_json(data)
            untagged_layout = layout_of(value)
            if untagged_layout == provenance.layout:
                return value, False
        tree = from_json(data)
        self.declared_classes.tag(tree, provenance)
        tagged_json = to_json(tree)
        # If no object could be tagged, for example because the classes were renamed, pydantic's choice stands.
        if CLASS_TAG.encode() not in tagged_json and untagged_layout is not None:
            return value, False
        tagged_value = self._tagged_validator("exact" if is_exact else "usual").validate_json(tagged_json)
        # If the tags lead to the same classes as pydantic's choice, they were not needed.
        return (value, False) if layout_of(tagged_value) == untagged_layout else (tagged_value, True)

    def is_rearranged(self, value: Any, data: bytes, provenance: Provenance) -> bool:
        """Return whether a serializer has moved a value's records, as by sorting, so that the provenance is wrong.

        The JSON is read with the classes that the provenance assigns by position, and compared with the value. If it
        cannot be read that way, it counts as rearranged.
        """
        # Searching the layout's `repr` saves walking it.
        if repr(ORDER_LABEL) not in repr(provenance.layout):
            return False  # No place in the value mixes classes, so the order does not matter.
        tree = from_json(data)
        self.declared_classes.tag(tree, provenance)
        with suppress(ValueError, TypeError):
            return bool(self._tagged_validator("usual").validate_json(to_json(tree)) != value)
        return True

    def _compile_tagged(self, purpose: Purpose) -> Any:
        """Compile the validator that obeys class tags (`declared_classes.py`). `_tagged_validator` caches it."""
        return self._compile(SchemaValidator, with_tags(self._adapt(self.schema, purpose)))

    def _compile(self, compiler: Any, schema: Node) -> Any:
        """Compile an adapted schema with `compiler`, which is `SchemaValidator` or `SchemaSerializer`."""
        # For a class that is marked complete, pydantic reuses the class's own validator or serializer, and would ignore
        # our changes to its schema. So the mark is removed while compiling.
        with compile_lock:
            complete_classes = [cls for cls in self._classes if vars(cls).get("__pydantic_complete__")]
            try:
                for cls in complete_classes:
                    type.__setattr__(cls, "__pydantic_complete__", False)
                return compiler(schema, self._config)
            finally:
                for cls in complete_classes:
                    type.__setattr__(cls, "__pydantic_complete__", True)

    # ------------------------------------------------------------ what cannot be stored

    def _check(self, node: Node, context: _NodeContext, seen: set[tuple[str, _NodeContext]]) -> None:
        """Inspect a schema, and set `unstorable_reason`, `v1_class` and `has_optional_keys` from its parts.

        `seen` holds the references that were already followed, so that recursive types end.
        """
        node_type = node.get("type")
        serializer = _serializer_of(node)
        # Only the field of a TypedDict has the key "required".
        self.has_optional_keys |= node.get("required") is False
        if node_type == "definition-ref" and (node["schema_ref"], context) not in seen:
            seen.add((node["schema_ref"], context))
            self._check(self._definition(node["schema_ref"]), context, seen)
        # pydantic's `SecretStr` and its relatives are recognized by the name of their serializer.
        elif getattr(serializer, "__name__", "").startswith("_serialize_secret"):
            if context.is_in_every_value:
                self.unstorable_reason = "it has a secret, and secrets are not stored"
        elif node_type in ("callable", "is-subclass"):
            if context.is_in_every_value and serializer is None:
                self.unstorable_reason = "a function or class has no JSON form"
        elif node_type == "is-instance":
            self._check_class(node, context)
        elif context.is_in_every_value and (v1_class := v1_class_of(node)):
            self.v1_class = v1_class
        else:
            inner_context = context.inside(node)
            for inner in nodes_in([node.get(key) for key in _CHECKED_KEYS]):
                self._check(inner, inner_context, seen)

    def _definition(self, ref: str) -> Node:
        """Return the node that a ``definition-ref`` refers to. The root of the schema lists all such nodes."""
        definitions: list[Node] = self.schema["definitions"]
        return next(node for node in definitions if node.get("ref") == ref)

    def _check_class(self, node: Node, context: _NodeContext) -> None:
        """Check a class that pydantic can only test with `isinstance`.

        A class without a JSON form is rejected. Where arbitrary types are allowed, it is tolerated instead, and becomes
        the `unstorable_reason` only if every value would contain it.
        """
        cls = node["cls"]
        if hasattr(cls, "__attrs_attrs__"):
            compiled_fields = _check_attrs(cls)
            self.has_user_serializers |= compiled_fields is not None and compiled_fields.has_user_serializers
            return
        # Our converter or the user's serializer gives the class a JSON form.
        if _converter(cls) is not None or _serializer_of(node) is not None:
            return
        obstacle = f"{getattr(cls, '__name__', cls)} has no JSON form"
        if not context.is_lenient:
            raise UnsupportedTypeError(obstacle)
        if context.is_in_every_value:
            self.unstorable_reason = obstacle

    # ------------------------------------------------------------------------- adapting

    def _adapt(self, part: Any, purpose: Purpose, owner: Node | None = None) -> Any:
        """Return an adapted copy of a node or a collection of nodes, or the same object if nothing needs to change.

        Inner nodes are adapted first. `owner` is the nearest enclosing record, whose configuration applies to its
        fields.
        """
        if isinstance(part, list | tuple):
            adapted_items = [self._adapt(item, purpose, owner) for item in part]
            is_unchanged = all(new is old for new, old in zip(adapted_items, part, strict=True))
            return part if is_unchanged else type(part)(adapted_items)
        if not isinstance(part, dict):
            return part
        if part.get("type") in _RECORDS:
            owner = part
            if part["type"] != "typed-dict":
                self._classes.add(part["cls"])
        # A dict that is not a node is a collection of nodes, such as the fields of a model by name.
        keys = [key for key in INNER_SCHEMA_KEYS if key in part] if is_node(part) else part
        changed_by_key = {key: new for key in keys if (new := self._adapt(part[key], purpose, owner)) is not part[key]}
        node = {**part, **changed_by_key} if changed_by_key else part
        if not is_node(part):
            return node
        return self._adapt_node(_rejecting_v1(node), purpose, owner or {})

    def _record_facts(self, node: Node) -> None:
        """Update the facts about the type that follow from one node alone."""
        node_type = node.get("type")
        has_untyped_items = node_type in ("list", "dict") and not node.keys() & {"items_schema", "values_schema"}
        self.is_simple &= node_type in _SIMPLE_NODES and not has_untyped_items and "extras_schema" not in node
        self.is_simple_if_plain &= node_type in _SIMPLE_IF_PLAIN_NODES and "extras_schema" not in node
        self.has_sets |= node_type in ("set", "frozenset")
        self.may_list_sets |= node_type in ("list", "tuple", "deque", "generator")
        self.has_serializers |= "function" in node.get("serialization", ())
        self.has_user_serializers |= _is_from_user(_serializer_of(node))

    def _adapt_node(self, node: Node, purpose: Purpose, owner: Node) -> Node:
        """Adapt one node whose inner nodes are already adapted."""
        self._record_facts(node)
        node_type = node.get("type")
        # A class that pydantic can only test with `isinstance`, such as an array, is built from its JSON by our code.
        if node_type == "is-instance" and (convert := _converter(node["cls"])) is not None:
            inherited: Node = {key: node[key] for key in ("ref", "serialization") if key in node}
            return {**core_schema.no_info_plain_validator_function(convert), **inherited}
        # pydantic reads a Json[...] field from a string but writes the parsed value, so write a string instead.
        if node_type == "json" and "serialization" not in node:
            self.has_own_json = True
            serializer = core_schema.wrap_serializer_function_ser_schema(
                serialize_json_field, schema=node.get("schema")
            )
            return {**node, "serialization": serializer}
        # An Iterable is stored as a list.
        if node_type == "generator":
            self.has_iterables = True
            list_node = {**node, "type": "list"}
            if purpose == "lazy":
                return wrap_node(list_node, partial(core_schema.no_info_wrap_validator_function, validate_iterable))
            return list_node
        # Read an iterator into a list within the budget, before pydantic reads it without a limit.
        if node_type in _COLLECTIONS and purpose == "lazy" and not node.get("strict"):
            return wrap_node(node, partial(core_schema.no_info_before_validator_function, drain_if_lazy))
        if node_type in ("model-fields", "dataclass-args", "typed-dict"):
            node = self._adapt_fields(node, purpose, owner)
        if node_type in _RECORDS:
            return self._adapt_record(node, purpose)
        return node

    def _adapt_fields(self, node: Node, purpose: Purpose, owner: Node) -> Node:
        """Adapt the fields of a record, so that each is read by any key that it may have been written with."""
        config = owner.get("config", {})
        declared = node["fields"]
        # A dataclass has a list of fields; other records have a dict.
        fields = declared if isinstance(declared, dict) else {field["name"]: field for field in declared}
        cls = dict if node["type"] == "typed-dict" else owner.get("cls", dict)
        adapted = {name: self._adapt_field(cls, name, field, purpose) for name, field in fields.items()}
        for name, paths in self._aliases(fields, config, purpose).items():
            adapted[name] = {**adapted[name], "validation_alias": paths}
        if any(adapted[name] is not field for name, field in fields.items()):
            node = {**node, "fields": adapted if isinstance(declared, dict) else list(adapted.values())}
        extra = node.get("extra_behavior") or config.get("extra_fields_behavior")
        # Do not write computed fields if reading would reject them, or keep them as extra fields.
        if node.get("computed_fields") and extra in ("forbid", "allow"):
            self.has_own_json = True
            node = {**node, "computed_fields": []}
        return node

    def _adapt_field(self, cls: type, name: str, field: Node, purpose: Purpose) -> Node:
        """Record whether pydantic skips a field when writing or reading.

        For `exact_validator`, also make a field with ``init=False`` readable.
        """
        if field.get("serialization_exclude") or field.get("serialization_exclude_if"):
            self.excluded_fields.add((cls, name))
        if field.get("init") is False:
            self.needs_exact.add("init")
            if purpose == "exact":
                return {**field, "init": True}
        return field

    def _aliases(self, fields: dict[str, Node], config: Node, purpose: Purpose) -> dict[str, list[list[Any]]]:
        """Return the JSON paths to read each field from, for the fields that have more than one.

        A field's preferred paths for this purpose come first. Its other paths follow, except those that another field
        prefers: if field ``a`` has the alias ``b`` and field ``b`` has the alias ``a``, neither may fall back on its
        name. Such a clash is recorded in `needs_exact`.
        """
        paths_by_name = {name: field_paths(name, field, config) for name, field in fields.items()}
        preferred_by_name = {
            name: paths.written if purpose == "exact" else paths.read for name, paths in paths_by_name.items()
        }
        aliases = {}
        for name, paths in paths_by_name.items():
            if len(paths.possible) == 1:
                continue
            preferred = preferred_by_name[name]
            # A path is a list such as ``["user", "name"]``, so its first element is a key of the record's JSON object.
            taken_keys = {path[0] for other in fields.keys() - {name} for path in preferred_by_name[other]}
            fallbacks = [path for path in paths.possible if path not in preferred]
            usable_fallbacks = [path for path in fallbacks if path[0] not in taken_keys]
            if usable_fallbacks != fallbacks:
                self.needs_exact.add("names")
            aliases[name] = preferred + usable_fallbacks
        return aliases

    def _adapt_record(self, node: Node, purpose: Purpose) -> Node:
        """Adapt the node of a record. For `exact_validator`, keep its constructor from changing the stored fields."""
        config = node.get("config", {})
        self.is_simple &= "allow" not in (node.get("extra_behavior"), config.get("extra_fields_behavior"))
        self.has_own_json |= config.get("ser_json_bytes", "utf8") != "utf8"
        # `_aliases` has listed the keys of each field as its aliases, so pydantic must read by those alone.
        if config.get("validate_by_alias") is False or (purpose == "exact" and config.get("validate_by_name")):
            node = {**node, "config": {**config, "validate_by_alias": True, "validate_by_name": False}}
        # For a model with its own `__init__`, the exact validator reads the fields first, and runs `__init__`
        # afterwards.
        if node.get("custom_init") and not node.get("root_model"):
            self.needs_exact.add("init")
            if purpose == "exact":
                after = partial(core_schema.no_info_after_validator_function, run_custom_init)
                return wrap_node({**node, "custom_init": False}, after)
        if node["type"] == "dataclass":
            if _ignored_fields(node):
                self.needs_exact.add("init")
            if purpose == "exact":
                return _keep_stored_fields(node)
        return node


def compiled_type(annotation: Any) -> CompiledType:
    """Return the compiled form of a type. It is cached, because every replay asks for the same types again."""
    try:
        # The repr is part of the key, because unions and literals compare equal even if their order differs.
        return _cached(annotation, repr(annotation))
    except TypeError:  # The annotation is not hashable.
        return CompiledType(annotation)


@lru_cache(maxsize=1_024, typed=True)
def _cached(annotation: Any, annotation_repr: str) -> CompiledType:
    return CompiledType(annotation)


def _rejecting_v1(node: Node) -> Node:
    """Replace the node of a `pydantic.v1` class by one that rejects every value with advice. Return others as is."""
    if (cls := v1_class_of(node)) is None:
        return node
    return {**node, "steps": [core_schema.no_info_plain_validator_function(partial(reject_v1_value, cls))]}


def _serializer_of(node: Node) -> Any:
    """Return a node's custom serializer function; None if it has none."""
    return node.get("serialization", {}).get("function")


def _is_from_user(serializer: Any) -> bool:
    """Return whether a serializer function comes from neither pydantic nor this library."""
    if serializer is None:
        return False
    library = str(getattr(underlying_function(serializer), "__module__", "")).partition(".")[0]
    return library not in ("pydantic", "osprotocol")


def _ignored_fields(node: Node) -> list[str]:
    """Return the dataclass fields that pydantic neither writes nor reads: those with ``init=False`` and no default."""
    fields_node = node["schema"]
    # Another node, such as a validator, wraps the list of fields.
    if fields_node["type"] != "dataclass-args":
        return []
    schema_fields = {field["name"] for field in fields_node["fields"]}
    return [field.name for field in dataclasses.fields(node["cls"]) if field.name not in schema_fields]


def _keep_stored_fields(node: Node) -> Node:
    """Return a dataclass node that stores all fields, and keeps their stored values although `__post_init__` runs.

    One validator saves the fields before the instance is created, and another sets them again afterwards. They share a
    thread-local, because several threads may use the compiled validator at once.
    """
    cls, fields_node, saved = node["cls"], node["schema"], threading.local()
    added = [field for name in _ignored_fields(node) if (field := _added_field(cls, name)) is not None]
    if added:
        fields_node = {**fields_node, "fields": [*fields_node["fields"], *added]}
        node = {**node, "fields": [*dict.fromkeys((*node["fields"], *(field["name"] for field in added)))]}

    def remember(arguments: Any) -> Any:
        # pydantic passes a pair: the dict of the fields, and the init-only arguments for `__post_init__`.
        saved.fields = {name: part for name, part in arguments[0].items() if part is not dataclasses.MISSING}
        return dict(saved.fields), *arguments[1:]

    def put_back(record: Any) -> Any:
        for name, part in vars(saved).pop("fields", {}).items():
            set_field(record, name, part)
        return record

    # The order of calls is: validate the fields, `remember`, create the instance and run `__post_init__`, `put_back`.
    inner = {**node, "schema": core_schema.no_info_after_validator_function(remember, fields_node)}
    return wrap_node(inner, partial(core_schema.no_info_after_validator_function, put_back))


def _added_field(cls: type, name: str) -> Any:
    """Return a schema for a dataclass field that pydantic ignores.

    Return None if the field's type cannot be stored; `__post_init__` then computes the field as usual. A field that is
    absent from the JSON is read as `dataclasses.MISSING`, which `_keep_stored_fields` drops.
    """
    try:
        compiled = CompiledType(field_types_of(cls)[name])
    except UnsupportedTypeError:
        return None
    write = partial(compiled.serializer.to_python, mode="json", fallback=to_json_data, warnings=False)
    schema = core_schema.no_info_plain_validator_function(
        lambda data: compiled.usual_validator.validate_json(to_json(data)),
        serialization=core_schema.plain_serializer_function_ser_schema(write),
    )
    return core_schema.dataclass_field(
        name, core_schema.with_default_schema(schema, default_factory=lambda: dataclasses.MISSING)
    )


# ---------------------------------------------------------- classes that pydantic does not know


def _converter(cls: Any) -> Callable[[Any], Any] | None:
    """Return the function that builds an instance of a class unknown to pydantic from JSON data; None if none does."""
    if not isinstance(cls, type):
        return None
    # With freezegun there are two classes, the real and the frozen one, and pydantic knows only one of them.
    if (real := unfrozen(cls)) in (unfrozen(date), unfrozen(datetime)):
        return SchemaValidator({"type": real.__name__}).validate_python
    if arrays.name_of(cls) is not None:
        return partial(_to_array, cls)
    if scalars.name_of(cls) is not None:
        return partial(scalars.convert, cls)
    return partial(_to_record, cls) if cls is SimpleNamespace or hasattr(cls, "__attrs_attrs__") else None


def _to_array(cls: type, value: Any) -> Any:
    """Return an array or frame of a class, decoding it first if it is given as a data URL."""
    array = arrays.from_data_url(value) if isinstance(value, str) else value
    if not isinstance(array, cls):
        raise ValueError(f"must be a {arrays.name_of(cls)}, not a {type(array).__name__}")
    return array


def _to_record(cls: Any, value: Any) -> Any:
    """Build a `SimpleNamespace` or an instance of an attrs class from a dict. An instance is returned unchanged.

    The attrs constructor is bypassed, so that converters do not run again on values that they have already converted.
    Defaults, validators and `__attrs_post_init__` still apply.
    """
    if isinstance(value, cls):
        return value
    if not isinstance(value, dict):
        raise ValueError(f"must be a {cls.__name__}")
    if cls is SimpleNamespace:
        return SimpleNamespace(**value)
    fields = _compiled_attrs(cls).usual_validator.validate_json(to_json(value, fallback=to_json_data))
    instance = object.__new__(cls)
    # attrs is an optional library, and is certainly loaded if one of its classes exists.
    attrs = sys.modules["attr"]
    for field in cls.__attrs_attrs__:
        part = fields.get(field.name, field.default)
        if isinstance(part, attrs.Factory):
            part = part.factory(instance) if part.takes_self else part.factory()
        if part is not attrs.NOTHING:
            set_field(instance, field.name, part)
    attrs.validate(instance)
    if hasattr(instance, "__attrs_post_init__"):
        instance.__attrs_post_init__()
        # The stored values win over what the hook has computed.
        for name, part in fields.items():
            set_field(instance, name, part)
    return instance


_attrs_in_progress: set[type] = set()
"""The attrs classes whose fields are being compiled, to end recursion. The lock `compile_lock` guards it."""


def _check_attrs(cls: type) -> CompiledType | None:
    """Compile the fields of an attrs class. Return None if that is under way, because the class contains itself."""
    with compile_lock:
        if cls in _attrs_in_progress:
            return None
        _attrs_in_progress.add(cls)
        try:
            return _compiled_attrs(cls)
        finally:
            _attrs_in_progress.remove(cls)


@lru_cache(maxsize=256)
def _compiled_attrs(cls: Any) -> CompiledType:
    """Return the compiled form of a TypedDict that has the fields of an attrs class."""
    hints = field_types_of(cls)
    no_default = sys.modules["attr"].NOTHING
    type_by_name = {}
    for field in cls.__attrs_attrs__:
        field_type = with_binary_support(hints.get(field.name, field.type or Any))
        is_required = field.init and field.default is no_default
        type_by_name[field.name] = field_type if is_required else NotRequired[field_type]
    return CompiledType(cast(Any, TypedDict)(cls.__name__, type_by_name))


def to_json_data(value: Any, unknown_classes: list[type] | None = None) -> Any:
    """Return the JSON data for a value that pydantic cannot write. Serializers take this as their ``fallback``.

    A class that is not known here either is appended to `unknown_classes`. The caller needs that to learn the cause,
    because pydantic passes on only the text of an error.

    Raises:
        ValueError: the value has no JSON form.
    """
    cls: Any = type(value)
    if scalars.name_of(cls) is not None:
        return scalars.to_data(value)
    if kind_of(value) == "array":
        return arrays.to_data_url(value)
    if hasattr(cls, "__attrs_attrs__"):
        return _compiled_attrs(cls).serializer.to_python(
            fields_of(value),
            mode="json",
            fallback=partial(to_json_data, unknown_classes=unknown_classes),
            warnings=False,
        )
    if isinstance(value, Document):
        return value.to_json()
    if cls is SimpleNamespace:
        return fields_of(value)
    if cls is deque:
        return list(value)
    if is_v1_model(cls):
        raise ValueError(v1_problem(cls))
    if unknown_classes is not None:
        unknown_classes.append(cls)
    raise ValueError(f"a {cls.__name__} value has no JSON form")
