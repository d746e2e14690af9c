"""Notices when the files of an open database are deleted or replaced.

SQLite continues to write to such a file without an error, and those commits vanish with the process. `SqliteStore`
therefore checks before each write transaction, with ``closely=False``. Other callers, such as the worker's
`membership.py`, check closely through `SqliteStore.check_file`.
"""

import logging
import os
from pathlib import Path

from osprotocol._sqlite.database import file_identity
from osprotocol.errors import StoreError

_log = logging.getLogger("osprotocol")


class FileCheck:
    """Remembers which files the database, its log and its shared-memory file were when the store opened them.

    Args:
        path: the database file, as the user named it.
        real_path: the same file without symbolic links. SQLite puts the other two files beside it.

    Attributes:
        has_lost_file: whether the last check found one of the files deleted or replaced. The store then keeps its
            connection open, since it may be the last one that has the log.
    """

    def __init__(self, path: Path, real_path: str) -> None:
        self._paths = (str(path), f"{real_path}-wal", f"{real_path}-shm")
        self._folder_path = os.path.dirname(real_path)
        self._identity_by_path = self._read_identities()
        self._folder_stat = self._stat_folder()  # as of the last check
        self.has_lost_file = False

    def check(self, *, closely: bool) -> None:
        """Check that the paths still lead to the same files.

        Args:
            closely: check the files even if their folder's modification time is unchanged. Skipping that is cheaper,
                but can miss a change within the resolution of that timestamp.

        Raises:
            StoreError: one of the files was deleted or replaced. This is also logged once.
        """
        folder = self._stat_folder()
        # Deleting or replacing a file changes the modification time of its folder.
        if folder == self._folder_stat and not closely and not self.has_lost_file:
            return
        self._folder_stat = folder
        lost_paths = [
            path for path, identity in self._read_identities().items() if identity != self._identity_by_path[path]
        ]
        if lost_paths:
            error = StoreError(
                lost_paths[0], "was deleted or replaced while this process had it open; restart the process"
            )
            if not self.has_lost_file:
                self.has_lost_file = True
                _log.error("%s", error)
            raise error
        self.has_lost_file = False

    def _read_identities(self) -> dict[str, tuple[int, int] | None]:
        """Return the device and inode of each of the three files, by path; None for a missing file."""
        return {path: file_identity(path) for path in self._paths}

    def _stat_folder(self) -> tuple[int, int, int] | None:
        """Return the device, inode and modification time of the database's folder; None if they cannot be read."""
        try:
            stat = os.stat(self._folder_path)
        except OSError:
            return None
        return stat.st_dev, stat.st_ino, stat.st_mtime_ns
