"""The inbox: what waits for this person, one after the other; and decisions on many at once."""

from __future__ import annotations

import asyncio
from datetime import datetime
from typing import Annotated, Any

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
from osprotocol.server.console.language import readers_mark
from osprotocol.server.console.rendering import now, render
from osprotocol.server.console.requests import answering
from osprotocol.server.console.requests.answering import Question, question_of
from osprotocol.server.console.routing import check_filters, number_in, page_router
from osprotocol.server.eligibility import InboxFilter
from osprotocol.server.routes.operations import decide, each
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
Answerer = Annotated[Principal, allow(Permission.ANSWER)]
VIEWS = (("mine", "Mine"), ("all", "All"), ("done", "Done"))
GROUPS = {"today": "Today", "later": "Later", "open": "No deadline"}
_SHOWN = 50


@router.get("/inbox")
async def inbox(
    http: HttpRequest,
    state: RequestState,
    principal: Reader,
    view: str = "mine",
    at: str | None = None,
    was: str | None = None,
) -> HTMLResponse:
    """What waits, by deadline and then by age; the one that is looked at beside it."""
    question, wrong = None, ""
    try:
        check_filters(http, ("view", "workflow", "text", "at", "start", "was", "select"))
        if view not in dict(VIEWS):
            raise InvalidOptionError("view", f"must be one of {', '.join(dict(VIEWS))}")
    except InvalidOptionError as error:
        wrong = str(error)
    if at is not None:
        question = await question_of(state, await state.engine.find_request(at))
    done = await answering.answered_last(state, was)
    status = InvalidOptionError.http_status if wrong else 200
    return await show(
        http, state, view, question, start=number_in(http, "start") or 0, was=done, status=status, wrong=wrong
    )


async def show(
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
    """The page; without a question, wide screens show the first one."""
    view = view if view in dict(VIEWS) else "mine"
    only = filter_in(http)
    mine, everything, has_more = await eligibility.waiting(state, only)
    items = {"mine": mine, "all": everything, "done": []}[view]
    if view == "done":
        items = await _done(state, only)
    start = max(0, start)
    shown = items[start : start + _SHOWN]
    workflows = {only.workflow, *(one.workflow for one in (*everything, *items))}
    workflows |= set(state.engine._catalog().names) if only.query else set()
    is_chosen = question is not None
    if question is None and shown:
        question = await question_of(state, shown[0])
    return await render(
        http,
        "inbox.html",
        status=status,
        view=view,
        views=VIEWS,
        counts={"mine": len(mine), "all": len(everything)},
        items=shown,
        start=start,
        earlier=max(0, start - _SHOWN) if start else None,
        later=start + _SHOWN if len(items) > start + _SHOWN else None,
        is_full=has_more,
        narrowed=only.query,
        workflows=sorted(workflows - {""}),
        starters_text=starters_text,
        question=question,
        is_chosen=is_chosen,
        answered=was,
        can_answer=state.principal.may(Permission.ANSWER),
        groups=GROUPS,
        group_of=lambda request: _group(request, now(http)),
        facts_in=facts_in,
        mark=readers_mark(),
        select_all=http.query_params.get("select") == "all",
        **{"trouble": None, "field": "", "wrong": "", **values},
    )


def filter_in(http: HttpRequest) -> InboxFilter:
    """The filter in the address. Links and forms pass it on."""
    workflow, text = (http.query_params.get(name, "")[: limits.SEARCH_CHARACTERS] for name in ("workflow", "text"))
    return InboxFilter(mark_invisible(workflow.strip()), text.strip(), readers_mark())


def _group(request: Request, moment: datetime) -> str:
    """Under which heading a request stands; the script in the browser knows where the day of the reader ends."""
    if request.expires_at is None:
        return "open"
    return "today" if request.expires_at.date() <= moment.date() else "later"


async def _done(state: ScopedState, only: InboxFilter) -> list[Request]:
    """What people decided last, newest first."""
    found: dict[str, Request] = {}
    before: int | None = None
    for _ in range(5):
        entries = await state.services.audit_log.entries(
            workflows=state.principal.workflows, before=before, limit=limits.PAGE_SIZE
        )
        ids = dict.fromkeys(one.request_id for one in entries if one.action in ("request.vote", "request.respond"))
        for request in await asyncio.gather(*(_known(state, one) for one in ids if one and one not in found)):
            if request is not None and request.kind in eligibility.INBOX_KINDS and only.matches(request):
                found[request.id] = request
        if len(entries) < limits.PAGE_SIZE or len(found) >= _SHOWN:
            break
        before = entries[-1].number
    return list(found.values())[:_SHOWN]


async def _known(state: ScopedState, request_id: str) -> Request | None:
    try:
        return await state.engine.find_request(request_id)
    except OSProtocolError:
        return None


# ------------------------------------------------------------------------------------------------- many at once


@router.post("/inbox/bulk")
async def decide_many(http: HttpRequest, state: RequestState, principal: Answerer) -> Response:
    """Decide many approvals: first all of them are shown once more, then each gets its own result."""
    form = await http.form()
    picks = [str(value).partition(" ")[::2] for value in form.getlist("pick")][: limits.PAGE_SIZE]
    decision, reason = str(form.get("decision", "")), str(form.get("reason", ""))
    view = "all" if form.get("view") == "all" else "mine"
    if decision not in ("approve", "reject") or not picks:
        problem = "Choose at least one request." if not picks else "Choose Approve or Reject."
        return await show(http, state, view, None, status=422, trouble=problem)
    if not form.get("confirmed") or "recount" in http.query_params:
        known = [(await _known(state, request_id), seen) for request_id, seen in picks]
        chosen = [(await question_of(state, one), seen) for one, seen in known if one is not None]
        # Nothing is ticked for the reader that they cannot have seen, unless they ticked it on this page before.
        may_be_folded = decision == "reject" or "recount" in http.query_params
        ticked = {
            one.request.id: one.request.payload
            for one, seen in chosen
            if one.can_answer and seen == one.request.seen and (may_be_folded or not one.folded)
        }
        return await render(
            http,
            "decide_many.html",
            chosen=chosen,
            ticked=ticked,
            totals=totals_of(list(ticked.values()), readers_mark()),
            deleted=len(known) - len(chosen),
            decision=decision,
            reason=reason,
            view=view,
            results=None,
            narrowed=filter_in(http).query,
        )
    votes = {request_id: BulkVote(id=request_id, seen=seen) for request_id, seen in picks}
    body = BulkVoteBody(
        action="approve" if decision == "approve" else "reject",
        reason=reason.strip() or None,
        requests=tuple(votes.values()),
    )
    told = await each(votes, principal, lambda request_id: decide(state, body, votes[request_id]))
    results = [(one, await _known(state, one.id)) for one in sorted(told, key=lambda one: one.ok)]
    return await render(
        http,
        "decide_many.html",
        chosen=[],
        decision=decision,
        view=view,
        results=results,
        receipt=receipt,
        narrowed=filter_in(http).query,
    )
