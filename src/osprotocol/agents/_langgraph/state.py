"""Prepares the inputs and results of LangGraph nodes for the journal.

LangGraph gives a random id to each message that has none, and later nodes may refer to a message by id. A replay would
produce other ids, so `with_input_ids` and `with_message_ids` assign them first, where they are recorded.

Nodes also often return objects that they were given, such as the whole conversation. `with_state_references` replaces
those with references so that they are not stored again, and `resolve_state_references` resolves the references.

A *key* is the name of a field of the graph's state. An *update* is what a node returns to change the state, and a key's
*reducer* is the function that merges the update in. `kind_of` calls an object with fields, such as a dataclass or a
pydantic model, a ``record``, and an immutable scalar an ``atom``.
"""

import copy
import re
from collections.abc import Callable
from dataclasses import replace
from functools import cache, partial
from itertools import count, repeat
from typing import Any

from langchain_core.messages import BaseMessage, convert_to_messages
from langgraph.graph import MessagesState, StateGraph
from langgraph.types import Command, Overwrite, Send

from osprotocol._foundation.ids import random_uuid
from osprotocol._runtime.adapters import digest_of_data
from osprotocol._values.inspection.columns import object_id
from osprotocol._values.inspection.kinds import LIVE_KINDS, fields_of, kind_of, set_field
from osprotocol.agents._hosted import remembered
from osprotocol.agents._internals import require_internal

_FROM_STATE = "$state"
"""The key of a stored reference: ``{"$state": [key]}`` for a value of the state, or ``[key, index]`` for a message."""
_MAX_DEPTH = 6
"""How deep `_map_nested` descends. This is enough to get from a list of commands to a message in a `Send`."""


def parts_of_state(state: Any) -> dict[str, Any]:
    """Return a node's input as a dict by state key. An input without fields is returned under the key ""."""
    if isinstance(state, dict):
        return {str(key): value for key, value in state.items()}
    return fields_of(state) if kind_of(state) == "record" else {"": state}


def message_keys(graph: Any) -> frozenset[str]:
    """Return the keys of a graph's state that hold messages, whose reducer assigns random ids.

    This is a guess: the reducer's name, or a name that its code uses, contains ``messages``, as in ``add_messages``. If
    a key is missed, its messages may get other ids on replay.
    """
    keys = set()
    for key, channel in graph.channels.items():
        # LangGraph's kinds of channels keep their reducer under different attributes.
        reducer = getattr(channel, "operator", None) or getattr(channel, "reducer", None)
        reducer = reducer.func if isinstance(reducer, partial) else reducer
        code = getattr(reducer, "__code__", None)
        used_names = (getattr(reducer, "__name__", ""), *getattr(code, "co_names", ()))
        if any("messages" in name for name in used_names):
            keys.add(key)
    return frozenset(keys)


require_internal(message_keys(StateGraph(MessagesState)), "langgraph", "the reducer of a channel")


def with_input_ids(graph_input: Any, keys: frozenset[str], location: str) -> Any:
    """Return a graph's input with ids on its messages that are the same in every pass. The input is not changed.

    Args:
        graph_input: the input of the graph.
        keys: the state keys that hold messages.
        location: distinguishes this input from others in the same `ctx.host`.
    """
    proposed_ids: list[str] = []

    def collect_id(id: str | None) -> str:
        proposed_ids.append(id or random_uuid())
        return proposed_ids[-1]

    # The first walk only collects an id for each message. The journal keeps those of the first pass, and the second
    # walk assigns them.
    _with_ids(graph_input, keys, collect_id, copies=True)
    # `remembered` records the ids, or returns those that an earlier pass has recorded.
    recorded_ids = iter(remembered("message-ids", location, lambda: proposed_ids) if proposed_ids else ())

    def assign(id: str | None) -> str:
        # After a deploy, the input may have more messages than were recorded.
        return next(recorded_ids, None) or id or random_uuid()

    return _with_ids(graph_input, keys, assign, copies=True)


def with_message_ids(update: Any, keys: frozenset[str]) -> Any:
    """Return a node's update in which the messages under `keys` have ids.

    Like LangGraph's reducer, this sets the id on the message object itself.
    """
    return _with_ids(update, keys, lambda id: id or random_uuid(), copies=False)


def assign_message_ids(state: Any, keys: frozenset[str]) -> None:
    """Assign ids to the messages that a node has added to its state in place."""
    value_by_key = parts_of_state(state)
    with_message_ids(state, frozenset(key for key in keys if not _all_have_ids(value_by_key.get(key))))


def _all_have_ids(messages: Any) -> bool:
    # This runs over the whole conversation after every node, and `map` is faster than a generator.
    return isinstance(messages, list) and all(map(getattr, messages, repeat("id"), repeat(None)))


