"""Secrets in text that comes in pieces."""

import pytest

from osprotocol._values.redaction import MASK, StreamRedactor, redact_text
from tests.server.security.secret_samples import SHAPES


def in_pieces(text: str, size: int, *, fully: bool = False) -> list[str]:
    redactor = StreamRedactor(fully=fully)
    return [redactor.add(text[at : at + size]) for at in range(0, len(text), size)]


@pytest.mark.parametrize("size", [1, 2, 3, 7, 20, 1_000])
@pytest.mark.parametrize("secret", SHAPES.values(), ids=list(SHAPES))
def test_no_piece_of_a_secret_is_shown(secret: str, size: int) -> None:
    """However the text is cut: all around it comes through, and no eight characters in a row of what is hidden."""
    text = f"use this one: {secret} and then go on, as before\n"
    before, _, after = redact_text(text).partition(MASK)
    hidden = text[len(before) : len(text) - len(after)]
    shown = "".join(in_pieces(text, size))
    assert shown.startswith(before)
    assert shown.endswith(MASK + after)
    assert [hidden[at : at + 8] for at in range(len(hidden) - 7) if hidden[at : at + 8] in shown] == []


@pytest.mark.parametrize("size", [1, 3, 1_000])
def test_what_follows_a_telling_name_is_hidden_from_those_who_only_look(size: int) -> None:
    """As in a log line."""
    text = "it says password = hunter2, and api_key: 'abc def' too.\n"
    assert "".join(in_pieces(text, size, fully=True)) == redact_text(text, fully=True)


def test_plain_text_is_shown_as_it_comes() -> None:
    """Nothing waits for the next piece, but what could become a secret."""
    pieces = ["The ", "quick", " brown ", "fox", " at https://example.com/", "x", " 日本", "語。"]
    redactor = StreamRedactor(fully=False)
    assert [redactor.add(piece) for piece in pieces] == pieces


def test_what_never_becomes_a_secret_is_shown_in_the_end() -> None:
    """Text that only begins like one, and a long one costs no more than its length."""
    text = "eyJ" + "x" * 20_000 + " end"
    assert "".join(in_pieces(text, 500)) == text
    key = "-----BEGIN PRIVATE KEY-----\n" + "AbCd\n" * 10_000
    shown = "".join(in_pieces(f"{key}-----END PRIVATE KEY----- end", 500))
    assert shown == f"{MASK} end"
