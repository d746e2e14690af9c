"""`StepProcess`, the worker's handle of a process that executes steps with ``process=True``.

The handle spawns the process, sends it messages, and kills it together with everything that it has started. A
supervisor thread reads the process's events and notices its end. `_runtime/core/pools/session.py` decides what to send.

Four socket pairs connect the two processes:

- *Requests* carries calls to the process, and the exceptions that interrupt them.
- *Events* carries the process's reports back, and the worker's answers to them.
- The *lifeline* closes when the worker dies, and a guard process then kills the step process (`guard.py`). In the other
  direction, it carries the Python stack of a process that crashes.
- On *sigterms*, the process reports each SIGTERM instead of exiting (`sigterm.py`).
"""

import asyncio
import logging
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple
from weakref import WeakSet
lazy from multiprocessing.spawn import get_executable

from osprotocol._foundation.clock import blocking_sleep
from osprotocol._foundation.platform import at_fork
from osprotocol._runtime.processes.messages import MessageReader, ProcessEvent, frame, write_all

_BOOT_CODE = (
    "import sys; sys.path[:] = sys.argv[5:]; "
    "from osprotocol._runtime.processes.guard import main; main(*map(int, sys.argv[1:5]))"
)
"""The program of a step process. Its arguments are the four socket descriptors, followed by the import path."""
_EXIT_CHECK_MS = 500
"""How often the supervisor checks whether a silent process has exited."""
_REAP_POLL_S = 0.001
"""How often the supervisor checks whether a killed process group is gone."""
_MAX_FAULT_BYTES = 65_536
"""The maximum size of a stack dump that is kept."""
_log = logging.getLogger("osprotocol")
_sockets: WeakSet[socket.socket] = WeakSet()


def _close_in_fork() -> None:
    """Close the sockets of all step processes in a fork of the worker.

    A fork that held a lifeline would keep the step process alive after the worker's end.
    """
    for inherited in list(_sockets):
        inherited.close()


at_fork(after_in_child=_close_in_fork)


class ProcessExit(NamedTuple):
    """How a step process ended.

    Attributes:
        code: the exit code, or the negated number of the signal that ended the process.
        fault: the Python stack at a fatal signal, or an empty string.
    """

    code: int
    fault: str


