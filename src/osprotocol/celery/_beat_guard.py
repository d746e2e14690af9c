"""Keeps a ``celery beat`` process from sending the periodic tasks that workers already send.

Workers send the entries of `beat_schedule` (see `_beat.py`) unless the settings name a scheduler, and they cannot see a
scheduler that is given only with beat's option ``-S``. Duplicates cannot be filtered later, because a message does not
say which entry it is from, and before Celery 5.7 not even that it is from beat. So this module wraps the methods with
which beat's scheduler sends.

A *declared* entry is one that workers send; beat sends all others as usual. A custom scheduler keeps its own copy of a
declared entry, which is *edited* if it differs from the original, as after a change in Django's admin. Beat then takes
the entry over, by pausing the workers' schedule.

`entry.schedule` is Celery's timing. The *workers' schedule* is a `Schedule` of this library in the database. It exists
only for an entry with a *rule*, that is, if `rule_of` can write the timing as a cron expression or an interval.
"""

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
from osprotocol.celery._settings import has_custom_scheduler, uses_bridge
from osprotocol.errors import EngineError

_log = logging.getLogger("celery.beat")
_PAUSED_BY = "celery-beat"
"""The actor that is recorded when beat pauses a schedule. Beat resumes only the schedules that have this actor."""
_READ_TABLE_EVERY_S = 1


@cache
def guard_beat() -> None:
    """Guard the beat scheduler of this process, whether it exists already or is created later.

    `Transport` calls this whenever it is created. Only the first call has an effect.
    """
    signals.beat_init.connect(_install_guard)
    # When beat prints no banner, as with --quiet, it loads the transport only after it has sent `beat_init`. The
    # garbage collector is then the only way to find the running `Service`: every instance refers to its class.
    for service in gc.get_referrers(Service, *Service.__subclasses__()):
        # `isinstance` would evaluate lazy proxies. A service has `scheduler` in its dict once that has been created.
        if issubclass(type(service), Service) and "scheduler" in vars(service):
            _install_guard(service)


def _install_guard(sender: Any, **_: Any) -> None:
    """Wrap the scheduler of `sender`, which is beat's `Service`, in the guard for its kind. Receives `beat_init`."""
    # In both cases, workers send no entries, so beat may send them all.
    if not uses_bridge(sender.app) or has_custom_scheduler(sender.app):
        return
    scheduler = sender.scheduler
    if type(scheduler) in (Scheduler, PersistentScheduler):
        _DefaultSchedulerGuard(scheduler)
    # These attributes identify the scheduler of django-celery-beat without importing that package.
    elif hasattr(scheduler, "Model") and hasattr(scheduler, "Changes"):
        _DjangoSchedulerGuard(scheduler)
    else:
        _CustomSchedulerGuard(scheduler)


class _SchedulerGuard:
    """Replaces a scheduler's two send methods with versions that skip the entries which workers send.

    Creating a guard installs it. Celery calls `apply_entry` for each due entry, and that method calls `apply_async` to
    send the message.
    """

    def __init__(self, scheduler: Any) -> None:
        self._scheduler = scheduler
        self._declared = entries_of(scheduler.app)
        self._apply_entry = scheduler.apply_entry
        self._apply_async = scheduler.apply_async
        # Wrap both methods. Cron monitors check in at `apply_entry`, so a skipped entry must not get that far. But
        # RedBeat bypasses `apply_entry`, and a send that is under way when the guard is installed has already passed
        # it.
        scheduler.apply_entry = self.apply_entry
        scheduler.apply_async = self.apply_async

    def apply_entry(self, entry: Any, *args: Any, **options: Any) -> None:
        if self._may_send(entry):
            self._apply_entry(entry, *args, **options)

    def apply_async(self, entry: Any, producer: Any = None, advance: bool = True, **options: Any) -> Any:
        if self._may_send(entry):
            return self._apply_async(entry, producer=producer, advance=advance, **options)
        if advance:
            # Move the entry on to its next due time, as the real `apply_async` would.
            self._scheduler.reserve(entry)
        return None

    def _may_send(self, entry: Any) -> bool:
        return entry.name not in self._declared or not self._is_left_to_workers(entry)

    def _is_left_to_workers(self, entry: Any) -> bool:
        """Return whether the workers send this due occurrence of a declared entry, so that beat must skip it.

        A subclass may also log here, and pause or resume the workers' schedule.
        """
        raise NotImplementedError


