"""Templates of titles, and what people see of the arguments of a failed step."""

import warnings
from dataclasses import dataclass
from inspect import signature
from typing import Annotated, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel, Field, SecretStr

from osprotocol import Context, step, workflow
from osprotocol._foundation.limits import ARGUMENTS_BYTES, TITLE_CHARACTERS
from osprotocol._runtime.calls.argument_display import call_title, excerpt
from osprotocol._text.titles import Title
from osprotocol._values.json import encode
from osprotocol.errors import InvalidOptionError
from osprotocol.workflow import known_workflows, step_definition


class Customer(BaseModel):
    name: str
    card_number: Annotated[str, Field(json_schema_extra={"format": "password"})] = ""
    password: str = ""
    address: str | None = None
    price: object = object()  # without a JSON form


@dataclass
class Order:
    customer: Customer
    items: list[str]
    notes: dict[str, str]


ORDER = Order(Customer(name="Tom Berg", card_number="4111", password="hunter2"), ["tea", "cup"], {"gift wrap": "red"})


def refund(order: Order, amount: float = 5, *, reason: str | None = None, **more: object) -> None:
    """Takes all kinds of arguments."""


def count(number: int, text: str, order: Order) -> None:
    """Takes these only."""


TYPES = {"order": Order, "amount": float, "reason": str | None, "number": int, "text": str}


def title(text: Any, function: Any = count) -> Title:
    return Title("step.title", text, list(signature(function).parameters.values()), TYPES)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Refund {amount} to {order.customer.name}", "Refund 5 to Tom Berg"),
        ("{order.items[1]}, {order.items.0}", "cup, tea"),
        ("{order.notes[gift wrap]} {{wrap}}", "red {wrap}"),
        ("because {reason}, {order.customer.address}", "because –, –"),
        ("{order.items[7]} {order.notes.size} {colour}", "{order.items[7]} {order.notes.size} {colour}"),
        ("{order.customer.password} {order.customer.card_number}", "[redacted] [redacted]"),
        ("nothing  to\n name", "nothing to name"),
    ],
)
def test_a_title_names_parts_of_the_arguments(text: str, expected: str) -> None:
    """By names, keys and indices; what is not there is shown as it is written."""
    assert call_title(title(text, refund), refund, (ORDER,), {}) == expected


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("{order.custmer}", "{order.custmer} names nothing that 'order' has"),
        ("{order.items.first}", "{order.items.first} names nothing that 'order' has"),
        ("{text.upper}", "{text.upper} names nothing that 'text' has"),
        ("{order.__class__}", "{order.__class__} names nothing that 'order' has"),
        ("{ordr}", "{ordr} names no argument; the arguments are number, text, order"),
        ("{order.items}", "{order.items} is an object or a list; name a part of it"),
        ("{order}", "{order} is an object or a list; name a part of it"),
        ("{}", "is not allowed; name only arguments and their parts"),
        ("{0}", "is not allowed; name only arguments and their parts"),
        ("{number!r}", "is not allowed; name only arguments and their parts"),
        ("{number:>{text}}", "is not allowed; name only arguments and their parts"),
        ("{number()}", "is not allowed; name only arguments and their parts"),
        ("a } b", "write {{ for a brace"),
        ("{text", "write {{ for a brace"),
        ("", "must be a text"),
        (5, "must be a text"),
    ],
)
def test_a_wrong_template_is_an_error_where_it_is_written(text: Any, problem: str) -> None:
    """With the part that is wrong, and no warning of anything else."""
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        with pytest.raises(InvalidOptionError) as caught:
            title(text)
    assert problem in str(caught.value)


def test_the_decorators_check_their_titles() -> None:
    """A workflow's context is no argument; types that are defined later are not known yet."""

    def load(path: str, later: Later) -> None: ...  # type: ignore[name-defined]  # noqa: F821

    async def flow(ctx: Context, topic: str) -> None: ...

    with pytest.raises(InvalidOptionError, match=r"step\.title: \{name\} names no argument"):
        step(title="{name}")(load)
    with pytest.raises(InvalidOptionError, match=r"workflow\.title: \{ctx.id\} names no argument"):
        workflow(title="{ctx.id}")(flow)
    assert "flow" not in known_workflows()
    definition = step_definition(step(title="{path} {later.on}")(load))
    assert definition.title is not None
    assert definition.title.of({"path": "a", "later": {"on": 1}}) == "a 1"


def test_a_title_is_short_and_has_no_tokens() -> None:
    """A token is found before the title is cut, so not even its beginning is left."""
    made = title("{text}")
    assert made.of({"text": "x" * 500}) == "x" * (TITLE_CHARACTERS - 1) + "…"
    token = "ghp_" + "a1B2" * 9
    assert made.of({"text": "x" * 100 + f" {token}"}) == "x" * 100 + " [redacted]"


_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(st.characters()),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
)


@given(_JSON)
@pytest.mark.slow
def test_no_value_makes_a_title_fail(value: Any) -> None:
    """Whatever a step is given: the title is one line that can be stored."""
    made = title("{text} {order.items[0]}").of({"text": value, "order": value})
    assert len(made) <= TITLE_CHARACTERS
    assert made == " ".join(made.split())
    assert "\x00" not in encode(made)


@given(st.dictionaries(st.text(), _JSON) | _JSON)
@pytest.mark.slow
def test_arguments_are_told_in_few_bytes(value: Any) -> None:
    """Whatever they are, they can be stored."""
    found = excerpt(count, (1, value), {"order": value})
    assert len(encode(found).encode()) <= ARGUMENTS_BYTES
    assert found["number"] == 1


def test_thousands_of_arguments_are_not_told() -> None:
    """Not even their names would fit."""
    assert excerpt(count, tuple(range(9_000)), {}) == {"…": "…"}


@dataclass
class Shop:
    """Has no hash."""

    name: str

    def sell(self, item: str) -> None: ...

    def __call__(self, item: str) -> None: ...


def test_any_callable_tells_its_arguments() -> None:
    """A method and a callable object, also one without a hash, by the names behind `self`."""
    assert excerpt(Shop("tea").sell, ("cup",), {}) == {"item": "cup"}
    assert excerpt(Shop("tea"), ("cup",), {}) == {"item": "cup"}
    assert call_title(title("{item}", Shop.sell), Shop("tea").sell, ("cup",), {}) == "cup"


def test_long_arguments_leave_room_for_the_others() -> None:
    """The path tells more than a thousand rows."""
    found = excerpt(count, ([{"id": n, "text": "x" * 100} for n in range(10_000)], "part-0284"), {"order": "y" * 9_000})
    assert found["text"] == "part-0284"
    assert found["number"][-1] == "…"
    assert found["order"].endswith("…")


def test_arguments_are_told_without_secrets() -> None:
    """Neither what a name or type calls secret, nor what has the shape of a token."""
    given = {"api_key": "k", "user": SecretStr("s"), "url": "postgres://app:hunter2@db/x"}
    assert excerpt(refund, (ORDER,), given) == {
        "order": {
            "customer": {
                "name": "Tom Berg", "card_number": "[redacted]", "password": "[redacted]", "address": None,
                "price": "<builtins.object>",
            },
            "items": ["tea", "cup"],
            "notes": {"gift wrap": "red"},
        },
        "api_key": "[redacted]",
        "user": "**********",
        "url": "postgres://[redacted]@db/x",
    }  # fmt: skip
