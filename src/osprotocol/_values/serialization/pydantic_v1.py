"""Recognizes `pydantic.v1` models and dataclasses, so that users get an error that says what to do.

pydantic 2 can neither validate nor write these classes, and its own errors do not name the cause. This module never
imports `pydantic.v1`: if the user has such a class, that package is already loaded.

A *core schema* is pydantic 2's description of a type, a tree of dicts called *nodes*. `compiled_type.py` passes nodes
to `v1_class_of`, and replaces the validators of each one that it recognizes with `reject_v1_value`.
"""

import sys
from typing import Any, Final, NoReturn

from osprotocol._values.serialization.core_schemas import Node

_VALIDATING_MODULES: Final = ("pydantic.v1.main", "pydantic.v1.dataclasses")
"""The modules that define the validators of `pydantic.v1` models and dataclasses."""


def is_v1_model(cls: type) -> bool:
    """Return whether a class is a model of `pydantic.v1`."""
    base = getattr(sys.modules.get("pydantic.v1.main"), "BaseModel", None)
    return base is not None and issubclass(cls, base)


def v1_class_of(node: Node) -> type | None:
    """Return the model or dataclass of `pydantic.v1` that a node of a core schema validates, if any.

    pydantic 2 chains the old validators of such a class, and then calls them with an argument too many. A class to
    which the user has given a validator for pydantic 2 has no such node, and works.
    """
    if node.get("type") != "chain":
        return None
    first_step = node["steps"][0]
    validator = first_step["function"]["function"] if first_step["type"] == "function-plain" else None
    is_old_validator = getattr(validator, "__module__", None) in _VALIDATING_MODULES
    # The old validator is a method that is bound to the user's class.
    return getattr(validator, "__self__", None) if is_old_validator else None


def v1_problem(cls: type) -> str:
    """Return the message that says why a `pydantic.v1` class cannot be stored, and what to do."""
    if not is_v1_model(cls):
        return f"{cls.__name__} is a pydantic.v1 dataclass, which cannot be stored; use pydantic.dataclasses.dataclass"
    return (
        f"{cls.__name__} is a pydantic.v1 model, which cannot be stored; derive it from Pydantic 2's BaseModel, "
        f"or pass its .dict() as a dict and restore it with {cls.__name__}.parse_obj()"
    )


def reject_v1_value(cls: type, value: Any) -> NoReturn:
    """Reject any value for a `pydantic.v1` class, in place of its own validator, which would raise a `TypeError`."""
    raise ValueError(v1_problem(cls))
