"""How an edit of a payload is named."""

from decimal import Decimal
from typing import Any

import pytest

from osprotocol._text.changes import changes_between, conversions_between, summary
from osprotocol._text.facts import totals_of
from osprotocol._values.serialization.codec import Codec


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        ({"payee": "Acme", "amount": 500}, {"payee": "Apex", "amount": 950}, "Amount: 500 → 950; Payee: Acme → Apex"),
        ({"amount": "1.250", "currency": "EUR"}, {"amount": 1250, "currency": "EUR"}, "Amount: 1.25 EUR → 1250 EUR"),
        ({"lines": [{"n": 1}, {"n": 2}]}, {"lines": [{"n": 1}, {"n": 3}]}, "Lines 2, N: 2 → 3"),
        (["a", "b", "c"], ["b", "c"], "Item 1: a → (not set)"),
        ({"note": None}, {"note": ""}, 'Note: (none) → ""'),
        ("a", "a\nApproved by ann", 'Value: a → "a\\nApproved by ann"'),
        ("x" * 99 + "a", "x" * 99 + "b", f"Value: …{'x' * 15}a → …{'x' * 15}b"),
        (dict.fromkeys("abcd", 1), dict.fromkeys("abcd", 2), "A: 1 → 2; B: 1 → 2; C: 1 → 2; and 1 more"),
    ],
)  # fmt: skip
def test_a_change_has_its_field_and_both_values(before: Any, after: Any, text: str) -> None:
    assert summary(changes_between(before, after, None)) == text


def test_a_secret_is_named_and_not_shown() -> None:
    """By its name, by its schema, or inside another secret."""
    before, after = ({"password": text, "pin": text, "credentials": {"user": text}} for text in ("old", "new"))
    changes = changes_between(before, after, {"properties": {"pin": {"format": "password"}}})
    assert summary(changes) == "Password changed; Pin changed; Credentials, User changed"


def test_a_decimal_of_any_name_is_written_for_every_reader() -> None:
    """Its schema tells it from a text such as a version."""
    schema = {"properties": {"factor": Codec(Decimal, "factor").schema()}}
    changes = changes_between({"factor": "2", "version": "2"}, {"factor": "1.250", "version": "1.250"}, schema)
    assert summary(changes) == "Factor: 2 → 1.25; Version: 2 → 1.250"


def test_totals_are_exact_and_by_currency() -> None:
    amounts = [(0.1, "EUR"), ("0.20", "EUR"), (10**29, "USD"), (1, "USD")]
    values = [*({"amount": amount, "currency": code} for amount, code in amounts), {"amount": "many"}, None]
    assert totals_of(values, ".") == [("0.30 EUR", 2), (f"{10**29 + 1:,} USD", 2)]


def test_a_default_of_null_is_no_conversion() -> None:
    assert conversions_between({}, {"note": None}, {}) == []


def test_a_text_that_reads_like_an_absent_field_is_a_value() -> None:
    assert len(conversions_between({"note": "(not set)"}, {"note": None}, {})) == 1
