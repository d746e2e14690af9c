"""Computes the key under which a call of a step counts against its limit.

A limit with a key applies to each value of the key separately, for example to each customer. The key is either a
constant (`Limit.key`), or the result of a function of the user's that receives the step's arguments (`Limit.key_of`).
All workers must get the same text for the same key, because `limit.py` derives from it the queue in which the call
waits.
"""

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
    """Return the limit's key for a call, as text; None if the limit has no key.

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


def _arguments_for(key_of: Callable[..., Any], function: Callable[..., Any], passed: CallArguments) -> CallArguments:
    """Return a step's arguments in the first form that the key function accepts.

    The forms are: by position with the step's defaults, by position without them, as they were passed, and all by
    keyword. So ``lambda user: user`` works for ``def send(user_id)``, even if the call is ``send(user_id=7)``. If no
    form fits, the arguments are returned as they were passed.
    """
    args, kwargs = passed
    try:
        bound = inspect.signature(function).bind(*args, **kwargs)
        key_signature = inspect.signature(key_of)
    except TypeError, ValueError:
        return passed  # one of the functions has no signature, or the step's call will fail anyway
    without_defaults = bound.args, bound.kwargs
    bound.apply_defaults()
    forms = (bound.args, bound.kwargs), without_defaults, passed, ((), dict(bound.arguments))
    return next((form for form in forms if _accepts(key_signature, form)), passed)


def _accepts(signature: inspect.Signature, arguments: CallArguments) -> bool:
    args, kwargs = arguments
    try:
        signature.bind(*args, **kwargs)
    except TypeError:
        return False
    return True


def _text_of(key: Any) -> str:
    """Return a key as text that is the same in all processes. Only the digest of this text is stored.

    Raises:
        TypeError: the key is a coroutine, or an object that prints as its address.
    """
    if hasattr(key, "get_secret_value"):
        key = key.get_secret_value()  # a pydantic secret; as text, all secrets would be the same asterisks
    if isinstance(key, tuple):
        return repr(tuple(map(_text_of, key)))
    if inspect.iscoroutine(key):
        key.close()
        raise TypeError("the function must not be async")
    prints_as_address = str(key) == object.__repr__(key)
    if prints_as_address:
        raise TypeError(f"no two objects of the class {type(key).__name__} would share a limit")
    # The order in which a set prints differs between processes, so sets are sorted.
    return str(key if type(key) in (str, int) else with_sorted_sets(key))
