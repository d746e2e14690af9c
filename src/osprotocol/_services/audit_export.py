"""The audit export: joins the votes in the audit log with the requests that they were for."""

from __future__ import annotations

from collections.abc import AsyncIterator, Container, Sequence
from datetime import datetime
from functools import partial
from typing import Any, Final, NamedTuple

from osprotocol._clock import from_datetime, to_datetime
from osprotocol._engine.views.snapshots import shown_request, with_whole_value
from osprotocol._lifecycle.state import RequestState
from osprotocol._store.audit import entry_of_row
from osprotocol._store.interface import Reading
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader_pool import Readers
from osprotocol._values.redaction import MASK, redact, redact_text
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol._previews import whole_bytes
from osprotocol.protocol.audit import Decision, DecisionVote
from osprotocol.protocol.http import AuditEntry
from osprotocol.protocol.request import Request, Response

_AT_ONCE: Final = 20
"""Requests that are in memory together; each may have two payloads of 1 MiB."""
_VOTING: Final = ("request.vote", "request.respond")


class _Found(NamedTuple):
    """A request of the period; `workflow` is None if it was deleted."""

    at: int
    request_id: str
    workflow: str | None


def decisions(
    readers: Readers, since: datetime | None, until: datetime | None, workflows: Container[str] | None = None
) -> AsyncIterator[Decision]:
    """The requests that were closed from `since` on and before `until`, oldest first.

    A request that is open or deleted counts at its last vote, so each one belongs to exactly one period.

    Args:
        readers: of the database.
        since: None is the beginning.
        until: None is now.
        workflows: only requests of these, and so no deleted ones; None means all.

    Raises:
        InvalidOptionError: the period is empty. It is raised by the call, not by the iteration.
    """
    bounds = 0 if since is None else from_datetime(since), ALL_ROWS if until is None else from_datetime(until)
    if since is not None and bounds[0] >= bounds[1]:
        raise InvalidOptionError("since", "must be before until")

    def find(reading: Reading) -> list[_Found]:
        rows = [*reading.shown("closed_between", bounds), *reading.shown("voted_between", bounds)]
        found = (one for one in map(_Found._make, rows) if workflows is None or one.workflow in workflows)
        # A request may close between the two queries.
        return sorted({one[1:]: one for one in found}.values(), key=lambda one: one[:2])

    async def each() -> AsyncIterator[Decision]:
        found = await readers.ask(find)
        for start in range(0, len(found), _AT_ONCE):
            for decision in await readers.ask(partial(_read_all, found[start : start + _AT_ONCE])):
                yield decision

    return each()


def _read_all(found: Sequence[_Found], reading: Reading) -> list[Decision]:
    return [_read(reading, one) for one in found]


def _read(reading: Reading, found: _Found) -> Decision:
    at, run_id = to_datetime(found.at), found.request_id.rpartition("-")[0]
    rows = reading.shown("audit_of_run", (ALL_ROWS, run_id, None, found.request_id, ALL_ROWS))
    records = [entry for entry in map(entry_of_row, reversed(rows)) if entry.action in _VOTING]
    requests = reading.shown("request_by_id", (found.request_id,))
    run = reading.find(run_id) if requests else None
    if run is None or found.workflow is None:
        return _deleted(at, found.request_id, run_id, [record for record in records if record.at <= at])
    request = shown_request(RequestState._make(requests[0]), run.id, run.workflow)
    if whole_bytes(request):
        request = with_whole_value(reading, request)
    # An idempotency key gives a new run the ids of a deleted one.
    return _existing(at, request, [record for record in records if record.at >= to_datetime(run.created_at)])


def _deleted(at: datetime, request_id: str, run_id: str, records: Sequence[AuditEntry]) -> Decision:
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


def _existing(at: datetime, request: Request, records: Sequence[AuditEntry]) -> Decision:
    asked = request.payload if request.original is None else request.original
    exact = (asked, request.payload, request.answer)
    shown = [redact(value, fully=True, schema=request.schema_) for value in exact]
    question = redact_text(request.prompt, fully=True)
    votes = [_vote(record, request.revision) for record in records] or list(map(_unrecorded, request.responses))
    digest = request.digest
    if (question, *shown[:2]) != (request.prompt, *exact[:2]):  # a digest would confirm a guess of the secret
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
        payload_asked=shown[0],
        payload_decided=shown[1] if is_decided else None,
        answer=shown[2],
        digest=digest,
        votes=tuple(votes),
    )


def _vote(record: AuditEntry, last_revision: int | None) -> DecisionVote:
    detail = redact(record.detail, fully=True)
    return DecisionVote(
        by=record.by,
        on_behalf_of=detail.get("onBehalfOf"),
        vote=_word(detail.get("approved")),
        reason=detail.get("reason"),
        at=record.at,
        via=record.via,
        revision=detail.get("revision"),
        digest=detail.get("digest"),
        changes=tuple(detail.get("changes", ())),
        counted=detail.get("revision") == last_revision,
        record=record.number,
    )


def _unrecorded(response: Response) -> DecisionVote:
    """A vote that is older than the audit log of its database."""
    reason = None if response.reason is None else redact_text(response.reason, fully=True)
    vote = _word(response.approved)
    return DecisionVote(by=response.by, on_behalf_of=response.on_behalf_of, vote=vote, reason=reason, at=response.at)


def _word(approved: bool | None) -> Any:
    return "answered" if approved is None else "approved" if approved else "rejected"
