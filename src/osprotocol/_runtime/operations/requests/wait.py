"""`RequestWait`: opens a request or finds it open, and suspends a branch until it has closed."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from functools import partial
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.open_request import check_open_request_limit
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.outcome_queue import Moment
from osprotocol._runtime.operations.lookups import find, look_up
from osprotocol._runtime.signals import BranchStopped
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Change, Operation, Transaction
from osprotocol._values.json import decode
from osprotocol.errors import (
    FencedError,
    InvalidTransitionError,
    StoreError,
)


class RequestWait(ABC):
    """The wait of one branch for the request at a position. Subclasses say what is asked, and what an answer means."""

    def __init__(self, attempt: Attempt, branch: Branch, position: str) -> None:
        self.attempt = attempt
        self.branch = branch
        self.position = position
        self._wait = Wait()

    @abstractmethod
    def open(self, transaction: Transaction) -> Any:
        """Open the request."""

    @abstractmethod
    def on_decided(self, request: RequestState) -> None:
        """Pass the outcome of the closed request to `deliver`, or reject its answer."""

    async def outcome(self, *, is_opened: bool) -> Any:
        """Return what `deliver` gets. `is_opened` means that an earlier pass has opened the request."""
        attempt, scheduler = self.attempt, self.attempt.scheduler
        existing = None
        if is_opened:
            existing = await self._find_existing()
        elif not self.branch.rolls_back:
            # Checked here, where the error cannot arrive after the run has left memory.
            check_open_request_limit(attempt.claim.id, scheduler.awaited_requests)
        scheduler.listen(self.position, self._on_closed)
        if existing is None or existing.status == "cancelled":
            self._send_opening()
        else:
            self._on_found(existing)
        return await scheduler.outcome(self.branch, self.position, self._wait, is_request=True)

    @property
    def is_waiting(self) -> bool:
        """Whether the branch still wants an outcome."""
        return self.position in self.attempt.scheduler.answers

    def deliver(self, request: RequestState, value: Any, entry: c.Entry | None = None) -> None:
        """End the wait when it is the turn of this outcome, and record `entry` then."""
        self.attempt.scheduler.listen(self.position, None)
        moment = _moment_of(self.attempt, self.position, request)
        self.before_delivery(request, moment)
        self.attempt.outcome_queue.add(moment, self.branch, self._wait, entry, value)

    def before_delivery(self, request: RequestState, moment: Moment) -> None:  # noqa: B027 - it is optional
        """Note that the outcome of the closed request is about to be delivered."""

    def _send_opening(self) -> None:
        # The commit may bring the outcome: a message may already be stored. Nothing would wake a parked rollback for
        # work that has ended just before it.
        done = self.attempt.scheduler.expect(self._on_opened, is_busy=self.branch.rolls_back, for_outcome=True)
        self.attempt.write_buffer.transact(self.open, done)

    async def _find_existing(self) -> RequestState | None:
        request = newest_in_state(self.attempt.claim.state, self.position)
        if request is not None and request.status == "open":
            return request
        request = await find(self.attempt, self.branch, partial(read_newest, self.attempt.claim.key, self.position))
        if self.branch.is_stopped:
            raise BranchStopped
        return request

    def _on_opened(self, operation: Operation) -> None:
        attempt = self.attempt
        if isinstance(operation.error, StoreError | FencedError):
            attempt.claim.lose(operation.error)
        elif isinstance(operation.error, InvalidTransitionError) and not attempt.cancellation.is_delivered:
            pass  # a cancel came first, and is delivered to this wait
        elif operation.error is not None:
            attempt.scheduler.throw(self._wait, operation.error)
        elif not attempt.claim.is_over:
            self._on_found(getattr(operation.result, "reply", None))  # a carried request may be decided already
        attempt.pump()

    def _on_closed(self, changes: Mapping[int, Change]) -> None:
        claim = self.attempt.claim
        request = newest_in_state(claim.state, self.position)
        if request is None:
            look_up(self.attempt, partial(read_newest, claim.key, self.position), self._on_found)
        else:
            self._on_found(request)

    def _on_found(self, request: RequestState | None) -> None:
        if request is None or request.status == "open" or not self.is_waiting:
            return
        if request.status != "cancelled":
            self.on_decided(request)
        elif self.branch.rolls_back:  # the cancel that has closed it does not end this wait
            self._send_opening()


def _moment_of(attempt: Attempt, position: str, request: RequestState) -> Moment:
    """Return when a closed request was decided. For a message that is when it was sent, for an expiry the deadline."""
    event = attempt.history.take_answer(position)
    data = {} if event is None or event.at != request.closed_at else decode(event.value)
    is_recorded = data.get("requestId") == request.id  # false if it was decided between two chapters
    if request.status == "expired":
        return Moment(request.expires_at or 0, int(request.id.rpartition("-")[2]), is_early=not is_recorded)
    if event is None or not is_recorded:
        return Moment(request.closed_at or 0, attempt.claim.seen + 1, is_early=True)
    if "sent" in data:
        return Moment(data["sent"]["at"], data["sent"]["afterEvent"], data["message"], is_early=True)
    return Moment(event.at, event.number, data.get("message", 0))


def newest_in_state(state: RunState, position: str) -> RequestState | None:
    """Return the newest request at a position from the run's state, which has the open ones and the last closed."""
    for request in reversed(state.requests):
        if request.position == position:
            return request
    return None


def read_newest(run: int, position: str, reader: Reader) -> RequestState | None:
    """Read the newest request at a position from the store."""
    rows = reader.rows("request_at", (run, position))
    return RequestState._make(rows[0]) if rows else None
