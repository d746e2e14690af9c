"""The mark on declared secrets changes nothing but who sees them."""

from typing import Annotated

import pytest
from pydantic import BaseModel, Field

from osprotocol._definition.parameters import Parameters, digest_of_input
from osprotocol._values.edits.unchanged_parts import with_notes_of
from osprotocol._values.redaction import redact_json, secrets_schema_of
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol._values.type_metadata import metadata_for

Pin = Annotated[str, Field(json_schema_extra={"writeOnly": True})]


class Card(BaseModel):
    pin: Pin


@pytest.mark.parametrize("rest", [1, (1, 2)])
def test_declaring_a_secret_keeps_the_digest_of_an_input(rest):
    plain, marked = (Parameters("w", {"pin": one, "rest": list}, {}).dump(("1", [rest]), {}) for one in (str, Pin))
    assert (secrets_schema_of(plain), bool(secrets_schema_of(marked)), digest_of_input(marked)) == (
        None,
        True,
        digest_of_input(plain),
    )


def test_a_mark_does_not_grow_with_a_dict():
    few, many = (Codec(dict[int, Pin], "pins").dump(dict.fromkeys(range(size), "1"))[0] for size in (50, 500))
    assert secrets_schema_of(few) == secrets_schema_of(many) == {"additionalProperties": {"writeOnly": True}}


def test_an_edit_as_plain_json_keeps_the_mark_of_an_earlier_edit():
    first = with_notes_of("{}", dump_untyped({"card": Card(pin="1")}, "edit", "edit"))
    second = with_notes_of(first, '{"card":{"pin":"2"}}')
    assert redact_json(second.encode(), fully=True) == b'{"card":{"pin":"[redacted]"}}'


@pytest.mark.parametrize(
    "annex", [metadata_for({"secrets": 7}), metadata_for({"secrets": {}})[:-24]], ids=["wrong", "cut"]
)
def test_a_damaged_mark_hides_the_whole_value(annex):
    assert redact_json(f'{{"pin":"1"}}{annex}'.encode(), fully=True) == b'"[redacted]"'
