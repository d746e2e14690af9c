"""The key of a limit in an agent. Its function gets the arguments of the tool or node, and not those of our step."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from inspect import Parameter
from types import MappingProxyType
from typing import Any, NamedTuple, get_origin

from pydantic import PydanticUserError, TypeAdapter, ValidationError
from pydantic_core import to_json

from osprotocol._values.inspection.annotations import Annotations, parameters_of

_NOTHING: Mapping[str, Any] = MappingProxyType({})
_POSITIONAL = Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD
_VARIADIC = Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD
_KEY_OF_INVALID_CALLS = "invalid arguments"


class UserCall(NamedTuple):
    """The call of a tool or a node, as its limit sees it.

    Attributes:
        name: the default name of the limit.
        function: the user's, if the framework shows it.
        args: the arguments by position.
        kwargs: the arguments by name.
        schema: the JSON Schema of `kwargs`, if they are still as the model wrote them.
        injected: what the framework adds, such as its context. A parameter asks for it by name or by type.
    """

    name: str
    function: Callable[..., Any] | None = None
    args: tuple[Any, ...] = ()
    kwargs: Mapping[str, Any] = _NOTHING
    schema: Mapping[str, Any] | None = None
    injected: Mapping[str, Any] = _NOTHING


def key_of_call(key_of: Callable[..., Any], call: UserCall) -> Any:
    """Return what a key function gives for a call."""
    arguments = _Arguments(call)
    try:
        return _call_with(key_of, arguments)
    except Exception:
        if arguments.are_valid:
            raise
        return _KEY_OF_INVALID_CALLS  # the tool will not run, and the framework lets the model correct its call


class _Arguments:
    """What the function of a call will get.

    Attributes:
        by_name: in the order of its parameters, with their defaults.
        injected_names: of those that come from the framework.
        are_valid: the model has left out nothing that is required, and all values fit their types.
    """

    def __init__(self, call: UserCall) -> None:
        self._call = call
        self._properties: Mapping[str, Any] = (call.schema or {}).get("properties", {})
        self.by_name: dict[str, Any] = {}
        self.injected_names: set[str] = set()
        self._required = (call.schema or {}).get("required", ())
        self.are_valid = True

        parameters = [] if call.function is None else _named(parameters_of(call.function))
        positional = (parameter.name for parameter in parameters if parameter.kind in _POSITIONAL)
        given = dict(zip(positional, call.args, strict=False)) | self._with_schema_defaults()
        if call.function is not None:
            types = Annotations(call.function).resolvable(*(parameter.name for parameter in parameters))
            for parameter in parameters:
                self._add(parameter, types.get(parameter.name, Any), given)
        self.by_name |= {name: value for name, value in given.items() if name not in self.by_name}
        self.are_valid &= all(name in self.by_name for name in self._required)  # a strict schema lists defaults too

    def _with_schema_defaults(self) -> dict[str, Any]:
        """Return the arguments by name, in the order of the schema, since a model writes them in any order."""
        kwargs = self._call.kwargs
        known: dict[str, Any] = {}
        for name, field in self._properties.items():
            if name in kwargs:
                known[name] = kwargs[name]
            elif isinstance(field, Mapping) and "default" in field:
                known[name] = field["default"]
            elif name not in self._required and self._call.function is None:
                known[name] = None
        return known | dict(kwargs)

    def _add(self, parameter: Parameter, annotation: Any, given: Mapping[str, Any]) -> None:
        name = parameter.name
        if name in given:
            self.by_name[name] = self._converted(given[name], annotation) if name in self._properties else given[name]
        elif name not in self._properties and (found := self._injected_for(name, annotation)):
            self.by_name[name] = found[0]
            self.injected_names.add(name)
        elif parameter.default is not parameter.empty:
            self.by_name[name] = parameter.default

    def _converted(self, value: Any, annotation: Any) -> Any:
        try:
            return TypeAdapter(annotation).validate_json(to_json(value))
        except ValidationError:
            self.are_valid = False
        except PydanticUserError:
            pass  # the tool has a schema of its own, which does without the annotation
        return value

    def _injected_for(self, name: str, annotation: Any) -> list[Any]:
        injected, wanted = self._call.injected, get_origin(annotation) or annotation
        if name in injected:
            return [injected[name]]
        return [value for value in injected.values() if wanted in type(value).__mro__]


def _named(parameters: list[Parameter]) -> list[Parameter]:
    return [parameter for parameter in parameters if parameter.kind not in _VARIADIC]


def _call_with(key_of: Callable[..., Any], arguments: _Arguments) -> Any:
    """Call a key function with the arguments that it names, or else with all of them by position."""
    parameters, by_name = parameters_of(key_of), arguments.by_name
    named, kinds = _named(parameters), {parameter.kind for parameter in parameters}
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
    others = dict(by_name)
    taken = [(parameter, others.pop(parameter.name, parameter.default)) for parameter in named]
    args = [value for parameter, value in taken if parameter.kind in _POSITIONAL]
    kwargs = {parameter.name: value for parameter, value in taken if parameter.kind not in _POSITIONAL}
    return key_of(*args, **kwargs, **(others if takes_others else {}))


def _is_without_parameters(function: Callable[..., Any]) -> bool:
    try:
        return not inspect.signature(function).parameters
    except (TypeError, ValueError):  # a built-in, such as `str`
        return False
