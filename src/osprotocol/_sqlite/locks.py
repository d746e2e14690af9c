"""File locks that decide which process may write to a SQLite database, and show which workers are alive.

*Our* locks cover bytes far beyond the end of the database file, which SQLite never uses. One byte is the write lock,
and each worker locks a byte of its own. The operating system releases a lock when its process ends, so other processes
see a worker's death at once, without leases or heartbeats.

*SQLite's* locks (the ``_SQLITE_`` constants) are in the database file and the shared-memory file (``-shm``). On POSIX
systems a process can lose them without noticing, so `PosixLocks` duplicates them with a more robust kind of lock. The
third file is the *log*, SQLite's write-ahead log (``-wal``).

All stores of a process on one file share one `FileLocks`. `SqliteStore` (`store.py`) calls, in this order::

    to open     hold_file
    to commit   begin_writing, end_writing, signal_commit
    to read     reading
    to close    released

Closing any descriptor of a file drops SQLite's POSIX locks on it. So the last store's `released` closes the `FileLocks`
only if the program has no apsw connection of its own to the file. Otherwise a later `hold_file` closes them, once they
are unused. A forked child closes its copies at once.
"""

import contextlib
import errno
import logging
import os
import struct
import sys
import threading
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from pathlib import Path
from typing import Final

import apsw

from osprotocol._foundation.clock import blocking_sleep, monotonic_s
from osprotocol._foundation.platform import after_any_fork, at_fork, check_for_fork, is_windows
from osprotocol._sqlite.database import BUSY_TIMEOUT_MS, file_identity, locked_error
from osprotocol.errors import EngineError

try:
    import fcntl
except ImportError:  # Windows
    fcntl = None  # type: ignore[assignment]

_SQLITE_SHARED_RANGE: Final = 0x4000_0002, 510
"""The offset and length of SQLite's shared lock in the database file.

A connection that can lock this range exclusively assumes that it is the only one. See
sqlite.org/fileformat2.html#lockbyte.
"""
_SQLITE_READ_LOCKS_RANGE: Final = 124, 4
"""The offset and length of SQLite's read locks 1 to 4 in the shared-memory file. Lock 0 is for readers that skip the
log. While they are held, no process overwrites pages that a reader may need. That holds back checkpoints, so they are
held only inside `reading`. See sqlite.org/walformat.html#wal_locks."""
_SQLITE_SHM_IN_USE_RANGE: Final = 128, 1
"""The range in the shared-memory file whose lock shows that the file is in use, so that SQLite does not reset it."""
_WRITE_LOCK_BYTE: Final = 1 << 62
"""The byte of the database file that is our write lock. The worker with key N (1 or more) locks the Nth byte after
it."""
_PRESENCE_BYTE: Final = _WRITE_LOCK_BYTE - 1
"""The byte of the database file on which each `PosixLocks` holds a shared lock, to show that it wants
`signal_commit`."""
_SQLITE_WRITE_LOCK_BYTE: Final = 120
"""The byte of the shared-memory file that is SQLite's own write lock, which other programs take too."""

_IS_MAC = sys.platform == "darwin"
# The `fcntl` commands F_OFD_SETLK and F_OFD_GETLK, and the layout of ``struct flock``, which differ by system.
_F_OFD_SETLK: Final = 90 if _IS_MAC else 37
_F_OFD_GETLK: Final = 92 if _IS_MAC else 36
_FLOCK: Final = struct.Struct("qqihh" if _IS_MAC else "hhqqi4x")
_SHORTEST_PAUSE_S = 0.000_25
"""The first delay before a lock is tried again: about half a commit. Earlier tries only take CPU from the writer."""
_LONGEST_PAUSE_S = 0.002
_ASSUME_ALONE_S = 0.025
"""How long a process that has found no other process skips signalling. A newcomer finds those commits by polling."""


