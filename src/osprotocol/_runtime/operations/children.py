"""Child runs: starts one at a position of the code, and delivers its outcome."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import Any

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.completion import cancel_for_children
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._lifecycle.pauses import pause_for_children
from osprotocol._lifecycle.positions import after, host_of
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.compare import is_same_input
from osprotocol._runtime.calls.describe import (
    Arguments,
    OperationCall,
    changed_inputs,
    child_digest,
    differs_by_defaults,
    input_names,
    old_child_digest,
    without_spelling,
)
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.agenda import Moment
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait, Withdrawn
from osprotocol._runtime.core.spans import parent_here
from osprotocol._runtime.operations.child_outcomes import (
    WITHDRAWN,
    lost_outcome,
    outcome_of,
    read_outcomes,
    request_outcome,
)
from osprotocol._runtime.operations.doubts import ask_before_start
from osprotocol._runtime.operations.lookups import fetch, fetched, find
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.matching import check_recorded, load, take_reusable
from osprotocol._runtime.records import Previous, Recorded, is_decided
from osprotocol._runtime.retry_later import RequestedDelays
from osprotocol._runtime.signals import BranchStopped
from osprotocol._runtime.stored.fingerprints import CallDetails, Passing, with_details
from osprotocol._store.interface import Store
from osprotocol._store.reader import last_successor, read_input
from osprotocol._store.transaction import Change, Operation, Transaction
from osprotocol._tracing.contexts import under
from osprotocol._values.annex import without_annex
from osprotocol._values.identity.sets import Reordered
from osprotocol._values.json import decode, encode
from osprotocol._values.large import needs_loading, value_in, with_last_field
from osprotocol.errors import (
    ChildFailedError,
    InvalidOptionError,
    InvalidTransitionError,
    LimitExceededError,
    RecordedTraceback,
)
from osprotocol.protocol.run import refuse_connection
from osprotocol.workflow import StepDefinition, Workflow


class RunCall(OperationCall):
    """A call that starts a run of a workflow with the input `data`.

    Attributes:
        draws: the checksum of the draws that its caller has seen.
    """

    __slots__ = ("_names", "attempt", "data", "draws", "position", "workflow")

    def __init__(
        self, attempt: Attempt, position: str, workflow: Workflow[..., Any], data: bytes, start_key: str | None = None
    ) -> None:
        super().__init__("child", workflow.name, child_digest(workflow, data, start_key))
        self.attempt, self.position, self.workflow, self.data = attempt, position, workflow, data
        self.draws = ""
        self._names: dict[str, Passing] | None = None
        attempt.out.require_format_of(data)

    def stored_digest(self, *, lost_race: bool = False) -> str:
        """Return its digest and details, which name the arguments of a task."""
        if self._names is None and self.workflow._is_task:
            self._names = input_names(self.data)
        return with_details(self.digest, CallDetails(self._names, lost_race=lost_race, draws=self.draws))

    @property
    def step(self) -> StepDefinition | None:
        return self.workflow._step

    def changed(self, recorded: Recorded) -> set[str] | None:
        if not self.workflow._is_task:
            return None
        stored = _stored_input(self.attempt, recorded)
        return changed_inputs(self.workflow, self.data, recorded, None if stored is None else stored[0])

    def by_name(self) -> dict[str, Any]:
        return dict(decode(self.data))

    def differs_by_defaults(self, recorded: Recorded) -> bool:
        stored = _stored_input(self.attempt, recorded)
        return differs_by_defaults(self.workflow, self.data, recorded, None if stored is None else stored[0])

    def has_unstable_digest(self) -> bool:
        return type(self.data) is Reordered or Arguments(*self.workflow.parameters.load(self.data)).is_restated

    def show(self) -> dict[str, Any]:
        return {"input": decode(self.data)}

    def _had_other_digest(self) -> bool:
        """Return whether releases up to 0.3.0, which left its sets unsorted, would not recognize the call."""
        if type(self.data) is not Reordered:
            return False
        return child_digest(self.workflow, self.data.former, self.fingerprint.start_key) != self.digest

    def start_command(self) -> c.Start:
        """Return the command that starts the run, in the trace of the code that calls it."""
        if self._had_other_digest():
            self.attempt.out.require_format(SAFE_RECOVERY)
        state = self.attempt.claim.state
        start = self.attempt.worker.start_command(self.workflow, self.data, self.workflow.run_options)
        return start if state.trace_context is None else start._replace(trace_context=under(parent_here(state)))


class _ChildCall(RunCall):
    """One call of `ctx.run`.

    Attributes:
        id: of the child run.
        key: its row key, if this pass started it.
        branch: the branch that waits for it.
        wait: what the code waits on.
    """

    __slots__ = ("branch", "id", "key", "wait")
    branch: Branch
    wait: Wait

    def __init__(self, attempt: Attempt, position: str, workflow: Workflow[..., Any], data: bytes) -> None:
        super().__init__(attempt, position, workflow, data)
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
        is_old = self.attempt.claim.state.is_from_first_release
        return is_old and recorded.digest == first_release.child_digest(without_annex(self.data))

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
            request_outcome(self.attempt, self.id, self.finish)
            self._limit_wait()

    def _limit_wait(self) -> None:
        """Let a race wait only for the cleanup time if its loser's cleanup needs attention, which may take days."""
        attempt = self.attempt
        held = next((one for one in attempt.history.held_children if self.id in (one.value or "")), None)
        if held is not None and self.position in attempt.scheduler.answers and self.branch.has_lost:
            entry = self.entry("child.completed", lost_outcome(self.id))
            until = held.at + attempt.cancellation.clock.period_us
            attempt.agenda.add_timer(until, attempt.claim.state.paused_us, held.number, self.branch, self.wait, entry)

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
            attempt.agenda.add(moment, self.branch, self.wait, self.entry("child.completed", outcome), outcome)

    def _is_cancelled_with_parent(self, outcome: str) -> bool:
        """Return whether the child run was cancelled with its parent, whose code then gets the cancel instead.

        A queued child run ends in the commit that cancels its parent.
        """
        return "cancel" in self.attempt.gate.holds and decode(outcome)["status"] == "cancelled"

    def withdraw(self) -> None:
        """Cancel the child run, whose outcome is no longer needed."""
        attempt = self.attempt
        cancel = c.Cancel(f"run:{attempt.claim.id}", WITHDRAWN, following=True)

        def begin(transaction: Transaction) -> None:
            # The start may be part of this transaction: it has set the key by now, and `find` would not see it.
            child = transaction.state(self.key) if self.key else transaction.find(self.id)
            if child is not None:
                transaction.apply(child.key, cancel)

        attempt.out.transact(begin, lambda operation: None)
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
            self.finish(outcome)

        request_outcome(self.attempt, run_id, on_outcome)


