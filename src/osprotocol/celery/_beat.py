"""Sends Celery's periodic tasks from the workers, in place of ``celery beat``.

An *entry* is one item of Celery's setting `beat_schedule`, and its *timing* is Celery's object `entry.schedule`. For
each entry, `Beat` defines a *sender*: a task of this library, and so a workflow, that sends the entry's message once
however many workers run. If the timing can be written as a *rule* (a cron expression or an interval), the sender gets a
*schedule* of this library, and the engine starts it.

Any other entry is *custom*. In every worker, `_bridge.py` calls `Beat.poll_custom_entry` in a loop. The workers
coordinate only through the sender's runs, which form a chain:

1. The first run has the idempotency key `_FIRST_RUN_KEY`. It sends nothing, and only records a starting time.
2. The creation time of the newest run is when the entry was last due. Each worker asks the timing if it is due again.
3. If so, the worker starts a run with the idempotency key ``after NEWEST_ID``. All workers derive the same key, so only
   one run starts. It has the labels `_WAIT_LABEL` and `_LAST_DUE_LABEL`.
"""

import asyncio
import logging
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from copy import copy
from datetime import timedelta
from inspect import signature
from typing import Any

from celery import schedules, signals
from celery.beat import ScheduleEntry, Scheduler, Service

import osprotocol
from osprotocol import Client, Task, current_step
from osprotocol.celery._messages import BRIDGE_QUEUE, KEY_PROPERTY, name_for, title_for
from osprotocol.celery._settings import django_apps, has_custom_scheduler
from osprotocol.errors import ScheduleNotFoundError

_log = logging.getLogger("osprotocol")
_RUN_RETENTION = timedelta(hours=1)
"""How long the runs of senders are kept."""
_WAIT_LABEL = "celery-wait"
"""The label of a custom entry's run that holds the seconds to wait before the entry's schedule is checked again."""
_LAST_DUE_LABEL = "celery-last-at"
"""The label of a custom entry's run that holds the time of the previous run.

It keeps the idempotency keys of the entry's messages unique. A run's ID derives from its idempotency key, so if an
entry is removed and added again, its new chain of runs repeats the IDs of the deleted one.
"""
_FIRST_RUN_KEY = "first"
"""The idempotency key of a custom entry's first run, which sends nothing and only records a starting time."""


def rule_of(schedule: Any) -> str | timedelta | None:
    """Return the cron expression or interval that is equivalent to a Celery schedule, or None if there is none.

    For example, ``crontab(minute=0, hour=2)`` becomes ``"0 2 * * *"``. Solar schedules and subclasses have no rule.
    """
    # `nowfun` gives a schedule a clock of its own, which a rule cannot follow.
    if getattr(schedule, "nowfun", None) is not None:
        return None
    if type(schedule) is schedules.schedule:
        has_fraction_of_second = schedule.seconds % 1
        if schedule.relative or has_fraction_of_second:
            return None
        return schedule.run_every or None  # An interval of zero has no rule either.
    # With this deadline, Celery skips an occurrence that is too late, which a rule cannot express.
    if type(schedule) is schedules.crontab and schedule.app.conf.beat_cron_starting_deadline is None:
        return _cron_expression(schedule)
    return None


def _cron_expression(crontab: Any) -> str | None:
    """Return the cron expression for Celery's `crontab`, or None if cron would mean other times."""
    minute = _cron_field(sorted(crontab.minute), size=60)
    hour = _cron_field(sorted(crontab.hour), size=24)
    day = _cron_field(sorted(crontab.day_of_month), size=31)
    month = _cron_field(sorted(crontab.month_of_year), size=12)
    weekday = _cron_field(sorted(crontab.day_of_week), size=7)
    # If both the day of the month and the weekday are restricted, Celery needs both to match, but cron only one.
    if day != "*" and weekday != "*":
        return None
    # The zone must have an IANA name, which a `ZoneInfo` has in `key`.
    if not hasattr(crontab.tz, "key"):
        return None
    return f"{minute} {hour} {day} {month} {weekday}"


