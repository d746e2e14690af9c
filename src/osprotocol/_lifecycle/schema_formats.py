"""Checks the keyword ``format`` in the schema of a Python type, with pydantic's own parsers.

A date or a UUID that pydantic would not read is thus rejected when it is submitted, and not later by the worker.
`schema.py` copies each ``format`` that is in `FORMATS` to the custom keyword `TYPE_FORMAT`, which `TypeFormat`
implements.
"""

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
"""For each format that is checked: pydantic's name of the type, and a description for the error message."""


class TypeFormat:
    """The custom keyword `TYPE_FORMAT`, with the interface that `jsonschema_rs` expects. `value` is the format."""

    def __init__(self, parent_schema: dict[str, Any], value: Any, schema_path: list[str | int]) -> None:
        self._type, self._wanted = FORMATS[value]

    def validate(self, instance: Any) -> None:
        """Raise `ValueError` if a string does not have the format. Other values pass."""
        if isinstance(instance, str):
            try:
                _validator(self._type).validate_json(to_json(instance))
            except ValidationError:
                raise ValueError(f"must be {self._wanted}") from None


@cache
def _validator(name: str) -> SchemaValidator:
    return SchemaValidator({"type": name})
