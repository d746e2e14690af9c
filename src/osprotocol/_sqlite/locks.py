"""Locks on a database file that hold whatever else this process does with the file.

They lie on bytes that SQLite never uses, and say who writes and which workers live.
"""

from __future__ import annotations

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

from osprotocol._foundation.clock import monotonic_s, stand_still
from osprotocol._foundation.platform import after_any_fork, at_fork, is_windows, notice_fork
from osprotocol._sqlite.database import BUSY_MS, identity_of, locked_error
from osprotocol.errors import EngineError

try:
    import fcntl
except ImportError:  # Windows
    fcntl = None  # type: ignore[assignment]

_SHARED: Final = 0x4000_0002, 510
"""Of the database: whoever can have these bytes for itself is alone with it. sqlite.org/fileformat2.html#lockbyte"""
_MARKS: Final = 124, 4
"""Of the shared memory (``-shm``): nobody overwrites what is still read. sqlite.org/walformat.html#wal_locks"""
_MEMORY: Final = 128, 1
"""Of the shared memory: somebody uses it, so that it is not begun anew."""
_WRITING: Final = 1 << 62
"""Of the database, far behind its end: who writes. Worker N has the Nth byte behind it for as long as it lives."""
_PRESENT: Final = _WRITING - 1
"""Of the database: shared by the processes that understand `signal_commit`."""
_LOG_WRITER: Final = 120
"""Of the shared memory: SQLite's own lock for writing, which other programs take too."""

_IS_MAC = sys.platform == "darwin"
_SET: Final = 90 if _IS_MAC else 37
_GET: Final = 92 if _IS_MAC else 36
_FLOCK: Final = struct.Struct("qqihh" if _IS_MAC else "hhqqi4x")
_SHORTEST_PAUSE_S = 0.000_25
"""About half a commit. Earlier tries only take the processor from the writer."""
_LONGEST_PAUSE_S = 0.002
_ALONE_S = 0.025
"""For so long, a process that was alone does not check again. A newcomer's poll finds those commits."""


class FileLocks(ABC):
    """The locks of this process on one database; its stores there share them. `hold_file` makes them.

    Args:
        path: the database, without links on the way, open in SQLite and with a write-ahead log.
    """

    is_late = False
    """A lock lasts as long as its process, frozen or not."""
    ends_with_process = True
    revision = None
    is_contended = False
    """The last `begin_writing` had to wait for another process."""
    _lock_byte: Callable[[int], bool]
    """Locks a byte of the database exclusively, and returns False if another process has it."""
    _unlock_byte: Callable[[int], object]
    _is_byte_taken: Callable[[int], bool]
    """Returns whether another process has locked a byte."""

    def __init__(self, path: str) -> None:
        self.path = path
        self._stores = 0
        self._turn = threading.Lock()
        self._workers = Counter[int]()

    # ------------------------------------------------------------------ writing and reading

    def begin_writing(self, patience_s: float) -> bool:
        """Be the only one that writes, among all stores of all processes; False if others did for so long."""
        until = monotonic_s() + patience_s
        if not self._turn.acquire(timeout=patience_s):
            return False
        self.is_contended = not self._lock_byte(_WRITING)
        if not self.is_contended or _wait(partial(self._lock_byte, _WRITING), until):
            return True
        self._turn.release()
        return False

    def end_writing(self) -> None:
        """Let others write."""
        self._unlock_byte(_WRITING)
        self._turn.release()

    def is_anyone_writing(self) -> bool:
        """Whether what is in the log may yet become a commit."""
        return self._turn.locked() or self._is_byte_taken(_WRITING)

    @abstractmethod
    def signal_commit(self) -> None:
        """Wake the other stores, if there are any."""

    @abstractmethod
    def reading(self) -> contextlib.AbstractContextManager[None]:
        """As long as this lasts nobody overwrites what a reader that begins in it may still need."""

    # ------------------------------------------------------------------ workers

    def register(self, worker: int) -> None:
        """A worker of this process lives, until `unregister` or the end of the process.

        Two may do so with one number: the first could not be stored, and has yet to hear of it.
        """
        if not self._workers[worker]:
            self._take(self._lock_byte, _WRITING + worker)
        self._workers[worker] += 1

    def unregister(self, worker: int, *, at_exit: bool = False) -> None:
        """It does not live any more. With `at_exit`, the system releases its lock."""
        if at_exit:
            return
        if self._workers[worker] > 1:
            self._workers[worker] -= 1
        elif self._workers.pop(worker, 0):
            self._unlock_byte(_WRITING + worker)

    def is_surely_alive(self, worker: int) -> bool:
        """A lock leaves no doubt."""
        return self.is_alive(worker)

    def is_alive(self, worker: int) -> bool:
        """Whether the process of a worker lives, frozen or not."""
        if self._workers[worker]:
            return True  # one's own locks are not in one's way
        return self._is_byte_taken(_WRITING + worker)

    # ------------------------------------------------------------------ beginning and end

    @property
    def is_unused(self) -> bool:
        """Whether its stores are closed, and also the program's own connections that outlived them."""
        return not self._stores and not _connections_to(self.path)

    def share(self) -> None:
        """Another store of this process is open."""
        self._stores += 1

    @contextlib.contextmanager
    def released(self) -> Iterator[None]:
        """Around closing the last connection of a store: if nobody else here has one, SQLite is alone and tidies up."""
        with _opening:
            self._stores -= 1
            is_last = self._stores == 0 and self._allow_cleanup()
            try:
                yield
            finally:
                if is_last:
                    for file in [file for file, locks in _held.items() if locks is self]:
                        del _held[file]
                    self.close()

    @abstractmethod
    def _allow_cleanup(self) -> bool:
        """Give up what would keep SQLite from tidying up. Return False if the descriptors have to stay open."""

    @abstractmethod
    def close(self) -> None:
        """Close the descriptors: each lock ends with the last process that has its descriptor."""

    def _take(self, lock: Callable[..., bool], *arguments: int) -> None:
        if not _wait(partial(lock, *arguments), monotonic_s() + BUSY_MS / 1_000):
            raise locked_error(self.path)