def _cron_field(values: list[int], size: int) -> str:
    """Return the cron field for the sorted `values`, such as ``*/15`` or ``1,5``.

    `size` is the number of possible values of the field.
    """
    if len(values) > 2:
        # This is the distance between the values, if they begin at 0 and are evenly spaced. Days and months begin at 1,
        # so they never get a stride.
        stride = values[1]
        if stride > 1 and values == list(range(0, size, stride)):
            return f"*/{stride}"
    return "*" if len(values) == size else ",".join(map(str, values))


def workflow_name(app: Any, entry_name: str) -> str:
    """Return the name of an entry's sender, ``beat.APP.ENTRY``. The sender's schedule has the same name."""
    # `name_for` appends a checksum to an invalid name. Apply it to the prefix first, so that all senders of an
    # application begin alike; `Beat.delete_removed` finds them by that.
    prefix = name_for(f"beat.{app.main or 'celery'}.")
    return name_for(f"{prefix}{entry_name}")


def entries_of(app: Any) -> dict[str, Any]:
    """Return the entries that workers send, as Celery's `ScheduleEntry` objects by name.

    The result includes Celery's built-in entries, such as the cleanup of the result backend. It is empty if the
    settings name a custom scheduler, since ``celery beat`` then sends everything.
    """
    if has_custom_scheduler(app):
        return {}
    scheduler = Scheduler(app, lazy=True)
    scheduler.merge_inplace(
        {name: entry for name, entry in app.conf.beat_schedule.items() if not _needs_django_celery_beat(entry)}
    )
    scheduler.install_default_entries(app.conf.beat_schedule)
    return dict(scheduler.schedule)


def _has_django_celery_beat() -> bool:
    """Return whether django-celery-beat, which keeps periodic tasks in a database table, is an installed app."""
    apps = django_apps()
    return apps is not None and bool(apps.is_installed("django_celery_beat"))


def _needs_django_celery_beat(entry: Any) -> bool:
    """Return whether an entry has fields that only django-celery-beat understands, such as `one_off`."""
    return _has_django_celery_beat() and bool(dict(entry).keys() - signature(ScheduleEntry).parameters.keys())


def _handlers_of(signal: Any) -> list[Any]:
    """Return the handlers that are connected to a Celery signal, except those of this package."""
    handlers = signal._live_receivers(None)
    return [handler for handler in handlers if not str(handler.__module__).startswith(f"{__package__}.")]


def _is_worker_start_handler(handler: Any) -> bool:
    """Return whether a handler is also connected to a signal that Celery sends when a worker starts.

    Such a handler of `beat_init` is safe to call in every worker. Other handlers may rely on there being a single beat
    process.
    """
    worker_start_signals = signals.celeryd_init, signals.worker_init, signals.worker_process_init
    return any(handler in _handlers_of(signal) for signal in worker_start_signals)


def _warn_of_what_needs_beat(app: Any) -> None:
    """Log a warning for each part of the application that works only with ``celery beat``."""
    if _has_django_celery_beat():
        _log.warning(
            "workers do not read the table of django-celery-beat: if you use it, keep 'celery beat -S django' running"
        )
    for name, entry in app.conf.beat_schedule.items():
        if _needs_django_celery_beat(entry):
            _log.warning("workers do not send %r of beat_schedule: only django-celery-beat can read its fields", name)
    for handler in _handlers_of(signals.beat_init):
        if not _is_worker_start_handler(handler):
            _log.warning(
                "workers do not call %s, a handler of the signal beat_init; "
                "if every worker may call it, as to set up Sentry, connect it to celeryd_init too",
                getattr(handler, "__qualname__", handler),
            )


