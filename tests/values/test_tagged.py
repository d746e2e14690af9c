"""Values without a declared type come back from their type tags as they were."""

import enum
import json
import sqlite3
import threading
from collections import ChainMap, Counter, OrderedDict, UserDict, defaultdict, deque
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Generic, NamedTuple, TypeVar
from uuid import UUID
from zoneinfo import ZoneInfo

import httpx2
import numpy
import pandas
import pytest
from pydantic import BaseModel, ConfigDict, Field, PrivateAttr, SecretStr, field_validator

from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged

T = TypeVar("T")


class Size(enum.Enum):
    SMALL = 1


class Point(NamedTuple):
    x: int
    when: Any


@dataclass(frozen=True, slots=True)
class Line:
    price: Decimal
    notes: list = field(default_factory=list)


class Order(BaseModel):
    model_config = ConfigDict(extra="allow")
    net: float = Field(alias="Net")
    anything: Any = None
    _seen: int = PrivateAttr(0)

    @field_validator("net")
    @classmethod
    def doubled(cls, net):
        return net * 2


class Box(BaseModel, Generic[T]):
    held: T


class Sku(str):
    def __repr__(self):
        return f"Sku({self!s})"


class Cart:
    def __init__(self, items):
        self.items = items

    def __eq__(self, other):
        return vars(self) == vars(other)

    __hash__ = None


def again(value):
    return load_tagged(json.loads(json.dumps(dump_tagged(value), allow_nan=False)))


VALUES = [
    {"$type": "text", 1: (1, [2]), (3, 4): {5}, None: frozenset("a")},
    [float("inf"), 10**30, b"\xff", bytearray(b"ab"), Decimal("1.50"), Path("a/b"), UUID(int=1), Size.SMALL],
    [date(2026, 1, 2), datetime(2026, 7, 1, tzinfo=ZoneInfo("Europe/Paris")), timedelta(days=1)],
    [Counter("aab"), OrderedDict(b=1, a=2), defaultdict(list, a=[date(2026, 1, 1)]), deque([1], 3)],
    [UserDict(a=(1,)), ChainMap({"a": 1}, {"b": 2}), SimpleNamespace(a={1})],
    Point(1, date(2026, 1, 1)),
    Line(Decimal("2.5"), [Size.SMALL]),
    Order(Net=2, anything=Line(Decimal(1)), more=(1,)),
    Box[int](held=1),
    [Sku("a"), numpy.float64(1.5)],
    ValueError("no", 3).args,
]


@pytest.mark.parametrize("value", VALUES, ids=lambda value: repr(value)[:30])
def test_a_value_comes_back_with_its_types(value):
    assert repr(again(value)) == repr(value)
    assert again(value) == value


def test_json_stays_as_it_is():
    value = {"a": [1, 2.5, None, {"b": "c"}], "d": True}
    assert dump_tagged(value) == value


def test_an_instance_of_a_plain_class_comes_back():
    assert again(Cart([Cart({1})])) == Cart([Cart({1})])


def test_a_model_keeps_what_was_set_and_what_is_private():
    order = Order(Net=1)
    order._seen = 4
    assert (again(order).model_fields_set, again(order)._seen) == ({"net"}, 4)


def test_frames_and_arrays_come_back():
    frame, array = again([pandas.DataFrame({"a": [1.5]}), numpy.arange(3, dtype="int8")])
    assert frame.equals(pandas.DataFrame({"a": [1.5]}))
    assert repr(array) == "array([0, 1, 2], dtype=int8)"


def test_one_object_in_two_places_stays_one():
    line, cart = Line(Decimal(1)), Cart([])
    cart.items += [numpy.arange(2), (line,), cart, {1: line}]
    back = again(cart)
    assert back.items[2] is back
    assert back.items[1][0] is back.items[3][1]


def test_a_field_that_a_class_has_gained_gets_its_default():
    stored = dump_tagged([Line(Decimal(1)), Order(Net=1)])
    del stored[0]["fields"]["notes"], stored[1]["fields"]["anything"]
    line, order = load_tagged(stored)
    assert (line.notes, order.anything) == ([], None)


class DefinedInAScript:
    pass


def test_a_class_of_a_script_is_found_where_the_file_is_imported():
    assert type(load_tagged({"$type": "__main__.DefinedInAScript", "fields": {}})) is DefinedInAScript


@pytest.mark.parametrize(
    "make",
    [threading.Lock, lambda: print, lambda: iter([1]), object, lambda: sqlite3.Row, lambda: defaultdict(lambda: 1)],
    ids=["lock", "function", "iterator", "object", "class", "factory"],
)
def test_what_is_not_data_is_rejected(make):
    with pytest.raises(UnstorableError):
        dump_tagged(Cart({"part": make()}))


def test_a_secret_is_never_replaced_by_its_stars():
    with pytest.raises(UnstorableError):
        dump_tagged(SecretStr("key"))


def refused():
    request = httpx2.Request("POST", "https://ann:pw@api.example/v1?key=secret", headers={"Authorization": "secret"})
    headers = {"Retry-After": "6", "Set-Cookie": "secret"}
    response = httpx2.Response(429, headers=headers, json={"error": "slow down"}, request=request)
    return httpx2.HTTPStatusError("too many", request=request, response=response)


def test_an_error_keeps_its_response():
    response = again(refused()).response
    assert (response.status_code, response.headers["retry-after"]) == (429, "6")
    assert (response.json(), str(response.request.url)) == ({"error": "slow down"}, "https://api.example/v1")


def test_the_credentials_of_a_request_are_not_stored():
    stored = json.dumps(dump_tagged(refused()))
    assert "secret" not in stored
    assert "pw@" not in stored
