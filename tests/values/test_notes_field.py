"""The `notes` field brings back an annex, and the order of keys that it depends on."""

import json
from datetime import date
from typing import Any

import pytest

from osprotocol._foundation import limits
from osprotocol._values.edits.unchanged_parts import with_notes_of
from osprotocol._values.json import encode
from osprotocol._values.notes_field import metadata_in, values_with_metadata, with_notes, without_notes
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.type_metadata import metadata_for
from osprotocol.errors import InvalidValueError, LimitExceededError
from tests.values.samples import MODELS, OWN, observed

UNTYPED = Codec[Any](Any, "value")
ARRIVE_SORTED = {"OrderedDict", "numpy scalars in a dict"}
"""No note on these samples depends on the order of their keys."""
BY_POSITION = {2: {9: date(2027, 1, 1), "8": "2027-01-01"}, "1": [{"b": 1, "a": 2}]}


def after_gateway(data: bytes) -> dict[str, Any]:
    body = b'{"value":%b}' % data
    return dict(json.loads(json.dumps(json.loads(with_notes(body, values_with_metadata(body))), sort_keys=True)))


def received(fields: dict[str, Any]) -> str:
    annex = metadata_in(encode(fields).encode(), fields).get("/value", "")
    return encode(fields["value"]) + annex


@pytest.mark.parametrize("name", sorted((MODELS | OWN).keys() - ARRIVE_SORTED))
def test_a_value_is_the_same_after_its_keys_were_sorted(name: str) -> None:
    annotation, make = (MODELS | OWN)[name]
    codec = Codec[Any](annotation, "value")
    data, _ = codec.dump(make())
    assert observed(codec.load(received(after_gateway(data)))) == observed(codec.load(data))


def test_notes_by_position_get_their_order_back_at_every_depth() -> None:
    data, _ = UNTYPED.dump(BY_POSITION)
    assert received(after_gateway(data)) == data.decode()


def test_notes_by_position_are_rejected_for_other_keys() -> None:
    fields = after_gateway(UNTYPED.dump(BY_POSITION)[0])
    del fields["value"]["2"]["8"]
    with pytest.raises(InvalidValueError, match="for a value with other keys"):
        received(fields)


@pytest.mark.parametrize("entry", ["", "é", "AAAA", "{annex}.AAAA", "{annex}.?"])
def test_a_damaged_entry_is_rejected(entry: str) -> None:
    fields = after_gateway(UNTYPED.dump(date(2027, 1, 1))[0])
    fields["notes"]["/value"] = entry.format(annex=fields["notes"]["/value"])
    with pytest.raises(InvalidValueError, match=r"\$\.notes\./value: is damaged"):
        received(fields)


def test_the_field_holds_no_more_than_whitespace_could(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "VALUE_BYTES", 100)
    with pytest.raises(LimitExceededError):
        received({"value": 1, "notes": {"/value": "A" * 20}})


def test_a_damaged_annex_gets_no_entry() -> None:
    assert after_gateway(b"[]" + metadata_for({"as": "tuple"})[:20].encode()) == {"value": []}


@pytest.mark.parametrize("indent", [None, 2])
@pytest.mark.parametrize("names", ["notes a b", "a notes b", "a b notes"])
def test_the_field_is_removed_wherever_it_is(names: str, indent: int | None) -> None:
    fields = {name: {"notes": "é,}"} for name in names.split()}
    body = json.dumps(fields, indent=indent).encode()
    del fields["notes"]
    assert without_notes(body).decode() == json.dumps(fields, indent=indent)


def test_the_untouched_part_of_an_edit_keeps_its_types_when_its_keys_were_sorted() -> None:
    before = UNTYPED.dump({"kept": BY_POSITION, "count": 1})[0].decode()
    after = json.dumps(json.loads(before) | {"count": 2}, sort_keys=True)
    assert UNTYPED.load(with_notes_of(before, after)) == {"kept": BY_POSITION, "count": 2}
