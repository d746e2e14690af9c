"""The memory of a process that runs for months."""

from __future__ import annotations

import contextlib
import ctypes

_ARENA_MAX = -8
"""M_ARENA_MAX of ``malloc.h``."""


def share_memory() -> None:
    """Let all threads of this process allocate from one heap. Call it before there are any.

    By default, glibc gives each thread a heap of its own. What one of them frees the others cannot use, so a server
    with live streams grew from 80 to 200 MB. Other C libraries have no such heaps.
    """
    with contextlib.suppress(AttributeError, OSError, TypeError):  # no such function, or no such library
        ctypes.CDLL(None).mallopt(_ARENA_MAX, 1)
