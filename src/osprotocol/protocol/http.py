"""The request and response bodies of the HTTP API that have no module of their own.

A class whose name ends in ``Body`` is what a client sends. The server's routes (`server/routes/`) and the HTTP client
(`_http/`) share these models, and their docstrings appear in the OpenAPI document. Unknown fields are rejected, so an
older server rejects a field that you add to a body; `Me.features` lets a client find out what its server accepts.

The field `notes` carries the type metadata of the body's values. ``PAGE_SIZE`` is in `_foundation/limits.py`.
"""

from typing import Any, Literal

from pydantic import Field

from osprotocol._foundation import limits
from osprotocol.protocol._wire import InputInstant, Instant, TypeNotes, Wire
from osprotocol.protocol.approval import ApprovalConfig, Channel
from osprotocol.protocol.events import BulkResult
from osprotocol.protocol.large import LargeValue
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.protocol.schedule import Overlap
from osprotocol.protocol.snapshot import RunSnapshot


class StartBody(Wire):
    """Start a run.

    Attributes:
        workflow: name of the workflow.
        input: the arguments by name. If only one argument is required, its value alone is enough; an object is read as
            arguments by name first. Leave it out to use the defaults.
        options: the options of the run, as in `RunOptions`.
    """

    workflow: str
    input: Any = None
    options: RunOptions | None = None
    notes: TypeNotes = None


class StartManyBody(Wire):
    """Start one run for each input.

    Attributes:
        workflow: name of the workflow.
        inputs: one input for each run.
        first: the number of the first input. With ``options.idempotencyKey``, run n has that key followed by ``/n``.
        options: the options of all runs.
    """

    workflow: str
    inputs: tuple[Any, ...] = Field(max_length=limits.MANY_STARTS)
    first: int = Field(default=0, ge=0, le=limits.MANY_STARTS)
    options: RunOptions | None = None
    notes: TypeNotes = None


class ReasonBody(Wire):
    """A reason."""

    reason: str | None = Field(default=None, max_length=limits.TEXT_CHARACTERS)


class CancelBody(ReasonBody):
    """Cancel a run.

    Attributes:
        graceful: False ends the run immediately, without cleanup. Default: as in the options of the run.
    """

    graceful: bool | None = None


class RetryBody(ReasonBody):
    """Retry a run.

    Attributes:
        again: retry the run even if it already continues as another run.
    """

    again: bool = False


class ForkBody(Wire):
    """Fork a run.

    Attributes:
        after_step: key or unique name of the last completed step to keep. Leave it out to keep only the input.
    """

    after_step: str | None = None


# The body of a rejection, and the base of `ApproveBody`.
class VoteBody(ReasonBody):
    """Reject.

    Attributes:
        seen: ``REVISION:DIGEST`` of the request that the person saw. If the request has changed, the vote is rejected.
        channel: set by programs that can vote without asking a person. The vote counts only if the request allows it.
    """

    seen: str | None = None
    channel: Channel | None = None


class ApproveBody(VoteBody):
    """Approve, if allowed with changes.

    Attributes:
        value: approve this instead of the payload. Possible if the request has a schema. Earlier votes no longer count.
    """

    value: Any = None
    notes: TypeNotes = None


class DelegateBody(ReasonBody):
    """Let another person answer a request in your place.

    Attributes:
        to: name of that person.
    """

    to: str


class ReassignBody(ReasonBody):
    """Give the open requests of one person to another.

    Attributes:
        from_: name of the person who was asked (``from`` in JSON).
        to: name of the user who answers instead.
        request_id: only this request. Default: all that name the person, or cannot be decided without them.
    """

    from_: str = Field(alias="from")
    to: str
    request_id: str | None = None


class Reassignment(Wire):
    """What came of reassigning one request.

    Attributes:
        outcome: ``reassigned``; ``not-needed`` if the new person can already answer it and enough people are left;
            else ``refused``.
        problem: why it was not reassigned.
    """

    request_id: str
    workflow: str
    outcome: Literal["reassigned", "not-needed", "refused"]
    problem: str | None = None


class WaitingRequest(Wire):
    """An open request that waits for a person.

    Attributes:
        problem: why it cannot be decided; None if it can.
    """

    request_id: str
    workflow: str
    problem: str | None = None


class RespondBody(Wire):
    """Answer an input or attention request.

    Attributes:
        value: the answer.
        seen: ``REVISION:DIGEST`` of the request that the person saw.
    """

    value: Any
    seen: str | None = None
    notes: TypeNotes = None


