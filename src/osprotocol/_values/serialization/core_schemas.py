"""Builds and inspects pydantic core schemas, and provides the functions that `CompiledType` inserts into them.

A *core schema* is pydantic's internal description of a type, from which it compiles validators and serializers. It is a
tree of dicts, called *nodes* here, such as ``{"type": "list", "items_schema": {"type": "int"}}``. A node may have a
``ref``, by which other nodes refer to it. A *path* says where a field is in a JSON object: ``["user", "name"]``.

The functions from `serialize_json_field` on are those that `compiled_type.py` inserts. pydantic calls them while it
validates or writes a value.
"""

import threading
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any, Final, NamedTuple, TypeAlias, cast

from pydantic import ConfigDict, TypeAdapter
from pydantic.errors import PydanticUndefinedAnnotation, PydanticUserError
from pydantic_core import SchemaError, to_json

from osprotocol._values.inspection.annotations import type_checking_names_in
from osprotocol._values.inspection.kinds import fields_of, kind_of, set_field
from osprotocol._values.iterators import Drained, IteratorBudget, is_lazy
from osprotocol._values.serialization.binary import with_binary_support
from osprotocol.errors import LimitExceededError

Node: TypeAlias = dict[str, Any]
"""One dict in a core schema."""

current_allowance: ContextVar[IteratorBudget] = ContextVar("osprotocol_allowance")
"""The budget for the iterators in the value that `CompiledType.lazy_validator` is validating.

`Codec._validate_lazy` sets it. The compiled validator is shared by all values, so it cannot hold the budget itself.
"""

INNER_SCHEMA_KEYS: Final = (
    *("schema", "items_schema", "keys_schema", "values_schema", "extras_schema", "arguments_schema", "return_schema"),
    *("lax_schema", "strict_schema", "json_schema", "python_schema", "steps", "definitions", "choices", "fields"),
    "serialization",
)
"""The keys under which a node holds other nodes."""
compile_lock = threading.RLock()
"""The lock to hold while pydantic's global state, or that of a user's class, is temporarily patched."""


class UnsupportedTypeError(Exception):
    """Values of a type cannot be stored. The message says which part of the type is the reason."""


def schema_of(annotation: Any) -> tuple[Node, TypeAdapter[Any] | None]:
    """Return the core schema of a type, and pydantic's own `TypeAdapter` for it.

    If pydantic rejects the type, it is tried again with arbitrary classes allowed, and the adapter is None.

    Raises:
        UnsupportedTypeError: the type uses an undefined name, or pydantic has no schema for it.
    """
    try:
        try:
            adapter = (
                annotation if isinstance(annotation, TypeAdapter) else TypeAdapter(with_binary_support(annotation))
            )
            # An annotation names something undefined. Supply the names that are imported under ``if TYPE_CHECKING``.
            if not adapter.pydantic_complete:
                adapter.rebuild(raise_errors=True, _types_namespace=type_checking_names_in(annotation))
            return cast(Node, adapter.core_schema), adapter
        except PydanticUserError:
            # TypeAdapter accepts no config for a dataclass itself, so wrap the type in a list, and unwrap its schema
            # below.
            with compile_lock:
                list_type: Any = list[with_binary_support(annotation)]  # type: ignore[misc]
                list_adapter: TypeAdapter[Any] = TypeAdapter(list_type, config=ConfigDict(arbitrary_types_allowed=True))
                list_adapter.rebuild(raise_errors=True, _types_namespace=type_checking_names_in(annotation))
            schema = cast(Node, list_adapter.core_schema)
    except (PydanticUndefinedAnnotation, NameError) as error:
        raise UnsupportedTypeError(f"the name {error.name!r} in it is not defined; import it in the module") from None
    except PydanticUserError, SchemaError, TypeError:
        raise UnsupportedTypeError("pydantic has no schema for it") from None
    # Unwrap the list. If the schema has shared definitions, the list is one level further down.
    if schema["type"] == "definitions":
        return {**schema, "schema": schema["schema"]["items_schema"]}, None
    return schema["items_schema"], None


def is_node(part: Any) -> bool:
    """Return whether part of a core schema is a single schema, field or parameter, and not a collection of them."""
    # A parameter's node has a "name" but no "type". In a dict of fields by name, either key would hold a dict, not a
    # string.
    return isinstance(part, dict) and isinstance(part.get("type", part.get("name")), str)


