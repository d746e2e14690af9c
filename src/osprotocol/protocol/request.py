"""The wire models for requests, in which a run asks people something, and for their answers.

`Request` is what clients read. Its methods, such as `approve`, send an answer through the `_Responder` that the client
has attached. `Approval` is the result that workflow code gets from `ctx.wait_for_approval`.

A *gate* is a request that was added to a run from outside. An *interrupt* is an input request from LangGraph's
``interrupt()`` that also accepts approve and reject.
"""

from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, ClassVar, Literal, Protocol

from pydantic import Field, PrivateAttr

from osprotocol._values.attachments import Attachment, attachments_in
from osprotocol._values.redaction import merge_secrets_schemas
from osprotocol.documents import File
from osprotocol.errors import ApprovalRejectedError, AttachmentNotFoundError, InvalidOptionError, NoClientError
from osprotocol.protocol._wire import Instant, Wire
from osprotocol.protocol.large import LargeValue

RequestKind = Literal["approval", "input", "attention", "message"]
RequestStatus = Literal["open", "approved", "rejected", "expired", "answered", "cancelled"]
ApprovalOutcome = Literal["approved", "rejected", "expired"]


class Response(Wire):
    """One person's answer to a request.

    Attributes:
        by: who answered.
        approved: the vote; None if the request is not an approval.
        reason: the reason that the person gave.
        at: when the answer was recorded.
        changed: whether the person changed the payload before approving it.
        on_behalf_of: the person they answered for, or the alias under which the request names them, such as the email
            address of their account. Otherwise None.
        group: the group, such as ``@finance``, through which they or that person may answer; None if the request names
            them directly.
    """

    by: str
    approved: bool | None = None
    reason: str | None = None
    at: Instant
    changed: bool = False
    on_behalf_of: str | None = None
    group: str | None = None


class Delegation(Wire):
    """The right to answer a request, passed from one person to another.

    Attributes:
        by: the person whose answer was delegated.
        to: who may answer on their behalf.
        reason: the reason that the person gave.
        reassigned: whether an admin reassigned it, so that `by` can no longer answer.
    """

    by: str
    to: str
    reason: str | None = None
    reassigned: bool = False


class _Responder(Protocol):
    """Sends the answers to a request to its run. The client attaches one when it reads the request.

    `_client/responder.py` implements it. `seen` is `Request.seen`, and a `by` of None means the client's person.
    """

    async def vote(
        self, approved: bool, reason: str | None, request_id: str, by: str | None, seen: str, *, value: Any = None
    ) -> Request: ...

    async def respond(self, value: Any, request_id: str, by: str | None, seen: str) -> Request: ...

    async def delegate(self, to: str, reason: str | None, request_id: str, by: str | None) -> Request: ...

    async def read_file(self, request_id: str, attachment: Attachment) -> File: ...


