"""What a node returns, prepared for the journal: its messages have ids, and what it only hands on is not stored."""

from __future__ import annotations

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
_DEPTH = 6
"""From a list of commands to a message in a `Send`."""


def parts_of_state(state: Any) -> dict[str, Any]:
    """What a node is given, by key. One that is given a single value has it under the empty key."""
    if isinstance(state, dict):
        return {str(key): one for key, one in state.items()}
    return fields_of(state) if kind_of(state) == "record" else {"": state}


def message_keys(graph: Any) -> frozenset[str]:
    """The keys of a graph's state whose reducer gives a message a random id if it has none."""
    found = set()
    for key, channel in graph.channels.items():
        reducer = getattr(channel, "operator", None) or getattr(channel, "reducer", None)
        reducer = reducer.func if isinstance(reducer, partial) else reducer
        uses = (getattr(reducer, "__name__", ""), *getattr(getattr(reducer, "__code__", None), "co_names", ()))
        if any("messages" in name for name in uses):
            found.add(key)
    return frozenset(found)


require_internal(message_keys(StateGraph(MessagesState)), "langgraph", "the reducer of a channel")


def with_input_ids(given: Any, keys: frozenset[str], place: str) -> Any:
    """The input of a graph, whose messages have the ids that they had on the first pass."""
    made: list[str] = []

    def note(id: str | None) -> str:
        made.append(id or random_uuid())
        return made[-1]

    _with_ids(given, keys, note, copies=True)
    ids = iter(remembered("message-ids", place, lambda: made) if made else ())
    return _with_ids(given, keys, lambda id: next(ids, None) or id or random_uuid(), copies=True)


def with_message_ids(update: Any, keys: frozenset[str]) -> Any:
    """An update whose messages have ids: a later node may name them. As in a reducer, a message itself gets its id."""
    return _with_ids(update, keys, lambda id: id or random_uuid(), copies=False)


def identify_messages_in(state: Any, keys: frozenset[str]) -> None:
    """Give ids to the messages that a node has put into its state in place."""
    parts = parts_of_state(state)
    with_message_ids(state, frozenset(key for key in keys if not _all_have_ids(parts.get(key))))


def _all_have_ids(messages: Any) -> bool:
    return isinstance(messages, list) and all(map(getattr, messages, repeat("id"), repeat(None)))


def _with_ids(update: Any, keys: frozenset[str], id_for: Callable[[str | None], str], *, copies: bool) -> Any:
    def identified(value: Any) -> Any:
        if isinstance(value, list):
            items = list(map(identified, value))
            return value if all(new is old for new, old in zip(items, value, strict=True)) else items
        if isinstance(value, Overwrite):
            return Overwrite(identified(value.value))
        if isinstance(value, dict) and "content" in value:
            return {**value, "id": id_for(value.get("id"))}
        if isinstance(value, str) or (isinstance(value, tuple) and value and isinstance(value[0], str)):
            (value,) = convert_to_messages([value])
        if isinstance(value, BaseMessage) and (id := id_for(value.id)) != value.id:
            value = value.model_copy() if copies else value
            value.id = id
        return value

    def in_update(value: Any) -> Any:
        if isinstance(value, Command):
            return replace(value, update=in_update(value.update))
        if isinstance(value, list) and any(isinstance(one, Command) for one in value):
            return list(map(in_update, value))
        if isinstance(value, dict):
            return {**value, **{key: identified(value[key]) for key in sorted(keys & value.keys())}}
        if kind_of(value) == "record" and (held := sorted(keys & fields_of(value).keys())):
            value = copy.copy(value)
            for key in held:
                set_field(value, key, identified(getattr(value, key)))
        return value

    return in_update(update) if keys else update


def without_state(result: Any, state: Any) -> Any:
    """A result in which the objects of the state, and its messages, are references."""
    parts = parts_of_state(state)
    keys = {
        object_id(part): key for key, part in parts.items() if kind_of(part) != "atom" and not isinstance(part, tuple)
    }

    @cache
    def indexes_in(key: str) -> dict[int, int]:
        return dict(zip(map(object_id, parts[key]), count())) if isinstance(parts[key], list) else {}

    def referred(value: Any) -> Any:
        if object_id(value) in keys:
            return {_FROM_STATE: [keys[object_id(value)]]}
        for key in reversed(parts) if isinstance(value, BaseMessage) else ():
            if (at := indexes_in(key).get(object_id(value))) is not None:
                return {_FROM_STATE: [key, at]}
        return value

    return _mapped(result, referred)


def with_state(result: Any, state: Any) -> Any:
    """The result that `without_state` was given."""
    parts = parts_of_state(state)

    def found(value: Any) -> Any:
        if not isinstance(value, dict) or value.keys() != {_FROM_STATE}:
            return value
        key, *at = value[_FROM_STATE]
        return parts[key][at[0]] if at else parts[key]

    return _mapped(result, found)


def digest_of(value: Any, *, as_shown: bool = False) -> str:
    """Identify data, without the random ids of its messages. `as_shown`: other objects count with their ``repr``."""

    def stable(part: Any) -> Any:
        if isinstance(part, BaseMessage):
            return part.model_copy(update={"id": None})
        return re.sub(r" at 0x\w+", "", repr(part)) if as_shown and kind_of(part) in LIVE_KINDS else part

    return digest_of_data(_mapped(value, stable))


def _mapped(value: Any, change: Callable[[Any], Any], depth: int = 0) -> Any:
    changed = change(value)
    if changed is not value or depth > _DEPTH:
        return changed
    inner = partial(_mapped, change=change, depth=depth + 1)
    if type(value) is dict:
        return {key: inner(one) for key, one in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(inner, value))
    if type(value) is Command:
        return replace(value, update=inner(value.update), goto=inner(value.goto))
    if type(value) is Send:
        return Send(value.node, inner(value.arg), **({} if value.timeout is None else {"timeout": value.timeout}))
    return value
