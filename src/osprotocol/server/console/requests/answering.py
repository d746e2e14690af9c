"""Prepares a request for display to one person, and records that person's answer.

A request is a run's question to people, not an HTTP request. An ``approval`` is decided by votes, and approvers may
edit its payload if it has a schema. An ``input`` is answered with a value. An ``attention`` request means that the
engine is in doubt, and is answered with retry, accept or skip. An *interrupt* is an input from LangGraph's
``interrupt()``, which can also be answered with approve (True) or reject (False).

The inbox and the pages of a run and of a request call `question_of` to get what their templates show. Their forms post
to routes that call `answer` or `delegate`, which use the same functions as the HTTP API.

The routes are in `pages/request.py`. If `answer` raises, they show the page again: the problems of an
`InvalidAnswerError` only at the inputs of the form, and any other error as a text above the form. So an error about
anything but the form's value, such as the reason, needs another error type.

*Entries* are the raw text of a form's inputs (see ``schema_forms/entries.py``). An *answer link* in a notification lets
a person answer one request without signing in; `Principal.request` is then that request's id.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from markupsafe import Markup

from osprotocol._legacy.rejection_requests import is_about_rejection
from osprotocol._lifecycle.eligibility import max_approvals_of
from osprotocol._lifecycle.holds import is_about_undo
from osprotocol._lifecycle.interrupts import is_interrupt, is_untyped_interrupt
from osprotocol._services.accounts.open_requests import Obstacles
from osprotocol._text.refusals import sounds_like_no
from osprotocol._text.status import ending, excluded_from, outstanding_approvers, receipt, starters_text
from osprotocol._values.edits.unchanged_parts import zones_in
from osprotocol._values.type_metadata import notes_in
from osprotocol.errors import InvalidAnswerError, NotPermittedError, OSProtocolError, RunNotFoundError
from osprotocol.protocol.http import ApproveBody, DelegateBody, RespondBody, VoteBody
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.answer_links import needs_sign_in
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Principal, permission_to_answer, sees_redacted
from osprotocol.server.console.language import current_decimal_mark
from osprotocol.server.console.requests.documents import with_documents
from osprotocol.server.console.requests.payload import folded_in
from osprotocol.server.console.requests.payload import payload as render_payload
from osprotocol.server.console.schema_forms.entries import Entries
from osprotocol.server.console.schema_forms.fields import Form
from osprotocol.server.console.schema_forms.parsing import parse_form
from osprotocol.server.console.schema_forms.shapes import ABSENT
from osprotocol.server.console.visible import folded
from osprotocol.server.eligibility import next_of, voter_slot_or_denial
from osprotocol.server.routes.requests import hand_on, respond, vote
from osprotocol.server.state import ScopedState

_SKIP_SCHEMA: dict[str, Any] = {"title": "Result of the step"}
"""The schema of the value that replaces the result of a skipped step. It allows any JSON."""
_BLANKS = " \t\n"
_MAX_TITLE_CHARACTERS = 200
_INTERNAL_FIELDS = ("reason", "key", "tried", "triedCodes", "accept", "edit", "interrupted")
"""Payload fields of an attention request that only the engine needs; they are not shown."""


@dataclass(frozen=True, slots=True)
class Question:
    """A request as one person sees it, with everything that the templates need.

    Attributes:
        request: the request in its current state.
        run: the run that opened the request; None if the run was deleted.
        started_by: who started the run; empty if no person did.
        title: the first line of the prompt; "" if that is too long for a heading.
        prompt: the rest of the prompt, as HTML; empty if there is none.
        payload: the data that the decision is about, as HTML; empty if there is none.
        form: the form for an input's answer, an editable payload, or the result of a step to skip; None if the request
            is closed or takes no value.
        blocked: the text that says why this person cannot answer; empty if they can, or if the request is closed.
        answers_for: the person on whose behalf this person would answer; empty if they answer for themselves.
        is_by_link: whether this person came by an answer link without signing in, which only lets them answer.
        is_submitted: whether the form holds what this person submitted, instead of its initial values.
        reason: the reason that this person submitted, if the page is shown again.
        sheet: the dialog that belongs to their submission, if the page is shown again: ``approve``, ``reject`` or
            ``delegate``.
        is_sheet_open: whether that dialog is still open. It is closed if the request has changed.
        outcome: a sentence with the request's result or this person's vote; empty while it waits for this person.
        following: the id of the next request for this person, once this request has an `outcome`; otherwise None.
        obstacles: the approvers who cannot answer, and the rules such as ``four_eyes`` that bar nobody.
    """

    request: Request
    run: RunSnapshot | None
    started_by: str
    title: str
    prompt: Markup
    payload: Markup
    form: Form | None
    blocked: str
    answers_for: str = ""
    is_by_link: bool = False
    is_submitted: bool = False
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
    def is_interrupt(self) -> bool:
        """Whether the request is an input that approve and reject answer with True and False."""
        return is_interrupt(self.request)

    @property
    def takes_text(self) -> bool:
        """Whether the request is an interrupt that also accepts text, or any other value."""
        return is_untyped_interrupt(self.request)

    @property
    def refusal(self) -> str:
        """The submitted answer to an interrupt, if it is a text that says no (see `refusal_in`); otherwise ""."""
        return refusal_in(self.request, self.form.entries) if self.form and self.is_submitted else ""

    @property
    def overrides_rejection(self) -> bool:
        """Whether the answer ``retry`` lets a run continue although an approval was rejected."""
        return is_about_rejection(self.request.kind, self.request.payload)

    @property
    def skip_label(self) -> str:
        """The text of the button that answers a rollback with ``skip``; empty for other requests."""
        if not is_about_undo(self.request.kind, self.request.payload):
            return ""
        return "Skip the wait" if self.request.payload.get("problem") == "running" else "Skip this undo"

    @property
    def folded(self) -> str:
        """The text that says how much of the prompt and payload is collapsed; empty if all is visible."""
        return folded_in(self.prompt, self.payload)

    @property
    def answer(self) -> Markup:
        """The answer to an input request, as markup."""
        return render_payload(self.request.answer)

    @property
    def afterwards(self) -> str:
        """The sentence that says what happens next, after this person or someone else has answered."""
        if self.request.status == "open":
            return "Other people must vote too."
        if self.run is None:
            return "The run was deleted."
        if self.run.cancelling:
            return "The run is being cancelled."
        return f"The run {ending(self.run.status)}." if self.run.status.is_final else "The run continues."

    @property
    def can_delegate(self) -> bool:
        """Whether this person can delegate the request."""
        return self.can_answer and bool(self.request.approvers) and not self.answers_for and not self.is_by_link

    @property
    def excluded(self) -> list[str]:
        """The people who may not answer."""
        return excluded_from(self.request)

    @property
    def waiting_for(self) -> list[str]:
        """Named approvers who could still vote, and groups whose members could."""
        return outstanding_approvers(self.request)

    @property
    def is_last_rejection(self) -> bool:
        """Whether a rejection by this person would decide the request."""
        request = self.request
        max_approvals = max_approvals_of((*request.approvers, *request.escalate_to), self.excluded)
        # The 1 is this person's rejection.
        rejections = 1 + sum(not response.approved for response in request.responses)
        # `max_approvals` is None if the number of possible approvers is unknown, because anyone or a group may approve.
        too_few_approvers_left = max_approvals is not None and max_approvals - rejections < request.required_approvals
        return rejections >= request.reject_threshold or too_few_approvers_left


async def question_of(
    state: ScopedState,
    request: Request,
    *,
    entries: Entries | None = None,
    problems: Iterable[tuple[str, str]] = (),
    reason: str = "",
    sheet: str = "",
    is_sheet_open: bool = False,
    run: RunSnapshot | None = None,
) -> Question:
    """Return everything that a page shows of a request to the current user.

    Pass `entries`, `problems`, `reason` and the dialog's state to show the page again after a submission.

    Args:
        state: the server's state, scoped to the user.
        request: the request in its current state.
        entries: the submitted form entries; None for a fresh form.
        problems: the validation errors of the entries, as (path, message).
        reason: the submitted reason.
        sheet: the name of the dialog from which the form was submitted.
        is_sheet_open: whether to open that dialog again. It stays closed if the user can no longer answer.
        run: the request's run, if the caller has already read it.
    """
    with suppress(RunNotFoundError):
        run = run or (await state.engine.get(request.run_id)).read()
    is_editable = request.kind == "approval" and request.schema_ is not None
    has_form = request.status == "open" and (request.kind == "input" or _is_skipped_with_value(request) or is_editable)
    # A text such as "You and Ben approved this"; "" while the request is open and the user has not voted.
    outcome = receipt(request, state.principal.name)
    slot_or_denial = await voter_slot_or_denial(state, request)
    if isinstance(slot_or_denial, str):
        # This says why the user cannot answer, and is empty if the request is closed.
        blocked, answers_for = slot_or_denial, ""
        is_sheet_open = False
    else:
        # A voter slot names the person whose vote the user would cast, who is someone else if the user is a deputy.
        blocked = ""
        answers_for = "" if slot_or_denial.is_own(state.principal.name) else slot_or_denial.name
    return Question(
        request=request,
        run=run,
        started_by=starters_text(request.started_by),
        title=title_of(request),
        prompt=prompt_of(request),
        payload=payload_of(request, state.principal),
        form=form_of(request, entries, problems) if has_form else None,
        blocked=blocked,
        answers_for=answers_for,
        is_by_link=state.principal.request is not None,
        is_submitted=entries is not None,
        reason=reason,
        sheet=sheet,
        is_sheet_open=is_sheet_open,
        outcome=outcome,
        # "mine" is the view of the inbox in which to look for the next request.
        following=await next_of(state, "mine", request) if outcome else None,
        obstacles=await _obstacles_of(state, request),
    )


async def _obstacles_of(state: ScopedState, request: Request) -> Obstacles:
    """Return a request's obstacles; none for a user who came by an answer link, because they are about other users."""
    if state.principal.request is not None:
        return Obstacles()
    # `strict` says whether people are barred from approving runs that they started.
    return await state.services.open_requests.obstacles(request, strict=state.principal.strict)


