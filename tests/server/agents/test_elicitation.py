"""Which questions a client's form can ask, and what comes back from it."""

from datetime import date
from typing import Any, Literal

import pytest
from pydantic import BaseModel, Field, TypeAdapter

from osprotocol.protocol.request import Request
from osprotocol.server.agents.elicitation import elicitation_key, form_of, value_of
from tests.protocol.shapes import REQUEST


class Address(BaseModel):
    street: str


class Flat(BaseModel):
    name: str = Field(min_length=2, description="As on the invoice.")
    seats: int | None = Field(default=None, le=9)
    day: date
    diet: Literal["any", "vegan"] = "any"
    extras: list[Literal["wifi", "lunch"]] = []


class Nested(BaseModel):
    address: Address


def asked(type: Any, **more: Any) -> Request:
    given = {"schema_": TypeAdapter(type).json_schema(), "message": None, "payload": None, "status": "open"}
    return REQUEST.model_copy(update=given | more)


def test_a_flat_model_is_a_form() -> None:
    form = form_of(asked(Flat))
    assert form is not None
    assert form["requestedSchema"] == {
        "type": "object",
        "properties": {
            "name": {"title": "Name", "description": "As on the invoice.", "type": "string", "minLength": 2},
            "seats": {"title": "Seats", "type": "integer", "maximum": 9},
            "day": {"title": "Day", "type": "string", "format": "date"},
            "diet": {"title": "Diet", "type": "string", "enum": ["any", "vegan"], "default": "any"},
            "extras": {"title": "Extras", "type": "array", "items": {"type": "string", "enum": ["wifi", "lunch"]}},
        },
        "required": ["name", "day"],
    }


@pytest.mark.parametrize(("type", "entered", "value"), [(int, {"value": 3}, 3), (Flat, {"name": "x"}, {"name": "x"})])
def test_what_was_entered_is_the_answer(type: Any, entered: Any, value: Any) -> None:
    assert value_of(asked(type), entered) == value


@pytest.mark.parametrize("type", [Address | int, list[int], dict[str, int], Nested, Any])
def test_what_needs_more_than_a_form_is_asked_in_the_console(type: Any) -> None:
    assert form_of(asked(type)) is None


def test_a_schema_that_leads_to_itself_is_no_form() -> None:
    """People can put such questions on a run over HTTP."""
    schema = {"$ref": "#/$defs/a", "$defs": {"a": {"$ref": "#/$defs/a"}}}
    assert form_of(asked(int, schema_=schema)) is None


def test_a_decision_about_more_than_a_form_shows_is_made_in_the_console() -> None:
    short, long = (asked(int, kind="approval", payload={"text": "x" * size}) for size in (100, 10_000))
    assert form_of(short) is not None
    assert form_of(long) is None


def test_a_question_that_is_asked_again_has_another_key() -> None:
    first = asked(int)
    again = first.model_copy(update={"revision": first.revision + 1, "message": "not a seat"})
    assert elicitation_key(first) != elicitation_key(again)
    form = form_of(again)
    assert form is not None
    assert "The last answer was rejected: not a seat" in form["message"]
