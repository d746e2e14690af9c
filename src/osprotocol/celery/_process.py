"""`CeleryProcess`: starts Celery's worker, and talks to the `Consumer` in it."""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
import subprocess
import sys
import threading
from concurrent.futures import Future
from contextlib import suppress
from multiprocessing import Pipe
from typing import Any, NamedTuple

from osprotocol.errors import InvalidOptionError

Outcome = dict[str, Any]
_PROGRAM = "from osprotocol.celery._consumer import main; main()"


class Ready(NamedTuple):
    """What Celery's worker says of itself, once the application's signal handlers have configured it.

    Attributes:
        tasks: by name, whether it has `acks_late`, and its rate limit per second or 0.
    """

    pool_size: int
    queues: list[str]
    tasks: dict[str, tuple[bool, float]]


class CeleryProcess:
    """Celery's worker: a program of its own, since it needs the main thread and forks. Any thread may use this."""

    def __init__(self, arguments: list[str], url: str) -> None:
        self._pipe, theirs = Pipe()
        variables = {name: value for name, value in os.environ.items() if name != "REMAP_SIGTERM"} | {"OSP_URL": url}
        program = f"import sys; sys.path[:] = {list(map(str, sys.path))!r}; {_PROGRAM}"
        with theirs:
            command = [sys.executable, "-c", program, str(theirs.fileno()), *arguments]
            self._process = subprocess.Popen(command, pass_fds=[theirs.fileno()], env=variables)
        self._lock = threading.Lock()
        self._numbers = itertools.count(1)
        self._outcomes: dict[int, Future[Outcome]] = {}
        self._is_closing = False

    def wait_until_ready(self) -> Ready:
        """Wait until it takes tasks."""
        try:
            ready = Ready(*self._pipe.recv())
        except EOFError:
            problem = f"Celery's worker ended at its start with code {self._process.wait()}; see its output above"
            raise InvalidOptionError("--celery", problem) from None
        threading.Thread(target=self._read, name="osprotocol-celery", daemon=True).start()
        return ready

    def tell(self, method: str, *arguments: Any) -> None:
        """Call a method of the `Consumer`."""
        with self._lock, suppress(OSError):  # `_read` handles its end
            self._pipe.send((method, *arguments))

    def ask(self, method: str, *arguments: Any) -> tuple[int, Future[Outcome]]:
        """Call a method that has an outcome. Return the number of the call too."""
        number = next(self._numbers)
        outcome = self._outcomes[number] = Future()
        outcome.set_running_or_notify_cancel()
        self.tell(method, number, *arguments)
        return number, outcome

    def _read(self) -> None:
        with suppress(EOFError, OSError):
            while True:
                number, outcome = self._pipe.recv()
                self._outcomes.pop(number).set_result(outcome)
        if not self._is_closing:
            # Nobody knows how far its tasks came, so they must be recovered as after any other crash.
            code = self._process.wait()
            logging.getLogger("osprotocol").error(
                "Celery's worker has ended with code %d, so this worker ends too", code
            )
            os._exit(1)

    async def close(self) -> None:
        """End it. Tasks that are still running have outlasted the grace period, and are killed."""
        self._is_closing = True
        self.tell("kill" if self._outcomes else "stop")
        with suppress(subprocess.TimeoutExpired):  # the solo pool does not read while a task runs
            await asyncio.to_thread(self._process.wait, 0.5 if self._outcomes else None)
        self._process.kill()