class _DefaultSchedulerGuard(_SchedulerGuard):
    """Guards Celery's default scheduler, which workers replace. It skips every declared entry and logs an error."""

    def _is_left_to_workers(self, entry: Any) -> bool:
        has_others = self._scheduler.schedule.keys() - self._declared.keys()
        advice = "" if has_others else "; stop 'celery beat'"
        _log.error("%r is not sent from here, because 'osp worker --celery' sends beat_schedule%s", entry.name, advice)
        return True


class _CustomSchedulerGuard(_SchedulerGuard):
    """Guards a scheduler given with ``-S``, which takes an entry over from the workers while its own copy is edited."""

    def __init__(self, scheduler: Any) -> None:
        super().__init__(scheduler)
        self._is_edited_by_name: dict[str, bool] = {}
        """Whether each entry was edited when it was last compared."""
        self._resumed_at_by_name: dict[str, datetime] = {}
        """When this process handed each entry back to the workers."""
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
            return not is_edited  # Workers catch up on unedited entries after the outage.

    def _is_edited(self, entry: Any) -> bool:
        return not _is_copy(entry, self._declared[entry.name])

    def _do_workers_cover(self, entry: Any) -> bool:
        """Return whether the workers send the occurrence of an entry that is due now.

        They do not if it became due before their schedule was created, or before beat resumed that schedule.
        """
        if rule_of(self._declared[entry.name].schedule) is None:
            # An entry without a rule has no stored schedule. Workers have taken it on once its task has a run.
            name = workflow_name(self._scheduler.app, entry.name)
            # This client needs no event loop, and is independent of any Django transaction.
            return any(blocking(detached=True).runs(workflow=name, limit=1))
        schedule = self._stored_schedules().get(entry.name)
        if schedule is None:
            return False
        # The remaining time is negative for an overdue entry, so this is when the entry became due.
        due_at = datetime.now(UTC) + entry.schedule.remaining_estimate(_last_run_of(entry))
        if entry.name in self._resumed_at_by_name:
            return bool(self._resumed_at_by_name[entry.name] <= due_at)
        # A schedule that has started a run is already in operation.
        return bool(schedule.info.last_run or schedule.info.created_at <= due_at)

    def _stored_schedules(self) -> dict[str, Any]:
        """Return the workers' schedules by the names of their entries."""
        entry_name_by_schedule = {workflow_name(self._scheduler.app, name): name for name in self._declared}
        return {
            entry_name_by_schedule[schedule.name]: schedule
            for schedule in blocking(detached=True).schedules()
            if schedule.name in entry_name_by_schedule
        }

    def _hand_over(self, is_edited_by_name: dict[str, bool]) -> None:
        """Pause the workers' schedules of edited entries, and resume the schedules of entries whose edit is undone.

        A schedule that a person has paused stays paused.
        """
        schedule_by_name = self._stored_schedules()
        for name, is_edited in is_edited_by_name.items():
            if is_edited and not self._is_edited_by_name.get(name):
                self._warn_of_edit(name)
            self._is_edited_by_name[name] = is_edited
            if (schedule := schedule_by_name.get(name)) is None:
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


