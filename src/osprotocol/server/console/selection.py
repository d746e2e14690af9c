"""Which runs an address means: the filters of the list of runs, for all that lists, counts or changes them. Pure."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple
from urllib.parse import urlencode

from starlette.datastructures import QueryParams

from osprotocol._foundation.clock import from_datetime, to_datetime, to_iso
from osprotocol._foundation.ids import id_ending, typed_id
from osprotocol.client import filter_of
from osprotocol.engine import Filter
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunStatus
from osprotocol.server.query_parameters import check_one_workflow


class Period(NamedTuple):
    """A length of time up to now.

    Attributes:
        columns: in which a chart shows it.
        words: for ``in the last …``.
    """

    length: timedelta
    columns: int
    words: str


PERIODS = {
    "1h": Period(timedelta(hours=1), 60, "hour"),
    "24h": Period(timedelta(days=1), 48, "24 hours"),
    "7d": Period(timedelta(days=7), 84, "7 days"),
    "30d": Period(timedelta(days=30), 60, "30 days"),
}
_BOUNDS = ("startedAfter", "startedBefore", "endedAfter", "endedBefore")
TIMES = ("since", "ended", *_BOUNDS)
"""`since` is the period in which the runs started, `ended` the one in which they ended."""
FIELDS = (
    "status",
    "workflow",
    "label",
    "text",
    "arguments",
    "failure",
    "parent",
    "children",
    "continued",
    "retrying",
    *TIMES,
)
_UNSUCCESSFUL = frozenset((RunStatus.FAILED, RunStatus.CANCELLED))
_SHORTEST = timedelta(milliseconds=1)


def selected(asked: QueryParams, now: datetime) -> Filter:
    """The filter that an address asks for.

    Child runs are left out unless it asks for them, for a text or for the children of a run. So are failed and
    cancelled runs that another run continues, if it asks for no others.

    Raises:
        InvalidOptionError: a part of it makes no sense.
    """
    check_one_workflow(asked)
    given = {name: asked.get(name, "").strip() for name in FIELDS}
    found = filter_of(
        [one for one in asked.getlist("status") if one] or None,
        given["workflow"] or None,
        [one for one in asked.getlist("label") if one.strip()] or None,  # spaces are part of a label
        _searched(given["text"]),
        parent=given["parent"] or None,
        failure=given["failure"] or None,
        arguments=given["arguments"] or None,
    )
    is_unsuccessful = found.failure is not None or (bool(found.status) and _UNSUCCESSFUL.issuperset(found.status))
    return replace(
        found,
        started_after=_moment("startedAfter", given) or _beginning("since", given, now),
        started_before=_moment("startedBefore", given),
        ended_after=_moment("endedAfter", given) or _beginning("ended", given, now),
        ended_before=_moment("endedBefore", given),
        children=None
        if given["children"] or given["retrying"] or found.text or found.arguments or found.parent_id
        else False,
        retrying=bool(given["retrying"]),
        continued=False if is_unsuccessful and not given["continued"] else None,
    )._bounded(now)


def settled(asked: QueryParams, now: datetime, *, ended: bool) -> str:
    """The address of the runs that another one means now: periods become instants, and later runs are left out.

    Args:
        asked: the other one.
        now: which time it is.
        ended: whether runs are meant that ended until now, not those that started.
    """
    chosen = selected(asked, now)
    instants = (chosen.started_after, chosen.started_before, chosen.ended_after, chosen.ended_before)
    bounds = dict(zip(_BOUNDS, instants, strict=True))
    last = "endedBefore" if ended else "startedBefore"
    bounds[last] = bounds[last] or now + _SHORTEST
    kept = [(name, value) for name, value in asked.multi_items() if value and name in FIELDS and name not in TIMES]
    return urlencode([*kept, *((name, written(moment)) for name, moment in bounds.items() if moment is not None)])


def without(asked: QueryParams) -> Callable[[str, str], str]:
    """Makes addresses like this one without one of its filters, also where it has several of a name."""

    def address(name: str, value: str) -> str:
        kept = [pair for pair in asked.multi_items() if pair != (name, value) and pair[0] in FIELDS and pair[1]]
        return f"?{urlencode(kept)}"

    return address


def written(moment: datetime) -> str:
    """An instant in an address."""
    return to_iso(from_datetime(moment))


def _beginning(name: str, given: dict[str, str], now: datetime) -> datetime | None:
    if (name, given[name]) == ("since", "ever"):
        return to_datetime(0)
    if given[name] and given[name] not in PERIODS:
        raise InvalidOptionError(name, f"must be one of {', '.join(PERIODS)}")
    return now - PERIODS[given[name]].length if given[name] else None


def _searched(text: str) -> str | None:
    """Return the text to search for. The dots of a short id are not part of the id."""
    return id_ending(typed_id(text)) or text or None


def _moment(name: str, given: dict[str, str]) -> datetime | None:
    if not given[name]:
        return None
    try:
        moment = datetime.fromisoformat(given[name])
    except ValueError:
        raise InvalidOptionError(
            name, f"{given[name][:40]!r} is not valid; use a time such as 2026-11-01T12:00:00Z"
        ) from None
    if moment.tzinfo is None:
        raise InvalidOptionError(name, "needs a time zone, for example Z at the end")
    return moment
