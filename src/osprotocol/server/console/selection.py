"""Converts the query string of the list of runs into the engine's `Filter`, and builds such query strings. Pure.

Listing, counting and bulk actions all use this module, so they agree on which runs a URL selects. An example is
``?status=failed&workflow=billing&ended=24h``. Times are either relative periods, which are the keys of `PERIODS`, or
absolute bounds such as ``endedAfter``.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple
from urllib.parse import urlencode

from starlette.datastructures import QueryParams

from osprotocol._foundation.clock import from_datetime, to_datetime, to_iso
from osprotocol._foundation.ids import normalize_id, parse_id_suffix
from osprotocol.client import filter_of
from osprotocol.engine import Filter
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunStatus
from osprotocol.server.query_parameters import check_one_workflow


class Period(NamedTuple):
    """A span of time that ends now.

    Attributes:
        length: how far back the period reaches.
        columns: the number of columns in a chart of the period.
        words: the text that completes "in the last ...".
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
"""The parameters that hold an instant. `pinned_query` relies on this order."""
TIME_PARAMETERS = ("since", "ended", *_BOUNDS)
"""The parameters about time. ``since`` is the period in which runs started, and ``ended`` that in which they ended."""
FILTER_PARAMETERS = (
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
    *TIME_PARAMETERS,
)
"""All query parameters that filter runs.

``children`` and ``continued`` are flags that include runs which are hidden by default, and ``retrying`` is a flag that
selects only retrying runs. Any non-empty value sets a flag; links write ``children=too``.
"""
_UNSUCCESSFUL = frozenset((RunStatus.FAILED, RunStatus.CANCELLED))
_ONE_MILLISECOND = timedelta(milliseconds=1)


def filter_from_query(query: QueryParams, now: datetime) -> Filter:
    """Return the filter that a query string describes.

    Two kinds of runs are hidden by default:

    - Child runs, unless the query has ``children``, ``retrying`` or ``parent``, or searches text or arguments.
    - Runs that have a successor, such as a retry, if the query selects only failed or cancelled runs. ``continued``
      includes them.

    Raises:
        InvalidOptionError: a parameter has an invalid value.
    """
    check_one_workflow(query)
    text_by_name = {name: query.get(name, "").strip() for name in FILTER_PARAMETERS}
    run_filter = _basic_filter(query, text_by_name)
    # `failure` selects the runs that failed for one reason, so it implies failed runs.
    selects_only_unsuccessful = run_filter.failure is not None or (
        bool(run_filter.status) and _UNSUCCESSFUL.issuperset(run_filter.status)
    )
    is_search = run_filter.text or run_filter.arguments
    includes_children = text_by_name["children"] or text_by_name["retrying"] or is_search or run_filter.parent_id
    hides_continued = selects_only_unsuccessful and not text_by_name["continued"]
    # For `children` and `continued`, False excludes such runs and None includes them. An absolute bound takes
    # precedence over a period. `_bounded` limits a search of arguments to the last 24 hours, unless the query has a
    # time of its own.
    return replace(
        run_filter,
        started_after=_parse_instant("startedAfter", text_by_name) or _period_start("since", text_by_name, now),
        started_before=_parse_instant("startedBefore", text_by_name),
        ended_after=_parse_instant("endedAfter", text_by_name) or _period_start("ended", text_by_name, now),
        ended_before=_parse_instant("endedBefore", text_by_name),
        children=None if includes_children else False,
        retrying=bool(text_by_name["retrying"]),
        continued=False if hides_continued else None,
    )._bounded(now)


def _basic_filter(query: QueryParams, text_by_name: dict[str, str]) -> Filter:
    """Return the filter for the parameters that `filter_of` validates. An empty parameter counts as absent."""
    return filter_of(
        [status for status in query.getlist("status") if status] or None,
        text_by_name["workflow"] or None,
        [label for label in query.getlist("label") if label.strip()] or None,  # spaces are part of a label
        _search_text(text_by_name["text"]),
        parent=text_by_name["parent"] or None,
        failure=text_by_name["failure"] or None,
        arguments=text_by_name["arguments"] or None,
    )


def pinned_query(query: QueryParams, now: datetime, *, ended: bool) -> str:
    """Return a query string that is pinned to the present: periods become instants, and later runs are excluded.

    A bulk action uses this so that it does not reach runs that start or end while it is under way.

    Args:
        query: the query string to pin.
        now: the current time.
        ended: whether to exclude the runs that end after `now`, instead of those that start after it.
    """
    run_filter = filter_from_query(query, now)
    instants = (run_filter.started_after, run_filter.started_before, run_filter.ended_after, run_filter.ended_before)
    # `filter_from_query` has already turned the periods into instants.
    bounds = dict(zip(_BOUNDS, instants, strict=True))
    upper_bound = "endedBefore" if ended else "startedBefore"
    # Instants in URLs have only milliseconds. Adding one keeps the runs of the current millisecond in the selection.
    bounds[upper_bound] = bounds[upper_bound] or now + _ONE_MILLISECOND
    other_filters = [
        (name, value)
        for name, value in query.multi_items()
        if value and name in FILTER_PARAMETERS and name not in TIME_PARAMETERS
    ]
    return urlencode(
        [*other_filters, *((name, format_instant(moment)) for name, moment in bounds.items() if moment is not None)]
    )


def without(query: QueryParams) -> Callable[[str, str], str]:
    """Return a function that builds the query string without one filter, given by the filter's name and value.

    The value is needed because ``status`` and ``label`` may occur several times. Parameters that are not filters, such
    as the cursor, are dropped too.
    """

    def query_without(removed_name: str, removed_value: str) -> str:
        other_filters = [
            (name, value)
            for name, value in query.multi_items()
            if value and name in FILTER_PARAMETERS and (name, value) != (removed_name, removed_value)
        ]
        return f"?{urlencode(other_filters)}"

    return query_without


def format_instant(moment: datetime) -> str:
    """Format an instant for a query parameter, as ISO 8601 in UTC."""
    return to_iso(from_datetime(moment))


def _period_start(name: str, text_by_name: dict[str, str], now: datetime) -> datetime | None:
    """Return the start of the period that a parameter names; None if it is empty. ``since=ever`` starts in 1970."""
    period_key = text_by_name[name]
    if not period_key:
        return None
    if name == "since" and period_key == "ever":
        return to_datetime(0)
    if period_key not in PERIODS:
        raise InvalidOptionError(name, f"must be one of {', '.join(PERIODS)}")
    return now - PERIODS[period_key].length


def _search_text(text: str) -> str | None:
    """Return the text to search for, without the leading dots of a pasted short id; None if it is empty."""
    return parse_id_suffix(normalize_id(text)) or text or None


def _parse_instant(name: str, text_by_name: dict[str, str]) -> datetime | None:
    """Parse a parameter as an ISO 8601 instant with a time zone; return None if it is empty."""
    if not text_by_name[name]:
        return None
    try:
        moment = datetime.fromisoformat(text_by_name[name])
    except ValueError:
        raise InvalidOptionError(
            name, f"{text_by_name[name][:40]!r} is not valid; use a time such as 2026-11-01T12:00:00Z"
        ) from None
    if moment.tzinfo is None:
        raise InvalidOptionError(name, "needs a time zone, for example Z at the end")
    return moment
