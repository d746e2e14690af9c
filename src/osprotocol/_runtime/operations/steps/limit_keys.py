"""The key under which a call of a step counts against its limit."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any

from osprotocol._runtime.calls.describe import CallArguments
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._values.identity.sets import with_sorted_sets
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.limit import Limit


def key_for(call: StepCall, limit: Limit) -> str | None:
    """Return the key of a call.

    Raises:
        WorkflowDefinitionError: the key function has raised, or its result would differ for equal arguments.
    """
    if limit.key_of is None:
        return limit.key
    args, kwargs = _arguments_for(limit.key_of, call.definition.function, call.original_arguments)
    try:
        key = limit.key_of(*args, **kwargs)
        return _text_of(key)
    except Exception as error:  # the user's code may raise anything
        problem = (
            f"the key of its limit failed with {summary_of(error)}; it gets the step's arguments, and returns a str"
        )
        raise WorkflowDefinitionError(f"step {call.name!r}", problem) from error


def _arguments_for(key_of: Callable[..., Any], function: Callable[..., Any], given: CallArguments) -> CallArguments:
    """Return the arguments by position and with their defaults, unless the key function takes them only otherwise."""
    args, kwargs = given
    try:
        bound = inspect.signature(function).bind(*args, **kwargs)
        signature = inspect.signature(key_of)
    except (TypeError, ValueError):
        return given  # one of them has no signature, or the call will fail by itself
    by_position = bound.args, bound.kwargs
    bound.apply_defaults()
    spellings = (bound.args, bound.kwargs), by_position, given, ((), dict(bound.arguments))
    return next((spelling for spelling in spellings if _accepts(signature, spelling)), given)


def _accepts(signature: inspect.Signature, arguments: CallArguments) -> bool:
    args, kwargs = arguments
    try:
        signature.bind(*args, **kwargs)
    except TypeError:
        return False
    return True


def _text_of(key: Any) -> str:
    """Return a key as the text by which all processes know it. Only its digest is stored."""
    if hasattr(key, "get_secret_value"):
        key = key.get_secret_value()  # or else all secrets would be the same asterisks
    if isinstance(key, tuple):
        return repr(tuple(map(_text_of, key)))
    if inspect.iscoroutine(key):
        key.close()
        raise TypeError("the function must not be async")
    prints_as_address = str(key) == object.__repr__(key)
    if prints_as_address:
        raise TypeError(f"no two objects of the class {type(key).__name__} would share a limit")
    return str(key if type(key) in (str, int) else with_sorted_sets(key))
