"""Tracks how much of a run's history the current pass has replayed.

A pass has to do two things before it may start anything new:

- Receive each recorded outcome, in journal order, so that the code takes the same path as before. `Attempt.pump`
  *delivers* the outcome at `next_position` to the branch that waits for it, and calls `advance`.
- Call each *open* operation again, one that has begun but has no outcome yet. The attempt sets these with `expect`, and
  each operation calls `claim` with its position. That is unrelated to a worker's claim on a run.

A record that is never claimed shows that the code has changed; `_runtime/core/accounting.py` checks for that. The
cursor also holds three other facts about the pass: `awaits_hosts`, `declined_patches` and `continue_positions`. Other
parts read them directly, and change them through the last three methods.
"""

from collections.abc import Iterable

from osprotocol._lifecycle.positions import are_concurrent
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded


class ReplayCursor:
    """The progress of one pass through a `History`.

    Attributes:
        delivered: how many outcomes the code has received, which is also the index of the next one in `History.order`.
        unclaimed: the open operations that the code has yet to call, by position.
        awaits_hosts: whether the next outcome may have to wait until the code of a `ctx.host` has ended; see
            `_runtime/core/host_ends.py`.
        declined_patches: the patches for which `ctx.patched` returned False because the journal does not have them.
            Each name maps to the first position at which that happened.
        continue_positions: the positions at which the code has called `ctx.continue_with`, which fixes the input of the
            next chapter.
    """

    __slots__ = ("awaits_hosts", "continue_positions", "declined_patches", "delivered", "history", "unclaimed")

    def __init__(self, history: History) -> None:
        self.history = history
        self.delivered = 0
        self.awaits_hosts = False
        self.unclaimed: dict[str, Recorded] = {}
        self.declined_patches: dict[str, str] = {}
        self.continue_positions: tuple[str, ...] = ()

    @property
    def is_over(self) -> bool:
        """Whether the code has received every recorded outcome. Open operations may still be unclaimed."""
        return self.delivered >= len(self.history.order)

    @property
    def is_caught_up(self) -> bool:
        """Whether every outcome was delivered and every open operation claimed, so that new work may start."""
        return self.delivered >= len(self.history.order) and not self.unclaimed

    @property
    def remaining(self) -> int:
        """The number of undelivered outcomes and unclaimed operations."""
        return len(self.history.order) - self.delivered + len(self.unclaimed)

    @property
    def next_position(self) -> str | None:
        """The position of the next outcome to deliver; `CANCEL` if a cancel is next; None if all are delivered."""
        order = self.history.order
        return order[self.delivered] if self.delivered < len(order) else None

    @property
    def expected(self) -> Recorded | None:
        """The record of the next outcome to deliver or, after the last outcome, the first unclaimed record.

        None means that the pass has caught up, or that a cancel is delivered next.
        """
        position = self.next_position
        if position is not None:
            return self.history.recorded.get(position)
        if not self.unclaimed:
            return None  # Iterating over an emptied dict would scan all its former slots.
        return next(iter(self.unclaimed.values()))

    @property
    def last_delivered(self) -> Recorded | None:
        """The record whose outcome was delivered last; None before the first outcome, and right after a cancel."""
        if not self.delivered:
            return None
        return self.history.recorded.get(self.history.order[self.delivered - 1])

    @property
    def is_past_retry(self) -> bool:
        """Whether the last delivered outcome was recorded by this run, and since its latest retry if it had one.

        An outcome that a retry has kept from before the failure, or that was inherited from another run, does not
        count.
        """
        record = self.last_delivered
        # Inherited records have no code version (`code`). `record.last` is the record's newest event.
        return record is not None and record.code is not None and record.last.number > self.history.retry_event_number

    def is_beside_continue(self, position: str) -> bool:
        """Return whether a branch parallel to `position` has called `ctx.continue_with`.

        The input of the next chapter is then fixed, so whatever the code changes at `position` is lost.
        """
        return any(are_concurrent(position, continued_position) for continued_position in self.continue_positions)

    def expect(self, unclaimed: dict[str, Recorded]) -> None:
        """Begin a pass by setting the open operations that the code has to call, by position."""
        self.unclaimed = unclaimed

    def claim(self, position: str) -> None:
        """Note that the code has made a call at `position`. This does nothing if no open operation is there."""
        self.unclaimed.pop(position, None)

    def advance(self) -> None:
        """Count the next outcome as delivered."""
        self.delivered += 1

    def skip(self, position: str) -> None:
        """Skip the `expected` record, which is at `position`, as if the code had received or claimed it.

        Only `_runtime/operations/sagas/supervisor.py` does this.
        """
        if position == self.next_position:
            self.advance()
        else:
            self.claim(position)

    def set_awaits_hosts(self, awaits_hosts: bool) -> None:
        """Set whether hosted code is running whose end the next outcome may have to wait for."""
        self.awaits_hosts = awaits_hosts

    def decline_patch(self, patch: str, position: str) -> None:
        """Note that `ctx.patched` has returned False because the journal does not have the patch."""
        self.declined_patches.setdefault(patch, position)

    def set_continue_positions(self, positions: Iterable[str]) -> None:
        """Replace the positions at which this pass has called `ctx.continue_with`."""
        self.continue_positions = tuple(positions)
