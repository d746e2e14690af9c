"""The audit export: one `Decision` for each request in a period, with who voted and on what.

The question and payloads come from the request's row, and the votes from the audit log. Audit records outlive their
run, so a deleted request is still exported, with its votes only. Secrets are redacted. `Decision` here is the model in
`protocol/audit.py`, and not the result of `decide`. A request's *digest* is a hash of what was asked, and its
*revision* rises with each edit of its payload.
"""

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
from osprotocol.protocol._previews import bytes_to_inline
from osprotocol.protocol.audit import Decision, DecisionVote
from osprotocol.protocol.http import AuditEntry
from osprotocol.protocol.request import Request, Response

_BATCH_SIZE: Final = 20
"""How many requests are in memory at a time; each may have two payloads of 1 MiB."""
_VOTE_ACTIONS: Final = ("request.vote", "request.respond")


class _RequestRef(NamedTuple):
    """A request to export.

    Attributes:
        at: when the request was closed; for an open or deleted request, the instant of its last vote.
        workflow: None if the request was deleted.
    """

    at: int
    request_id: str
    workflow: str | None


def read_decisions(
    database: Database, since: datetime | None, until: datetime | None, workflows: Container[str] | None = None
) -> AsyncIterator[Decision]:
    """Iterate over the requests that were closed at or after `since` and before `until`, oldest first.

    A request that is open or deleted counts at its last vote, so each request belongs to exactly one period.

    Args:
        database: the database to export from.
        since: the start of the period; None for no lower bound.
        until: the end of the period; None for no upper bound.
        workflows: only requests of these workflows, which excludes deleted requests; None means all.

    Raises:
        InvalidOptionError: the period is empty. The call raises it, not the iteration.
    """
    since_at = 0 if since is None else from_datetime(since)
    # `ALL_ROWS` is a very large integer, which serves as "no bound" in this module.
    until_at = ALL_ROWS if until is None else from_datetime(until)
    if since is not None and since_at >= until_at:
        raise InvalidOptionError("since", "must be before until")

    def find(reader: Reader) -> list[_RequestRef]:
        bounds = since_at, until_at
        # The first query finds the closed requests, and the second the open and deleted ones. `rows_for_display`
        # replaces damaged text instead of raising an error.
        rows = [*reader.rows_for_display("closed_between", bounds), *reader.rows_for_display("voted_between", bounds)]
        refs = (ref for ref in map(_RequestRef._make, rows) if workflows is None or ref.workflow in workflows)
        # A request may close between the two queries, and then be in both results.
        ref_by_identity = {(ref.request_id, ref.workflow): ref for ref in refs}
        return sorted(ref_by_identity.values(), key=lambda ref: (ref.at, ref.request_id))

    async def each() -> AsyncIterator[Decision]:
        refs = await database.read(find)
        for start in range(0, len(refs), _BATCH_SIZE):
            for decision in await database.read(partial(_read_decision_batch, refs[start : start + _BATCH_SIZE])):
                yield decision

    return each()


def _read_decision_batch(refs: Sequence[_RequestRef], reader: Reader) -> list[Decision]:
    """Return the exported forms of several requests. `read_all` lets their queries share round trips."""
    return reader.read_all(partial(_read_decision, reader), refs)


def _read_decision(reader: Reader, ref: _RequestRef) -> Decision:
    """Return the exported form of one request, with its votes from the audit log."""
    # A request's id is "<run id>-<number>".
    run_id, _, _ = ref.request_id.rpartition("-")
    at = to_datetime(ref.at)
    # The arguments are: below this number, of this run, by anyone, about this request, and the limit. The newest record
    # comes first.
    audit_rows = reader.rows_for_display("audit_of_run", (ALL_ROWS, run_id, None, ref.request_id, ALL_ROWS))
    records = [entry for entry in map(entry_of_row, reversed(audit_rows)) if entry.action in _VOTE_ACTIONS]
    request_rows = reader.rows_for_display("request_by_id", (ref.request_id,))
    run = reader.find(run_id) if request_rows else None
    # The request is deleted. Even if one with its id exists, a `ref` without a workflow is about the deleted one.
    if run is None or ref.workflow is None:
        return _decision_of_deleted(at, ref.request_id, run_id, [record for record in records if record.at <= at])
    # Convert the stored row to the public model.
    request = wire_request(RequestState._make(request_rows[0]), run.id, run.workflow)
    # The row has only a preview of a large value. Load the value itself, unless it is too large to include.
    if bytes_to_inline(request):
        request = with_whole_value(reader, request)
    # A new run with the idempotency key of a deleted run gets the same ids, so leave out the records of the earlier
    # run.
    return _decision_of(at, request, [record for record in records if record.at >= to_datetime(run.created_at)])


