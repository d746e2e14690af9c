"""Values that JSON alone does not bring back, and what code can observe of them."""

import dataclasses
import math
import re
import typing
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from types import SimpleNamespace
from typing import Annotated, Any, Generic, Literal, NamedTuple, Self, TypeVar
from zoneinfo import ZoneInfo

import attrs
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pydantic.dataclasses
from numpy.typing import NDArray
from pydantic import (
    AliasChoices,
    AliasPath,
    BaseModel,
    ConfigDict,
    Field,
    Json,
    PrivateAttr,
    RootModel,
    computed_field,
    model_validator,
)
from pydantic.alias_generators import to_camel

T = TypeVar("T")
BERLIN = ZoneInfo("Europe/Berlin")
SUMMER = datetime(2026, 7, 1, 12, tzinfo=BERLIN)
SECOND_TIME = datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=BERLIN)


class Change(BaseModel):
    name: str | None = None
    phone: str | None = None
    tags: list[str] = Field(default_factory=list)


class User(BaseModel):
    user_id: int = Field(alias="userId")
    nick: str = Field("", validation_alias="nickName")
    city: str = Field("", serialization_alias="town")


class Paths(BaseModel):
    first: str = Field(validation_alias=AliasPath("names", 0))
    last: str = Field(validation_alias=AliasChoices("surname", AliasPath("names", 1)))


class Camel(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, extra="forbid", strict=True)
    ship_to: str
    due_at: datetime


class ByAlias(BaseModel):
    model_config = ConfigDict(serialize_by_alias=True)
    value: int = Field(validation_alias="in", serialization_alias="out")


class Swapped(BaseModel):
    one: int = Field(alias="other")
    other: int = Field(alias="one")


class RawKeys(BaseModel):
    user_id: int = Field(alias="userId")

    @model_validator(mode="before")
    @classmethod
    def _look(cls, data: Any) -> Any:
        return {"userId": data["userId"]} if isinstance(data, dict) else data


class Wrapped(BaseModel):
    user: User

    @model_validator(mode="wrap")
    @classmethod
    def _wrap(cls, data: Any, handler: Any) -> Any:
        return handler(data)


@pydantic.dataclasses.dataclass
class Parcel:
    ship_to: str = Field(alias="shipTo")


class Tree(BaseModel):
    node_name: str = Field(alias="nodeName")
    children: list["Tree"] = []


class Cat(BaseModel):
    pet_type: Literal["cat"] = Field(alias="petType")


class Dog(BaseModel):
    pet_type: Literal["dog"] = Field(alias="petType")
    barks: bool = True


class Box(BaseModel, Generic[T]):
    type: T
    mode: int = 0


class Open(BaseModel):
    model_config = ConfigDict(extra="allow")
    known: int = 0

    @computed_field  # type: ignore[prop-decorator]
    @property
    def twice(self) -> int:
        return 2 * self.known


class Closed(Open):
    model_config = ConfigDict(extra="forbid")


class Embedded(BaseModel):
    numbers: Json[list[int]]


class Frozen(BaseModel):
    model_config = ConfigDict(frozen=True)
    at: datetime
    note: str = ""


class OneOf(BaseModel):
    mail: str | None = None
    phone: str | None = None

    @model_validator(mode="after")
    def _one(self) -> Self:
        assert len(self.model_fields_set) == 1
        return self


class Derived(BaseModel):
    name: str
    _upper: str = PrivateAttr()

    def model_post_init(self, context: Any) -> None:
        self._upper = self.name.upper()


class Row(BaseModel):
    """Like a table of SQLModel, whose constructor validates nothing."""

    at: datetime

    def __init__(self, **fields: Any) -> None:
        self.__setstate__(type(self).model_construct(**fields).__getstate__())


@dataclasses.dataclass
class Tally:
    name: str
    count: int = dataclasses.field(init=False, default=0)
    seen: list[date] = dataclasses.field(init=False)

    def __post_init__(self) -> None:
        self.seen = []


class Address(typing.TypedDict):
    street: str
    since: datetime


@dataclasses.dataclass(frozen=True, slots=True)
class Report:
    table: pd.DataFrame
    weights: NDArray[np.float64]
    address: Address | None = None


