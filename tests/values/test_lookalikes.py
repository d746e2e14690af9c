"""A member of a union that cannot come back as its own class is rejected."""

from collections import namedtuple
from enum import Enum, StrEnum
from typing import Annotated

import attrs
import pytest
from pydantic import AfterValidator, PlainSerializer, RootModel, create_model

from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol.errors import InvalidValueError

NAMES = "Paid", "Declined"
Paid, Declined = (namedtuple(name, "cents") for name in NAMES)
Credit, Debit = (create_model(name, cents=int) for name in ("Credit", "Debit"))
PAIRS = {
    "named tuples": [Paid(1), Declined(1)],
    "attrs": [attrs.make_class(name, ["cents"])(1) for name in NAMES],
    "root models": [create_model(name, __base__=RootModel[list[int]])([1]) for name in NAMES],
    "enums": [Enum(name, "card").card for name in NAMES],
    "namesakes": [create_model("Event", cents=int, __module__=name)(cents=1) for name in NAMES],
}
Sorted = Annotated[list[Credit | Debit], PlainSerializer(lambda items: sorted(items, key=lambda one: one.cents))]


def received(kind, value, role="message"):
    codec = Codec(kind, "value")
    return codec.load(codec.dump(value)[0] if role == "typed" else dump_untyped(value, "value", role))


@pytest.mark.parametrize("role", ["typed", "message", "answer"])
@pytest.mark.parametrize("name", PAIRS)
def test_a_member_that_would_be_read_as_another_is_rejected(name, role):
    first, second = PAIRS[name]
    with pytest.raises(InvalidValueError, match=r"Declined\S* would come back as Paid\S*; use models"):
        received(list[type(first) | type(second)], [first, second], role)


@pytest.mark.parametrize("name", PAIRS)
def test_a_member_that_is_read_as_itself_is_accepted(name):
    first, second = PAIRS[name]
    assert received(type(first) | type(second), first) == first


@pytest.mark.parametrize("sent", [[1], namedtuple("Other", "cents")(1)])
def test_what_the_union_does_not_name_is_read_as_its_first_member(sent):
    assert type(received(Paid | Declined, sent)) is Paid


def test_a_text_enum_may_be_read_as_an_equal_one():
    first, second = (StrEnum(name, "card") for name in NAMES)
    assert received(first | second, second.card) == second.card


def test_a_validator_may_turn_one_model_into_another():
    kind = Annotated[Credit | Debit, AfterValidator(lambda one: Credit(cents=-one.cents))]
    assert received(kind, Debit(cents=1)) == Credit(cents=-1)


def test_a_serializer_that_sorts_a_result_does_not_swap_its_classes():
    with pytest.raises(InvalidValueError, match="Debit would come back as Credit"):
        received(Sorted, [Debit(cents=2), Credit(cents=1)], "typed")


def test_a_serializer_that_sorts_an_answer_does_not_swap_its_classes():
    ledger = create_model("Ledger", entries=Sorted)
    with pytest.raises(InvalidValueError, match="may swap the classes"):
        received(ledger, ledger(entries=[Debit(cents=2), Credit(cents=1)]), "answer")
