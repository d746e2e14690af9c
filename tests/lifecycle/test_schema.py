"""Answers against JSON Schemas. The references are pydantic for types, and the package `jsonschema` for schemas."""

import dataclasses
import enum
import json
import random
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple

import jsonschema
import numpy as np
import pytest
from pydantic import (
    AliasPath,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    OnErrorOmit,
    PlainValidator,
    SkipValidation,
    StringConstraints,
    field_validator,
    model_validator,
)

from osprotocol import Link
from osprotocol._lifecycle.schema import Strictness, problems_in, problems_of_schema, with_type_mark
from osprotocol._lifecycle.schema_graph import moved_to
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import InvalidValueError


class Rights(enum.Flag):
    READ = 1
    WRITE = 2


class Level(enum.IntEnum):
    LOW = 1
    HIGH = 2


class Currency(enum.Enum):
    EUR = "eur"

    @classmethod
    def _missing_(cls, value):
        return cls.EUR if value == "EUR" else None


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"


class Dog(BaseModel):
    kind: Literal["dog"] = "dog"


class Point(NamedTuple):
    x: int
    y: int


class Stripped(BaseModel):
    model_config = ConfigDict(str_strip_whitespace=True)
    code: str = Field(max_length=2)


class Numbered(BaseModel):
    model_config = ConfigDict(coerce_numbers_to_str=True)
    code: str


class Nested(BaseModel):
    name: str = Field(validation_alias=AliasPath("person", "name"))


class Aliased(BaseModel):
    model_config = ConfigDict(extra="forbid")
    due_at: int = Field(alias="dueAt")


class Split(BaseModel):
    tags: list[str]
    count: int = 0

    @field_validator("tags", mode="before")
    @classmethod
    def split(cls, value):
        return value.split(",") if isinstance(value, str) else value


class FromText(BaseModel):
    name: str

    @model_validator(mode="before")
    @classmethod
    def read(cls, value):
        return {"name": value} if isinstance(value, str) else value


class Wrapping(BaseModel):
    name: str

    @model_validator(mode="wrap")
    @classmethod
    def read(cls, value, handler):
        return handler({"name": value} if isinstance(value, str) else value)


class OwnInit(BaseModel):
    name: str

    def __init__(self, **fields):
        super().__init__(**{"name": "anonymous", **fields})


@dataclasses.dataclass
class Tree:
    value: int
    children: list["Tree"]


Cents = Annotated[float, Field(multiple_of=0.01)]
ACCEPTED = [
    (Cents, 19.99),
    (Cents, 0.1 + 0.2),
    (Annotated[Decimal, Field(multiple_of=Decimal("0.01"), decimal_places=2)], "19.99"),
    (Decimal, " 1_000.5E-7 "),
    (Decimal | str, "abc"),
    (Decimal | None, "١٢"),
    (Link, {"$link": "HTTPS://example.com"}),
    (int, "5"),
    (int, 5.0),
    (int | None, "5"),
    (float, "1.5"),
    (bool, "yes"),
    (bool, 1),
    (datetime, 1_700_000_000),
    (datetime, "2026-01-01T10:00:00"),
    (date, 86_400),
    (timedelta, 90.5),
    (Rights, 3),
    (Level, "2"),
    (Currency, "EUR"),
    (Annotated[set[int], Field(max_length=1)], [1, 1]),
    (Annotated[Cat | Dog, Field(discriminator="kind")], {"kind": "dog"}),
    (Cat | Dog, {}),
    (Point, {"x": 1, "y": 2}),
    (Stripped, {"code": " ab "}),
    (Annotated[str, StringConstraints(strip_whitespace=True, pattern="^a$")], " a "),
    (Annotated[str, Field(pattern=r"^\w+$")], "Müller"),
    (Annotated[bytes, Field(min_length=2)], "é"),
    (Numbered, {"code": 7}),
    (Nested, {"person": {"name": "ann"}}),
    (Aliased, {"due_at": 1}),
    (Aliased, {"dueAt": 1}),
    (Split, {"tags": "a,b"}),
    (FromText, "ann"),
    (list[Wrapping], ["ann"]),
    (OwnInit, {}),
    (Annotated[int, BeforeValidator(lambda text: str(text).removesuffix("%")), Field(le=100)], "5%"),
    (Annotated[int, PlainValidator(lambda text: len(str(text)), json_schema_input_type=int)], "abc"),
    (SkipValidation[int], "abc"),
    (list[OnErrorOmit[int]], [1, "x"]),
    (Tree, {"value": 1, "children": [{"value": "2", "children": []}]}),
    (np.float32, None),
    (np.float32, 1.5),
]


