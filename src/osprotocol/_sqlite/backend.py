"""The backend for a store in a local SQLite file."""

from __future__ import annotations

from pathlib import Path

from osprotocol._clock import Clock
from osprotocol._engine.backend import Machine
from osprotocol._sqlite.filewatch import watch_file
from osprotocol._sqlite.sqlite3_guard import refuse_second_library
from osprotocol._sqlite.store import Store
from osprotocol._store.interface import Notice


class SqliteMachine(Machine):
    """Opens the store on the local disk, and watches its file for writes."""

    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> Store:
        refuse_second_library()
        return Store(path, clock, durability, vfs)

    def watch_file(self, path: Path) -> Notice | None:
        return watch_file(path)
