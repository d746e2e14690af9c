"""Converts the stored state of runs and requests (`state.py`) to the public models `RunSnapshot` and `Request`.

The entry points are `snapshot_of` and `request_of`. A stored row may be damaged, and the decorator `reads_stored` turns
the resulting errors into `CorruptDatabaseError`. Callers can then fall back on `damaged_run` and `damaged_request`, so
that one bad row does not break a whole list.
"""

from datetime import datetime
from typing import Any, cast

from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.edits import is_changed, payload_of
from osprotocol._lifecycle.eligibility import required_approvals_of
from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.retries import current_retry_of
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.schema import without_type_mark
from osprotocol._lifecycle.spending import account_of, is_for_budget
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._lifecycle.transition import timeout_at, timeout_left_us
from osprotocol._values.json import decode, reads_stored
from osprotocol._values.type_metadata import has_metadata, metadata_of
from osprotocol.errors import CorruptDatabaseError
from osprotocol.errors._wording import without_run_suffix
from osprotocol.protocol.failures import Reason, reason_of
from osprotocol.protocol.large import preview
from osprotocol.protocol.request import Delegation, Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import (
    ErrorInfo,
    ExecutionProgress,
    Origin,
    Retrying,
    RunSnapshot,
    Spending,
    Waiting,
    in_words,
)

DAMAGED = "its record in the database is damaged, so some fields are missing here; restore a backup"
ROLLBACK_PROGRESS = "rolling back its saga"


def _datetime_or_none(instant: int | None) -> datetime | None:
    return None if instant is None else to_datetime(instant)


@reads_stored
def waiting_on(state: RunState) -> tuple[Waiting, ...]:
    """Return the open requests and the pause for which a run is waiting, oldest first."""
    if state.is_final:
        return ()
    waits = [
        Waiting.model_construct(
            kind=cast(Any, request.kind),
            since=to_datetime(request.opened_at),
            who=_names(request.approvers),
            until=_datetime_or_none(request.expires_at),
            request_id=request.id,
            # Only a pause can be unsettled: requested while the run is still executing.
            settled=True,
            prompt=request.prompt,
            run_id=None,
            key=None if request.topic is None else decode(request.topic)[1],  # A topic is [name, key].
        )
        for request in state.requests
        if request.is_open
    ]
    if state.pause_at is not None:
        waits.append(
            Waiting(
                kind="paused",
                since=to_datetime(state.pause_at),
                who=(),
                settled=state.pause_settled_at is not None,
                prompt=state.pause_reason,
            )
        )
    return tuple(sorted(waits, key=lambda wait: wait.since))


def _names(text: str) -> tuple[str, ...]:
    """Return the names in a stored JSON list, and raise `TypeError` if the list is damaged."""
    names = decode(text)
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise TypeError("names of people")
    return tuple(names)


def readable_datetime(instant: Any) -> datetime:
    """Return a stored instant as a datetime, or the start of 1970 if the value is damaged."""
    try:
        return to_datetime(instant)
    except TypeError, ValueError, ArithmeticError:
        return to_datetime(0)


def progress_of(state: RunState) -> ExecutionProgress:
    """Return the progress that a run has reported. During a rollback, a fixed text replaces its stale message."""
    message = ROLLBACK_PROGRESS if state.saga == "undoing" else state.progress_message
    return ExecutionProgress(current=state.progress_current, total=state.progress_total, message=message)


@reads_stored
def snapshot_of(
    state: RunState, *, worker: str | None = None, stuck: str | None = None, child_waits: tuple[Waiting, ...] = ()
) -> RunSnapshot:
    """Return the public view of a run.

    Args:
        state: the run.
        worker: the worker that executes the run, as it is shown.
        stuck: why the run cannot continue, if the caller has found a reason.
        child_waits: what its descendants are waiting for.
    """
    error = decode(state.error)
    origin = decode(state.origin)
    account = account_of(state)
    labels = RunLabels(decode(state.labels))
    times_out_at = None if state.is_final else timeout_at(state)
    left_us = None if state.is_final else timeout_left_us(state)
    return RunSnapshot(
        id=state.id,
        workflow=state.workflow,
        title=labels.title or in_words(state.workflow),
        version=state.version,
        status=state.status,
        progress=progress_of(state),
        attempt=state.attempt,
        event=state.event,
        chapter_event=state.chapter,
        waiting_on=(*waiting_on(state), *child_waits),
        cancelling=state.cancel != "none",
        cancel_reason=state.cancel_reason,
        cancelled_by=state.cancel_by,
        labels=labels.user,
        idempotency_key=state.idempotency_key,
        parent_id=state.parent_id,
        origin=None if origin is None else _origin_of(origin),
        # An empty id means that the retry or fork was deleted.
        successor=state.successor or None,
        queue=state.queue,
        worker=worker,
        # A timeout has an instant while its clock runs, and a remaining time while the clock is stopped.
        timeout_at=_datetime_or_none(times_out_at),
        timeout_left_ms=None if left_us is None else left_us // 1_000,
        spending=None if account.is_empty else Spending(**account._asdict()),
        stuck=stuck,
        retrying=None if state.retrying is None else retrying_of(state),
        created_at=to_datetime(state.created_at),
        # Before the first attempt, `wake_at` is a delayed start, and `retry_at` the next start that a rate limit
        # allows.
        start_at=None if state.attempt or state.is_final else _datetime_or_none(state.wake_at or state.retry_at),
        started_at=_datetime_or_none(state.started_at),
        updated_at=to_datetime(state.updated_at),
        ended_at=_datetime_or_none(state.ended_at),
        error=None if error is None else ErrorInfo(**error),
    )