class GateBody(Wire):
    """Put a gate on a run: it stops before its next step until people answer.

    Attributes:
        kind: ``approval`` or ``input``.
        prompt: the question.
        payload: data for an approval.
        config: who decides an approval, and until when.
        schema_: JSON Schema of the answer to an input, or of the payload if approvers may change it (``schema`` in
            JSON).
        timeout_ms: milliseconds until an input expires.
        on_reject: whether a rejected approval cancels the run.
    """

    kind: Literal["approval", "input"]
    prompt: str
    payload: Any = None
    config: ApprovalConfig | None = None
    schema_: dict[str, Any] | None = Field(default=None, alias="schema")
    timeout_ms: int | None = Field(default=None, ge=1, le=limits.DURATION_MS)
    on_reject: Literal["cancel", "continue"] = "cancel"
    notes: TypeNotes = None


class FilterBody(Wire):
    """A filter for runs, as in the query of the list."""

    status: tuple[RunStatus, ...] = ()
    workflow: str | None = None
    labels: dict[str, str] = Field(default_factory=dict)
    text: str | None = None
    started_after: InputInstant | None = None
    started_before: InputInstant | None = None
    parent: str | None = None
    continued: bool | None = None
    children: bool | None = None
    ended_after: InputInstant | None = None
    ended_before: InputInstant | None = None
    failure: str | None = None
    arguments: str | None = Field(default=None, pattern=r"\S")


class BulkBody(ReasonBody):
    """Cancel, pause, resume or retry many runs, chosen either by their ids or by a filter.

    Attributes:
        action: the action. ``retry-now`` skips the delay of runs that are retrying; a filter finds only those.
        run_ids: ids of the runs, at most PAGE_SIZE.
        filter: all runs that match this filter. For ``retry`` without a status: failed runs that do not already
            continue as another run.
        graceful: for ``cancel``: False ends the runs immediately, without cleanup.
        again: for ``retry``: retry runs even if they already continue as another run.
        limit: for a filter: at most this many runs. ``nextCursor`` in the response leads to the next ones.
        cursor: ``nextCursor`` of the previous response.
    """

    action: Literal["cancel", "pause", "resume", "retry", "retry-now"]
    run_ids: tuple[str, ...] | None = Field(default=None, max_length=limits.PAGE_SIZE)
    filter: FilterBody | None = None
    graceful: bool | None = None
    again: bool = False
    limit: int | None = Field(default=None, ge=1, le=limits.PAGE_SIZE)
    cursor: str | None = None


class BulkVote(Wire):
    """One vote of a bulk vote."""

    id: str
    seen: str | None = None


class BulkVoteBody(ReasonBody):
    """Approve or reject many requests, at most PAGE_SIZE."""

    action: Literal["approve", "reject"]
    requests: tuple[BulkVote, ...] = Field(max_length=limits.PAGE_SIZE)


class BulkVoteResult(Wire):
    """The result of one vote of a bulk vote."""

    id: str
    ok: bool
    status: str | None = None
    code: str | None = None
    message: str | None = None


class BulkResults(Wire):
    """A result for each run.

    Attributes:
        next_cursor: the ``cursor`` for the next runs that the filter finds, if there was a ``limit``.
    """

    items: tuple[BulkResult, ...]
    next_cursor: str | None = None


class BulkVoteResults(Wire):
    """A result for each request."""

    items: tuple[BulkVoteResult, ...]


class PruneBody(Wire):
    """Delete the final runs that ended before a time.

    Attributes:
        workflow: only runs of this workflow.
        labels: only runs with all of these labels.
        started: also the runs that they started, at any depth.
    """

    older_than: InputInstant
    workflow: str | None = None
    labels: dict[str, str] | None = None
    started: bool | None = None


class RunDetail(RunSnapshot):
    """A run with its open requests and result.

    Attributes:
        requests: the open requests, oldest first.
        result: the result of a completed run.
        large: set if the result is over 64 KiB. Over 1 MiB, ``result`` is only a preview.
    """

    requests: tuple[Request, ...] = ()
    result: Any = None
    large: LargeValue | None = None
    notes: TypeNotes = None


ROLES = ("viewer", "operator", "approver", "admin")
"""The roles of a user."""


class Away(Wire):
    """An absence. Until it ends, the deputy can answer requests that name the absent person.

    Attributes:
        until: when the absence ends.
        deputy: name of the deputy.
    """

    until: Instant
    deputy: str


