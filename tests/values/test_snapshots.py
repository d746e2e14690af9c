"""A snapshot that reuses an earlier one finds what a fresh one finds, and reads little."""

import copy
import random
from collections import deque
from dataclasses import dataclass, field
from typing import Any

import pytest
from pydantic import BaseModel, ConfigDict

from osprotocol._values.state import snapshots
from osprotocol._values.state.list_cache import ListCache
from osprotocol._values.state.snapshots import Snapshot


@dataclass(slots=True)
class Source:
    pages: list = field(default_factory=list)


class Message(BaseModel):
    model_config = ConfigDict(extra="allow")
    score: Any = 1
    calls: list
    notes: dict = {}
    seen: dict = {"a": None, "b": None}
    tags: set = {"new"}
    source: Any
    _cache: Any = None


def message():
    return Message(calls=[{"args": {"page": 1}}], source=(Source(),))


def everything(_):
    return "all"


EDITS = {
    "field": lambda old: setattr(old, "score", old.score + 1),
    "equal value of another type": lambda old: vars(old).update(score=True),
    "extra field": lambda old: setattr(old, "extra", 1),
    "private attribute": lambda old: setattr(old, "_cache", [1]),
    "whole __dict__": lambda old: object.__setattr__(old, "__dict__", vars(old) | {"score": 5}),
    "deep value": lambda old: old.calls[0]["args"].update(page=2),
    "equal copy": lambda old: old.calls.__setitem__(0, dict(old.calls[0])),
    "list": lambda old: old.calls.append({}),
    "empty dict": lambda old: old.notes.update(checked=True),
    "order of keys": lambda old: old.seen.update(a=old.seen.pop("a")),
    "set": lambda old: old.tags.add("old"),
    "slot in a tuple": lambda old: setattr(old.source[0], "pages", [1]),
    "other container": lambda old: old.notes.setdefault("queue", deque()).append(1),
}
MOVES = [
    lambda messages: messages,
    lambda messages: [*messages, message()],
    lambda messages: messages.append(message()) or messages,
    lambda messages: messages[1:],
    lambda messages: messages[::-1],
    lambda messages: messages[0].notes.update(conversation=messages) or messages,
]


def changes(before, after):
    return sorted((found.node.name, found.part) for found in before.differences(after))


@pytest.mark.parametrize("edit", EDITS.values(), ids=EDITS)
def test_a_retaken_snapshot_finds_a_change_in_an_old_item(edit):
    messages = [message() for _ in range(30)]
    before = Snapshot("root", messages[:-1], everything).retake(messages, everything)
    edit(messages[3])
    assert changes(before, before.retake(messages, everything))[0][0].startswith("root[3]")


@pytest.mark.parametrize("seed", range(10))
def test_a_chain_of_retaken_snapshots_agrees_with_fresh_ones(seed):
    chance, messages = random.Random(seed), [message() for _ in range(30)]
    fresh = reused = Snapshot("root", messages, everything)
    for _ in range(25):
        if chance.random() < 0.4:
            chance.choice([*EDITS.values()])(chance.choice(messages))
        messages = chance.choice(MOVES)(messages)
        next_fresh, next_reused = Snapshot("root", messages, everything), reused.retake(messages, everything)
        assert changes(reused, next_reused) == changes(fresh, next_fresh)
        assert (next_reused.copies.keys(), next_reused.size) == (next_fresh.copies.keys(), next_fresh.size)
        fresh, reused = next_fresh, next_reused


def test_only_the_new_items_of_a_grown_list_are_read(monkeypatch):
    messages, read, holders = [message() for _ in range(100)], snapshots.copy_shallowly, []
    before = Snapshot("root", messages, everything)
    monkeypatch.setattr(snapshots, "copy_shallowly", lambda value, **how: holders.append(value) or read(value, **how))
    before.retake([*messages, message()], everything)
    assert sum(isinstance(holder, Message) for holder in holders) == 1


@pytest.mark.parametrize("edit", EDITS.values(), ids=EDITS)
def test_a_cached_copy_follows_changes_in_place(edit):
    messages, cache = [message() for _ in range(20)], ListCache(copy.deepcopy)
    for _ in range(3):
        cache.convert(messages)
        cache.convert(messages)
        edit(messages[3])
        assert cache.convert(messages) == messages


def test_a_cached_copy_follows_a_replaced_item():
    messages, cache = [message() for _ in range(40)], ListCache(copy.deepcopy)
    for _ in range(2):
        cache.convert(messages)
    messages[3] = "removed"
    assert [cache.convert(messages) for _ in range(2)] == [messages] * 2


def test_the_old_items_of_a_growing_list_are_not_converted_again():
    counts, messages = [], []
    cache = ListCache(lambda items: counts.append(len(items)) or items)
    for _ in range(200):
        cache.convert(messages := [*messages, message()])
    assert sum(counts) < 10 * len(messages)
