"""Opens a request, and suspends a branch until that request has closed.

A *request* is a stored question to a person, or a wait for a message. It stays open while the run is parked, so a later
pass has to find it again, and may find it already answered. `RequestWait` handles that for the requests of workflow
code and for the runtime's own attention requests. It passes each answer through the attempt's `OutcomeQueue`, so that
branches receive their outcomes in the order in which those happened.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from functools import partial
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.open_request import check_open_request_limit
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.outcome_queue import Moment
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.operations.store_reads import await_read, start_read
from osprotocol._runtime.signals import BranchStopped
from osprotocol._store.interface import Reader
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Change, Transaction
from osprotocol._values.json import decode
from osprotocol.errors import (
    FencedError,
    InvalidTransitionError,
    StoreError,
)


class RequestWait(ABC):
    """The wait of one branch for the request at a position.

    A subclass implements `open`, which says what is asked, and `on_decided`, which says what an answer means. The
    subclasses are in `ask.py`, `outcome_requests.py` and `sagas/questions.py`. The order is:

    1. The branch awaits `outcome` once. That has `open` called in a commit, unless the request exists.
    2. The request closes. If it was answered or has expired, it is *decided*, and `_on_found` calls `on_decided`.
    3. `on_decided` calls `deliver`, and `outcome` returns. Or it rejects the answer, and is called again for the next
       one.

    A request can also close as ``cancelled``. That gives no outcome, and only the branch of a saga's rollback asks
    again.
    """

    def __init__(self, attempt: Attempt, branch: Branch, position: str) -> None:
        self.attempt = attempt
        self.branch = branch
        self.position = position
        self._wait = Wait()

    @abstractmethod
    def open(self, transaction: Transaction) -> Any:
        """Open the request in a transaction. Return the command's `Decision`, or None if there is none to inspect."""

    @abstractmethod
    def on_decided(self, request: RequestState) -> None:
        """Handle a request that was answered or has expired: pass its outcome to `deliver`, or reject the answer."""

    async def outcome(self, *, is_opened: bool) -> Any:
        """Open the request if necessary, wait until it closes, and return the value that is passed to `deliver`.

        `is_opened` says that an earlier pass has opened the request. It is opened again only if it was cancelled since.
        """
        attempt, scheduler = self.attempt, self.attempt.scheduler
        existing = None
        if is_opened:
            existing = await self._find_existing()
        elif not self.branch.rolls_back:
            # Check the limit before the commit. An error from the commit could arrive after the run has been unloaded.
            check_open_request_limit(attempt.claim.id, scheduler.awaited_requests)
        # The listener stays until `deliver` removes it. `is_waiting` tests for its presence.
        scheduler.listen(self.position, self._on_closed)
        if existing is None or existing.status == "cancelled":
            self._send_opening()
        else:
            self._on_found(existing)
        return await scheduler.wait_for_outcome(self.branch, self.position, self._wait, is_request=True)

    @property
    def is_waiting(self) -> bool:
        """Whether the branch is still waiting, and no outcome has been queued for it."""
        return self.position in self.attempt.scheduler.answer_handlers

    def deliver(self, request: RequestState, value: Any, entry: c.Entry | None = None) -> None:
        """Queue `value` for the waiting branch. When its turn comes, `entry` is recorded in the journal, if given."""
        self.attempt.scheduler.listen(self.position, None)
        moment = _moment_of(self.attempt, self.position, request)
        self.before_delivery(request, moment)
        self.attempt.outcome_queue.add(moment, self.branch, self._wait, entry, value)

    def before_delivery(self, request: RequestState, moment: Moment) -> None:  # noqa: B027 - it is optional
        """Let a subclass do bookkeeping before the outcome is queued. `moment` says when the request was decided."""

    def _send_opening(self) -> None:
        """Queue the transaction that calls `open`. `_on_opened` is called after its commit."""
        # `for_outcome`: the commit itself may produce the outcome, because a message may already be stored. `is_busy`
        # keeps a rollback from being parked meanwhile: nothing would wake it for work that has ended just before the
        # commit.
        done = self.attempt.scheduler.track_work(self._on_opened, is_busy=self.branch.rolls_back, for_outcome=True)
        self.attempt.write_buffer.transact(self.open, done)

    async def _find_existing(self) -> RequestState | None:
        """Return the newest request at this position; None if there is none."""
        request = newest_request_in(self.attempt.claim.state, self.position)
        if request is not None and request.status == "open":
            return request
        request = await await_read(
            self.attempt, self.branch, partial(read_newest_request, self.attempt.claim.key, self.position)
        )
        if self.branch.is_stopped:
            raise BranchStopped
        return request

    def _on_opened(self, operation: Operation) -> None:
        """Handle the commit that was to open the request."""
        attempt = self.attempt
        if isinstance(operation.error, StoreError | FencedError):
            attempt.claim.lose(operation.error)
        elif isinstance(operation.error, InvalidTransitionError) and not attempt.scope.is_cancelled:
            pass  # a cancel came first, and is delivered to this wait
        elif operation.error is not None:
            attempt.scheduler.throw(self._wait, operation.error)
        elif not attempt.claim.is_over:
            # a request that is carried over from the previous chapter may be decided already
            self._on_found(getattr(operation.result, "reply", None))
        attempt.pump()

    def _on_closed(self, changes: Mapping[int, Change]) -> None:
        """Look up the request after an event has reported that it is closed."""
        claim = self.attempt.claim
        request = newest_request_in(claim.state, self.position)
        if request is None:
            start_read(self.attempt, partial(read_newest_request, claim.key, self.position), self._on_found)
        else:
            self._on_found(request)

    def _on_found(self, request: RequestState | None) -> None:
        """Act on the current state of the request, if it is closed and the branch still waits for it."""
        if request is None or request.status == "open" or not self.is_waiting:
            return
        if request.status != "cancelled":
            self.on_decided(request)
        elif self.branch.rolls_back:  # the run's cancel has closed the request, but a rollback still needs the answer
            self._send_opening()


