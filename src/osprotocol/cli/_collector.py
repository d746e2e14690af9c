"""Keeps the garbage collector from walking modules again and again while `osp` starts and ends."""

from __future__ import annotations

import gc
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import compress

from osprotocol._foundation.exit import process_exit


@contextmanager
def collector_paused() -> Iterator[None]:
    """Collect nothing inside, if this process is `osp` itself. The block must not run users' code.

    Nothing stays frozen: what a frozen module refers to, such as a workflow's globals, may not be finalized at exit.
    """
    is_alone = process_exit.is_ours and threading.active_count() == 1  # a Django app may have started threads
    if not is_alone or not gc.isenabled():
        yield
        return
    gc.disable()
    try:
        yield
    finally:
        if not gc.get_freeze_count():
            # Moves the new objects to the oldest generation, which would otherwise take two walks.
            gc.freeze()
            gc.unfreeze()
        gc.enable()


def skip_last_collections() -> None:
    """At exit, spare Python the collection of all modules, unless some object has a finalizer that needs it."""
    if "django" in sys.modules:  # a project may hold anything, also what only compiled code closes
        return
    objects = gc.get_objects()
    kinds = list(map(type, objects))
    with_finalizer = {kind for kind in set(kinds) if any("__del__" in vars(base) for base in kind.__mro__)}
    to_finalize = compress(objects, map(with_finalizer.__contains__, kinds))
    if set(map(id, to_finalize)) <= set(map(id, _standard_streams())):  # Python flushes those in any case
        gc.freeze()


def _standard_streams() -> Iterator[object]:
    for stream in (sys.__stdin__, sys.__stdout__, sys.__stderr__):
        buffer = getattr(stream, "buffer", None)
        yield from (stream, buffer, getattr(buffer, "raw", None))
