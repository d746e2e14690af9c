"""`ReplayCursor`: how far one pass through a run's code has got in its history."""

from __future__ import annotations

from collections.abc import Iterable

from osprotocol._lifecycle.positions import is_beside
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded


class ReplayCursor:
    """A pass has to receive each recorded outcome in order, and to call each operation that has none yet.

    Attributes:
        delivered: how many outcomes the code has received.
        unclaimed: by position, the operations without an outcome that it has yet to call.
        awaits_hosts: the next outcome may have to wait for the end of hosted code; see `core/host_ends.py`.
        declined: the patches that were false for want of a record, each with its first position.
        continuing: the positions at which it has fixed the input of the next chapter.
    """

    __slots__ = ("awaits_hosts", "continuing", "declined", "delivered", "history", "unclaimed")

    def __init__(self, history: History) -> None:
        self.history = history
        self.delivered = 0
        self.awaits_hosts = False
        self.unclaimed: dict[str, Recorded] = {}
        self.declined: dict[str, str] = {}
        self.continuing: tuple[str, ...] = ()

    @property
    def is_over(self) -> bool:
        """Whether every outcome was delivered."""
        return self.delivered >= len(self.history.order)

    @property
    def is_caught_up(self) -> bool:
        """Whether every open operation was called too, so that something new may start."""
        return self.delivered >= len(self.history.order) and not self.unclaimed

    @property
    def remaining(self) -> int:
        """How many outcomes and calls are missing for that."""
        return len(self.history.order) - self.delivered + len(self.unclaimed)

    @property
    def next_position(self) -> str | None:
        """The position of the next outcome to deliver, or `CANCEL`; None after the last."""
        order = self.history.order
        return order[self.delivered] if self.delivered < len(order) else None

    @property
    def expected(self) -> Recorded | None:
        """The next record whose outcome the code has to receive, or that it has to claim."""
        position = self.next_position
        if position is not None:
            return self.history.recorded.get(position)
        if not self.unclaimed:
            return None  # iterating an emptied dict would scan all its former slots
        return next(iter(self.unclaimed.values()))

    @property
    def last_delivered(self) -> Recorded | None:
        """The record whose outcome was replayed last."""
        if not self.delivered:
            return None
        return self.history.recorded.get(self.history.order[self.delivered - 1])

    @property
    def is_past_retry(self) -> bool:
        """Whether the code has received an outcome that it neither inherited nor kept from an earlier attempt."""
        last = self.last_delivered
        return last is not None and last.code is not None and last.last.number > self.history.retry_event

    def is_left_behind(self, position: str) -> bool:
        """Return whether another branch has called `ctx.continue_with`, so that what code changes here is lost."""
        return any(is_beside(position, at) for at in self.continuing)

    def expect(self, unclaimed: dict[str, Recorded]) -> None:
        """Begin a pass, which has to call these operations."""
        self.unclaimed = unclaimed

    def claim(self, position: str) -> None:
        """Note that the code has made a call at a position."""
        self.unclaimed.pop(position, None)

    def advance(self) -> None:
        """Note that the next outcome is delivered."""
        self.delivered += 1

    def pass_over(self, position: str) -> None:
        """Stop expecting the record at a position, which is the `expected` one."""
        if position == self.next_position:
            self.advance()
        else:
            self.claim(position)

    def set_awaits_hosts(self, awaits_hosts: bool) -> None:
        """Note whether such code is running."""
        self.awaits_hosts = awaits_hosts

    def decline(self, patch: str, position: str) -> None:
        """Note that a patch is false for want of a record."""
        self.declined.setdefault(patch, position)

    def set_continuing(self, positions: Iterable[str]) -> None:
        """Note where this pass has fixed the input of the next chapter."""
        self.continuing = tuple(positions)
