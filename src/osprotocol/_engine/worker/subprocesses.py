"""Kills the subprocesses of the steps that a worker gives up at shutdown.

A step that outlasts the grace period executes again on another worker. If it had started ``ffmpeg``, for example, that
program would outlive this process and run beside the retry. `Shutdown` (`shutdown.py`) uses this module only on Linux,
and only in a process that osprotocol ends itself.

Nothing records which step started a subprocess, so this is a guess from ``/proc``. A process is killed, with its
descendants, if all of this holds:

- It is in this process's session, and started after the oldest unfinished step began.
- It is a child of this process, or an *orphan* (its parent has ended) that was seen earlier or has `_MARKER_VARIABLE`.
- It is not *spared*: it did not exist before the worker, and is no direct child of a finished sync step.

A wrong guess can kill a process that a finished async step meant to leave running; ``start_new_session=True`` prevents
that. Start times are compared in seconds of the system's uptime, as ``/proc`` has them.
"""

import os
import signal
import sys
import threading
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import NamedTuple

from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import US_PER_S, blocking_sleep

_MARKER_VARIABLE = "_OSP_WORKER_PID"
"""An environment variable that subprocesses inherit. It identifies one as ours even after its parent has ended."""
_SPAWN_EVENTS = frozenset({"subprocess.Popen", "os.system", "os.fork", "os.forkpty", "os.posix_spawn"})
"""The audit events that precede the start of a subprocess."""
_KILL_ROUNDS = 50
"""How often `kill` looks for survivors and kills them before it gives up."""
_ROUND_INTERVAL_S = 0.005
_STATE, _PARENT, _SESSION, _START_TIME = 0, 1, 3, 19
"""The indexes of fields in ``/proc/<pid>/stat``, counted after the name of the program."""
_TOLERANCE_S = 0.02
"""Linux rounds the start of a process down to a hundredth of a second."""


class _Process(NamedTuple):
    """A live process.

    Attributes:
        parent_pid: the process id of its parent.
        started_s: the system's uptime when it started, which distinguishes it from an earlier process with the same id.
    """

    parent_pid: int
    started_s: float