def _with_ids(update: Any, keys: frozenset[str], id_for: Callable[[str | None], str], *, copies: bool) -> Any:
    """Return an update in which each message under `keys` has the id ``id_for(its current id)``.

    A message may be an object, a dict, a string or a ``(role, text)`` tuple; the last two are converted to objects.
    With `copies`, a message object is copied before its id changes.
    """

    def with_assigned_ids(value: Any) -> Any:
        """Assign ids in the value of one state key: a message, or a list of messages."""
        if isinstance(value, list):
            items = list(map(with_assigned_ids, value))
            return value if all(new is old for new, old in zip(items, value, strict=True)) else items
        if isinstance(value, Overwrite):
            return Overwrite(with_assigned_ids(value.value))
        if isinstance(value, dict) and "content" in value:
            return {**value, "id": id_for(value.get("id"))}
        is_role_and_text = isinstance(value, tuple) and value and isinstance(value[0], str)
        if isinstance(value, str) or is_role_and_text:
            (value,) = convert_to_messages([value])
        if isinstance(value, BaseMessage) and (id := id_for(value.id)) != value.id:
            value = value.model_copy() if copies else value
            value.id = id
        return value

    def in_update(value: Any) -> Any:
        """Find the state keys in any form of update: a dict, a dataclass or model, or commands."""
        if isinstance(value, Command):
            return replace(value, update=in_update(value.update))
        if isinstance(value, list) and any(isinstance(element, Command) for element in value):
            return list(map(in_update, value))
        if isinstance(value, dict):
            return {**value, **{key: with_assigned_ids(value[key]) for key in sorted(keys & value.keys())}}
        if kind_of(value) == "record" and (present_keys := sorted(keys & fields_of(value).keys())):
            value = copy.copy(value)
            for key in present_keys:
                set_field(value, key, with_assigned_ids(getattr(value, key)))
        return value

    return in_update(update) if keys else update


def with_state_references(result: Any, state: Any) -> Any:
    """Return a node's result with references in place of the values and messages of its input state."""
    value_by_key = parts_of_state(state)
    # Objects are recognized by identity. Atoms and tuples are left out, since Python shares them between unrelated
    # uses.
    key_by_object_id = {
        object_id(part): key
        for key, part in value_by_key.items()
        if kind_of(part) != "atom" and not isinstance(part, tuple)
    }

    @cache
    def indexes_in(key: str) -> dict[int, int]:
        """Return the index of each element of the list under a state key, by the element's identity."""
        return dict(zip(map(object_id, value_by_key[key]), count())) if isinstance(value_by_key[key], list) else {}

    def as_reference(value: Any) -> Any:
        if object_id(value) in key_by_object_id:
            return {_FROM_STATE: [key_by_object_id[object_id(value)]]}
        if not isinstance(value, BaseMessage):
            return value
        for key in reversed(value_by_key):
            if (index := indexes_in(key).get(object_id(value))) is not None:
                return {_FROM_STATE: [key, index]}
        return value

    return _map_nested(result, as_reference)


def resolve_state_references(result: Any, state: Any) -> Any:
    """Resolve the references that `with_state_references` has put into a result."""
    value_by_key = parts_of_state(state)

    def resolve(value: Any) -> Any:
        if not isinstance(value, dict) or value.keys() != {_FROM_STATE}:
            return value
        key, *indexes = value[_FROM_STATE]
        return value_by_key[key][indexes[0]] if indexes else value_by_key[key]

    return _map_nested(result, resolve)


def digest_of(value: Any, *, as_shown: bool = False) -> str:
    """Return a digest of data that ignores the random ids of its messages.

    With `as_shown`, objects that are not plain data are included by their ``repr``, without memory addresses. That is
    for comparing the questions of interrupts as people see them.
    """

    def stable(part: Any) -> Any:
        if isinstance(part, BaseMessage):
            return part.model_copy(update={"id": None})
        return re.sub(r" at 0x\w+", "", repr(part)) if as_shown and kind_of(part) in LIVE_KINDS else part

    return digest_of_data(_map_nested(value, stable))


def _map_nested(value: Any, change: Callable[[Any], Any], depth: int = 0) -> Any:
    """Return a copy of nested containers, commands and sends with `change` applied from the top down.

    If `change` returns another object for a value, that replaces the value and is not searched further.
    """
    changed = change(value)
    if changed is not value or depth > _MAX_DEPTH:
        return changed
    map_child = partial(_map_nested, change=change, depth=depth + 1)
    if type(value) is dict:
        return {key: map_child(element) for key, element in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(map_child, value))
    if type(value) is Command:
        return replace(value, update=map_child(value.update), goto=map_child(value.goto))
    if type(value) is Send:
        return Send(value.node, map_child(value.arg), **({} if value.timeout is None else {"timeout": value.timeout}))
    return value
