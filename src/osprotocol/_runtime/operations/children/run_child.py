"""Child runs: starts one at a position of the code, and delivers its outcome."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from functools import partial
from typing import Any

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.completion import cancel_for_children
from osprotocol._lifecycle.formats import STOPPED_WORK
from osprotocol._lifecycle.pauses import pause_for_children
from osprotocol._lifecycle.positions import after, host_of
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.describe import (
    CallArguments,
    old_child_digest,
)
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait, Withdrawn
from osprotocol._runtime.core.outcome_queue import Moment
from osprotocol._runtime.failures import note_items
from osprotocol._runtime.operations.children.outcomes import (
    WITHDRAWN,
    lost_outcome,
    outcome_of,
    read_outcomes,
    request_outcome,
)
from osprotocol._runtime.operations.children.run_call import RunCall, has_input
from osprotocol._runtime.operations.lookups import fetch, find
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded, load, replay_outcome, take_reusable
from osprotocol._runtime.operations.requests.uncertain_calls import ask_before_start
from osprotocol._runtime.operations.requests.unread_rejections import pass_rejections
from osprotocol._runtime.operations.steps.failed_items import item_of_child, outcome_with_item
from osprotocol._runtime.replay.records import Previous, Recorded, is_decided
from osprotocol._runtime.retry_later import RequestedDelays
from osprotocol._runtime.signals import BranchStopped
from osprotocol._store.reader import last_successor
from osprotocol._store.transaction import Change, Operation, Transaction
from osprotocol._text.excerpts import items_in
from osprotocol._values.json import decode, encode
from osprotocol._values.large import needs_loading, value_in, with_last_field
from osprotocol._values.serialization.roundtrip import Loss
from osprotocol.errors import (
    ChildFailedError,
    InvalidOptionError,
    InvalidTransitionError,
    InvalidValueError,
    LimitExceededError,
    RecordedTraceback,
)
from osprotocol.protocol.run import refuse_connection
from osprotocol.workflow import Workflow


class _ChildCall(RunCall):
    """One call of `ctx.run`.

    Attributes:
        id: of the child run.
        key: its row key, if this pass started it.
        branch: the branch that waits for it.
        arguments: those of the call, for the excerpt of its item if it fails.
        wait: what the code waits on.
    """

    __slots__ = ("arguments", "branch", "id", "key", "wait")
    wait: Wait

    def __init__(
        self, attempt: Attempt, branch: Branch, workflow: Workflow[..., Any], arguments: CallArguments, data: bytes
    ) -> None:
        super().__init__(attempt, branch.next_position(), workflow, data)
        self.branch = branch
        self.arguments = arguments
        self.id = ""
        self.key = 0

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        if recorded.digest == self.digest:
            return None
        if self.is_first_release(recorded) or recorded.digest == old_child_digest(self.data):
            return None  # even if the child run has been pruned
        return None if has_input(self.attempt, recorded, self.workflow, self.data) else self.show()

    def is_first_release(self, recorded: Recorded) -> bool:
        """Return whether a record is the one that the first release wrote for this call."""
        return first_release.recorded_child(self.attempt.claim.state, recorded, self.data)

    def load(self, outcome: str) -> object:
        return decode(outcome)["status"] != "completed" or self.workflow.output.load(value_in(outcome, "result"))

    def entry(self, type: str, value: str) -> c.Entry:
        digest = self.stored_digest(lost_race=self.branch.is_beaten)
        return c.Entry(type, self.position, self.name, digest, None, value)

    def ended(self, changes: Mapping[int, Change]) -> None:
        """Deliver the outcome if the child run has ended, in one of these changes or earlier."""
        change = changes.get(self.key)
        if change is not None and change.events and change.events[-1].type == "run.completed":
            self.finish(outcome_of(change.state, change.events[-1].value, None))
        else:
            request_outcome(self.attempt, self.id, self._finish_with_item)
            self._limit_wait()

    def _limit_wait(self) -> None:
        """Let a race wait only for the cleanup time if its loser's cleanup needs attention, which may take days."""
        attempt = self.attempt
        held = next((one for one in attempt.history.held_children if self.id in (one.value or "")), None)
        if held is not None and self.position in attempt.scheduler.answers and self.branch.has_lost:
            entry = self.entry("child.completed", lost_outcome(self.id))
            until = held.at + attempt.cancellation.clock.period_us
            attempt.outcome_queue.add_timer(
                until, attempt.claim.state.paused_us, held.number, self.branch, self.wait, entry
            )

    def _finish_with_item(self, outcome: str | None) -> None:
        """Deliver an outcome that may be a failure, which then names its item."""
        if outcome is not None and not needs_loading(outcome):  # only a result is ever large
            outcome = outcome_with_item(outcome, self.branch, self.workflow, self.arguments)
        self.finish(outcome)

    def finish(self, outcome: str | None) -> None:
        """Deliver the outcome, if there is one and the code still waits for it."""
        attempt = self.attempt
        if outcome is not None and needs_loading(outcome):
            fetch(attempt, outcome, self.finish)
        elif outcome and self.position in attempt.scheduler.answers and not self._is_cancelled_with_parent(outcome):
            attempt.scheduler.listen(self.position, None)
            event = attempt.history.take_answer(self.position)
            if event is not None and self.id in (event.value or ""):
                moment = Moment(event.at, event.number)
            else:  # it ended during an earlier attempt, or the event has not reached this process yet
                moment = Moment(attempt.worker.clock.now(), attempt.claim.seen + 1)
            attempt.outcome_queue.add(moment, self.branch, self.wait, self.entry("child.completed", outcome), outcome)

    def _is_cancelled_with_parent(self, outcome: str) -> bool:
        """Return whether the child run was cancelled with its parent, whose code then gets the cancel instead.

        A queued child run ends in the commit that cancels its parent.
        """
        return self.attempt.barrier.is_cancel_pending and decode(outcome)["status"] == "cancelled"

    def withdraw(self) -> None:
        """Cancel the child run, whose outcome is no longer needed."""
        attempt = self.attempt
        cancel = c.Cancel(f"run:{attempt.claim.id}", WITHDRAWN, following=True)

        def begin(transaction: Transaction) -> None:
            # The start may be part of this transaction: it has set the key by now, and `find` would not see it.
            child = transaction.state(self.key) if self.key else transaction.find(self.id)
            if child is not None:
                transaction.apply(child.key, cancel)

        attempt.write_buffer.transact(begin, lambda operation: None)
        self._limit_wait()

    def use_previous_outcome(self, run_id: str, error: InvalidTransitionError) -> None:
        """Use the outcome of the previous child run, because that run cannot be continued."""

        def on_outcome(outcome: str | None) -> None:
            if outcome is None or error.run_id != run_id:  # it is still running, or it or a child of it was deleted
                # No record has this error, so code that caught it and went on could not be replayed.
                self.attempt.scheduler.throw(self.wait, self.attempt.diagnostics.record(error))
                return
            self.id = run_id
            if outcome == lost_outcome(run_id) and host_of(self.position):  # this caller has not withdrawn it
                outcome = encode({**decode(outcome), "error": None})
            self.attempt.journal.record(self.entry("child.started", encode({"runId": run_id})))
            self._finish_with_item(outcome)

        request_outcome(self.attempt, run_id, on_outcome)


