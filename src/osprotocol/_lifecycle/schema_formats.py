"""The keyword ``format`` in the schema of a Python type: what pydantic will not read is rejected at once."""

from __future__ import annotations

from functools import cache
from typing import Any, Final

from pydantic_core import SchemaValidator, ValidationError, to_json

TYPE_FORMAT: Final = "x-typeFormat"
FORMATS: Final = {
    "date": ("date", "a date, for example 2030-12-31"),
    "time": ("time", "a time, for example 18:30"),
    "date-time": ("datetime", "a date and time, for example 2030-12-31T18:00:00Z"),
    "duration": ("timedelta", "a duration, for example PT1H30M"),
    "uuid": ("uuid", "a UUID"),
}
"""By format: pydantic's name of the type, and what the value must be."""


class TypeFormat:
    """The keyword, as `jsonschema_rs` calls it."""

    def __init__(self, parent_schema: dict[str, Any], value: Any, schema_path: list[str | int]) -> None:
        self._type, self._wanted = FORMATS[value]

    def validate(self, instance: Any) -> None:
        if isinstance(instance, str):
            try:
                _validator(self._type).validate_json(to_json(instance))
            except ValidationError:
                raise ValueError(f"must be {self._wanted}") from None


@cache
def _validator(name: str) -> SchemaValidator:
    return SchemaValidator({"type": name})
