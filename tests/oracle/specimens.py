"""The classes of the values that generated programs use. A program sees every name of this module."""

# ruff: noqa: F401 - imported for the programs
import argparse
import csv
import io
import itertools
import re
import subprocess
import threading
from array import array
from collections import ChainMap, Counter, OrderedDict, UserDict, UserList, defaultdict, deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, Flag, IntEnum, StrEnum
from fractions import Fraction
from functools import partial, wraps
from ipaddress import IPv4Address, IPv6Network
from pathlib import Path, PurePosixPath
from types import MappingProxyType, SimpleNamespace
from typing import TYPE_CHECKING, Annotated, Any, Generic, Literal, NamedTuple, TypeVar
from uuid import UUID
from zoneinfo import ZoneInfo

import attrs
import numpy as np
import pandas as pd
import polars as pl
from pydantic import BaseModel, ConfigDict, Field, Json, PrivateAttr, RootModel, computed_field
from pydantic.alias_generators import to_camel
from typing_extensions import TypedDict

T = TypeVar("T")
BERLIN, PARIS = ZoneInfo("Europe/Berlin"), ZoneInfo("Europe/Paris")


class Color(Enum):
    RED = "red"
    BLUE = "blue"


class Level(IntEnum):
    LOW = 1
    HIGH = 2


class Size(StrEnum):
    SMALL = "small"
    LARGE = "large"


class Access(Flag):
    READ = 1
    WRITE = 2


class Point(NamedTuple):
    x: int
    y: int


class Row(TypedDict):
    id: int
    tags: list[str]


@dataclass
class Box(Generic[T]):
    content: T


@dataclass(frozen=True, slots=True)
class Tag:
    name: str


@dataclass
class Basket:
    """Its total is no argument of the constructor."""

    items: list[int]
    total: int = field(init=False, default=0)

    def summed(self) -> "Basket":
        self.total = sum(self.items)
        return self


@attrs.define
class Crate:
    content: Any


@attrs.frozen
class Coin:
    cents: int


class Plain:
    """An instance of a class that the engine knows nothing about."""

    def __init__(self, content: Any) -> None:
        self.content = content


class Slotted:
    __slots__ = ("content",)

    def __init__(self, content: Any) -> None:
        self.content = content


class Connection:
    """A client: steps must get this very object, and its state changes with each use."""

    def __init__(self) -> None:
        self.uses = 0
        self.lock = threading.Lock()


CONNECTION, LOCK = Connection(), threading.Lock()


class Parcel(BaseModel, Generic[T]):
    model_config = ConfigDict(arbitrary_types_allowed=True, ser_json_bytes="base64", val_json_bytes="base64")
    content: T


class Change(BaseModel):
    name: str | None = None
    phone: str | None = None
    notes: list[str] = []

    def noted(self, note: str) -> "Change":
        """Changes a default in place, which does not mark the field as set."""
        self.notes.append(note)
        return self


class Aliased(BaseModel):
    user_id: int = Field(alias="userId")


class Camel(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel)
    first_name: str
    last_name: str = ""


class Renamed(BaseModel):
    amount: int = Field(validation_alias="in", serialization_alias="out")


class Open(BaseModel):
    model_config = ConfigDict(extra="allow")
    id: int


class Square(BaseModel):
    model_config = ConfigDict(extra="forbid")
    side: int

    @computed_field
    @property
    def area(self) -> int:
        return self.side**2


class Strict(BaseModel):
    model_config = ConfigDict(strict=True, frozen=True)
    day: date
    pair: tuple[int, int]


class Embedded(BaseModel):
    numbers: Json[list[int]]


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"
    lives: int = 9


class Dog(BaseModel):
    kind: Literal["dog"] = "dog"
    tricks: int = 0


class Kitten(Cat):
    weeks: int


class Tree(BaseModel):
    children: list["Tree"] = []


Pet = Annotated[Cat | Dog, Field(discriminator="kind")]
Numbers = RootModel[list[int]]


class Job(BaseModel):
    name: str
    dry_run: bool = Field(False, exclude=True)


class Session(BaseModel):
    user: str
    _token: str = PrivateAttr("")

    def with_token(self, token: str) -> "Session":
        self._token = token
        return self


class OutOfStock(Exception):
    """Its constructor takes other arguments than it passes on."""

    def __init__(self, item: str, *, missing: int) -> None:
        super().__init__(f"{missing} of {item} missing")
        self.item, self.missing = item, missing


class Discontinued(OutOfStock):
    pass


def invalid() -> Exception:
    """An error of pydantic, which Python code cannot construct."""
    try:
        Aliased.model_validate({"userId": "many"})
    except ValueError as error:
        return error
    raise AssertionError("the model is valid")
