"""`StepProcesses`: the processes of a worker, one for each core, and the calls that they execute."""

from __future__ import annotations

import asyncio
import concurrent.futures
import math
import os
from collections.abc import Container, Iterable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from osprotocol._runtime.core.gate import Gate
from osprotocol._runtime.core.pools.slots import Slots

if TYPE_CHECKING:
    from osprotocol._client.current import Target
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._runtime.core.pools.session import Session

_KILL_S = 2.0
"""The event loop waits no longer for killed processes. One that is stuck in the kernel executes nothing more."""
_EXIT_S = 1.0
"""Idle processes have this long for their `atexit` functions."""
_CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")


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
    """

    def __init__(self) -> None:
        self.slots = Slots(count_cores())
        self.busy: dict[Branch, Session] = {}
        self.target: Target | None = None
        self.recycle: int | None = None
        self._idle: list[Session] = []
        self._retired: list[Session] = []

    @property
    def is_starting(self) -> bool:
        """Whether a step has a process, but its function has not begun."""
        return any(not session.has_begun for session in self.busy.values())

    def take(self, branch: Branch) -> Session:
        """Return the most recently used idle process, or a new one."""
        from osprotocol._runtime.core.pools.session import Session  # most workers never need it

        session = self.busy[branch] = self._idle.pop() if self._idle else Session(self.target)
        return session

    def release(self, branch: Branch) -> None:
        """Return a branch's process to the pool after its call, or close it if it is dead or used up."""
        session = self.busy.pop(branch)
        if session.is_stopped or session.process.ended.done():
            session.process.close()
        elif session.calls == self.recycle:
            session.process.close()
            session.process.kill_after(_EXIT_S)
            self._retired = [session, *(one for one in self._retired if not one.process.ended.done())]
        else:
            self._idle.append(session)

    async def stop_steps_of(self, gates: Iterable[Gate], timeout_s: float | None = None) -> None:
        """Let the process steps of runs clean up. The runs begin nothing more, and the caller must make them leave."""
        ends = []
        for gate in gates:
            for session in self._sessions_of(gate.scheduler.branches):
                gate.hold("shutdown")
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

    async def close(self, *, is_orderly: bool = True) -> None:
        """End all processes. If it `is_orderly`, idle ones get a moment to exit by themselves."""
        idle, self._idle, self._retired = self._idle + self._retired, [], []
        try:
            _kill(list(self.busy.values()))
            for session in idle:
                session.process.close()
            if idle and is_orderly:
                await asyncio.wait([asyncio.wrap_future(one.process.ended) for one in idle], timeout=_EXIT_S)
        finally:
            _kill(idle)


def _kill(sessions: list[Session]) -> None:
    for session in sessions:
        session.kill()
    if sessions:
        concurrent.futures.wait([session.process.ended for session in sessions], _KILL_S)