def _is_skipped_with_value(request: Request) -> bool:
    """Return whether this is an attention request about a step, whose result a person supplies when skipping it."""
    is_about_step = request.kind == "attention" and isinstance(request.payload, dict) and "step" in request.payload
    return is_about_step and not is_about_undo(request.kind, request.payload)


async def just_answered_question(state: ScopedState, was: str | None) -> Question | None:
    """Return the request that the user has just answered, so that the next page can confirm the answer.

    `was` is that request's id, from the query parameter of the same name. Return None if it is None, or if the request
    cannot be read.
    """
    try:
        return None if was is None else await question_of(state, await state.engine.find_request(was))
    except OSProtocolError:
        return None


def title_of(request: Request) -> str:
    """Return the first line of the prompt; "" if that is too long for a heading."""
    line = request.prompt.lstrip(_BLANKS).partition("\n")[0]
    return line if len(line) <= _MAX_TITLE_CHARACTERS else ""


def prompt_of(request: Request) -> Markup:
    """Return the prompt without its title, collapsed if it is very long."""
    text = request.prompt.lstrip(_BLANKS).removeprefix(title_of(request)).strip(_BLANKS)
    return folded(text, characters=2_000, lines=30) if text else Markup("")


def payload_of(request: Request, principal: Principal, code: str = "") -> Markup:
    """Return the payload as HTML; empty if there is nothing to show.

    `code` is the secret of the answer link by which the user came, if any. Links to the payload's files need it too.
    """
    value = request.payload
    if request.kind == "attention" and isinstance(value, dict):
        value = {name: field_value for name, field_value in value.items() if name not in _INTERNAL_FIELDS} or None
    # An approver has edited the payload. An object with these two keys is rendered as a comparison.
    if request.original is not None:
        value = {"before": request.original, "after": value}
    # A viewer gets redacted data, and may not open files, because those cannot be redacted.
    can_open = not sees_redacted(principal)
    if value is None:
        return Markup("")
    # `with_documents` replaces each file and link in the payload with an object that is rendered as a link.
    return render_payload(with_documents(value, request.id, can_open=can_open, code=code))


