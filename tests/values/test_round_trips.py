"""What is stored comes back behaving the same, and its JSON keeps its shape."""

import json
from collections import deque
from datetime import UTC, datetime
from typing import Any

import numpy as np
import pandas as pd
import pytest
from pydantic import BaseModel

from osprotocol._values.notes_field import metadata_in
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol._values.type_metadata import metadata_for, metadata_of_field
from osprotocol.errors import InvalidValueError
from tests.values.samples import MODELS, STORED, SUMMER, Change, Tally, User, frame, observed


def dumped(annotation: Any, value: Any) -> bytes:
    return Codec[Any](annotation, "value").dump(value)[0]


@pytest.mark.parametrize("name", STORED)
def test_a_value_comes_back_the_same_on_the_first_pass_and_on_replay(name: str) -> None:
    annotation, make = STORED[name]
    data, back = Codec[Any](annotation, "value").dump(make(), lambda what, losses: pytest.fail(str(losses)))
    assert observed(back) == observed(Codec[Any](annotation, "value").load(data.decode())) == observed(make())


@pytest.mark.slow
@pytest.mark.parametrize("name", STORED)
def test_a_stored_value_is_strict_json(name: str) -> None:
    annotation, make = STORED[name]
    json.loads(dumped(annotation, make()), parse_constant=pytest.fail)


@pytest.mark.slow
@pytest.mark.parametrize("name", STORED)
def test_a_type_that_can_be_stored_has_a_json_schema(name: str) -> None:
    json.dumps(Codec[Any](STORED[name][0], "value").schema())


@pytest.mark.slow
@pytest.mark.parametrize("name", MODELS)
@pytest.mark.parametrize("by_name", [True, False], ids=["message", "answer"])
def test_a_value_comes_back_the_same_through_the_type_of_its_receiver(name: str, by_name: bool) -> None:
    annotation, make = MODELS[name]
    text = dump_untyped(make(), "value", "message" if by_name else "answer")
    assert observed(Codec[Any](annotation, "value").load(text)) == observed(make())


@pytest.mark.parametrize(
    ("annotation", "value", "shown"),
    [
        (Change, Change(name="new"), {"name": "new", "phone": None, "tags": []}),
        (User, User.model_validate({"userId": 7}), {"user_id": 7, "nick": "", "city": ""}),
        (datetime, SUMMER, "2026-07-01T12:00:00+02:00"),
        (deque[int], deque([1], 3), [1]),
        (dict, {"n": np.int64(3), "gap": pd.NA, "never": pd.NaT}, {"n": 3, "gap": None, "never": None}),
    ],
)
def test_the_json_keeps_its_shape(annotation: Any, value: Any, shown: Any) -> None:
    assert json.loads(dumped(annotation, value)) == shown


@pytest.mark.parametrize(
    ("annotation", "value"),
    [(list[Change], []), (datetime, datetime(2026, 1, 1, tzinfo=UTC)), (Any, {"a": (1,)})],
)
def test_there_is_no_annex_if_nothing_would_be_lost(annotation: Any, value: Any) -> None:
    data = dumped(annotation, value)
    assert data == data.rstrip()


def test_the_annex_of_many_similar_items_is_small() -> None:
    data = dumped(list[Change], [Change(name="x")] * 10_000)
    assert len(data) < 1.05 * len(data.rstrip())


def test_an_annex_that_was_stored_is_still_read() -> None:
    """Its format never changes."""
    bits = "b28e8333f212735395626b01"
    annex = f"{int(bits, 16):0{4 * len(bits)}b}".replace("0", " ").replace("1", "\t")
    assert Codec[Change](Change, "value").load('{"name":"a","phone":null}' + annex).model_fields_set == {"name"}


def test_a_note_on_a_field_that_the_type_no_longer_has_is_ignored() -> None:
    class Before(BaseModel):
        at: datetime
        name: str = ""

    assert Codec[Change](Change, "value").load(dumped(Before, Before(at=SUMMER))) == Change(name="")


@pytest.mark.parametrize(
    "notes", [{"as": "os.system"}, {"numpy": ["O"]}, {"fields": 1}, {"array": True}, {"pandas": ["Timestamp"]}]
)
def test_a_note_that_nobody_writes_is_an_error(notes: dict[str, Any]) -> None:
    text = '{"a":1}' if "fields" in notes else '"text"'
    with pytest.raises(InvalidValueError, match="cannot be restored"):
        Codec[Any](Any, "value").load(text + metadata_for(notes))


def test_a_damaged_annex_is_an_error() -> None:
    with pytest.raises(InvalidValueError, match="cannot be restored"):
        Codec[Change](Change, "value").load(dumped(Change, Change(name="a"))[:-9])


def test_the_annexes_of_a_body_are_found_by_their_field() -> None:
    one, other = metadata_for({"fold": 1}), metadata_for({"maxlen": 2})
    body = f'{{ "inputs" : [ {{"inputs":1}}{one}, 2 ,"]"{other}], "value":3{other}}}'.encode()
    assert metadata_in(body, {}) == {"/inputs/0": one, "/inputs/2": other, "/value": other}


def test_json_from_outside_cannot_set_a_field_with_init_false() -> None:
    assert Codec[Tally](Tally, "value").load('{"name":"a","count":5}').count == 0


def test_storing_does_not_change_what_a_class_accepts() -> None:
    dumped(User, User.model_validate({"userId": 7}))
    with pytest.raises(ValueError, match="userId"):
        User.model_validate({"user_id": 7})


def test_an_array_comes_back_writable() -> None:
    assert Codec[Any](Any, "value").dump(np.zeros(2))[1].flags.writeable


def test_a_frame_comes_back_writable() -> None:
    back = Codec[Any](Any, "value").dump(frame())[1]
    for position in [at for at, dtype in enumerate(back.dtypes) if str(dtype) != "object"]:
        back.iloc[0, position] = back.iloc[2, position]
    back.iloc[0, 0] = 9
    assert back["int"].tolist() == [9, 2, 3]


def test_a_text_that_looks_like_an_array_stays_a_text() -> None:
    text = json.loads(dumped(Any, np.zeros(2)))
    assert Codec[Any](Any, "value").dump({"a": text})[1] == {"a": text}


def test_the_value_in_the_answer_to_skip_a_step_keeps_its_unset_fields() -> None:
    answer = dump_untyped({"action": "skip", "value": Change(name="a")}, "answer", "answer")
    value = json.dumps(json.loads(answer)["value"]) + metadata_of_field(answer, "value")
    assert Codec[Change](Change, "value").load(value).model_fields_set == {"name"}