def has_input(attempt: Attempt, recorded: Recorded, workflow: Workflow[..., Any], data: bytes) -> bool:
    """Return whether the run that a record names has this input."""
    stored = _stored_input(attempt, recorded)
    if is_same_input(recorded, stored, workflow, data):
        return True
    bare = (without_spelling(stored[0]).decode(), stored[1]) if stored and workflow._is_task else None
    return bare is not None and is_same_input(recorded, bare, workflow, without_spelling(data))


def _stored_input(attempt: Attempt, recorded: Recorded) -> tuple[str, str] | None:
    return None if recorded.run_id is None else attempt.journal.read(_input_of, attempt.worker.store, recorded.run_id)


def _input_of(store: Store, run_id: str) -> tuple[str, str] | None:
    """Return the JSON of a run's input and its digest, or None if the run was deleted."""
    state = store.here.find(run_id)
    data = None if state is None else read_input(store.here.rows, state.key)
    return None if state is None or data is None else (data.decode(), state.input_digest)


async def run_child(
    attempt: Attempt, branch: Branch, workflow: Workflow[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Any:
    """Run a child run at the next position of a branch, and return its output."""
    if attempt.claim.state.depth + 1 > limits.CHILD_DEPTH:
        raise LimitExceededError("nested child runs", attempt.claim.state.depth + 1, "CHILD_DEPTH", limits.CHILD_DEPTH)
    data, losses = workflow.parameters.dump_with_losses(args, kwargs)
    refuse_connection(workflow.run_options)
    if workflow.run_options.idempotency_key is not None:
        raise InvalidOptionError("idempotency_key", "is not allowed for a child run, which its parent starts only once")
    position = branch.next_position()
    child = _ChildCall(attempt, position, workflow, data)
    recorded = check_recorded(attempt, position, child)
    if recorded is not None and recorded.completed is not None:
        ended = await fetched(attempt, branch, recorded.completed.value or "null")
        if not attempt.journal.replayed(branch, position):
            await attempt.scheduler.outcome(branch, position)
        return _outcome(child, ended, recorded)
    if recorded is None and attempt.history.reusable:
        await _drop_withdrawn(child, branch)
    reusable = await take_reusable(attempt, branch, position, child) if recorded is None else None
    if reusable is not None and reusable.completed is not None:
        return _outcome(child, reusable.completed.value, reusable)
    if recorded is None and reusable is None:  # a child run that an earlier release started is not checked again
        workflow.output.check()
        if attempt.history.retry_event or attempt.matcher.lent:
            outcome_with = partial(with_last_field, '{"runId":"","status":"completed","error":null,"result":')
            if chosen := await ask_before_start(attempt, branch, child, workflow.output, outcome_with):
                return _outcome(child, chosen.value, None)
        if workflow.run_options.has_functions:
            attempt.worker.check_options(workflow, workflow.run_options)
        if losses:
            report_losses(attempt, workflow.parameters.what, list(losses), is_input=True, strict=workflow.strict)
    try:
        await attempt.pass_boundary(branch, durable=False)
    except asyncio.CancelledError:
        if recorded is not None and attempt.cancellation.is_delivered:
            attempt.cancellation.add_child(position, child.name, recorded.run_id or "")
        raise
    except BranchStopped:
        if recorded is None or recorded.begun is None:
            raise
        # It was still running when its group stopped, and the process that should have awaited it is gone.
        child.id = decode(recorded.begun.value)["runId"]
        if branch.has_lost:
            child.withdraw()
        if attempt.history.has_passed(after(position)):
            raise  # the code continued without it
    child.branch, child.wait = branch, Wait()
    child.draws = attempt.caller.draws_checksum
    begun = recorded or reusable
    previous = None if begun is None else await _find_previous(child, branch, begun)
    if not child.id:
        _start(child, previous)
    attempt.scheduler.listen(position, child.ended)
    attempt.cancellation.set_draining(position, child)
    if begun is not None and branch.has_lost:
        attempt.agenda.withdraw(branch, child.wait)
    if begun is not None:
        child.ended({})
    try:
        outcome = await attempt.scheduler.outcome(branch, position, child.wait)
    except asyncio.CancelledError:
        if attempt.cancellation.is_delivered:
            attempt.cancellation.add_child(position, child.name, child.id)
        raise
    finally:
        attempt.cancellation.set_draining(position, None)
    return _outcome(child, outcome or lost_outcome(child.id), recorded)


async def _drop_withdrawn(child: _ChildCall, branch: Branch) -> None:
    """Discard the outcome of a child run whose race a failure ended in an earlier attempt.

    Unless the call loses again, a new child run starts.
    """
    attempt = child.attempt
    for reusable in attempt.history.reusable.at(child.position) if branch.race is not None else ():
        ended = reusable.completed
        if reusable.kind == "child" and ended is not None and _is_withdrawn(ended) and not reusable.details.lost_race:
            await attempt.pass_boundary(branch, durable=False)
            await attempt.agenda.await_old_turn(branch, ended)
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
    attempt.out.transact(begin, attempt.scheduler.expect(on_started, is_busy=True, for_outcome=False))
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
    raise failure
