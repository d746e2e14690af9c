"""The audit export: joins the votes in the audit log with the requests that they were for."""

from __future__ import annotations

from collections.abc import AsyncIterator, Container, Sequence
from datetime import datetime
from functools import partial
from typing import Any, Final, NamedTuple

from osprotocol._engine.views.snapshots import wire_request, with_whole_value
from osprotocol._foundation.clock import from_datetime, to_datetime
from osprotocol._lifecycle.notices import (
    parse_notice,
)
from osprotocol._lifecycle.state import RequestState
from osprotocol._store.audit import entry_of_row
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._values.redaction import MASK, redact, redact_text
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol._previews import whole_bytes
from osprotocol.protocol.audit import Decision, DecisionVote
from osprotocol.protocol.http import AuditEntry
from osprotocol.protocol.request import Request, Response

_BATCH_SIZE: Final = 20
"""How many requests are in memory at a time; each may have two payloads of 1 MiB."""
_VOTE_ACTIONS: Final = ("request.vote", "request.respond")


class _RequestRef(NamedTuple):
    """A request of the period; `workflow` is None if it was deleted."""

    at: int
    request_id: str
    workflow: str | None


def read_decisions(
    database: Database, since: datetime | None, until: datetime | None, workflows: Container[str] | None = None
) -> AsyncIterator[Decision]:
    """Iterate over the requests that were closed from `since` on and before `until`, oldest first.

    A request that is open or deleted counts at its last vote, so each one belongs to exactly one period.

    Args:
        database: where they are stored.
        since: None means the beginning.
        until: None means now.
        workflows: only requests of these workflows, which excludes deleted requests; None means all.

    Raises:
        InvalidOptionError: the period is empty. It is raised by the call, not by the iteration.
    """
    since_at = 0 if since is None else from_datetime(since)
    until_at = ALL_ROWS if until is None else from_datetime(until)
    if since is not None and since_at >= until_at:
        raise InvalidOptionError("since", "must be before until")

    def find(reader: Reader) -> list[_RequestRef]:
        bounds = since_at, until_at
        rows = [*reader.rows_for_display("closed_between", bounds), *reader.rows_for_display("voted_between", bounds)]
        found = (one for one in map(_RequestRef._make, rows) if workflows is None or one.workflow in workflows)
        # A request may close between the two queries.
        unique = {(one.request_id, one.workflow): one for one in found}
        return sorted(unique.values(), key=lambda one: (one.at, one.request_id))

    async def each() -> AsyncIterator[Decision]:
        found = await database.read(find)
        for start in range(0, len(found), _BATCH_SIZE):
            for decision in await database.read(partial(_read_all, found[start : start + _BATCH_SIZE])):
                yield decision

    return each()


def _read_all(found: Sequence[_RequestRef], reader: Reader) -> list[Decision]:
    return reader.read_all(partial(_read, reader), found)


def _read(reader: Reader, found: _RequestRef) -> Decision:
    at, run_id = to_datetime(found.at), found.request_id.rpartition("-")[0]
    rows = reader.rows_for_display("audit_of_run", (ALL_ROWS, run_id, None, found.request_id, ALL_ROWS))
    records = [entry for entry in map(entry_of_row, reversed(rows)) if entry.action in _VOTE_ACTIONS]
    requests = reader.rows_for_display("request_by_id", (found.request_id,))
    run = reader.find(run_id) if requests else None
    if run is None or found.workflow is None:
        return _decision_of_deleted(at, found.request_id, run_id, [record for record in records if record.at <= at])
    request = wire_request(RequestState._make(requests[0]), run.id, run.workflow)
    if whole_bytes(request):
        request = with_whole_value(reader, request)
    # An idempotency key gives a new run the ids of a deleted one.
    return _decision_of(at, request, [record for record in records if record.at >= to_datetime(run.created_at)])


def _decision_of_deleted(at: datetime, request_id: str, run_id: str, records: Sequence[AuditEntry]) -> Decision:
    last = records[-1].detail if records else {}
    status = None if last.get("outcome") == "open" else last.get("outcome")
    return Decision(
        at=at,
        request_id=request_id,
        run_id=run_id,
        deleted=True,
        status=status,
        approved={"approved": True, "rejected": False}.get(status or ""),
        digest=last.get("digest"),
        votes=tuple(_vote(record, last.get("revision")) for record in records),
    )


def _decision_of(at: datetime, request: Request, records: Sequence[AuditEntry]) -> Decision:
    original = request.payload if request.original is None else request.original
    shown_original, shown_payload, shown_answer = (
        redact(value, fully=True, schema=request._redaction_schema)
        for value in (original, request.payload, request.answer)
    )
    question = redact_text(request.prompt, fully=True)
    votes = [_vote(record, request.revision) for record in records] or list(
        map(_vote_without_record, request.responses)
    )
    if parse_notice(request.message).is_unused:
        votes = [vote.model_copy(update={"counted": False}) for vote in votes]
    digest = request.digest
    if (question, shown_original, shown_payload) != (request.prompt, original, request.payload):
        # A digest would confirm a guess of the redacted secret.
        digest, votes = MASK, [vote.model_copy(update={"digest": MASK}) for vote in votes]
    is_decided = request.kind == "approval" and request.status != "open"
    is_approved = request.status == "approved" or (request.status == "expired" and request.auto_approve_on_timeout)
    return Decision(
        at=at,
        request_id=request.id,
        run_id=request.run_id,
        workflow=request.workflow,
        kind=request.kind,
        question=question if request.damaged is None else f"{question} ({request.damaged})",
        asked_at=request.opened_at,
        started_by=request.started_by,
        approvers=request.approvers,
        status=request.status,
        approved=is_approved if is_decided else None,
        payload_asked=shown_original,
        payload_decided=shown_payload if is_decided else None,
        answer=shown_answer,
        digest=digest,
        votes=tuple(votes),
    )


def _vote(record: AuditEntry, last_revision: int | None) -> DecisionVote:
    detail = redact(record.detail, fully=True)
    return DecisionVote(
        by=record.by,
        on_behalf_of=detail.get("onBehalfOf"),
        vote=_vote_label(detail.get("approved")),
        reason=detail.get("reason"),
        at=record.at,
        via=record.via,
        revision=detail.get("revision"),
        digest=detail.get("digest"),
        changes=tuple(detail.get("changes", ())),
        counted=detail.get("revision") == last_revision,
        record=record.number,
    )


def _vote_without_record(response: Response) -> DecisionVote:
    """Describe a vote that is older than the audit log of its database."""
    reason = None if response.reason is None else redact_text(response.reason, fully=True)
    vote = _vote_label(response.approved)
    return DecisionVote(by=response.by, on_behalf_of=response.on_behalf_of, vote=vote, reason=reason, at=response.at)


def _vote_label(approved: bool | None) -> Any:
    return "answered" if approved is None else "approved" if approved else "rejected"
