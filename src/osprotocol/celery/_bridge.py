"""Connects a worker of this library to Celery's own worker, for ``osp worker --celery``.

`Bridge` starts Celery's worker as a child process (`_process.py`), and defines a task of this library for each Celery
task (`_tasks.py`) and each periodic task (`_beat.py`). It then polls the database for what Celery must learn of:
revocations, cancelled runs, and tasks that no worker knows. `cli/celery.py` creates the bridge.
"""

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
from osprotocol.celery._messages import (
    BRIDGE_QUEUE,
    CANCELLED_WORKFLOW,
    MAX_REVOCATION_LAG_S,
    REVOKE_WORKFLOW,
    TASK_ID_LABEL,
    Hidden,
    name_for,
)
from osprotocol.celery._prefetch import Prefetch
from osprotocol.celery._process import CeleryProcess
from osprotocol.celery._requirements import WORKER_INTERNALS, check_celery
from osprotocol.celery._settings import autoscale_maximum, errors_of, warnings_of
from osprotocol.celery._tasks import BY_CELERY, BridgeTasks, is_not_logged_by_celery
from osprotocol.errors import EngineError, InvalidOptionError, RunNotFoundError

_log = logging.getLogger("osprotocol")
_MIN_POLL_INTERVAL_S = 0.5
"""The shortest interval between two regular reads of a `RunPoller`."""
_MAX_POLL_INTERVAL_S = 10
_OVERLAP = timedelta(seconds=30)
"""How far each read reaches back before the previous read, to allow for late commits and clocks that differ."""
_UNFINISHED = ("pending", "in-progress", "awaiting")
_CANCEL_RETENTION = timedelta(days=7)
"""How far back a new worker looks for cancelled runs, and how long the runs that announce them are kept.

The two are equal, so that the idempotency key of an announcement prevents a second one.
"""


def load_app(name: str) -> Any:
    """Import a Celery application and its tasks as ``celery --app NAME`` does, and return the application.

    Raises:
        InvalidOptionError: the bridge cannot work with the application's settings.
    """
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


class RunPoller:
    """Polls for the runs that match a filter, and passes each new run to a function once.

    Args:
        handle: the function that receives each run.
        time_filter: the argument of `Client.runs` that sets the earliest time, such as ``"started_after"``.
        lookback: how far into the past the first read reaches.
        **filters: further arguments of `Client.runs`.
    """

    def __init__(
        self, handle: Callable[[RunSnapshot], Awaitable[None]], time_filter: str, lookback: timedelta, **filters: str
    ) -> None:
        self._handle, self._time_filter, self._filters = handle, time_filter, filters
        self._window_start = datetime.now(UTC) - lookback
        self._seen_ids: set[str] = set()
        """The IDs of the handled runs that the next read may return again."""
        self._lock = asyncio.Lock()
        self._read_at = -inf
        """The monotonic time at which the last completed read began, or minus infinity before the first."""

    async def read(self, client: Client) -> float:
        """Handle all new runs, and return the seconds until the next read."""
        async with self._lock:
            now = datetime.now(UTC)
            self._seen_ids = await self._read(client, stops_at_seen=False)
            self._window_start = now - _OVERLAP
        # Wait ten times as long as the read took, so that a slow database is polled less often.
        duration_s = time.monotonic() - self._read_at
        return min(max(_MIN_POLL_INTERVAL_S, 10 * duration_s), _MAX_POLL_INTERVAL_S)

    async def catch_up(self, client: Client) -> None:
        """Handle the newest runs, unless a read began within the last `MAX_REVOCATION_LAG_S` seconds.

        This is called before each task, so it saves time by stopping at the first run that was already handled.
        """
        fresh_since = time.monotonic() - MAX_REVOCATION_LAG_S
        if self._read_at < fresh_since:
            async with self._lock:
                # Check again, since another caller may have read while this one waited for the lock.
                if self._read_at < fresh_since:
                    has_read_before = self._read_at > -inf
                    await self._read(client, stops_at_seen=has_read_before)

    async def _read(self, client: Client, *, stops_at_seen: bool) -> set[str]:
        """Handle the unseen runs, newest first, and return the IDs of all runs that were listed."""
        began_at = time.monotonic()
        listed_ids = set()
        filters: dict[str, Any] = {**self._filters, self._time_filter: self._window_start}
        async for run in client.runs(**filters):
            listed_ids.add(run.id)
            if run.id not in self._seen_ids:
                with suppress(RunNotFoundError):
                    await self._handle(run)
                self._seen_ids.add(run.id)
            elif stops_at_seen:
                break
        self._read_at = began_at
        return listed_ids


