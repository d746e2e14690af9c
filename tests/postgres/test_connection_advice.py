"""What to do when PostgreSQL refuses a connection."""

import psycopg
import pytest

from osprotocol._postgres.connection import _why_not


@pytest.mark.parametrize(
    "reason",
    [
        "sorry, too many clients already",
        "remaining connection slots are reserved for non-replication superuser connections",
        "remaining connection slots are reserved for roles with the SUPERUSER attribute",
    ],
)
def test_a_full_server_needs_more_connections(reason: str) -> None:
    assert "raise max_connections" in _why_not(psycopg.OperationalError(f"connection failed: FATAL:  {reason}"))