class _EntrySender(Scheduler):
    """A scheduler that sends a single entry through Celery's `apply_entry`, which Sentry's cron monitor wraps."""

    _error: Exception | None = None

    def send(self, entry: Any, key: str) -> None:
        """Send the entry's message with the idempotency key `key`, and raise the error if that fails."""
        headers = dict(entry.options.get("headers") or {})  # Copy the headers, because monitors write into them.
        if _has_django_celery_beat():
            # django-celery-beat sets this header too, and django-celery-results reads it.
            headers["periodic_task_name"] = entry.name
        keyed_entry = copy(entry)
        keyed_entry.options = entry.options | {KEY_PROPERTY: key, "headers": headers}
        self.apply_entry(keyed_entry, producer=None)
        if self._error is not None:
            raise self._error

    def apply_async(self, *args: Any, **options: Any) -> Any:
        try:
            return super().apply_async(*args, **options)
        except Exception as error:
            self._error = error  # `apply_entry` only logs the error, so keep it for `send` to raise.
            raise


class Beat:
    """Defines a sender for each entry of a Celery application.

    Attributes:
        custom_entries: the entries that have no rule, each with its sender. The caller must poll them with
            `poll_custom_entry`.
    """

    def __init__(self, app: Any) -> None:
        self._app = app
        self._prefix = workflow_name(app, "")
        self._scheduler = Scheduler(app, schedule=entries_of(app), lazy=True)
        self._uncalled_handlers = list(filter(_is_worker_start_handler, _handlers_of(signals.beat_init)))
        """The handlers of `beat_init` that this worker has yet to call before its first send."""
        self._init_lock = threading.Lock()
        if not has_custom_scheduler(app):
            _warn_of_what_needs_beat(app)
        self.custom_entries: list[tuple[Any, Task[..., None, Any]]] = []
        for entry in self._scheduler.schedule.values():
            self._define(entry)

    def _define(self, entry: Any) -> None:
        """Define an entry's sender, with a schedule if the entry has a rule."""

        async def send(is_due: bool = True) -> None:  # An async step does not wait for a free slot in Celery's pool.
            """Send a periodic task of Celery."""
            if is_due:
                step = current_step()
                message_key = step.idempotency_key + step.labels.get(_LAST_DUE_LABEL, "")
                await _in_thread(lambda: self._send(entry, message_key))

        name = workflow_name(self._app, entry.name)
        title = title_for(str(entry.name))
        rule = rule_of(entry.schedule)
        zone = entry.schedule.tz if isinstance(rule, str) else None
        # The last run of a custom entry records when it was last due, so it must not expire. `poll_custom_entry` prunes
        # those runs.
        keep = None if rule is None else _RUN_RETENTION
        sender = osprotocol.task(name=name, title=title, queue=BRIDGE_QUEUE, schedule=rule, zone=zone, keep=keep)(send)
        if rule is None:
            self.custom_entries.append((entry, sender))

    def _send(self, entry: Any, key: str) -> None:
        # The handlers set up tools such as Sentry, which this process needs too. They also run in Celery's worker,
        # another process, when that starts. Wait until the first send, so that Celery's worker is the first to take a
        # resource such as a port.
        with self._init_lock:
            while self._uncalled_handlers:
                self._call_handler(self._uncalled_handlers.pop(0))
        _EntrySender(self._app, lazy=True).send(entry, key)

    def _call_handler(self, handler: Any) -> None:
        """Call a handler of `beat_init` with the arguments that ``celery beat`` would pass."""
        service = Service(self._app)
        service.scheduler = self._scheduler
        try:
            handler(signal=signals.beat_init, sender=service)
        except Exception:  # noqa: BLE001 - Celery also continues after a handler's error
            _log.exception("the handler %r of beat_init failed", handler)

    async def poll_custom_entry(self, client: Client, entry: Any, send: Task[..., None, Any]) -> float:
        """Start the sender `send` if a custom entry is due, and return the seconds until the next check.

        The module's docstring describes the chain of runs that this extends.
        """
        runs = (await client.runs(workflow=send.name, limit=1)).items
        if not runs:
            # The argument is `is_due`: the first run sends nothing.
            await client.start(send.with_options(key=_FIRST_RUN_KEY), False)
            return 0
        newest = runs[0]
        if newest.ended_at is None:
            # Check again soon, and sooner if the run is already executing.
            return 0.1 if newest.started_at else 1
        last_due_at = newest.created_at.astimezone(entry.app.timezone)

        # As in Celery, `is_due` is not called again before the delay that it last returned has passed. Some schedules
        # rely on that.
        delay_s = float(newest.labels.get(_WAIT_LABEL, 0))
        elapsed_s: float = (entry.app.now() - newest.created_at).total_seconds()
        if delay_s > elapsed_s:
            return delay_s - elapsed_s

        is_due, next_check_s = await _in_thread(lambda: entry.schedule.is_due(last_due_at))
        max_wait_s = self._scheduler.max_interval
        wait_s = float(min(next_check_s or max_wait_s, max_wait_s))
        if is_due:  # All workers derive the same key from the newest run, so only one new run starts.
            labels = {_WAIT_LABEL: f"{wait_s:g}", _LAST_DUE_LABEL: f"{last_due_at.timestamp():.3f}"}
            await client.start(send.with_options(key=f"after {newest.id}", labels=labels))
            # Prune only after the start, so that the newest run always remains.
            await client.prune(older_than=_RUN_RETENTION, workflow=send.name)
        return wait_s

    async def delete_removed(self, client: Client, workflows_with_runs: Iterable[str]) -> None:
        """Clean up after the entries that no running worker has any more.

        Their schedules are deleted and their pending runs are cancelled. `workflows_with_runs` names all workflows that
        have runs, which is how custom entries are found, since they have no schedule.
        """
        declared = [schedule for schedule in await client.schedules() if schedule.info.is_declared]
        entry_schedules = [schedule for schedule in declared if schedule.name.startswith(self._prefix)]
        senders_with_runs = {name for name in workflows_with_runs if name.startswith(self._prefix)}
        # Read the workers after the schedules. A new worker registers before it stores its schedules, so in this order
        # its entries cannot be mistaken for removed ones.
        served = await served_workflows(client) if entry_schedules or senders_with_runs else set()
        # Either there is nothing to clean up, or no running worker shows which entries still exist.
        if not served:
            return
        for name in senders_with_runs - served:
            # This skips the senders of entries with a rule, which the next loop handles.
            await _delete_custom_runs(client, name)
        for schedule in entry_schedules:
            if schedule.name not in served:
                await client.cancel_many(workflow=schedule.name, status="pending", reason="removed from beat_schedule")
                with suppress(ScheduleNotFoundError):
                    await schedule.delete()


async def _delete_custom_runs(client: Client, name: str) -> None:
    """Delete the runs of the sender `name` if it belongs to a custom entry.

    Otherwise an entry that is added again would count from its old run, and repeat what ``celery beat`` has sent
    meanwhile.
    """
    runs = (await client.runs(workflow=name, limit=1)).items
    is_custom = any(_WAIT_LABEL in run.labels or run.idempotency_key == _FIRST_RUN_KEY for run in runs)
    if is_custom:
        await client.cancel_many(workflow=name, status="pending", reason="removed from beat_schedule")
        await client.prune(older_than=0, workflow=name)


async def served_workflows(client: Client) -> set[str]:
    """Return the names of the workflows that at least one running worker can execute."""
    return {name for worker in await client.workers() if worker.status == "alive" for name in worker.workflows}


async def _in_thread[T](function: Callable[[], T]) -> T:
    """Call application code in a thread, because it may use Django's ORM, and close that thread's connections."""

    def call() -> T:
        try:
            return function()
        finally:
            close_connections()

    return await asyncio.to_thread(call)


def close_connections() -> None:
    """Close the calling thread's Django database connections, if Django is set up."""
    if django_apps() is not None:
        from django.db import connections

        connections.close_all()
