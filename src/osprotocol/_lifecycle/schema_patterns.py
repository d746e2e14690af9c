r"""Checks the keyword ``pattern`` of JSON Schema with bounded work, so that no pattern can stall a process.

Patterns are read as pydantic reads them: in linear time, and with letters of any script for ``\w``. Patterns that need
backtracking, such as lookaheads, are matched with a limit on the steps, and only against short strings. `schema.py`
replaces each ``pattern`` with the custom keyword for its case, `LINEAR_PATTERN` or `BACKTRACKING_PATTERN`.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any, Final

from pydantic_core import SchemaError, SchemaValidator, core_schema
lazy import jsonschema_rs

LINEAR_PATTERN: Final = "x-linearPattern"
BACKTRACKING_PATTERN: Final = "x-backtrackingPattern"
DECIMAL_PATTERN: Final = r"^[\s\d_+.eE-]+$|(?i:nan|inf)"
"""The pattern that `schema.py` gives to a `Decimal`. It matches every text that is a valid one, and some others."""
_MAX_BACKTRACKING_STEPS: Final = 10_000
_MAX_BACKTRACKING_CHARACTERS: Final = 1_000


class Pattern:
    """Both custom keywords, with the interface that `jsonschema_rs` expects. `value` is the regular expression."""

    def __init__(self, parent_schema: dict[str, Any], value: Any, schema_path: list[str | int]) -> None:
        self._pattern = value
        self._keyword, self._matches = _compile(value)

    def validate(self, instance: Any) -> None:
        """Raise `ValueError` if a string does not match, or is too long for backtracking. Other values pass."""
        if not isinstance(instance, str):
            return
        if self._keyword == BACKTRACKING_PATTERN and len(instance) > _MAX_BACKTRACKING_CHARACTERS:
            raise ValueError(f"must have at most {_MAX_BACKTRACKING_CHARACTERS} characters to match {self._pattern}")
        if not self._matches(instance):
            is_decimal = self._pattern == DECIMAL_PATTERN
            raise ValueError("must be a number such as 12.5" if is_decimal else f"must match {self._pattern}")


def keyword_for(pattern: str) -> str | None:
    """Return the custom keyword that replaces ``pattern`` for a regular expression; None if that is invalid."""
    try:
        keyword, _ = _compile(pattern)
    except ValueError:
        return None
    return keyword


@lru_cache(maxsize=256)
def _compile(pattern: str) -> tuple[str, Callable[[str], bool]]:
    """Return the custom keyword for a regular expression, and a function that tests a string against it.

    Raises:
        ValueError: the expression is invalid even with backtracking.
    """
    try:
        return LINEAR_PATTERN, SchemaValidator(core_schema.str_schema(pattern=pattern)).isinstance_python
    except SchemaError:
        options = jsonschema_rs.FancyRegexOptions(backtrack_limit=_MAX_BACKTRACKING_STEPS)
        return BACKTRACKING_PATTERN, jsonschema_rs.validator_for({"pattern": pattern}, pattern_options=options).is_valid
