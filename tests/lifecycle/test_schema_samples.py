"""How the problems of a large value are found in its first items."""

import pytest

from osprotocol._lifecycle.schema import Strictness, problems_in, with_type_mark

NUMBERS = {"type": "array", "items": {"type": "integer"}}
MANY = 60_000


def test_a_hundred_problems_are_all_listed_wherever_they_are():
    value = ["x", 1, 1] * 100
    assert [path for path, _ in problems_in(value, NUMBERS)] == [f"$[{index}]" for index in range(0, 300, 3)]


def test_more_problems_are_counted():
    assert problems_in(["x"] * 101, NUMBERS)[9:] == (("$[9]", "must be an integer"), ("$", "has 101 problems in all"))


@pytest.mark.parametrize("length", [5_000, MANY])
def test_only_the_first_items_of_a_wrong_list_are_searched(length):
    assert problems_in(["x"] * length, NUMBERS)[-1] == ("$", "has 200 or more problems in all")


@pytest.mark.parametrize(
    "schema",
    [{**NUMBERS, "minItems": MANY}, {"anyOf": [{**NUMBERS, "minItems": MANY}, {"type": "null"}]}],
    ids=["list", "union"],
)
def test_a_value_that_its_type_converts_is_not_rejected_for_the_length_of_its_sample(schema):
    assert problems_in(["5"] * MANY, with_type_mark(schema)) == ()


def test_a_field_behind_the_sample_does_not_count_as_missing():
    schema = {"type": "object", "required": ["last"], "additionalProperties": {"type": "integer"}}
    value = {f"k{number}": "5" for number in range(MANY)} | {"last": 1}
    assert problems_in(value, with_type_mark(schema)) == ()


def test_a_large_payload_that_releases_have_accepted_still_passes():
    assert problems_in(["x"] * MANY, NUMBERS, Strictness.SHAPE) == ()
