"""Long lists are digested, copied and stored by columns: with the same results, and no Python call for an item."""

import dataclasses
import enum
import gc
import json
import random
import sys
import threading
from collections import OrderedDict
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from pydantic import BaseModel, ConfigDict, Field, PrivateAttr

from osprotocol._foundation import limits
from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._values.identity.copies import Copier
from osprotocol._values.inspection.kinds import SCALARS, attributes_of, kind_of
from osprotocol._values.inspection.traversal import classes_in, is_too_deep
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.compiled_type import CompiledType
from osprotocol.errors import OSProtocolError

_SEEDS = range(150)
_MODULES = ("_runtime.calls.arguments", "_values.inspection.columns", "_values.inspection.traversal")
_MODULES += ("_values.identity.content", "_values.identity.bulk_content", "_values.identity.copies")
_MODULES += ("_values.serialization.roundtrip",)


class Role(enum.StrEnum):
    USER = "user"
    TOOL = "tool"


class Shape(enum.Enum):
    POINT = 1
    PAIR = (1, 2)


class Call(BaseModel):
    name: str
    arguments: dict[str, Any] = {}


class Message(BaseModel):
    role: Role
    text: str | None = None
    at: datetime | None = None
    calls: list[Call] = []
    cost: Decimal | float = 0.0
    pair: tuple[int, str] = (0, "")
    tags: set[str] = set()


class Open(BaseModel):
    model_config = ConfigDict(extra="allow")
    number: int = 0


class Odd(BaseModel):
    model_config = ConfigDict(extra="allow")
    number: int = 0
    _note: list[int] = PrivateAttr(default_factory=list)


class Hiding(BaseModel):
    shown: int
    hidden: int = Field(0, exclude=True)


@dataclasses.dataclass
class Line:
    message: Message | None
    more: Any = None


@dataclasses.dataclass(frozen=True, slots=True)
class Point:
    x: float
    labels: list[str]


