"""`Wire`: the base of every shape that goes out over the wire."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Annotated, Any, ClassVar, Self

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, GetPydanticSchema, PlainSerializer
from pydantic_core import core_schema

from osprotocol._foundation.clock import from_datetime, to_iso
from osprotocol._values.type_metadata import metadata_of
from osprotocol.protocol._camel import to_camel

Instant = Annotated[
    datetime,
    GetPydanticSchema(lambda *_: core_schema.datetime_schema()),  # also if freezegun has replaced the class
    PlainSerializer(lambda moment: to_iso(from_datetime(moment)), return_type=str, when_used="json"),
]
"""An aware UTC datetime; on the wire ISO 8601 with milliseconds."""


def _in_utc(moment: datetime) -> datetime:
    if moment.tzinfo is None:
        raise ValueError("needs a time zone, for example 2026-01-31T00:00:00Z")
    try:
        return moment.astimezone(UTC)
    except OverflowError:
        raise ValueError("is not in the years 1 to 9999") from None


GivenInstant = Annotated[Instant, AfterValidator(_in_utc)]
"""An instant that somebody outside gave: without a time zone it names none."""


TypeNotes = Annotated[
    dict[str, str] | None,
    Field(description="What JSON does not say of the values here, such as their classes. Only for the Python client."),
]
"""The `notes` of a body that holds a user's value; see `_values/notes_field.py`."""


class Wire(BaseModel):
    """snake_case in Python, camelCase as JSON; frozen."""

    model_config = ConfigDict(
        alias_generator=to_camel,
        populate_by_name=True,
        frozen=True,
        extra="forbid",
        arbitrary_types_allowed=True,
        defer_build=True,
    )

    _annexes: ClassVar[tuple[str, ...]] = ()
    """Of the stored values that it shows, for their secrets. Copies keep them; JSON and `==` ignore them."""

    def _with_annex_of(self, text: str | bytes | None) -> Self:
        """Give a new model the type metadata of a stored value, or of a record's last field, and return that model."""
        if metadata := metadata_of(text.removesuffix("}") if isinstance(text, str) else text):
            vars(self)["_annexes"] = (*self._annexes, metadata)
        return self

    def to_wire(self) -> dict[str, Any]:
        """The protocol's JSON form as Python data."""
        return self.model_dump(mode="json", by_alias=True)


def json_of(model: BaseModel) -> bytes:
    """Return a model as JSON, under its wire names."""
    return model.__pydantic_serializer__.to_json(model, by_alias=True)
