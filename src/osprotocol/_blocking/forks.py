"""`no_fork`: makes a fork wait for the parts of blocking calls that run in their callers' threads.

They import modules and build types at first use. A child that is forked meanwhile would inherit the locks for that
without the thread that releases them.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from osprotocol._foundation.platform import at_fork

_LOOK_S: Final = 0.001
_LOOKS: Final = 10_000
"""Then the fork proceeds: the block may be reading a lazy argument that waits for the forking thread."""


def unpatched(name: str) -> Any:
    """Return a member of `_thread` that works with real threads, also after gevent has patched that module."""
    monkey = sys.modules.get("gevent.monkey")
    return getattr(sys.modules["_thread"], name) if monkey is None else monkey.get_original("_thread", name)


def held_lock() -> Any:
    """Return a lock of real threads that is already acquired, for one thread to wait on and another to release."""
    lock = unpatched("allocate_lock")()
    lock.acquire()
    return lock


_entrance = unpatched("RLock")()
_threads_inside: list[int] = []


@contextmanager
def no_fork() -> Iterator[None]:
    """Let no other thread fork during the block. Any number of threads may be in such a block."""
    thread = unpatched("get_ident")()
    if thread in _threads_inside:  # a fork that holds the entrance is waiting for this thread
        _threads_inside.append(thread)
    else:
        with _entrance:
            _threads_inside.append(thread)
    try:
        yield
    finally:
        _threads_inside.remove(thread)


def _before_fork() -> None:
    _entrance.acquire()
    own, never = {unpatched("get_ident")()}, held_lock()
    for _ in range(_LOOKS):
        if own.issuperset(_threads_inside):
            return
        never.acquire(timeout=_LOOK_S)


def _after_fork_in_child() -> None:
    _entrance._at_fork_reinit()
    _threads_inside[:] = [thread for thread in _threads_inside if thread == unpatched("get_ident")()]


at_fork(before=_before_fork, after_in_parent=_entrance.release, after_in_child=_after_fork_in_child)
