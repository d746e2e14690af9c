"""Limits the memory growth of long-lived processes, for `osp worker` and `osp serve`."""

import contextlib
import ctypes

_ARENA_MAX = -8
"""The ``mallopt`` parameter M_ARENA_MAX from glibc's ``malloc.h``."""


def use_single_malloc_arena() -> None:
    """Make all threads of this process allocate from a single malloc arena. Call this before starting any thread.

    By default, glibc gives threads separate arenas, and memory freed in one arena cannot be reused in another. That
    made a server with live streams grow from 80 to 200 MB. With other C libraries, this does nothing.
    """
    with contextlib.suppress(AttributeError, OSError, TypeError):  # no such function, or no such library
        ctypes.CDLL(None).mallopt(_ARENA_MAX, 1)
