"""Formats a call's arguments for people: in messages, in titles, and in the excerpt that a failure stores.

Nothing here affects a digest. But the results are stored and shown, so they must not reveal a secret or a field that
the user's serializer encrypts. `excerpt` shows how the functions combine:

1. `arguments_for_display` turns the arguments into JSON data, and masks the secrets that their classes declare.
2. `serialized_arguments` supplies the encrypted form of the arguments that have one.
3. `with_parameter_names` puts names in place of indexes, and masks the secrets that the annotations declare.

An argument's *slot* is its index or its keyword. A *part* is an argument or a field in one, and has a *path* that
begins with the slot, such as ``0.items[].price``. `arguments.py` finds the parts that differ from a record's.
"""

from collections.abc import Callable, Sequence
from inspect import Parameter
from itertools import islice
from math import isfinite
from typing import Any

from osprotocol._foundation import limits
from osprotocol._text.titles import Title
from osprotocol._values.identity.content import display_data
from osprotocol._values.inspection.annotations import Annotations, parameters_of
from osprotocol._values.inspection.kinds import LIVE_KINDS, kind_of
from osprotocol._values.inspection.traversal import classes_in
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK, is_declared_secret, mask_declared_secrets, redact
from osprotocol._values.schemas.reader import branches_at
from osprotocol._values.serialization.declared_secrets import mask_secrets, schema_with_secrets, secrets_of_type
from osprotocol._values.serialization.excerpts import is_hidden_by_serializers, serialized_form

_EXCERPT_LENGTHS = (512, 128, 32, 8, 0)
"""The lengths to which `excerpt` cuts long strings and containers, one after another, until the excerpt fits."""
_MIN_KEY_CHARACTERS = 64
"""The keys in an excerpt are never cut to fewer characters than this."""
_BY_KEYWORD = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)