class FileLocks(ABC):
    """This process's locks on one database file, shared by all of its stores on that file. Use `hold_file` to get them.

    The class also implements `Liveness` (`_store/interface.py`), with the section "workers" and the constants
    `is_late`, `ends_with_process` and `revision`. A `worker` is the key of a worker's row.

    Args:
        path: the database's real path, without symbolic links. SQLite must already have it open in WAL mode.

    Attributes:
        _store_count: how many open stores share these locks.
        _thread_write_lock: excludes the other writers in this process, which the file lock does not.
        _registrations_by_worker: how many times each worker key of this process is registered.
    """

    is_late = False
    """Whether others may take this process for dead. Never, because even a frozen process keeps its locks."""
    ends_with_process = True
    """Whether others see at once that a worker's process has ended."""
    revision = None
    """None, because no counter shows here that workers have joined or died."""
    is_contended = False
    """Whether the last `begin_writing` had to wait for another process."""
    # A subclass's constructor sets the next three to the system's functions, which take the offset of a byte.
    _lock_byte: Callable[[int], bool]
    """Locks a byte of the database exclusively, and returns False if another process has it."""
    _unlock_byte: Callable[[int], object]
    _is_byte_taken: Callable[[int], bool]
    """Returns whether another process has locked a byte."""

    def __init__(self, path: str) -> None:
        self.path = path
        self._store_count = 0
        self._thread_write_lock = threading.Lock()
        self._registrations_by_worker = Counter[int]()

    # ------------------------------------------------------------------ writing and reading

    def begin_writing(self, timeout_s: float) -> bool:
        """Take the write lock, which excludes all other stores of all processes. Return False after `timeout_s`."""
        deadline = monotonic_s() + timeout_s
        if not self._thread_write_lock.acquire(timeout=timeout_s):
            return False
        self.is_contended = not self._lock_byte(_WRITE_LOCK_BYTE)
        if not self.is_contended or _poll_for_lock(partial(self._lock_byte, _WRITE_LOCK_BYTE), deadline):
            return True
        self._thread_write_lock.release()
        return False

    def end_writing(self) -> None:
        """Release the write lock."""
        self._unlock_byte(_WRITE_LOCK_BYTE)
        self._thread_write_lock.release()

    def is_anyone_writing(self) -> bool:
        """Return whether a write lock is held, so that data in the log may still become a commit."""
        return self._thread_write_lock.locked() or self._is_byte_taken(_WRITE_LOCK_BYTE)

    @abstractmethod
    def signal_commit(self) -> None:
        """Notify the other stores on this file, if there are any, that a commit is ready to be read."""

    @abstractmethod
    def reading(self) -> contextlib.AbstractContextManager[None]:
        """Return a context manager to hold around a read, so that no process overwrites pages that the read needs."""

    # ------------------------------------------------------------------ workers

    def register(self, worker: int) -> None:
        """Mark a worker of this process as alive, until `unregister` or the end of the process.

        Registrations are counted, because two workers may briefly have the same key: the commit of the first has
        failed, and it has not yet unregistered.
        """
        if not self._registrations_by_worker[worker]:
            self._acquire_or_raise(self._lock_byte, _WRITE_LOCK_BYTE + worker)
        self._registrations_by_worker[worker] += 1

    def unregister(self, worker: int, *, at_exit: bool = False) -> None:
        """Stop marking a worker as alive. With `at_exit`, keep its lock until the process ends."""
        if at_exit:
            return
        if self._registrations_by_worker[worker] > 1:
            self._registrations_by_worker[worker] -= 1
        elif self._registrations_by_worker.pop(worker, 0):
            self._unlock_byte(_WRITE_LOCK_BYTE + worker)

    def is_surely_alive(self, worker: int) -> bool:
        """Return the same as `is_alive`, because a lock leaves no uncertainty."""
        return self.is_alive(worker)

    def is_alive(self, worker: int) -> bool:
        """Return whether the process of a worker still exists, even if it is frozen."""
        if self._registrations_by_worker[worker]:
            return True  # testing the byte would not show this process's own lock
        return self._is_byte_taken(_WRITE_LOCK_BYTE + worker)

    # ------------------------------------------------------------------ opening and closing

    @property
    def is_unused(self) -> bool:
        """Whether all stores on the file are closed, and also the program's own apsw connections to it."""
        return not self._store_count and not _count_connections(self.path)

    def add_store(self) -> None:
        """Count one more store as using these locks. It must end its use with `released`."""
        self._store_count += 1

    @contextlib.contextmanager
    def released(self) -> Iterator[None]:
        """End one store's use of the locks. Close the store's last connection inside the block.

        If this process has no other store or connection on the file, the locks are released before the block and closed
        after it. SQLite can then see whether it is the last connection, and if so checkpoint and delete the log.
        """
        with _registry_lock:
            self._store_count -= 1
            is_last = self._store_count == 0 and self._allow_cleanup()
            try:
                yield
            finally:
                if is_last:
                    for identity in [identity for identity, locks in _locks_by_file.items() if locks is self]:
                        del _locks_by_file[identity]
                    self.close()

    @abstractmethod
    def _allow_cleanup(self) -> bool:
        """Prepare for closing the store's last connection, and return whether `close` may follow.

        If so, this releases the locks that would keep SQLite from its final checkpoint. Otherwise it changes nothing.
        """

    @abstractmethod
    def close(self) -> None:
        """Close the descriptors. A lock ends once every process that has its descriptor has closed it."""

    def _acquire_or_raise(self, lock: Callable[..., bool], *arguments: int) -> None:
        """Call `lock` with the arguments until it succeeds. Raise `StoreError` after `BUSY_TIMEOUT_MS`."""
        if not _poll_for_lock(partial(lock, *arguments), monotonic_s() + BUSY_TIMEOUT_MS / 1_000):
            raise locked_error(self.path)