def _decision_of_deleted(at: datetime, request_id: str, run_id: str, records: Sequence[AuditEntry]) -> Decision:
    """Return what the vote records alone say about a deleted request. `records` are oldest first."""
    last_detail = records[-1].detail if records else {}
    # If the last vote left the request open, the votes do not say how it ended.
    status = None if last_detail.get("outcome") == "open" else last_detail.get("outcome")
    return Decision(
        at=at,
        request_id=request_id,
        run_id=run_id,
        deleted=True,
        status=status,
        approved={"approved": True, "rejected": False}.get(status or ""),
        digest=last_detail.get("digest"),
        votes=tuple(_vote_of_record(record, last_detail.get("revision")) for record in records),
    )


def _decision_of(at: datetime, request: Request, records: Sequence[AuditEntry]) -> Decision:
    """Return the redacted export of a request that still exists. `records` are its vote records, oldest first."""
    # `request.original` is the payload as it was asked, and is set only if someone has edited it.
    original = request.payload if request.original is None else request.original
    # `fully` also masks what a field's name or the request's schema marks as secret.
    redacted_original, redacted_payload, redacted_answer = (
        redact(value, fully=True, schema=request._redaction_schema)
        for value in (original, request.payload, request.answer)
    )
    question = redact_text(request.prompt, fully=True)
    votes = _votes_of(request, records)
    digest = request.digest
    if (question, redacted_original, redacted_payload) != (request.prompt, original, request.payload):
        # Something was redacted. Mask the digests too, because they would confirm a guess of the secret.
        digest = MASK
        votes = [vote.model_copy(update={"digest": MASK}) for vote in votes]
    is_decided = request.kind == "approval" and request.status != "open"
    is_approved = request.status == "approved" or (request.status == "expired" and request.auto_approve_on_timeout)
    return Decision(
        at=at,
        request_id=request.id,
        run_id=request.run_id,
        workflow=request.workflow,
        kind=request.kind,
        # `damaged` describes what is wrong with the stored row.
        question=question if request.damaged is None else f"{question} ({request.damaged})",
        asked_at=request.opened_at,
        started_by=request.started_by,
        approvers=request.approvers,
        status=request.status,
        approved=is_approved if is_decided else None,
        payload_asked=redacted_original,
        payload_decided=redacted_payload if is_decided else None,
        answer=redacted_answer,
        digest=digest,
        votes=tuple(votes),
    )


def _votes_of(request: Request, records: Sequence[AuditEntry]) -> list[DecisionVote]:
    """Return the votes on a request: from its vote records, or from its responses if it has no records."""
    # The request's own `responses` are only a fallback, for votes that are older than the audit log.
    if records:
        votes = [_vote_of_record(record, request.revision) for record in records]
    else:
        votes = [_vote_without_record(response) for response in request.responses]
    # The workflow's code never read the answer, so no vote had an effect.
    if parse_notice(request.message).is_unused:
        votes = [vote.model_copy(update={"counted": False}) for vote in votes]
    return votes


def _vote_of_record(record: AuditEntry, last_revision: int | None) -> DecisionVote:
    """Return the vote in an audit record. An edit discards earlier votes, so only those on `last_revision` count."""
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
    """Return the word for a vote. `approved` is None for an answer to a request that is not an approval."""
    if approved is None:
        return "answered"
    return "approved" if approved else "rejected"
