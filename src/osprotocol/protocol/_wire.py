"""`Wire`: the base of every shape that goes out over the wire."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel, ConfigDict, PlainSerializer

from osprotocol._foundation.clock import from_datetime, to_iso
from osprotocol.protocol._camel import to_camel

Instant = Annotated[
    datetime, PlainSerializer(lambda moment: to_iso(from_datetime(moment)), return_type=str, when_used="json")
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

    def to_wire(self) -> dict[str, Any]:
        """The protocol's JSON form as Python data."""
        return self.model_dump(mode="json", by_alias=True)


def json_of(model: BaseModel) -> bytes:
    """Return a model as JSON, under its wire names."""
    return model.__pydantic_serializer__.to_json(model, by_alias=True)
