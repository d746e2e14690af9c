"""Every reader of JSON Schemas understands every spelling of "this or null"."""

from types import SimpleNamespace
from typing import Any

import pytest

from osprotocol._values.redaction import MASK, redact
from osprotocol._values.schemas.durations import with_iso_durations
from osprotocol.cli.interactive.changes import changed_payload
from osprotocol.server.agents.elicitation import form_of
from osprotocol.server.console.schema_forms.shapes import shape_of

TEXT, NULL = {"type": "string"}, {"type": "null"}
SPELLINGS = {
    "type list": lambda text: {**text, "type": ["string", "null"]},
    "anyOf": lambda text: {"anyOf": [text, NULL]},
    "oneOf": lambda text: {"oneOf": [NULL, text]},
    "const": lambda text: {"anyOf": [text, {"const": None}]},
    "described null": lambda text: {"anyOf": [text, {**NULL, "title": "None"}]},
    "allOf": lambda text: {"allOf": [{"anyOf": [text, NULL]}]},
    "reference in anyOf": lambda text: {"anyOf": [{"$ref": "#/$defs/text"}, NULL]},
    "reference to anyOf": lambda text: {"$ref": "#/$defs/optional", "description": "Where to"},
}
pytestmark = pytest.mark.parametrize("spelling", SPELLINGS)


def schema_of(spelling: str, **keywords: Any) -> dict[str, Any]:
    text = TEXT | keywords
    definitions = {"text": text, "optional": {"anyOf": [text, NULL]}}
    return {"type": "object", "properties": {"zip": SPELLINGS[spelling](text)}, "$defs": definitions}


def request_of(spelling: str) -> Any:
    unset = dict.fromkeys(("original", "message", "expires_at"))
    return SimpleNamespace(
        started_by=(), kind="input", workflow="ship", prompt="To?", payload={}, schema_=schema_of(spelling), **unset
    )


@pytest.mark.parametrize(("word", "value"), [("10115", "10115"), ("null", None)])
def test_the_terminal_reads_text_or_null(spelling: str, word: str, value: Any) -> None:
    assert changed_payload([f"zip={word}"], request_of(spelling), None) == {"zip": value}


def test_the_console_shows_a_text_field_that_may_be_empty(spelling: str) -> None:
    field = shape_of(schema_of(spelling)).fields["zip"]
    assert (field.kind, field.nullable) == ("text", True)


def test_mcp_asks_for_text(spelling: str) -> None:
    assert form_of(request_of(spelling))["requestedSchema"]["properties"]["zip"]["type"] == "string"


def test_a_password_is_redacted(spelling: str) -> None:
    assert redact({"zip": "1"}, fully=True, schema=schema_of(spelling, format="password")) == {"zip": MASK}


def test_a_secret_may_be_marked_beside_its_type(spelling: str) -> None:
    schema = schema_of(spelling)
    schema["properties"]["zip"]["writeOnly"] = True
    assert redact({"zip": "1"}, fully=True, schema=schema) == {"zip": MASK}


def test_a_duration_is_read_as_people_write_it(spelling: str) -> None:
    assert with_iso_durations({"zip": "2h"}, schema_of(spelling, format="duration")) == {"zip": "PT2H"}
