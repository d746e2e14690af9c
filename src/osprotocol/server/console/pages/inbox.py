"""The inbox: a list of the requests that wait for people, with one of them open beside the list.

It has three views: ``mine`` (the open requests that the user may answer), ``all`` (every open request that the user may
see) and ``done`` (recently answered ones). A single answer is posted to `request.py`; `decide_many` here approves or
rejects several requests at once.

`Request` is a run's request to people, and ``http`` is the HTTP request. A `Question` is a request that is prepared for
display to one user. A request's ``seen`` identifies its version, so that a vote counts only for what was shown.
"""

import asyncio
from datetime import datetime
from typing import Annotated, Any, NamedTuple

from fastapi import Request as HttpRequest
from fastapi.responses import HTMLResponse, Response

from osprotocol._foundation import limits
from osprotocol._foundation.invisible import mark_invisible
from osprotocol._text.facts import facts_in, totals_of
from osprotocol._text.status import receipt, starters_text
from osprotocol.errors import InvalidOptionError, OSProtocolError
from osprotocol.protocol.http import BulkVote, BulkVoteBody
from osprotocol.protocol.request import Request
from osprotocol.server import eligibility
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.language import current_decimal_mark
from osprotocol.server.console.rendering import now, render
from osprotocol.server.console.requests import answering
from osprotocol.server.console.requests.answering import Question, question_of
from osprotocol.server.console.routing import check_filters, integer_parameter, page_router
from osprotocol.server.eligibility import InboxFilter
from osprotocol.server.routes.operations import cast_bulk_vote, for_each_item
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
Answerer = Annotated[Principal, allow(Permission.ANSWER)]
VIEWS = (("mine", "Mine"), ("all", "All"), ("done", "Done"))
"""The name and the tab label of each view."""
GROUPS = {"today": "Today", "later": "Later", "open": "No deadline"}
"""The headings of the list, by the key that `_deadline_group` returns."""
_PAGE_SIZE = 50
"""The number of requests on one page of the list."""
_MAX_AUDIT_PAGES = 5
"""How many pages of the audit log are searched for the view ``done``."""


@router.get("/inbox")
async def inbox(
    http: HttpRequest,
    state: RequestState,
    principal: Reader,
    view: str = "mine",
    at: str | None = None,
    was: str | None = None,
) -> HTMLResponse:
    """Show the inbox, ordered by deadline and then by age.

    `at` is the id of the request to open beside the list. `was` is the id of the request that the user has just
    answered, whose result is shown at the top. An invalid query parameter is reported above the list.
    """
    question, filter_error = None, ""
    try:
        check_filters(http, ("view", "workflow", "text", "at", "start", "was", "select"))
        if view not in dict(VIEWS):
            raise InvalidOptionError("view", f"must be one of {', '.join(dict(VIEWS))}")
    except InvalidOptionError as error:
        filter_error = str(error)
    if at is not None:
        question = await question_of(state, await state.engine.find_request(at))
    just_answered = await answering.just_answered_question(state, was)
    status = InvalidOptionError.http_status if filter_error else 200
    return await render_inbox(
        http,
        state,
        view,
        question,
        start=integer_parameter(http, "start") or 0,
        was=just_answered,
        status=status,
        wrong=filter_error,
    )


