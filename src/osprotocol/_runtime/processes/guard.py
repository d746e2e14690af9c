"""The entry point of a step process, which starts a guard before it executes any step.

A step process must not outlive its worker, even if the worker is killed. The *guard* is a small process in the same
process group. It blocks on the *lifeline*, a socket whose other end only the worker holds, and kills the whole group
when that closes. A thread could not do this, because it cannot act while C code holds the GIL.

A *step process* executes the steps with ``process=True``. The worker starts it in `process.py`.
"""

import faulthandler
import os
import signal
from contextlib import suppress

from osprotocol._runtime.processes.sigterm import report_sigterm

_STANDARD_STREAMS = (0, 1, 2)


def main(requests: int, events: int, lifeline: int, sigterms: int) -> None:
    """Start the guard, and execute steps until the worker closes `requests`. All arguments are file descriptors.

    Args:
        requests: the socket on which calls arrive.
        events: the socket for the outcomes, logs and progress of calls.
        lifeline: a socket to which the worker never writes. This process writes the traceback of a fatal signal to it.
        sigterms: the socket to which this process writes its stack on each SIGTERM.
    """
    # Programs that a step starts must not inherit the sockets.
    for descriptor in (requests, events, lifeline, sigterms):
        os.set_inheritable(descriptor, False)
    _start_guard(lifeline, unused=(*_STANDARD_STREAMS, requests, events, sigterms))
    report_sigterm(sigterms)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())  # the worker has blocked SIGTERM until here
    # After a crash, such as a segmentation fault, the worker reads the stack from its end of the lifeline.
    faulthandler.enable(lifeline, all_threads=False, c_stack=False)
    from osprotocol._runtime.processes.child import serve  # after the fork, which keeps the guard small

    serve(requests, events)


def _start_guard(lifeline: int, unused: tuple[int, ...]) -> None:
    """Start the guard process, which closes the descriptors in `unused`.

    It is forked twice, so that a step that waits for all of its children does not wait for the guard.
    """
    # The step process only waits until the intermediate process has forked the guard and exited.
    if intermediate_pid := os.fork():
        _, wait_status = os.waitpid(intermediate_pid, 0)
        if wait_status != 0:
            raise OSError("cannot start the guard of a step process")
        return
    # From here on, this is the intermediate process.
    exit_code = 1
    try:
        # The guard must survive signals that are sent to the whole group.
        for signal_number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(signal_number, signal.SIG_IGN)
        for descriptor in unused:
            with suppress(OSError):
                os.close(descriptor)
        is_guard = os.fork() == 0
        if is_guard:
            with suppress(OSError):
                # The worker never writes, so this returns only when its end of the socket is closed.
                os.read(lifeline, 1)
            os.killpg(0, signal.SIGKILL)  # 0 is the caller's own group
        exit_code = 0
    finally:
        # Neither fork may return to the caller, or run the exit handlers of the step process.
        os._exit(exit_code)