class Study(BaseModel):
    model_config = ConfigDict(arbitrary_types_allowed=True)
    table: pd.DataFrame
    weights: np.ndarray | None = None


@attrs.frozen
class Point:
    x: int
    at: datetime
    _tags: list[str] = attrs.field(factory=list)
    next: "Point | None" = None


class Stay(NamedTuple):
    start: datetime
    change: Change


class Lazy(BaseModel):
    numbers: Iterable[int]


def changed_in_place() -> Change:
    change = Change(name="new")
    change.tags.append("added")
    return change


def counted() -> Tally:
    tally = Tally("visits")
    tally.count += 2
    tally.seen.append(date(2026, 1, 1))
    return tally


def frame() -> pd.DataFrame:
    columns = {
        "int": [1, 2, 3],
        "float": [1.5, math.nan, math.inf],
        "small": np.array([1, 2, 3], "float32"),
        "text": ["a", None, "c"],
        "objects": pd.Series(["a", math.nan, None], dtype=object),
        "mixed": [1, "two", {"three": [3]}],
        "nullable": pd.array([1, None, 3], "Int64"),
        "flag": pd.array([True, None, False], "boolean"),
        "string": pd.array(["a", None, "c"], "string"),
        "arrow": pd.array([1, None, 3], "int32[pyarrow]"),
        "category": pd.Categorical(["b", None, "a"], ["b", "a", "unused"], ordered=True),
        "at": pd.to_datetime(["2026-01-01 00:00:00.000000001", None, "2026-07-01 00:00:00.0"]).tz_localize(BERLIN),
        "span": pd.to_timedelta([1, None, 3], "s"),
        "day": [date(2026, 1, 1), pd.NaT, None],
        "price": [Decimal("1.10"), Decimal("2.5"), math.nan],
        "month": pd.period_range("2026-01", periods=3, freq="M"),
        "bin": pd.cut([1, 5, 9], 3),
        "pair": [(1, 2), (3, 4), None],
        "vector": [np.zeros(2), np.ones(2), np.ones(3)],
    }
    return pd.DataFrame(columns).set_axis(pd.Index(["x", "y", "z"], name="key"))


def small() -> pd.DataFrame:
    return pd.DataFrame({"a": [1, 2], "b": [0.5, math.nan]})


def pivoted() -> pd.DataFrame:
    sales = pd.DataFrame({"shop": [1, 1, 2], "day": ["mo", "tu", "mo"], "kind": list("aab"), "sum": [1.0, 2.0, 3.0]})
    return sales.groupby(["shop", "day"]).agg({"sum": ["min", "max"], "kind": "first"})


