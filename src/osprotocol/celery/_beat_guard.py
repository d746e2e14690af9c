"""Runs in ``celery beat``, and keeps it from sending the periodic tasks that workers send.

Workers cannot see beat's ``-S``, so they send `beat_schedule` unless the settings name a scheduler. A message does not
say which entry it is from, and before Celery 5.7 not even that it is from beat. So the scheduler is guarded instead.
"""

from __future__ import annotations

import gc
import logging
import time
from datetime import UTC, datetime
from functools import cache
from math import inf
from typing import Any

from celery import schedules, signals
from celery.beat import PersistentScheduler, Scheduler, Service
from kombu.utils import json

from osprotocol import blocking
from osprotocol.celery._beat import entries_of, rule_of, workflow_name
from osprotocol.celery._settings import has_own_scheduler, uses_bridge
from osprotocol.errors import EngineError

_log = logging.getLogger("celery.beat")
_PAUSED_BY = "celery-beat"
_READ_TABLE_EVERY_S = 1


@cache
def guard_beat() -> None:
    """Guard the scheduler of this process, if it has one or gets one."""
    signals.beat_init.connect(_guard)
    # Without its banner, as with --quiet, beat loads the transport only after that signal. Nothing else leads to it.
    for service in gc.get_referrers(Service, *Service.__subclasses__()):
        if issubclass(type(service), Service) and "scheduler" in vars(service):
            _guard(service)


def _guard(sender: Any, **_: Any) -> None:
    if not uses_bridge(sender.app) or has_own_scheduler(sender.app):
        return
    scheduler = sender.scheduler
    if type(scheduler) in (Scheduler, PersistentScheduler):
        _ForgottenBeat(scheduler)
    elif hasattr(scheduler, "Model") and hasattr(scheduler, "Changes"):
        _DjangoBeat(scheduler)
    else:
        _CustomBeat(scheduler)


class _Guard:
    """Wraps the methods with which one scheduler sends."""

    def __init__(self, scheduler: Any) -> None:
        self._scheduler = scheduler
        self._declared = entries_of(scheduler.app)
        self._apply_entry = scheduler.apply_entry
        self._apply_async = scheduler.apply_async
        # Monitors check in at `apply_entry`. RedBeat bypasses it, and so does a send that has begun by now.
        scheduler.apply_entry = self.apply_entry
        scheduler.apply_async = self.apply_async

    def apply_entry(self, entry: Any, *args: Any, **options: Any) -> None:
        if self._may_send(entry):
            self._apply_entry(entry, *args, **options)

    def apply_async(self, entry: Any, producer: Any = None, advance: bool = True, **options: Any) -> Any:
        if self._may_send(entry):
            return self._apply_async(entry, producer=producer, advance=advance, **options)
        if advance:
            self._scheduler.reserve(entry)
        return None

    def _may_send(self, entry: Any) -> bool:
        return entry.name not in self._declared or not self._is_left_to_workers(entry)

    def _is_left_to_workers(self, entry: Any) -> bool:
        raise NotImplementedError


class _ForgottenBeat(_Guard):
    """Celery's own scheduler, which workers replace."""

    def _is_left_to_workers(self, entry: Any) -> bool:
        has_others = self._scheduler.schedule.keys() - self._declared.keys()
        advice = "" if has_others else "; stop 'celery beat'"
        _log.error("%r is not sent from here, because 'osp worker --celery' sends beat_schedule%s", entry.name, advice)
        return True


