"""A request as a person sees it: what is asked, whether they can answer, what each answer means; and answering it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from markupsafe import Markup

from osprotocol._lifecycle.eligibility import free_seats
from osprotocol._services.accounts.open_requests import Obstacles
from osprotocol._text.status import ending, excluded_from, outstanding, receipt
from osprotocol._values.annex import notes_in
from osprotocol._values.edited import zones_in
from osprotocol.errors import InvalidAnswerError, NotPermittedError, OSProtocolError, RunNotFoundError
from osprotocol.protocol.http import ApproveBody, DelegateBody, RespondBody, VoteBody
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.answer_links import needs_sign_in
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Principal, right_to_answer, sees_redacted
from osprotocol.server.console.language import readers_mark
from osprotocol.server.console.requests.documents import with_documents
from osprotocol.server.console.requests.payload import folded_in, payload
from osprotocol.server.console.schema_forms.entries import Entries
from osprotocol.server.console.schema_forms.fields import Form
from osprotocol.server.console.schema_forms.parsing import read
from osprotocol.server.console.schema_forms.shapes import ABSENT
from osprotocol.server.console.visible import folded
from osprotocol.server.eligibility import next_of, turn_of
from osprotocol.server.routes.requests import hand_on, respond, vote
from osprotocol.server.state import ServingFor

_SKIP_SCHEMA: dict[str, Any] = {"title": "Result of the step"}
_BLANKS = " \t\n"
_TITLE_CHARACTERS = 200
_FOR_THE_ENGINE = ("reason", "key", "tried", "accept")
"""What a question about code carries for the answer, and nobody has to read."""


@dataclass(frozen=True, slots=True)
class Question:
    """A request, ready for a page.

    Attributes:
        request: as it is now.
        run: the run that asks; None when it is gone.
        started_by: who started the run, if a person did.
        title: the first line of what is asked; "" if that is too long for a heading.
        prompt: the rest of it, as markup; empty without one.
        payload: what the decision is about, as markup; empty without one.
        form: of an input's answer, of a payload that may be changed, or of the value that an attention request may be
            skipped with.
        blocked: why this person cannot answer, in words; empty when they can.
        answers_for: in whose place this person would answer; empty where it is their own answer.
        is_by_link: whether this person came by a link in a message, which only lets them answer.
        is_typed: whether the form holds what this person typed in.
        reason: what was typed as the reason.
        sheet: in which sheet this person decided, when that comes back: ``approve``, ``reject`` or ``delegate``.
        is_sheet_open: whether it is still in front of the page. It is not if the request has changed.
        outcome: what came of it, or how this person voted; empty while it waits for this person.
        following: id of the question that this person has to look at next, once this one is over.
        obstacles: who cannot answer although they are asked, and which guard has no effect.
    """

    request: Request
    run: RunSnapshot | None
    started_by: str | None
    title: str
    prompt: Markup
    payload: Markup
    form: Form | None
    blocked: str
    answers_for: str = ""
    is_by_link: bool = False
    is_typed: bool = False
    reason: str = ""
    sheet: str = ""
    is_sheet_open: bool = False
    outcome: str = ""
    following: str | None = None
    obstacles: Obstacles = field(default_factory=Obstacles)

    @property
    def can_answer(self) -> bool:
        """Whether this person's answer would count now."""
        return self.request.status == "open" and not self.blocked

    @property
    def folded(self) -> str:
        """How much of what is asked is folded, in words; empty when all of it is in sight."""
        return folded_in(self.prompt, self.payload)

    @property
    def answer(self) -> Markup:
        """What an input was answered with."""
        return payload(self.request.answer)

    @property
    def afterwards(self) -> str:
        """What happens now that this person or somebody else has decided."""
        if self.request.status == "open":
            return "Other people must vote too."
        if self.run is None:
            return "The run was deleted."
        if self.run.cancelling:
            return "The run is being cancelled."
        return f"The run {ending(self.run.status)}." if self.run.status.is_final else "The run continues."

    @property
    def can_delegate(self) -> bool:
        """Whether this person could let another one answer instead."""
        return self.can_answer and bool(self.request.approvers) and not self.answers_for and not self.is_by_link

    @property
    def excluded(self) -> list[str]:
        """Who may not answer."""
        return excluded_from(self.request)

    @property
    def waiting_for(self) -> list[str]:
        """Named approvers who could still vote, and groups whose members could."""
        return outstanding(self.request)

    @property
    def is_last_rejection(self) -> bool:
        """Whether a no of this person would decide it."""
        request = self.request
        seats = free_seats((*request.approvers, *request.escalate_to), self.excluded)
        rejections = 1 + sum(not response.approved for response in request.responses)
        too_few = seats is not None and seats - rejections < request.required_approvals
        return rejections >= request.reject_threshold or too_few


