"""Makes a fork wait for the parts of blocking calls that run in their callers' threads.

Those parts import modules and build types at first use. A child that is forked meanwhile would inherit the locks for
that work, but not the thread that releases them, and would deadlock. So they run inside `no_fork`, which acts like the
read side of a read-write lock whose writer is the fork. The module also provides locks that work between real threads
under gevent.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from osprotocol._foundation.platform import at_fork

_POLL_INTERVAL_S: Final = 0.001
"""How often a waiting fork checks whether the other threads have left their blocks."""
_MAX_POLLS: Final = 10_000
"""After this many checks, the fork proceeds anyway.

A block may be reading a lazy argument that waits for the forking thread.
"""


def unpatched(name: str) -> Any:
    """Return a member of `_thread` that works with real threads, also after gevent has patched that module."""
    monkey = sys.modules.get("gevent.monkey")
    return getattr(sys.modules["_thread"], name) if monkey is None else monkey.get_original("_thread", name)


def held_lock() -> Any:
    """Return a lock of real threads that is already acquired, for one thread to wait on and another to release."""
    lock = unpatched("allocate_lock")()
    lock.acquire()
    return lock


_real_thread_id = unpatched("get_ident")
_entry_lock = unpatched("RLock")()
"""A fork holds this lock, so that no thread can enter a new block while the fork waits or runs."""
_thread_by_block: dict[object, int] = {}
"""The thread of each open `no_fork` block. Readers copy the dict, because other threads change it."""


@contextmanager
def no_fork() -> Iterator[None]:
    """Keep other threads from forking during the block.

    Blocks may be nested, and any number of threads may be in such a block at once.
    """
    thread = _real_thread_id()
    block = object()
    try:  # Register inside the `try`, because a signal handler may raise at any point.
        # A nested block must not wait for the lock, since a fork may be holding it while it waits for the outer block.
        if thread in _thread_by_block.copy().values():
            _thread_by_block[block] = thread
        else:
            with _entry_lock:
                _thread_by_block[block] = thread
        yield
    finally:
        _thread_by_block.pop(block, None)


def _before_fork() -> None:
    """Keep new blocks from beginning, and wait until no other thread is in a block."""
    _entry_lock.acquire()
    forking_thread, never_released = {_real_thread_id()}, held_lock()
    for _ in range(_MAX_POLLS):
        if forking_thread.issuperset(_thread_by_block.copy().values()):
            return
        # This is a sleep that gevent cannot turn into a switch to another greenlet.
        never_released.acquire(timeout=_POLL_INTERVAL_S)


def _after_fork_in_child() -> None:
    """Reset the lock, and forget the blocks of the threads that do not exist in the child."""
    _entry_lock._at_fork_reinit()
    for block, thread in _thread_by_block.copy().items():
        if thread != _real_thread_id():
            del _thread_by_block[block]


at_fork(before=_before_fork, after_in_parent=_entry_lock.release, after_in_child=_after_fork_in_child)