def _moment_of(attempt: Attempt, position: str, request: RequestState) -> Moment:
    """Return when a closed request was decided, and remove its closing event from the history.

    The `Moment` sets the outcome's place in the `OutcomeQueue`: by instant, then by event number, then by message
    number. `is_early` says that the outcome happened before the code waited for it. For a message, the instant is when
    it was sent. For an expiry, it is the deadline.
    """
    event = attempt.history.take_answer(position)
    # The event may be missing, or may have closed an earlier request at this position.
    fields = {} if event is None or event.at != request.closed_at else decode(event.value)
    is_recorded = fields.get("requestId") == request.id  # false if the request was decided between two chapters
    if request.status == "expired":
        return Moment(request.expires_at or 0, request.opening_event, is_early=not is_recorded)
    if event is None or not is_recorded:
        # There is no event to take the number from, so use the number that the run's next event will get.
        return Moment(request.closed_at or 0, attempt.claim.last_seen_event + 1, is_early=True)
    # The message was already stored when the code began to wait.
    if "sent" in fields:
        return Moment(fields["sent"]["at"], fields["sent"]["afterEvent"], fields["message"], is_early=True)
    return Moment(event.at, event.number, fields.get("message", 0))


def newest_request_in(state: RunState, position: str) -> RequestState | None:
    """Return the newest request at a position that the run's state has; None if it has none.

    The state has only the open requests and those that closed last. `read_newest_request` also finds older ones.
    """
    for request in reversed(state.requests):
        if request.position == position:
            return request
    return None


def read_newest_request(run_key: int, position: str, reader: Reader) -> RequestState | None:
    """Read the newest request at a position from the store; None if there is none."""
    rows = reader.rows("request_at", (run_key, position))
    return RequestState._make(rows[0]) if rows else None