async def run_child(
    attempt: Attempt, branch: Branch, workflow: Workflow[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Any:
    """Return the output of a child run, or raise its failure: replay it, reuse it, or start it and wait."""
    _check_depth(attempt)
    try:
        data, losses = workflow.parameters.dump_with_losses(args, kwargs)
    except InvalidValueError as error:
        note_items(error, item_of_child(branch, workflow, (args, kwargs)))
        raise
    _check_options(workflow)
    child = _ChildCall(attempt, branch, workflow, (args, kwargs), data)
    recorded = check_recorded(attempt, child.position, child)
    await pass_rejections(attempt, branch, child.description, is_new=recorded is None)

    # Replay it: the journal has its outcome at this position.
    if recorded is not None and recorded.completed is not None:
        replayed = await replay_outcome(attempt, branch, child.position, recorded.completed)
        return _outcome(child, replayed, recorded)

    # Reuse it: an earlier attempt has made the same call, or a person gives its outcome.
    earlier = recorded or await _take_reusable(child)
    if earlier is None:
        workflow.output.check()
        if chosen := await _ask_if_in_doubt(child):
            return _outcome(child, chosen.value, None)
        _check_new_start(child, losses)
    elif earlier.completed is not None:
        return _outcome(child, earlier.completed, earlier)

    # Start it, unless it is running already, and wait.
    await _pass_boundary(child, recorded)
    await _start_or_adopt(child, earlier)
    return _outcome(child, await _wait_for_end(child), recorded)


def _check_depth(attempt: Attempt) -> None:
    depth = attempt.claim.state.depth + 1
    if depth > limits.CHILD_DEPTH:
        raise LimitExceededError("nested child runs", depth, "CHILD_DEPTH", limits.CHILD_DEPTH)


def _check_options(workflow: Workflow[..., Any]) -> None:
    refuse_connection(workflow.run_options)
    if workflow.run_options.idempotency_key is not None:
        raise InvalidOptionError("idempotency_key", "is not allowed for a child run, which its parent starts only once")


def _check_new_start(child: _ChildCall, losses: Collection[Loss]) -> None:
    """Check what a recorded child run is excused from, since it may have begun before these checks existed."""
    attempt, workflow = child.attempt, child.workflow
    if workflow.run_options.has_functions:
        attempt.worker.check_options(workflow, workflow.run_options)
    if losses:
        report_losses(attempt, workflow.parameters.what, list(losses), is_input=True, strict=workflow.strict)


async def _ask_if_in_doubt(child: _ChildCall) -> c.Entry | None:
    """Return the outcome that a person chooses for a call that may repeat an earlier one; None to start the run."""
    attempt = child.attempt
    may_repeat = attempt.history.retry_event or attempt.matcher.provisional
    if not may_repeat:
        return None
    outcome_with = partial(with_last_field, '{"runId":"","status":"completed","error":null,"result":')
    return await ask_before_start(attempt, child.branch, child, child.workflow.output, outcome_with)


async def _pass_boundary(child: _ChildCall, recorded: Recorded | None) -> None:
    """Wait until something new may start. A `recorded` child run is awaited even if a cancel or a stop comes first."""
    attempt = child.attempt
    try:
        await attempt.pass_boundary(child.branch, durable=False)
    except asyncio.CancelledError:
        if recorded is not None and attempt.cancellation.is_delivered:
            attempt.cancellation.add_child(child.position, child.name, recorded.run_id or "")
        raise
    except BranchStopped:
        if recorded is None or recorded.begun is None:
            raise
        # It was still running when its group stopped, and the process that should have awaited it is gone.
        child.id = decode(recorded.begun.value)["runId"]
        if child.branch.has_lost:
            child.withdraw()
        is_cancel_ahead = attempt.history.cancel.at is not None and not attempt.cancellation.is_delivered
        has_waited_until_cancel = is_cancel_ahead and recorded.format >= STOPPED_WORK
        if attempt.history.has_passed(after(child.position)) and not has_waited_until_cancel:
            raise  # the code continued without it


async def _start_or_adopt(child: _ChildCall, earlier: Recorded | None) -> None:
    """Give the call its run, and listen for the end of that. The run of an `earlier` record may have ended."""
    attempt = child.attempt
    child.wait = Wait()
    child.note_generated_values()
    previous = None if earlier is None else await _find_previous(child, child.branch, earlier)
    if not child.id:
        _start(child, previous)
    attempt.scheduler.listen(child.position, child.ended)
    attempt.cancellation.set_draining(child.position, child)
    if earlier is not None:
        if child.branch.has_lost:
            attempt.outcome_queue.withdraw(child.branch, child.wait)
        child.ended({})


async def _wait_for_end(child: _ChildCall) -> Event | str:
    """Return the outcome of the child run. After a cancel, the cleanup waits for it instead."""
    attempt = child.attempt
    try:
        outcome: Event | str | None = await attempt.scheduler.outcome(child.branch, child.position, child.wait)
    except asyncio.CancelledError:
        if attempt.cancellation.is_delivered:
            attempt.cancellation.add_child(child.position, child.name, child.id)
        raise
    finally:
        attempt.cancellation.set_draining(child.position, None)
    return outcome or lost_outcome(child.id)


async def _take_reusable(child: _ChildCall) -> Recorded | None:
    if not child.attempt.history.reusable:
        return None
    if child.branch.race is not None:
        await _drop_withdrawn(child)
    return await take_reusable(child.attempt, child.branch, child.position, child)


async def _drop_withdrawn(child: _ChildCall) -> None:
    """Discard the outcome of a child run whose race a failure ended in an earlier attempt.

    Unless the call loses again, a new child run starts.
    """
    attempt = child.attempt
    for reusable in attempt.history.reusable.at(child.position):
        ended = reusable.completed
        if reusable.kind != "child" or ended is None:
            continue
        was_stopped_by_failure = _is_withdrawn(ended) and not reusable.details.lost_race
        if was_stopped_by_failure:
            await attempt.pass_boundary(child.branch, durable=False)
            await attempt.outcome_queue.await_old_turn(child.branch, ended)
            attempt.history.reusable.take(child.position, "child", reusable.name, reusable.digest)


def _is_withdrawn(ended: Event) -> bool:
    outcome = decode(ended.value)
    return outcome["status"] != "completed" and (outcome.get("error") or {}).get("type") == Withdrawn.__name__


async def _find_previous(child: _ChildCall, branch: Branch, recorded: Recorded) -> Previous | None:
    """Return the earlier child run to continue, if there is one.

    If that run is recorded at this position, or has completed for this run alone, adopt it as `child.id` instead.
    """
    attempt = child.attempt
    if recorded.begun is None:
        return None
    previous_id = str(decode(recorded.begun.value)["runId"])
    if child.position in attempt.history.recorded:
        child.id = previous_id
        return None
    how = decode(recorded.begun.value).get("repeat", "retry")
    if how == "fork":
        return Previous(previous_id, how)
    newest = await find(attempt, branch, lambda reader: last_successor(reader.find, previous_id))
    if newest is not None and newest.id != previous_id:
        previous_id, how = newest.id, how if newest.parent in (None, attempt.claim.key) else "again"
    ended = (await find(attempt, branch, partial(read_outcomes, [previous_id]))).get(previous_id)
    if how == "retry" and ended is not None and decode(ended)["status"] == "completed":
        child.id = previous_id  # it was continued meanwhile
        return None
    return Previous(previous_id, how)


def _start(child: _ChildCall, previous: Previous | None) -> None:
    """Start the child run. It continues the run `previous`, if there is one."""
    attempt, parent = child.attempt, child.attempt.claim.state
    start = child.start_command()
    entry = child.entry("child.started", encode({"runId": start.id}))
    child.id, is_cleanup = start.id, attempt.cancellation.is_cleaning_up

    def begin(transaction: Transaction) -> Any:
        child.key = 0  # a try that was not committed may have set it
        attempt.claim.record_in(transaction, entry)
        state = attempt.worker.start_child(transaction, start, parent, child.position, previous)
        child.key = state.key
        parent_state = transaction.state(attempt.claim.key)
        # A cancel, pause or gate that came first has reached only the child runs that existed then.
        if parent_state.cancel == "cancelling" and not is_cleanup:
            transaction.apply(state.key, cancel_for_children(parent_state))
        elif (pause := pause_for_children(parent_state)) is not None:
            transaction.apply(state.key, pause)

    def on_started(operation: Operation) -> None:
        if isinstance(operation.error, InvalidTransitionError) and previous is not None:
            child.use_previous_outcome(previous.run_id, operation.error)
        elif operation.error is not None:
            attempt.claim.lose(operation.error)
        elif attempt.scheduler.runnable == 0:
            attempt.pump()

    # Until the commit, it is unknown whether a child run exists that can wake this run.
    attempt.write_buffer.transact(begin, attempt.scheduler.expect(on_started, is_busy=True, for_outcome=False))
    attempt.worker.remember_options(start.id, child.workflow.run_options)


def _outcome(child: _ChildCall, value: Any, recorded: Recorded | None) -> Any:
    text: str = (value.value or "null") if isinstance(value, Event) else value
    outcome = decode(text)
    workflow, position = child.workflow, child.position
    if outcome["status"] == "completed":
        what = f"result of child run {workflow.name}"
        return load(child.attempt, position, what, workflow.output.load, value_in(text, "result"), workflow.output)
    error = outcome.get("error") or {}
    failure = ChildFailedError(
        outcome["runId"], workflow.name, outcome["status"], error.get("type", ""), error.get("message", ""), position
    )
    if recorded is not None and child.is_first_release(recorded):
        first_release.restore_text(failure)
    failure.__cause__ = RecordedTraceback(error["traceback"]) if error.get("traceback") else None
    failure._cancel_reason = outcome.get("reason")
    child.attempt.local(RequestedDelays).note(position, error.get("details") or {})
    failure.__osp_position__ = position  # type: ignore[attr-defined]
    failure.__osp_terminal__ = is_decided(outcome)  # type: ignore[attr-defined]
    note_items(failure, items_in(outcome.get("details")))
    raise failure
