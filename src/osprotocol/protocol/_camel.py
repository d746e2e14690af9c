"""Converts Python field names to the camelCase names that JSON uses, without importing pydantic."""


def to_camel(name: str) -> str:
    """Return a snake_case name in camelCase: ``delay_ms`` becomes ``delayMs``."""
    first, *rest = name.split("_")
    return first + "".join(word.capitalize() for word in rest)
