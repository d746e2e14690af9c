"""`StepPrograms`: ends the programs of the steps that `osp` gives up, so that they do not run beside their retries."""

from __future__ import annotations

import os
import signal
import sys
import threading
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import NamedTuple

from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import US_PER_S, stand_still

_MARK = "_OSP_WORKER_PID"
"""An environment variable by which a program is known as ours after its parent has ended."""
_SPAWNING = frozenset({"subprocess.Popen", "os.system", "os.fork", "os.forkpty", "os.posix_spawn"})
_POLLS, _POLL_S = 50, 0.005
_STATE, _PARENT, _SESSION, _START_TIME = 0, 1, 3, 19
"""Positions in ``/proc/<pid>/stat``, counted after the name of the program."""
_TOLERANCE_S = 0.02
"""Linux rounds the start of a process down to a hundredth of a second."""


class _Process(NamedTuple):
    parent: int  # its process id
    started_s: float  # the system's uptime at its start, which tells it from an earlier process with the same id


class StepPrograms:
    """Finds what this process has started, in its own session, since the oldest step that it gives up began.

    The process group would not do: the shell's pipeline is in it too. Only for Linux, and for a process of `osp`.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._since_s = inf
        self._known: set[tuple[int, float]] = set()  # the id and `started_s` of each program found so far
        self._earlier = _session_members()  # such as those of lifespans
        os.environ[_MARK] = str(os.getpid())

    def note(self) -> None:
        """Note the programs of the running steps. A cancelled step may end one, and leave its children as orphans."""
        steps = [one for one in list(self._worker.running.steps) if one.slots is not self._worker.processes.slots]
        if steps:
            with suppress(OSError):  # /proc is not mounted
                uptime_s = float(Path("/proc/uptime").read_bytes().split()[0])
                offset_s = uptime_s - self._worker.clock.now() / US_PER_S - _TOLERANCE_S
                self._since_s = min(self._since_s, steps[0].started_at / US_PER_S + offset_s)
                self._spare_those_of_finished_steps(offset_s)
                self._find()

    def _spare_those_of_finished_steps(self, offset_s: float) -> None:
        """Linux knows which thread has started a program. `offset_s` converts our time to its uptime."""
        threads, members = self._worker.threads, _session_members()
        for thread in threads.native_ids:
            since_s = threads.busy_since.get(thread, inf) / US_PER_S + offset_s
            with suppress(OSError):
                for pid in map(int, Path(f"/proc/self/task/{thread}/children").read_bytes().split()):
                    child = members.get(pid)
                    if child is not None and child.started_s < since_s and (pid, child.started_s) not in self._known:
                        self._earlier[pid] = child

    def kill(self) -> None:
        """Kill the programs, and wait until they are dead. From any thread; the process must end right after."""
        self.note()
        if self._since_s == inf:
            return
        # A step that sees its program end may start the next.
        sys.addaudithook(lambda event, _: event in _SPAWNING and threading.Event().wait())
        for _ in range(_POLLS):
            if not (found := self._find()):
                return
            for pid in found:
                with suppress(ProcessLookupError, PermissionError):
                    os.kill(pid, signal.SIGKILL)
            stand_still(_POLL_S)

    def _find(self) -> list[int]:
        """Return the living programs, parents first."""
        me, members = os.getpid(), _session_members()
        ancestors = [os.getppid()]
        while ancestors[-1] in members:
            ancestors.append(members[ancestors[-1]].parent)
        found = [
            pid
            for pid, (parent, began_s) in members.items()
            if began_s >= self._since_s and self._earlier.get(pid, _Process(0, 0)).started_s != began_s
            if parent == me
            or ((parent in ancestors or parent not in members) and ((pid, began_s) in self._known or _is_marked(pid)))
        ]
        for above in found:
            found += [pid for pid, process in members.items() if process.parent == above]
        self._known.update((pid, members[pid].started_s) for pid in found)
        return found


def _session_members() -> dict[int, _Process]:
    """Return the living processes of our session, by their ids."""
    members, session = {}, os.getsid(0)
    is_ours = os.path.realpath("/proc/self") == f"/proc/{os.getpid()}"  # not missing, nor another namespace's
    for pid in filter(str.isdigit, os.listdir("/proc") if is_ours else ()):
        with suppress(OSError, IndexError):  # it has just ended
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            if fields[_STATE] not in (b"Z", b"X") and int(fields[_SESSION]) == session:
                members[int(pid)] = _Process(int(fields[_PARENT]), int(fields[_START_TIME]) / os.sysconf("SC_CLK_TCK"))
    return members


def _is_marked(pid: int) -> bool:
    with suppress(OSError):
        return f"{_MARK}={os.getpid()}".encode() in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    return False
