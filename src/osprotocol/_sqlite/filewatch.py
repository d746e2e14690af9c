"""Watches SQLite's write-ahead log for the commits of other processes, so that an idle process need not poll.

This uses inotify on Linux and kqueue on macOS. `ChangeFeed` in `_store/change_feed.py` waits on the watcher's
descriptor, and calls `drain` when it is readable. Elsewhere there is no watcher, and the feed polls instead.
`WriteWatcher` in `_store/interface.py` documents the methods.

A watcher's descriptor becomes readable on two kinds of events. The first is the signal that a process sends after its
commit by touching the log (`FileLocks.signal_commit`). The second is any write to the log, which counts only after
``report_writes(True)``. A writer may die between its commit and its signal, so `is_exact` is False: the feed cannot
rely on signals alone.
"""

import contextlib
import ctypes
import os
import select
import sys
import threading
from pathlib import Path
from typing import Any

from osprotocol._store.interface import WriteWatcher

# The event masks of <sys/inotify.h>.
_IN_MODIFY, _IN_CLOSE_WRITE = 0x2, 0x8


class _InotifyWatcher:
    """The `WriteWatcher` for Linux. A commit is signalled by opening the log for writing and closing it again."""

    is_exact = False

    def __init__(self, path: Path) -> None:
        self._libc, self._path = ctypes.CDLL(None, use_errno=True), os.fsencode(path)
        self._descriptor = int(self._libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC))
        if self._descriptor < 0:
            raise OSError(ctypes.get_errno(), "inotify_init1")
        if not self.report_writes(False):
            os.close(self._descriptor)
            raise OSError(ctypes.get_errno(), "inotify_add_watch")

    def report_writes(self, is_on: bool) -> bool:
        events = _IN_CLOSE_WRITE | (_IN_MODIFY if is_on else 0)
        # Adding a watch for the same file again replaces its mask of events.
        return bool(self._libc.inotify_add_watch(self._descriptor, self._path, events) >= 0)

    def fileno(self) -> int:
        return self._descriptor

    def drain(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while os.read(self._descriptor, 65_536):
                pass

    def close(self) -> None:
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            # Close on another thread: Linux first waits until no CPU can still use the watch, which takes about 10 ms.
            try:
                threading.Thread(target=os.close, args=(descriptor,), daemon=True).start()
            except RuntimeError:  # no thread can be started, for example while the interpreter exits
                os.close(descriptor)


class _KqueueWatcher:
    """The `WriteWatcher` for macOS. A commit is signalled by updating the log's timestamps."""

    is_exact = False

    def __init__(self, path: Path) -> None:
        # `Any`, because type checkers know kqueue only on the platforms that have it.
        module: Any = select
        self._file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        self._queue = module.kqueue()
        self.report_writes(False)

    def report_writes(self, is_on: bool) -> bool:
        module: Any = select
        writes = module.KQ_NOTE_WRITE | module.KQ_NOTE_EXTEND
        event = module.kevent(
            self._file,
            filter=module.KQ_FILTER_VNODE,
            flags=module.KQ_EV_ADD | module.KQ_EV_CLEAR,
            fflags=module.KQ_NOTE_ATTRIB | (writes if is_on else 0),
        )
        self._queue.control([event], 0)
        return True

    def fileno(self) -> int:
        return int(self._queue.fileno())

    def drain(self) -> None:
        # Change no watches, take up to 16 events, and do not wait.
        while self._queue.control(None, 16, 0):
            pass

    def close(self) -> None:
        self._queue.close()
        # Closing any descriptor of a file releases the process's POSIX locks on that file. That is harmless here:
        # SQLite locks the database and its shared-memory file, but not the log that is watched.
        os.close(self._file)


_WATCHER_BY_PLATFORM: dict[str, type[_InotifyWatcher | _KqueueWatcher]] = {
    "linux": _InotifyWatcher,
    "darwin": _KqueueWatcher,
}


def watch_file(path: Path) -> WriteWatcher | None:
    """Return a watcher for a file, or None if this system has none or cannot set one up."""
    watcher_class = _WATCHER_BY_PLATFORM.get(sys.platform)
    try:
        return None if watcher_class is None else watcher_class(path)
    except OSError, AttributeError:
        return None
