"""Child runs: starting one at a position of the code, and handing out how it ended."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from osprotocol import _limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.arguments import MARK, WHOLE, arguments_digest
from osprotocol._runtime.core.agenda import Moment
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Withdrawn
from osprotocol._runtime.core.child_outcomes import WITHDRAWN, outcome_of, read_outcomes, request_outcome
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.core.lookups import find
from osprotocol._runtime.core.mismatch import OperationCall, check_recorded, load
from osprotocol._runtime.operations import first_release
from osprotocol._runtime.operations.large import fetch, fetched
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.reuse import take_reusable
from osprotocol._runtime.replay import Recorded, is_decided
from osprotocol._runtime.signals import BranchStopped
from osprotocol._store.interface import Store
from osprotocol._store.reader import newest_of, read_input
from osprotocol._store.transaction import Operation
from osprotocol._values.annex import without_annex
from osprotocol._values.content import Content
from osprotocol._values.json import decode, digest, encode
from osprotocol._values.large import is_away, value_in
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

if TYPE_CHECKING:
    from osprotocol._store.transaction import Change, Transaction


class _Child(OperationCall):
    """One call of `ctx.run`.

    Attributes:
        id: of the child run.
        key: its row, if it began here.
        branch: waits for it.
        wait: what the code waits on.
    """

    __slots__ = ("attempt", "branch", "data", "id", "key", "position", "wait", "workflow")
    branch: Branch
    wait: Wait

    def __init__(self, attempt: Attempt, position: str, workflow: Workflow[..., Any], data: bytes) -> None:
        super().__init__("child", workflow.name, child_digest(workflow, data))
        self.attempt = attempt
        self.position = position
        self.workflow = workflow
        self.data = data
        self.id = ""
        self.key = 0

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        if recorded.digest == self.digest:
            return None
        if self.is_first_release(recorded) or recorded.digest == old_child_digest(self.data):
            return None  # also when the child run has been pruned
        return None if has_input(self.attempt, recorded, self.workflow, self.data) else self.show()

    def is_first_release(self, recorded: Recorded) -> bool:
        """Whether a record is the one that the first release wrote for this call."""
        return self.attempt.state.is_from_first_release and recorded.digest == first_release.child_digest(
            without_annex(self.data)
        )

    def show(self) -> dict[str, Any]:
        return {"input": decode(self.data)}

    def load(self, outcome: str) -> object:
        return decode(outcome)["status"] != "completed" or self.workflow.output.load(value_in(outcome, "result"))

    def entry(self, type: str, value: str) -> c.Entry:
        return c.Entry(type, self.position, self.name, self.digest, None, value)

    def ended(self, changes: Mapping[int, Change]) -> None:
        """It has ended, by one of these changes or before."""
        change = changes.get(self.key)
        if change is not None and change.events and change.events[-1].type == "run.completed":
            self.finish(outcome_of(change.state, change.events[-1].value, None))
        else:
            request_outcome(self.attempt, self.id, self.finish)

    def finish(self, outcome: str | None) -> None:
        """Hand out how it ended, if it did and the code still waits."""
        attempt = self.attempt
        if outcome is not None and is_away(outcome):
            fetch(attempt, outcome, self.finish)
        elif outcome is not None and self.position in attempt.answers and not self._is_cancelled_with_parent(outcome):
            del attempt.answers[self.position]
            event = attempt.replay.answered.pop(self.position, None)
            if event is not None and self.id in (event.value or ""):
                moment = Moment(event.at, event.number)
            else:  # it ended for an earlier try, or this process is yet to be told
                moment = Moment(attempt.worker.clock.now(), attempt.seen + 1)
            attempt.agenda.add(moment, self.branch, self.wait, self.entry("child.completed", outcome), outcome)

    def _is_cancelled_with_parent(self, outcome: str) -> bool:
        """A queued child ends in the commit that cancels its parent. The code gets the cancel, and no failed child."""
        attempt = self.attempt
        is_due = attempt.state.cancel == "cancelling" and not attempt.cancel_delivered
        return is_due and decode(outcome)["status"] == "cancelled"

    def withdraw(self) -> None:
        """The code does not need it any more."""
        attempt, key = self.attempt, self.key
        cancel = c.Cancel(f"run:{attempt.id}", WITHDRAWN, following=True)

        def begin(transaction: Transaction) -> None:
            child = transaction.find(self.id) if not key else transaction.state(key)
            if child is not None:
                transaction.apply(child.key, cancel)

        attempt.out.transact(begin, lambda operation: None)

    def stays(self, run_id: str, why: InvalidTransitionError) -> None:
        """The run that it was to continue cannot be continued: how that one ended is its outcome."""

        def told(outcome: str | None) -> None:
            if outcome is None:
                self.attempt.throw(self.wait, why)  # it goes on by itself, or is gone
                return
            self.id = run_id
            self.attempt.out.record(self.entry("child.started", encode({"runId": run_id})))
            self.finish(outcome)

        request_outcome(self.attempt, run_id, told)


def child_digest(workflow: Workflow[..., Any], data: bytes) -> str:
    """The digest of a child run's input: of its JSON, and behind `MARK` of what that does not say."""
    if not workflow.parameters.has_sets:
        annex = data[len(without_annex(data)) :]
        return f"{old_child_digest(data)}{MARK}{digest(annex)[:WHOLE] if annex else ''}"
    content = Content()  # the JSON of a set has another order in each process
    parts = content.read(workflow.parameters.load(data)), sorted(map(repr, content.types))
    return MARK.join(arguments_digest((part,), {}) for part in parts)


