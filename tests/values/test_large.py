"""The text that stands for a large value in a record: nothing else looks like it, and people can read it."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from osprotocol._values.json import digest, encode
from osprotocol._values.large import (
    LoadedRecord,
    expand_placeholder,
    format_placeholder,
    large_value_in,
    needs_loading,
    placeholder_for,
    placeholder_in,
    with_last_field,
)
from osprotocol.protocol.large import preview

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(st.characters(codec="utf-8")),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(st.characters(codec="utf-8")), inner),
    max_leaves=10,
)
HEADS = ('{"expired":false,"value":', '{"runId":"r1","status":"completed","error":null,"result":')


def whole(text: str) -> Any:
    return json.loads(expand_placeholder(str(text) if not isinstance(text, LoadedRecord) else text))


@given(VALUES)
@pytest.mark.slow
def test_no_value_looks_like_a_large_one(value: Any) -> None:
    """Whatever a user gives: alone, as the last field of a record, and beside a large value."""
    text = encode([value, {"digest": "0" * 64, "size": 1, "preview": value}])
    assert large_value_in(text) is None
    assert large_value_in(with_last_field(HEADS[0], text)) is None
    large = placeholder_for(encode([value] * 3).encode())
    beside = with_last_field(f'{{"beside":{text},"value":', large)
    assert large_value_in(beside) == (digest(large.data), len(large.data))
    assert whole(beside) == {"beside": json.loads(text), "value": [value] * 3}


@pytest.mark.parametrize("head", ["", *HEADS])
def test_a_record_has_its_value_at_hand_or_away(head: str) -> None:
    """The text that is stored is the same; only who made it need not read the value."""
    data = encode({"pages": ["x" * 1_000] * 3}).encode()
    text = with_last_field(head, placeholder_for(data)) if head else placeholder_for(data)
    stored = str.__str__(text)
    assert type(stored) is str
    assert stored == text
    assert (needs_loading(stored), needs_loading(text), needs_loading("1"), needs_loading(None)) == (
        True,
        False,
        False,
        False,
    )
    assert large_value_in(stored) == (digest(data), len(data))
    expected = json.loads(data)
    assert whole(text) == ({**json.loads(f"{head}0}}"), head.split('"')[-2]: expected} if head else expected)
    if head:
        assert placeholder_in(stored) == placeholder_for(data)


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        ("x" * 9_000, "x" * 511),
        ("é" * 9_000, "é" * 255),
        ({"photo": "y" * 9_000, "name": "z"}, {"photo": "y" * 502}),
        ([123_456] * 9_000, [123_456] * 73),
        ({"a": {"b": [True] * 9_000}}, {"a": {"b": [True] * 100}}),
    ],
    ids=["text", "characters of two bytes", "object", "numbers", "inside"],
)
def test_a_preview_is_the_beginning(value: Any, shown: Any) -> None:
    """No number is cut, and no character."""
    found, large = preview(placeholder_for(encode(value).encode()))
    assert found == shown
    assert large is not None
    assert large.size == len(encode(value).encode())


def test_the_text_can_be_made_from_what_is_known_of_the_value() -> None:
    """A client of a server has no more."""
    text = placeholder_for(encode("x" * 9_000).encode())
    shown, large = preview(text)
    assert large is not None
    assert format_placeholder(large.digest, large.size, shown) == text