def _origin_of(stored: dict[str, Any]) -> Origin:
    """Return the public view of a decoded `RunState.origin`."""
    return Origin(kind=stored["kind"], run_id=stored["runId"], after_step=stored.get("afterStep"))


@reads_stored
def retrying_of(state: RunState) -> Retrying | None:
    """Return the public view of a run's last failed try; None if the run is not retrying, or is paused."""
    if state.pause_at is not None or (failure_series := current_retry_of(state)) is None:
        return None
    since, failed_try = failure_series
    error = failed_try.data["error"]
    return Retrying(
        step=failed_try.step,
        failures=failed_try.data["attempt"],
        error=ErrorInfo(**{**error, "message": without_run_suffix(error["message"], state.id)}),
        since=to_datetime(since),
        # `until` is stored without the run's paused time, so that a pause delays the try.
        next_at=to_datetime(failed_try.until + state.paused_us),
    )


def failure_reason_of(run_id: str, workflow: str, error: str | None) -> Reason:
    """Return why a run failed, from its stored error. If that is damaged, the reason says so."""
    try:
        fields = decode(error)
        return reason_of(run_id, workflow, fields["type"], fields["message"])
    except CorruptDatabaseError, LookupError, TypeError, AttributeError:
        return reason_of(run_id, workflow, "", DAMAGED)


def damaged_run(state: RunState) -> RunSnapshot:
    """Return a snapshot with the few fields that can still be shown of a run whose row is damaged."""
    # A damaged row may have values of any type.
    status: Any = state.status
    event: Any = state.event
    return RunSnapshot(
        id=state.id,
        workflow=state.workflow,
        status=status if status in tuple(RunStatus) else RunStatus.AWAITING,
        event=event if isinstance(event, int) else 0,
        created_at=readable_datetime(state.created_at),
        updated_at=readable_datetime(state.updated_at),
        ended_at=None if state.ended_at is None else readable_datetime(state.ended_at),
        damaged=DAMAGED,
    )


def damaged_request(state: RequestState, run_id: str, workflow: str) -> Request:
    """Return a `Request` with the few fields that can still be shown of a request whose row is damaged."""
    return Request(
        id=state.id,
        run_id=run_id,
        workflow=workflow,
        kind=cast(Any, state.kind),
        status=cast(Any, state.status),
        prompt=state.prompt,
        digest=state.digest,
        opened_at=readable_datetime(state.opened_at),
        damaged=DAMAGED,
    )


@reads_stored
def request_of(state: RequestState, run_id: str, workflow: str) -> Request:
    """Return the public view of a request. For an edited approval, `payload` is the edit."""
    # Of a large answer, `answer` is only a preview, and `large` says how to read all of it.
    answer, large = preview(state.answer)
    rules = parse_rules(state.rules)
    # An approval stores an approver's edit of the payload in its column `answer`.
    is_edited = is_changed(state)
    request = Request(
        id=state.id,
        run_id=run_id,
        workflow=workflow,
        kind=state.kind,  # type: ignore[arg-type]
        status=state.status,  # type: ignore[arg-type]
        prompt=state.prompt,
        payload=decode(state.answer if is_edited else state.payload),
        original=decode(state.payload) if is_edited else None,
        digest=state.digest,
        revision=state.revision,
        schema=None if state.schema is None else without_type_mark(decode(state.schema)),
        approvers=tuple(decode(state.approvers)),
        not_by=rules.not_by,
        four_eyes=rules.four_eyes,
        started_by=rules.starters,
        # After the escalation, these people are among the approvers.
        escalate_to=() if rules.escalated else rules.escalate_to,
        escalates_at=None if rules.escalated else _datetime_or_none(rules.escalate_at),
        delegations=tuple(Delegation(**delegation._asdict()) for delegation in rules.handed) if rules.handed else (),
        required_approvals=required_approvals_of(state),
        reject_threshold=state.threshold,
        auto_approve_on_timeout=bool(state.auto_approve),
        channels=tuple(decode(state.channels)),
        opened_at=to_datetime(state.opened_at),
        expires_at=_datetime_or_none(state.expires_at),
        closed_at=_datetime_or_none(state.closed_at),
        responses=tuple(decode(state.responses)),
        answer=None if is_edited else answer,
        large=large,
        message=state.message,
        # A gate is a request that was opened from outside the run's code. The engine's own questions lack a position
        # too.
        gate=state.position is None and state.kind != "attention" and not is_for_budget(state),
    )
    return _with_private_facts(request, state)


def _with_private_facts(request: Request, state: RequestState) -> Request:
    """Return the request with its private attributes set: type metadata, and whether a graph's ``interrupt()`` asks.

    The decoded `payload` and `answer` have lost the type metadata of their stored text. The console's
    form for an edit reads time zones from `_editable_type_metadata`, and `_client/gates.py` restores a gate's result
    with `_gate_type_metadata`. The `request` that is passed in may be changed too.
    """
    if state.kind == "approval" and state.schema is not None:
        request._editable_type_metadata = metadata_of(payload_of(state))
    for text in (state.payload, state.answer):
        if text and has_metadata(text):
            request = request._with_type_metadata_of(text)
    if request.gate:
        request._gate_type_metadata = metadata_of(state.answer or state.payload)
    return request._as_interrupt() if is_interrupt(state) else request