class Request(Wire):
    """A request from a run to people: an approval, an input or an attention request.

    Attributes:
        payload: the data for the decision. If an approver changed it, the changed data.
        original: the payload before approvers changed it; None if they did not.
        digest: SHA-256 of the prompt and the payload.
        revision: version of the request, from 1. It increases when an approver changes the payload, and when a worker
            rejects an answer and asks again.
        schema_: JSON Schema of the answer to an input, or of the payload if approvers may change it (``schema`` in
            JSON).
        approvers: names of the people who may answer, and of groups, such as ``@finance``. Empty means everyone who may
            answer requests.
        not_by: names of the people who may not answer.
        four_eyes: whether the people in `started_by` may not answer either.
        started_by: who started, retried or forked the run, or a run that it originates from, or who set its schedule.
            Empty if a program did.
        escalate_to: who may answer as well from `escalates_at` on. After that, they are among the `approvers`.
        delegations: who may answer on behalf of whom.
        required_approvals: how many people must approve. With `four_eyes`, at least 2 while the payload is changed.
        reject_threshold: how many people must reject.
        auto_approve_on_timeout: whether the request counts as approved when it expires.
        channels: the channels through which programs may vote: ``mcp``, ``a2a``. See `ApprovalConfig`.
        responses: the recorded answers. Votes for an earlier version of the payload are not included.
        answer: the answer to an input. After a rejected answer, the rejected value.
        large: set if the answer is over 64 KiB. Over 1 MiB, `answer` is only a preview.
        message: why the last answer was rejected or not used, or what to know before you answer.
        gate: whether the request was added to the run from outside, rather than by its code.
        damaged: a description of the damage if the stored record is damaged, else None.
    """

    id: str
    run_id: str
    workflow: str
    kind: RequestKind
    status: RequestStatus
    prompt: str
    payload: Any = None
    original: Any = None
    digest: str
    revision: int = 1
    schema_: dict[str, Any] | None = Field(default=None, alias="schema")
    approvers: tuple[str, ...] = ()
    not_by: tuple[str, ...] = ()
    four_eyes: bool = False
    started_by: tuple[str, ...] = ()
    escalate_to: tuple[str, ...] = ()
    escalates_at: Instant | None = None
    delegations: tuple[Delegation, ...] = ()
    required_approvals: int = 1
    reject_threshold: int = 1
    auto_approve_on_timeout: bool = False
    channels: tuple[str, ...] = ()
    opened_at: Instant
    expires_at: Instant | None = None
    closed_at: Instant | None = None
    responses: tuple[Response, ...] = ()
    answer: Any = None
    large: LargeValue | None = None
    message: str | None = None
    gate: bool = False
    damaged: str | None = None

    _responder: _Responder | None = PrivateAttr(default=None)
    """None if the request was not read with a client, and so cannot be answered."""
    _gate_type_metadata: str = PrivateAttr(default="")
    """For a gate, the type metadata of its answer, or else of its payload. `_client/gates.py` restores the result with
    it."""
    _editable_type_metadata: str = PrivateAttr(default="")
    """The type metadata of a payload that approvers may change. The console's form reads time zones from it."""
    _is_interrupt: ClassVar[bool] = False
    """Whether the request is an interrupt, which also accepts approve and reject.

    It is declared as a `ClassVar` so that pydantic does not make it a field, and `_as_interrupt` sets it in the
    instance's ``__dict__``. Copies therefore keep it, while JSON and ``==`` ignore it.
    """

    def _as_interrupt(self) -> Request:
        """Mark this newly built request as an interrupt, in place, and return it."""
        vars(self)["_is_interrupt"] = True
        return self

    @property
    def _redaction_schema(self) -> dict[str, Any] | None:
        """The schema that declares the secret fields: `schema_`, merged with the secrets of the stored values."""
        return merge_secrets_schemas(self.schema_, *self._type_metadata)

    @property
    def seen(self) -> str:
        """The revision and digest. Pass it with an answer to make sure that the request has not changed."""
        return f"{self.revision}:{self.digest}"

    async def approve(self, reason: str | None = None, *, value: Any = None, by: str | None = None) -> Request:
        """Approve this request, and return the updated request. If the request has changed, the vote is rejected.

        It also answers a graph's ``interrupt()`` with True, if that has no schema or asks for a boolean.

        Args:
            reason: recorded with the vote.
            value: approve this instead of the payload. Possible if the approval was requested with ``edit=``. Earlier
                votes no longer count.
            by: who votes. Default: `Client.person`. Each person has one vote.

        Survives a crash: the vote.

        Raises:
            RequestClosedError: the request is already closed.
            StaleRequestError: the request has changed since you read it.
            NotAnApproverError: the person may not vote on this request.
            VoteConflictError: the person has already voted differently.
            InvalidAnswerError: the value is not valid, or the payload cannot be changed.
            RequestNotFoundError: the request is neither an approval nor such an interrupt.
        """
        return await self._required_responder.vote(True, reason, self.id, by, self.seen, value=value)

    async def reject(self, reason: str | None = None, *, by: str | None = None) -> Request:
        """Reject this request, or answer an interrupt with False. See `approve`."""
        return await self._required_responder.vote(False, reason, self.id, by, self.seen)

    async def respond(self, value: Any, *, by: str | None = None) -> Request:
        """Answer an input or attention request with a JSON value, or a value that pydantic can convert to JSON.

        Survives a crash: the answer.

        Raises:
            InvalidAnswerError: the answer is not valid. The request stays open.
            RequestClosedError: the request is already closed.
            StaleRequestError: the request has changed since you read it.
            NotAnApproverError: the person may not answer this request.
            RequestNotFoundError: the request is an approval.
        """
        return await self._required_responder.respond(value, self.id, by, self.seen)

    async def delegate(self, to: str, reason: str | None = None, *, by: str | None = None) -> Request:
        """Let another person answer this request on your behalf, and return the updated request.

        You can still answer it yourself until that person does.

        Args:
            to: name of that person.
            reason: recorded with the request.
            by: who delegates. Default: `Client.person`.

        Survives a crash: the delegation.

        Raises:
            NotAnApproverError: `by` has no answer of their own to delegate.
            InvalidOptionError: `to` is not allowed to answer, or can already answer.
            RequestClosedError: the request is closed.
        """
        return await self._required_responder.delegate(to, reason, self.id, by)

    async def read_file(self, name: str) -> File:
        """Read a `File` of the payload, by its name or its ``sha256``.

        Raises:
            AttachmentNotFoundError: the payload has no such file.
            InvalidOptionError: different files have that name.
        """
        files = [
            attachment
            for attachment in attachments_in([self.payload, self.original])
            if name in (attachment.name, attachment.sha256)
        ]
        if not files:
            raise AttachmentNotFoundError(self.run_id, self.id, name)
        if len({attachment.sha256 for attachment in files}) > 1:
            raise InvalidOptionError("name", f"request {self.id} has several files named {name!r}; pass a sha256")
        return await self._required_responder.read_file(self.id, files[0])

    @property
    def _required_responder(self) -> _Responder:
        """The attached responder. Raises `NoClientError` if there is none."""
        if self._responder is None:
            raise NoClientError(f"request {self.id} was not read with a client")
        return self._responder


