"""Lays out a run's `Timeline` as the waterfall chart of the console, without any I/O.

`waterfall` returns a row for each bar or group of similar bars, which ``_run_timeline.html`` draws. All positions and
widths are in percent of the chart's width. A `Bar` is one operation or request of the run, and a `Span` an attempt or a
pause (see `timeline.py`). `groups.py` chooses which bars get a row, and which form a `Group`.

Hours of waiting would leave no space for seconds of work, so long idle intervals can be *folded*: each gets a fixed
width, and a mark that shows where time is cut out.

A `Piece` is a shape in one row, or a *band* behind all rows. `Row.ticks` mark failures, whereas a `Tick` is a label on
the time axis. A *limit* is a concurrency or rate limit for which a step waits. A *position* here is always horizontal,
never a place in the journal.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise
from typing import NamedTuple

from osprotocol._text.format import duration, rough
from osprotocol.server.console.timelines.groups import Group, ViewOptions, entries
from osprotocol.server.console.timelines.timeline import Bar, Span, Timeline

_FOLD_WIDTH = 12.0
"""The width of each fold, however long its interval is."""
_MAX_FOLDS = 5
_MIN_IDLE_SHARE = 0.6
"""Idle intervals are folded only if together they take more than this share of the displayed time."""
_MIN_FOLD_SHARE = 0.15
"""An idle interval must be longer than this share of the displayed time, and than `_MIN_FOLD_LENGTH`, to be folded."""
_MIN_FOLD_LENGTH = timedelta(seconds=2)
_MIN_WIDTH = 0.35
"""The minimum width of a piece, which keeps short operations visible."""
_MIN_UNFOLDED = timedelta(seconds=1)
"""Folding is the default if it leaves at least this much time, or `_MIN_UNFOLDED_SHARE` of the displayed time."""
_MIN_UNFOLDED_SHARE = 0.05
_MIN_TICK_DISTANCE = 15.0
"""The minimum distance between two labels on the time axis."""
_MERGE_GAP = 0.25
"""Members of a group that are closer together than this, in percent, are drawn as one piece."""
_MAX_PAUSES = 20
_MAX_FAILURE_TICKS = 400


class _Interval(NamedTuple):
    """A period of time. An instant is an interval of length zero."""

    start: datetime
    end: datetime

    @property
    def length(self) -> timedelta:
        return self.end - self.start


def _total_length(intervals: Sequence[_Interval]) -> timedelta:
    return sum((interval.length for interval in intervals), timedelta(0))


class Piece(NamedTuple):
    """A rectangle in a row, or a band behind all rows. `left` and `width` are in percent.

    Attributes:
        style: ``work``, ``wait`` (for a person), ``sleep``, ``child`` or ``delay`` in a row; ``pause``, ``attempt`` or
            ``fold`` for a band. A ``delay`` is drawn as a line, and covers retries and time in a queue.
        label: the description of a band, also for screen readers.
        state: the operation's `Bar.state`; "" for delays and bands.
    """

    left: float
    width: float
    style: str
    label: str = ""
    state: str = ""

    @property
    def right(self) -> float:
        """The right edge, in percent."""
        return self.left + self.width


class Row(NamedTuple):
    """The row of one bar, or of a group of bars.

    Attributes:
        bar: the row's bar, or the first bar of its group.
        pieces: the rectangles to draw.
        ticks: the positions of a step's failed tries, or of a group's failed members.
        group: None for the row of a single bar.
        members: the rows of the group's displayed members.
        busy_time: how long at least one member of the group was active.
    """

    bar: Bar
    pieces: list[Piece]
    ticks: Sequence[float] = ()
    group: Group | None = None
    members: Sequence[Row] = ()
    busy_time: timedelta = timedelta(0)


class Tick(NamedTuple):
    """A mark on the time axis. `align` is ``start``, ``middle`` or ``end``."""

    left: float
    label: str
    align: str


@dataclass(frozen=True, slots=True)
class Waterfall:
    """A timeline, laid out for drawing.

    Attributes:
        rows: the displayed rows, in order of their start.
        attempts: a band for each attempt of the run.
        pauses: a band for each of the latest pauses.
        folds: a band for each idle interval that is folded.
        ticks: the marks on the time axis.
        can_fold: whether there are idle intervals to fold, regardless of whether they are folded.
        total: the number of operations.
        hidden: the number of earlier rows and groups that are omitted.
    """

    rows: list[Row]
    attempts: list[Piece]
    pauses: list[Piece]
    folds: list[Piece]
    ticks: list[Tick]
    can_fold: bool
    total: int
    hidden: int

    @property
    def has_failures(self) -> bool:
        """Whether any displayed operation or group has a failure."""
        return any(row.bar.state == "failed" if row.group is None else row.group.counts["failed"] for row in self.rows)


class Scale:
    """Maps instants to horizontal positions in percent.

    Each fold gets `_FOLD_WIDTH`, and the remaining time shares the remaining width evenly. `folds` are the start and
    end of each folded interval, in time order.
    """

    def __init__(self, start: datetime, end: datetime, folds: Sequence[tuple[datetime, datetime]] = ()) -> None:
        self._start = start
        total_s = max((end - start).total_seconds(), 0.001)
        folds_s = [((started - start).total_seconds(), (ended - start).total_seconds()) for started, ended in folds]
        unfolded_s = max(total_s - sum(ended - started for started, ended in folds_s), 0.001)
        percent_per_s = (100.0 - _FOLD_WIDTH * len(folds_s)) / unfolded_s
        self.gap = timedelta(seconds=_MERGE_GAP / percent_per_s)
        """The duration that is drawn `_MERGE_GAP` wide outside the folds."""
        self._breakpoints = [(0.0, 0.0)]
        """The pairs of seconds since the start and percent between which `at` interpolates linearly."""
        for started, ended in folds_s:
            second, percent = self._breakpoints[-1]
            percent += (started - second) * percent_per_s
            self._breakpoints += [(started, percent), (ended, percent + _FOLD_WIDTH)]
        self._breakpoints.append((total_s, 100.0))

    def at(self, moment: datetime) -> float:
        """Return the position of an instant, clamped to the edges."""
        second = (moment - self._start).total_seconds()
        if second <= 0:
            return 0.0
        for (before, left), (after, right) in pairwise(self._breakpoints):
            if second < after:
                return round(left + (right - left) * (second - before) / (after - before), 3)
        return 100.0

    def piece(self, start: datetime, end: datetime | None, style: str, label: str = "", state: str = "") -> Piece:
        """Return a rectangle, at least `_MIN_WIDTH` wide, from `start` to `end` or, if None, the right edge."""
        left = min(self.at(start), 100.0 - _MIN_WIDTH)
        right = 100.0 if end is None else self.at(end)
        return Piece(left, round(max(right - left, _MIN_WIDTH), 3), style, label, state)


def _instant(at: datetime) -> _Interval:
    return _Interval(at, at)


def _busy_intervals(bar: Bar, ended_at: datetime) -> list[_Interval]:
    """Return the intervals of a bar that must not be folded.

    For a step, these are its last try and each failure. Any other bar only waits, so they are its start and its end.
    """
    if bar.kind != "step":
        return [_instant(bar.started_at), _instant(ended_at)]
    # A step that still waits for its limit has neither time, and so is busy only for an instant.
    last_try = _Interval(bar.last_try_at or bar.work_started_at or ended_at, ended_at)
    return [last_try, *(_instant(failed.at) for failed in bar.failures)]


def _idle_intervals(timeline: Timeline, start: datetime, end: datetime) -> list[_Interval]:
    """Return the intervals in which no step ran and nothing began or ended, in time order."""
    busy = [_instant(start), _instant(end)]
    for bar in timeline.bars:
        busy += _busy_intervals(bar, bar.ended_at or end)
    for span in (*timeline.attempts, *timeline.pauses):
        busy += [_instant(span.started_at), _instant(span.ended_at or end)]
    idle = []
    busy_until = start
    for interval in sorted(interval for interval in busy if interval.start <= end):
        if interval.start > busy_until:
            idle.append(_Interval(busy_until, interval.start))
        busy_until = max(busy_until, interval.end)
    return idle


def foldable_intervals(timeline: Timeline, start: datetime, end: datetime) -> list[_Interval]:
    """Return the longest idle intervals from `start` to `end`, in time order.

    The result is empty if they together take at most `_MIN_IDLE_SHARE`, because the work then has enough space.
    """
    total = end - start
    min_length = max(total * _MIN_FOLD_SHARE, _MIN_FOLD_LENGTH)
    candidates = [interval for interval in _idle_intervals(timeline, start, end) if interval.length > min_length]
    longest = sorted(candidates, key=lambda interval: interval.length, reverse=True)[:_MAX_FOLDS]
    return sorted(longest) if _total_length(longest) > total * _MIN_IDLE_SHARE else []


def waterfall(
    timeline: Timeline, now: datetime, view: ViewOptions | None = None, *, folded: bool | None = None
) -> Waterfall:
    """Lay out a run's timeline.

    Args:
        timeline: the run's history.
        now: the time at which unfinished bars end.
        view: which bars to show and how to group them; None for the defaults.
        folded: whether to fold long idle intervals. None folds them only if enough time remains, because milliseconds
            that are drawn as wide as minutes look like long work.
    """
    created_at = timeline.created_at or now
    # The right edge. It includes the last event, and is after the start, so that the chart never has zero length.
    until = max(timeline.ended_at or now, timeline.latest_at or created_at, created_at + timedelta(milliseconds=1))
    bars = timeline.rows()
    # `shown` has the bars and groups that get a row, and `hidden` is the number of earlier ones that are omitted.
    shown, hidden = entries(bars, view or ViewOptions())
    start = created_at
    # If earlier rows are omitted, start the axis at the first displayed row, so that the rest fill the width.
    if hidden or (timeline.skipped and shown):
        first = shown[0]
        start = min(first.bars[0].started_at if isinstance(first, Group) else first.started_at, until)
    foldable = foldable_intervals(timeline, start, until)
    if folded is None:
        unfolded_time = until - start - _total_length(foldable)
        folded = unfolded_time >= min(_MIN_UNFOLDED, (until - start) * _MIN_UNFOLDED_SHARE)
    applied_folds = foldable if folded else []
    scale = Scale(start, until, applied_folds)

    def bands(spans: Sequence[Span], style: str, label: Callable[[Span], str]) -> list[Piece]:
        visible = [span for span in spans if (span.ended_at or until) >= start]
        return [scale.piece(span.started_at, span.ended_at, style, label(span)) for span in visible]

    def pause_label(span: Span) -> str:
        return f"Paused by {span.name} for {duration(span.length(until))}"

    return Waterfall(
        rows=[_group_row(entry, scale, until) if isinstance(entry, Group) else _row(entry, scale) for entry in shown],
        attempts=bands(timeline.attempts, "attempt", lambda span: f"Attempt {span.name}"),
        pauses=bands(timeline.pauses[-_MAX_PAUSES:], "pause", pause_label),
        folds=[scale.piece(started, ended, "fold", rough(ended - started)) for started, ended in applied_folds],
        ticks=_ticks(scale, created_at, start, until, applied_folds),
        can_fold=bool(foldable),
        total=len(bars),
        hidden=hidden,
    )


def _style(bar: Bar) -> str:
    """Return the `Piece.style` of a bar's main rectangle."""
    if bar.is_request:
        return "wait"
    return bar.kind if bar.kind in ("sleep", "child") else "work"


