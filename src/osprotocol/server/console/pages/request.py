"""One request: what is asked, what each answer means, and answering it."""

from __future__ import annotations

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
from osprotocol.server.console.rendering import Given, render
from osprotocol.server.console.requests import answering
from osprotocol.server.console.requests.answering import question_of
from osprotocol.server.console.requests.payload import folded_in
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.console.schema_forms.entries import Entries, entries_in, first_of
from osprotocol.server.eligibility import InboxFilter, has_answered, next_of
from osprotocol.server.http.files import file_response
from osprotocol.server.state import RequestState, ScopedState

router = page_router()


async def _find(state: ScopedState, request_id: str) -> Request:
    """What people are asked under an id.

    Raises:
        RequestNotFoundError: there is nothing, or nothing for people: a program sends a message.
    """
    found = await state.engine.find_request(request_id)
    if found.kind == "message":
        raise RequestNotFoundError(found.run_id, request_id)
    return found


@router.get("/requests/{request_id}")
async def request_page(
    request_id: str,
    http: HttpRequest,
    state: RequestState,
    principal: Annotated[Principal, answer_links.allow(Permission.READ)],
) -> Response:
    """A request by its address, for links in messages."""
    if answer_links.FIELD in http.query_params and principal.request is None:
        return see(f"/requests/{quote(request_id, safe='')}")  # who is signed in needs no link, and passes none on
    return await _show(http, state, await _find(state, request_id), Given())


@router.get("/requests/{request_id}/files/{sha256}")
async def request_file(
    request_id: str,
    sha256: str,
    state: RequestState,
    principal: Annotated[Principal, answer_links.allow(Permission.READ)],
) -> Response:
    """A file of a request. The link in a message opens those of its own request."""
    return await file_response(state, request_id, sha256)


@router.post("/requests/{request_id}/answer")
async def answer_request(
    request_id: str,
    http: HttpRequest,
    state: RequestState,
    principal: Annotated[Principal, answer_links.allow(Permission.RESPOND)],
) -> Response:
    """Take an answer for the revision that the form was made for; anything else comes back with what was typed."""
    asked, entries = await _find(state, request_id), await entries_in(http)
    sent = Given({name: first_of(entries, name) for name in entries})
    changed = answering.form_of(asked, entries).edited(sent["decision"])
    is_current = sent["seen"] == asked.seen
    sheet = _sheet_of(asked, sent["decision"])
    if _is_unclear(asked, sent["decision"], entries):
        return await _show(http, state, asked, sent, entries=entries, status=422)
    if changed is not None and is_current:
        return await _show(http, state, asked, sent, entries=changed, sheet=sheet)
    if sent["decision"] == "approve" and not sent["viewed"] and asked.status == "open" and is_current:
        folded = folded_in(answering.prompt_of(asked), answering.payload_of(asked, principal))
        if folded:
            trouble = f"Part of the data is collapsed: {folded}. Expand it or tick the box, then approve."
            place = f"viewed-{asked.id}"
            return await _show(
                http, state, asked, sent, entries=entries, sheet=sheet, status=422, trouble=trouble, field=place
            )
    try:
        if changed is not None:
            raise StaleRequestError(asked.run_id, asked.id, sent["seen"][:90], asked.seen)
        after = await answering.answer(state, asked, sent, entries)
    except RequestNotFoundError:
        raise
    except (RequestError, NotPermittedError, UsageError) as error:
        now = await state.engine.find_request(asked.id)
        problems = error.problems if isinstance(error, InvalidAnswerError) else ()
        trouble, status = "" if problems else _in_words(error, now, principal), error.http_status
        is_same = now.kind != "approval" or sent["seen"] == now.seen
        typed = entries if is_same else None  # a change of what is no longer asked would undo the other one
        return await _show(
            http, state, now, sent, entries=typed, problems=problems, sheet=sheet, status=status, trouble=trouble
        )
    if principal.request is not None:
        return see(request_by_link.address_of(after.id, sent[answer_links.FIELD]))
    return await _thanks(state, after, sent["from"], inbox.filter_in(http))


