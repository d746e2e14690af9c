"""Changing the payload of an approval with words of the command line."""

from decimal import Decimal

import pytest

from osprotocol._text.numbers import AmbiguousError
from osprotocol._values.serialization.codec import Codec
from osprotocol.cli.exits import CommandError
from osprotocol.cli.interactive.changes import changed_payload
from osprotocol.cli.values import parse_prompted_value, parse_value
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.request import Request


def test_an_unknown_field_names_the_fields_that_exist() -> None:
    """Also those in other fields, as the arguments of a tool are."""
    payload = {"tool": "refund", "arguments": {"order": 7, "amount": 40}}
    request = Request.model_construct(id="r", payload=payload, original=None, schema_=None)
    with pytest.raises(CommandError, match=r"unknown field 'amount'; use tool, arguments\.order, arguments\.amount$"):
        changed_payload(["amount=25"], request, None)
    assert changed_payload(["arguments.order=8"], request, None)["arguments"] == {"order": 8, "amount": 40}


def test_a_prompt_reads_numbers_in_the_locale_and_an_argument_does_not(monkeypatch: pytest.MonkeyPatch) -> None:
    """A script means the same on every machine."""
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    number = {"type": "number"}
    assert (parse_prompted_value("1,250", number, "x"), parse_value("1.250", number, "x")) == (1.25, 1.25)
    with pytest.raises(AmbiguousError):
        parse_prompted_value("1.250", number, "x")
    with pytest.raises(InvalidValueError, match="two ways"):
        parse_value("1,250", number, "x")


@pytest.mark.parametrize("word", ["1234.50", "1.234,50", "1 234.50"])
def test_an_argument_keeps_the_digits_of_a_decimal(word: str) -> None:
    """A JSON number would lose the zero."""
    assert parse_value(word, Codec(Decimal, "x").schema(), "x") == "1234.50"