def _row(bar: Bar, scale: Scale) -> Row:
    """Return a bar's row.

    - A child run whose state is known: a delay line while it was queued, then a rectangle.
    - A step that has waited for a limit: a delay line, then a rectangle for its last try.
    - A retried step: a delay line up to its last try, which gets a rectangle once the step has ended.
    - Anything else: one rectangle.

    A step also gets a tick for each failed try.
    """
    style, state = _style(bar), bar.state
    if bar.kind == "child" and bar.run is not None:
        return Row(bar, _child_pieces(bar, bar.run.started_at, scale))
    if bar.limit_waits:
        return Row(bar, _limited_pieces(bar, scale), [scale.at(failed.at) for failed in bar.failures])
    if bar.kind != "step" or not bar.failures:
        return Row(bar, [scale.piece(bar.started_at, bar.ended_at, style, state=state)])
    delay_ended_at = bar.last_try_at or bar.failures[-1].at
    pieces = [scale.piece(bar.started_at, delay_ended_at, "delay")]
    if bar.last_try_at is not None:
        pieces.append(scale.piece(delay_ended_at, bar.ended_at, style, state=state))
    return Row(bar, pieces, [scale.at(failed.at) for failed in bar.failures])


def _limited_pieces(bar: Bar, scale: Scale) -> list[Piece]:
    """Return the pieces of a step that has waited for a limit: a delay line, and then a rectangle for its last try."""
    began_at = bar.work_started_at
    # There is no try to draw yet: the step still waits for its limit, or has failed since that wait.
    if began_at is None or any(failed.at > began_at for failed in bar.failures[-1:]):
        return [scale.piece(bar.started_at, bar.ended_at, "delay")]
    return [
        scale.piece(bar.started_at, began_at, "delay"),
        scale.piece(began_at, bar.ended_at, "work", state=bar.state),
    ]