class _DjangoSchedulerGuard(_CustomSchedulerGuard):
    """Guards the scheduler of django-celery-beat, and polls its table for edits.

    Comparing only the due entries would not be enough, because a disabled or postponed entry does not become due.
    """

    def __init__(self, scheduler: Any) -> None:
        super().__init__(scheduler)
        self._read_at = -inf
        self._tick = scheduler.tick
        scheduler.tick = self.tick

    def tick(self, *args: Any, **options: Any) -> Any:
        """Hand over the edited entries, and then call the scheduler's own `tick`, which is one turn of beat's loop."""
        from django.db import Error

        if self._declared and time.monotonic() - self._read_at > _READ_TABLE_EVERY_S:
            try:
                self._hand_over(self._read_edits())
            except (EngineError, Error) as error:  # beat survives outages
                _log.warning("cannot compare the periodic tasks with beat_schedule: %s", error)
            self._read_at = time.monotonic()
        return self._tick(*args, **options)

    def _read_edits(self) -> dict[str, bool]:
        """Return whether each declared entry is edited in the table, by name."""
        rows = self._scheduler.Model.objects.filter(name__in=list(self._declared))
        # An entry that was seen before and has no row any more was deleted, which counts as an edit.
        edited_if_missing = dict.fromkeys(self._is_edited_by_name, True)
        return edited_if_missing | {row.name: self._is_row_edited(row) for row in rows}

    def _is_edited(self, entry: Any) -> bool:
        return self._is_row_edited(entry.model)  # Compare the row, because monitors add headers to the entry.

    def _is_row_edited(self, row: Any) -> bool:
        is_restricted = not row.enabled or row.one_off or row.start_time or row.expires
        if is_restricted:
            return True
        declared = self._declared[row.name]
        try:
            entry = self._scheduler.Entry(row, app=self._scheduler.app)
        except ValueError:
            # The scheduler ignores a row that it cannot read. It writes such a row itself for a crontab with a list, so
            # this is not an edit.
            return False
        # Check `enabled` again, because `Entry` disables a row that has invalid arguments.
        return not (row.enabled and _is_copy(entry, declared) and _has_options(row, declared.options))


def _has_options(row: Any, options: dict[str, Any]) -> bool:
    """Return whether a row of django-celery-beat has the same routing, headers and expiry as an entry's options.

    A row without an expiry always matches, because django-celery-beat does not copy `expires` into the row.
    """
    routing = ("queue", "exchange", "routing_key")
    has_route = all((getattr(row, name) or None) == (options.get(name) or None) for name in routing)
    has_headers = _is_same_value(json.loads(row.headers or "{}"), options.get("headers") or {})
    return has_route and has_headers and row.expire_seconds in (None, options.get("expires"))


def _is_copy(entry: Any, declared: Any) -> bool:
    """Return whether two entries make the same call at the same times."""
    calls = [[compared.task, list(compared.args or ()), compared.kwargs] for compared in (entry, declared)]
    return _is_same_value(*calls) and _timing_of(entry.schedule) == _timing_of(declared.schedule)


def _is_same_value(stored: Any, declared: Any) -> bool:
    """Return whether a stored value equals the declared value, either as it is or after a round trip through JSON."""
    try:
        return bool(stored == declared or stored == json.loads(json.dumps(declared)))
    except TypeError:
        return False


def _timing_of(schedule: Any) -> object:
    """Return a comparable form of a schedule's timing, since its stored copy may be of another class.

    Schedules of an unknown kind are compared only by their class.
    """
    if isinstance(schedule, schedules.crontab):
        return (
            schedule.minute,
            schedule.hour,
            schedule.day_of_month,
            schedule.month_of_year,
            schedule.day_of_week,
            str(schedule.tz),
        )
    if isinstance(schedule, schedules.schedule):
        return schedule.run_every
    if isinstance(schedule, schedules.solar):
        return schedule.event, round(float(schedule.lat), 6), round(float(schedule.lon), 6)
    return type(schedule)


def _last_run_of(entry: Any) -> Any:
    """Return the time of an entry's last run in the time zone of its schedule.

    A database returns the time in UTC, and Celery's crontab reads its hour without converting it.
    """
    return entry.schedule.maybe_make_aware(entry.last_run_at).astimezone(entry.schedule.tz)
