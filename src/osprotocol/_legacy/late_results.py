"""Releases up to 0.4.0 also stored the late result of a step that had given up early. A retry keeps it, and warns."""

from osprotocol._runtime.replay.records import Recorded


def reuse_warning(late: Recorded) -> str:
    """Return the warning for a result that `is_unverified`."""
    return (
        f"{late.description} returned after its timeout or cancel under osprotocol 0.4.0 or earlier, and this "
        f"retry keeps that result; if the step stops early when `cancelled` is set, check that its work is complete"
    )