def _child_pieces(bar: Bar, began_at: datetime | None, scale: Scale) -> list[Piece]:
    """Return a delay line for the time that a child run was queued, and a rectangle for the rest.

    `began_at` is when the child began to execute; None if it has not.
    """
    if began_at is None:
        return [scale.piece(bar.started_at, bar.ended_at, "delay")]
    work = scale.piece(max(began_at, bar.started_at), bar.ended_at, "child", state=bar.state)
    return [scale.piece(bar.started_at, began_at, "delay"), work] if began_at > bar.started_at else [work]


def _group_row(group: Group, scale: Scale, until: datetime) -> Row:
    """Return a group's row: the intervals that its members cover, with a tick where one failed."""
    style = _style(group.bars[0])
    is_all_queued = style == "child" and all(bar.run and bar.run.started_at is None for bar in group.bars)
    if is_all_queued:
        style = "delay"
    intervals = _merged_intervals(group.bars, scale.gap, until)
    pieces = _limit_line(group.bars, scale, until)
    # A group's pieces are always drawn as completed. The ticks show its failures.
    pieces += [scale.piece(started, ended, style, state="completed") for started, ended in intervals]
    failure_ticks = {scale.at(bar.ended_at) for bar in group.bars if bar.state == "failed" and bar.ended_at is not None}
    members = [_row(bar, scale) for bar in group.shown]
    busy_time = _total_length(intervals)
    return Row(group.bars[0], pieces, sorted(failure_ticks)[:_MAX_FAILURE_TICKS], group, members, busy_time)


