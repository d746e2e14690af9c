"""The page of one request, and the routes that answer and delegate it.

The answer form also appears in the inbox and on a run's page, and always posts here. A person may also come by an
*answer link* from a notification, without signing in; `principal.request` is then the id of the only request that the
link allows. `Request` is a run's request to people, ``http`` is the HTTP request, and a *sheet* is a modal dialog.

In the routes, ``entries`` is the whole submitted form, with all values of each input. ``fields`` has only the first
value of each, and "" for a missing one. It serves to read these fixed fields, which surround the answer's own inputs:

- ``decision``: the pressed button, such as ``approve``, ``reject``, ``respond``, or one that adds or removes a row.
- ``seen``: the version of the request that the form showed. An answer counts only for that version.
- ``viewed``: set once the person has seen the collapsed parts of the request.
- ``from``: the page with the form: ``run``, an inbox view (``mine`` or ``all``), or else the request's own page.

`Permission.RESPOND` only admits a person to the answer route; `answering.answer` then checks the permission that the
kind of request needs. `Permission.ANSWER` is the approvers' permission.
"""

from typing import Annotated, Any
from urllib.parse import quote, urlencode

from fastapi import Request as HttpRequest
from fastapi.responses import HTMLResponse, Response

from osprotocol._text.status import receipt
from osprotocol.errors import (
    InvalidAnswerError,
    NotPermittedError,
    OSProtocolError,
    RequestClosedError,
    RequestError,
    RequestNotFoundError,
    StaleRequestError,
    UsageError,
    VoteConflictError,
)
from osprotocol.errors._wording import without_request_prefix
from osprotocol.protocol.request import Request
from osprotocol.server.auth import answer_links
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.pages import inbox, request_by_link
from osprotocol.server.console.rendering import FormValues, render
from osprotocol.server.console.requests import answering
from osprotocol.server.console.requests.answering import question_of
from osprotocol.server.console.requests.payload import folded_in
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.console.schema_forms.entries import Entries, entries_in, first_of
from osprotocol.server.eligibility import InboxFilter, has_answered, next_of
from osprotocol.server.http.files import file_response
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

_MAX_SEEN_CHARACTERS = 90
"""How much of the submitted field ``seen`` an error repeats."""


async def _find_request(state: ScopedState, request_id: str) -> Request:
    """Return the request with this id, if it is meant for people.

    Raises:
        RequestNotFoundError: there is no such request, or it waits for a message from a program.
    """
    request = await state.engine.find_request(request_id)
    if request.kind == "message":
        raise RequestNotFoundError(request.run_id, request_id)
    return request


@router.get("/requests/{request_id}")
async def request_page(
    request_id: str,
    http: HttpRequest,
    state: RequestState,
    principal: Annotated[Principal, answer_links.allow(Permission.READ)],
) -> Response:
    """Show a request. The links in notifications lead here."""
    # The answer link was not used, because the person is signed in. Remove its secret code from the URL, so that
    # copying the URL does not pass the code on.
    if answer_links.FIELD in http.query_params and principal.request is None:
        return redirect(f"/requests/{quote(request_id, safe='')}")
    return await _render_request(http, state, await _find_request(state, request_id), FormValues())


@router.get("/requests/{request_id}/files/{sha256}")
async def request_file(
    request_id: str,
    sha256: str,
    state: RequestState,
    principal: Annotated[Principal, answer_links.allow(Permission.READ)],
) -> Response:
    """Download a file from a request's payload. An answer link opens only the files of its own request."""
    return await file_response(state, request_id, sha256)


