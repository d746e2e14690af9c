"""The base class and field types of *wire models*, the pydantic models that are sent as JSON.

The same models are what the Python client returns to users. Pydantic copies the docstring of each model into its JSON
Schema, and so into the OpenAPI document.
"""

from datetime import UTC, datetime
from typing import Annotated, Any, ClassVar, Self

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, GetPydanticSchema, PlainSerializer
from pydantic_core import core_schema

from osprotocol._foundation.clock import from_datetime, to_iso
from osprotocol._values.type_metadata import metadata_of
from osprotocol.protocol._camel import to_camel

Instant = Annotated[
    datetime,
    GetPydanticSchema(lambda *_: core_schema.datetime_schema()),  # Explicit, since freezegun may replace `datetime`.
    PlainSerializer(lambda moment: to_iso(from_datetime(moment)), return_type=str, when_used="json"),
]
"""A datetime in UTC, with its time zone. In JSON, it is ISO 8601 with milliseconds."""


def _in_utc(moment: datetime) -> datetime:
    """Convert a datetime to UTC. Pydantic reports the `ValueError` for a naive datetime as a validation error."""
    if moment.tzinfo is None:
        raise ValueError("needs a time zone, for example 2026-01-31T00:00:00Z")
    try:
        return moment.astimezone(UTC)
    except OverflowError:
        raise ValueError("is not in the years 1 to 9999") from None


InputInstant = Annotated[Instant, AfterValidator(_in_utc)]
"""An `Instant` that a caller sends. It must have a time zone, and is converted to UTC."""


TypeNotes = Annotated[
    dict[str, str] | None,
    Field(description="What JSON does not say of the values here, such as their classes. Only for the Python client."),
]
"""The type of ``notes``, the field in which a body carries the type metadata of its values
(`_values/notes_field.py`)."""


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

    _type_metadata: ClassVar[tuple[str, ...]] = ()
    """The type metadata of each stored value that the model shows. Redaction reads from it which fields are secret.

    It is declared as a `ClassVar` so that pydantic does not make it a field, and `_with_type_metadata_of` sets it in
    the instance's ``__dict__``. Copies therefore keep it, while JSON and ``==`` ignore it.
    """

    def _with_type_metadata_of(self, text: str | bytes | None) -> Self:
        """Attach the type metadata of a stored text to this newly built model, in place, and return the model.

        `text` is the JSON of a value, or of a record whose last field is the value.
        """
        # Type metadata is whitespace after the value, so in a record it precedes the closing brace.
        if metadata := metadata_of(text.removesuffix("}") if isinstance(text, str) else text):
            vars(self)["_type_metadata"] = (*self._type_metadata, metadata)
        return self

    def to_wire(self) -> dict[str, Any]:
        """Return the model as JSON data, with camelCase keys."""
        return self.model_dump(mode="json", by_alias=True)


def json_of(model: BaseModel) -> bytes:
    """Return a model as JSON, with camelCase keys."""
    return model.__pydantic_serializer__.to_json(model, by_alias=True)