def _limit_line(bars: Sequence[Bar], scale: Scale, until: datetime) -> list[Piece]:
    """Return a delay line from a group's first wait for a limit to the end of its last; empty if no bar has waited."""
    limited = [bar for bar in bars if bar.limit_waits]
    if not limited:
        return []
    waited_until = max(bar.work_started_at or bar.ended_at or until for bar in limited)
    return [scale.piece(limited[0].started_at, waited_until, "delay")]


def _merged_intervals(bars: Sequence[Bar], gap: timedelta, until: datetime) -> list[_Interval]:
    """Return the intervals in which the bars worked, merged across gaps that are too small to see."""
    merged: list[_Interval] = []
    worked = [(started, bar.ended_at or until) for bar in bars if (started := bar.work_started_at) is not None]
    for started, ended in sorted(worked):
        if merged and started - merged[-1].end <= gap:
            if ended > merged[-1].end:
                merged[-1] = _Interval(merged[-1].start, ended)
        else:
            merged.append(_Interval(started, ended))
    return merged


def _offset_label(offset: timedelta, displayed_range: timedelta) -> str:
    """Format the time since the run was accepted, with the precision that the displayed range needs."""
    seconds = max(0.0, offset.total_seconds())
    if not seconds:
        return "0"
    if seconds < 1 or displayed_range >= timedelta(seconds=10) or seconds >= 600:
        return duration(offset)
    if displayed_range >= timedelta(seconds=2):
        return f"{seconds:.1f} s"
    if displayed_range >= timedelta(milliseconds=200):
        return f"{seconds:.2f} s"
    return f"{seconds:.3f} s"


def _ticks(
    scale: Scale, created_at: datetime, start: datetime, end: datetime, folds: Sequence[tuple[datetime, datetime]]
) -> list[Tick]:
    """Return the axis marks, in time since the run was accepted: evenly spaced, or at the edges of the folds."""
    if folds:
        inner_moments = [moment for fold in folds for moment in fold]
    else:
        inner_moments = [start + (end - start) * quarter / 4 for quarter in (1, 2, 3)]
    ticks: list[Tick] = []
    for moment in sorted({start, end, *inner_moments}):
        left, is_last = scale.at(moment), moment == end
        # Skip a label that is too close to the previous one. The last label is always shown, and replaces its neighbor
        # unless that is the first.
        if ticks and left - ticks[-1].left < _MIN_TICK_DISTANCE:
            if not is_last:
                continue
            if len(ticks) > 1:
                ticks.pop()
        if is_last:
            align = "end"
        else:
            align = "middle" if ticks else "start"
        ticks.append(Tick(left, _offset_label(moment - created_at, end - start), align))
    return ticks
