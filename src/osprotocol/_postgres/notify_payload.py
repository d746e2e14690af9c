"""`NotifyPayload`: the notification that a process sends to the others about its commits."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from zlib import crc32

from osprotocol._lifecycle.state import RunState
from osprotocol._values.json import decode, encode

_ANY_WORKFLOW = -1
_RUNS_AT_ONCE, _MOST_WORKFLOWS = 230, 50
"""This many fit into the 8000 bytes of a notification."""


@dataclass(slots=True)
class NotifyPayload:
    """What happened in one or several commits.

    Attributes:
        first_by_run: the runs that changed, with the number of the first event that is new.
        ready: how many of them wait for a worker, or became ready in the same batch.
        due_at: the earliest instant at which one of them is due.
        has_deleted: runs were deleted.
        has_workers: workers joined, changed or left.
        is_urgent: a process may wait for it. Otherwise it only reports the progress of a worker's runs, and is batched.
        workflows: checksums of the names of those runs' workflows, or of the queues that their starts chose.
    """

    first_by_run: dict[int, int] = field(default_factory=dict)
    ready: int = 0
    due_at: int | None = None
    has_deleted: bool = False
    has_workers: bool = False
    is_urgent: bool = True
    workflows: set[int] = field(default_factory=set)

    def concerns(self, names: Iterable[str]) -> bool:
        """Return whether it may be about one of these workflows."""
        return _ANY_WORKFLOW in self.workflows or not self.workflows.isdisjoint(_checksums(frozenset(names)))

    def note_ready(self, state: RunState) -> None:
        """Add a run that has not changed, and that a worker may have missed."""
        self.ready += 1
        self.workflows.add(lane_checksum(state))

    def note_held(self, ready_at: int | None, due_at: int | None) -> None:
        """Add a run that was locked, so that a worker may have skipped it or its timer."""
        if ready_at is not None:
            self.ready += 1
            self.workflows.add(_ANY_WORKFLOW)
        self.note_due(due_at)

    def note(self, state: RunState, first: int) -> None:
        """Add a changed run, with the number of its first new event."""
        self.first_by_run[state.key] = min(first, self.first_by_run.get(state.key, first))
        self.ready += state.ready_at is not None
        self.workflows.add(lane_checksum(state))
        self.note_due(state.timer_at if state.expires_at or state.keep_us else state.due_at)

    def note_due(self, at: int | None) -> None:
        """Add a timer."""
        if at is not None:
            self.due_at = at if self.due_at is None else min(at, self.due_at)

    def add(self, other: NotifyPayload) -> None:
        """Merge another payload into this one."""
        for run, first in other.first_by_run.items():
            self.first_by_run[run] = min(first, self.first_by_run.get(run, first))
        self.ready += other.ready
        self.workflows |= other.workflows or {_ANY_WORKFLOW}
        self.note_due(other.due_at)
        self.has_deleted = self.has_deleted or other.has_deleted
        self.has_workers = self.has_workers or other.has_workers
        self.is_urgent = self.is_urgent or other.is_urgent

    def texts(self) -> Iterator[str]:
        """Yield the payload as notification texts."""
        facts = (self.due_at, self.has_deleted, self.has_workers)
        runs = [*self.first_by_run.items()]
        for start in range(0, max(1, len(runs)), _RUNS_AT_ONCE):
            some: list[tuple[int, object]] = [*runs[start : start + _RUNS_AT_ONCE]]
            if some and 0 < len(self.workflows) <= _MOST_WORKFLOWS:
                # Earlier releases accept no further field. They make a dict of the runs, which drops this entry.
                first_key, _ = some[0]
                some.insert(0, (first_key, [*self.workflows]))
            yield encode([0 if start else self.ready, *facts, some])


def parse_payloads(texts: Iterable[str]) -> NotifyPayload:
    """Parse notification texts into one merged payload."""
    merged = NotifyPayload()
    for text in texts:
        ready, due_at, has_deleted, has_workers, runs = decode(text)
        ready = len(runs) if ready is True else int(ready)  # release 62416b8 sends only whether there are any
        _, first_value = runs[0] if runs else (None, None)  # `texts` may have put the workflows there
        workflows = set(first_value) if isinstance(first_value, list) else set()
        merged.add(NotifyPayload(dict(runs), ready, due_at, has_deleted, has_workers, workflows=workflows))
    return merged


def lane_checksum(state: RunState) -> int:
    """Return what stands for a run in `NotifyPayload.workflows`."""
    return _checksum(state.queue or state.workflow)


@lru_cache(16)
def _checksums(names: frozenset[str]) -> frozenset[int]:
    return frozenset(map(_checksum, names))


@lru_cache(4_096)
def _checksum(workflow: str) -> int:
    return crc32(workflow.encode())