@router.post("/requests/{request_id}/answer")
async def answer_request(
    request_id: str,
    http: HttpRequest,
    state: RequestState,
    principal: Annotated[Principal, answer_links.allow(Permission.RESPOND)],
) -> Response:
    """Record an answer and redirect, or show the form again with what the person has typed.

    The form is shown again, and nothing is recorded, in these cases:

    - The typed answer is ambiguous; see `_is_ambiguous_refusal`.
    - The button only adds or removes a row of a list in the form.
    - The person approves without having seen the collapsed parts.
    - The answer is rejected, for example because it is invalid, or the request has changed or closed.
    """
    request, entries = await _find_request(state, request_id), await entries_in(http)
    fields = FormValues({name: first_of(entries, name) for name in entries})
    # This is None unless the button adds or removes a row.
    entries_after_row_edit = answering.form_of(request, entries).edited(fields["decision"])
    is_current = fields["seen"] == request.seen
    sheet = _sheet_of(request, fields["decision"])
    if _is_ambiguous_refusal(request, fields["decision"], entries):
        return await _render_request(http, state, request, fields, entries=entries, status=422)
    if entries_after_row_edit is not None and is_current:
        return await _render_request(http, state, request, fields, entries=entries_after_row_edit, sheet=sheet)
    if is_current and (collapsed_amount := _unseen_amount(request, fields, principal)):
        return await _render_request(
            http,
            state,
            request,
            fields,
            entries=entries,
            sheet=sheet,
            status=422,
            trouble=f"Part of the data is collapsed: {collapsed_amount}. Expand it or tick the box, then approve.",
            field=f"viewed-{request.id}",
        )
    if entries_after_row_edit is not None:
        # A row was edited in an outdated form. Report that in the same way as an outdated answer.
        stale = StaleRequestError(request.run_id, request.id, fields["seen"][:_MAX_SEEN_CHARACTERS], request.seen)
        return await _render_rejected_answer(http, state, principal, request, fields, entries, stale)

    try:
        answered = await answering.answer(state, request, fields, entries)
    # This is a `RequestError` too, but there is no request left to show.
    except RequestNotFoundError:
        raise
    except (RequestError, NotPermittedError, UsageError) as error:
        return await _render_rejected_answer(http, state, principal, request, fields, entries, error)
    if principal.request is not None:
        return redirect(request_by_link.answer_link_path(answered.id, fields[answer_links.FIELD]))
    return await _redirect_after_answer(state, answered, fields["from"], inbox.inbox_filter_in(http))


def _unseen_amount(request: Request, fields: FormValues, principal: Principal) -> str:
    """Return how much the person would approve without having expanded it, such as "28 rows"; "" if nothing."""
    if fields["decision"] != "approve" or fields["viewed"] or request.status != "open":
        return ""
    return folded_in(answering.prompt_of(request), answering.payload_of(request, principal))


async def _render_rejected_answer(
    http: HttpRequest,
    state: ScopedState,
    principal: Principal,
    request: Request,
    fields: FormValues,
    entries: Entries,
    error: OSProtocolError,
) -> HTMLResponse:
    """Show the latest version of a request, with the reason why the submitted answer was not recorded."""
    latest = await state.engine.find_request(request.id)
    # Validation problems are shown at their inputs. Any other error gets one text above the form.
    problems = error.problems if isinstance(error, InvalidAnswerError) else ()
    error_text = "" if problems else _rejection_text(error, latest, principal)
    # If someone else has edited the approval meanwhile, drop this person's edits: submitting them again would undo the
    # other person's.
    can_keep_entries = latest.kind != "approval" or fields["seen"] == latest.seen
    return await _render_request(
        http,
        state,
        latest,
        fields,
        entries=entries if can_keep_entries else None,
        problems=problems,
        sheet=_sheet_of(request, fields["decision"]),
        status=error.http_status,
        trouble=error_text,
    )


def _sheet_of(request: Request, decision: str) -> str:
    """Return the name of the dialog that a decision was submitted from; "" if it came from no dialog."""
    if request.kind == "approval":
        # The buttons that add or remove a row of the edited payload are in the dialog for approving.
        return "reject" if decision == "reject" else "approve"
    return decision if decision in ("approve", "reject") else ""


def _is_ambiguous_refusal(request: Request, decision: str, entries: Entries) -> bool:
    """Return whether the person typed a word such as "no", and must still say whether it means False or that text.

    This happens only for an agent's interrupt that accepts any value. The form then offers a button for each meaning.
    """
    return request.status == "open" and decision in ("respond", "") and bool(answering.refusal_in(request, entries))


