"""`Settings`: named strings that all servers of a database share.

The table is a general key-value store for small state that has no table of its own, such as the list of channels or a
journal cursor. Each module defines the names of its own settings.
"""

from osprotocol._store.database import Database
from osprotocol._store.directory import Query
from osprotocol._store.transaction import Transaction


class Settings:
    """The ``settings`` table."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def get(self, name: str) -> str | None:
        """Return the value of a setting; None if it is not set."""
        return await self._database.read_small(lambda reader: read_setting(reader.query, name), needs=())

    async def set(self, name: str, value: str, *, only_new: bool = False) -> str:
        """Store a setting and return its value. With `only_new`, an existing value is kept and returned."""

        def put(transaction: Transaction) -> str:
            transaction.execute("add_setting" if only_new else "put_setting", name, value)
            [(stored,)] = transaction.rows("find_setting", name)
            return str(stored)

        return await self._database.write(put)


def read_setting(fetch: Query, name: str) -> str | None:
    """Return the value of a setting inside a read or a transaction; None if it is not set."""
    return next((value for (value,) in fetch("find_setting", name)), None)
