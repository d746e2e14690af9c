"""`SqliteBackend`: runs the embedded engine on a local SQLite file.

Opening a store also installs the guard that keeps Python's own `sqlite3` module from opening the same file, which could
damage it (`sqlite3_guard.py`). `Backend` in `_engine/backend.py` documents the arguments of the methods.
"""

from pathlib import Path

from osprotocol._engine.backend import Backend
from osprotocol._foundation.clock import Clock
from osprotocol._sqlite.filewatch import watch_file
from osprotocol._sqlite.sqlite3_guard import install_sqlite3_guard
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.interface import WriteWatcher


class SqliteBackend(Backend):
    """Opens the store on the local disk, and watches its file for writes."""

    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> SqliteStore:
        install_sqlite3_guard()
        return SqliteStore(path, clock, durability, vfs)

    def watch_file(self, path: Path) -> WriteWatcher | None:
        return watch_file(path)