def arguments_for_display(args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments as JSON data for display, by slot. Secret types and declared secrets are masked."""
    value_by_slot = {str(slot): value for slot, value in by_slot(args, kwargs).items()}
    return _without_secrets(value_by_slot, {slot: display_data(value) for slot, value in value_by_slot.items()})


def _without_secrets(value_by_slot: dict[str, Any], data: dict[str, Any]) -> dict[str, Any]:
    """Return `data`, the JSON form of `value_by_slot`, with the fields masked that their classes declare secret."""
    return mask_secrets(value_by_slot, data) if any(map(schema_with_secrets, classes_in(value_by_slot))) else data


def serialized_arguments(
    args: tuple[Any, ...], kwargs: dict[str, Any], function: Callable[..., Any] | None
) -> dict[str, Any]:
    """Return the arguments that the user's serializers change, as those serializers write them, by slot.

    A serializer may encrypt a field, so stored text must use this form instead of that of `arguments_for_display`.
    Secrets are masked in the same way.
    """
    data, value_by_slot = {}, by_slot(args, kwargs)
    for slot, value in value_by_slot.items():
        form = serialized_form(value, _declared_type(value, function, slot))
        # `serialized_form` returns the very same object if no serializer changes it.
        if form is not value:
            data[str(slot)] = display_data(form)
    return _without_secrets({str(slot): value for slot, value in value_by_slot.items()}, data)


def is_last_encrypted(function: Callable[..., Any], args: tuple[Any, ...]) -> bool:
    """Return whether the last positional argument of a call may have a part that its serializer encrypts."""
    return is_hidden_by_serializers(args[-1], _declared_type(args[-1], function, len(args) - 1))


def _declared_type(value: Any, function: Callable[..., Any] | None, slot: int | str) -> Any:
    """Return the annotation of the parameter that receives the argument in a slot; `Any` if it is unknown."""
    if function is None or kind_of(value) in LIVE_KINDS:
        return Any  # the type of a client or a session is not worth an import
    parameters = parameters_of(function)
    # The first candidate receives the argument. ``*args`` or ``**kwargs`` comes last, and takes what is left.
    if isinstance(slot, int):
        # The kinds before `VAR_POSITIONAL` are those that can be passed by position.
        candidates = [parameter for parameter in parameters if parameter.kind < Parameter.VAR_POSITIONAL][slot:]
        candidates += [parameter for parameter in parameters if parameter.kind is Parameter.VAR_POSITIONAL]
    else:
        candidates = [parameter for parameter in parameters if parameter.name == slot and parameter.kind in _BY_KEYWORD]
        candidates += [parameter for parameter in parameters if parameter.kind is Parameter.VAR_KEYWORD]
    try:
        return Annotations(function).resolve(candidates[0].name, "an argument") if candidates else Any
    # Resolving may import a module, which can raise anything. The step itself does not need the type.
    except Exception:  # noqa: BLE001
        return Any


def with_serialized(parts: dict[str, Any], forms: dict[str, Any]) -> dict[str, Any]:
    """Return the parts with their values taken from `forms`, the result of `serialized_arguments`, where it has them.

    A path is shortened to where the serialized form ends, because the keys of an encrypted dict are secret too. So
    ``card.number`` becomes ``card`` if the whole card is encrypted.
    """
    value_by_path: dict[str, Any] = {}
    for path, value in parts.items():
        reached, part = follow_path(path, forms)
        # An empty path means that `forms` lacks this argument.
        if reached:
            value_by_path[reached] = part
        else:
            value_by_path[path] = value
    return value_by_path


def follow_path(path: str, value: Any) -> tuple[str, Any]:
    """Follow a path into JSON data as far as possible, and return the path that was followed and the value there.

    The walk stops at the first list: ``0.items[].price`` returns ``0.items`` and all items.
    """
    reached = []
    for name in path.partition("[]")[0].split("."):
        if not isinstance(value, dict) or name not in value:
            break  # a key with a dot in it, or one that a serializer has replaced
        reached.append(name)
        value = value[name]
    return ".".join(reached), value


def by_slot(args: Sequence[Any], kwargs: dict[str, Any]) -> dict[Any, Any]:
    """Return the arguments by slot: an index for a positional argument, and otherwise the keyword."""
    return {**dict(enumerate(args)), **kwargs}


def _parameter_names(function: Callable[..., Any]) -> tuple[str, ...]:
    return tuple(parameter.name for parameter in parameters_of(function))


def with_parameter_names(function: Callable[..., Any], parts: dict[str, Any]) -> dict[str, Any]:
    """Return parts with parameter names in their paths, such as ``order.amount`` for ``0.amount``.

    Values that the parameters' annotations declare as secret are masked.
    """
    names, annotations = _parameter_names(function), Annotations(function)
    value_by_path = {}
    for path, value in parts.items():
        slot, *field_names = path.partition("[")[0].split(".")
        name = names[int(slot)] if slot.isdigit() and int(slot) < len(names) else slot
        # An annotation that cannot be resolved counts as `Any`. The schema is None if the type declares no secrets.
        annotation = annotations.resolvable(name).get(name, Any)
        schema = schema_with_secrets(annotation) if isinstance(annotation, type) else secrets_of_type(annotation)
        # A part is secret as a whole if its argument, or a field on the way to it, is declared secret. `branches_at`
        # returns the schemas that may apply at a path; a union has several.
        is_secret = schema and any(
            is_declared_secret(branches_at(schema, field_names[:depth])) for depth in range(len(field_names))
        )
        visible = MASK if is_secret else mask_declared_secrets(value, schema, branches_at(schema or {}, field_names))
        value_by_path[name + path[len(slot) :]] = visible
    return value_by_path


def call_title(title: Title, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> str:
    """Return the title of a call: the step's template, filled in with the arguments."""
    value_by_name = {**title.defaults, **dict(zip(_parameter_names(function), args, strict=False)), **kwargs}
    return title.of({name: display_data(value_by_name[name]) for name in title.names & value_by_name.keys()})


def excerpt(function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """Return a call's arguments for people to read, by parameter name.

    The arguments are in serialized form, have no secrets, and are shortened to fit in `limits.ARGUMENTS_BYTES` as JSON.
    If they cannot be made to fit, the result is ``{"…": "…"}``.
    """
    max_bytes = limits.ARGUMENTS_BYTES
    arguments = arguments_for_display(args, kwargs) | serialized_arguments(args, kwargs, function)
    value_by_name: dict[str, Any] = redact(_truncate(with_parameter_names(function, arguments), max_bytes), fully=True)
    # An argument that takes at most half of an equal share stays whole while the larger ones are cut.
    fair_share = max_bytes // (2 * len(value_by_name) or 1)
    for max_length in _EXCERPT_LENGTHS:
        if _json_size(value_by_name) <= max_bytes:
            return value_by_name
        value_by_name = {
            name: value if _json_size(value) <= fair_share else _truncate(value, max_length)
            for name, value in value_by_name.items()
        }
    return value_by_name if _json_size(value_by_name) <= max_bytes else _truncate(value_by_name, 0)


def _json_size(value: Any) -> int:
    return len(encode(value).encode())


def _truncate(value: Any, max_length: int) -> Any:
    """Return JSON data with each string, list and object cut to `max_length`, and ``…`` in place of the rest.

    The result can always be encoded: lone surrogates are replaced, and NaN and infinity become strings.
    """
    if isinstance(value, str):
        text = value if len(value) <= max_length else f"{value[:max_length]}…"
        return text.encode("utf-8", "replace").decode()
    if isinstance(value, list):
        elements = [_truncate(element, max_length) for element in value[:max_length]]
        return [*elements, "…"] if len(value) > max_length else elements
    if isinstance(value, dict):
        max_key_length = max(max_length, _MIN_KEY_CHARACTERS)
        shortened = {
            _truncate(name, max_key_length): _truncate(child, max_length)
            for name, child in islice(value.items(), max_length)
        }
        return shortened | ({"…": "…"} if len(value) > max_length else {})
    return str(value) if isinstance(value, float) and not isfinite(value) else value