async def render_inbox(
    http: HttpRequest,
    state: ScopedState,
    view: str,
    question: Question | None,
    *,
    start: int = 0,
    was: Question | None = None,
    status: int = 200,
    **values: Any,
) -> HTMLResponse:
    """Render the inbox. `request.py` also calls this, to show an answer form again where it was submitted.

    Args:
        http: the HTTP request, whose URL has the filter.
        state: the server, scoped to the user.
        view: the name of the view; an unknown name means ``mine``.
        question: the request to open beside the list. With None, wide screens show the first request of the page.
        start: the offset of the page in the list.
        was: the request that the user has just answered, if any.
        status: the HTTP status of the response.
        values: more template variables: ``trouble`` says why an answer was not recorded, ``field`` is the id of the
            input at fault, and ``wrong`` is an error in the filter.
    """
    view = view if view in dict(VIEWS) else "mine"
    inbox_filter = inbox_filter_in(http)
    # The open requests that the user may answer, all visible open requests, and whether the read hit its limit.
    mine, everything, has_more = await eligibility.inbox_requests(state, inbox_filter)
    if view == "done":
        view_requests = await _recently_answered(state, inbox_filter)
    else:
        view_requests = mine if view == "mine" else everything
    start = max(0, start)
    page_requests = view_requests[start : start + _PAGE_SIZE]
    # The choices of the workflow menu. A filter has already narrowed the lists, so in that case all of the server's
    # workflows are added.
    workflows = {inbox_filter.workflow, *(listed.workflow for listed in (*everything, *view_requests))}
    if inbox_filter.query:
        workflows |= set(state.engine._catalog().names)
    # Whether the caller chose the open request, as opposed to the default below.
    is_chosen = question is not None
    if question is None and page_requests:
        question = await question_of(state, page_requests[0])
    return await render(
        http,
        "inbox.html",
        status=status,
        view=view,
        views=VIEWS,
        counts={"mine": len(mine), "all": len(everything)},
        items=page_requests,
        start=start,
        # The offsets of the previous and the next page; None if there is no such page.
        earlier=max(0, start - _PAGE_SIZE) if start else None,
        later=start + _PAGE_SIZE if len(view_requests) > start + _PAGE_SIZE else None,
        # Whether there are newer requests that were not read.
        is_full=has_more,
        # The filter as query parameters, for links and forms; empty without a filter.
        narrowed=inbox_filter.query,
        workflows=sorted(workflows - {""}),
        starters_text=starters_text,
        question=question,
        is_chosen=is_chosen,
        answered=was,
        can_answer=state.principal.may(Permission.ANSWER),
        groups=GROUPS,
        group_of=lambda request: _deadline_group(request, now(http)),
        # Picks the first few values of a payload, as (name, text) pairs.
        facts_in=facts_in,
        mark=current_decimal_mark(),
        select_all=http.query_params.get("select") == "all",
        **{"trouble": None, "field": "", "wrong": "", **values},
    )


def inbox_filter_in(http: HttpRequest) -> InboxFilter:
    """Return the inbox filter in the URL. Links and forms pass it on, so that it survives an answer."""
    workflow, text = (http.query_params.get(name, "")[: limits.SEARCH_CHARACTERS] for name in ("workflow", "text"))
    return InboxFilter(mark_invisible(workflow.strip()), text.strip(), current_decimal_mark())


def _deadline_group(request: Request, moment: datetime) -> str:
    """Return the key in `GROUPS` of the heading for a request, by its deadline.

    Days end in UTC here. The page's script regroups the list by the reader's time zone.
    """
    if request.expires_at is None:
        return "open"
    return "today" if request.expires_at.date() <= moment.date() else "later"


async def _recently_answered(state: ScopedState, inbox_filter: InboxFilter) -> list[Request]:
    """Return up to one page of the requests that people answered most recently, newest first.

    The answers are found in the audit log. Only its newest pages are read, so older answers are not listed.
    """
    request_by_id: dict[str, Request] = {}
    before: int | None = None
    for _ in range(_MAX_AUDIT_PAGES):
        entries = await state.services.audit_log.entries(
            workflows=state.principal.workflows, before=before, limit=limits.PAGE_SIZE
        )
        request_ids = dict.fromkeys(
            entry.request_id for entry in entries if entry.action in ("request.vote", "request.respond")
        )
        new_ids = [request_id for request_id in request_ids if request_id and request_id not in request_by_id]
        for request in await asyncio.gather(*(_find_request_or_none(state, request_id) for request_id in new_ids)):
            if request is not None and request.kind in eligibility.INBOX_KINDS and inbox_filter.matches(request):
                request_by_id[request.id] = request
        if len(entries) < limits.PAGE_SIZE or len(request_by_id) >= _PAGE_SIZE:
            break
        before = entries[-1].number
    return list(request_by_id.values())[:_PAGE_SIZE]


async def _find_request_or_none(state: ScopedState, request_id: str) -> Request | None:
    """Return a request by its id; None if it cannot be read, for example because its run was deleted."""
    try:
        return await state.engine.find_request(request_id)
    except OSProtocolError:
        return None


# ------------------------------------------------------------------------------------------------- many at once