def is_plain_json(node: Node) -> bool:
    """Return whether a schema reads JSON only as scalars, lists, and dicts with string keys."""
    anything = {"type": "any"}
    match node["type"]:
        case "list":
            return is_plain_json(node.get("items_schema", anything))
        case "dict":
            has_text_keys = node.get("keys_schema", anything)["type"] in ("any", "str")
            return has_text_keys and is_plain_json(node.get("values_schema", anything))
        case "nullable":
            return is_plain_json(node["schema"])
        case "union":
            return all(is_node(choice) and is_plain_json(choice) for choice in node["choices"])
        case node_type:
            return node_type in ("any", "none", "bool", "int", "float", "str")


def nodes_in(part: Any) -> Iterator[Node]:
    """Yield a node itself, or the outermost nodes in a nested collection. Yield nothing for any other value."""
    if is_node(part):
        yield part
    elif isinstance(part, dict | list | tuple):
        for item in part.values() if isinstance(part, dict) else part:
            yield from nodes_in(item)


def alias_paths(alias: Any) -> list[list[Any]]:
    """Return a validation alias as a list of paths.

    pydantic spells an alias as a key, a path, or a list of paths: ``"a"``, ``["a"]`` and ``[["a"]]`` all become
    ``[["a"]]``.
    """
    if isinstance(alias, str):
        return [[alias]]
    return alias if isinstance(alias[0], list) else [alias]


class FieldPaths(NamedTuple):
    """The places in a JSON object where one field may be.

    Attributes:
        read: the paths that pydantic reads the field from.
        written: a list of the one path that pydantic writes the field to.
        possible: the field's name and every alias, without duplicates.
    """

    read: list[list[Any]]
    written: list[list[Any]]
    possible: list[list[Any]]


def field_paths(name: str, field: Node, config: Node) -> FieldPaths:
    """Return the JSON paths of a field. `config` is that of the model, dataclass or TypedDict which has the field."""
    aliases = alias_paths(field.get("validation_alias", name))
    read_paths = [[name]] if config.get("validate_by_alias") is False else aliases
    serialization_path = [field.get("serialization_alias", name)]
    all_paths = [*read_paths, [name], serialization_path, *aliases]
    return FieldPaths(
        read=read_paths,
        written=[serialization_path if config.get("serialize_by_alias") else [name]],
        possible=[path for index, path in enumerate(all_paths) if path not in all_paths[:index]],
    )


def wrap_node(node: Node, wrap: Callable[[Any], Any]) -> Node:
    """Return `wrap(node)`, with the node's ``ref`` moved to the wrapper so that references also go through it."""
    outer: Node = wrap({key: part for key, part in node.items() if key != "ref"})
    return outer | {"ref": node["ref"]} if "ref" in node else outer


def serialize_json_field(value: Any, write: Callable[[Any], Any]) -> str:
    """Serialize a `Json[...]` field as a JSON string, which is the form that its validator reads."""
    return to_json(write(value)).decode()


def drain_if_lazy(value: Any) -> Any:
    """Read a lazy iterable into a list, within the `current_allowance`. Return any other value unchanged.

    This is a validator that runs before that of a collection. pydantic keeps only the text of a validator's error, so
    an iterator's exception is also saved in the budget's `error`, for `Codec.drain` to raise.
    """
    try:
        return current_allowance.get().drain(value) if is_lazy(type(value)) else value
    except LimitExceededError:
        raise
    # The user's generator may raise anything.
    except Exception as error:  # noqa: BLE001
        current_allowance.get().error = error
        raise ValueError(f"reading it raised {type(error).__name__}: {error}") from None


def validate_iterable(value: Any, validate: Callable[[Any], list[Any]]) -> list[Any]:
    """Validate the value of an `Iterable` as a list, by calling pydantic's `validate` for that list.

    The items of an iterator are returned as a `Drained`, a list that is loaded as an iterator again.
    """
    # Strings, bytes and dicts are iterable, but pydantic does not accept them as lists.
    items = validate(list(value) if isinstance(value, str | bytes | dict) else drain_if_lazy(value))
    return Drained(items) if kind_of(value) == "iterator" else items


def run_custom_init(model: Any) -> Any:
    """Return a new instance of a validated model on which its custom `__init__` has run, as an ORM's rows require.

    The validated fields are set again afterwards, so that the constructor cannot change them. If the constructor
    rejects the fields as arguments, the model itself is returned.
    """
    fields, cls = fields_of(model), type(model)
    aliases = {name: field.alias for name, field in cls.model_fields.items() if field.alias}
    try:
        instance = cls(**{aliases.get(name, name): part for name, part in fields.items()})
    except TypeError, ValueError:
        return model  # The constructor takes other arguments. Whatever it would have set is reported as lost.
    for name, part in fields.items():
        set_field(instance, name, part)
    return instance
