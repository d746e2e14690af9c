"""A JSON object as the input of a workflow with one parameter, here named `event`."""

import json
from dataclasses import dataclass
from typing import Any

import pytest
from pydantic import BaseModel, RootModel
from typing_extensions import TypedDict

from osprotocol._definition.parameters import Parameters
from osprotocol.cli.values import parse_input
from osprotocol.errors import InvalidValueError


class Paid(BaseModel):
    amount: int


class Named(BaseModel):
    event: str
    count: int = 1


class Settings(BaseModel):
    count: int = 1


class OpenSettings(Settings, extra="allow"):
    pass


class Typed(TypedDict, total=False):
    event: str


@dataclass
class Plain:
    event: str = "none"


def read_here(kind, value):
    return Parameters("job", {"event": kind}, {}).read(value)[1]["event"]


def read_through_schema(kind, value):
    """As `osp --url` does, which sends to the server what it makes of the schema."""
    remote = Parameters.of_schema("job", Parameters("job", {"event": kind}, {}).schema)
    return read_here(kind, json.loads(remote.dump_given(value)))


@pytest.fixture(params=[read_here, read_through_schema])
def read(request):
    return request.param


@pytest.mark.parametrize(
    ("kind", "value", "argument"),
    [
        (dict, {"kind": "paid"}, {"kind": "paid"}),
        (dict, {}, {}),
        (dict, {"event": "paid"}, {"event": "paid"}),
        (dict, {"event": {}, "id": 1}, {"event": {}, "id": 1}),
        (dict[str, int] | None, {"a": 1}, {"a": 1}),
        (Any, {"kind": "paid"}, {"kind": "paid"}),
        (RootModel[dict[str, int]], {"a": 1}, RootModel[dict[str, int]]({"a": 1})),
        (Named, {"event": "paid"}, Named(event="paid")),
        (Named, {"event": "paid", "count": 2}, Named(event="paid", count=2)),
        (Paid, {"event": "ignored", "amount": 2}, Paid(amount=2)),
        (Paid | Named, {"amount": 2}, Paid(amount=2)),
        (Settings, {}, Settings()),
        (OpenSettings, {"color": "red"}, OpenSettings(color="red")),
        (Typed, {"event": "paid"}, {"event": "paid"}),
        (Plain, {"event": "paid"}, Plain("paid")),
    ],
)
def test_an_object_that_fails_as_named_arguments_is_the_argument(read, kind, value, argument):
    assert read(kind, value) == argument


def test_no_input_is_none_for_a_required_parameter_that_allows_it():
    assert read_here(int | None, None) is None


@pytest.mark.parametrize("kind", [dict, Any])
def test_the_named_reading_stands_where_both_are_valid(read, kind):
    assert read(kind, {"event": {"a": 1}}) == {"a": 1}


@pytest.mark.parametrize(
    ("kind", "value", "path"),
    [
        (Settings, {"evnt": {"count": 2}}, "$.evnt"),
        (Settings | None, {"cuont": 2}, "$.cuont"),
        (Settings, {"event": {"count": "many"}}, "$.event.count"),
        (Settings, {"event": 5}, "$.event"),
        (Settings, {"event": {"count": 2}, "count": 3}, "$.count"),
        (OpenSettings, {"event": {"count": "many"}}, "$.event.count"),
        (Typed, {"evnt": {}}, "$.evnt"),
        (Plain, {"evnt": {}}, "$.evnt"),
        (Named, {"event": "paid", "count": "many"}, "$.event.count"),
        (int, {"evnt": 1}, "$.evnt"),
    ],
)
def test_a_mistake_is_reported_with_its_path(read, kind, value, path):
    with pytest.raises(InvalidValueError) as raised:
        read(kind, value)
    assert path in dict(raised.value.problems)


def test_a_workflow_of_two_parameters_takes_no_bare_dict():
    with pytest.raises(InvalidValueError, match="dry_rn"):
        Parameters("job", {"event": dict, "dry_run": bool}, {"dry_run": False}).read({"event": {}, "dry_rn": True})


@pytest.mark.parametrize(
    ("kind", "words", "argument"),
    [
        (dict, ["kind=paid", "count=2"], {"kind": "paid", "count": 2}),
        (dict[str, str], ["zip=12345"], {"zip": "12345"}),
        (dict, ['event={"a": 1}'], {"a": 1}),
        (Any, ["event=1"], 1),
        (Named, ["event=7"], Named(event="7")),
        (Named, ["event=paid", "count=2"], Named(event="paid", count=2)),
        (Named, ['event={"event": "paid"}'], Named(event="paid")),
        (Paid | Named, ["amount=2"], Paid(amount=2)),
    ],
)
def test_pairs_on_the_command_line_can_be_the_fields_of_the_argument(read, kind, words, argument):
    assert read(kind, parse_input(words, Parameters("job", {"event": kind}, {}).schema, "input")) == argument
