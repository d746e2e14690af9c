"""`CeleryProcess`: starts Celery's worker, and talks to the `Consumer` in it."""

from __future__ import annotations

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

from osprotocol.celery._pulse import Pulse
from osprotocol.celery._settings import AUTOSCALE
from osprotocol.errors import InvalidOptionError

Outcome = dict[str, Any]
_LENGTH = struct.Struct("!i")
"""Precedes each message, as `multiprocessing.connection` expects on the other side."""
_PROGRAM = "from osprotocol.celery._consumer import main; main()"


class Ready(NamedTuple):
    """What Celery's worker says of itself, once the application's signal handlers have configured it.

    Attributes:
        tasks: by name, whether it has `acks_late`, and its rate limit per second or 0.
        description: its answers to `inspect` that never change, by the name of the command.
    """

    pool_size: int
    queues: list[str]
    tasks: dict[str, tuple[bool, float]]
    is_prefork: bool
    description: dict[str, Any]


class CeleryProcess:
    """Celery's worker: a program of its own, since it needs the main thread and forks."""

    def __init__(self, arguments: list[str], url: str) -> None:
        self._socket, theirs = socket.socketpair()
        variables = {name: value for name, value in os.environ.items() if name != AUTOSCALE} | {"OSP_URL": url}
        program = f"import sys; sys.path[:] = {list(map(str, sys.path))!r}; {_PROGRAM}"
        with theirs:
            command = [sys.executable, "-c", program, str(theirs.fileno()), *arguments]
            self._process = subprocess.Popen(command, pass_fds=[theirs.fileno()], env=variables)
        self._numbers = itertools.count(1)
        self._outcomes: dict[int, asyncio.Future[Outcome]] = {}
        self._is_closing = False
        self._is_prefork = True
        self.pulse = Pulse(self._has_task_in_main_process)

    def _has_task_in_main_process(self) -> bool:
        return not self._is_prefork and bool(self._outcomes)

    async def wait_until_ready(self) -> Ready:
        """Wait until it takes tasks."""
        self._reader, self._writer = await asyncio.open_unix_connection(sock=self._socket)
        try:
            ready = Ready(*await self._receive())
        except EOFError:
            problem = f"Celery's worker ended at its start with code {self._process.wait()}; see its output above"
            raise InvalidOptionError("--celery", problem) from None
        self._is_prefork = ready.is_prefork
        self._reading = asyncio.create_task(self._read())
        return ready

    def tell(self, method: str, *arguments: Any) -> None:
        """Call a method of the `Consumer`."""
        data = json.dumps([method, *arguments]).encode()
        self._writer.write(_LENGTH.pack(len(data)) + data)

    async def ask(self, method: str, *arguments: Any) -> Outcome:
        """Call a method that has an outcome. A cancellation terminates its task."""
        number = next(self._numbers)
        outcome = self._outcomes[number] = asyncio.Future()
        self.tell(method, number, *arguments)
        try:
            return await outcome
        except asyncio.CancelledError:
            self.tell("abort", number)
            raise

    async def _receive(self) -> Any:
        [length] = _LENGTH.unpack(await self._reader.readexactly(_LENGTH.size))
        return json.loads(await self._reader.readexactly(length))

    async def _read(self) -> None:
        with suppress(EOFError, OSError):
            while True:
                report = await self._receive()
                self.pulse.hear()
                if report:  # a beat is empty
                    self._settle(*report)
        if not self._is_closing:
            # Nobody knows how far its tasks came, so they must be recovered as after any other crash.
            code = self._process.wait()
            logging.getLogger("osprotocol").error(
                "Celery's worker has ended with code %d, so this worker ends too", code
            )
            os._exit(1)

    def _settle(self, number: int, outcome: Outcome) -> None:
        if not (waiting := self._outcomes.pop(number)).done():
            waiting.set_result(outcome)

    async def close(self) -> None:
        """End it. Tasks that are still running have outlasted the grace period, and are killed."""
        self._is_closing = True
        self.tell("kill" if self._outcomes else "stop")
        with suppress(subprocess.TimeoutExpired):  # the solo pool does not read while a task runs
            await asyncio.to_thread(self._process.wait, 0.5 if self._outcomes else None)
        self._process.kill()
        self._writer.close()