class StepSubprocesses:
    """Finds and kills what this process has started, in its own session, since its oldest unfinished step began.

    Killing the process group would be simpler, but the other commands of a shell's pipeline are in that group too.

    Create the instance before any step executes: it spares the processes that exist by then, and sets
    `_MARKER_VARIABLE` in ``os.environ``. At shutdown, call `remember`, cancel the steps, and call `kill`.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._since_s = inf
        """The system's uptime when the oldest step that is given up began; infinite while there is no such step."""
        self._seen: set[tuple[int, float]] = set()
        """The process id and `started_s` of each subprocess found so far."""
        self._spared_by_pid = _session_members()
        """The processes to spare, by id: at first those that already exist, such as the subprocesses of lifespans."""
        os.environ[_MARKER_VARIABLE] = str(os.getpid())

    def remember(self) -> None:
        """Remember the subprocesses of the running steps, while their parents still identify them.

        Call this before the steps are cancelled. A cancelled step may end its subprocess, and so orphan the children of
        that subprocess.
        """
        # Steps with ``process=True`` are left out, because their pool kills what they have started.
        steps = [step for step in list(self._worker.running.steps) if step.slots is not self._worker.processes.slots]
        if not steps:
            return
        oldest_step = steps[0]  # The running steps are in the order of their starts.
        with suppress(OSError):  # ``/proc`` may not be mounted.
            uptime_s = float(Path("/proc/uptime").read_bytes().split()[0])
            # The offset converts the worker's clock to the system's uptime. It errs on the early side, so that a
            # process never seems older than the step that started it.
            offset_s = uptime_s - self._worker.clock.now() / US_PER_S - _TOLERANCE_S
            self._since_s = min(self._since_s, oldest_step.started_at / US_PER_S + offset_s)
            self._spare_children_of_finished_steps(offset_s)
            # Only the side effect is needed here: it fills `_seen`.
            self._find_and_remember()

    def _spare_children_of_finished_steps(self, offset_s: float) -> None:
        """Spare each process that a thread of the pool started for a step that has finished.

        Linux lists the children of each thread. Adding `offset_s` converts the worker's clock to the system's uptime.
        """
        threads, members = self._worker.threads, _session_members()
        for thread in threads.native_ids:
            # An idle thread has no entry, and all its children are older than infinity.
            step_began_s = threads.busy_since.get(thread, inf) / US_PER_S + offset_s
            with suppress(OSError):
                for pid in map(int, Path(f"/proc/self/task/{thread}/children").read_bytes().split()):
                    child = members.get(pid)
                    if child is None or child.started_s >= step_began_s:
                        continue
                    # A child that was found earlier belongs to a step that has been cancelled since, not finished.
                    if (pid, child.started_s) not in self._seen:
                        self._spared_by_pid[pid] = child

    def kill(self) -> None:
        """Kill the subprocesses, and wait briefly until they are dead. Safe from any thread.

        The process must end right afterwards, because any thread that tries to start a subprocess then blocks forever.
        """
        self.remember()
        # No step was given up, or ``/proc`` cannot be read.
        if self._since_s == inf:
            return
        # The hook comes first, so that no step can replace a subprocess that is killed below.
        sys.addaudithook(_block_spawning_thread)
        for _ in range(_KILL_ROUNDS):
            if not (pids := self._find_and_remember()):
                return
            for pid in pids:
                with suppress(ProcessLookupError, PermissionError):
                    os.kill(pid, signal.SIGKILL)
            blocking_sleep(_ROUND_INTERVAL_S)  # a blocking sleep

    def _find_and_remember(self) -> list[int]:
        """Return the ids of the live subprocesses to kill, parents first, and add them to `_seen`."""
        own_pid, members = os.getpid(), _session_members()
        ancestors = [os.getppid()]
        while ancestors[-1] in members:
            ancestors.append(members[ancestors[-1]].parent_pid)

        pids = []
        for pid, process in members.items():
            if process.started_s < self._since_s or self._is_spared(pid, process):
                continue
            # An orphan is adopted by one of our ancestors, or by a process outside the session.
            may_be_orphan = process.parent_pid in ancestors or process.parent_pid not in members
            if process.parent_pid == own_pid or (may_be_orphan and self._is_our_orphan(pid, process)):
                pids.append(pid)
        # The list grows during the loop, so this adds all descendants.
        for parent_pid in pids:
            pids += [pid for pid, process in members.items() if process.parent_pid == parent_pid]
        self._seen.update((pid, members[pid].started_s) for pid in pids)
        return pids

    def _is_spared(self, pid: int, process: _Process) -> bool:
        """Return whether a process is to be spared, and has not merely reused the id of a spared one."""
        spared = self._spared_by_pid.get(pid)
        return spared is not None and spared.started_s == process.started_s

    def _is_our_orphan(self, pid: int, process: _Process) -> bool:
        """Return whether a process without its parent was found before, or has our environment variable."""
        return (pid, process.started_s) in self._seen or _is_marked(pid)


def _block_spawning_thread(event: str, _arguments: tuple[object, ...]) -> None:
    """Block forever a thread that is about to start a subprocess. This is an audit hook.

    A step that sees its subprocess end might otherwise start the next one.
    """
    if event in _SPAWN_EVENTS:
        threading.Event().wait()


def _session_members() -> dict[int, _Process]:
    """Return the live processes of this process's session, by process id. Zombies are left out."""
    members, session = {}, os.getsid(0)
    # ``/proc`` may be missing, or may belong to another PID namespace.
    is_proc_usable = os.path.realpath("/proc/self") == f"/proc/{os.getpid()}"
    for pid in filter(str.isdigit, os.listdir("/proc") if is_proc_usable else ()):
        with suppress(OSError, IndexError):  # The process may have just ended.
            # The program's name is in parentheses, and may itself contain spaces and parentheses.
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            # Z and X are the states of dead processes. The start time is in clock ticks.
            if fields[_STATE] not in (b"Z", b"X") and int(fields[_SESSION]) == session:
                members[int(pid)] = _Process(int(fields[_PARENT]), int(fields[_START_TIME]) / os.sysconf("SC_CLK_TCK"))
    return members


def _is_marked(pid: int) -> bool:
    """Return whether a process inherited this worker's `_MARKER_VARIABLE`; False if its environment is unreadable."""
    with suppress(OSError):
        return f"{_MARKER_VARIABLE}={os.getpid()}".encode() in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    return False
