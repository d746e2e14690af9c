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


_real_thread = unpatched("get_ident")
_entrance = unpatched("RLock")()
_thread_by_block: dict[object, int] = {}


@contextmanager
def no_fork() -> Iterator[None]:
    """Let no other thread fork during the block. Any number of threads may be in such a block."""
    thread = _real_thread()
    block = object()
    try:  # from here, because a signal handler may raise at any point
        if thread in _thread_by_block.copy().values():  # a fork that holds the entrance is waiting for this thread
            _thread_by_block[block] = thread
        else:
            with _entrance:
                _thread_by_block[block] = thread
        yield
    finally:
        _thread_by_block.pop(block, None)


def _before_fork() -> None:
    _entrance.acquire()
    own, never = {_real_thread()}, held_lock()
    for _ in range(_LOOKS):
        if own.issuperset(_thread_by_block.copy().values()):
            return
        never.acquire(timeout=_LOOK_S)


def _after_fork_in_child() -> None:
    _entrance._at_fork_reinit()
    for block, thread in _thread_by_block.copy().items():
        if thread != _real_thread():
            del _thread_by_block[block]


at_fork(before=_before_fork, after_in_parent=_entrance.release, after_in_child=_after_fork_in_child)
