"""Selects the rows of a timeline. Pure.

Many operations with the same name collapse into a group. Its failed and awaiting members stay visible.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from osprotocol._lifecycle.positions import host_of, numbers_of
from osprotocol._text.excerpts import item_text
from osprotocol._text.outlines import count_activities
from osprotocol.server.console.timelines.timeline import Bar

MAX_UNGROUPED = 5
"""Up to this many operations with the same name get a row each; more form a group."""
MEMBERS = 20
"""The default number of rows in a group."""
ENTRIES = 100
"""The default number of rows and groups in a timeline."""
MAX_ROWS = 5_000
_URGENT = ("failed", "awaiting")
_RANK_BY_STATE = {"in-progress": -2, "pending": -1}


@dataclass(frozen=True, slots=True)
class ViewOptions:
    """The user's view options for a timeline.

    Attributes:
        only: ``failed`` for failures only, ``all`` for one row per operation, or "" for the grouped view.
        group: the key of the expanded group; "" if there is none.
        rows: the number of rows of that group, or else of the timeline, if it exceeds the default.
        selected: the bar that always gets a row.
    """

    only: str = ""
    group: str = ""
    rows: int = 0
    selected: Bar | None = None


@dataclass(frozen=True, slots=True)
class Group:
    """Operations with the same name, in one branch or in the branches of one gather or map.

    Attributes:
        bars: all members, in start order.
        shown: the members that have a row. Failed and awaiting ones come first, and among those, the ones that a later
        attempt repeats come last.
        counts: the number of members by state, excluding those that a later attempt repeats.
        is_open: whether the group is expanded to also show members that need no attention.
    """

    bars: list[Bar]
    shown: list[Bar]
    counts: Mapping[str, int]
    is_open: bool

    @property
    def key(self) -> str:
        """The group's identifier in URLs."""
        return self.bars[0].key

    def captions(self) -> list[str]:
        """Return what distinguishes each shown member: its own caption, its item of a fan-out, or its call's number."""
        if all(bar.caption for bar in self.shown):
            return [bar.caption for bar in self.shown]
        number_by_bar = {bar: number for number, bar in enumerate(self.bars, 1)}
        item_by_bar = _items(self.bars)
        return [bar.caption or item_by_bar.get(bar) or f"call {number_by_bar[bar]:,}" for bar in self.shown]

    @property
    def hidden(self) -> int:
        """The number of members without a row."""
        return len(self.bars) - len(self.shown)

    @property
    def limited(self) -> Bar | None:
        """A member that waits for a limit, or else the last that did; None if none did."""
        waited = [bar for bar in self.bars if bar.limit_waits]
        return max(reversed(waited), key=lambda bar: bar.is_queued, default=None)

    @property
    def activities(self) -> dict[str, int]:
        """As `counts`, by activity and the most urgent first."""
        return count_activities(bar.activity for bar in self.bars if not bar.is_superseded)


def entries(bars: Sequence[Bar], view: ViewOptions) -> tuple[list[Bar | Group], int]:
    """Return the rows and groups of a timeline in start order, and the number of earlier ones that are omitted.

    Args:
        bars: the timeline's bars, in start order.
        view: the view options.
    """
    if view.only == "failed":
        bars = [bar for bar in bars if bar.state == "failed" or bar is view.selected]
    all_entries: list[Bar | Group] = []
    if view.only == "all":
        all_entries += bars
    else:
        bars_by_name: dict[tuple[str, str, str, bool], list[Bar]] = {}
        for bar in bars:
            bars_by_name.setdefault((_branch_key(bar.position), bar.kind, bar.name, bar.is_undo), []).append(bar)
        for members in bars_by_name.values():
            all_entries += members if len(members) <= MAX_UNGROUPED else [_group(members, view)]
        all_entries.sort(key=_started_at)
    default_limit = MAX_ROWS if view.only == "all" else ENTRIES
    return _newest(all_entries, min(max(default_limit, 0 if view.group else view.rows), MAX_ROWS), view)


def _branch_key(position: str | None) -> str:
    """Return the key of an operation's branch. All branches of one gather or map share a key."""
    return "" if position is None or "." not in position else ".".join(position.split(".")[:-1:2])


def _items(bars: Sequence[Bar]) -> dict[Bar, str]:
    """Name the item of each bar, if the bars are in different branches of one gather or map."""
    # The branches of a host are hashes, and a saga that a later attempt repeats gets another branch.
    if any(bar.position is None or host_of(bar.position) or bar.is_superseded or bar.is_undo for bar in bars):
        return {}
    branches = [numbers_of(bar.position or "")[1::2] for bar in bars]
    levels = [level for level in zip(*branches, strict=False) if len(set(level)) > 1]
    if len(levels) != 1:
        return {}
    return {bar: item_text([branch - 1], {}) for bar, branch in zip(bars, levels[0], strict=True)}


def _started_at(entry: Bar | Group) -> datetime:
    return entry.bars[0].started_at if isinstance(entry, Group) else entry.started_at


def _group(bars: list[Bar], view: ViewOptions) -> Group:
    urgent, others = _by_urgency(bars)
    shown, selected = urgent[:MEMBERS], view.selected
    if any(bar.run and bar.title for bar in bars):  # a few titles say more than the name of their workflow
        shown += others[:MAX_UNGROUPED]
    is_hidden = selected is not None and selected not in shown and selected in bars
    is_open = is_hidden or view.group == bars[0].key
    if is_open:
        limit = min(max(len(shown) + MEMBERS, view.rows if view.group == bars[0].key else 0), MAX_ROWS)
        shown = [*urgent, *others][:limit]
        shown += [selected] if selected is not None and is_hidden and selected not in shown else []
    counts = Counter(bar.state for bar in bars if not bar.is_superseded)
    return Group(bars, shown, counts, is_open)


def _by_urgency(bars: list[Bar]) -> tuple[list[Bar], list[Bar]]:
    """Return the failed and awaiting members, and the others. Of those, running and then queued runs come first."""
    urgent = [bar for bar in bars if bar.state in _URGENT]
    urgent.sort(key=lambda bar: bar.is_superseded)
    others = [bar for bar in bars if bar.state not in _URGENT]
    others.sort(key=lambda bar: _RANK_BY_STATE.get(bar.state, 0) if bar.run else 0)
    return urgent, others


def _newest(all_entries: list[Bar | Group], limit: int, view: ViewOptions) -> tuple[list[Bar | Group], int]:
    """Return the last entries plus earlier ones that are urgent, selected or expanded, and the number omitted."""
    earlier = all_entries[:-limit]
    urgent = {id(one) for one in [one for one in earlier if _is_urgent(one)][-MEMBERS:]}
    kept = [one for one in earlier if id(one) in urgent or one is view.selected or _is_open(one)]
    return [*kept, *all_entries[-limit:]], len(earlier) - len(kept)


def _is_open(entry: Bar | Group) -> bool:
    return isinstance(entry, Group) and entry.is_open


def _is_urgent(entry: Bar | Group) -> bool:
    if isinstance(entry, Group):
        return any(entry.counts[state] for state in _URGENT)
    return entry.state in _URGENT and not entry.is_superseded
