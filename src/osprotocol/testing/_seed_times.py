"""Shifts copied runs and schedules from real time to virtual time, so that their timers follow the test's clock.

`_seeds.py` calls `shift_times_to` on the rows that it has copied from a real database for a pytest fixture. Instants
are microseconds since 1970, and occur both in columns and inside stored JSON. Values that a workflow has seen, such as
that of ``ctx.now()``, are not changed, because a replay needs them.
"""

import re
from collections.abc import Iterable
from datetime import datetime

from osprotocol._foundation.clock import from_datetime, to_iso
from osprotocol._lifecycle.rules import escalates_at
from osprotocol._lifecycle.schedules import Schedule
from osprotocol._lifecycle.state import Event
from osprotocol._lifecycle.step_limits import STEP_QUEUED
from osprotocol._store.rows import checksum
from osprotocol._values.json import decode
from osprotocol.testing._seed_rows import Row, Rows

_TABLES_WITH_INSTANTS = (
    "runs", "journal", "requests", "logs", "messages", "step_limits", "step_waits", "deleted_starts", "checkpoints",
)  # fmt: skip
_OTHER_INSTANTS = ("at", "active_since", "cancel_deadline", "since", "reserved_until", "paused_until")
"""The columns with instants whose names do not end in ``_at``. The column ``turn`` only orders, so it is not
shifted."""


def shift_times_to(now: int, rows: Rows) -> None:
    """Shift all times in `rows` in place by one duration, so that the newest event has happened at `now`.

    Schedules are not shifted, but begin anew at `now`.
    """
    by_us = now - max((event["at"] for event in rows["journal"]), default=now)
    for table in _TABLES_WITH_INSTANTS:
        for row in rows[table]:
            _shift_columns(row, by_us)
    for run in rows["runs"]:
        _shift_in_run(run, by_us)
    for request in rows["requests"]:
        # The time of an escalation is stored inside the request's rules.
        request["rules"] = _shift_in_json(request["rules"], [escalates_at(request["rules"])], by_us)
    for event in rows["journal"]:
        if instants := _instants_in(event):
            event["value"] = _shift_in_json(event["value"], instants, by_us)
        if event["type"] == STEP_QUEUED:
            event["value"] = _with_shifted_pause(event["value"], by_us)
        # The checksum covers the fields that were just shifted, so it is computed again.
        event["checksum"] = checksum(event["run"], [event[name] for name in Event._fields])
    for row in rows["schedules"]:
        paused_at = None if row["paused_at"] is None else now
        # `settled` computes the first tick after `now`, without counting missed ticks.
        row.update(Schedule(**row)._replace(since=now, created_at=now, paused_at=paused_at).settled(now)._asdict())


def _shift_columns(row: Row, by_us: int) -> None:
    for name, instant in row.items():
        if instant and (name.endswith("_at") or name in _OTHER_INSTANTS):
            row[name] = max(1, instant + by_us)  # 0 means "not set", so a shifted instant is at least 1.


def _shift_in_run(run: Row, by_us: int) -> None:
    """Shift the instants inside the JSON columns of a run's row."""
    if run["retrying"] is not None:
        # The column is a JSON array about the run's last failed try (`_lifecycle/retries.py`).
        _epoch, since, failed_at, until, *_ = decode(run["retrying"])
        run["retrying"] = _shift_in_json(run["retrying"], [since, failed_at, until], by_us)
    if run["active_periods"] is not None:
        instants = [instant for period in decode(run["active_periods"]) for instant in period]
        run["active_periods"] = _shift_in_json(run["active_periods"], instants, by_us)


def _instants_in(event: Row) -> list[int]:
    """Return the instants in an event's value that a replay compares with the clock, or with each other."""
    if event["type"] in ("sleep.started", "step.retrying"):
        return [decode(event["value"])["until"]]
    if event["type"] == "request.closed" and "sent" in (data := decode(event["value"])):
        return [data["sent"]["at"]]
    return []


def _with_shifted_pause(value: str, by_us: int) -> str:
    """Return a queued step's event value with the end of its pause shifted. That is an ISO date for the timeline."""
    until = decode(value).get("until")
    if until is None:
        return value
    shifted = from_datetime(datetime.fromisoformat(until)) + by_us
    return value.replace(until, to_iso(shifted))


def _shift_in_json(text: str, instants: Iterable[int | None], by_us: int) -> str:
    """Return stored JSON with each of `instants` shifted by `by_us`. None and 0 are skipped.

    The digits are replaced in the text, because decoding and encoding it again could lose its type metadata.
    """
    shifted = {str(instant): str(instant + by_us) for instant in instants if instant}
    return re.sub(r"\d+", lambda match: shifted.get(match[0], match[0]), text)