class Maker:
    """Random values; a third of the seeds also make those that columns do not take."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.oddness = 0.04 * (seed % 3 == 0)
        self.made: list[Any] = [[]]

    def one_of(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def is_odd(self) -> bool:
        return self.random.random() < self.oddness

    def some(self, make: Callable[[], Any], most: int = 4) -> list[Any]:
        return [make() for _ in range(self.random.randrange(most + 1))]

    def scalar(self) -> Any:
        if self.is_odd():
            return self.one_of(float("nan"), "\ud800")
        return self.one_of(0, 1, True, 1.0, 1e-7, 10**20, None, "", "é'\"\\\n", "[{")

    def moment(self) -> datetime:
        zone = self.one_of(None, UTC, UTC, ZoneInfo("Europe/Berlin"), timezone(timedelta(hours=2), "here"))
        return datetime(2026, 10, 25, 2, 30, tzinfo=zone, fold=self.one_of(0, 0, 0, 1))

    def json(self, depth: int = 3, leaf: Callable[[], Any] | None = None) -> Any:
        leaf, kind = leaf or self.scalar, self.random.randrange(6) if depth else 0
        if self.is_odd():
            return self.one_of({1: 2}, OrderedDict(a=[1]), (1, [2]), {Role.USER: 1})
        if kind < 2:
            return leaf()
        if kind == 2:
            return self.one_of(*self.made)
        names = self.one_of(
            ["a", "b"], ["a", "b"], ["b", "a"], ["a.b", "a", "a[]"], [], list("abcdefghij")[: 9 // depth]
        )
        parts = [self.json(depth - 1, leaf) for _ in names]
        self.made.append(parts if kind == 3 else dict(zip(names, parts, strict=True)))
        return self.made[-1]

    def message(self) -> Message:
        given = {
            "text": self.one_of("hi", None),
            "at": self.moment(),
            "calls": self.some(lambda: self.one_of(Call(name="f"), Call(name="g", arguments={"x": self.json(1)})), 2),
            "cost": self.one_of(Decimal("1.50"), 2.5),
            "pair": (1, "a"),
            "tags": {"t"},
        }
        made = Message(role=self.one_of(*Role), **{name: one for name, one in given.items() if self.one_of(0, 1)})
        if self.is_odd():
            made.text = self.one_of(5, b"x")
        if self.is_odd():
            made.__dict__["role"] = made.__dict__.pop("role")
        return made

    def odd(self) -> Odd:
        made = Odd(**self.one_of({}, {"number": 1}, {"other": [1]}))
        made._note += self.one_of([], [1])
        return made

    def line(self) -> Line:
        made = Line(self.one_of(None, self.message()), self.json(1))
        if self.is_odd():
            vars(made)["added"] = [1]
        if self.is_odd():
            del made.more  # the default of its class shows
        return made

    def point(self) -> Point:
        return Point(self.one_of(1.5, 2.0), self.some(lambda: "label"))

    def typed(self) -> tuple[Any, Any]:
        """A type and a value of it."""
        kind, make = self.one_of(
            *[(Message, self.message), (Line, self.line), (Any, self.json)] * 2,
            (Point, self.point),
            (dict, lambda: {"a": self.json(), "b": self.json(1)}),
            (Message | Point | None, lambda: self.one_of(self.message, self.point, lambda: None)()),
            (tuple[datetime, list[Message]], lambda: (self.moment(), self.some(self.message))),
            (Open, lambda: Open(**self.one_of({}, {"number": 1}, {"other": self.json(2)}, {"a": 1, "b": [1]}))),
            (Odd, self.odd),
            (Hiding, lambda: Hiding(shown=1, hidden=int(self.is_odd()))),
        )
        items = self.some(make, 14)
        items += items[: self.one_of(0, 0, 3)]
        if self.one_of(0, 0, 1):
            return dict[str, kind], {f"key {at}": item for at, item in enumerate(items)}
        return list[kind], items

    def leaf(self) -> Any:
        if self.is_odd():
            return self.one_of(threading.Lock(), len, Shape.PAIR, self.odd(), bytearray(b"x"))
        atoms = (Shape.POINT, Role.USER, b"\xff", date(2026, 1, 1), timedelta(1), UUID(int=1), Decimal("1.0"), {1, 2})
        return self.one_of(self.scalar, self.moment, self.line, self.point, lambda: self.one_of(*atoms, (1, [2])))()

    def argument(self) -> Any:
        """What need not fit any type, and may contain itself."""
        items = self.some(lambda: self.json(2, self.leaf), 12)
        if self.oddness and self.one_of(0, 1):
            items.append({"parent": items})
        return self.one_of(items, self.typed()[1], Line(None, items))


def both_ways(monkeypatch: pytest.MonkeyPatch, work: Callable[[], Any]) -> None:
    found = []
    for many in (sys.maxsize, 8, 2):
        for module in _MODULES:
            monkeypatch.setattr(f"osprotocol.{module}.MIN_BULK_ITEMS", many)
        found.append(work())
    assert found[1] == found[0]
    assert found[2] == found[0]


def structure(value: Any, numbers: dict[int, Any]) -> Any:
    """All that can be seen of a value, with a number for each object that may be changed."""
    if type(value) in SCALARS or kind_of(value) == "atom":
        return repr(value)
    if id(value) in numbers:
        return numbers[id(value)][0]
    numbers[id(value)] = len(numbers), value
    if kind_of(value) == "record":
        parts = attributes_of(value) | {"set": sorted(getattr(value, "model_fields_set", ()))}
        parts.pop("__pydantic_fields_set__", None)
        return type(value), [(name, structure(one, numbers)) for name, one in parts.items()]
    if isinstance(value, dict):
        return type(value), [(key, structure(one, numbers)) for key, one in value.items()]
    if isinstance(value, list | tuple):
        return type(value), [structure(one, numbers) for one in value]
    return repr(value)


def digests_of(value: Any) -> Any:
    arguments = Arguments((value, 1), {})
    content = arguments.content
    assert content is not None
    lines = sorted(content.type_lines), sorted(content.key_lines)
    return arguments.digest, arguments.parts(), lines, content.live, content.private, content.is_cut


def copy_of(value: Any) -> Any:
    """With the original, so that what they share shows."""
    return structure([value, Copier().copy(value)], {})


def stored(codec: Codec[Any], value: Any) -> Any:
    losses: list[Any] = []
    try:
        data, back = codec.dump(value, lambda what, found: losses.extend(found))
    except OSProtocolError as error:
        return str(error)
    return data, structure(back, {}), losses, classes_in(value)


@pytest.mark.slow
def test_digests_are_those_of_one_item_after_the_other(monkeypatch: pytest.MonkeyPatch) -> None:
    values = [Maker(seed).argument() for seed in _SEEDS]
    both_ways(monkeypatch, lambda: list(map(digests_of, values)))


@pytest.mark.slow
def test_copies_are_those_of_one_item_after_the_other(monkeypatch: pytest.MonkeyPatch) -> None:
    values = [Maker(seed).argument() for seed in _SEEDS]
    both_ways(monkeypatch, lambda: list(map(copy_of, values)))


@pytest.mark.slow
def test_what_is_stored_and_lost_is_that_of_one_item_after_the_other(monkeypatch: pytest.MonkeyPatch) -> None:
    cases = [Maker(seed).typed() for seed in _SEEDS]
    codecs = {kind: Codec(kind, "value") for kind in dict(cases)}
    both_ways(monkeypatch, lambda: [stored(codecs[kind], value) for kind, value in cases])


def test_plain_data_of_an_open_type_is_stored_as_after_a_closer_look() -> None:
    for kind in (list[dict], list[Any], list[dict[str, Any] | None]):
        quick, close = Codec(kind, "value"), Codec(kind, "value")
        assert quick.prepare().is_simple_if_plain
        close._compiled = CompiledType(kind)  # the cached one is shared with `quick`, and with other tests
        close.prepare().is_simple_if_plain = False
        for seed in range(40):
            value = [{"a": Maker(seed).json()}]
            assert stored(quick, value) == stored(close, value)


@pytest.mark.parametrize("more", [0, 1])
def test_depth_is_that_of_the_deepest_part(more: int) -> None:
    choose = random.Random(more).choice
    value: Any = "]]"
    for _ in range(limits.JSON_DEPTH + more):
        value = choose([[value], {"[": value}, ['\\"[', value, 1]])
    assert is_too_deep(json.dumps(value).encode()) == bool(more)


def test_the_classes_in_plain_data_include_those_of_keys_and_their_parts() -> None:
    assert classes_in([{"a": [{1: None}]}]) == {list, dict, str, int, type(None)}
    assert classes_in([{(1.5,): []}]) == {list, dict, tuple, float}


@pytest.mark.parametrize("times", [1, 5_000])
def test_the_classes_in_a_list_that_contains_itself_are_found(times: int) -> None:
    value: list[Any] = [1]
    value += [value] * times
    assert classes_in(value) == {list, int}


def calls_of(work: Callable[[], Any]) -> int:
    count = 0

    def called(frame: Any, event: str, _: Any) -> None:
        nonlocal count
        count += event == "call" and frame.f_code.co_filename != enum.__file__  # pydantic reads `value` to write it

    work()
    gc.collect(0)
    gc.disable()  # or it would count the finalizers of other tests
    sys.setprofile(called)
    try:
        work()
    finally:
        sys.setprofile(None)
        gc.enable()
    return count


def _message(number: int) -> Message:
    calls = [Call(name="f", arguments={"x": [number]})]
    at = datetime(2026, 1, 1, tzinfo=UTC)
    return Message(role=list(Role)[number % 2], text="hi", at=at, calls=calls, cost=1.5, pair=(1, "a"), tags=set())


_ROWS = {
    "models": (Call, lambda number: Call(name="f", arguments={"x": [number]})),
    "messages": (Message, _message),
    "dataclasses": (Line, lambda number: Line(None, [{"x": number}])),
    "extra fields": (Open, lambda number: Open(number=1, other=[{"x": number}])),
    "slots": (Point, lambda number: Point(1.5, ["a"])),
    "dicts": (dict, lambda number: {"id": number, "tags": ["a"], f"key {number % 3}": {}}),
}


@pytest.mark.parametrize("name", _ROWS)
@pytest.mark.counts
def test_an_item_costs_no_python_call(name: str) -> None:
    kind, make = _ROWS[name]
    codec = Codec(list[kind], "value")

    def hand_on(rows: list[Any]) -> None:
        back = codec.dump(rows)[1]
        Arguments((back,), {}).parts()
        Copier().copy(back)

    few, many = (list(map(make, range(size))) for size in (20, 200))
    assert calls_of(lambda: hand_on(many)) == calls_of(lambda: hand_on(few))


@pytest.mark.parametrize("is_enabled", [True, False])
def test_the_garbage_collector_is_left_as_it_was(is_enabled: bool) -> None:
    codec = Codec(list[Call], "value")
    (gc.enable if is_enabled else gc.disable)()
    try:
        data, back = codec.dump([Call(name="x" * 10_000)] * 10)
        Copier().copy(back)
        with pytest.raises(OSProtocolError):
            codec.load(data[:-1])
        assert gc.isenabled() == is_enabled
    finally:
        gc.enable()
