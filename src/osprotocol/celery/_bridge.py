"""`Bridge`: what ``--celery`` adds to a worker."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from math import inf
from typing import Any

from celery import states
from celery.app.utils import find_app
from celery.worker.state import REVOKE_EXPIRES

import osprotocol
from osprotocol import Client, RunSnapshot
from osprotocol._blocking.bridge import input_of
from osprotocol.celery._beat import Beat, close_connections, served_workflows
from osprotocol.celery._messages import CANCELLED, FRESH_S, ID, OWN_QUEUE, REVOKE, Hidden, name_for
from osprotocol.celery._prefetch import Prefetch
from osprotocol.celery._process import CeleryProcess
from osprotocol.celery._requirements import WORKER_INTERNALS, check_celery
from osprotocol.celery._settings import autoscale_maximum, errors_of, warnings_of
from osprotocol.celery._tasks import BY_CELERY, Tasks, is_not_logged_by_celery
from osprotocol.errors import EngineError, InvalidOptionError, RunNotFoundError

_log = logging.getLogger("osprotocol")
_POLL_S = 0.5
_OVERLAP = timedelta(seconds=30)
"""Covers commits that are out of order, and clocks that differ."""
_UNFINISHED = ("pending", "in-progress", "awaiting")
_CANCELS_KEPT = timedelta(days=7)


def load_app(name: str) -> Any:
    """Import an application and its tasks as Celery does, and check its settings."""
    check_celery(WORKER_INTERNALS)
    app = find_app(name)
    app.set_current()
    app.set_default()
    app.loader.import_default_modules()
    app.finalize()
    close_connections()
    if errors := list(errors_of(app)):
        raise InvalidOptionError("--celery", ". ".join(errors))
    return app


class Feed:
    """Passes each new run of a filter to a function, once. `since` names the filter for the time."""

    def __init__(
        self, handle: Callable[[RunSnapshot], Awaitable[None]], since: str, past: timedelta, **only: str
    ) -> None:
        self._handle, self._since, self._only = handle, since, only
        self._after = datetime.now(UTC) - past
        self._seen: set[str] = set()
        self._lock = asyncio.Lock()
        self._read_at = -inf

    async def read(self, client: Client) -> float:
        """Handle the new runs, and return when to read again."""
        async with self._lock:
            now = datetime.now(UTC)
            self._seen = await self._read(client, stops_at_seen=False)
            self._after = now - _OVERLAP
        return min(max(_POLL_S, 10 * (time.monotonic() - self._read_at)), 10)

    async def catch_up(self, client: Client) -> None:
        """Handle the newest runs, unless that has just happened."""
        if self._read_at < (fresh := time.monotonic() - FRESH_S):
            async with self._lock:
                if self._read_at < fresh:
                    await self._read(client, stops_at_seen=self._read_at > -inf)

    async def _read(self, client: Client, *, stops_at_seen: bool) -> set[str]:
        began, found = time.monotonic(), set()
        only: dict[str, Any] = {**self._only, self._since: self._after}
        async for run in client.runs(**only):
            found.add(run.id)
            if run.id not in self._seen:
                with suppress(RunNotFoundError):
                    await self._handle(run)
                self._seen.add(run.id)
            elif stops_at_seen:
                break
        self._read_at = began
        return found


class Bridge:
    """Starts Celery's worker, and defines its tasks and schedules.

    Args:
        app: from `load_app`.
        name: what it was loaded by.
        url: the database, to which tasks send further tasks.
        options: those of ``celery worker``; None leaves one to the settings.

    Attributes:
        pool_size: the number of threads that the worker must have: one waits for each running task.
        queues: those that it must serve.
        description: what it must publish for `inspect`.
    """

    def __init__(self, app: Any, name: str, url: str, options: dict[str, object]) -> None:
        for warning in warnings_of(app):
            _log.warning("%s", warning)
        self._beat = Beat(app)
        options = options | {"concurrency": options["concurrency"] or autoscale_maximum()}
        given = [f"--{option}={value}" for option, value in options.items() if value is not None]
        alone = ["--without-gossip", "--without-mingle", "--without-heartbeat", "--hostname=celery@%h"]
        self.celery = CeleryProcess(["--quiet", "--app", name, "worker", *alone, *given], url)

    async def prepare(self) -> None:
        """Wait for Celery's worker, and define its tasks. Call it before the client connects."""
        ready = await self.celery.wait_until_ready()
        self.pool_size, self.queues = ready.pool_size, [*map(name_for, ready.queues), OWN_QUEUE]
        self._can_prefetch, self.description = ready.is_prefork, ready.description
        self._jobs: list[asyncio.Task[None]] = []
        self._client: asyncio.Future[Client] = asyncio.Future()
        self._revocations = Feed(
            self._on_revocation, "started_after", timedelta(seconds=REVOKE_EXPIRES), workflow=REVOKE
        )
        self._tasks = Tasks(self.celery, self.queues[0], self._catch_up)
        _log.addFilter(is_not_logged_by_celery)
        for task_name, (acks_late, per_second) in ready.tasks.items():
            self._tasks.define(task_name, acks_late, per_second)

        @osprotocol.task(name=REVOKE, queue=OWN_QUEUE)
        async def revoke(args: str, kwargs: str, message: Hidden) -> None:
            """A revocation of Celery tasks. Every worker reads it."""

        @osprotocol.task(name=CANCELLED, queue=OWN_QUEUE, keep=_CANCELS_KEPT, retry=5)
        async def announce(run_id: str) -> None:
            """Tell Celery's result backend and signals that the run of a task was cancelled."""
            with suppress(RunNotFoundError):
                outcome = await self.celery.ask("announce_cancel", await self._message_of(run_id))
                if outcome["state"] == states.FAILURE:
                    raise RuntimeError(f"{outcome['error']}: {outcome.get('text')}")

        self._announce = announce

    def follow(self, client: Client, resize: Callable[[int], None]) -> None:
        """Watch the database for what concerns Celery, until `aclose`. `resize` sets the number of threads."""
        if self._can_prefetch:
            self._tasks.prefetch = Prefetch(self.pool_size, resize)
        pulse = self.celery.pulse
        pulse.on_change = lambda: resize(0 if pulse.is_silent() else self.pool_size)
        self.celery.tell("announce_ready")
        self._client.set_result(client)
        cancels = Feed(self._on_cancel, "ended_after", _CANCELS_KEPT, status="cancelled")
        jobs: list[Callable[[Client], Awaitable[float]]] = [self._revocations.read, cancels.read, self._tidy]
        jobs += [partial(self._beat.ask, entry=entry, send=send) for entry, send in self._beat.custom]
        self._jobs = [asyncio.create_task(_repeat(partial(job, client))) for job in jobs]
        self._jobs.append(asyncio.create_task(_repeat(pulse.check)))

    async def aclose(self) -> None:
        """End Celery's worker, after the client has closed."""
        for job in self._jobs:
            job.cancel()
        await self.celery.close()

    async def _catch_up(self) -> Client:
        client = await self._connected()
        with suppress(EngineError):  # as with a broker that is away, the task begins
            await self._revocations.catch_up(client)
        return client

    async def _connected(self) -> Client:
        return await asyncio.shield(self._client)  # steps begin while the client is still connecting

    async def _message_of(self, run_id: str) -> str:
        arguments = await input_of(await self._connected(), run_id)
        return str(arguments["message"])

    async def _on_revocation(self, run: RunSnapshot) -> None:
        self.celery.tell("control", await self._message_of(run.id))

    async def _on_cancel(self, run: RunSnapshot) -> None:
        if ID in run.labels and run.queue in self.queues and run.cancelled_by != BY_CELERY and not run.successor:
            await (await self._connected()).start(self._announce.with_options(key=run.id, queue=run.queue), run.id)

    async def _tidy(self, client: Client) -> float:
        """Take the tasks that no worker knows, so that Celery fails them. Return when to look again."""
        began = time.monotonic()
        counts = (await client.statistics()).workflows
        waiting = {one.workflow for one in counts if any(map(one.runs.get, _UNFINISHED))}
        for name in waiting - await served_workflows(client) - self._tasks.names:
            runs = (await client.runs(workflow=name, status=_UNFINISHED)).items
            if any(ID in run.labels and run.queue in self.queues for run in runs):
                self._tasks.define(name)
        await self._beat.delete_removed(client, [count.workflow for count in counts])
        return min(max(2, 100 * (time.monotonic() - began)), 60)


async def _repeat(job: Callable[[], Awaitable[float]]) -> None:
    while True:
        try:
            wait_s = await job()
        except EngineError:  # the worker reports an outage itself
            wait_s = 1
        except Exception:  # noqa: BLE001 - a custom schedule may raise anything
            _log.exception("a periodic check of the Celery bridge failed; it is repeated in a minute")
            wait_s = 60
        await asyncio.sleep(wait_s)