class Bridge:
    """Starts Celery's worker, and defines the tasks and schedules that feed it.

    Call `prepare` before the client connects, `attach` once it has connected, and `aclose` after it has closed.
    `prepare` sets all attributes except `celery`.

    Args:
        app: the application that `load_app` returned.
        name: the application's import name, such as ``shop.celery:app``.
        url: the database to which tasks send further tasks.
        options: command-line options for ``celery worker``. A value of None leaves the option to Celery's settings.

    Attributes:
        celery: the child process with Celery's worker.
        pool_size: the number of threads that the worker must have. One thread waits for each running Celery task.
        queues: the queues that the worker must serve.
        description: Celery's lists of its queues and tasks, which the worker must publish for `inspect`.
    """

    def __init__(self, app: Any, name: str, url: str, options: dict[str, object]) -> None:
        for warning in warnings_of(app):
            _log.warning("%s", warning)
        self._beat = Beat(app)
        options = options | {"concurrency": options["concurrency"] or autoscale_maximum()}
        option_arguments = [f"--{option}={value}" for option, value in options.items() if value is not None]
        # Celery's workers cannot reach each other without a broker, so turn off the features that try to.
        standalone_arguments = ["--without-gossip", "--without-mingle", "--without-heartbeat", "--hostname=celery@%h"]
        self.celery = CeleryProcess(["--quiet", "--app", name, "worker", *standalone_arguments, *option_arguments], url)

    async def prepare(self) -> None:
        """Wait until Celery's worker is ready, and define its tasks. Call this before the client connects."""
        ready = await self.celery.wait_until_ready()
        self.pool_size = ready.pool_size
        self.queues = [*map(name_for, ready.queues), BRIDGE_QUEUE]
        self.description = ready.description
        self._can_prefetch = ready.is_prefork
        self._jobs: list[asyncio.Task[None]] = []
        self._client: asyncio.Future[Client] = asyncio.Future()
        self._revocations = RunPoller(
            self._on_revocation, "started_after", timedelta(seconds=REVOKE_EXPIRES), workflow=REVOKE_WORKFLOW
        )
        self._tasks = BridgeTasks(self.celery, self.queues[0], self._catch_up)
        _log.addFilter(is_not_logged_by_celery)
        for task_name, (acks_late, per_second) in ready.tasks.items():
            self._tasks.define(task_name, acks_late, per_second)

        # The run has nothing to do. It only stores its input, which `_on_revocation` reads in every worker.
        @osprotocol.task(name=REVOKE_WORKFLOW, queue=BRIDGE_QUEUE)
        async def revoke(args: str, kwargs: str, message: Hidden) -> None:
            """A revocation of Celery tasks. Every worker reads it."""

        @osprotocol.task(name=CANCELLED_WORKFLOW, queue=BRIDGE_QUEUE, keep=_CANCEL_RETENTION, retry=5)
        async def announce(run_id: str) -> None:
            """Tell Celery's result backend and signals that the run of a task was cancelled."""
            with suppress(RunNotFoundError):
                outcome = await self.celery.call("announce_cancel", await self._message_of(run_id))
                if outcome["state"] == states.FAILURE:
                    raise RuntimeError(f"{outcome['error']}: {outcome.get('text')}")

        self._announce = announce

    def attach(self, client: Client, resize: Callable[[int], None]) -> None:
        """Start the background jobs that poll the database and watch Celery's worker, until `aclose` is called.

        `resize` sets the number of the worker's threads, and thereby how many Celery tasks it takes at once.
        """
        if self._can_prefetch:
            self._tasks.prefetch = Prefetch(self.pool_size, resize)
        heartbeat = self.celery.heartbeat
        # Take no tasks while Celery's worker sends no heartbeats.
        heartbeat.on_change = lambda: resize(0 if heartbeat.is_silent() else self.pool_size)
        self.celery.send("announce_ready")
        self._client.set_result(client)
        cancels = RunPoller(self._on_cancel, "ended_after", _CANCEL_RETENTION, status="cancelled")
        jobs: list[Callable[[Client], Awaitable[float]]] = [self._revocations.read, cancels.read, self._clean_up]
        jobs += [
            partial(self._beat.poll_custom_entry, entry=entry, send=send) for entry, send in self._beat.custom_entries
        ]
        self._jobs = [asyncio.create_task(_repeat(partial(job, client))) for job in jobs]
        self._jobs.append(asyncio.create_task(_repeat(heartbeat.check)))

    async def aclose(self) -> None:
        """Stop the background jobs and Celery's worker. Call this after the client has closed."""
        for job in self._jobs:
            job.cancel()
        await self.celery.close()

    async def _catch_up(self) -> Client:
        """Pass new revocations to Celery before a task begins, and return the client."""
        client = await self._connected()
        # If the database is unreachable, the task begins anyway, as it would while a broker is down.
        with suppress(EngineError):
            await self._revocations.catch_up(client)
        return client

    async def _connected(self) -> Client:
        # Steps can begin before `attach` supplies the client. The shield keeps a cancelled step from cancelling the
        # future that all steps share.
        return await asyncio.shield(self._client)

    async def _message_of(self, run_id: str) -> str:
        """Return the encoded Celery message from the input of a run."""
        arguments = await input_of(await self._connected(), run_id)
        return str(arguments["message"])

    async def _on_revocation(self, run: RunSnapshot) -> None:
        self.celery.send("control", await self._message_of(run.id))

    async def _on_cancel(self, run: RunSnapshot) -> None:
        """Start the task that notifies Celery of a cancelled run. All workers use the same key, so it runs once."""
        is_our_task = TASK_ID_LABEL in run.labels and run.queue in self.queues
        # Celery already knows of a cancel that it has caused, and a run with a successor continues in that other run.
        if not is_our_task or run.cancelled_by == BY_CELERY or run.successor:
            return
        client = await self._connected()
        await client.start(self._announce.with_options(key=run.id, queue=run.queue), run.id)

    async def _clean_up(self, client: Client) -> float:
        """Adopt the tasks that no worker knows, and delete removed periodic tasks.

        A run of an unknown task would wait forever. Once the task is defined here, its message reaches Celery, which
        fails it with `NotRegistered`. Returns the seconds until the next call.
        """
        began_at = time.monotonic()
        counts = (await client.statistics()).workflows
        unfinished_workflows = {count.workflow for count in counts if any(map(count.runs.get, _UNFINISHED))}
        for name in unfinished_workflows - await served_workflows(client) - self._tasks.names:
            runs = (await client.runs(workflow=name, status=_UNFINISHED)).items
            if any(TASK_ID_LABEL in run.labels and run.queue in self.queues for run in runs):
                self._tasks.define(name)
        await self._beat.delete_removed(client, [count.workflow for count in counts])
        # Spend about one percent of the time on these queries, but wait between 2 and 60 seconds.
        return min(max(2, 100 * (time.monotonic() - began_at)), 60)


async def _repeat(job: Callable[[], Awaitable[float]]) -> None:
    """Call a job forever. Each call returns the seconds to wait before the next."""
    while True:
        try:
            wait_s = await job()
        except EngineError:  # The worker logs an outage itself.
            wait_s = 1
        except Exception:  # noqa: BLE001 - a custom schedule may raise anything
            _log.exception("a periodic check of the Celery bridge failed; it is repeated in a minute")
            wait_s = 60
        await asyncio.sleep(wait_s)
