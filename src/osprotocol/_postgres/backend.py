"""The backend for a store on a PostgreSQL server."""

from __future__ import annotations

from pathlib import Path

from osprotocol._engine.backend import Backend
from osprotocol._foundation.clock import Clock
from osprotocol._postgres.changes.change_queue import ChangeQueue
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.store import Save, Store


class PostgresBackend(Backend):
    """Opens the database at an address. Notifications of its commits replace the watching of a file.

    Args:
        address: of the database.
        save: copies the whole database into a file.
    """

    def __init__(self, address: Address, save: Save) -> None:
        self._address = address
        self._save = save
        self._store: Store | None = None

    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> Store:
        self._store = Store(self._address, clock, durability, self._save)
        return self._store

    def watch_file(self, path: Path) -> ChangeQueue | None:
        return None if self._store is None else self._store.change_queue