def accepts(annotation, value):
    try:
        Codec(annotation, "answer").load(json.dumps(value))
    except InvalidValueError, TypeError:
        return False
    return True


def problems_for(annotation, value):
    return problems_in(value, with_type_mark(Codec(annotation, "answer").schema()))


@pytest.mark.parametrize(("annotation", "value"), ACCEPTED, ids=range(len(ACCEPTED)))
def test_what_the_type_accepts_passes(annotation, value):
    assert accepts(annotation, value)
    assert problems_for(annotation, value) == ()


@pytest.mark.parametrize("annotation", [annotation for annotation, _ in ACCEPTED], ids=range(len(ACCEPTED)))
def test_no_value_of_another_sample_is_rejected_if_the_type_accepts_it(annotation):
    schema = with_type_mark(Codec(annotation, "answer").schema())
    values = [value for _, value in ACCEPTED] + [True, False, 0, "", "1", [], [1, 2]]
    assert [value for value in values if problems_in(value, schema) and accepts(annotation, value)] == []


@pytest.mark.parametrize(
    ("annotation", "value", "problem"),
    [
        (Cents, 19.995, ("$", "must be a multiple of 0.01")),
        (Decimal, "1,5", ("$", "must be a number such as 12.5")),
        (Link, {"$link": "example.com"}, ("$.$link", "must match ^ *[hH][tT][tT][pP][sS]?:")),
        (int, "five", ("$", "must be an integer")),
        (int, 5.5, ("$", "must be an integer")),
        (Level, 3, ("$", "must be one of 1, 2")),
        (Aliased, {}, ("$.dueAt", "is required")),
        (Aliased, {"due_at": "x"}, ("$.due_at", "must be an integer")),
        (Split, {"tags": "a", "count": []}, ("$.count", "must be an integer")),
        (Tree | None, {"value": 1, "children": [{"children": []}]}, ("$.children[0].value", "is required")),
    ],
)
def test_what_the_type_cannot_convert_is_named(annotation, value, problem):
    assert problems_for(annotation, value) == (problem,)


@pytest.mark.parametrize("strictness", Strictness)
def test_every_price_in_cents_passes(strictness):
    schema = {"items": {"type": "number", "multipleOf": 0.01}}
    assert problems_in([cents / 100 for cents in range(1, 10_001)], schema, strictness) == ()


LEAVES = [None, True, False, 0, 1, 2, 1.5, "", "a", "ab", "b"]


def some_value(chance, depth=2):
    kind = chance.randrange(4) if depth else 0
    if kind < 2:
        return chance.choice(LEAVES)
    if kind == 2:
        return [some_value(chance, depth - 1) for _ in range(chance.randrange(4))]
    return {key: some_value(chance, depth - 1) for key in chance.sample("abc", chance.randrange(4))}


