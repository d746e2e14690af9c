"""The start of a step process. First it starts a guard, which kills its process group when the worker is gone.

The guard is a process of its own, because a thread cannot act while C code holds the interpreter lock.
"""

from __future__ import annotations

import faulthandler
import os
import signal
from contextlib import suppress

from osprotocol._runtime.processes.sigterm import report_sigterm


def main(requests: int, events: int, lifeline: int, sigterms: int) -> None:
    """Execute steps until the worker closes `requests`.

    Args:
        requests: the socket for calls.
        events: the socket for what they report.
        lifeline: a socket to which the worker never writes. It gets the traceback of a fatal signal.
        sigterms: the socket that gets the traceback of each SIGTERM.
    """
    for descriptor in (requests, events, lifeline, sigterms):
        os.set_inheritable(descriptor, False)
    _start_guard(lifeline, unused=(0, 1, 2, requests, events, sigterms))
    report_sigterm(sigterms)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())  # the worker has blocked SIGTERM until here
    faulthandler.enable(lifeline, all_threads=False)
    from osprotocol._runtime.processes.child import serve  # after the fork, which keeps the guard small

    serve(requests, events)


def _start_guard(lifeline: int, unused: tuple[int, ...]) -> None:
    """Fork twice, so that a step that waits for all of its children does not wait for the guard."""
    if middle := os.fork():
        if os.waitpid(middle, 0)[1]:
            raise OSError("cannot start the guard of a step process")
        return
    code = 1
    try:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        for descriptor in unused:
            with suppress(OSError):
                os.close(descriptor)
        if not os.fork():
            with suppress(OSError):
                os.read(lifeline, 1)
            os.killpg(0, signal.SIGKILL)
        code = 0
    finally:
        os._exit(code)
