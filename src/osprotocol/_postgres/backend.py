"""Connects the embedded engine to a store in PostgreSQL.

The engine opens its store through a `Backend`, whose methods were designed for a database file. This backend ignores
the file arguments and uses the address of a server instead. `connect.py` creates it for a ``postgresql://`` URL.
"""

from pathlib import Path

from osprotocol._engine.backend import Backend
from osprotocol._foundation.clock import Clock
from osprotocol._postgres.changes.change_queue import ChangeQueue
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.store import BackupFunction, PostgresStore


class PostgresBackend(Backend):
    """The engine's backend for one PostgreSQL database.

    Args:
        address: the parsed URL of the database.
        save: copies the whole database into a file, for backups.
    """

    def __init__(self, address: Address, save: BackupFunction) -> None:
        self._address = address
        self._save = save
        self._store: PostgresStore | None = None

    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> PostgresStore:
        """Connect to the database, and create or upgrade its schema. `path` and `vfs` apply only to SQLite."""
        self._store = PostgresStore(self._address, clock, durability, self._save)
        return self._store

    def watch_file(self, path: Path) -> ChangeQueue | None:
        """Return the store's queue of changes, which signals the commits of other processes.

        There is no file to watch, so `path` is ignored. Returns None until `open_store` has been called.
        """
        return None if self._store is None else self._store.change_queue