class Approval[T = Any](Wire):
    """The result of an approval request. Read `approved`, or call `require`. A truth test acts as `require`.

    Attributes:
        approved: whether it was approved.
        reason: the reason given with the deciding vote.
        approved_by: the person who cast the deciding vote, even for a rejection. None if the request expired.
        timestamp: when it was decided.
        outcome: ``approved``, ``rejected`` or ``expired``.
        responses: all votes, in order.
        run_id: the run that asked.
        value: the approved payload with the changes of the approvers, if the approval was requested with ``edit=``.
            None if it was not approved.
    """

    approved: bool
    reason: str | None = None
    approved_by: str | None = None
    timestamp: Instant
    outcome: ApprovalOutcome
    responses: tuple[Response, ...] = ()
    run_id: str = ""
    # Type checkers see no None, because code that has checked the outcome should not have to check the value too.
    if TYPE_CHECKING:
        value: T = None  # type: ignore[assignment]
    else:
        value: T | None = None

    @property
    def people(self) -> tuple[str, ...]:
        """Everyone who voted, or on whose behalf someone voted. Pass it as ``not_by`` to the next approval.

        People whose votes an edit of the payload has voided are left out.
        """
        names = (
            name for response in self.responses for name in (response.by, response.on_behalf_of) if name is not None
        )
        return tuple(dict.fromkeys(names))

    def __bool__(self) -> bool:
        """Return True if it was approved, and otherwise raise as `require` does."""
        # Not False, with which `if approval and not approval.approved` would miss a rejection.
        if not self.approved:
            (on_tested_denial.get() or type(self).require)(self)
        return True

    def require(self) -> Approval[T]:
        """Return this approval if it was approved. Otherwise, raise an error that cancels the run.

        Raises:
            ApprovalRejectedError: it was rejected or expired.
        """
        if not self.approved:
            raise self._error()
        return self

    def _error(self) -> ApprovalRejectedError:
        return ApprovalRejectedError(self.run_id, self.outcome, self.reason)


on_tested_denial: ContextVar[Callable[[Approval], object] | None] = ContextVar("osprotocol_denial", default=None)
"""In a run, the function that takes the place of `Approval.require` in a truth test."""
