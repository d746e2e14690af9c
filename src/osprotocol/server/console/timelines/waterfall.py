"""The geometry of a run's waterfall: where each bar lies, in per cent of the width. Pure.

Hours of waiting would leave no room for seconds of work, so stretches in which nothing worked can be folded: they get
a fixed width, with a mark where time is cut out.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise
from typing import NamedTuple

from osprotocol._text.format import duration, rough
from osprotocol.server.console.timelines.groups import Group, Wish, entries
from osprotocol.server.console.timelines.timeline import Bar, Span, Timeline

_FOLDED = 12.0
_FOLDS = 5
_IDLE_SHARE = 0.6
_LEAST_WIDTH = 0.35
_WORTH_SEEING = timedelta(seconds=1)
_WORTH_SHARE = 0.05
_TICK_WIDTH = 15.0
_GAP = 0.25
"""Members of a group that lie closer together are drawn as one."""
_PAUSES = 20
_TICKS = 400


class Piece(NamedTuple):
    """A rectangle of a row, or a band behind all rows; `left` and `width` are per cent.

    Attributes:
        style: ``work``, ``delay``, ``wait``, ``sleep``, ``child``, ``pause``, ``attempt``, ``fold``.
        words: what it says to those who do not see it.
        state: of the operation, as `Bar.state`.
    """

    left: float
    width: float
    style: str
    words: str = ""
    state: str = ""

    @property
    def right(self) -> float:
        """Where it ends."""
        return self.left + self.width


class Row(NamedTuple):
    """A bar, or a group, which its first bar stands for.

    Attributes:
        ticks: where a try failed.
        members: the rows of a group.
        took: how long something of a group worked.
    """

    bar: Bar
    pieces: list[Piece]
    ticks: Sequence[float] = ()
    group: Group | None = None
    members: Sequence[Row] = ()
    took: timedelta = timedelta(0)


class Tick(NamedTuple):
    """A mark of the axis; `align` is start, middle or end."""

    left: float
    words: str
    align: str


@dataclass(frozen=True, slots=True)
class Waterfall:
    """What is drawn of a timeline.

    Attributes:
        folds: stretches of time that are cut short.
        can_fold: whether folding would change anything.
        total: how many operations there are.
        hidden: how many earlier rows and groups are left out.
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
        """Whether something that is shown has failed."""
        return any(row.bar.state == "failed" if row.group is None else row.group.counts["failed"] for row in self.rows)


class Scale:
    """From instants to per cent: straight, or with folded stretches."""

    def __init__(self, start: datetime, end: datetime, folds: Sequence[tuple[datetime, datetime]] = ()) -> None:
        self._start = start
        whole = max((end - start).total_seconds(), 0.001)
        cut = [((began - start).total_seconds(), (over - start).total_seconds()) for began, over in folds]
        worked = max(whole - sum(over - began for began, over in cut), 0.001)
        share = (100.0 - _FOLDED * len(cut)) / worked
        self.gap = timedelta(seconds=_GAP / share)
        self._marks = [(0.0, 0.0)]  # seconds and per cent where the scale changes
        for began, over in cut:
            second, place = self._marks[-1]
            place += (began - second) * share
            self._marks += [(began, place), (over, place + _FOLDED)]
        self._marks.append((whole, 100.0))

    def at(self, moment: datetime) -> float:
        """Where an instant lies; what is outside lies at the border."""
        second = (moment - self._start).total_seconds()
        if second <= 0:
            return 0.0
        for (before, left), (after, right) in pairwise(self._marks):
            if second < after:
                return round(left + (right - left) * (second - before) / (after - before), 3)
        return 100.0

    def piece(self, start: datetime, end: datetime | None, style: str, words: str = "", state: str = "") -> Piece:
        """A rectangle from one instant to another, or to the border; never too thin to be seen."""
        left = min(self.at(start), 100.0 - _LEAST_WIDTH)
        right = 100.0 if end is None else self.at(end)
        return Piece(left, round(max(right - left, _LEAST_WIDTH), 3), style, words, state)


def idle_stretches(timeline: Timeline, start: datetime, end: datetime) -> list[tuple[datetime, datetime]]:
    """The longest stretches in which no step worked, in order; none when they leave enough room for the work."""
    busy: list[tuple[datetime, datetime]] = [(start, start)]
    for bar in timeline.bars:
        if bar.kind == "step":
            busy.append((bar.last_try_at or bar.started_at, bar.ended_at or end))
            busy += [(failed.at, failed.at) for failed in bar.failures]
        else:
            busy += [(bar.started_at, bar.started_at), (bar.ended_at or end, bar.ended_at or end)]
    for span in (*timeline.attempts, *timeline.pauses):
        busy += [(span.started_at, span.started_at), (span.ended_at or end, span.ended_at or end)]
    busy.append((end, end))
    whole, gaps, reached = end - start, [], start
    for began, over in sorted(stretch for stretch in busy if stretch[0] <= end):
        if began > reached:
            gaps.append((reached, began))
        reached = max(reached, over)
    worth = [gap for gap in gaps if gap[1] - gap[0] > whole * 0.15 and gap[1] - gap[0] > timedelta(seconds=2)]
    chosen = sorted(sorted(worth, key=lambda gap: gap[0] - gap[1])[:_FOLDS])
    idle = sum(((over - began) for began, over in chosen), timedelta(0))
    return chosen if idle > whole * _IDLE_SHARE else []


