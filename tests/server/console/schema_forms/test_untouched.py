"""A field that nobody touched keeps its exact value."""

import datetime as dt
import re
from decimal import Decimal
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from pydantic import BaseModel, Field, SecretStr

from osprotocol._lifecycle.edits import Editable
from osprotocol._text.numbers import DecimalMark
from osprotocol._values.edits.unchanged_parts import with_notes_of, zones_in
from osprotocol._values.json import decode, encode
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol._values.type_metadata import notes_in
from osprotocol.server.console.rendering import environment
from osprotocol.server.console.schema_forms.entries import Entries
from osprotocol.server.console.schema_forms.fields import Form
from osprotocol.server.console.schema_forms.parsing import ParsedForm, parse_form
from osprotocol.server.console.schema_forms.prefill import HIDDEN
from osprotocol.server.console.schema_forms.shapes import ABSENT
from tests.server.console.models import exactly, generated, with_defaults
from tests.server.console.reading import form_in

SEEDS = range(100)
MARKS: tuple[DecimalMark, ...] = (".", ",", None)
PAGE = environment.from_string('{% import "_form.html" as draw %}<form action="/">{{ draw.fields(root) }}</form>')


class Meeting(BaseModel):
    at: dt.datetime


def sent_back(form: Form) -> Entries:
    """What a browser sends for a form that nobody touched."""
    html = re.sub(r"\r\n?", "\n", PAGE.render(root=form.root)).replace("\0", "\ufffd")
    entries: Entries = {}
    for name, text in form_in(html, "/"):
        entries.setdefault(name, []).append(text)
    return entries


def submit(schema: Any, known: Any = ABSENT, mark: DecimalMark = ".", **typed: str) -> ParsedForm:
    """Type into some inputs, and send the form. Names have ``__`` for ``/``."""
    entries = sent_back(Form(schema, initial=known, mark=mark))
    entries |= {f"v/{name.replace('__', '/')}": [text] for name, text in typed.items()}
    return parse_form(Form(schema, entries, initial=known, mark=mark), is_typed=True)


