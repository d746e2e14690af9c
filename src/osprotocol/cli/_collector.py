"""Makes `osp` start and exit faster by avoiding useless garbage collections.

Imports create many long-lived objects, which Python's cyclic collector would scan repeatedly during startup, and again
at exit. Both functions here rely on `gc.freeze`, which hides all existing objects from later collections.
"""

import gc
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import compress

from osprotocol._foundation.exit import process_exit


@contextmanager
def gc_paused() -> Iterator[None]:
    """Disable garbage collection inside the block, which must not run user code.

    This does nothing unless `osp` is the main program and has only one thread, because the setting is process-wide. No
    object stays frozen afterward: what a frozen module refers to, such as a workflow's globals, might not be finalized
    at exit.
    """
    is_only_thread_of_osp = (
        process_exit.is_ours and threading.active_count() == 1
    )  # a Django app may have started threads
    if not is_only_thread_of_osp or not gc.isenabled():
        yield
        return
    gc.disable()
    try:
        yield
    finally:
        if not gc.get_freeze_count():
            # Freezing and unfreezing moves the new objects straight to the oldest generation, which would otherwise
            # take two collections. It is skipped if other code has frozen objects, which must stay frozen.
            gc.freeze()
            gc.unfreeze()
        gc.enable()


def skip_gc_at_exit() -> None:
    """Freeze all objects so that Python's collections at exit skip them, unless an object needs its ``__del__``.

    `cli/__init__.py` registers this with `atexit` for the command lines that only print the help or the version.
    """
    # A Django project may hold any resource, including some that only compiled code closes.
    if "django" in sys.modules:
        return
    objects = gc.get_objects()
    types = list(map(type, objects))
    types_with_finalizer = {cls for cls in set(types) if any("__del__" in vars(base) for base in cls.__mro__)}
    to_finalize = compress(objects, map(types_with_finalizer.__contains__, types))
    # The standard streams have finalizers, but Python flushes them at exit in any case.
    if set(map(id, to_finalize)) <= set(map(id, _standard_streams())):
        gc.freeze()


def _standard_streams() -> Iterator[object]:
    """Yield the text, buffered and raw layer of each standard stream, or None for a missing layer."""
    for stream in (sys.__stdin__, sys.__stdout__, sys.__stderr__):
        buffer = getattr(stream, "buffer", None)
        yield from (stream, buffer, getattr(buffer, "raw", None))
