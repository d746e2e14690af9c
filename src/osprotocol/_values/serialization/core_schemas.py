"""pydantic's core schemas: how one is made, its parts, and the validator functions that adapt it."""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final, TypeAlias, cast

from pydantic import ConfigDict, TypeAdapter
from pydantic.errors import PydanticUndefinedAnnotation, PydanticUserError
from pydantic_core import SchemaError, to_json

from osprotocol._values.inspection.annotations import names_in_fields
from osprotocol._values.inspection.kinds import fields_of, kind_of, set_field
from osprotocol._values.iterators import Allowance, Drained, is_lazy
from osprotocol._values.serialization.binary import with_any_bytes
from osprotocol.errors import LimitExceededError

Node: TypeAlias = dict[str, Any]
"""A part of a core schema."""

allowance: ContextVar[Allowance] = ContextVar("osprotocol_allowance")
"""For the value that `CompiledType.lazy` is validating."""

INNER: Final = (
    *("schema", "items_schema", "keys_schema", "values_schema", "extras_schema", "arguments_schema", "return_schema"),
    *("lax_schema", "strict_schema", "json_schema", "python_schema", "steps", "definitions", "choices", "fields"),
    "serialization",
)
compiling = threading.RLock()
"""Held while a switch of pydantic is turned."""


class UnsupportedTypeError(Exception):
    """Values of a type cannot be stored. The text says which part of it is the reason."""


def schema_of(annotation: Any) -> tuple[Node, TypeAdapter[Any] | None]:
    """The core schema of a type, and pydantic's own adapter if it can make one."""
    try:
        try:
            adapter = annotation if isinstance(annotation, TypeAdapter) else TypeAdapter(with_any_bytes(annotation))
            if not adapter.pydantic_complete:
                adapter.rebuild(raise_errors=True, _types_namespace=names_in_fields(annotation))
            return cast(Node, adapter.core_schema), adapter
        except PydanticUserError:
            # In a list, because a dataclass takes a configuration only from what holds it.
            with _typing_typed_dicts():
                listed: Any = list[with_any_bytes(annotation)]  # type: ignore[misc]
                holder: TypeAdapter[Any] = TypeAdapter(listed, config=ConfigDict(arbitrary_types_allowed=True))
                holder.rebuild(raise_errors=True, _types_namespace=names_in_fields(annotation))
            schema = cast(Node, holder.core_schema)
    except (PydanticUndefinedAnnotation, NameError) as error:
        raise UnsupportedTypeError(f"the name {error.name!r} in it is not defined; import it in the module") from None
    except (PydanticUserError, SchemaError, TypeError):
        raise UnsupportedTypeError("pydantic has no schema for it") from None
    if schema["type"] == "definitions":
        return {**schema, "schema": schema["schema"]["items_schema"]}, None
    return schema["items_schema"], None


@contextmanager
def _typing_typed_dicts() -> Iterator[None]:
    """On Python 3.11, pydantic rejects `typing.TypedDict`, because it cannot see the configuration of its bases."""
    module: Any = sys.modules.get("pydantic._internal._generate_schema")
    with compiling:
        if getattr(module, "_SUPPORTS_TYPEDDICT", True):
            yield
            return
        module._SUPPORTS_TYPEDDICT = True
        try:
            yield
        finally:
            module._SUPPORTS_TYPEDDICT = False


def is_node(part: Any) -> bool:
    """Whether a part of a core schema is a schema, a field or a parameter, and not a collection of them."""
    return isinstance(part, dict) and isinstance(part.get("type", part.get("name")), str)


def is_plain_json(node: Node) -> bool:
    """Whether a schema reads JSON only as scalars, lists, and dicts with text keys."""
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
        case kind:
            return kind in ("any", "none", "bool", "int", "float", "str")


def nodes_in(part: Any) -> Iterator[Node]:
    """A node, or those in a collection."""
    if is_node(part):
        yield part
    elif isinstance(part, dict | list | tuple):
        for one in part.values() if isinstance(part, dict) else part:
            yield from nodes_in(one)


def paths_of(alias: Any) -> list[list[Any]]:
    """The paths in JSON that a validation alias of a core schema stands for."""
    return [[alias]] if isinstance(alias, str) else alias if isinstance(alias[0], list) else [alias]


def paths_for(name: str, field: Node, config: Node) -> dict[str, list[list[Any]]]:
    """Paths in JSON of a field: those that pydantic reads (``usual``), the one that it writes (``exact``), and all."""
    aliases = paths_of(field.get("validation_alias", name))
    usual = [[name]] if config.get("validate_by_alias") is False else aliases
    shown = [field.get("serialization_alias", name)]
    every = [*usual, [name], shown, *aliases]
    return {
        "usual": usual,
        "exact": [shown if config.get("serialize_by_alias") else [name]],
        "all": [path for at, path in enumerate(every) if path not in every[:at]],
    }


def wrapped(node: Node, wrap: Callable[[Any], Any]) -> Node:
    """A node inside a validator function, which takes over its reference."""
    outer: Node = wrap({key: part for key, part in node.items() if key != "ref"})
    return outer | {"ref": node["ref"]} if "ref" in node else outer


def as_text(value: Any, write: Callable[[Any], Any]) -> str:
    """A `Json[...]` field as the text that it is read from."""
    return to_json(write(value)).decode()


def drained(value: Any) -> Any:
    """The items of a lazy value that is given for a collection; any other value as it is."""
    try:
        return allowance.get().drain(value) if is_lazy(type(value)) else value
    except LimitExceededError:
        raise
    except Exception as error:  # noqa: BLE001 - a generator of the user's may raise anything
        allowance.get().error = error
        raise ValueError(f"reading it raised {type(error).__name__}: {error}") from None


def iterable(value: Any, validate: Callable[[Any], list[Any]]) -> list[Any]:
    """The items of what is given for an `Iterable`."""
    items = validate(list(value) if isinstance(value, str | bytes | dict) else drained(value))
    return Drained(items) if kind_of(value) == "iterator" else items


def initialized(model: Any) -> Any:
    """A model with validated fields, on which its own `__init__` has run, as the rows of an ORM need."""
    fields, cls = fields_of(model), type(model)
    aliases = {name: field.alias for name, field in cls.model_fields.items() if field.alias}
    try:
        made = cls(**{aliases.get(name, name): part for name, part in fields.items()})
    except (TypeError, ValueError):
        return model  # it takes other arguments; what it would have set is reported as lost
    for name, part in fields.items():
        set_field(made, name, part)
    return made