def waterfall(timeline: Timeline, now: datetime, wish: Wish | None = None, *, folded: bool | None = None) -> Waterfall:
    """What is drawn of a run's timeline.

    Args:
        timeline: what happened.
        now: where bars end that go on.
        wish: what somebody wants to see of it.
        folded: whether long stretches without work are cut short; None: when enough remains to be looked at, since
            milliseconds that are drawn as wide as minutes look like long work.
    """
    created = timeline.created_at or now
    until = max(timeline.ended_at or now, timeline.latest_at or created, created + timedelta(milliseconds=1))
    bars = timeline.rows()
    shown, hidden = entries(bars, wish or Wish())
    start = created
    if hidden:  # what is left out leaves its time to the others
        first = shown[0]
        start = min(first.bars[0].started_at if isinstance(first, Group) else first.started_at, until)
    folds = idle_stretches(timeline, start, until)
    if folded is None:
        remains = until - start - sum((over - began for began, over in folds), timedelta(0))
        folded = remains >= min(_WORTH_SEEING, (until - start) * _WORTH_SHARE)
    cut = folds if folded else []
    scale = Scale(start, until, cut)

    def bands(spans: Sequence[Span], style: str, words: Callable[[Span], str]) -> list[Piece]:
        there = [span for span in spans if (span.ended_at or until) >= start]
        return [scale.piece(span.started_at, span.ended_at, style, words(span)) for span in there]

    def paused(span: Span) -> str:
        return f"Paused by {span.name} for {duration(span.length(until))}"

    return Waterfall(
        rows=[_group_row(one, scale, until) if isinstance(one, Group) else _row(one, scale) for one in shown],
        attempts=bands(timeline.attempts, "attempt", lambda span: f"Attempt {span.name}"),
        pauses=bands(timeline.pauses[-_PAUSES:], "pause", paused),
        folds=[scale.piece(began, over, "fold", rough(over - began)) for began, over in cut],
        ticks=_ticks(scale, created, start, until, cut),
        can_fold=bool(folds),
        total=len(bars),
        hidden=hidden,
    )


def _style(bar: Bar) -> str:
    return "wait" if bar.is_human else bar.kind if bar.kind in ("sleep", "child") else "work"


def _row(bar: Bar, scale: Scale) -> Row:
    style, state = _style(bar), bar.state
    if bar.kind != "step" or not bar.failures:
        return Row(bar, [scale.piece(bar.started_at, bar.ended_at, style, state=state)])
    last = bar.last_try_at or bar.failures[-1].at
    pieces = [scale.piece(bar.started_at, last, "delay")]
    if bar.last_try_at is not None:
        pieces.append(scale.piece(last, bar.ended_at, style, state=state))
    return Row(bar, pieces, [scale.at(failed.at) for failed in bar.failures])


def _group_row(group: Group, scale: Scale, until: datetime) -> Row:
    """A group with the time that its members take together, and where some of them failed."""
    style, stretches = _style(group.bars[0]), _together(group.bars, scale.gap, until)
    pieces = [scale.piece(began, over, style, state="completed") for began, over in stretches]
    failed = {scale.at(bar.ended_at) for bar in group.bars if bar.state == "failed" and bar.ended_at is not None}
    members = [_row(bar, scale) for bar in group.shown]
    took = sum((over - began for began, over in stretches), timedelta(0))
    return Row(group.bars[0], pieces, sorted(failed)[:_TICKS], group, members, took)


def _together(bars: Sequence[Bar], gap: timedelta, until: datetime) -> list[tuple[datetime, datetime]]:
    """The stretches of time that bars cover, without gaps that nobody would see."""
    found: list[tuple[datetime, datetime]] = []
    for bar in bars:
        over = bar.ended_at or until
        if found and bar.started_at - found[-1][1] <= gap:
            if over > found[-1][1]:
                found[-1] = found[-1][0], over
        else:
            found.append((bar.started_at, over))
    return found


def _offset(offset: timedelta, shown: timedelta) -> str:
    """Time since the run was accepted, as exactly as the part that is shown needs."""
    seconds = max(0.0, offset.total_seconds())
    if not seconds:
        return "0"
    if seconds < 1 or shown >= timedelta(seconds=10) or seconds >= 600:
        return duration(offset)
    digits = 1 if shown >= timedelta(seconds=2) else 2 if shown >= timedelta(milliseconds=200) else 3
    return f"{seconds:.{digits}f} s"


def _ticks(
    scale: Scale, created: datetime, start: datetime, end: datetime, folds: Sequence[tuple[datetime, datetime]]
) -> list[Tick]:
    """Marks of time since the run was accepted: evenly, or with folds where those begin and end."""
    between = [moment for gap in folds for moment in gap] or [start + (end - start) * part / 4 for part in (1, 2, 3)]
    ticks: list[Tick] = []
    for moment in sorted({start, end, *between}):
        left, is_last = scale.at(moment), moment == end
        if ticks and left - ticks[-1].left < _TICK_WIDTH:
            if not is_last:
                continue
            if len(ticks) > 1:
                ticks.pop()
        align = "end" if is_last else "middle" if ticks else "start"
        ticks.append(Tick(left, _offset(moment - created, end - start), align))
    return ticks