def object_of(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": {"n": {"type": "integer"}, **properties}}


@pytest.mark.slow
def test_generated_payloads_keep_every_field_but_the_edited_one() -> None:
    """As JSON, key by key, and as the Python value that the workflow gets."""
    for seed in SEEDS:
        value, mark = generated(seed), MARKS[seed % 3]
        text = dump_untyped(value, "payload", "editable")
        editable, payload = Editable(type(value), text), decode(text)
        assert submit(editable.schema, payload, mark).value is payload, seed
        edited, problems = submit(editable.schema, payload, mark, counter="2")
        assert (encode(edited), problems) == (encode({**payload, "counter": 2}), ()), seed
        got = editable.load(with_notes_of(text, encode(edited)))
        assert exactly(got) == exactly(value.model_copy(update={"counter": 2})), seed
        assert got.model_fields_set == value.model_fields_set, seed


@pytest.mark.slow
def test_generated_defaults_reach_the_code_as_they_are() -> None:
    """In the form of a question, and in the one that starts a run."""
    for seed in SEEDS:
        model = with_defaults(generated(seed))
        codec: Codec[Any] = Codec(model, "answer")
        answer, problems = submit(codec.schema(), mark=MARKS[seed % 3], counter="2")
        assert problems == (), seed
        assert exactly(codec.load(encode(answer))) == exactly(model(counter=2)), seed


def test_a_key_that_is_absent_stays_absent() -> None:
    """Also with a default, or where null would fit."""
    schema = object_of(a={"type": "string", "default": "x"}, b={"type": ["string", "null"]})
    assert submit(schema, {"n": 1}, n="2").value == {"n": 2}


def test_a_value_of_another_type_than_its_field_stays() -> None:
    """A type may convert it, as pydantic does with a timestamp."""
    schema = object_of(at={"type": "string", "format": "date-time"}, rows={"type": "array", "items": {}})
    assert submit(schema, {"n": 1, "at": 1700000000, "rows": "a,b"}, n="2").value == {
        "n": 2, "at": 1700000000, "rows": "a,b",
    }  # fmt: skip


def test_the_same_number_in_another_notation_is_no_change() -> None:
    """It would reset the votes."""
    assert encode(submit(object_of(x={"type": "number"}), {"x": 12.0}, x="12").value) == '{"x":12.0}'


def test_a_field_that_is_written_under_an_alias_is_filled_in() -> None:
    """And is changed under that alias."""

    class Aliased(BaseModel):
        amount: int = Field(serialization_alias="Amount")

    schema = Codec(Aliased, "payload").schema()
    assert Form(schema, initial={"Amount": 5}).root.fields[0].value == "5"
    assert submit(schema, {"Amount": 5}, amount="6") == ({"Amount": 6}, ())


ROWS = {"type": "array", "items": object_of(at={"type": "string", "format": "date-time"})}
KNOWN_ROWS = [{"n": number, "at": f"2030-01-01T00:00:00.00000{number}Z", "other": number} for number in (1, 2)]


def test_rows_keep_their_values_when_another_one_is_removed() -> None:
    """They are known by their first position."""
    entries = Form(ROWS, initial=KNOWN_ROWS).edited("remove:v/0")
    assert parse_form(Form(ROWS, entries, initial=KNOWN_ROWS)).value == KNOWN_ROWS[1:]


def test_a_new_row_inherits_nothing_from_a_removed_one() -> None:
    """Not even what the form has no field for."""
    entries = Form(ROWS, Form(ROWS, initial=KNOWN_ROWS).edited("remove:v/1"), initial=KNOWN_ROWS).edited("add:v")
    assert entries is not None
    assert parse_form(Form(ROWS, entries | {"v/2/n": ["9"]}, initial=KNOWN_ROWS)).value == [KNOWN_ROWS[0], {"n": 9}]


def test_a_time_keeps_its_zone_on_another_date() -> None:
    """From summer to winter, the offset changes and the time of day does not."""
    berlin = ZoneInfo("Europe/Berlin")
    text = dump_untyped({"at": dt.datetime(2030, 7, 1, 9, tzinfo=berlin)}, "payload", "editable")
    editable, payload = Editable(Meeting, text), decode(text)
    start = {"initial": payload, "zones": zones_in(payload, notes_in(text))}
    entries = sent_back(Form(editable.schema, **start)) | {"v/at": ["2030-12-01T09:00"]}
    got = editable.load(with_notes_of(text, encode(parse_form(Form(editable.schema, entries, **start)).value))).at
    assert (got, got.tzinfo) == (dt.datetime(2030, 12, 1, 9, tzinfo=berlin), berlin)


def test_a_time_zone_moves_with_its_row() -> None:
    """The annex goes by position."""
    moments = [dt.datetime(2030, 1, 1, tzinfo=ZoneInfo(name)) for name in ("Europe/Paris", "Asia/Tokyo")]
    text = dump_untyped(moments, "payload", "editable")
    [got] = Editable(list[dt.datetime], text).load(with_notes_of(text, encode(decode(text)[1:])))
    assert got.tzinfo == ZoneInfo("Asia/Tokyo")


@pytest.mark.parametrize("large", [list(range(500)), ["é" * 1_000] * 150], ids=["many rows", "many bytes"])
def test_what_is_too_large_for_controls_stays_whole(large: list[Any]) -> None:
    """And the form is small enough to be sent."""
    schema, known = object_of(rows={"type": "array", "items": {}}), {"n": 1, "rows": large}
    assert len(sent_back(Form(schema, initial=known))) <= 2
    assert submit(schema, known, n="2") == ({"n": 2, "rows": large}, ())


@pytest.mark.parametrize("field", [{}, {"type": "object", "properties": {"$file": {"type": "string"}}}])
def test_a_file_has_no_control_and_stays(field: dict[str, Any]) -> None:
    """Whatever is sent for it."""
    schema, known = object_of(scan=field), {"n": 1, "scan": {"$file": "abc", "name": "a.pdf"}}
    assert list(sent_back(Form(schema, initial=known))) == ["v/n"]
    assert submit(schema, known, n="2", scan="null").value == {**known, "n": 2}


def test_the_mask_of_a_secret_default_is_never_sent() -> None:
    """The default itself applies."""

    class Login(BaseModel):
        n: int
        key: SecretStr = SecretStr("real")

    assert submit(Login.model_json_schema(), n="2") == ({"n": 2}, ())


def test_a_redacted_value_has_to_be_typed_again() -> None:
    """As when a run starts with the input of another one."""
    schema = {**object_of(key={"type": "string"}), "required": ["key"]}
    assert submit(schema, {"n": 1, "key": HIDDEN}).problems == (("$.key", "is required"),)


def test_a_new_time_zone_keeps_the_fraction_of_a_second() -> None:
    """The picker does not show it."""
    schema, known = {"type": "string", "format": "date-time"}, "2030-01-15T09:30:00.123456Z"
    form = Form(schema, {"v": ["2030-01-15T09:30"], "v#zone": ["Europe/Berlin"]}, initial=known)
    assert parse_form(form).value == "2030-01-15T09:30:00.123456+01:00"


class Price(BaseModel):
    amount: Decimal = Field(gt=0, decimal_places=2)


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        ("much", "must be a number, for example 12,5"),
        ("-1", "must be greater than 0"),
        ("0,125", "must have no more than 2 decimal places"),
        ("1.250", "1.250 can be read in two ways; type 1250 or 1,25"),
    ],
)
def test_a_decimal_is_checked_at_its_field(typed: str, problem: str) -> None:
    """Its JSON Schema lets any text through."""
    assert submit(Codec(Price, "answer").schema(), mark=",", amount=typed).problems == (("$.amount", problem),)


def test_a_field_shows_a_number_with_the_reader_s_decimal_mark() -> None:
    """As it is read when it is changed."""
    assert Form({"type": "number"}, initial=1.125, mark=",").root.value == "1,125"
