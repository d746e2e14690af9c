"""Starts Celery's worker as a child process, and calls the `Consumer` in that process.

The two sides exchange JSON lists over a socket pair. This side sends ``[method, *arguments]``. `Consumer` in
`_consumer.py` first sends the fields of `ReadyReport`, and then ``[number, outcome]`` for each finished call and an
empty list as a heartbeat. If the child dies, this process exits too.
"""

import asyncio
import itertools
import json
import logging
import os
import socket
import struct
import subprocess
import sys
from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol.celery._heartbeat import HeartbeatMonitor
from osprotocol.celery._settings import AUTOSCALE_VARIABLE
from osprotocol.errors import InvalidOptionError

Outcome = dict[str, Any]
"""How a delivery ended: a `state`, and possibly `text`, `error` and `traceback`. `_tasks.py` adds further keys."""
_LENGTH = struct.Struct("!i")
"""The length prefix of each message, in the format that `multiprocessing.connection` uses on the other side."""
_PROGRAM = "from osprotocol.celery._consumer import main; main()"


class ReadyReport(NamedTuple):
    """What Celery's worker reports about itself, once the application's signal handlers have configured it.

    Attributes:
        pool_size: how many tasks the pool executes at once.
        queues: Celery's names of the queues that the worker consumes.
        tasks: for each task name, whether the task has `acks_late`, and its rate limit per second (0 for none).
        is_prefork: whether tasks run in pool processes, rather than in Celery's main process.
        description: the worker's answers to the `inspect` commands whose results never change, by command.
    """

    pool_size: int
    queues: list[str]
    tasks: dict[str, tuple[bool, float]]
    is_prefork: bool
    description: dict[str, Any]


class CeleryProcess:
    """The child process with Celery's worker.

    Celery needs a process of its own, because it uses the main thread and forks. Creating this object starts the
    process. Await `wait_until_ready` before any other call.

    Args:
        arguments: the arguments of the ``celery`` command.
        url: the database to which tasks send further tasks.

    Attributes:
        heartbeat: tracks the heartbeats of the child.
    """

    def __init__(self, arguments: list[str], url: str) -> None:
        self._socket, child_socket = socket.socketpair()
        # Hide the autoscale variable from Celery, since the pool must have a fixed size.
        environment = {name: value for name, value in os.environ.items() if name != AUTOSCALE_VARIABLE} | {
            "OSP_URL": url
        }
        program = f"import sys; sys.path[:] = {list(map(str, sys.path))!r}; {_PROGRAM}"
        with child_socket:
            command = [sys.executable, "-c", program, str(child_socket.fileno()), *arguments]
            self._process = subprocess.Popen(command, pass_fds=[child_socket.fileno()], env=environment)
        self._numbers = itertools.count(1)
        self._future_by_number: dict[int, asyncio.Future[Outcome]] = {}
        """The futures of the calls of `call` for which the child has not reported an outcome yet, by number."""
        self._is_closing = False
        self._is_prefork = True
        self.heartbeat = HeartbeatMonitor(self._has_task_in_main_process)

    def _has_task_in_main_process(self) -> bool:
        return not self._is_prefork and bool(self._future_by_number)

    async def wait_until_ready(self) -> ReadyReport:
        """Wait until Celery's worker can take tasks, and return its report.

        Raises:
            InvalidOptionError: the worker ended during its start.
        """
        self._reader, self._writer = await asyncio.open_unix_connection(sock=self._socket)
        try:
            ready = ReadyReport(*await self._receive())
        except EOFError:
            problem = f"Celery's worker ended at its start with code {self._process.wait()}; see its output above"
            raise InvalidOptionError("--celery", problem) from None
        self._is_prefork = ready.is_prefork
        self._read_task = asyncio.create_task(self._read())
        return ready

    def send(self, method: str, *arguments: Any) -> None:
        """Call a method of the `Consumer` by name, without waiting for it."""
        data = json.dumps([method, *arguments]).encode()
        self._writer.write(_LENGTH.pack(len(data)) + data)

    async def call(self, method: str, *arguments: Any) -> Outcome:
        """Call a method of the `Consumer` by name, and return the outcome that it reports.

        The method receives a new delivery number before `arguments`. Cancelling this call terminates the Celery task.
        """
        number = next(self._numbers)
        outcome = self._future_by_number[number] = asyncio.Future()
        self.send(method, number, *arguments)
        try:
            return await outcome
        except asyncio.CancelledError:
            self.send("abort", number)
            raise

    async def _receive(self) -> Any:
        [length] = _LENGTH.unpack(await self._reader.readexactly(_LENGTH.size))
        return json.loads(await self._reader.readexactly(length))

    async def _read(self) -> None:
        """Receive outcomes and heartbeats until the child ends. If that was unexpected, exit this process at once."""
        with suppress(EOFError, OSError):
            while True:
                report = await self._receive()
                self.heartbeat.record_heartbeat()
                if report:  # A heartbeat is an empty list.
                    self._settle(*report)
        if not self._is_closing:
            # Nobody knows how far the running tasks got, so they must be recovered as after any other crash.
            code = self._process.wait()
            logging.getLogger("osprotocol").error(
                "Celery's worker has ended with code %d, so this worker ends too", code
            )
            os._exit(1)

    def _settle(self, number: int, outcome: Outcome) -> None:
        if not (future := self._future_by_number.pop(number)).done():
            future.set_result(outcome)

    async def close(self) -> None:
        """Stop Celery's worker. Tasks that are still running have outlasted the grace period, and are killed."""
        self._is_closing = True
        self.send("kill" if self._future_by_number else "stop")
        # The solo pool does not read the pipe while a task runs, so it may have to be killed from here.
        with suppress(subprocess.TimeoutExpired):
            await asyncio.to_thread(self._process.wait, 0.5 if self._future_by_number else None)
        self._process.kill()
        self._writer.close()
