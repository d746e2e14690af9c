"""`Beat`: sends the tasks of `beat_schedule`, once for all workers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from copy import copy
from datetime import timedelta
from typing import Any, TypeVar

from celery import schedules
from celery.beat import Scheduler

import osprotocol
from osprotocol import Client, Task, current_step
from osprotocol.celery._messages import KEY, OWN_QUEUE, name_for
from osprotocol.celery._settings import django_apps, has_own_scheduler
from osprotocol.errors import ScheduleNotFoundError

T = TypeVar("T")
_KEEP = timedelta(hours=1)
_WAIT = "celery-wait"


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


class Beat:
    """Defines a task for each entry. Most have a declared schedule.

    Attributes:
        custom: the other entries, such as solar ones and subclasses, which `ask` must be called for.
    """

    def __init__(self, app: Any) -> None:
        self._prefix = name_for(f"beat.{app.main or 'celery'}.")
        self._scheduler = Scheduler(app, lazy=True)
        if not has_own_scheduler(app):
            self._scheduler.merge_inplace(app.conf.beat_schedule)
            self._scheduler.install_default_entries(self._scheduler.schedule)
        self.custom: list[tuple[Any, Task[..., None, Any]]] = []
        for entry in self._scheduler.schedule.values():
            self._define(entry)

    def _define(self, entry: Any) -> None:
        async def send(is_due: bool = True) -> None:  # async, so that it needs no room in the pool
            """Send a periodic task of Celery."""
            if is_due:
                keyed = copy(entry)
                keyed.options = entry.options | {KEY: current_step().idempotency_key}
                await _in_thread(lambda: self._scheduler.apply_async(keyed, advance=False))

        name, rule = name_for(f"{self._prefix}{entry.name}"), rule_of(entry.schedule)
        zone, keep = entry.schedule.tz if isinstance(rule, str) else None, None if rule is None else _KEEP
        defined = osprotocol.task(name=name, title=name, queue=OWN_QUEUE, schedule=rule, zone=zone, keep=keep)(send)
        if rule is None:
            self.custom.append((entry, defined))

    async def ask(self, client: Client, entry: Any, send: Task[..., None, Any]) -> float:
        """Start a run if a custom entry is due, and return when to ask again. Its last run says when it last was."""
        runs = (await client.runs(workflow=send.name, limit=1)).items
        if not runs:
            await client.start(send.with_options(key="first"), False)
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
            await client.start(send.with_options(key=f"after {runs[0].id}", labels={_WAIT: f"{wait_s:g}"}))
            await client.prune(older_than=_KEEP, workflow=send.name)
        return wait_s

    async def delete_removed(self, client: Client) -> None:
        """Delete the schedules of entries that no running worker has."""
        stored = [one for one in await client.schedules() if one.name.startswith(self._prefix) and one.info.is_declared]
        known = await served_workflows(client) if stored else ()  # second: a new worker is known before its schedules
        for schedule in stored:
            if known and schedule.name not in known:
                await client.cancel_many(workflow=schedule.name, status="pending", reason="removed from beat_schedule")
                with suppress(ScheduleNotFoundError):
                    await schedule.delete()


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