class UserInfo(Wire):
    """A user of the server.

    Attributes:
        roles: viewer, operator, approver, admin.
        groups: names of the groups of the user. ``approvers=["@finance"]`` asks the group ``finance``.
        away: the last absence of the user, also when it has ended.
        disabled: whether the user is disabled.
        has_password: whether the user has a password.
        account: address of the company account with which the user signs in.
        workflows: the workflows that the user can use; None means all.
        stranded: only after a change: the open requests that wait for the user, who cannot answer them, and that the
            others cannot decide.
    """

    name: str
    roles: tuple[str, ...]
    groups: tuple[str, ...] = ()
    away: Away | None = None
    created_at: Instant
    disabled: bool = False
    has_password: bool = False
    account: str | None = None
    workflows: tuple[str, ...] | None = None
    stranded: tuple[WaitingRequest, ...] | None = None

    def sees(self, workflow: str) -> bool:
        """Whether the user can use a workflow."""
        return self.workflows is None or workflow in self.workflows


class TokenInfo(Wire):
    """A token that lets a program act for a user. Its secret is shown only when the token is created.

    Attributes:
        id: the public part of the token.
        user: the user that the token acts for.
        roles: the roles of the token.
        workflows: the workflows that the token can use; None means all.
        used_at: the last use, accurate to a minute.
    """

    id: str
    user: str
    label: str
    roles: tuple[str, ...]
    workflows: tuple[str, ...] | None = None
    created_at: Instant
    expires_at: Instant | None = None
    used_at: Instant | None = None
    revoked_at: Instant | None = None


class AuditEntry(Wire):
    """A record of the audit log.

    Attributes:
        number: number of the record, from 1, without gaps.
        by: who acted.
        via: how the person signed in: ``local``, ``session`` or ``token ID``; ``link ID`` for the link in a message.
        detail: more about the action. Payloads appear only as digests. It has ``erased`` in place of a reason and
            changes that were deleted with their run.
        hash: SHA-256 of this record and the hash of the previous one.
    """

    number: int
    at: Instant
    by: str
    via: str
    action: str
    run_id: str | None = None
    request_id: str | None = None
    detail: dict[str, Any] = Field(default_factory=dict)
    hash: str


class Me(Wire):
    """The signed-in person.

    Attributes:
        roles: viewer, operator, approver, admin.
        groups: names of the person's groups.
        away: the last absence of the person, also when it has ended.
        via: ``session`` or ``token ID``.
        workflows: the workflows that the person, or the token, can use; None means all.
        features: what this server accepts that earlier ones reject. ``notes``: that field, in bodies with a value.
            ``hasOwnTimeout``: that field of `Cancel`.
    """

    name: str
    roles: tuple[str, ...]
    groups: tuple[str, ...] = ()
    away: Away | None = None
    via: str
    workflows: tuple[str, ...] | None = None
    features: tuple[str, ...] = ()


class Problem(Wire):
    """An error response (``application/problem+json``, RFC 9457).

    Attributes:
        type: ``urn:osprotocol:error:CODE``.
        code: the stable code; docs/errors.md lists all codes.
        facts: the arguments of the Python error class.
        errors: path and message of each invalid field.
    """

    type: str
    title: str
    status: int
    detail: str
    code: str
    facts: tuple[Any, ...] = ()
    errors: tuple[tuple[str, str], ...] = ()


class MessageBody(Wire):
    """Send a message to the runs that wait for it.

    Attributes:
        name: name of the message.
        value: the value that the runs receive.
        key: which message of that name. Ignored for a message to a single run.
        id: your own id for the message. A message with the same id counts only once.
    """

    name: str
    value: Any = None
    key: str = ""
    id: str | None = Field(default=None, min_length=1, max_length=limits.IDEMPOTENCY_KEY_CHARACTERS)
    notes: TypeNotes = None


class ScheduleBody(StartBody):
    """Create a schedule, or replace the schedule of that name.

    Attributes:
        name: name of the schedule.
        rule: five cron fields, a name such as ``@daily``, or ``every N`` with a number of seconds.
        zone: the time zone of the rule.
        overlap: what to do when the previous run has not ended.
    """

    name: str
    rule: str
    zone: str = "UTC"
    overlap: Overlap = "skip"


class BackfillBody(Wire):
    """Start all runs that were due from `start` to `end`."""

    start: InputInstant
    end: InputInstant


# The response to a request that starts several runs, such as a backfill.
class RunIds(Wire):
    """The ids of the runs, including runs that had already started."""

    run_ids: tuple[str, ...]
