"""`StepProcesses`: the processes of a worker, one for each core, and the calls that they execute."""

from __future__ import annotations

import asyncio
import concurrent.futures
import logging
import math
import os
from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from osprotocol._foundation.exit import STOP_NOTICE_S
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.start_barrier import StartBarrier

if TYPE_CHECKING:
    from osprotocol._client.current import Target
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._runtime.core.pools.session import Session

_KILL_S = 2.0
"""The event loop waits no longer for killed processes. One that is stuck in the kernel executes nothing more."""
_LEAST_EXIT_S, _MOST_EXIT_S = 1.0, 30.0
"""Within these bounds, a process has the worker's grace period for its `atexit` functions and threads."""
_CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")
_log = logging.getLogger("osprotocol")


def count_cores() -> int:
    """Return the cores that this process may use: ``PYTHON_CPU_COUNT``, else by affinity and container quota."""
    chosen = os.environ.get("PYTHON_CPU_COUNT", "")
    if chosen.isdecimal() and int(chosen) > 0:
        return int(chosen)
    affinity: Any = getattr(os, "sched_getaffinity", None)
    cores = len(affinity(0)) if affinity else os.cpu_count() or 1
    with suppress(OSError, ValueError):  # no control group, or "max"
        quota, period = map(int, _CPU_QUOTA.read_text(encoding="ascii").split())
        cores = min(cores, math.ceil(quota / period))
    return cores


class StepProcesses:
    """Starts processes when steps need them, and keeps them for the next steps.

    Attributes:
        slots: a step holds one from before it takes a process until that is idle or dead.
        busy: the processes that execute a call, by the branch that waits for it.
        target: the worker's database.
        recycle: the number of calls after which a process is replaced; None for never.
        grace_s: the worker's grace period.
        is_sure_of_no_sigterm: returns True if the worker has got no SIGTERM, and would have noticed one at once.
    """

    def __init__(self) -> None:
        self.slots = Slots(count_cores())
        self.busy: dict[Branch, Session] = {}
        self.target: Target | None = None
        self.recycle: int | None = None
        self.grace_s = 0.0
        self.is_sure_of_no_sigterm: Callable[[], bool] = lambda: False
        self._is_draining = False
        self._idle: list[Session] = []
        self._retired: list[Session] = []

    @property
    def is_starting(self) -> bool:
        """Whether a step has a process, but its function has not begun."""
        return any(not session.has_begun for session in self.busy.values())

    def take(self, branch: Branch) -> Session:
        """Return the process that a branch has taken already, or the most recently used idle one, or a new one."""
        from osprotocol._runtime.core.pools.session import Session  # most workers never need it

        if branch not in self.busy:
            self.busy[branch] = self._idle.pop() if self._idle else Session(self.target, self._on_sigterm)
        return self.busy[branch]

    def release(self, branch: Branch) -> None:
        """Return a branch's process to the pool after its call, or close it if it is dead or used up."""
        session = self.busy.pop(branch)
        if session.is_stopped or session.process.ended.done():
            session.process.close()
        elif session.calls == self.recycle or session.has_sigterm or self._is_draining:
            self._retire(session)
        else:
            self._idle.append(session)

    def _retire(self, session: Session) -> None:
        """Let a process exit in the usual way, and kill it if that takes too long."""
        exit_s = min(max(self.grace_s, _LEAST_EXIT_S), _MOST_EXIT_S)
        session.process.close()
        session.process.unless_ended_after(exit_s, partial(_kill_overdue, session))
        self._retired = [session, *(other for other in self._retired if not other.process.ended.done())]

    def drain(self) -> None:
        """Retire the idle processes now, and the others after their call, because the worker stops."""
        self._is_draining = True
        while self._idle:
            self._retire(self._idle.pop())

    def _on_sigterm(self, session: Session) -> None:
        """End a process after its SIGTERM, unless a deploy may have sent one to every process."""
        if not self.is_sure_of_no_sigterm():
            return
        session.note_sigterm()
        if session in self._idle:
            self._idle.remove(session)
            self._retire(session)
        # On the event loop, whose thread also runs the worker's signal handler, however long it was blocked.
        asyncio.get_running_loop().call_later(STOP_NOTICE_S, self._terminate_if_alone, session)

    def _terminate_if_alone(self, session: Session) -> None:
        if self.is_sure_of_no_sigterm():
            session.process.terminate()

    async def stop_steps_of(self, gates: Iterable[StartBarrier], timeout_s: float | None = None) -> None:
        """Let the process steps of runs clean up. The runs begin nothing more, and the caller must make them leave."""
        ends = []
        for barrier in gates:
            for session in self._sessions_of(barrier.scheduler.branches):
                barrier.hold("shutdown")
                session.withhold()
                ends.append(asyncio.wrap_future(session.process.ended))
        if ends:
            await asyncio.wait(ends, timeout=timeout_s)

    def _sessions_of(self, tasks: Container[object]) -> list[Session]:
        return [session for branch, session in self.busy.items() if branch.task in tasks]

    def kill_steps(self, tasks: Container[object]) -> None:
        """Kill the processes of the steps that these tasks execute, and block until they are dead."""
        _kill(self._sessions_of(tasks))

    def stop_losers(self) -> None:
        """Stop the processes of the steps that have lost a race."""
        for branch, session in self.busy.items():
            if branch.has_lost:
                session.stop()

    async def close(self, left_s: float | None = None) -> None:
        """End all processes.

        Args:
            left_s: what remains of the grace period, for those without a call to exit. None kills them at once.
        """
        self.drain()
        exiting, self._retired = self._retired, []
        try:
            _kill(list(self.busy.values()))
            if exiting and left_s is not None:
                ends = [asyncio.wrap_future(session.process.ended) for session in exiting]
                await asyncio.wait(ends, timeout=max(left_s, _LEAST_EXIT_S))
                for session in exiting:
                    _kill_overdue(session)
        finally:
            _kill(exiting)


def _kill_overdue(session: Session) -> None:
    """Kill a retired process that has not exited, and say so. From any thread."""
    if session.is_stopped or session.process.ended.done():
        return
    session.kill()
    _log.warning(
        "step process %d was killed, because its atexit functions or threads outlasted the time to exit; "
        "allow up to %g s with --grace or connect(grace=...)",
        session.process.pid,
        _MOST_EXIT_S,
    )


def _kill(sessions: list[Session]) -> None:
    for session in sessions:
        session.kill()
    if sessions:
        concurrent.futures.wait([session.process.ended for session in sessions], _KILL_S)