async def question_of(
    here: ServingFor,
    request: Request,
    *,
    entries: Entries | None = None,
    problems: Iterable[tuple[str, str]] = (),
    reason: str = "",
    sheet: str = "",
    is_sheet_open: bool = False,
) -> Question:
    """Everything that a page shows of a request.

    Args:
        here: the server.
        request: as it is now.
        entries: what was typed in, when an answer comes back.
        problems: what is wrong with it.
        reason: what was typed as the reason.
        sheet: where it was typed.
        is_sheet_open: whether that is open again.
    """
    try:
        run: RunSnapshot | None = (await here.engine.get(request.run_id)).read()
    except RunNotFoundError:
        run = None
    can_skip = request.kind == "attention" and isinstance(request.payload, dict) and "step" in request.payload
    is_editable = request.kind == "approval" and request.schema_ is not None
    is_shown = request.status == "open" and (request.kind == "input" or can_skip or is_editable)
    is_typed = entries is not None
    outcome, turn = receipt(request, here.who.name), await turn_of(here, request)
    is_own = isinstance(turn, str) or turn.is_own(here.who.name)
    return Question(
        request=request,
        run=run,
        started_by=next(iter(request.started_by), None),
        title=title_of(request),
        prompt=prompt_of(request),
        payload=payload_of(request, here.who),
        form=form_of(request, entries, problems) if is_shown else None,
        blocked=turn if isinstance(turn, str) else "",
        answers_for="" if is_own or isinstance(turn, str) else turn.name,
        is_by_link=here.who.request is not None,
        is_typed=is_typed,
        reason=reason,
        sheet=sheet,
        is_sheet_open=is_sheet_open and not isinstance(turn, str),
        outcome=outcome,
        following=await next_of(here, "mine", request) if outcome else None,
        obstacles=await here.services.open_requests.obstacles(request, strict=here.who.strict)
        if here.who.request is None
        else Obstacles(),
    )


async def answered_last(here: ServingFor, was: str | None) -> Question | None:
    """What somebody has just answered, as the ``was`` of an address names it; None without, or if it is gone."""
    try:
        return None if was is None else await question_of(here, await here.engine.find_request(was))
    except OSProtocolError:
        return None


def title_of(request: Request) -> str:
    """The first line of what is asked; "" if that is too long for a heading."""
    line = request.prompt.lstrip(_BLANKS).partition("\n")[0]
    return line if len(line) <= _TITLE_CHARACTERS else ""


def prompt_of(request: Request) -> Markup:
    """What is asked, without the title; folded when it is very long."""
    text = request.prompt.lstrip(_BLANKS).removeprefix(title_of(request)).strip(_BLANKS)
    return folded(text, characters=2_000, lines=30) if text else Markup("")


def payload_of(request: Request, who: Principal, code: str = "") -> Markup:
    """What the decision is about; empty when nothing is to be read. `code` is that of the link by which they came."""
    value = request.payload
    if request.kind == "attention" and isinstance(value, dict):
        value = {name: one for name, one in value.items() if name not in _FOR_THE_ENGINE} or None
    if request.original is not None:
        value = {"before": request.original, "after": value}
    can_open = not sees_redacted(who)
    return Markup("") if value is None else payload(with_documents(value, request.id, can_open=can_open, code=code))


