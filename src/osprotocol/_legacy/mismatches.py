"""Up to 0.6.0, most requests about a mismatch had ``tried``, not ``triedCodes``. A digest covers their payloads."""

from typing import Any


def tried_codes(payload: dict[str, Any]) -> list[str] | None:
    """Return the code versions that an attention request lists as not matching; None if it is about something else."""
    return payload.get("tried") if "tried" in payload else payload.get("triedCodes")
