"""Selects which rows the timeline of a run shows, so that thousands of operations fit on a page. Pure.

A `Bar` (see ``timeline.py``) is one operation or request of the run. Many bars with the same name collapse into a
`Group`, and a long timeline shows only its newest *entries*, which are single bars and groups. *Urgent* bars, which
have failed or await a person, stay visible in both cases, up to a limit. A bar is *superseded* if a later attempt of
the run repeats it. ``waterfall.py`` calls `entries` and lays out the result.

The bars of a group are its *members*. `Bar.state` is a run status, such as ``failed`` or ``awaiting``. `Bar.run` is
the run that an operation has started, such as a child run, and None for other bars.
"""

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
DEFAULT_GROUP_ROWS = 20
"""The default number of rows in a group."""
DEFAULT_ENTRIES = 100
"""The default number of rows and groups in a timeline."""
MAX_ROWS = 5_000
"""The most rows of a timeline or of a group, however many the user requests."""
_URGENT = ("failed", "awaiting")
_RANK_BY_STATE = {"in-progress": -2, "pending": -1}
"""The sort order of members that started a run. All other states have rank 0, and so come last."""


@dataclass(frozen=True, slots=True)
class ViewOptions:
    """The user's view options for a timeline, from the page's URL.

    Attributes:
        only: ``failed`` for failures only, ``all`` for one row per operation, or "" for the grouped view.
        group: the key of the expanded group; "" if there is none.
        rows: how many rows to show of the expanded group or, without one, of the timeline. It only raises the default.
        selected: the bar that the user has selected, which always gets a row.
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
        shown: the members that have a row. Urgent members come first, with the superseded ones last among them.
        counts: the number of members by state, excluding superseded members.
        is_open: whether the group is expanded, and so also shows members that are not urgent.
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
        item_by_bar = _item_captions(self.bars)
        return [bar.caption or item_by_bar.get(bar) or f"call {number_by_bar[bar]:,}" for bar in self.shown]

    @property
    def hidden(self) -> int:
        """The number of members without a row."""
        return len(self.bars) - len(self.shown)

    @property
    def limited(self) -> Bar | None:
        """The last member that is waiting for a limit, or else the last that has waited; None if none has waited."""
        waited = [bar for bar in self.bars if bar.limit_waits]
        candidates = [bar for bar in waited if bar.is_queued] or waited
        return candidates[-1] if candidates else None

    @property
    def activities(self) -> dict[str, int]:
        """The number of members by `Bar.activity`, which is finer than the state in `counts`; the most urgent first."""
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
        bars_by_branch_and_name: dict[tuple[str, str, str, bool], list[Bar]] = {}
        for bar in bars:
            bars_by_branch_and_name.setdefault((_branch_key(bar.position), bar.kind, bar.name, bar.is_undo), []).append(
                bar
            )
        for members in bars_by_branch_and_name.values():
            all_entries += members if len(members) <= MAX_UNGROUPED else [_group(members, view)]
        all_entries.sort(key=_started_at)
    default_limit = MAX_ROWS if view.only == "all" else DEFAULT_ENTRIES
    # While a group is expanded, `view.rows` applies to that group instead of the timeline.
    limit = default_limit if view.group else max(default_limit, view.rows)
    return _keep_newest(all_entries, min(limit, MAX_ROWS), view)


def _branch_key(position: str | None) -> str:
    """Return the key of an operation's branch. All branches of one gather or map share a key.

    The numbers of a position alternate between operations and branches, and the key keeps only the enclosing
    operations. ``3.1.1`` and ``3.2.1`` both have the key ``3``, and the top level has "".
    """
    if position is None:
        return ""
    *enclosing, _own_number = position.split(".")
    return ".".join(enclosing[::2])


def _item_captions(bars: Sequence[Bar]) -> dict[Bar, str]:
    """Return a caption such as ``item [3]`` for each bar, if the bars are in different branches of one fan-out.

    Return nothing if the branch numbers do not identify items, as when they vary at two levels of nested maps.
    """
    # Branch numbers say nothing about items inside `ctx.host`, where they are hashes, or in a saga that a later attempt
    # repeats, which gets another branch.
    if any(bar.position is None or host_of(bar.position) or bar.is_superseded or bar.is_undo for bar in bars):
        return {}
    # For example, ``3.1.2.1.1`` and ``3.2.2.1.1`` have the branch numbers (1, 1) and (2, 1). Only the first level
    # varies, so the bars are the items 0 and 1.
    branch_numbers = [numbers_of(bar.position or "")[1::2] for bar in bars]
    varying_levels = [level for level in zip(*branch_numbers, strict=False) if len(set(level)) > 1]
    if len(varying_levels) != 1:
        return {}
    # Branches count from 1, and the indexes of items from 0. The empty dict means that no arguments are shown.
    return {bar: item_text([branch - 1], {}) for bar, branch in zip(bars, varying_levels[0], strict=True)}


def _started_at(entry: Bar | Group) -> datetime:
    return entry.bars[0].started_at if isinstance(entry, Group) else entry.started_at


def _group(bars: list[Bar], view: ViewOptions) -> Group:
    """Collapse bars into a group, and choose the members that get a row.

    A collapsed group shows its first urgent members. An expanded group shows `DEFAULT_GROUP_ROWS` more members, or as
    many as the user requested. It is expanded if the user requested that, or if the selected bar would be hidden.
    """
    urgent, others = _split_by_urgency(bars)
    shown, selected = urgent[:DEFAULT_GROUP_ROWS], view.selected
    # Child runs with titles get a few rows even when collapsed, because titles say more than the workflow's name.
    if any(bar.run and bar.title for bar in bars):
        shown += others[:MAX_UNGROUPED]
    is_selection_hidden = selected is not None and selected not in shown and selected in bars
    is_requested = view.group == bars[0].key
    is_open = is_selection_hidden or is_requested
    if is_open:
        limit = len(shown) + DEFAULT_GROUP_ROWS
        if is_requested:
            limit = max(limit, view.rows)
        shown = [*urgent, *others][: min(limit, MAX_ROWS)]
        if selected is not None and is_selection_hidden and selected not in shown:
            shown.append(selected)
    counts = Counter(bar.state for bar in bars if not bar.is_superseded)
    return Group(bars, shown, counts, is_open)


def _split_by_urgency(bars: list[Bar]) -> tuple[list[Bar], list[Bar]]:
    """Split the members into urgent ones and others. Among the others, running and then pending runs come first."""
    urgent = [bar for bar in bars if bar.state in _URGENT]
    # Both sorts are stable, so equal members stay in start order.
    urgent.sort(key=lambda bar: bar.is_superseded)
    others = [bar for bar in bars if bar.state not in _URGENT]
    others.sort(key=lambda bar: _RANK_BY_STATE.get(bar.state, 0) if bar.run else 0)
    return urgent, others


def _keep_newest(all_entries: list[Bar | Group], limit: int, view: ViewOptions) -> tuple[list[Bar | Group], int]:
    """Return the last `limit` entries, preceded by earlier ones that must stay visible, and the number omitted.

    The entries that must stay are the selected bar, expanded groups, and the last `DEFAULT_GROUP_ROWS` urgent entries.
    """
    earlier = all_entries[:-limit]
    urgent = [entry for entry in earlier if _is_urgent(entry)]
    # A group holds lists and cannot be hashed, so the set holds identities.
    urgent_ids = {id(entry) for entry in urgent[-DEFAULT_GROUP_ROWS:]}
    kept_earlier = [entry for entry in earlier if id(entry) in urgent_ids or entry is view.selected or _is_open(entry)]
    return [*kept_earlier, *all_entries[-limit:]], len(earlier) - len(kept_earlier)


def _is_open(entry: Bar | Group) -> bool:
    return isinstance(entry, Group) and entry.is_open


def _is_urgent(entry: Bar | Group) -> bool:
    if isinstance(entry, Group):
        return any(entry.counts[state] for state in _URGENT)
    return entry.state in _URGENT and not entry.is_superseded
