"""`BackgroundService`: the loop behind a server's background jobs, and what their senders share for retries.

Webhooks, notifications, Slack's message sync and pruning each subclass it and implement `work`. The loop does not poll:
it sleeps until a commit happens or until the instant that `work` returned.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Final, NamedTuple, Self

from osprotocol._foundation.clock import US_PER_S, monotonic_s
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.errors import EngineClosedError

_RETRY_US: Final = 5 * US_PER_S
"""The longest wait before `work` is called again after it has raised."""
_PAUSE_PER_SCAN: Final = 20
"""A service pauses this many times as long as its last scan took, which bounds its load however much it scans."""
_BACKOFF_S: Final = (5, 60, 300, 1_800, 3_600)
"""The waits after the first, second and further failed tries. The last value repeats."""
_JITTER: Final = 0.1
"""The largest share by which a wait is randomly lengthened."""


class BackgroundService(ABC):
    """A loop that calls `work` after the commits of any process, and when something is due.

    Run it with ``async with``, or with `start` and `stop`. If `work` raises, the error is logged and `work` is called
    again within 5 seconds. The loop ends when the engine closes.

    Args:
        database: the database whose commits wake the loop.
        name: the service's name in the log.
        min_pause_s: the shortest pause between two calls, so that one call handles several commits.
    """

    def __init__(self, database: Database, name: str, *, min_pause_s: float = 0.2) -> None:
        self._database = database
        self._service_name = name
        self._min_pause_s = min_pause_s
        self._scan_s = 0.0
        self._errors = ErrorLog("osprotocol.server", handles_credentials=True)
        self._task: asyncio.Task[None] | None = None

    @abstractmethod
    async def work(self) -> int | None:
        """Do what is due, and return the instant of the next call; None to wait for the next commit."""

    def start(self) -> None:
        """Start the loop."""
        self._task = start_task(self._loop())

    async def stop(self) -> None:
        """Cancel the loop and wait until it has ended."""
        if self._task is not None:
            await cancel_all(self._task)

    async def __aenter__(self) -> Self:
        self.start()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.stop()

    async def _scan[T](self, query: Callable[[Reader], T]) -> T:
        """Run a read whose cost grows with the database; its duration sets the next pause."""
        started_s = monotonic_s()
        result = await self._database.read(query)
        self._scan_s = monotonic_s() - started_s
        return result

    async def _loop(self) -> None:
        """Call `work`, wait for a commit or the due instant, pause, and repeat."""
        clock, wakeup = self._database.clock, asyncio.Event()
        unsubscribe = self._database.subscribe(wakeup)
        try:
            while True:
                # Clear before the work, so that a commit during the work causes another call.
                wakeup.clear()
                try:
                    due_at = await self.work()
                except EngineClosedError:
                    return
                except Exception as error:  # noqa: BLE001 - no error may end the service
                    self._errors.report(f"{self._service_name}: failed, trying again", error)
                    due_at = clock.now() + _RETRY_US
                timer = None if due_at is None else clock.call_at(due_at, wakeup.set)
                try:
                    await wakeup.wait()
                finally:
                    if timer is not None:
                        timer.cancel()
                await asyncio.sleep(max(self._min_pause_s, _PAUSE_PER_SCAN * self._scan_s))
        finally:
            unsubscribe()


class SendResult(NamedTuple):
    """The result of one try to send something to another system.

    Attributes:
        problem: why the try failed; None if it succeeded.
        is_gone: the recipient will never accept anything again, so further tries are useless.
        wait_us: how long the recipient asked to wait before the next try; 0 if it did not ask.
    """

    problem: str | None = None
    is_gone: bool = False
    wait_us: int = 0


class RetryLaterError(Exception):
    """A notification was not accepted, and the other side has said how long to wait before the next try."""

    def __init__(self, problem: str, wait_us: int) -> None:
        super().__init__(problem)
        self.problem, self.wait_us = problem, wait_us


def backoff_us(tries: int, random: Callable[[], float]) -> int:
    """Return the wait after `tries` (1 or more) failed tries. `random` returns 0 to 1, for the jitter."""
    return int(_BACKOFF_S[min(tries, len(_BACKOFF_S)) - 1] * US_PER_S * (1 + _JITTER * random()))