def _sheet_of(request: Request, decision: str) -> str:
    """The dialog that a decision was sent from; empty if there is none."""
    if request.kind == "approval":
        return "reject" if decision == "reject" else "approve"
    return decision if decision in ("approve", "reject") else ""


def _is_unclear(request: Request, decision: str, entries: Entries) -> bool:
    """Whether a person has typed a refusal, and has yet to say whether it means False or the text."""
    return request.status == "open" and decision in ("respond", "") and bool(answering.refusal_in(request, entries))


@router.post("/requests/{request_id}/delegate")
async def delegate_request(
    request_id: str, http: HttpRequest, state: RequestState, principal: Annotated[Principal, allow(Permission.ANSWER)]
) -> Response:
    """Let another person answer; what is wrong with that is said beside the request."""
    asked, entries = await _find(state, request_id), await entries_in(http)
    sent = Given({name: first_of(entries, name) for name in entries})
    try:
        after = await answering.delegate(state, asked, sent["to"], sent["reason"])
    except RequestNotFoundError:
        raise
    except (RequestError, NotPermittedError, UsageError) as error:
        now = await state.engine.find_request(asked.id)
        said = {"trouble": str(error), "field": f"to-{now.id}", "to": sent["to"], "status": error.http_status}
        return await _show(http, state, now, sent, entries=None, problems=(), sheet="delegate", **said)
    return see(f"/requests/{quote(after.id, safe='')}")


async def _thanks(state: ScopedState, after: Request, came_from: str, only: InboxFilter) -> Response:
    """Where the answer leads: back to the run, on to the next request, or to the receipt."""
    if came_from == "run":
        return see(f"/runs/{quote(after.run_id, safe='')}?{urlencode({'was': after.id})}")
    if came_from in ("mine", "all"):
        following = await next_of(state, came_from, after, only)
        place = {"view": came_from, **only.query, **({"at": following} if following else {}), "was": after.id}
        return see(f"/inbox?{urlencode(place)}")
    return see(f"/requests/{quote(after.id, safe='')}")


def _in_words(error: OSProtocolError, now: Request, principal: Principal) -> str:
    match error:
        case RequestClosedError() | VoteConflictError() if has_answered(principal, now):
            return f"{receipt(now, principal.name)} before, maybe in another tab. This answer was not recorded{error._addition}."
        case StaleRequestError():
            return (
                "This request changed after you opened it, so your answer was not recorded. "
                "Read the new version below, then answer again."
            )
        case RequestClosedError():
            return f"{receipt(now, principal.name)}. Your answer came too late and was not recorded{error._addition}."
        case _:
            text = without_request_prefix(str(error), now.id)
            return f"Your answer was not recorded: {text}."


async def _show(
    http: HttpRequest,
    state: ScopedState,
    request: Request,
    sent: Given,
    *,
    entries: Entries | None = None,
    problems: tuple[tuple[str, str], ...] = (),
    sheet: str = "",
    **values: Any,
) -> HTMLResponse:
    """The request where it was answered; `values` are for the template, with the status of the page.

    The sheet from which it was answered is open again, unless the page behind it has to be read first.
    """
    question = await question_of(
        state,
        request,
        entries=entries,
        problems=problems,
        reason=sent["reason"],
        sheet=sheet,
        is_sheet_open=sheet == "delegate" or sent["seen"] == request.seen,
    )
    if state.principal.request is not None:
        code = sent[answer_links.FIELD] or http.query_params[answer_links.FIELD]
        return await request_by_link.show(http, state.principal, question, code, **values)
    if sent["from"] in ("mine", "all"):
        return await inbox.show(http, state, sent["from"], question, **values)
    unable = dict(question.obstacles.unable)
    unreached = [name for name in await state.services.addresses.unreached(request) if name not in unable]
    page = {"trouble": "", "field": "", "came_from": sent["from"] or "request", "unreached": unreached, **values}
    return await render(http, "request.html", question=question, **page)