def some_schema(chance, depth=2):
    def inner():
        return some_schema(chance, depth - 1) if depth else chance.choice([True, False, {"$ref": "#/$defs/A"}])

    makers = {
        "type": lambda: chance.sample(["string", "integer", "number", "boolean", "null", "array", "object"], 3),
        "enum": lambda: chance.sample(LEAVES, 4),
        "const": lambda: chance.choice(LEAVES),
        "pattern": lambda: chance.choice(["^a", "b$", "^(?!ab)"]),
        "required": lambda: chance.sample("abc", 1),
        "dependentRequired": lambda: {"a": ["b"]},
        "uniqueItems": lambda: True,
        **dict.fromkeys(
            ["minimum", "exclusiveMaximum", "multipleOf", "maxLength", "minItems", "maxProperties"], lambda: 2
        ),
        **dict.fromkeys(["anyOf", "oneOf", "allOf", "prefixItems"], lambda: [inner(), inner()]),
        **dict.fromkeys(["properties", "patternProperties", "dependentSchemas"], lambda: {"a": inner()}),
        **dict.fromkeys(["not", "if", "then", "else", "items", "contains", "propertyNames"], inner),
        **dict.fromkeys(["additionalProperties", "unevaluatedProperties", "unevaluatedItems"], inner),
    }
    return {keyword: makers[keyword]() for keyword in chance.sample(sorted(makers), 3)}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_schema_without_a_type_is_enforced_as_another_validator_does(seed):
    chance = random.Random(seed)
    for _ in range(60):
        schema = {**some_schema(chance), "$defs": {"A": {"type": "string"}}}
        other = jsonschema.Draft202012Validator(schema)
        for value in (some_value(chance) for _ in range(15)):
            problems = problems_in(value, schema)
            assert (not problems) == other.is_valid(value), (schema, value)
            assert not [message for _, message in problems if "cannot be checked" in message]


@pytest.mark.parametrize(
    "schema",
    [
        {"$ref": "#/definitions/Name", "definitions": {"Name": {"type": "string"}}},
        {"$ref": "#/components/a%20b", "components": {"a b": {"type": "string"}}},
        {"anyOf": [{"type": "string"}, {"type": "array", "items": {"$ref": "#"}}]},
        {"$schema": "http://json-schema.org/draft-07/schema#", "type": "string", "items": [{"type": "null"}]},
        {"$schema": "urn:unknown", "$id": "not a URI", "description": None, "type": "string", "required": ["a", "a"]},
    ],
)
def test_schemas_as_other_tools_write_them_are_enforced(schema):
    assert (problems_of_schema(schema), problems_in("a", schema)) == ((), ())
    assert problems_in(1, schema)


@pytest.mark.parametrize("keyword", ["$ref", "$dynamicRef"])
@pytest.mark.parametrize("reference", ["other.json", "https://schemas.example/a.json#/a"])
def test_a_reference_to_another_document_is_refused(keyword, reference):
    assert [path for path, _ in problems_of_schema({"not": {keyword: reference}})] == [f"$.not.{keyword}"]


def test_a_schema_inside_another_keeps_its_references():
    inner = {"items": {"$ref": "#/definitions/A"}, "definitions": {"A": {"type": "string"}}}
    outer = {"properties": {"arguments": moved_to(inner, "/properties/arguments")}}
    assert problems_in({"arguments": [1]}, outer) == (("$.arguments[0]", "must be a string"),)


def test_the_rest_of_a_stored_schema_with_a_wrong_keyword_is_enforced():
    assert problems_in(1, {"type": "string", "uniqueItems": "yes"}) == (("$", "must be a string"),)


TWICE = {f"A{n}": {"anyOf": [{"$ref": f"#/$defs/A{n + 1}"}] * 2} for n in range(60)}
DEEP: Any = 1
for _ in range(60):
    DEEP = [DEEP]
ENDLESS = [
    ({"$defs": {**TWICE, "A60": {"type": "string"}}, "$ref": "#/$defs/A0"}, 1),
    ({"type": "array", "anyOf": [{"items": {"$ref": "#"}}, {"items": {"$ref": "#"}}]}, DEEP),
    ({"allOf": [{"$ref": "#"}]}, 1),
]


@pytest.mark.parametrize(("schema", "value"), ENDLESS)
def test_a_check_that_would_not_end_rejects_the_value(schema, value):
    [(_, message)] = problems_in(value, schema)
    assert message.startswith("takes too long")


@pytest.mark.parametrize(("schema", "value"), ENDLESS)
def test_a_check_that_would_not_end_is_left_to_the_type(schema, value):
    assert problems_in(value, with_type_mark(schema)) == ()


def test_the_last_item_of_a_long_list_is_checked():
    assert problems_in(["a"] * 120_000 + [1], {"items": {"type": "string"}})


def test_a_problem_does_not_repeat_the_value():
    schema = {"type": "string", "maxLength": 3, "pattern": "^x", "not": {}, "enum": ["x"]}
    assert "hunter2" not in str(problems_in("hunter2", schema))