def form_of(request: Request, entries: Entries | None, problems: Iterable[tuple[str, str]] = ()) -> Form:
    """The form of a request. It starts with the payload, or with an answer that was refused."""
    known = request.payload if request.kind == "approval" else request.answer
    known = ABSENT if known is None or request.large is not None else known
    zones = zones_in(request.payload, notes_in(request._editable_annex))
    return Form(
        schema_of(request), entries, problems, known=known, mark=readers_mark(), zones=zones, prefix=f"q-{request.id}-"
    )


def schema_of(request: Request) -> dict[str, Any]:
    """Of the answer that a request wants, or of those fields of its payload that may be changed."""
    schema = _SKIP_SCHEMA if request.kind == "attention" else request.schema_ or {}
    fields = schema.get("properties")
    if request.kind != "approval" or not isinstance(fields, dict):
        return schema
    free = {name: field for name, field in fields.items() if not (isinstance(field, dict) and "const" in field)}
    required = [name for name in schema.get("required", ()) if name in free]
    return {**schema, "properties": free, "required": required, "additionalProperties": True}


# ---------------------------------------------------------------------------------------------------- answering


async def answer(here: ServingFor, request: Request, sent: Mapping[str, str], entries: Entries) -> Request:
    """Write an answer for a person. Gives the request as it is then.

    Args:
        here: the server, for whoever answers.
        request: as it was shown.
        sent: ``decision``: approve, reject, respond, retry, accept or skip; ``seen``: what the page showed; ``reason``.
        entries: what was typed in.

    Raises:
        InvalidAnswerError: what was typed in is no answer to the question.
        NotPermittedError, RequestError: it does not count, and why.
    """
    here.who.check(right_to_answer(request.kind))
    if needs_sign_in(here.who, request):
        raise NotPermittedError(here.who.name, "answer this request with a link", "sign in to answer it")
    decision, seen = sent["decision"], sent["seen"]
    with acting_as(here.who):
        reason = sent["reason"].strip() or None
        if decision == "approve":
            # A stale form is not read: its untouched fields would get values that this person has not seen.
            value = _change_in(request, entries) if seen in (request.seen, request.digest) else None
            body = ApproveBody(reason=reason, seen=seen, value=value)
            return await vote(here, request, True, body)
        if decision == "reject":
            return await vote(here, request, False, VoteBody(reason=reason, seen=seen))
        is_word = request.kind == "attention" and decision in ("retry", "accept")
        value = decision if is_word else _value(request, decision, entries)
        return await respond(here, request, RespondBody(value=value, seen=seen))


async def delegate(here: ServingFor, request: Request, to: str, reason: str) -> Request:
    """Let another person answer in this one's place. Gives the request as it is then.

    Raises:
        NotPermittedError, UserNotFoundError, InvalidOptionError, RequestError: it is not possible, and why.
    """
    here.who.check(right_to_answer(request.kind))
    with acting_as(here.who):
        return await hand_on(here, request, DelegateBody(to=to.strip(), reason=reason.strip() or None))


def _change_in(request: Request, entries: Entries) -> Any:
    """What somebody made of the payload of an approval; None if they left it as it was shown.

    Raises:
        InvalidAnswerError: what was typed in does not fit.
    """
    if request.schema_ is None or "form" not in entries:
        return None
    value, problems = read(form_of(request, entries))
    if value is request.payload:
        return None
    if value is ABSENT or value is None or problems:
        raise InvalidAnswerError(request.run_id, request.id, problems or (("$", "is required"),))
    return value


def _value(request: Request, decision: str, entries: Entries) -> Any:
    is_answer = decision == "respond" or (request.kind == "input" and not decision)
    if not is_answer and not (request.kind == "attention" and decision == "skip"):
        raise InvalidAnswerError(request.run_id, request.id, (("$", "choose approve, reject or answer"),))
    reading = read(form_of(request, entries), is_typed=not request.gate)
    if reading.value is ABSENT or reading.problems:
        raise InvalidAnswerError(request.run_id, request.id, reading.problems)
    return {"action": "skip", "value": reading.value} if decision == "skip" else reading.value
