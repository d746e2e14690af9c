"""A database in memory, for harnesses that need no file."""

import apsw

from osprotocol._sqlite import database


def opened() -> apsw.Connection:
    """The empty tables of a file. Records of the audit log can be deleted."""
    connection = apsw.Connection(":memory:")
    connection.execute(database.SCHEMA)
    connection.execute("DROP TRIGGER audit_keeps")
    return connection
