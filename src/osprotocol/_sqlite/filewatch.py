"""Being told by the operating system that a file was touched or written, so that an idle process need not look.

inotify on Linux, kqueue on macOS. Where neither can be had the caller looks from time to time instead.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import select
import sys
import threading
from pathlib import Path
from typing import Any

from osprotocol._store.interface import WriteWatcher

_IN_MODIFY, _IN_CLOSE_WRITE = 0x2, 0x8


class _Inotify:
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
        events = _IN_CLOSE_WRITE | _IN_MODIFY * is_on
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
            # Linux first waits until no processor can still look at the watch, which takes some 10 ms.
            try:
                threading.Thread(target=os.close, args=(descriptor,), daemon=True).start()
            except RuntimeError:  # there is no thread to be had, as when the interpreter ends
                os.close(descriptor)


class _Kqueue:
    is_exact = False

    def __init__(self, path: Path) -> None:
        module: Any = select
        self._file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        self._queue = module.kqueue()
        self.report_writes(False)

    def report_writes(self, is_on: bool) -> bool:
        module: Any = select
        event = module.kevent(
            self._file,
            filter=module.KQ_FILTER_VNODE,
            flags=module.KQ_EV_ADD | module.KQ_EV_CLEAR,
            fflags=module.KQ_NOTE_ATTRIB | (module.KQ_NOTE_WRITE | module.KQ_NOTE_EXTEND) * is_on,
        )
        self._queue.control([event], 0)
        return True

    def fileno(self) -> int:
        return int(self._queue.fileno())

    def drain(self) -> None:
        while self._queue.control(None, 16, 0):
            pass

    def close(self) -> None:
        self._queue.close()
        # Kept open until here: POSIX locks of a file go when any descriptor of it is closed. SQLite locks the
        # database and its shared-memory file, not the log that is watched, so closing this one drops none.
        os.close(self._file)


_WATCH_BY_PLATFORM: dict[str, type[_Inotify | _Kqueue]] = {"linux": _Inotify, "darwin": _Kqueue}


def watch_file(path: Path) -> WriteWatcher | None:
    """A watch on a file; None where the system offers none."""
    watch = _WATCH_BY_PLATFORM.get(sys.platform)
    try:
        return None if watch is None else watch(path)
    except (OSError, AttributeError):
        return None