def form_of(request: Request, entries: Entries | None, problems: Iterable[tuple[str, str]] = ()) -> Form:
    """Return a request's form.

    Its initial value is an approval's payload. An input has one only if the run's code has rejected an earlier answer
    and opened the request again.
    """
    initial = request.payload if request.kind == "approval" else request.answer
    # If `large` is set, the request may hold only a preview of the answer, which must not prefill the form.
    if initial is None or request.large is not None:
        initial = ABSENT
    # JSON holds only the UTC offset of a time. The name of its time zone is in the payload's type metadata.
    zones = zones_in(request.payload, notes_in(request._editable_type_metadata))
    return Form(
        schema_of(request),
        entries,
        problems,
        initial=initial,
        mark=current_decimal_mark(),
        zones=zones,
        prefix=f"q-{request.id}-",
    )


def schema_of(request: Request) -> dict[str, Any]:
    """Return the schema of a request's answer, or of the editable fields of its payload."""
    schema = _SKIP_SCHEMA if request.kind == "attention" else request.schema_ or {}
    fields = schema.get("properties")
    if request.kind != "approval" or not isinstance(fields, dict):
        return schema
    # A field with "const" may not be edited, so it gets no control. Its value stays in the payload, which is why the
    # schema must allow additional properties.
    editable = {name: field for name, field in fields.items() if not (isinstance(field, dict) and "const" in field)}
    required = [name for name in schema.get("required", ()) if name in editable]
    return {**schema, "properties": editable, "required": required, "additionalProperties": True}


# ---------------------------------------------------------------------------------------------------- answering


def refusal_in(request: Request, entries: Entries) -> str:
    """Return the answer to an interrupt if it is a text that says no, such as "no" or "stop"; otherwise return "".

    In ``if interrupt(...)``, such a text counts as true, which is the opposite of what the person probably means. The
    page therefore asks whether they want to reject, or to send the text.
    """
    if not is_untyped_interrupt(request):
        return ""
    form = form_of(request, entries)
    value = parse_form(form).value
    raw_text = form.root.value.strip()
    # The field expects JSON, but people type a plain no, without quotes.
    if value is ABSENT and not raw_text.startswith(("{", "[")):
        value = raw_text
    return value if sounds_like_no(value) else ""


