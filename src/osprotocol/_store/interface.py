"""The port of the engine: a store that keeps runs."""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._store.queries import Words
from osprotocol._store.reader import Reading as Reading
from osprotocol._store.transaction import Change, Operation, Transaction


class Group:
    """A finished group: every operation with its outcome, what they changed, and what others had changed before."""

    __slots__ = ("changes", "claimed", "doubtful", "external_changes", "operations")

    def __init__(self, operations: list[Operation]) -> None:
        self.operations = operations
        self.changes: dict[int, Change] = {}
        self.claimed: list[tuple[RunState, list[Event]]] = []
        self.doubtful: list[RunState] = []
        self.external_changes: dict[int, Change] = {}

    def add(self, later: Group) -> None:
        """Add what was committed right after it, for those who are told both at once."""
        for changes in (later.external_changes, later.changes):
            for number, (state, events) in enumerate(self.claimed):
                change = changes.get(state.key)
                if change is not None:
                    self.claimed[number] = change.state, [*events, *change.events]
            merge_changes(self.changes, changes)
        # Whoever could be claimed later had not been claimed by what failed.
        claimed = {state.key for state, _ in later.claimed}
        self.doubtful = [state for state in self.doubtful if state.key not in claimed] + later.doubtful
        self.claimed += later.claimed


def merge_changes(known: dict[int, Change], more: dict[int, Change]) -> None:
    """Add later changes to earlier ones of the same runs."""
    for key, change in more.items():
        before = known.get(key)
        known[key] = change if before is None else Change(change.state, [*before.events, *change.events])


class Living(Protocol):
    """Which workers live, whatever their clocks say."""

    @property
    def ends_with_process(self) -> bool:
        """Whether others see at once that a worker's process has ended, without being told."""

    @property
    def is_late(self) -> bool:
        """Whether others may take this process for dead."""

    @property
    def revision(self) -> int | None:
        """Changes when workers have come, changed or died. None where only a look at their rows tells."""

    def register(self, worker: int) -> None:
        """This process is that worker, until it ends or says otherwise."""

    def unregister(self, worker: int) -> None:
        """It is no longer."""

    def is_alive(self, worker: int) -> bool:
        """Whether the worker's process lives."""


class Store(Protocol):
    """Where runs are kept, as one process has it open.

    Attributes:
        words: what it says in its own way of SQL.
        lock: held by whoever commits.
        owner: key of this process's worker.
        owned: the runs that it holds.
        after: called in each transaction, before it is committed.
        concerned: which of some runs anybody here wants to know of, whoever changes them.
        others_wrote: another process has committed since this was set to False.
        ready: about how many runs others have left for anybody to claim since this was set to 0.
        due_at: the earliest instant at which something is due in a run that others changed since this was set to None.
        news, deletions, commits: how often others committed, runs were deleted, and this process committed.
    """

    words: Words
    lock: threading.Lock
    owner: int | None
    owned: dict[int, RunState]
    after: Callable[[Transaction], None]
    watched_among: Callable[[set[int]], set[int]]
    has_external_commits: bool
    ready: int
    due_at: int | None
    news: int
    deletions: int
    commits: int

    @property
    def path(self) -> Path | None:
        """The file that it is; None for a server's."""

    @property
    def here(self) -> Reading:
        """Answers the event loop's own questions."""

    @property
    def is_local(self) -> bool:
        """Whether that takes microseconds; else only rare questions are asked `here`."""

    @property
    def lag_s(self) -> float:
        """How long it takes to notice the commits of other processes, if they cannot tell of them; else zero."""

    @property
    def living(self) -> Living:
        """Which workers live."""

    def check_usable(self) -> None:
        """Refuse a closed store, and one that a fork inherited."""

    def check_file(self, *, closely: bool = True) -> None:
        """Refuse a store that was removed or replaced."""

    def commit(self, operations: list[Operation]) -> Group:
        """Do every operation in one transaction; those that are refused have their error."""

    async def join_within(self, connection: Any, start: Start, quota: Quota) -> tuple[int, str] | None:
        """Row and id of the run that a start joins, as a connection of the caller sees the line."""

    async def start_within(self, connection: Any, start: Start) -> tuple[RunState, bool]:
        """Store a run in the transaction that a connection of the caller is in; False if its id was there."""

    async def add_starters_within(self, connection: Any, key: int, names: tuple[str, ...]) -> None:
        """Add starters to a run that only the transaction of that connection has so far."""

    def begin_at_once(self, operations: list[Operation]) -> bool:
        """Begin the transaction of the commit that follows; False if it would wait for another process."""

    def poll(self) -> dict[int, Change] | None:
        """What other processes did; None when it cannot be said now."""

    def is_behind(self) -> bool:
        """Whether somebody committed since we looked last."""

    def open_reading(self, is_abandoned: Callable[[], bool]) -> Reading:
        """One more way to ask, for any thread; an answer that `is_abandoned` is given up."""

    def backup(self, target: Path, now: int) -> None:
        """Copy everything into a new file, as of one commit."""

    def shrink(self) -> bool:
        """Give some of the space of deleted rows back to the file system. Returns whether there is more."""

    def set_close_timeout(self, seconds: float) -> None:
        """The client closes: wait no longer than that for a store that does not answer."""

    def close(self) -> None:
        """Let go of it; what was committed stays."""


class Notice(Protocol):
    """Something that the system makes readable when another process has written.

    Attributes:
        is_exact: what was written can be read at once; else it appears some time after.
    """

    is_exact: bool

    def fileno(self) -> int:
        """Its descriptor."""

    def drain(self) -> None:
        """Take what has been told so far, so that the descriptor is not readable any more."""

    def close(self) -> None:
        """Be told no more."""
