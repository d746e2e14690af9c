"""Computes the key of a `Limit` for an agent's tool or node.

In ``Limit(key=lambda customer: customer)``, the user expects the key function to get the tool's arguments. But the step
that an adapter makes has other arguments, and it waits for the limit before the framework has parsed the model's JSON.
So this module works out what the tool will get, with defaults, conversions and injected values, and passes that to the
key function. `_limits.py` calls `key_of_call`. `_BoundArguments` computes the tool's arguments, and
`_call_key_function` picks those that the key function takes.
"""

import inspect
from collections.abc import Callable, Mapping
from inspect import Parameter
from typing import Any, NamedTuple, get_origin

from pydantic import PydanticUserError, TypeAdapter, ValidationError
from pydantic_core import to_json

from osprotocol._values.inspection.annotations import Annotations, parameters_of

_NOTHING: Mapping[str, Any] = frozendict()
_POSITIONAL = Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD
_VARIADIC = Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD
_KEY_OF_INVALID_CALLS = "invalid arguments"
"""The key that is shared by all calls whose invalid arguments make the key function raise."""


class UserCall(NamedTuple):
    """The call of a user's tool or node, as far as its limit needs to know it.

    Attributes:
        name: the default name of the limit.
        function: the user's function; None if the framework does not expose it.
        args: the positional arguments.
        kwargs: the keyword arguments.
        schema: the JSON Schema of `kwargs` if they are still as the model wrote them, or else None.
        injected: the values that the framework can pass in, such as its context. A parameter selects one by name or
            type.
    """

    name: str
    function: Callable[..., Any] | None = None
    args: tuple[Any, ...] = ()
    kwargs: Mapping[str, Any] = _NOTHING
    schema: Mapping[str, Any] | None = None
    injected: Mapping[str, Any] = _NOTHING


def key_of_call(key_of: Callable[..., Any], call: UserCall) -> Any:
    """Call the key function `key_of` with the arguments of a call, and return the key.

    An error of the key function is raised, unless the call's arguments are invalid; see `_KEY_OF_INVALID_CALLS`.
    """
    arguments = _BoundArguments(call)
    try:
        return _call_key_function(key_of, arguments)
    except Exception:
        if arguments.are_valid:
            raise
        # The tool will not run. The step must still start, so that the framework can let the model correct its call.
        return _KEY_OF_INVALID_CALLS


class _BoundArguments:
    """The arguments that the user's function will receive for a call.

    Attributes:
        by_name: the values, including defaults, in the order of the function's parameters.
        injected_names: the names of the values that come from the framework.
        are_valid: whether no required argument is missing and all values fit their types.
        _properties: the JSON Schema of each argument that the model writes, by name. Only these are converted.
    """

    def __init__(self, call: UserCall) -> None:
        self._call = call
        self._properties: Mapping[str, Any] = (call.schema or {}).get("properties", {})
        self.by_name: dict[str, Any] = {}
        self.injected_names: set[str] = set()
        self._required = (call.schema or {}).get("required", ())
        self.are_valid = True

        parameters = [] if call.function is None else _named_parameters(parameters_of(call.function))
        positional = (parameter.name for parameter in parameters if parameter.kind in _POSITIONAL)
        passed_by_name = dict(zip(positional, call.args, strict=False)) | self._with_schema_defaults()
        if call.function is not None:
            # An annotation that cannot be resolved is left out, and counts as `Any`.
            types = Annotations(call.function).resolvable(*(parameter.name for parameter in parameters))
            for parameter in parameters:
                self._add(parameter, types.get(parameter.name, Any), passed_by_name)
        # Add the arguments that no named parameter takes. Without a function, that is all of them.
        self.by_name |= {name: value for name, value in passed_by_name.items() if name not in self.by_name}
        # Check this after adding the defaults, because a strict schema also requires the parameters that have one.
        self.are_valid &= all(name in self.by_name for name in self._required)

    def _with_schema_defaults(self) -> dict[str, Any]:
        """Return the keyword arguments and the schema's defaults in schema order, since a model's order varies."""
        kwargs = self._call.kwargs
        value_by_name: dict[str, Any] = {}
        for name, field in self._properties.items():
            if name in kwargs:
                value_by_name[name] = kwargs[name]
            elif isinstance(field, Mapping) and "default" in field:
                value_by_name[name] = field["default"]
            # Without a function, there is no signature to take the default of an optional argument from.
            elif name not in self._required and self._call.function is None:
                value_by_name[name] = None
        return value_by_name | dict(kwargs)

    def _add(self, parameter: Parameter, annotation: Any, passed_by_name: Mapping[str, Any]) -> None:
        """Add a parameter's value: the passed one, or else an injected one, or else its default, if there is any."""
        name = parameter.name
        if name in passed_by_name:
            self.by_name[name] = (
                self._converted(passed_by_name[name], annotation) if name in self._properties else passed_by_name[name]
            )
        elif name not in self._properties and (injected_values := self._injected_for(name, annotation)):
            self.by_name[name] = injected_values[0]
            self.injected_names.add(name)
        elif parameter.default is not parameter.empty:
            self.by_name[name] = parameter.default

    def _converted(self, value: Any, annotation: Any) -> Any:
        """Convert a model's JSON value to the annotated type. If that fails, return the value unchanged."""
        try:
            return TypeAdapter(annotation).validate_json(to_json(value))
        except ValidationError:
            self.are_valid = False
        except PydanticUserError:
            pass  # Pydantic does not support this annotation, so the tool must have a schema of its own.
        return value

    def _injected_for(self, name: str, annotation: Any) -> list[Any]:
        """Return the injected values that match a parameter by name, or else by type. The list may be empty."""
        injected, wanted_type = self._call.injected, get_origin(annotation) or annotation
        if name in injected:
            return [injected[name]]
        return [value for value in injected.values() if wanted_type in type(value).__mro__]