MODELS: dict[str, tuple[Any, Any]] = {
    "unset fields": (Change, lambda: Change(name="new")),
    "a field set to its default": (Change, lambda: Change(phone=None)),
    "a default changed in place": (Change, changed_in_place),
    "unset fields, nested": (dict[str, list[Change]], lambda: {"a": [Change(), Change(name="x", phone="1", tags=[])]}),
    "aliases": (User, lambda: User.model_validate({"userId": 7, "nickName": "ann", "city": "Oslo"})),
    "alias paths": (Paths, lambda: Paths.model_validate({"names": ["Ann", "Lee"]})),
    "alias generator": (Camel, lambda: Camel.model_validate({"shipTo": "Oslo", "dueAt": SUMMER})),
    "serialize_by_alias": (ByAlias, lambda: ByAlias.model_validate({"in": 1})),
    "swapped aliases": (Swapped, lambda: Swapped(one=1, other=2)),
    "aliases below a wrap validator": (Wrapped, lambda: Wrapped(user=User.model_validate({"userId": 7}))),
    "aliases in a dataclass": (list[Parcel], lambda: [Parcel(shipTo="Oslo")]),
    "aliases in a tree": (Tree, lambda: Tree.model_validate({"nodeName": "a", "children": [{"nodeName": "b"}]})),
    "aliases in a union": (Annotated[Cat | Dog, Field(discriminator="pet_type")], lambda: Dog(petType="dog")),
    "generic model": (Box[Change], lambda: Box[Change](type=Change(name="x"))),
    "root model": (RootModel[list[Change]], lambda: RootModel[list[Change]]([Change(name="x")])),
    "extra fields": (Open, lambda: Open.model_validate({"more": [1]})),
    "computed fields": (Closed, lambda: Closed(known=2)),
    "Json": (Embedded, lambda: Embedded.model_validate({"numbers": "[1, 2]"})),
    "derived private attribute": (Derived, lambda: Derived(name="ann")),
    "row": (Row, lambda: Row(at=SUMMER)),
    "init=False": (Tally, counted),
    "TypedDict": (list[Address], lambda: [{"street": "High", "since": SUMMER}]),
    "attrs": (Point, lambda: Point(1, SUMMER, ["a"], Point(2, SECOND_TIME))),
    "named tuple": (Stay, lambda: Stay(SUMMER, Change())),
    "zone": (datetime, lambda: SUMMER),
    "fold": (datetime, lambda: SECOND_TIME),
    "a time that was skipped": (datetime, lambda: datetime(2026, 3, 29, 2, 30, tzinfo=BERLIN)),
    "local mean time": (datetime, lambda: datetime(1880, 1, 1, tzinfo=BERLIN)),
    "named offset": (datetime, lambda: datetime(2026, 1, 1, tzinfo=timezone(timedelta(hours=1), "CET"))),
    "zone of a time": (time, lambda: time(9, tzinfo=BERLIN)),
    "zones of keys": (dict[datetime, Change], lambda: {SUMMER: Change()}),
    "zones in a set": (set[Frozen], lambda: {Frozen(at=SUMMER), Frozen(at=SECOND_TIME, note="x")}),
    "maxlen": (deque[datetime], lambda: deque([SUMMER], maxlen=2)),
    "defaultdict": (defaultdict[str, int], lambda: defaultdict(int, a=1)),
    "OrderedDict": (OrderedDict[str, int], lambda: OrderedDict(b=1, a=2)),
    "Counter": (Counter[str], lambda: Counter("aab")),
    "declared array": (NDArray[np.float64], lambda: np.array([[1.5, math.nan]])),
    "frames in a dict": (dict[str, pd.DataFrame | None], lambda: {"a": small(), "b": None}),
    "frames in a dataclass": (Report, lambda: Report(small(), np.ones(2), {"street": "High", "since": SUMMER})),
    "frames in a model": (list[Study], lambda: [Study(table=small())]),
    "nanoseconds": (datetime, lambda: pd.Timestamp("2026-07-01 00:00:00.000000001", tz=BERLIN)),
}
"""What comes back the same through a declared type, also if the sender does not know that type."""

OWN: dict[str, tuple[Any, Any]] = {
    "a validator of raw keys": (RawKeys, lambda: RawKeys(userId=7)),
    "a validator of what is set": (OneOf, lambda: OneOf(mail="a@example.com")),
    "tuple as Sequence": (Sequence[int], lambda: (1, 2)),
    "list as Iterable": (Iterable[int], lambda: [1, 2]),
    "generator as Iterable": (Iterable[Change], lambda: (Change(name=name) for name in "ab")),
    "Iterable in a model": (Lazy, lambda: Lazy(numbers=iter([1, 2]))),
    "namespace": (SimpleNamespace, lambda: SimpleNamespace(a=1, inner=SimpleNamespace(b=(1, 2)))),
    "containers in a dict": (
        dict,
        lambda: {"a": Counter("aab"), "b": defaultdict(list), "c": deque([1], 3), "d": (1,)},
    ),
    "subclasses for a dict": (list[dict[str, int]], lambda: [Counter("aab"), defaultdict(int, a=1), {"a": 1}]),
    "flags": (re.Pattern, lambda: re.compile("a", re.IGNORECASE)),
    "integer keys": (dict, lambda: {1: "a", "b": {2: None}}),
    "frame or text": (list[pd.DataFrame | str], lambda: [small(), "text"]),
    "declared scalars": (tuple[np.int32, np.float64, np.bool_], lambda: (np.int32(1), np.float64("nan"), np.True_)),
    "declared timestamp": (pd.Timestamp, lambda: pd.Timestamp("2026-01-01 00:00:00.000000001")),
    "NaT as datetime": (list[datetime | None], lambda: [pd.NaT, None]),
    "numpy scalars in a dict": (dict, lambda: {"n": small().a.sum(), "mean": np.float64("nan")}),
    "records of a frame": (list[dict[str, Any]], lambda: frame()[["int", "at", "span", "nullable"]].to_dict("records")),
}
"""What comes back the same if the type that writes it reads it."""