@router.post("/requests/{request_id}/delegate")
async def delegate_request(
    request_id: str, http: HttpRequest, state: RequestState, principal: Annotated[Principal, allow(Permission.ANSWER)]
) -> Response:
    """Delegate the user's answer to the person in the field ``to``. On an error, show the dialog again."""
    request, entries = await _find_request(state, request_id), await entries_in(http)
    fields = FormValues({name: first_of(entries, name) for name in entries})
    try:
        delegated = await answering.delegate(state, request, fields["to"], fields["reason"])
    except RequestNotFoundError:
        raise
    except (RequestError, NotPermittedError, UsageError) as error:
        latest = await state.engine.find_request(request.id)
        return await _render_request(
            http,
            state,
            latest,
            fields,
            sheet="delegate",
            trouble=str(error),
            field=f"to-{latest.id}",
            to=fields["to"],
            status=error.http_status,
        )
    return redirect(f"/requests/{quote(delegated.id, safe='')}")


async def _redirect_after_answer(
    state: ScopedState, answered: Request, came_from: str, inbox_filter: InboxFilter
) -> Response:
    """Redirect after a recorded answer, according to the page that the form was on.

    From a run's page, go back there. From the inbox, go to its next request. Otherwise show the answered request. In
    the URL, ``was`` names the answered request, so that the page can confirm it, and ``at`` the request to open.
    """
    if came_from == "run":
        return redirect(f"/runs/{quote(answered.run_id, safe='')}?{urlencode({'was': answered.id})}")
    if came_from in ("mine", "all"):
        next_request_id = await next_of(state, came_from, answered, inbox_filter)
        query = {
            "view": came_from,
            **inbox_filter.query,
            **({"at": next_request_id} if next_request_id else {}),
            "was": answered.id,
        }
        return redirect(f"/inbox?{urlencode(query)}")
    return redirect(f"/requests/{quote(answered.id, safe='')}")


def _rejection_text(error: OSProtocolError, latest: Request, principal: Principal) -> str:
    """Return the text that tells a person why their answer was not recorded. `latest` is the request as it is now."""
    # `receipt` says how the request was answered and by whom, with "you" for this person. `_addition` is an optional
    # last clause of the error's message.
    match error:
        case RequestClosedError() | VoteConflictError() if has_answered(principal, latest):
            return (
                f"{receipt(latest, principal.name)} before, maybe in another tab. "
                f"This answer was not recorded{error._addition}."
            )
        case StaleRequestError():
            return (
                "This request changed after you opened it, so your answer was not recorded. "
                "Read the new version below, then answer again."
            )
        case RequestClosedError():
            return (
                f"{receipt(latest, principal.name)}. Your answer came too late and was not recorded{error._addition}."
            )
        case _:
            text = without_request_prefix(str(error), latest.id)
            return f"Your answer was not recorded: {text}."


async def _render_request(
    http: HttpRequest,
    state: ScopedState,
    request: Request,
    fields: FormValues,
    *,
    entries: Entries | None = None,
    problems: tuple[tuple[str, str], ...] = (),
    sheet: str = "",
    **values: Any,
) -> HTMLResponse:
    """Render a request on the page where its form was: the page for answer links, the inbox, or the request's own page.

    Args:
        http: the HTTP request.
        state: the server, scoped to the person.
        request: the request to show.
        fields: the first value of each submitted field; empty if no form was submitted.
        entries: what to fill the answer's inputs with; None for their initial values.
        problems: the validation errors, as pairs of a path in the answer and a text.
        sheet: the dialog that was submitted. It is opened again, unless the request has changed and must be read first.
        values: the HTTP ``status``, and template variables: ``trouble`` is an error text, ``field`` the id of the
            input at fault, and ``to`` the name that was entered for a delegation.
    """
    question = await question_of(
        state,
        request,
        entries=entries,
        problems=problems,
        reason=fields["reason"],
        sheet=sheet,
        is_sheet_open=sheet == "delegate" or fields["seen"] == request.seen,
    )
    if state.principal.request is not None:
        code = fields[answer_links.FIELD] or http.query_params[answer_links.FIELD]
        return await request_by_link.show(http, state.principal, question, code, **values)
    if fields["from"] in ("mine", "all"):
        return await inbox.render_inbox(http, state, fields["from"], question, **values)
    unable_approvers = dict(question.obstacles.unable)
    # The page warns of approvers who get no notification, except those that it already lists as unable to answer.
    unreached = [name for name in await state.services.addresses.unreached(request) if name not in unable_approvers]
    variables = {"trouble": "", "field": "", "came_from": fields["from"] or "request", "unreached": unreached, **values}
    return await render(http, "request.html", question=question, **variables)