class WindowsLocks(FileLocks):
    """The locks on Windows, where a lock belongs to its handle. SQLite cannot lose its own, so none is duplicated."""

    def __init__(self, path: str) -> None:
        from osprotocol._foundation.systems import win32

        super().__init__(path)
        with contextlib.ExitStack() as opened:
            # Not `os.open`: in its text mode, the C library cuts a last byte 0x1A off the file.
            files = [opened.enter_context(open(path, "r+b", buffering=0)) for _ in range(2)]
            # Testing a byte locks and unlocks it, so tests use a separate handle. On the same handle, the unlock could
            # release an exclusive lock that is meant to stay.
            holding, probing = (win32.handle_of(file.fileno()) for file in files)
            self._opened = opened.pop_all()
        self._lock_byte = partial(win32.lock_byte, holding)
        self._unlock_byte = partial(win32.unlock_byte, holding)
        self._is_byte_taken = partial(win32.is_byte_locked, probing)

    def signal_commit(self) -> None:
        """Do nothing, because processes on Windows poll for commits."""

    def reading(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def _allow_cleanup(self) -> bool:
        return True

    def close(self) -> None:
        self._opened.close()


class PosixLocks(FileLocks):
    """The locks on Linux and macOS: open file description (OFD) locks, which end only when their descriptor is closed.

    SQLite uses POSIX record locks, and a process loses all of those on a file as soon as any code in it closes that
    file. So a step that archives or searches its project folder unlocks the database without SQLite knowing. Another
    process could then assume that it is alone and delete the log that this one writes to, or both could write at once.
    To prevent that, this class also holds OFD locks on the bytes that SQLite locks.

    Attributes:
        _database_fd: a descriptor of the database file.
        _shm_fd: a descriptor of the shared-memory file.
        _reader_count: how many `reading` blocks are open in this process. They share one lock.
        _reader_count_lock: guards `_reader_count` and the taking and releasing of that lock.
        _alone_until_s: the monotonic time until which `signal_commit` assumes that no other process is present.
    """

    def __init__(self, path: str) -> None:
        super().__init__(path)
        self._reader_count_lock = threading.Lock()
        self._reader_count = 0
        self._alone_until_s = 0.0
        with contextlib.ExitStack() as on_error:
            self._database_fd = os.open(path, os.O_RDWR | os.O_CLOEXEC)
            on_error.callback(os.close, self._database_fd)
            self._shm_fd = os.open(f"{path}-shm", os.O_RDWR | os.O_CLOEXEC)
            on_error.callback(os.close, self._shm_fd)
            # These shared locks last until `_allow_cleanup` or `close`. The arguments after `_lock` are its own: the
            # descriptor, the kind of lock, and the offset and length.
            self._acquire_or_raise(_lock, self._database_fd, fcntl.F_RDLCK, *_SQLITE_SHARED_RANGE)
            self._acquire_or_raise(_lock, self._shm_fd, fcntl.F_RDLCK, *_SQLITE_SHM_IN_USE_RANGE)
            self._acquire_or_raise(_lock, self._database_fd, fcntl.F_RDLCK, _PRESENCE_BYTE, 1)
            on_error.pop_all()
        self._lock_byte = partial(_lock, self._database_fd, fcntl.F_WRLCK)
        self._unlock_byte = partial(_lock, self._database_fd, fcntl.F_UNLCK)
        self._is_byte_taken = partial(_is_taken, self._database_fd)

    def is_anyone_writing(self) -> bool:
        return super().is_anyone_writing() or _is_taken(self._shm_fd, _SQLITE_WRITE_LOCK_BYTE)

    def signal_commit(self) -> None:
        """Touch the log, which other stores watch. Touching the other two files could drop SQLite's locks."""
        if self._store_count == 1 and monotonic_s() < self._alone_until_s:
            return
        try:
            # Another store exists in this process, or another process holds its presence lock.
            if self._store_count > 1 or _is_taken(self._database_fd, _PRESENCE_BYTE):
                _touch(f"{self.path}-wal")
            else:
                self._alone_until_s = monotonic_s() + _ASSUME_ALONE_S
        except OSError as error:  # the commit has succeeded, and the others find it by polling
            logging.getLogger("osprotocol").debug("cannot signal a commit: %s", error)

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        with self._reader_count_lock:
            if not self._reader_count:
                self._acquire_or_raise(_lock, self._shm_fd, fcntl.F_RDLCK, *_SQLITE_READ_LOCKS_RANGE)
            self._reader_count += 1
        try:
            yield
        finally:
            with self._reader_count_lock:
                self._reader_count -= 1
                if not self._reader_count:
                    _lock(self._shm_fd, fcntl.F_UNLCK, *_SQLITE_READ_LOCKS_RANGE)

    def _allow_cleanup(self) -> bool:
        # Closing our descriptors would drop the POSIX locks of any connection that the program itself has opened. The
        # one connection that is allowed here is the store's last.
        if _count_connections(self.path) > 1:
            return False
        for descriptor in (self._database_fd, self._shm_fd):
            # A length of 0 covers the whole file.
            _lock(descriptor, fcntl.F_UNLCK, 0, 0)
        return True

    def close(self) -> None:
        os.close(self._database_fd)
        os.close(self._shm_fd)


def _touch(path: str) -> None:
    """Trigger the watchers of a file without changing its content. This needs only write permission.

    The process may lose its POSIX locks on the file.
    """
    if _IS_MAC:
        os.utime(path)
    else:  # not `utime`, which inotify reports with the same event as the deletion of the file
        os.close(os.open(path, os.O_WRONLY | os.O_CLOEXEC))


@lru_cache
def _pack_flock(kind: int, start: int, length: int) -> bytes:
    """Return the ``struct flock`` for a byte range. `kind` is F_RDLCK, F_WRLCK or F_UNLCK."""
    # The 0 is the pid, which must be zero for an OFD lock.
    fields = (start, length, 0, kind, os.SEEK_SET) if _IS_MAC else (kind, os.SEEK_SET, start, length, 0)
    return _FLOCK.pack(*fields)


def _is_taken(descriptor: int, byte: int) -> bool:
    """Return whether a byte is locked other than through this descriptor, without locking it."""
    flock = _FLOCK.unpack(fcntl.fcntl(descriptor, _F_OFD_GETLK, _pack_flock(fcntl.F_WRLCK, byte, 1)))
    kind = flock[3 if _IS_MAC else 0]  # its position is as in `_pack_flock`
    return bool(kind != fcntl.F_UNLCK)


def _lock(descriptor: int, kind: int, start: int, length: int = 1) -> bool:
    """Lock or unlock a byte range without waiting. Return False if a conflicting lock is held."""
    try:
        fcntl.fcntl(descriptor, _F_OFD_SETLK, _pack_flock(kind, start, length))
    except OSError as error:
        if error.errno in (errno.EAGAIN, errno.EACCES):
            return False
        if error.errno == errno.EINVAL:
            raise EngineError(
                "this system", "the database needs open file description locks, which it does not support"
            ) from None
        raise
    return True


def _poll_for_lock(try_lock: Callable[[], bool], deadline: float) -> bool:
    """Call `try_lock` with growing pauses until it succeeds. Return False if the monotonic `deadline` passes first."""
    pause_s = _SHORTEST_PAUSE_S
    while not try_lock():
        if monotonic_s() >= deadline:
            return False
        blocking_sleep(pause_s)  # `time.sleep`
        pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)
    return True