class WindowsLocks(FileLocks):
    """A lock belongs to its handle here, so SQLite cannot lose its own, and ours need not repeat them."""

    def __init__(self, path: str) -> None:
        from osprotocol._foundation.systems import win32

        super().__init__(path)
        with contextlib.ExitStack() as opened:
            # Not `os.open`: in its text mode, the C library cuts a last byte 0x1A off the file.
            files = [opened.enter_context(open(path, "r+b", buffering=0)) for _ in range(2)]
            # Probes have a handle of their own: to undo one on the other could release an exclusive lock instead.
            holding, probing = (win32.handle_of(file.fileno()) for file in files)
            self._opened = opened.pop_all()
        self._lock_byte = partial(win32.lock_byte, holding)
        self._unlock_byte = partial(win32.unlock_byte, holding)
        self._is_byte_taken = partial(win32.is_byte_locked, probing)

    def signal_commit(self) -> None:
        """They poll."""

    def reading(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def _allow_cleanup(self) -> bool:
        return True

    def close(self) -> None:
        self._opened.close()


class PosixLocks(FileLocks):
    """Open file description locks, which end only with their descriptor. They also cover the bytes that SQLite locks.

    SQLite uses POSIX record locks, and a process loses all of those on a file as soon as anything in it closes that
    file: a step that archives or greps its project folder unlocks the database without SQLite knowing. Another process
    then believes to be alone and removes the log that this one writes to, or both write at once.
    """

    def __init__(self, path: str) -> None:
        super().__init__(path)
        self._counting = threading.Lock()
        self._readers = 0
        self._alone_until_s = 0.0
        with contextlib.ExitStack() as on_error:
            self._file = os.open(path, os.O_RDWR | os.O_CLOEXEC)
            on_error.callback(os.close, self._file)
            self._memory = os.open(f"{path}-shm", os.O_RDWR | os.O_CLOEXEC)
            on_error.callback(os.close, self._memory)
            self._take(_lock, self._file, fcntl.F_RDLCK, *_SHARED)
            self._take(_lock, self._memory, fcntl.F_RDLCK, *_MEMORY)
            self._take(_lock, self._file, fcntl.F_RDLCK, _PRESENT, 1)
            on_error.pop_all()
        self._lock_byte = partial(_lock, self._file, fcntl.F_WRLCK)
        self._unlock_byte = partial(_lock, self._file, fcntl.F_UNLCK)
        self._is_byte_taken = partial(_is_taken, self._file)

    def is_anyone_writing(self) -> bool:
        return super().is_anyone_writing() or _is_taken(self._memory, _LOG_WRITER)

    def signal_commit(self) -> None:
        """Signal through the log, the one file without locks."""
        if self._stores == 1 and monotonic_s() < self._alone_until_s:
            return
        try:
            if self._stores > 1 or _is_taken(self._file, _PRESENT):
                _touch(f"{self.path}-wal")
            else:
                self._alone_until_s = monotonic_s() + _ALONE_S
        except OSError as error:  # the commit stands, and their poll finds it
            logging.getLogger("osprotocol").debug("cannot signal a commit: %s", error)

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        with self._counting:
            if not self._readers:
                self._take(_lock, self._memory, fcntl.F_RDLCK, *_MARKS)
            self._readers += 1
        try:
            yield
        finally:
            with self._counting:
                self._readers -= 1
                if not self._readers:
                    _lock(self._memory, fcntl.F_UNLCK, *_MARKS)

    def _allow_cleanup(self) -> bool:
        # To close a descriptor takes the locks of connections that the program has made itself.
        if _connections_to(self.path) > 1:
            return False
        for descriptor in (self._file, self._memory):
            _lock(descriptor, fcntl.F_UNLCK, 0, 0)
        return True

    def close(self) -> None:
        os.close(self._file)
        os.close(self._memory)


def _touch(path: str) -> None:
    """Signal to the watches on a file, as anyone may who can write it. The process loses its POSIX locks on it."""
    if _IS_MAC:
        os.utime(path)
    else:  # inotify would not tell a new time from the deletion of the file
        os.close(os.open(path, os.O_WRONLY | os.O_CLOEXEC))


@lru_cache
def _packed(kind: int, start: int, length: int) -> bytes:
    fields = (start, length, 0, kind, os.SEEK_SET) if _IS_MAC else (kind, os.SEEK_SET, start, length, 0)
    return _FLOCK.pack(*fields)


def _is_taken(descriptor: int, byte: int) -> bool:
    answer = _FLOCK.unpack(fcntl.fcntl(descriptor, _GET, _packed(fcntl.F_WRLCK, byte, 1)))
    return bool(answer[3 if _IS_MAC else 0] != fcntl.F_UNLCK)


def _lock(descriptor: int, kind: int, start: int, length: int = 1) -> bool:
    try:
        fcntl.fcntl(descriptor, _SET, _packed(kind, start, length))
    except OSError as error:
        if error.errno in (errno.EAGAIN, errno.EACCES):
            return False
        if error.errno == errno.EINVAL:
            raise EngineError(
                "this system", "the database needs open file description locks, which it does not support"
            ) from None
        raise
    return True


def _wait(lock: Callable[[], bool], until: float) -> bool:
    pause_s = _SHORTEST_PAUSE_S
    while not lock():
        if monotonic_s() >= until:
            return False
        stand_still(pause_s)
        pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)
    return True


_held: dict[tuple[int, int] | None, FileLocks] = {}
_opening = threading.Lock()


def hold_file(path: Path) -> FileLocks:
    """The locks of this process on a database that a store has just opened."""
    notice_fork()
    with _opening:
        for file in [file for file, locks in _held.items() if locks.is_unused]:
            _held.pop(file).close()
        real = os.path.realpath(path)
        file = identity_of(real)
        if file not in _held:
            _held[file] = WindowsLocks(real) if is_windows() else PosixLocks(real)
        _held[file].share()
        return _held[file]


def is_held(path: str) -> bool:
    """Whether a store of this process has a file open, under whatever name."""
    return identity_of(path) in _held


def _connections_to(path: str) -> int:
    found = 0
    for connection in apsw.connections():
        with contextlib.suppress(apsw.ThreadingViolationError):  # busy in another thread, where it locks again
            found += connection.filename == path
    return found


def _forget_after_fork() -> None:
    """The child has the descriptors too: until it closes them, its parent would seem to live on in it."""
    for locks in _held.values():
        locks.close()
    _held.clear()
    if _opening.locked():
        _opening.release()


at_fork(before=_opening.acquire, after_in_parent=_opening.release)
after_any_fork(_forget_after_fork)
