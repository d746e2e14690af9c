"""Stops a run whose code is about to act as if a rejected approval had been granted.

An `Approval` is always true, because released code such as ``if approval and not approval.approved`` relies on that. So
we observe what the code does with one that was not granted. Only that and the journal count, and never the lifetime of
an object: a first pass, a replay and a warm run come to the same conclusion.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from types import FrameType

from osprotocol._introspection.approval_uses import Use, is_dropped_by, reads_verdict_below, use_of_result
from osprotocol._introspection.call_sites import CallSite, location_of
from osprotocol._introspection.stacks import current_line
from osprotocol._introspection.user_code import is_users_frame
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.holds import REJECTION
from osprotocol._lifecycle.positions import is_beside
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, StopWait, stack_of
from osprotocol._runtime.core.diagnostics import UnreadRejection
from osprotocol._runtime.stored.events import PATCH
from osprotocol._runtime.stored.markers import QuestionedRejection
from osprotocol._store.transaction import Operation, Transaction
from osprotocol._values.json import decode, encode
from osprotocol.protocol._observers import is_unobserved, observer_by_id
from osprotocol.protocol.request import Approval
from osprotocol.workflow import OwnCode, running

_ADVICE = "test .approved, or call .require()"

# ------------------------------------------------------------------- observing


class _Observers(set["_Observer"]):
    """Those of an attempt whose approvals have not been read."""


def observe(attempt: Attempt, branch: Branch, approval: Approval, description: str, site: CallSite) -> None:
    """Observe what a branch does with the approval that it has requested at `site`, and that was not granted."""
    observer = _Observer(attempt, branch.position, description, approval, use_of_result(site))
    dropped = f"an approval {observer.verdict}, but the code at {location_of(site)} ignores the result"
    if observer.use is Use.DROPPED:
        # An approval with a timeout and no verdict to read is a way to wait for a person, or at most that long.
        attempt.claim.warn_once(observer.note_unread(dropped, stops=approval.outcome == "rejected").warning)
        return
    attempt.local(_Observers).add(observer)
    observer_by_id[id(approval)] = observer
    if is_dropped_by(stack_of(branch)):  # through a helper or a group, where any answer may do, as in a race
        observer.note_unread(dropped, stops=False)


class _Observer:
    """Observes one approval. What steps do with it does not count, since a replay does not execute them."""

    def __init__(self, attempt: Attempt, position: str, description: str, approval: Approval, use: Use) -> None:
        self._attempt = attempt
        self._position = position
        self._description = description
        self._approval = approval
        self._is_tested = False
        self.use = use
        self.verdict = "was rejected" if approval.outcome == "rejected" else "has expired"

    def on_truth_test(self, frame: FrameType) -> None:
        if self._is_tested or not (isinstance(running.get(), OwnCode) and is_users_frame(frame)):
            return
        self._is_tested = True
        location = current_line(frame).location
        problem = f"an approval {self.verdict}, but the code at {location} only tests the object, which is always true"
        self.note_unread(problem, stops=self.use is Use.ONLY_TESTED or not reads_verdict_below(frame))

    def on_read(self) -> None:
        if isinstance(running.get(), OwnCode) and not is_unobserved.get():
            observer_by_id.pop(id(self._approval), None)
            self._attempt.local(_Observers).discard(self)
            self._attempt.diagnostics.forget_rejection(self._position)

    def note_unread(self, problem: str, *, stops: bool) -> UnreadRejection:
        """Note that the current branch continues without having read the verdict."""
        attempt = self._attempt
        branch = attempt.scheduler.branch_here()
        unread = UnreadRejection(
            position=self._position,
            description=self._description,
            ignored_at=self._position if branch is None else branch.position,
            warning=f"{problem}; {_ADVICE}",
            stops=stops,
            is_in_cleanup=attempt.cancellation.is_delivered,
        )
        attempt.diagnostics.note_rejection(unread)
        return unread


# -------------------------------------------------------------------- stopping


async def pass_rejections(attempt: Attempt, branch: Branch, effect: str, *, is_new: bool) -> None:
    """Before a branch has an effect, let an operator decide about the rejections that its code has not read.

    Args:
        attempt: has such rejections.
        branch: has just called a step, a child run or a start, or is ending the chapter.
        effect: that call in words.
        is_new: the journal does not have the call. Otherwise, it is too late to ask.

    Raises:
        Unwind, BranchStopped: as `Attempt.pass_boundary`.
    """
    unread = [
        rejection
        for rejection in attempt.diagnostics.unread_rejections.values()
        if not is_beside(rejection.ignored_at, branch.position)
    ]
    for rejection in unread:
        attempt.claim.warn_once(rejection.warning)
    while is_new and _undecided(attempt, unread):
        await attempt.pass_boundary(branch, durable=True)  # an open request holds the run, whichever branch has asked
        undecided = _undecided(attempt, unread)
        if undecided and attempt.barrier.is_cancel_held_back:
            await attempt.scheduler.wait_on(branch, StopWait())  # not even a `finally` block may go on with this call
        elif undecided:
            _ask(attempt, undecided, effect)
    for rejection in unread:
        attempt.diagnostics.forget_rejection(rejection.position)


def _undecided(attempt: Attempt, unread: Sequence[UnreadRejection]) -> list[UnreadRejection]:
    """Return those that stop the run, unless an operator has answered: with ``retry``, or by cancelling the run."""
    history = attempt.history

    def is_decided(rejection: UnreadRejection) -> bool:
        if attempt.cancellation.is_delivered and not rejection.is_in_cleanup:
            return True
        question = decode(history.markers.value_of(rejection.position, QuestionedRejection()))
        return question is not None and question["requestId"] in history.answered_holds

    return [rejection for rejection in unread if rejection.stops and not is_decided(rejection)]


def _ask(attempt: Attempt, undecided: Sequence[UnreadRejection], effect: str) -> None:
    """Open the request that holds the run, and note it at the position of each approval."""
    claim, is_in_cleanup = attempt.claim, attempt.cancellation.is_delivered
    first = undecided[0]
    others = f", and to {len(undecided) - 1} more" if len(undecided) > 1 else ""
    prompt = (
        f"{first.warning[0].upper()}{first.warning[1:]}. This applies to {first.description} at position "
        f"{first.position}{others}, so the run was stopped before {effect}. Cancel the run, or answer 'retry' to "
        "continue. Unless you have deployed a fix by then, it continues as if the approval had been granted."
    )
    payload = encode({"reason": REJECTION, "key": first.position})

    def open_request(transaction: Transaction) -> list[c.Entry]:
        if transaction.state(claim.key).cancel == "cancelling" and not is_in_cleanup:
            return []  # a cancel came first
        key, digest = transaction.next_request_key(), shown_digest(prompt, payload)
        command = c.OpenRequest(claim.epoch, key, "attention", None, prompt, payload, digest)
        value = encode({"requestId": transaction.apply(claim.key, command).reply.id})
        markers = [c.Entry(PATCH, rejection.position, QuestionedRejection.name, value=value) for rejection in undecided]
        transaction.apply(claim.key, c.Record(claim.epoch, tuple(markers)))
        return markers

    attempt.write_buffer.require_format(STABLE_REPLAY)
    attempt.write_buffer.transact(open_request, partial(_on_asked, attempt))


def _on_asked(attempt: Attempt, operation: Operation) -> None:
    if operation.error is not None:
        attempt.claim.lose(operation.error)
        return
    for marker in operation.result:
        attempt.history.note_patch(marker.position, marker.name, marker.value)
