"""The session settings that our SQL relies on, whatever the server, the database, the role or the URL says."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

IDLE_TIMEOUT: Final = "idle_in_transaction_session_timeout"
_IDLE_S: Final = 5
"""How long a frozen or disconnected process keeps the locks of its transaction.

A worker that waits for them may send no heartbeat meanwhile, so this is well below the time in which it counts as dead.
"""
_LONGEST_IDLE_S: Final = 3_600
REQUIRED: Final = {
    IDLE_TIMEOUT: f"{_IDLE_S}s",
    "search_path": "pg_catalog, pg_temp",  # our own names are qualified, and nothing may shadow a built-in one
    "TimeZone": "UTC",
    "DateStyle": "ISO, MDY",
    "standard_conforming_strings": "on",
    "array_nulls": "on",
    "transform_null_equals": "off",
    "bytea_output": "hex",
    "extra_float_digits": "1",
    # It cannot stop at a LIMIT, and never marks the dead entries of an index, which a queue is full of.
    "enable_bitmapscan": "off",
    "enable_seqscan": "off",  # the statistics may be from before a burst
    "jit": "off",  # tables without an index now seem costly enough to compile for
    "client_min_messages": "warning",  # only a warning says that a commit has not waited for the standby
}
TRANSACTION_DEFAULTS: Final = {
    # A statement that follows a lock must see what the previous holder committed.
    "default_transaction_isolation": "read committed",
    "default_transaction_read_only": "off",
}
"""For a session of our own. Behind a pooler, ``BEGIN`` says the same."""
KEPT_PLANS: Final = {"plan_cache_mode": "force_generic_plan"}
"""To plan a commit or a claim takes longer than to execute it."""
NO_TIMEOUTS: Final = {"statement_timeout": "0", "lock_timeout": "0"}
"""For work that a timeout has cancelled once, or that cannot be repeated."""


def idle_timeout_after(seconds: float) -> dict[str, str]:
    """Give more time to a commit that lost its session after so long: it may be slow every time, and not frozen."""
    return {IDLE_TIMEOUT: f"{min(2 * seconds, _LONGEST_IDLE_S):.0f}s"} if seconds >= _IDLE_S else {}


def no_session_timeouts(server_version: int) -> dict[str, str]:
    """Turn off the timeouts that end a session in the middle of a long transaction."""
    names = [IDLE_TIMEOUT, *(["transaction_timeout"] if server_version >= 170_000 else [])]
    return dict.fromkeys(names, "0")


def set_config(settings: Mapping[str, str], *, is_local: bool) -> str:
    """One statement that applies settings to the current transaction if `is_local`, else to the session."""
    calls = (f"pg_catalog.set_config('{name}', '{value}', {is_local})" for name, value in settings.items())
    return f"SELECT {', '.join(calls)}"
