"""`StepProcesses`: the pool of processes in which a worker executes steps with ``process=True``.

The pool has up to one process for each core, and starts them on demand. Unlike a `ProcessPoolExecutor`, it can kill a
single call, together with everything that the call has started. A *session* (`ProcessSession` in `session.py`) is the
worker's handle on one process.

A step that has one of the `slots` calls `take`, executes its function in the session, and calls `release`; see
`operations/steps/process.py`. A worker that stops calls `drain`, `stop_steps_of` and `close`, in that order.

A process ends in one of three ways. After the last two, the outcome of its call does not count:

- *Retired*, when it has no call: it exits normally, and is killed only if that takes too long.
- *Stopped*: an exception interrupts its function, which gets a moment to clean up before the process is killed.
- *Killed* at once.
"""

import asyncio
import concurrent.futures
import logging
import math
import os
from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from osprotocol._foundation.exit import STOP_NOTICE_S
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.start_barrier import StartBarrier
lazy from osprotocol._client.current import Target
lazy from osprotocol._runtime.core.branches import Branch
lazy from osprotocol._runtime.core.pools.session import ProcessSession

_KILL_TIMEOUT_S = 2.0
"""How long the event loop blocks for killed processes. A process that is stuck in the kernel runs no more code."""
_MIN_EXIT_S, _MAX_EXIT_S = 1.0, 30.0
"""Within these bounds, a retired process gets the worker's grace period for its `atexit` functions and threads."""
_CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")
_log = logging.getLogger("osprotocol")


def count_cores() -> int:
    """Return how many cores this process may use: ``PYTHON_CPU_COUNT`` if set, else by affinity and container quota."""
    configured = os.environ.get("PYTHON_CPU_COUNT", "")
    if configured.isdecimal() and int(configured) > 0:
        return int(configured)
    get_affinity: Any = getattr(os, "sched_getaffinity", None)
    cores = len(get_affinity(0)) if get_affinity else os.cpu_count() or 1
    with suppress(OSError, ValueError):  # there is no control group, or its quota is "max"
        quota, period = map(int, _CPU_QUOTA.read_text(encoding="ascii").split())
        cores = min(cores, math.ceil(quota / period))
    return cores


