"""Words on the command line become values."""

from datetime import UTC, datetime, timedelta
from io import StringIO
from pathlib import Path
from typing import Any

import pytest

from osprotocol._values.schemas.reader import plain_schema
from osprotocol.cli.exits import CommandError
from osprotocol.cli.values import parse_duration, parse_input, parse_labels, parse_past_time, parse_retry, parse_value
from osprotocol.errors import InvalidValueError

TEXT = {"type": "string"}
ORDER = {
    "type": "object",
    "properties": {"item": TEXT, "count": {"type": "integer"}, "note": {"anyOf": [TEXT, {"type": "null"}]}},
    "required": ["item", "count"],
}
TOPIC = {"type": "object", "properties": {"topic": TEXT, "copies": {"type": "integer"}}, "required": ["topic"]}
ONE_ORDER = {
    "type": "object",
    "properties": {"order": {"$ref": "#/$defs/Order"}, "express": {"type": "boolean"}},
    "required": ["order"],
    "$defs": {"Order": ORDER},
}


@pytest.mark.parametrize(
    ("text", "seconds"), [("90", 90), ("1.5s", 1.5), ("500ms", 0.5), ("5m", 300), ("1h30m", 5_400), ("7d", 604_800)]
)
def test_durations_have_units_and_a_bare_number_is_seconds(text: str, seconds: float) -> None:
    """Several units add up."""
    assert parse_duration(text, "--timeout") == timedelta(seconds=seconds)


@pytest.mark.parametrize("text", ["", "x", "3M", "P1M", "1,500s", "-3s", "1y", "nan", "1e3", "99999d"])
def test_what_is_no_duration_is_refused(text: str) -> None:
    """The error names the option."""
    with pytest.raises(CommandError, match="--timeout"):
        parse_duration(text, "--timeout")


def test_a_moment_is_an_instant_or_a_while_ago() -> None:
    """An instant without a zone is UTC."""
    assert parse_past_time("2026-01-02T03:04:05", "--since") == datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    assert parse_past_time("2h", "--since") < parse_past_time("1h", "--since")
    with pytest.raises(CommandError, match="--since"):
        parse_past_time("yesterday", "--since")


def test_retry_is_count_delay_and_backoff() -> None:
    """Each later part may be left out."""
    assert parse_retry("3").attempts == 3
    full = parse_retry("2:1s:exponential")
    assert (full.attempts, full.delay_ms, full.backoff) == (2, 1_000, "exponential")
    for wrong in ("", "x", "3:1s:cubic", "-1", "²"):
        with pytest.raises(CommandError, match="--retry"):
            parse_retry(wrong)


def test_labels_are_names_and_values() -> None:
    """The value may hold the sign again."""
    assert parse_labels(["a=1", "b=x=y"]) == {"a": "1", "b": "x=y"}
    with pytest.raises(CommandError, match="--label"):
        parse_labels(["nothing"])


@pytest.mark.parametrize(
    ("words", "value"),
    [
        (['{"item": "x", "count": 2}'], {"item": "x", "count": 2}),
        (["item=x", "count=2"], {"item": "x", "count": 2}),
        (["item=5", "count=2"], {"item": "5", "count": 2}),
        (["item=a=b", "count=two"], {"item": "a=b", "count": "two"}),
        (["item=", "note=null"], {"item": "", "note": None}),
        (["item=x", "note=free text"], {"item": "x", "note": "free text"}),
    ],
)
def test_arguments_are_json_or_pairs(words: list[str], value: Any) -> None:
    """The schema tells whether the word after the sign is a text or JSON."""
    assert parse_input(words, ORDER, "input") == value


@pytest.mark.parametrize("word", ["Tokyo", "5", "10 = ten", '{"a": 1}', "[x", "true", ""])
def test_where_text_is_wanted_the_word_is_the_text(word: str) -> None:
    """No quotes are needed, nothing is interpreted."""
    assert parse_input([word], TOPIC, "input") == {"topic": word}


def test_a_quoted_json_text_is_unquoted() -> None:
    """So that a text can begin with @ or be a single dash."""
    assert parse_input(['"@x"'], TOPIC, "input") == {"topic": "@x"}


def test_a_word_stands_beside_pairs() -> None:
    """As in Python: the value of the only required argument, and others by name."""
    assert parse_input(["Tokyo", "copies=2"], TOPIC, "input") == {"topic": "Tokyo", "copies": 2}


def test_pairs_may_be_the_fields_of_the_only_argument() -> None:
    """If it is a model; its JSON does as well, and so does the argument's name."""
    order = {"item": "x", "count": 2}
    assert parse_input(["item=x", "count=2"], ONE_ORDER, "input") == {"order": order}
    assert parse_input(['{"item": "x", "count": 2}', "express=true"], ONE_ORDER, "input") == {
        "order": order,
        "express": True,
    }
    assert parse_input(['order={"item": "x", "count": 2}'], ONE_ORDER, "input") == {"order": order}


def test_a_pair_of_another_name_is_refused() -> None:
    """A name with a mistake in it must not become the text of another argument."""
    with pytest.raises(CommandError, match=r"unknown argument 'topc'; use topic=\.\.\. \[copies=\.\.\.\]"):
        parse_input(["topc=Tokyo"], TOPIC, "input")


def test_a_file_is_named_with_an_at_sign(tmp_path: Path) -> None:
    """For an object its JSON, for a text its content without the last line feed."""
    (tmp_path / "in.json").write_text('{"item": "x", "count": 2}\n', encoding="utf-8")
    (tmp_path / "in.md").write_text("# a\nb\n", encoding="utf-8")
    assert parse_input([f"@{tmp_path}/in.json"], ORDER, "input") == {"item": "x", "count": 2}
    assert parse_input([f"{tmp_path}/in.json"], ORDER, "input") == {"item": "x", "count": 2}
    assert parse_input([f"@{tmp_path}/in.md"], TOPIC, "input") == {"topic": "# a\nb"}
    with pytest.raises(CommandError, match="No such file"):
        parse_input([f"@{tmp_path}/none"], ORDER, "input")


def test_a_dash_is_standard_input(monkeypatch: pytest.MonkeyPatch) -> None:
    """As everywhere in a shell."""
    monkeypatch.setattr("sys.stdin", StringIO('{"item": "x"}'))
    assert parse_input(["-"], ORDER, "input") == {"item": "x"}


def test_words_that_are_no_input_are_refused() -> None:
    """Several words are pairs or nothing; a name is given once; broken JSON is named."""
    with pytest.raises(CommandError, match="one JSON value"):
        parse_input(["a", "b"], TOPIC, "input")
    with pytest.raises(CommandError, match="twice"):
        parse_input(["item=x", "item=y"], ORDER, "input")
    with pytest.raises(InvalidValueError, match="not JSON"):
        parse_input(['{"item": '], ORDER, "input")


def test_numbers_that_json_does_not_have_are_text() -> None:
    """NaN and Infinity are never numbers."""
    assert parse_value("NaN", {"type": "number"}, "x") == "NaN"


def test_references_and_optional_types_are_followed() -> None:
    """What is shown to a person is the schema that counts; a circle ends."""
    root = {"$defs": {"A": {"$ref": "#/$defs/B"}, "B": {"type": "integer"}, "C": {"$ref": "#/$defs/C"}}}
    assert plain_schema({"anyOf": [{"$ref": "#/$defs/A"}, {"type": "null"}]}, root) == {"type": "integer"}
    assert plain_schema({"$ref": "#/$defs/C"}, root) == {}
