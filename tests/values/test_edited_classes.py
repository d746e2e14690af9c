"""An edit in plain JSON leaves the members of a union their classes."""

from typing import Literal

import pytest
from pydantic import BaseModel, Field, create_model

from osprotocol import Context, testing, workflow
from osprotocol._lifecycle.edits import Editable, edited_text
from osprotocol._values.json import encode
from osprotocol._values.serialization.provenance import provenance_of
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol._values.type_metadata import metadata_for

Unknown, Paid, Declined = (create_model(name, cents=int) for name in ("Unknown", "Paid", "Declined"))
Outcome = Unknown | Paid | Declined  # what has no class is read as the first
P1, P2, D1, D2 = Paid(cents=1), Paid(cents=2), Declined(cents=1), Declined(cents=2)
ONE, TWO = {"cents": 1}, {"cents": 2}


class Case(BaseModel):
    outcome: Outcome
    note: str = "a"


def edited(kind, payload, *edits):
    text = dump_untyped(payload, "payload", "editable")
    editable = Editable(kind, text, payload)
    for edit in edits:
        text = edited_text(text, dump_untyped(edit, "edit", "edit"), encode(editable.stored_schema))
    return editable.approved(text)


@pytest.mark.parametrize("is_replayed", [False, True])
@pytest.mark.parametrize("first", [{"outcome": ONE, "note": "b"}, Case(outcome=P1, note="b")])
async def test_a_second_approver_keeps_the_classes_that_the_first_left(first, is_replayed):
    seen = []

    @workflow(name=f"edited_classes.{type(first).__name__.lower()}.{int(is_replayed)}")
    async def review(ctx: Context) -> None:
        seen.append((await ctx.wait_for_approval("?", payload=Case(outcome=D1), edit=Case, required=2)).value)
        await ctx.sleep(60)

    async with testing.connect(always_park=is_replayed):
        run = await review.start()
        await run.approve(value=first, by="ann")
        for person in ("bob", "ann"):
            await run.approve(value={"outcome": ONE, "note": "c"}, by=person)
        await run.result
    assert len(seen) > is_replayed
    assert seen == [Case(outcome=P1 if isinstance(first, Case) else D1, note="c")] * len(seen)


def test_an_edited_member_keeps_its_class():
    assert edited(Outcome, D1, TWO) == D2


def test_classes_follow_the_keys_of_nested_dicts():
    payload = {"a": [Case(outcome=P1), None], "b": [Case(outcome=D1)]}
    edit = {"new": [], "b": [{"outcome": ONE}], "a": [{"outcome": TWO}, None]}
    assert edited(dict[str, list[Case | None]], payload, edit) == payload | {"new": [], "a": [Case(outcome=P2), None]}


def test_an_instance_among_plain_json_keeps_its_own_class():
    assert edited(dict[str, Outcome], {"a": D1, "b": D1}, {"a": ONE, "b": P2}) == {"a": D1, "b": P2}


@pytest.mark.parametrize("key", ["outcome", "Result"])
@pytest.mark.parametrize("option", ["alias", "serialization_alias"])
def test_a_field_with_an_alias_keeps_its_class(option, key):
    kind = create_model("Aliased", outcome=(Outcome, Field(**{option: "Result"})))
    assert edited(kind, kind.model_construct(outcome=D1), {key: {"cents": 3}}, {key: TWO}).outcome == D2


def test_a_subclass_is_still_read_as_its_member():
    assert edited(Outcome, create_model("Stolen", __base__=Declined)(cents=1), TWO) == D2


@pytest.mark.parametrize(
    ("payload", "cents", "classes"),
    [
        ([P1, D2], [2], [Declined]),
        ([P1, D2], [2, 1], [Declined, Paid]),
        ([P1, D2], [3, 1, 2], [Unknown, Paid, Declined]),
        ([P1, D2], [2, 3], [Declined, Unknown]),
        ([P1, D2], [2, 2], [Paid, Declined]),
        ([P1, D2], [3], [Unknown]),
        ([P1, D2], [3, 4], [Unknown, Unknown]),
        ([D1, D2], [3, 4], [Declined, Declined]),
        ([P1, D1], [3, 1], [Paid, Declined]),
        ([P1, D1], [1], [Unknown]),
        ([D1, D1], [1], [Declined]),
        ([P2, P1, D1], [1, 1], [Paid, Declined]),
    ],
)
def test_an_item_keeps_its_class_unless_that_would_be_a_guess(payload, cents, classes):
    assert list(map(type, edited(list[Outcome], payload, [{"cents": amount} for amount in cents]))) == classes


@pytest.mark.parametrize(("notes", "classes"), [("ab", [Paid, Declined]), ("ba", [Unknown, Unknown])])
def test_a_unique_field_shows_that_edited_items_stayed_in_place(notes, classes):
    payload = [Case(outcome=P1, note="a"), Case(outcome=D1, note="b")]
    cases = edited(list[Case], payload, [{"outcome": TWO, "note": note} for note in notes])
    assert [type(case.outcome) for case in cases] == classes


@pytest.mark.parametrize("edit", [{"kind": "large"}, {"cents": 10}, {"reason": "late"}])
def test_an_edit_may_choose_another_member(edit):
    small = create_model("Small", kind=(Literal["small"], "small"), cents=(int, Field(lt=10)))
    other = create_model("Other", kind=str, cents=int, reason=(str, ""))
    assert type(edited(small | other, small(cents=1), {"kind": "small", "cents": 1} | edit)) is other


def test_a_damaged_layout_is_not_carried_over():
    before = encode(ONE) + metadata_for({"of": [{"Paid": {}, "?": [7]}]})
    schema = encode(Editable(Outcome, encode(ONE)).stored_schema)
    assert not provenance_of(edited_text(before, encode(TWO), schema)).layout


def test_an_edit_gets_no_classes_where_no_union_chooses_between_them():
    before = dump_untyped(D1, "payload", "editable")
    schema = encode(Editable(Declined | None, before, D1).stored_schema)
    assert edited_text(before, encode(TWO), schema) == encode(TWO)
