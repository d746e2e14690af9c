"""The PostgreSQL settings that osprotocol's SQL relies on.

The server, the database, the role and the URL can each change a session's defaults, for the sake of other applications.
So `Connection` (`connection.py`) applies these settings itself: once for the session on a direct connection, and for
each transaction behind a pooler such as PgBouncer, which shares a session among its clients.
"""

from collections.abc import Mapping
from typing import Final

IDLE_TIMEOUT: Final = "idle_in_transaction_session_timeout"
_IDLE_TIMEOUT_S: Final = 5
"""How long a frozen or disconnected process keeps the locks of its open transaction.

A worker that waits for those locks may send no heartbeat meanwhile, so this is well below the time after which that
worker would count as dead.
"""
_MAX_IDLE_TIMEOUT_S: Final = 3_600
"""The upper bound for `idle_timeout_after`."""
REQUIRED_SETTINGS: Final = {
    IDLE_TIMEOUT: f"{_IDLE_TIMEOUT_S}s",
    "search_path": "pg_catalog, pg_temp",  # our own names are qualified, and nothing may shadow a built-in one
    "TimeZone": "UTC",
    "DateStyle": "ISO, MDY",
    "standard_conforming_strings": "on",
    "array_nulls": "on",
    "transform_null_equals": "off",
    "bytea_output": "hex",
    "extra_float_digits": "1",
    # A bitmap scan cannot stop at a LIMIT, and never marks the dead entries of an index, which a queue is full of.
    "enable_bitmapscan": "off",
    "enable_seqscan": "off",  # The statistics may date from before a burst, when the tables were small.
    "jit": "off",  # With sequential scans off, queries on tables without an index look costly enough to be compiled.
    "client_min_messages": "warning",  # Only a warning reveals that a commit has not waited for the standby.
}
"""The settings under which every statement runs."""
TRANSACTION_DEFAULTS: Final = {
    # A statement that follows a lock must see what the previous holder committed.
    "default_transaction_isolation": "read committed",
    "default_transaction_read_only": "off",
}
"""Further settings for a direct connection. Behind a pooler, each ``BEGIN`` specifies the same instead."""
GENERIC_PLANS: Final = {"plan_cache_mode": "force_generic_plan"}
"""Makes prepared statements reuse their plans, because planning a commit or a claim takes longer than executing it."""
NO_TIMEOUTS: Final = {"statement_timeout": "0", "lock_timeout": "0"}
"""The settings for work that a timeout has already cancelled once, that cannot be repeated, or that builds an index.

The value 0 turns a timeout off.
"""


def idle_timeout_after(seconds: float) -> dict[str, str]:
    """Return the settings for the next try of a commit that lost its session after `seconds`.

    A commit that took at least the idle timeout may have been ended by it, and may be that slow every time. So its next
    try gets twice the time: ``16s`` after 8 seconds. For a quicker commit, the result is empty.
    """
    return {IDLE_TIMEOUT: f"{min(2 * seconds, _MAX_IDLE_TIMEOUT_S):.0f}s"} if seconds >= _IDLE_TIMEOUT_S else {}


def no_session_timeouts(server_version: int) -> dict[str, str]:
    """Return the settings that turn off the timeouts which would end a session during a long transaction."""
    # Only PostgreSQL 17 and later have transaction_timeout.
    names = [IDLE_TIMEOUT, *(["transaction_timeout"] if server_version >= 170_000 else [])]
    return dict.fromkeys(names, "0")


def set_config(settings: Mapping[str, str], *, is_local: bool) -> str:
    """Return one statement that applies settings to the current transaction if `is_local`, or else to the session.

    Names and values are not escaped, so they must never come from users.
    """
    calls = (f"pg_catalog.set_config('{name}', '{value}', {is_local})" for name, value in settings.items())
    return f"SELECT {', '.join(calls)}"