def _named_parameters(parameters: list[Parameter]) -> list[Parameter]:
    """Return the parameters other than ``*args`` and ``**kwargs``."""
    return [parameter for parameter in parameters if parameter.kind not in _VARIADIC]


def _call_key_function(key_of: Callable[..., Any], arguments: _BoundArguments) -> Any:
    """Call a key function with the arguments that its signature asks for.

    For a tool ``pay(ctx, customer, amount)`` whose ``ctx`` is injected:

    - ``lambda customer: ...`` uses only the tool's names, so it gets those arguments.
    - ``lambda: ...`` gets nothing.
    - ``lambda c, a: ...`` gets the arguments by position, without the injected one.
    - ``lambda x, c, a: ...`` and ``lambda *args: ...`` have room for all arguments, so they also get ``ctx``.
    """
    parameters, by_name = parameters_of(key_of), arguments.by_name
    named, kinds = _named_parameters(parameters), {parameter.kind for parameter in parameters}
    knows_names = all(parameter.name in by_name or parameter.default is not parameter.empty for parameter in named)
    is_only_variadic = not named and Parameter.VAR_POSITIONAL in kinds
    if parameters and knows_names and not is_only_variadic:
        return _call_by_name(key_of, named, by_name, takes_others=Parameter.VAR_KEYWORD in kinds)
    if _is_without_parameters(key_of):
        return key_of()
    takes_injected = Parameter.VAR_POSITIONAL in kinds or len(named) >= len(by_name)
    return key_of(*(value for name, value in by_name.items() if takes_injected or name not in arguments.injected_names))


def _call_by_name(
    key_of: Callable[..., Any], named: list[Parameter], by_name: Mapping[str, Any], *, takes_others: bool
) -> Any:
    """Call a key function with the values that its parameters name, and with all others if it has ``**kwargs``."""
    others = dict(by_name)
    taken = [(parameter, others.pop(parameter.name, parameter.default)) for parameter in named]
    args = [value for parameter, value in taken if parameter.kind in _POSITIONAL]
    kwargs = {parameter.name: value for parameter, value in taken if parameter.kind not in _POSITIONAL}
    return key_of(*args, **kwargs, **(others if takes_others else {}))


def _is_without_parameters(function: Callable[..., Any]) -> bool:
    """Return whether a function is known to take no arguments."""
    try:
        return not inspect.signature(function).parameters
    except TypeError, ValueError:  # Some built-ins, such as `str`, have no signature.
        return False
