"""On every route, a value arrives as it was sent, or somebody is told."""

import json
from collections import OrderedDict, defaultdict
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from http import HTTPStatus
from typing import Annotated, Any, Generic, TypeVar

import numpy as np
import pandas as pd
import pytest
from dateutil import tz
from pydantic import AfterValidator, BaseModel, Field, create_model

from osprotocol import File, testing
from osprotocol._lifecycle.request_checks import approval_text
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from tests.http.servers import site
from tests.values.journeys import FROM_OUTSIDE, carried
from tests.values.samples import SUMMER, Change

T = TypeVar("T")
IMAGE = b"\x89PNG\r\n\x1a\n"
LOCAL = datetime(2027, 3, 27, 9, tzinfo=tz.gettz("Europe/Berlin"))


class SignedChange(Change):
    by: str


@dataclass
class Page(Generic[T]):
    item: T


def in_model(name: str, annotation: Any, value: Any) -> tuple[Any, Any]:
    model = create_model(name, field=(annotation, None))
    return model, model(field=value)


KEPT = {
    "image": (bytes, IMAGE),
    "images": (dict[str, list[bytes]], {"scans": [IMAGE, b"text", b"data:;base64,AA=="]}),
    "zone": in_model("Zoned", datetime, SUMMER),
    "declared Decimal": in_model("Priced", dict[str, Decimal], {"fee": Decimal("1.50")}),
    "generic": (Page[date], Page(date(2027, 1, 1))),
}
AT_RISK = {
    "Decimal": in_model("Fee", dict[str, Any], {"fee": Decimal("1.50")}),
    "tuple": in_model("Pair", Any, (1, 2)),
    "enum": in_model("Status", Any, HTTPStatus.OK),
    "number as a key": in_model("Keyed", Any, {1: "a"}),
    "OrderedDict": in_model("Ordered", Any, OrderedDict(a=1)),
    "factory": in_model("Counts", defaultdict[str, int], defaultdict(lambda: 1)),
    "subclass": in_model("Base", Change, SignedChange(by="ann")),
    "excluded": in_model("Hidden", Annotated[int | None, Field(exclude=True)], 1),
    "validator": in_model("Doubled", Annotated[int, AfterValidator(lambda number: 2 * number)], 1),
    "dateutil zone": in_model("Visit", datetime, LOCAL),
    "bare dateutil zone": (list[datetime], [LOCAL]),
    "nanoseconds": (pd.Timedelta, pd.Timedelta(1_001)),
    "unit": (np.timedelta64, np.timedelta64(3, "D")),
}
ROUTES = ["input", "result", "exception", *FROM_OUTSIDE]


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("name", KEPT)
async def test_a_value_arrives_the_same_without_a_warning(name: str, route: str) -> None:
    async with testing.connect(always_park=True) as client:
        assert await carried(client, route, *KEPT[name]) == (True, False)


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("name", AT_RISK)
async def test_somebody_is_told_exactly_if_a_value_changes(name: str, route: str) -> None:
    async with testing.connect(always_park=True) as client:
        is_same, is_told = await carried(client, route, *AT_RISK[name])
    assert is_same != is_told


@pytest.mark.parametrize("route", FROM_OUTSIDE)
@pytest.mark.parametrize("name", ["images", "dateutil zone"])
async def test_the_same_holds_over_http(name: str, route: str) -> None:
    async with site() as here:
        assert await carried(here.client, route, *(KEPT | AT_RISK)[name]) == (name in KEPT, name in AT_RISK)


@pytest.mark.parametrize("route", ["message", "answer"])
@pytest.mark.parametrize("name", ["Decimal", "tuple"])
async def test_an_undeclared_field_of_a_model_keeps_its_type(name: str, route: str) -> None:
    async with site() as here:
        assert await carried(here.client, route, *AT_RISK[name]) == (True, False)


def test_only_the_class_of_the_sender_restores_such_a_field() -> None:
    text, (other, plain) = (
        dump_untyped(AT_RISK["Decimal"][1], "value", "message"),
        in_model("Other", dict[str, str], {"fee": "1.50"}),
    )
    assert (Codec[Any](dict, "value").load(text), Codec[Any](other, "value").load(text)) == (json.loads(text), plain)


def test_a_receiver_that_declares_dict_gets_plain_json() -> None:
    text = dump_untyped({"fee": Decimal(1), "at": SUMMER, "pair": (1, 2), "scan": IMAGE}, "value", "message")
    assert Codec[Any](dict, "value").load(text) == json.loads(text)


def test_an_image_in_a_dict_arrives_in_the_field_of_a_model() -> None:
    class Scan(BaseModel):
        image: bytes

    assert Codec[Scan](Scan, "value").load(dump_untyped({"image": IMAGE}, "value", "message")).image == IMAGE


def test_the_warning_about_an_edit_names_what_changes_and_not_its_file() -> None:
    _, value = in_model("Bill", Any, {"scan": File(IMAGE, "scan.png"), "fee": Decimal(1)})
    with pytest.warns(RuntimeWarning, match=r"Bill\.field\.fee: Decimal would come back as str"):
        approval_text(value, "value", "edit")
