"""`StepProcess`: the worker's handle of a step process, with a thread that reads its events and notices its end."""

from __future__ import annotations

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

from osprotocol._foundation.clock import stand_still
from osprotocol._foundation.platform import at_fork
from osprotocol._runtime.processes.messages import Event, Reader, frame, write

_BOOT = (
    "import sys; sys.path[:] = sys.argv[5:]; "
    "from osprotocol._runtime.processes.guard import main; main(*map(int, sys.argv[1:5]))"
)
_CHECK_MS = 500
_POLL_S = 0.001
_FAULT_BYTES = 65_536
_log = logging.getLogger("osprotocol")
_sockets: WeakSet[socket.socket] = WeakSet()


def _close_in_fork() -> None:
    """A forked copy of the worker that held a lifeline would keep the step process alive after the worker's end."""
    for one in list(_sockets):
        one.close()


at_fork(after_in_child=_close_in_fork)


class Exit(NamedTuple):
    """How a process ended.

    Attributes:
        code: its exit code, or minus the number of the signal that ended it.
        fault: the Python stack at a fatal signal; else empty.
    """

    code: int
    fault: str


class StepProcess:
    """A spawned interpreter in a session of its own, so that the terminal's Ctrl-C does not reach it.

    Args:
        on_event: called on the process's thread. What it returns, unless None, is sent back.
        on_sigterm: called on that thread when the process has got a SIGTERM, which does not end it.

    Attributes:
        ended: done when the process and its whole group are dead, and all of its events were handled.

    Raises:
        OSError: it cannot be started.
    """

    def __init__(self, on_event: Callable[[Event], object], on_sigterm: Callable[[], None]) -> None:
        from multiprocessing.spawn import get_executable  # `set_executable` helps where Python is embedded

        self._on_event, self._on_sigterm = on_event, on_sigterm
        self._stack_at_sigterm = b""
        self._is_terminated = False
        self.ended: Future[Exit] = Future()
        self.ended.set_running_or_notify_cancel()  # nobody who waits for it can cancel it
        with ExitStack() as ours, ExitStack() as theirs:
            pairs = []
            for _ in range(4):
                own, other = socket.socketpair()
                pairs.append((ours.enter_context(own), theirs.enter_context(other).fileno()))
                _sockets.update((own, other))
                own.setblocking(True)  # whatever `socket.setdefaulttimeout` says
                other.setblocking(True)
            (self._requests, self._events, self._lifeline, self._sigterms), passed = zip(*pairs, strict=True)
            self._requests.setblocking(False)
            flags = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
            # The process inherits the mask, and so outlasts a SIGTERM that comes before it has a handler.
            mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
            theirs.callback(signal.pthread_sigmask, signal.SIG_SETMASK, mask)
            self._popen = subprocess.Popen(
                [get_executable(), *flags, "-c", _BOOT, *map(str, passed), *_boot_path()],
                stdin=subprocess.DEVNULL,
                pass_fds=passed,
                start_new_session=True,
            )
            threading.Thread(target=self._supervise, name="osprotocol-process", daemon=True).start()
            ours.pop_all()

    async def send(self, data: bytes) -> None:
        """Send a frame. If the process is dead, `ended` says so."""
        with suppress(ConnectionError):
            await asyncio.get_running_loop().sock_sendall(self._requests, data)

    def close(self) -> None:
        """Send no more calls, so that an idle process exits in the usual way."""
        self._requests.close()

    def interrupt(self, error: BaseException) -> None:
        """Have `SoftLimit` raise an exception in the function that the process executes."""
        with suppress(OSError):  # it has just ended
            self._requests.send(frame(error))
            self._popen.send_signal(signal.SIGUSR1)

    @property
    def pid(self) -> int:
        """The id of the process and of its group."""
        return self._popen.pid

    def unless_ended_after(self, seconds: float, action: Callable[[], None]) -> None:
        """Call a function in a thread if the process still lives then, even while the event loop is blocked."""
        timer = threading.Timer(seconds, action)
        timer.daemon = True
        timer.start()
        self.ended.add_done_callback(lambda _: timer.cancel())

    def terminate(self) -> None:
        """Kill the process for the SIGTERM that it has reported. `ended` names that signal."""
        self._is_terminated = True
        self.kill()

    def kill(self) -> None:
        """Kill the process and its group, without waiting. From any thread."""
        if not self.ended.done():
            self._kill_group()

    def _kill_group(self) -> bool:
        """Returns whether the group had members."""
        try:
            os.killpg(self._popen.pid, signal.SIGKILL)
        except (ProcessLookupError, PermissionError):  # macOS raises the second for zombies
            return False
        return True

    def _supervise(self) -> None:
        readable = select.poll()
        readable.register(self._events, select.POLLIN)
        readable.register(self._sigterms, select.POLLIN)

        def has_event(timeout_ms: int) -> bool:
            ready = dict(readable.poll(timeout_ms))
            if self._sigterms.fileno() in ready and not self._read_sigterm():
                readable.unregister(self._sigterms)
            return self._events.fileno() in ready

        def wait() -> bool:
            while not has_event(_CHECK_MS):
                if self._popen.poll() is not None:  # what C code has forked may keep the socket open
                    return has_event(0)
            return True

        reader = Reader(self._events.fileno(), wait)
        try:
            while True:
                self._handle(reader.read())
        except EOFError:
            pass
        finally:
            self.ended.set_result(self._reap())

    def _read_sigterm(self) -> bool:
        """Read a part of the stack with which the process reports a SIGTERM. Return False if the socket is closed."""
        try:
            part = self._sigterms.recv(_FAULT_BYTES)
        except ConnectionError:
            return False
        if part and not self._stack_at_sigterm:
            self._on_sigterm()
        self._stack_at_sigterm = (self._stack_at_sigterm + part)[:_FAULT_BYTES]
        return bool(part)

    def _handle(self, event: Event) -> None:
        try:
            answer = self._on_event(event)
        except Exception:  # noqa: BLE001 - a logging filter of the user's may raise anything
            _log.exception("cannot handle the %r event of a step process", event[0])
            return
        if answer is not None:
            with suppress(ConnectionError):  # the next read notices its end
                write(self._events.fileno(), frame(answer))

    def _reap(self) -> Exit:
        group = self._popen.pid
        self._kill_group()
        code = self._popen.wait()
        while self._kill_group() and _has_live_members(group):
            stand_still(_POLL_S)
        with suppress(ChildProcessError):  # as process 1 of a container, we inherit the orphans
            while True:
                os.waitpid(-group, 0)
        fault = b""
        with suppress(OSError):
            fault = self._lifeline.recv(_FAULT_BYTES, socket.MSG_DONTWAIT)
        self._events.close()
        self._lifeline.close()
        self._sigterms.close()
        if self._is_terminated and code == -signal.SIGKILL:
            code, fault = -signal.SIGTERM, self._stack_at_sigterm
        return Exit(code, fault.decode(errors="replace").strip())


def _boot_path() -> list[str]:
    """Our own path, with the standard library first: ``osp`` adds the folder of a user's ``queue.py`` only later."""
    library = os.path.dirname(os.__file__)
    return [library, os.path.join(library, "lib-dynload"), *map(str, sys.path)]


def _has_live_members(group: int) -> bool:
    """Whether a process group has more than zombies, which a container's process 1 may never reap."""
    if not os.path.isdir("/proc"):
        return True  # macOS, which reaps orphans at once
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError, ValueError):  # it has just ended
            if os.getpgid(int(pid)) == group:
                state, _, its_group, *_ = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
                if state not in (b"Z", b"X") and int(its_group) == group:  # /proc may be another namespace's
                    return True
    return False