class _Pick(NamedTuple):
    """A request whose checkbox the user has checked, with the version that was shown."""

    request_id: str
    seen: str


@router.post("/inbox/bulk")
async def decide_many(http: HttpRequest, state: RequestState, principal: Answerer) -> Response:
    """Approve or reject several requests. The form is posted twice.

    1. The post from the inbox records nothing. It shows the selected requests in full, each with a checkbox.
    2. The post from that page has the field ``confirmed``. It votes on each request separately and shows the results.

    With ``?recount``, the confirmation page is shown again, with the total amounts of the requests that are checked
    now.
    """
    form = await http.form()
    picks = [_parse_pick(str(value)) for value in form.getlist("pick")][: limits.PAGE_SIZE]
    decision, reason = str(form.get("decision", "")), str(form.get("reason", ""))
    view = "all" if form.get("view") == "all" else "mine"
    if decision not in ("approve", "reject") or not picks:
        problem = "Choose at least one request." if not picks else "Choose Approve or Reject."
        # With None, no particular request is opened beside the list.
        return await render_inbox(http, state, view, None, status=422, trouble=problem)
    if not form.get("confirmed") or "recount" in http.query_params:
        return await _render_confirmation(http, state, picks, decision=decision, reason=reason, view=view)
    return await _vote_and_render_results(http, state, principal, picks, decision=decision, reason=reason, view=view)


def _parse_pick(value: str) -> _Pick:
    """Parse the value of a checkbox, which is the request's id, a space, and its version."""
    request_id, _, seen = value.partition(" ")
    return _Pick(request_id, seen)


async def _render_confirmation(
    http: HttpRequest, state: ScopedState, picks: list[_Pick], *, decision: str, reason: str, view: str
) -> HTMLResponse:
    """Show the selected requests in full, each with a checkbox. Nothing is recorded."""
    requests_and_versions = [
        (await _find_request_or_none(state, request_id), seen_version) for request_id, seen_version in picks
    ]
    questions_and_versions = [
        (await question_of(state, request), seen_version)
        for request, seen_version in requests_and_versions
        if request is not None
    ]
    # A request is checked in advance only if it is unchanged since it was selected, and no part of it is collapsed.
    # Collapsed parts do not matter for a rejection, or on a recount, where the reader has already checked the box on
    # this page.
    allows_collapsed = decision == "reject" or "recount" in http.query_params
    checked_payload_by_id = {
        question.request.id: question.request.payload
        for question, seen_version in questions_and_versions
        if question.can_answer and seen_version == question.request.seen and (allows_collapsed or not question.folded)
    }
    return await render(
        http,
        "decide_many.html",
        chosen=questions_and_versions,
        # The requests whose checkbox starts checked.
        ticked=checked_payload_by_id,
        totals=totals_of(list(checked_payload_by_id.values()), current_decimal_mark()),
        deleted=len(requests_and_versions) - len(questions_and_versions),
        decision=decision,
        reason=reason,
        view=view,
        # The template shows the confirmation form if there are no results.
        results=None,
        narrowed=inbox_filter_in(http).query,
    )


async def _vote_and_render_results(
    http: HttpRequest,
    state: ScopedState,
    principal: Principal,
    picks: list[_Pick],
    *,
    decision: str,
    reason: str,
    view: str,
) -> HTMLResponse:
    """Vote on each request separately, and show the result of each vote."""
    votes = {request_id: BulkVote(id=request_id, seen=seen) for request_id, seen in picks}
    body = BulkVoteBody(
        action="approve" if decision == "approve" else "reject",
        reason=reason.strip() or None,
        requests=tuple(votes.values()),
    )
    # The votes are cast concurrently, on behalf of the principal.
    vote_results = await for_each_item(
        votes, principal, lambda request_id: cast_bulk_vote(state, body, votes[request_id])
    )
    # Failures come first.
    results = [
        (vote_result, await _find_request_or_none(state, vote_result.id))
        for vote_result in sorted(vote_results, key=lambda vote_result: vote_result.ok)
    ]
    return await render(
        http,
        "decide_many.html",
        chosen=[],
        decision=decision,
        view=view,
        results=results,
        receipt=receipt,
        narrowed=inbox_filter_in(http).query,
    )