ARRAYS: dict[str, Any] = {
    "array": lambda: np.arange(6, dtype="int16").reshape(2, 3).T,
    "array without dimensions": lambda: np.array(1.5),
    "structured array": lambda: np.array([(1, "a")], [("n", "i1"), ("s", "U3")]),
    "array of times": lambda: np.array(["2026-01-01", "NaT"], "datetime64[ns]"),
    "int64": lambda: np.int64(3),
    "uint64": lambda: np.uint64(2**64 - 1),
    "float32": lambda: np.float32(0.1),
    "infinity": lambda: np.float64("-inf"),
    "complex128": lambda: np.complex128(1 + 2j),
    "str_": lambda: np.str_("a"),
    "datetime64": lambda: np.datetime64("2026-01-01T00:00:00.000000001"),
    "timedelta64": lambda: np.timedelta64(3, "D"),
    "Timedelta": lambda: pd.Timedelta(-1_001, "ns"),
    "frame": frame,
    "empty frame": pd.DataFrame,
    "frame without rows": lambda: frame().iloc[:0],
    "frame without columns": lambda: pd.DataFrame(index=range(3)),
    "integer labels": lambda: pd.DataFrame(np.eye(2)),
    "mixed and repeated labels": lambda: pd.DataFrame([[1, 2, 3]], columns=[0, "a", "a"]),
    "MultiIndex": pivoted,
    "series": lambda: pd.Series([1.0, math.nan], pd.date_range("2026-01-01", periods=2, tz=BERLIN), name=0),
    "series with a tuple as its name": lambda: pivoted()["sum", "min"],
    "row of a frame": lambda: frame().drop(columns=["month", "bin"]).iloc[0],
    "counts": lambda: frame()["bin"].value_counts(),
    "index": lambda: pd.Index([3, 1], name="n"),
    "polars frame": lambda: pl.DataFrame({"a": [1, None], "b": [math.nan, 1.0], "c": [["x"], []], "d": [SUMMER, None]}),
    "polars series": lambda: pl.Series("kind", ["a", "b"], pl.Categorical),
    "Arrow table": lambda: pa.table({"a": [1.5, None, math.nan]}),
}
"""What comes back the same with its class as the declared type, and without a declared type."""

STORED: dict[str, tuple[Any, Any]] = {
    **MODELS,
    **OWN,
    **{name: (type(make()), make) for name, make in ARRAYS.items()},
    **{f"undeclared {name}": (Any, make) for name, make in ARRAYS.items()},
}


def observed(value: Any) -> Any:
    """Everything that code can find out about a value, as data that can be compared. It reads iterators."""
    name = type(value).__name__
    if isinstance(value, Iterator):
        return "iterator", [observed(item) for item in value]
    if isinstance(value, BaseModel):
        return name, observed(dict(value)), sorted(value.model_fields_set), value.__pydantic_private__
    if dataclasses.is_dataclass(value):
        return name, [observed(getattr(value, field.name)) for field in dataclasses.fields(value)]
    if attrs.has(type(value)):
        return name, observed(attrs.asdict(value, recurse=False))
    if isinstance(value, Mapping):
        return name, observed(list(value.items())), getattr(value, "default_factory", None)
    if isinstance(value, set | frozenset):
        return name, sorted(repr(observed(item)) for item in value)
    if isinstance(value, list | tuple | deque):
        return name, [observed(item) for item in value], getattr(value, "maxlen", None)
    return name, _observed_array(value) or repr(value)


def _observed_array(value: Any) -> Any:
    if isinstance(value, np.ndarray):
        return repr(value.dtype), value.shape, repr(value.tolist())
    if isinstance(value, pd.DataFrame):
        return observed(value.columns), observed(value.index), [observed(column) for _, column in value.items()]
    if isinstance(value, pd.Series):
        return repr(value.name), repr(value.dtype), observed(value.index), repr(value.tolist())
    if isinstance(value, pl.DataFrame):
        return repr(value.schema), repr(value.rows())
    return None