def old_child_digest(data: bytes) -> str:
    """The one that 62416b8 made."""
    return arguments_digest((without_annex(data).decode(),), {})


def has_input(attempt: Attempt, recorded: Recorded, workflow: Workflow[..., Any], data: bytes) -> bool:
    """Whether a recorded child run has this input, as today's types read both."""
    begun = recorded.begun if recorded.kind == "child" else None
    known = begun and attempt.read(_input_of, attempt.worker.store, decode(begun.value)["runId"])
    with suppress(InvalidValueError):
        return bool(known and workflow.parameters.is_same(*known, data, exactly=MARK in (recorded.digest or "")))
    return False


def _input_of(store: Store, run_id: str) -> tuple[str, str] | None:
    """Return the JSON of a run's input and its digest, or None if the run was deleted."""
    state = store.here.find(run_id)
    data = None if state is None else read_input(store.here.rows, state.key)
    return None if state is None or data is None else (data.decode(), state.input_digest)


async def run_child(
    attempt: Attempt, branch: Branch, workflow: Workflow[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Any:
    """The output of a child run at the next position of a branch."""
    if attempt.state.depth + 1 > _limits.CHILD_DEPTH:
        raise LimitExceededError("nested child runs", attempt.state.depth + 1, "CHILD_DEPTH", _limits.CHILD_DEPTH)
    data, losses = workflow.parameters.dump_with_losses(args, kwargs)
    refuse_connection(workflow.run_options)
    if workflow.run_options.idempotency_key is not None:
        raise InvalidOptionError("idempotency_key", "is not allowed for a child run, which its parent starts only once")
    position = branch.next_position()
    child = _Child(attempt, position, workflow, data)
    recorded = check_recorded(attempt, position, child)
    if recorded is not None and recorded.completed is not None:
        ended = await fetched(attempt, branch, recorded.completed.value or "null")
        if not attempt.replayed(branch, position):
            await attempt.outcome(branch, position)
        return _outcome(child, ended, recorded)
    if recorded is None and attempt.replay.offers:
        await _drop_withdrawn(child, branch)
    offered = await take_reusable(attempt, branch, position, child) if recorded is None else None
    if offered is not None and offered.completed is not None:
        return _outcome(child, offered.completed.value, offered)
    if recorded is None and offered is None:  # what an earlier release has started goes on
        workflow.output.check()
        if losses:
            report_losses(attempt, workflow.parameters.what, list(losses), is_input=True, strict=workflow.strict)
    try:
        await attempt.pass_boundary(branch, durable=False)
    except BranchStopped:
        if recorded is None or recorded.begun is None:
            raise
        # It still ran when its group was decided, and the process that was to see to its end is gone.
        child.id = decode(recorded.begun.value)["runId"]
        if branch.has_lost:
            child.withdraw()
        if not attempt.replay.is_over:
            raise  # the code went on without it
    child.branch, child.wait = branch, Wait(loop=attempt.loop)
    begun = recorded or offered
    before = None if begun is None else await _find_begun(child, branch, begun)
    if not child.id:
        _start(child, before)
    attempt.answers[position] = child.ended
    attempt.draining[position] = child
    if begun is not None and branch.has_lost:
        attempt.agenda.withdraw(branch, child.wait)
    if begun is not None:
        child.ended({})
    try:
        outcome = await attempt.outcome(branch, position, child.wait)
    finally:
        attempt.draining.pop(position, None)
    return _outcome(child, outcome, recorded)


async def _drop_withdrawn(child: _Child, branch: Branch) -> None:
    """That a child run lost a race in an earlier try is no outcome: unless it loses again, a new one starts."""
    attempt = child.attempt
    for offered in attempt.replay.offers.at(child.position) if branch.race is not None else ():
        ended = offered.completed
        if offered.kind == "child" and ended is not None and _is_withdrawn(ended):
            await attempt.pass_boundary(branch, durable=False)
            await attempt.agenda.await_old_turn(branch, ended)
            attempt.replay.offers.take(child.position, "child", offered.name, offered.digest)


def _is_withdrawn(ended: Event) -> bool:
    told = decode(ended.value)
    return told["status"] != "completed" and (told.get("error") or {}).get("type") == Withdrawn.__name__


async def _find_begun(child: _Child, branch: Branch, recorded: Recorded) -> str | None:
    """Know the run that was begun for this call, if it is its own or completed; else give the one to continue."""
    attempt = child.attempt
    if recorded.begun is None:
        return None
    before = str(decode(recorded.begun.value)["runId"])
    if child.position in attempt.replay.recorded:
        child.id = before
        return None
    newest = attempt.read(lambda run_id: newest_of(attempt.worker.store.here.find, run_id), before)
    before = before if newest is None else newest.id
    ended = (await find(attempt, branch, partial(read_outcomes, [before]))).get(before)
    if ended is not None and decode(ended)["status"] == "completed":
        child.id = before  # somebody has continued it meanwhile
        return None
    return before


def _start(child: _Child, before: str | None) -> None:
    """Start it; it continues the run `before`, if there is one."""
    attempt, parent = child.attempt, child.attempt.state
    options = child.workflow.run_options
    start = attempt.worker.start_command(child.workflow, child.data, options)
    entry = child.entry("child.started", encode({"runId": start.id}))
    child.id = start.id

    def begin(transaction: Transaction) -> Any:
        transaction.apply(attempt.key, c.Record(attempt.epoch, (entry,)))
        state = attempt.worker.start_child(transaction, start, parent, child.position, before)
        child.key = state.key
        now = transaction.state(attempt.key)
        if now.pause_at is not None:
            # The pause came first, and told only the children that there were.
            transaction.apply(state.key, c.Pause(f"run:{now.id}", now.pause_reason, following=True))

    def begun(operation: Operation) -> None:
        attempt.busy -= 1
        if isinstance(operation.error, InvalidTransitionError) and before is not None:
            child.stays(before, operation.error)
        elif operation.error is not None:
            attempt.refused(operation.error)
        elif attempt.runnable == 0:
            attempt.pump()

    attempt.busy += 1  # whether there is a child that can wake this run is not known before
    attempt.out.transact(begin, begun)
    attempt.worker.remember_options(start.id, options)


def _outcome(child: _Child, value: Any, recorded: Recorded | None) -> Any:
    text: str = (value.value or "null") if isinstance(value, Event) else value
    outcome = decode(text)
    workflow, position = child.workflow, child.position
    if outcome["status"] == "completed":
        what = f"result of child run {workflow.name}"
        return load(child.attempt, position, what, workflow.output.load, value_in(text, "result"))
    error = outcome.get("error") or {}
    failure = ChildFailedError(
        outcome["runId"], workflow.name, outcome["status"], error.get("type", ""), error.get("message", ""), position
    )
    if recorded is not None and child.is_first_release(recorded):
        first_release.restore_text(failure)
    failure.__cause__ = RecordedTraceback(error["traceback"]) if error.get("traceback") else None
    failure.__osp_position__ = position  # type: ignore[attr-defined]
    failure.__osp_terminal__ = is_decided(outcome)  # type: ignore[attr-defined]
    raise failure
