"""Which calls count as the recorded one, and what is said of those that do not."""

from dataclasses import dataclass
from typing import Any

import pytest
from pydantic import BaseModel, SecretStr

from osprotocol._runtime.calls.argument_display import arguments_for_display, with_parameter_names
from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._runtime.stored.fingerprints import Fingerprint


class Item(BaseModel):
    price: int


class PricedItem(BaseModel):
    price: int
    tax: int = 0


class Cart(BaseModel):
    items: list[Item]
    owner: str


class PricedCart(BaseModel):
    items: list[PricedItem]
    owner: str


@dataclass
class Plain:
    amount: int


@dataclass
class Grown:
    amount: int
    region: str = "eu"


_CART = Cart(items=[Item(price=1), Item(price=2)], owner="ann")


def _differing(before: tuple[Any, ...], now: tuple[Any, ...]) -> dict[str, Any] | None:
    recorded = Arguments(before, {})
    return Arguments(now, {}).differing(Fingerprint(recorded.digest, recorded.parts()))


@pytest.mark.parametrize(
    ("before", "now"),
    [
        ((5,), (5,)),
        ((_CART,), (PricedCart.model_validate(_CART.model_dump()),)),
        ((PricedCart.model_validate(_CART.model_dump()),), (_CART,)),
        ((Plain(5), "eur"), (Grown(5), "eur")),
        (({"cart": _CART},), ({"cart": PricedCart.model_validate(_CART.model_dump())},)),
    ],
    ids=["equal", "a field more in a list", "one less", "a dataclass", "inside of a dict"],
)
def test_a_call_is_the_same_although_its_types_changed(before: tuple[Any, ...], now: tuple[Any, ...]) -> None:
    """A field that only one side knows is no difference, if it has its default."""
    assert _differing(before, now) is None


@pytest.mark.parametrize(
    ("before", "now", "parts"),
    [
        ((5,), (6,), {"0": 6}),
        ((5,), (), {}),
        ((5, "eur"), (5, "usd"), {"1": "usd"}),
        ((5, "eur"), (5,), {"their number": 1}),
        ((Plain(5),), (Grown(6),), {"0.amount": 6}),
        ((Plain(5),), (Grown(5, "us"),), {"0.region": "us"}),
        ((Plain(5),), (5,), {"0": 5}),
        ((5,), (Plain(5),), {"0": {"amount": 5}}),
        ((_CART,), (_CART.model_copy(update={"items": [Item(price=3)]}),), {"0.items[].price": [{"price": 3}]}),
    ],
    ids=["value", "none", "one of two", "one less", "field", "new field", "no object", "an object", "in a list"],
)
def test_what_differs_is_named(before: tuple[Any, ...], now: tuple[Any, ...], parts: dict[str, Any]) -> None:
    """The parts that differ are told with their values now."""
    assert _differing(before, now) == parts


def test_parts_have_the_names_of_the_parameters() -> None:
    """Positional arguments are told by the names that the function gives them."""

    def charge(order: Any, currency: str = "eur") -> None: ...

    assert with_parameter_names(charge, {"0.amount": 5, "1": "usd", "currency": "eur"}) == {
        "order.amount": 5,
        "currency": "eur",
    }


def test_a_secret_type_keeps_its_secret() -> None:
    """What is shown of a call never has what a secret type holds."""
    assert "hunter2" not in str(arguments_for_display((SecretStr("hunter2"),), {}))
