"""Which rows a timeline has: many operations of one name are a group, of which those that need somebody stay in sight.

Pure.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from osprotocol.server.console.timelines.timeline import Bar

MOST_ALONE = 5
"""So many operations of one name have a row each; more are a group."""
MEMBERS = 20
"""Rows of a group, until somebody asks for more."""
ENTRIES = 100
"""Rows and groups of a timeline, until somebody asks for more."""
MOST = 5_000
_URGENT = ("failed", "awaiting")


@dataclass(frozen=True, slots=True)
class Wish:
    """What somebody wants to see of a timeline.

    Attributes:
        only: ``failed``, ``all`` for a row for each operation, or "" for groups.
        group: key of the group that is open; "" for the timeline itself.
        rows: how many rows that has, if more than usual.
        selected: has a row in any case.
    """

    only: str = ""
    group: str = ""
    rows: int = 0
    selected: Bar | None = None


@dataclass(frozen=True, slots=True)
class Group:
    """Operations of one name, in one branch or in the branches of one gather or map.

    Attributes:
        bars: all of them, in the order in which they began.
        shown: those with a row of their own. What failed or waits comes first, then what a later attempt does again.
        counts: how many are in which state, without what a later attempt does again.
        is_open: whether those are there that need nobody.
    """

    bars: list[Bar]
    shown: list[Bar]
    counts: Mapping[str, int]
    is_open: bool

    @property
    def key(self) -> str:
        """Names it in addresses."""
        return self.bars[0].key

    @property
    def hidden(self) -> int:
        """How many have no row."""
        return len(self.bars) - len(self.shown)


def entries(bars: Sequence[Bar], wish: Wish) -> tuple[list[Bar | Group], int]:
    """The rows and groups of a timeline in the order in which they began, and how many earlier ones are left out.

    Args:
        bars: in the order in which they began.
        wish: what somebody wants to see.
    """
    if wish.only == "failed":
        bars = [bar for bar in bars if bar.state == "failed" or bar is wish.selected]
    found: list[Bar | Group] = []
    if wish.only == "all":
        found += bars
    else:
        by_name: dict[tuple[str, str, str], list[Bar]] = {}
        for bar in bars:
            by_name.setdefault((_place(bar.position), bar.kind, bar.name), []).append(bar)
        for members in by_name.values():
            found += members if len(members) <= MOST_ALONE else [_group(members, wish)]
        found.sort(key=_began)
    usual = MOST if wish.only == "all" else ENTRIES
    return _newest(found, min(max(usual, 0 if wish.group else wish.rows), MOST), wish)


def _place(position: str | None) -> str:
    """The branch of an operation; those of one gather or map are the same."""
    return "" if position is None or "." not in position else ".".join(position.split(".")[:-1:2])


def _began(entry: Bar | Group) -> datetime:
    return entry.bars[0].started_at if isinstance(entry, Group) else entry.started_at


def _group(bars: list[Bar], wish: Wish) -> Group:
    states = [bar.state for bar in bars]
    urgent = [bar for bar, state in zip(bars, states, strict=True) if state in _URGENT]
    urgent.sort(key=lambda bar: bar.is_forgotten)
    shown, selected = urgent[:MEMBERS], wish.selected
    is_hidden = selected is not None and selected not in shown and selected in bars
    is_open = is_hidden or wish.group == bars[0].key
    if is_open:
        most = min(max(len(shown) + MEMBERS, wish.rows if wish.group == bars[0].key else 0), MOST)
        shown = [*urgent, *(bar for bar in bars if bar.state not in _URGENT)][:most]
        shown += [selected] if selected is not None and is_hidden and selected not in shown else []
    counts = Counter(state for bar, state in zip(bars, states, strict=True) if not bar.is_forgotten)
    return Group(bars, shown, counts, is_open)


def _newest(found: list[Bar | Group], most: int, wish: Wish) -> tuple[list[Bar | Group], int]:
    """The last entries, and those before that need somebody or are being looked at."""
    earlier = found[:-most]
    urgent = {id(one) for one in [one for one in earlier if _is_urgent(one)][-MEMBERS:]}
    kept = [one for one in earlier if id(one) in urgent or one is wish.selected or _is_open(one)]
    return [*kept, *found[-most:]], len(earlier) - len(kept)


def _is_open(entry: Bar | Group) -> bool:
    return isinstance(entry, Group) and entry.is_open


def _is_urgent(entry: Bar | Group) -> bool:
    if isinstance(entry, Group):
        return any(entry.counts[state] for state in _URGENT)
    return entry.state in _URGENT and not entry.is_forgotten
