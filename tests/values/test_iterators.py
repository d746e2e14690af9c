"""Iterators are read only where a collection is asked for, and endless ones only up to the limit."""

import inspect
import itertools
import subprocess
import sys
from collections.abc import Iterable
from datetime import datetime
from decimal import Decimal
from http import HTTPStatus
from typing import Any
from uuid import UUID

import pytest
from pydantic import BaseModel

from osprotocol._foundation import limits
from osprotocol._values.iterators import IteratorBudget
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol.errors import InvalidValueError, LimitExceededError
from tests.values.samples import MODELS, SECOND_TIME, observed

BOUNDED = """
import itertools, resource
from pydantic import BaseModel
from osprotocol import workflow
from osprotocol.errors import LimitExceededError

class Item(BaseModel):
    number: int

@workflow
async def main(ctx, items: {annotation}): ...

resource.setrlimit(resource.RLIMIT_DATA, (400 << 20, 400 << 20))
try:
    main.create_run({value})
except LimitExceededError:
    print("rejected")
"""


class Item(BaseModel):
    number: int


class Lazy(BaseModel):
    numbers: Iterable[int]


ENDLESS: list[tuple[Any, Any]] = [
    (list[int], itertools.count),
    (set[int], lambda: itertools.repeat(0)),
    (tuple[int, ...], lambda: range(10**30)),
    (Iterable[int], itertools.count),
    (dict[str, list[int]], lambda: {"a": itertools.count()}),
    (list[list[int]], lambda: (itertools.count() for _ in itertools.count())),
    (list[list[int]], lambda: [range(5_000)] * 1_000),
    (list[Item], lambda: (Item(number=number) for number in itertools.count())),
    (Lazy, lambda: Lazy(numbers=itertools.count())),
]


IDS = ["list", "set", "range", "Iterable", "in a dict", "nested", "together", "models", "in a model"]


@pytest.fixture
def _low_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "VALUE_BYTES", 100_000)
    monkeypatch.setattr(limits, "ITERATOR_BYTES", 200_000)


@pytest.mark.usefixtures("_low_limits")
@pytest.mark.parametrize(("annotation", "make"), ENDLESS, ids=IDS)
def test_an_endless_value_is_rejected_at_the_limit(annotation: Any, make: Any) -> None:
    with pytest.raises(LimitExceededError):
        Codec[Any](annotation, "value").dump(make())


@pytest.mark.usefixtures("_low_limits")
@pytest.mark.parametrize("make", [make for _, make in ENDLESS], ids=IDS)
def test_an_endless_message_answer_or_payload_is_rejected_at_the_limit(make: Any) -> None:
    with pytest.raises(LimitExceededError):
        dump_untyped(make(), "value", "answer")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        ("list[int]", "itertools.count()"),
        ("list[Item]", "(Item(number=10**99 + n) for n in itertools.count())"),
        pytest.param("list[Item]", "(Item(number=n) for n in itertools.count())", marks=pytest.mark.long),
    ],
)
def test_an_endless_input_needs_less_than_400_mb(annotation: str, value: str) -> None:
    code = BOUNDED.format(annotation=annotation, value=value)
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, check=False).stdout == b"rejected\n"


@pytest.mark.parametrize("annotation", [Any, dict[str, Any], dict[str, int]], ids=str)
def test_an_iterator_that_is_rejected_is_not_read(annotation: Any) -> None:
    numbers = (number for number in range(3))
    with pytest.raises(InvalidValueError, match=r"\$\.a"):
        Codec[Any](annotation, "value").dump({"a": numbers})
    assert inspect.getgeneratorstate(numbers) == inspect.GEN_CREATED


@pytest.mark.parametrize(
    "items", [[1, 2.5, "a", None], [(1, "a"), (2, "b")], [{"a": [1]}, {1: (2,)}], list(range(9_999))]
)
def test_a_finite_iterator_gives_its_items_as_they_are(items: list[Any]) -> None:
    assert Codec[Any](list[Any], "value").dump(iter(items))[1] == items


def test_an_iterator_that_raises_is_an_error_with_its_path() -> None:
    with pytest.raises(InvalidValueError, match=r"\$\.a: .*ZeroDivisionError"):
        Codec[Any](dict[str, list[int]], "value").dump({"a": (1 // number for number in (1, 0))})


class Row(BaseModel):
    id: UUID
    at: datetime | None
    price: Decimal
    items: list[Item]
    status: HTTPStatus = HTTPStatus.OK


def row(number: int) -> Row:
    at = SECOND_TIME.replace(microsecond=number) if number % 3 else None
    return Row(id=UUID(int=number), at=at, price=Decimal(number) / 100, items=[Item(number=number)] * (number % 3))


def test_a_generator_is_stored_as_its_list_although_its_models_exceed_the_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(limits, "ITERATOR_BYTES", 200_000)
    codec = Codec[Any](list[Row], "value")
    assert codec.dump(map(row, range(1_000)))[0] == codec.dump(list(map(row, range(1_000))))[0]


@pytest.mark.slow
@pytest.mark.parametrize("name", MODELS)
def test_items_that_were_held_compressed_are_stored_as_those_of_a_list(name: str) -> None:
    annotation, make = MODELS[name]
    within = IteratorBudget("value", "VALUE_BYTES")
    within.drain([bytearray(2**20)] * 64)  # from here on, items are compressed
    codec = Codec[Any](list[annotation], "value")
    held, plain = codec.dump(within.drain(make() for _ in range(16)))[0], codec.dump([make() for _ in range(16)])[0]
    if isinstance(make(), set):  # equal sets can have different orders
        held, plain = observed(codec.load(held)), observed(codec.load(plain))
    assert held == plain


@pytest.mark.long
def test_a_generator_of_a_million_models_is_accepted() -> None:
    assert len(Codec[Any](list[Item], "value").dump(Item(number=n) for n in range(10**6))[1]) == 10**6
