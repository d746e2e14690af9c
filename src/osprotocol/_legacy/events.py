"""Converts the events of earlier releases to today's spelling, for the journal's reader.

Stored events are never rewritten: on SQLite they have checksums, an upgrade of PostgreSQL may not read ended runs, and
any failed run can still be retried.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.interruptions import RunningCall, running_steps_digest
from osprotocol._runtime.replay.records import CUT_OFF
from osprotocol._runtime.stored.events import ACCEPTED, ACCEPTED_CRASH, SET_ASIDE_EVENTS
from osprotocol._values.json import decode, decode_or, encode
from osprotocol.errors import StepCrashedError, StepTimedOutError
from osprotocol.protocol.events import STEPS_RUNNING

type CurrentByFormer = Mapping[str | None, str]
"""Today's source version of the reading worker's code, by the one that releases up to 0.4.0 computed for it."""


def upcast(events: Iterable[Event], current_by_former: CurrentByFormer) -> Iterator[Event]:
    """Yield the events as this release would have written them. Its own events pass unchanged."""
    for event in events:
        if (convert := _CONVERTER_BY_TYPE.get(event.type)) is not None:
            event = convert(event)
        yield _with_current_source_version(event, current_by_former) if current_by_former else event


def _with_fields(event: Event, **fields: Any) -> Event:
    """Put fields first in an event's value, so that a large value and type metadata keep their place at its end."""
    before, _, rest = (event.value or "").partition("{")
    separator = "" if rest.lstrip().startswith("}") else ","
    return event._replace(value=f"{before}{encode(fields)[:-1]}{separator}{rest}")


def _claim(event: Event) -> Event:
    """Up to 0.2.0, a claim had no format."""
    return event if '"format":' in (event.value or "") else _with_fields(event, format=FIRST_FORMAT)


def _failure(event: Event) -> Event:
    """Up to 0.4.0, only the error of a step told that its last try was cut off."""
    failure = decode_or(event.value, dict, {})
    has_stopping_code = failure.get("code") in (StepTimedOutError.code, StepCrashedError.code)
    was_cut_off = failure.get("terminal") and (has_stopping_code or failure.get("type") == "Withdrawn")
    return _with_fields(event, **{CUT_OFF: True}) if was_cut_off and CUT_OFF not in failure else event


def _retry(event: Event) -> Event:
    """A retry of 0.1 offered nothing for reuse, but kept the answers among the operations that it forgot."""
    fields = decode_or(event.value, dict, {})
    is_old = "forgotten" in fields and "offered" not in fields
    return _with_fields(event, offered=[], keepsAnswers=True) if is_old else event


def _running_steps(event: Event) -> Event:
    """Up to 0.3.0, the running steps were listed only for people, by position (``key``) and name."""
    if event.digest:
        return event
    steps = decode(event.value)["steps"]
    calls = (RunningCall(step["key"], step["name"], digest=None, key=None, source_version=None) for step in steps)
    return event._replace(digest=running_steps_digest(calls))


_CONVERTER_BY_TYPE: dict[str, Callable[[Event], Event]] = {
    "run.claimed": _claim,
    "step.failed": _failure,
    **dict.fromkeys(SET_ASIDE_EVENTS, _retry),
    STEPS_RUNNING: _running_steps,
}


def _with_current_source_version(event: Event, current_by_former: CurrentByFormer) -> Event:
    """Up to 0.4.0, a source version also covered the packages that were installed under the workflow's folder."""

    def current(version: str | None) -> str | None:
        return current_by_former.get(version, version)

    if event.type == "run.claimed" or event.type in SET_ASIDE_EVENTS:
        fields = decode_or(event.value, dict, {})
        changes = {name: current(fields[name]) for name in ("code", "edition") if fields.get(name) in current_by_former}
        return event._replace(value=encode(fields | changes)) if changes else event
    if event.type == STEPS_RUNNING:
        calls = map(RunningCall._make, decode(event.digest))
        digest = running_steps_digest(call._replace(source_version=current(call.source_version)) for call in calls)
        return event._replace(name=current(event.name), digest=digest)
    if (event.type, event.name) == (ACCEPTED, ACCEPTED_CRASH):
        return event._replace(digest=current(event.digest))
    return event


def without_cancelled_children(events: list[Event]) -> list[Event]:
    """Return the events without the outcomes of the child runs that were cancelled after this run's own cancel.

    Earlier releases recorded these outcomes, although they are only a consequence of the cancel.
    """
    cancel_number = next((event.number for event in events if event.type == "run.cancelling"), None)
    if cancel_number is None:
        return events

    def is_consequence(event: Event) -> bool:
        is_later_child_outcome = event.number >= cancel_number and event.type == "child.completed"
        return is_later_child_outcome and decode(event.value)["status"] == "cancelled"

    return [event for event in events if not is_consequence(event)]