class _CustomBeat(_Guard):
    """A scheduler from ``-S``. It takes an entry over from the workers while its own copy differs."""

    def __init__(self, scheduler: Any) -> None:
        super().__init__(scheduler)
        self._is_edited_by_name: dict[str, bool] = {}
        self._resumed_at_by_name: dict[str, datetime] = {}
        if self._declared:
            _log.warning(
                "'osp worker --celery' sends the entries of beat_schedule, and this scheduler the others; "
                "to let it send all, name it in the setting beat_scheduler"
            )

    def _is_left_to_workers(self, entry: Any) -> bool:
        is_edited = self._is_edited(entry)
        try:
            self._hand_over({entry.name: is_edited})
            return not is_edited and self._do_workers_cover(entry)
        except EngineError as error:
            _log.warning("cannot read the workers' schedule of %r: %s", entry.name, error)
            return not is_edited  # workers catch up after an outage

    def _is_edited(self, entry: Any) -> bool:
        return not _is_copy(entry, self._declared[entry.name])

    def _do_workers_cover(self, entry: Any) -> bool:
        """Return False if an entry became due before workers had it, or before they got it back."""
        if rule_of(self._declared[entry.name].schedule) is None:
            name = workflow_name(self._scheduler.app, entry.name)
            return any(blocking(detached=True).runs(workflow=name, limit=1))
        schedule = self._stored_schedules().get(entry.name)
        if schedule is None:
            return False
        due_at = datetime.now(UTC) + entry.schedule.remaining_estimate(_last_run_of(entry))
        if entry.name in self._resumed_at_by_name:
            return bool(self._resumed_at_by_name[entry.name] <= due_at)
        return bool(schedule.info.last_run or schedule.info.created_at <= due_at)

    def _stored_schedules(self) -> dict[str, Any]:
        """Return the workers' schedules by the names of their entries."""
        names = {workflow_name(self._scheduler.app, name): name for name in self._declared}
        return {names[found.name]: found for found in blocking(detached=True).schedules() if found.name in names}

    def _hand_over(self, is_edited_by_name: dict[str, bool]) -> None:
        """Pause the workers' schedules of edited entries, and resume those whose edit is undone."""
        stored = self._stored_schedules()
        for name, is_edited in is_edited_by_name.items():
            if is_edited and not self._is_edited_by_name.get(name):
                self._warn_of_edit(name)
            self._is_edited_by_name[name] = is_edited
            if (schedule := stored.get(name)) is None:
                continue
            if is_edited and schedule.info.paused_at is None:
                schedule.pause(by=_PAUSED_BY)
            elif not is_edited and schedule.info.paused_by == _PAUSED_BY:
                schedule.resume(by=_PAUSED_BY)
                self._resumed_at_by_name[name] = datetime.now(UTC)

    def _warn_of_edit(self, name: str) -> None:
        if rule_of(self._declared[name].schedule) is None:
            advice = "name this scheduler in the setting beat_scheduler"
            _log.error("%r differs from beat_schedule, but workers still send the original; %s", name, advice)
        else:
            _log.warning("%r differs from beat_schedule, so this scheduler takes it over from the workers", name)


class _DjangoBeat(_CustomBeat):
    """django-celery-beat. Its table is watched, because an entry that is disabled or postponed does not become due."""

    def __init__(self, scheduler: Any) -> None:
        super().__init__(scheduler)
        self._read_at = -inf
        self._tick = scheduler.tick
        scheduler.tick = self.tick

    def tick(self, *args: Any, **options: Any) -> Any:
        from django.db import Error

        if self._declared and time.monotonic() - self._read_at > _READ_TABLE_EVERY_S:
            try:
                self._hand_over(self._read_edits())
            except (EngineError, Error) as error:  # beat survives outages
                _log.warning("cannot compare the periodic tasks with beat_schedule: %s", error)
            self._read_at = time.monotonic()
        return self._tick(*args, **options)

    def _read_edits(self) -> dict[str, bool]:
        rows = self._scheduler.Model.objects.filter(name__in=list(self._declared))
        unless_found = dict.fromkeys(self._is_edited_by_name, True)  # a deletion is an edit too
        return unless_found | {row.name: self._is_row_edited(row) for row in rows}

    def _is_edited(self, entry: Any) -> bool:
        return self._is_row_edited(entry.model)  # monitors add headers to the entry itself

    def _is_row_edited(self, row: Any) -> bool:
        is_restricted = not row.enabled or row.one_off or row.start_time or row.expires
        if is_restricted:
            return True
        declared = self._declared[row.name]
        try:
            entry = self._scheduler.Entry(row, app=self._scheduler.app)
        except ValueError:
            return False  # the scheduler ignores such a row, which is what it makes of a crontab with a list
        # `Entry` disables a row with invalid arguments.
        return not (row.enabled and _is_copy(entry, declared) and _has_options(row, declared.options))


def _has_options(row: Any, options: dict[str, Any]) -> bool:
    """Return whether a row of django-celery-beat sends as these options do. It does not copy `expires`."""
    routing = ("queue", "exchange", "routing_key")
    has_route = all((getattr(row, name) or None) == (options.get(name) or None) for name in routing)
    has_headers = _is_same_value(json.loads(row.headers or "{}"), options.get("headers") or {})
    return has_route and has_headers and row.expire_seconds in (None, options.get("expires"))


def _is_copy(entry: Any, declared: Any) -> bool:
    """Return whether two entries make the same call at the same times."""
    calls = [[each.task, list(each.args or ()), each.kwargs] for each in (entry, declared)]
    return _is_same_value(*calls) and _times_of(entry.schedule) == _times_of(declared.schedule)


def _is_same_value(stored: Any, declared: Any) -> bool:
    try:
        return bool(stored == declared or stored == json.loads(json.dumps(declared)))
    except TypeError:
        return False


def _times_of(when: Any) -> object:
    """Return what a schedule has in common with its stored copy, which may be of another class."""
    if isinstance(when, schedules.crontab):
        return when.minute, when.hour, when.day_of_month, when.month_of_year, when.day_of_week, str(when.tz)
    if isinstance(when, schedules.schedule):
        return when.run_every
    if isinstance(when, schedules.solar):
        return when.event, round(float(when.lat), 6), round(float(when.lon), 6)
    return type(when)


def _last_run_of(entry: Any) -> Any:
    """A crontab reads the hour of the last run as it is given, and a database returns it in UTC."""
    return entry.schedule.maybe_make_aware(entry.last_run_at).astimezone(entry.schedule.tz)
