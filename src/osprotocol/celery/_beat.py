"""`Beat`: sends the tasks of `beat_schedule`, once for all workers."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from copy import copy
from datetime import timedelta
from inspect import signature
from typing import Any, TypeVar

from celery import schedules, signals
from celery.beat import ScheduleEntry, Scheduler, Service

import osprotocol
from osprotocol import Client, Task, current_step
from osprotocol.celery._messages import KEY, OWN_QUEUE, name_for, title_for
from osprotocol.celery._settings import django_apps, has_own_scheduler
from osprotocol.errors import ScheduleNotFoundError

T = TypeVar("T")
_log = logging.getLogger("osprotocol")
_KEEP = timedelta(hours=1)
_WAIT = "celery-wait"
_LAST_AT = "celery-last-at"
"""Keeps the keys of a custom entry's messages unique: if it is removed and comes back, its runs have the same IDs."""
_FIRST = "first"
"""The key of the run that sends nothing, and from which a custom entry counts."""


def rule_of(when: Any) -> str | timedelta | None:
    """Return the rule that means the same as a schedule of Celery, if there is one."""
    if getattr(when, "nowfun", None) is not None:
        return None
    if type(when) is schedules.schedule:
        return None if when.relative or when.seconds % 1 else when.run_every or None
    if type(when) is not schedules.crontab or when.app.conf.beat_cron_starting_deadline is not None:
        return None
    fields = when.minute, when.hour, when.day_of_month, when.month_of_year, when.day_of_week
    texts = [_field(sorted(one), size) for one, size in zip(fields, (60, 24, 31, 12, 7), strict=True)]
    # With a day and a weekday, Celery needs both to match, and cron either.
    return " ".join(texts) if "*" in (texts[2], texts[4]) and hasattr(when.tz, "key") else None


def _field(values: list[int], size: int) -> str:
    if len(values) > 2 and values == list(range(0, size, values[1])) and values[1] > 1:
        return f"*/{values[1]}"
    return "*" if len(values) == size else ",".join(map(str, values))


def workflow_name(app: Any, entry_name: str) -> str:
    """Return the name of the task that sends an entry, which is also that of its schedule."""
    prefix = name_for(f"beat.{app.main or 'celery'}.")
    return name_for(f"{prefix}{entry_name}")


def entries_of(app: Any) -> dict[str, Any]:
    """Return the entries that workers send, by name."""
    if has_own_scheduler(app):
        return {}
    scheduler = Scheduler(app, lazy=True)
    scheduler.merge_inplace({name: entry for name, entry in app.conf.beat_schedule.items() if not _needs_table(entry)})
    scheduler.install_default_entries(app.conf.beat_schedule)
    return dict(scheduler.schedule)


def _has_table() -> bool:
    apps = django_apps()
    return apps is not None and bool(apps.is_installed("django_celery_beat"))


def _needs_table(entry: Any) -> bool:
    """Return whether an entry has fields of django-celery-beat, such as `one_off`."""
    return _has_table() and bool(dict(entry).keys() - signature(ScheduleEntry).parameters.keys())


def _handlers_of(signal: Any) -> list[Any]:
    """Return the application's handlers of a signal."""
    handlers = signal._live_receivers(None)
    return [handler for handler in handlers if not str(handler.__module__).startswith(f"{__package__}.")]


def _prepares_workers(handler: Any) -> bool:
    """Return whether every worker calls a handler. Other handlers of `beat_init` may rely on there being one beat."""
    starts = signals.celeryd_init, signals.worker_init, signals.worker_process_init
    return any(handler in _handlers_of(signal) for signal in starts)


def _warn_of_what_needs_beat(app: Any) -> None:
    if _has_table():
        _log.warning(
            "workers do not read the table of django-celery-beat: if you use it, keep 'celery beat -S django' running"
        )
    for name, entry in app.conf.beat_schedule.items():
        if _needs_table(entry):
            _log.warning("workers do not send %r of beat_schedule: only django-celery-beat can read its fields", name)
    for handler in _handlers_of(signals.beat_init):
        if not _prepares_workers(handler):
            _log.warning(
                "workers do not call %s, a handler of the signal beat_init; "
                "if every worker may call it, as to set up Sentry, connect it to celeryd_init too",
                getattr(handler, "__qualname__", handler),
            )


class _Sender(Scheduler):
    """Sends one entry through `apply_entry`, which monitors such as Sentry's wrap."""

    _error: Exception | None = None

    def send(self, entry: Any, key: str) -> None:
        headers = dict(entry.options.get("headers") or {})  # monitors write into them
        if _has_table():
            headers["periodic_task_name"] = entry.name  # as django-celery-beat does, for django-celery-results
        keyed = copy(entry)
        keyed.options = entry.options | {KEY: key, "headers": headers}
        self.apply_entry(keyed, producer=None)
        if self._error is not None:
            raise self._error

    def apply_async(self, *args: Any, **options: Any) -> Any:
        try:
            return super().apply_async(*args, **options)
        except Exception as error:
            self._error = error  # `apply_entry` only logs it
            raise


