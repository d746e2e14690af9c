"""Seeded pydantic models with values that a browser control would change."""

import datetime as dt
import random
import re
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal
from uuid import UUID
from zoneinfo import ZoneInfo

from pydantic import BaseModel, ConfigDict, Field, create_model


class Size(Enum):
    SMALL = "s"
    ODD = " two\r\nlines\0"
    EMPTY = ""


def _formatted(name: str) -> Any:
    return Annotated[str, Field(json_schema_extra={"format": name})]


TEXTS = [
    "", " ", "plain", "  padded\t", "\nleading", "\n\n", "a\r\nb\r\n", "a\rb", "nul\0", "zero\u200bwidth\u202e",
    "\x85\x80\x7f", "\ufffd\ufeff", "</textarea>&amp;\"'", "e\u0301 😀", "[redacted]", "null", "1.250",
    " ann@bücher.example ",
]  # fmt: skip
MOMENTS = [
    dt.datetime(2030, 1, 15, 9, 30, 0, 123456, dt.UTC),
    dt.datetime(2030, 1, 15, 9, 30, tzinfo=dt.timezone(-dt.timedelta(hours=3, minutes=30))),
    dt.datetime(2030, 10, 27, 2, 30, 7, tzinfo=ZoneInfo("Europe/Berlin"), fold=1),
    *map(dt.datetime.fromisoformat, ("2030-01-15T00:00", "0001-01-01T00:00:00.000001", "9999-12-31T23:59:59.999")),
]
LEAVES: list[tuple[Any, list[Any]]] = [
    *((kind, TEXTS) for kind in (str, str, Annotated[str, Field(max_length=999)])),
    *((_formatted(name), TEXTS) for name in ("email", "uri", "password")),
    (int, [0, -1, 1250, 2**53 + 1, -(10**40)]),
    (float, [1.0, -0.0, 1.125, 0.1 + 0.2, 1e22, 5e-324]),
    (Decimal, [Decimal(text) for text in ("1.250", "1300.00", "1E+3", "-0", "0.1234567890123456789012345678901")]),
    (bool, [True, False]),
    (dt.datetime, MOMENTS),
    (dt.datetime, MOMENTS),
    (dt.date, [dt.date.min, dt.date(2030, 2, 3), dt.date.max]),
    (dt.time, [dt.time(0), dt.time(9, 30, 5), dt.time(9, 30, 0, 120000), dt.time(9, 30, tzinfo=dt.UTC)]),
    (dt.timedelta, [dt.timedelta(0), dt.timedelta(days=-1, microseconds=1)]),
    (UUID, [UUID(int=7)]),
    (Size, list(Size)),
    (Literal[1, 2, 3, 4, 5, "6"], [1, "6"]),
    (list[Size], [[], [Size.EMPTY, Size.SMALL, Size.EMPTY]]),
    (int | float, [1, 1.0]),
    (int | str, [1, "1", ""]),
    (float | str, [1.0, "1.0", "12,5", "a\r\nb"]),
    (dict[str, float], [{}, {"z": 1.0, "a\r\n": 2.5}]),
    (dict[int, dt.datetime], [{2: MOMENTS[2], 1: MOMENTS[0]}]),
    (tuple[int, str], [(1, "\r")]),
    (Any, [None, 1, 1.0, "", {"b": [], "a": None}]),
]


def _field(chance: random.Random, depth: int) -> tuple[Any, Any]:
    """A type, and a function that makes its values."""
    roll = chance.random() if depth < 3 else 1
    if roll < 0.15:
        return _model(chance, depth + 1)
    if roll < 0.3:
        kind, make = _field(chance, depth + 1)
        return list[kind], lambda: [make() for _ in range(chance.randrange(3))]  # type: ignore[valid-type]
    if roll < 0.5:
        kind, make = _field(chance, depth + 1)
        return kind | None, lambda: make() if chance.random() < 0.7 else None
    kind, values = chance.choice(LEAVES)
    return kind, lambda: chance.choice(values)


def _model(chance: random.Random, depth: int) -> tuple[type[BaseModel], Any]:
    parts = {f"f{number}": _field(chance, depth) for number in range(chance.randint(1, 3) if depth else 8)}
    defaults = {name: make() for name, (_, make) in parts.items() if chance.random() < 0.3}
    fields: Any = {name: (kind, defaults.get(name, ...)) for name, (kind, _) in parts.items()}
    fields |= {} if depth else {"counter": (int, ...)}
    config = ConfigDict(extra=chance.choice(["allow", "forbid"]))
    model = create_model(f"Model{chance.getrandbits(32)}", __config__=config, **fields)

    def make() -> BaseModel:
        given = {name: one() for name, (_, one) in parts.items() if name not in defaults or chance.random() < 0.5}
        given |= {} if depth else {"counter": 1}
        return model(**given, **({"unknown": chance.choice(TEXTS)} if config["extra"] == "allow" else {}))

    return model, make


def generated(seed: int) -> BaseModel:
    """A value of a new model. Its field ``counter`` is 1, and is there to be edited."""
    value: BaseModel = _model(random.Random(seed), 0)[1]()
    return value


def exactly(value: BaseModel) -> str:
    """A text that differs for values which only compare equal, except for the class of a fixed offset."""
    return re.sub(r"TzInfo\(.*?\)|datetime\.timezone(\.utc|\(.*?\)\))", "fixed", repr(value)) + value.model_dump_json()


def with_defaults(value: BaseModel) -> type[BaseModel]:
    """A model in which the fields of a value are the defaults."""
    fields: Any = {
        name: (Annotated[one.annotation, *one.metadata, Field(json_schema_extra=one.json_schema_extra)], default)
        for name, one in type(value).model_fields.items()
        for default in [getattr(value, name)]
    }
    return create_model("Defaults", **fields)