async def answer(state: ScopedState, request: Request, submitted: Mapping[str, str], entries: Entries) -> Request:
    """Record a person's answer, and return the updated request.

    The decision is the button that was pressed:

    - ``approve`` or ``reject``: a vote. An approval includes any edits of the payload.
    - ``respond``: the form's value answers an input. An empty decision does the same, but only for an input.
    - ``text``: the same, after the person has confirmed that a text that says no is meant as text (see `refusal_in`).
    - ``retry``, ``accept`` or ``skip``: the answer to an attention request.

    Args:
        state: the server's state, scoped to the person who answers.
        request: the request to answer.
        submitted: the fixed fields of the form: ``decision``, ``reason``, and ``seen``, which is the version of the
            request that the person saw.
        entries: the submitted entries of the fields that come from the schema.

    Raises:
        InvalidAnswerError: the entries are not a valid answer.
        NotPermittedError, RequestError: the answer does not count; the error says why.
    """
    # This checks only the role. `vote` and `respond` decide whether this person's answer counts.
    state.principal.check(permission_to_answer(request.kind))
    if needs_sign_in(state.principal, request):
        raise NotPermittedError(state.principal.name, "answer this request with a link", "sign in to answer it")
    decision, seen_version = submitted["decision"], submitted["seen"]
    with acting_as(state.principal):
        reason = submitted["reason"].strip() or None
        if decision == "approve":
            # If the request has changed since it was shown, do not parse the form: its untouched fields would get
            # values that this person has not seen. `vote` then raises `StaleRequestError`. The engine accepts either
            # `seen` or `digest` as the name of a version.
            is_current = seen_version in (request.seen, request.digest)
            value = _edited_payload(request, entries) if is_current else None
            body = ApproveBody(reason=reason, seen=seen_version, value=value)
            return await vote(state, request, approved=True, body=body)
        if decision == "reject":
            return await vote(state, request, approved=False, body=VoteBody(reason=reason, seen=seen_version))
        # For these two decisions, the word itself is the answer.
        is_plain_decision = request.kind == "attention" and decision in ("retry", "accept")
        value = decision if is_plain_decision else _answer_value(request, decision, entries)
        return await respond(state, request, RespondBody(value=value, seen=seen_version))


async def delegate(state: ScopedState, request: Request, to: str, reason: str) -> Request:
    """Delegate this person's answer to another person, and return the updated request.

    Raises:
        NotPermittedError, UserNotFoundError, InvalidOptionError, RequestError: it is not possible; the error says why.
    """
    state.principal.check(permission_to_answer(request.kind))
    with acting_as(state.principal):
        # `hand_on` is the HTTP API's function for delegating.
        return await hand_on(state, request, DelegateBody(to=to.strip(), reason=reason.strip() or None))


def _edited_payload(request: Request, entries: Entries) -> Any:
    """Return the edited payload of an approval; None if it was left as it was shown.

    Raises:
        InvalidAnswerError: the entries are not valid.
    """
    # The hidden field "form" is submitted only together with the fields that edit the payload.
    if request.schema_ is None or "form" not in entries:
        return None
    value, problems = parse_form(form_of(request, entries))
    # If no field was touched, `parse_form` returns the initial value itself.
    if value is request.payload:
        return None
    if value is ABSENT or value is None or problems:
        raise InvalidAnswerError(request.run_id, request.id, problems or (("$", "is required"),))
    return value


def _answer_value(request: Request, decision: str, entries: Entries) -> Any:
    """Return the value that answers an input request, or that skips the subject of an attention request.

    Skipping an undo is the plain text ``skip``. Skipping a step is an object that holds the step's result.

    Raises:
        InvalidAnswerError: the decision does not fit the request, or the entries are not valid.
    """
    if decision == "skip" and is_about_undo(request.kind, request.payload):
        return decision
    if decision == "text" and (refusal := refusal_in(request, entries)):
        return refusal
    is_answer = decision in ("respond", "text") or (request.kind == "input" and not decision)
    skips_step = request.kind == "attention" and decision == "skip"
    if not (is_answer or skips_step):
        raise InvalidAnswerError(request.run_id, request.id, (("$", "choose approve, reject or answer"),))
    # A *gate* is a request that was added to the run from outside, so no type in the run's code loads its answer.
    has_python_type = not request.gate
    parsed = parse_form(form_of(request, entries), is_typed=has_python_type)
    if parsed.value is ABSENT or parsed.problems:
        raise InvalidAnswerError(request.run_id, request.id, parsed.problems)
    return {"action": "skip", "value": parsed.value} if decision == "skip" else parsed.value