class Beat:
    """Defines a task for each entry. Most have a declared schedule.

    Attributes:
        custom: the other entries, such as solar ones and subclasses, which `ask` must be called for.
    """

    def __init__(self, app: Any) -> None:
        self._app = app
        self._prefix = workflow_name(app, "")
        self._scheduler = Scheduler(app, schedule=entries_of(app), lazy=True)
        self._uncalled_handlers = list(filter(_prepares_workers, _handlers_of(signals.beat_init)))
        self._init_lock = threading.Lock()
        if not has_own_scheduler(app):
            _warn_of_what_needs_beat(app)
        self.custom: list[tuple[Any, Task[..., None, Any]]] = []
        for entry in self._scheduler.schedule.values():
            self._define(entry)

    def _define(self, entry: Any) -> None:
        async def send(is_due: bool = True) -> None:  # async, so that it needs no room in the pool
            """Send a periodic task of Celery."""
            if is_due:
                step = current_step()
                key = step.idempotency_key + step.labels.get(_LAST_AT, "")
                await _in_thread(lambda: self._send(entry, key))

        name = workflow_name(self._app, entry.name)
        title = title_for(str(entry.name))
        rule = rule_of(entry.schedule)
        zone = entry.schedule.tz if isinstance(rule, str) else None
        keep = None if rule is None else _KEEP
        defined = osprotocol.task(name=name, title=title, queue=OWN_QUEUE, schedule=rule, zone=zone, keep=keep)(send)
        if rule is None:
            self.custom.append((entry, defined))

    def _send(self, entry: Any, key: str) -> None:
        # Not at the start, so that Celery's worker is the first to take what a handler needs, such as a port.
        with self._init_lock:
            while self._uncalled_handlers:
                self._call_handler(self._uncalled_handlers.pop(0))
        _Sender(self._app, lazy=True).send(entry, key)

    def _call_handler(self, handler: Any) -> None:
        service = Service(self._app)
        service.scheduler = self._scheduler
        try:
            handler(signal=signals.beat_init, sender=service)
        except Exception:  # noqa: BLE001 - Celery also continues after a handler's error
            _log.exception("the handler %r of beat_init failed", handler)

    async def ask(self, client: Client, entry: Any, send: Task[..., None, Any]) -> float:
        """Start a run if a custom entry is due, and return when to ask again. Its last run says when it last was."""
        runs = (await client.runs(workflow=send.name, limit=1)).items
        if not runs:
            await client.start(send.with_options(key=_FIRST), False)
            return 0
        if runs[0].ended_at is None:
            return 0.1 if runs[0].started_at else 1
        last_at = runs[0].created_at.astimezone(entry.app.timezone)
        # As in Celery, a schedule is not asked again before the time that it has named. Some rely on that.
        if (wait_s := float(runs[0].labels.get(_WAIT, 0)) - (entry.app.now() - runs[0].created_at).total_seconds()) > 0:
            return wait_s
        is_due, named_s = await _in_thread(lambda: entry.schedule.is_due(last_at))
        wait_s = float(min(named_s or self._scheduler.max_interval, self._scheduler.max_interval))
        if is_due:  # other workers choose the same key
            labels = {_WAIT: f"{wait_s:g}", _LAST_AT: f"{last_at.timestamp():.3f}"}
            await client.start(send.with_options(key=f"after {runs[0].id}", labels=labels))
            await client.prune(older_than=_KEEP, workflow=send.name)
        return wait_s

    async def delete_removed(self, client: Client, with_runs: Iterable[str]) -> None:
        """Forget the entries that no running worker has. `with_runs` names the workflows that have runs."""
        declared = [schedule for schedule in await client.schedules() if schedule.info.is_declared]
        stored = [schedule for schedule in declared if schedule.name.startswith(self._prefix)]
        sent = {name for name in with_runs if name.startswith(self._prefix)}
        # Second: a new worker is known before its schedules.
        known = await served_workflows(client) if stored or sent else set()
        if not known:
            return
        for name in sent - known:
            await _forget_last_run(client, name)
        for schedule in stored:
            if schedule.name not in known:
                await client.cancel_many(workflow=schedule.name, status="pending", reason="removed from beat_schedule")
                with suppress(ScheduleNotFoundError):
                    await schedule.delete()


async def _forget_last_run(client: Client, name: str) -> None:
    """Delete the runs of a custom entry. If it came back, it would repeat what ``celery beat`` has sent meanwhile."""
    runs = (await client.runs(workflow=name, limit=1)).items
    is_custom = any(_WAIT in run.labels or run.idempotency_key == _FIRST for run in runs)
    if is_custom:
        await client.cancel_many(workflow=name, status="pending", reason="removed from beat_schedule")
        await client.prune(older_than=0, workflow=name)


async def served_workflows(client: Client) -> set[str]:
    """Return the names that the running workers have."""
    return {name for one in await client.workers() if one.status == "alive" for name in one.workflows}


async def _in_thread(function: Callable[[], T]) -> T:
    """Call the application's code, which may use Django's ORM."""

    def call() -> T:
        try:
            return function()
        finally:
            close_connections()

    return await asyncio.to_thread(call)


def close_connections() -> None:
    """Close Django's connections of this thread."""
    if django_apps() is not None:
        from django.db import connections

        connections.close_all()
