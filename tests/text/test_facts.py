"""What a JSON value says, in words for people."""

from typing import Any

import pytest

from osprotocol._text.facts import amounts_in, facts_in, humanized, totals_of


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("release_date", "Release date"), ("releaseDate", "Release date"), ("orderID", "Order ID"),
        ("HTTPServer", "HTTP server"), ("last4", "Last4"), ("Tool Call", "Tool Call"), ("_", "_"), ("", ""),
    ],
)  # fmt: skip
def test_names_of_fields_become_words(name: str, words: str) -> None:
    """However a program writes them."""
    assert humanized(name) == words


@pytest.mark.parametrize(
    ("amount", "text"),
    [
        (1249.0, "1,249.00 EUR"), (1249, "1,249 EUR"), ("1249.5", "1,249.50 EUR"), (-0.125, "-0.125 EUR"),
        (9007199254740993, "9,007,199,254,740,993 EUR"), ("12345678.901", "12,345,678.901 EUR"),
    ],
)  # fmt: skip
def test_an_amount_has_its_currency_and_every_digit(amount: Any, text: str) -> None:
    """Nothing is rounded."""
    assert amounts_in({"amount": amount, "currency": "EUR"}) == {"amount": text, "currency": ""}


@pytest.mark.parametrize(
    "value",
    [
        {"amount": 5}, {"amount_cents": 124900, "currency": "EUR"}, {"amount": 124900, "currency": "eur"},
        {"amount": "007", "currency": "EUR"}, {"amount": True, "currency": "EUR"}, {"count": 3, "currency": "EUR"},
        {"amount": 5, "currency": "EUR", "currencyCode": "USD"}, {"amount": 1e22, "currency": "EUR"},
    ],
)  # fmt: skip
def test_no_currency_is_guessed(value: dict[str, Any]) -> None:
    """Without one beside it, or where the amount may be something else, a number stays a number."""
    assert amounts_in(value) == {}


def test_the_first_facts_fit_into_a_line() -> None:
    """Those that the question does not say, without secrets and without what is empty or off."""
    arguments = {
        "order_id": "A-20991",
        "amount": 920.0,
        "currency": "EUR",
        "password": "x",
        "note": None,
        "force": False,
    }
    value = {"tool": "refund", "arguments": arguments, "files": ["a", "b", "c", "d"], "rows": [{"n": 1}]}
    assert facts_in(value, "Allow refund?") == [
        ("Order id", "A-20991"), ("Amount", "920.00 EUR"), ("Files", "a, b, c and 1 more"),
    ]  # fmt: skip
    assert facts_in("just text", "Really?") == [("", "just text")]
    assert facts_in(None) == []


def test_a_part_of_a_word_is_not_said() -> None:
    """ "1" is not in "A-10"."""
    assert facts_in({"count": 1, "order": "A-10"}, "Order A-10?") == [("Count", "1")]


def test_a_long_text_is_cut() -> None:
    """Also where a token would begin before the cut."""
    [(_, text)] = facts_in({"text": "word " * 100})
    assert len(text) == 60
    assert text.endswith("…")


def test_a_total_has_amounts_in_every_notation() -> None:
    amounts = [{"amount": amount, "currency": "EUR"} for amount in ("1E+3", 1e16, "0.50", 2, True, "many")]
    assert totals_of(amounts, ".") == [("10,000,000,000,001,002.50 EUR", 4)]