_locks_by_file: dict[tuple[int, int] | None, FileLocks] = {}
"""The locks of each database that this process has open, by the file's device and inode (`file_identity`)."""
_registry_lock = threading.Lock()
"""Guards `_locks_by_file` and the count of stores. It is also held across a fork, so that the child sees them
consistent."""


def hold_file(path: Path) -> FileLocks:
    """Return this process's locks on a database that SQLite has just opened, creating them for the first store.

    The caller must end its use with `FileLocks.released`.
    """
    # A server such as uWSGI forks without Python's hooks. In such a child, this calls `_forget_after_fork`.
    check_for_fork()
    with _registry_lock:
        # Close the locks that had to outlast their stores because the program still had a connection of its own.
        for identity in [identity for identity, locks in _locks_by_file.items() if locks.is_unused]:
            _locks_by_file.pop(identity).close()
        real_path = os.path.realpath(path)
        identity = file_identity(real_path)
        if identity not in _locks_by_file:
            _locks_by_file[identity] = WindowsLocks(real_path) if is_windows() else PosixLocks(real_path)
        _locks_by_file[identity].add_store()
        return _locks_by_file[identity]


def is_held(path: str) -> bool:
    """Return whether this process holds locks on the file at a path, even if it was opened under another name."""
    return file_identity(path) in _locks_by_file


def _count_connections(path: str) -> int:
    """Return how many apsw connections of this process have the file open, except any busy in another thread."""
    count = 0
    for connection in apsw.connections():
        with contextlib.suppress(apsw.ThreadingViolationError):  # apsw cannot be asked for a busy connection's file
            count += connection.filename == path
    return count


def _forget_after_fork() -> None:
    """Close the inherited descriptors in a forked child, so that the parent's locks end with the parent."""
    for locks in _locks_by_file.values():
        locks.close()
    _locks_by_file.clear()
    if _registry_lock.locked():
        _registry_lock.release()


# The first hook holds the registry's lock across a fork. The second runs in the child, where it releases that lock.
at_fork(before=_registry_lock.acquire, after_in_parent=_registry_lock.release)
after_any_fork(_forget_after_fork)