class StepProcess:
    """A spawned interpreter in its own session and process group, so that the terminal's Ctrl-C does not reach it.

    Args:
        on_event: called on the supervisor thread with each event. A result other than None is sent back as the answer.
        on_sigterm: called on that thread when the process reports its first SIGTERM, which does not end the process.

    Attributes:
        ended: completes once the process and its whole group are dead, and all of its events have been handled.

    Raises:
        OSError: the process cannot be started.
    """

    def __init__(self, on_event: Callable[[ProcessEvent], object], on_sigterm: Callable[[], None]) -> None:
        self._on_event, self._on_sigterm = on_event, on_sigterm
        self._stack_at_sigterm = self._stack_at_crash = b""
        self._is_terminated = False
        self.ended: Future[ProcessExit] = Future()
        self.ended.set_running_or_notify_cancel()  # nobody who waits for it can cancel it
        # The child's ends of the sockets are always closed after the spawn. The worker's ends are closed only if it
        # fails.
        with ExitStack() as worker_cleanup, ExitStack() as spawn_cleanup:
            worker_ends = []
            child_descriptors = []
            for _ in range(4):
                worker_end, child_end = socket.socketpair()
                worker_ends.append(worker_cleanup.enter_context(worker_end))
                child_descriptors.append(spawn_cleanup.enter_context(child_end).fileno())
                _sockets.update((worker_end, child_end))
                worker_end.setblocking(True)  # whatever `socket.setdefaulttimeout` says
                child_end.setblocking(True)
            # The order is that of the parameters of `guard.main`.
            self._requests, self._events, self._lifeline, self._sigterms = worker_ends
            # The event loop writes to this socket.
            self._requests.setblocking(False)
            flags = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
            # The process inherits the signal mask, so it survives a SIGTERM that arrives before it has a handler.
            mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
            spawn_cleanup.callback(signal.pthread_sigmask, signal.SIG_SETMASK, mask)
            self._popen = subprocess.Popen(
                [get_executable(), *flags, "-c", _BOOT_CODE, *map(str, child_descriptors), *_boot_path()],
                stdin=subprocess.DEVNULL,
                pass_fds=child_descriptors,
                start_new_session=True,
            )
            threading.Thread(target=self._supervise, name="osprotocol-process", daemon=True).start()
            worker_cleanup.pop_all()

    async def send(self, data: bytes) -> None:
        """Send a framed message. If the process is dead, this raises nothing, and `ended` reports the death."""
        with suppress(ConnectionError):
            await asyncio.get_running_loop().sock_sendall(self._requests, data)

    def close(self) -> None:
        """Close the request socket, so that an idle process exits normally."""
        self._requests.close()

    def interrupt(self, error: BaseException) -> None:
        """Raise an exception in the function that the process is executing."""
        with suppress(OSError):  # it has just ended
            # The exception must be sent first, because the signal handler in `interrupter.py` reads it without waiting.
            self._requests.send(frame(error))
            self._popen.send_signal(signal.SIGUSR1)

    @property
    def pid(self) -> int:
        """The id of the process and of its group."""
        return self._popen.pid

    def call_later_if_alive(self, seconds: float, action: Callable[[], None]) -> None:
        """Call `action` after `seconds`, unless the process has ended by then.

        The timer is a thread, so it fires even while the event loop is blocked.
        """
        timer = threading.Timer(seconds, action)
        timer.daemon = True
        timer.start()
        self.ended.add_done_callback(lambda _: timer.cancel())

    def terminate(self) -> None:
        """Kill the process because of the SIGTERM that it has reported. `ended` then names SIGTERM, not SIGKILL."""
        self._is_terminated = True
        self.kill()

    def kill(self) -> None:
        """Kill the process and its group, without waiting. Any thread may call this."""
        if not self.ended.done():
            self._kill_group()

    def _kill_group(self) -> bool:
        """Send SIGKILL to the process group, and return whether the group had any members."""
        try:
            os.killpg(self._popen.pid, signal.SIGKILL)
        except ProcessLookupError, PermissionError:  # macOS raises the second for zombies
            return False
        return True

    def _supervise(self) -> None:
        """On the supervisor thread, handle the process's events until it ends, and then complete `ended`."""
        readable = select.poll()
        # A stack dump is many small writes, which soon fill a socket. Unless they are read, the process never ends.
        read_by_descriptor = {self._sigterms.fileno(): self._read_sigterm, self._lifeline.fileno(): self._read_crash}
        for descriptor in (self._events.fileno(), *read_by_descriptor):
            readable.register(descriptor, select.POLLIN)

        def has_event(timeout_ms: int) -> bool:
            ready = dict(readable.poll(timeout_ms))
            for descriptor, read in read_by_descriptor.items():
                if descriptor in ready and not read():
                    # A closed socket stays readable, so polling it further would spin.
                    readable.unregister(descriptor)
            return self._events.fileno() in ready

        def wait() -> bool:
            while not has_event(_EXIT_CHECK_MS):
                # The socket alone does not show the exit, because a child that C code has forked may keep it open.
                if self._popen.poll() is not None:
                    return has_event(0)
            return True

        reader = MessageReader(self._events.fileno(), wait)
        try:
            while True:
                self._handle_event(reader.read())
        except EOFError:
            pass
        finally:
            self.ended.set_result(self._reap())

    def _read_sigterm(self) -> bool:
        """Read a chunk of the stack dump that reports a SIGTERM. Return False if the socket is closed."""
        try:
            chunk = self._sigterms.recv(_MAX_FAULT_BYTES)
        except ConnectionError:
            return False
        if chunk and not self._stack_at_sigterm:
            self._on_sigterm()
        self._stack_at_sigterm = (self._stack_at_sigterm + chunk)[:_MAX_FAULT_BYTES]
        return bool(chunk)

    def _read_crash(self) -> bool:
        """Read a chunk of the stack dump of a crash, without waiting. Return whether there was one."""
        try:
            chunk = self._lifeline.recv(_MAX_FAULT_BYTES, socket.MSG_DONTWAIT)
        except OSError:
            return False
        self._stack_at_crash = (self._stack_at_crash + chunk)[:_MAX_FAULT_BYTES]
        return bool(chunk)

    def _handle_event(self, event: ProcessEvent) -> None:
        """Pass an event to `on_event`, and send back its answer if it has one."""
        try:
            answer = self._on_event(event)
        except Exception:  # noqa: BLE001 - a logging filter of the user's may raise anything
            _log.exception("cannot handle the %r event of a step process", event.kind)
            return
        if answer is not None:
            with suppress(ConnectionError):  # the next read notices its end
                write_all(self._events.fileno(), frame(answer))

    def _reap(self) -> ProcessExit:
        """Kill the process group, wait until it is dead, and return how the process ended.

        This closes all sockets but that for requests, which the pool closes with `close`.
        """
        group = self._popen.pid
        self._kill_group()
        code = self._popen.wait()
        while self._kill_group() and _has_live_members(group):
            blocking_sleep(_REAP_POLL_S)
        # If the worker is process 1 of a container, it inherits the group's orphans and must reap them.
        with suppress(ChildProcessError):
            while True:
                os.waitpid(-group, 0)
        self._read_crash()  # the rest of it
        fault = self._stack_at_crash
        self._events.close()
        self._lifeline.close()
        self._sigterms.close()
        if self._is_terminated and code == -signal.SIGKILL:
            code, fault = -signal.SIGTERM, self._stack_at_sigterm
        return ProcessExit(code, fault.decode(errors="replace").strip())


def _boot_path() -> list[str]:
    """Return the import path with which a step process starts: the standard library, and then the worker's path.

    The worker's path may begin with a folder whose ``queue.py`` shadows the standard module. That does not affect the
    worker, because ``osp`` adds the folder only after its own imports.
    """
    stdlib_directory = os.path.dirname(os.__file__)
    return [stdlib_directory, os.path.join(stdlib_directory, "lib-dynload"), *map(str, sys.path)]


def _has_live_members(group: int) -> bool:
    """Return whether a process group has members other than zombies, which a container's process 1 may never reap."""
    if not os.path.isdir("/proc"):
        return True  # macOS, which reaps orphans at once
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError, ValueError):  # it has just ended
            if os.getpgid(int(pid)) == group:
                # The command name in parentheses may contain anything, so the fields are counted from its end.
                state, _, member_group, *_ = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
                if state not in (b"Z", b"X") and int(member_group) == group:  # /proc may be another namespace's
                    return True
    return False