class StepProcesses:
    """Starts processes when steps need them, and keeps them for later steps.

    Attributes:
        slots: a step holds a slot from before it takes a process until that process is idle or dead.
        session_by_branch: the processes that are taken, by the branch whose step has taken them.
        target: the worker's database, which is passed to the processes.
        max_calls_per_process: the number of calls after which a process is replaced; None for never.
        grace_s: the worker's grace period for a shutdown.
        is_sure_of_no_sigterm: returns True if the worker has received no SIGTERM, and would have noticed one at once.
            `_engine/signals.py` sets it. The default is never sure.
        _idle: the processes without a call, the most recently used last.
        _retired: the retired processes that may not have exited yet, for `close` to wait for.
    """

    def __init__(self) -> None:
        self.slots = Slots(count_cores())
        self.session_by_branch: dict[Branch, ProcessSession] = {}
        self.target: Target | None = None
        self.max_calls_per_process: int | None = None
        self.grace_s = 0.0
        self.is_sure_of_no_sigterm: Callable[[], bool] = lambda: False
        self._is_draining = False
        self._idle: list[ProcessSession] = []
        self._retired: list[ProcessSession] = []

    @property
    def is_starting(self) -> bool:
        """Whether some step has taken a process in which its function has not begun yet."""
        return any(not session.has_begun for session in self.session_by_branch.values())

    def take(self, branch: Branch) -> ProcessSession:
        """Return the process that a branch has already taken, or the most recently used idle process, or a new one."""
        if branch not in self.session_by_branch:
            self.session_by_branch[branch] = (
                self._idle.pop() if self._idle else ProcessSession(self.target, self._on_sigterm)
            )
        return self.session_by_branch[branch]

    def release(self, branch: Branch) -> None:
        """Return a branch's process to the pool after its call, or close the process if it must not be reused."""
        session = self.session_by_branch.pop(branch)
        # `process.ended` is a future that is done once the process has died.
        if session.is_stopped or session.process.ended.done():
            session.process.close()
        elif session.call_count == self.max_calls_per_process or session.has_sigterm or self._is_draining:
            self._retire(session)
        else:
            self._idle.append(session)

    def _retire(self, session: ProcessSession) -> None:
        """Let a process exit in the usual way, and kill it if that takes too long."""
        exit_s = min(max(self.grace_s, _MIN_EXIT_S), _MAX_EXIT_S)
        session.process.close()
        session.process.call_later_if_alive(exit_s, partial(_kill_overdue, session))
        self._retired = [session, *(other for other in self._retired if not other.process.ended.done())]

    def drain(self) -> None:
        """Retire the idle processes now, and the others after their call, because the worker stops."""
        self._is_draining = True
        while self._idle:
            self._retire(self._idle.pop())

    def _on_sigterm(self, session: ProcessSession) -> None:
        """Terminate a step process that has received a SIGTERM, if the signal was meant for that process alone.

        A step process survives its first SIGTERM, because a deploy may send one to every process, and the worker's
        shutdown then decides when steps end. So wait for `STOP_NOTICE_S` to see whether the worker gets the signal too.
        """
        if not self.is_sure_of_no_sigterm():
            return
        session.note_sigterm()
        if session in self._idle:
            self._idle.remove(session)
            self._retire(session)
        # The timer is on the event loop, whose thread also runs the worker's signal handler. So the handler runs first,
        # however long that thread was blocked.
        asyncio.get_running_loop().call_later(STOP_NOTICE_S, self._terminate_if_alone, session)

    def _terminate_if_alone(self, session: ProcessSession) -> None:
        """Terminate a step process if the worker has still received no SIGTERM of its own."""
        if self.is_sure_of_no_sigterm():
            session.process.terminate()

    async def stop_steps_of(self, barriers: Iterable[StartBarrier], timeout_s: float | None = None) -> None:
        """Interrupt the process steps of some runs, and wait until their processes have cleaned up and ended.

        The runs begin nothing more, and their steps get no outcome. So the caller must then make the runs leave this
        worker.

        Args:
            barriers: the start barrier of each run.
            timeout_s: the longest wait; None for no limit.
        """
        exits = []
        for barrier in barriers:
            for session in self._sessions_of(barrier.scheduler.branches):
                barrier.hold("shutdown")
                # Like `stop`, but the step keeps waiting, and so records no failure.
                session.withhold()
                exits.append(asyncio.wrap_future(session.process.ended))
        if exits:
            await asyncio.wait(exits, timeout=timeout_s)

    def _sessions_of(self, tasks: Container[object]) -> list[ProcessSession]:
        """Return the sessions that are taken by the branches with these asyncio tasks."""
        return [session for branch, session in self.session_by_branch.items() if branch.task in tasks]

    def kill_steps(self, tasks: Container[object]) -> None:
        """Kill the processes of the steps that these asyncio tasks execute, and block until the processes are dead."""
        _kill(self._sessions_of(tasks))

    def stop_losers(self) -> None:
        """Stop the processes of the steps that have lost a `ctx.first`."""
        for branch, session in self.session_by_branch.items():
            if branch.has_lost:
                session.stop()

    async def close(self, left_s: float | None = None) -> None:
        """End all processes. Busy processes are killed at once.

        Args:
            left_s: what remains of the grace period, during which the other processes may exit normally. None kills
                them at once too.
        """
        self.drain()
        exiting, self._retired = self._retired, []
        try:
            _kill(list(self.session_by_branch.values()))
            if exiting and left_s is not None:
                exits = [asyncio.wrap_future(session.process.ended) for session in exiting]
                await asyncio.wait(exits, timeout=max(left_s, _MIN_EXIT_S))
                for session in exiting:
                    _kill_overdue(session)
        finally:
            _kill(exiting)


def _kill_overdue(session: ProcessSession) -> None:
    """Kill a retired process that has not exited in time, and log a warning. This may be called from any thread."""
    if session.is_stopped or session.process.ended.done():
        return
    session.kill()
    _log.warning(
        "step process %d was killed, because its atexit functions or threads outlasted the time to exit; "
        "allow up to %g s with --grace or connect(grace=...)",
        session.process.pid,
        _MAX_EXIT_S,
    )


def _kill(sessions: list[ProcessSession]) -> None:
    """Kill processes, and block until they are dead, but no longer than `_KILL_TIMEOUT_S`."""
    for session in sessions:
        session.kill()
    if sessions:
        concurrent.futures.wait([session.process.ended for session in sessions], _KILL_TIMEOUT_S)
