"""Eligibility: who may answer a request, which requests wait for a user, and which one comes next."""

from __future__ import annotations

import asyncio
from datetime import datetime
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._lifecycle.eligibility import DenialReason, VoterSlot, identity
from osprotocol._text import format
from osprotocol._text.numbers import Mark
from osprotocol._text.request_search import has_words
from osprotocol._text.status import now_asked
from osprotocol.engine import RequestFilter
from osprotocol.protocol.request import Request
from osprotocol.server.auth.answer_links import needs_sign_in
from osprotocol.server.auth.permissions import Permission, Principal, permission_to_answer
from osprotocol.server.state import ScopedState

INBOX_KINDS = ("approval", "input")
"""The request kinds in an inbox. Attention requests go to operators and are listed with the failures."""
MAX_INBOX_REQUESTS = 1_000
"""How many open requests of each kind are read and then sorted by urgency."""
_MAX_COUNTED = 100
_MAX_SEARCHED = 10_000


class InboxFilter(NamedTuple):
    """What an inbox is narrowed to; "" means anything. `mark` is the reader's decimal mark."""

    workflow: str = ""
    text: str = ""
    mark: Mark = "."

    @property
    def query(self) -> dict[str, str]:
        """The filter as the parameters of a URL."""
        return {name: value for name, value in (("workflow", self.workflow), ("text", self.text)) if value}

    def matches(self, request: Request) -> bool:
        """Return whether a request, as the reader sees it, passes."""
        return self.workflow in ("", request.workflow) and has_words(request, self.text, self.mark)


_UNFILTERED = InboxFilter()


async def voter_slot_or_denial(state: ScopedState, request: Request) -> VoterSlot | str:
    """Return the voter slot in which the user may answer now, or the denial reason as text; empty if closed."""
    if request.status != "open":
        return ""
    if request.damaged:
        return f"This cannot be answered: {request.damaged}."
    if not state.principal.may(permission_to_answer(request.kind)):
        if request.kind == "attention":
            return "Only people with the role operator can answer this."
        return "Only people with the role approver can answer this."
    slot = await state.services.open_requests.voter_slot(
        request.id, state.principal.name, strict=state.principal.strict
    )
    match slot:
        case DenialReason.ANSWERED:
            vote = {True: "approved", False: "rejected", None: "voted on"}[vote_of(state.principal, request)]
            return f"You already {vote} this. Other people must vote now."
        case DenialReason.TAKEN:
            return "Your deputy already answered for you."
        case DenialReason.NOT_NAMED:
            return f"Only {format.listed(now_asked(request), most=8)} can answer this."
        case DenialReason.NOT_BY:
            return "Another person must answer this."
        case DenialReason.FOUR_EYES | DenialReason.OWN_RUN:
            return "You started this run, so another person must decide."
        case DenialReason.REASSIGNED:
            return "An admin reassigned your answer to another person."
        case DenialReason.DISABLED | DenialReason.OTHER_WORKFLOW:
            return f"Your user {slot.value}."
        case None:
            return "This request was deleted."
        case VoterSlot() if needs_sign_in(state.principal, request):
            return "Sign in to answer this, because different people must decide."
        case VoterSlot():
            return slot


async def denial_text(state: ScopedState, request: Request) -> str:
    """Return why the user's answer would not count; empty if it would, or if the request is closed."""
    slot = await voter_slot_or_denial(state, request)
    return slot if isinstance(slot, str) else ""


async def answerable(state: ScopedState, open_requests: list[Request]) -> list[Request]:
    """Return those of a run's open requests that wait for the user.

    If there are none, return those that another user must answer because this one started the run.
    """
    if not open_requests:
        return []
    request_filter = RequestFilter(person=state.principal.name, run_id=open_requests[0].run_id)
    mine = list((await state.engine.requests(request_filter, limits.PAGE_SIZE, None)).items)
    me, may = identity(state.principal.name), state.principal.may
    return mine or [
        one for one in open_requests if me in map(identity, one.started_by) and may(permission_to_answer(one.kind))
    ]


def vote_of(principal: Principal, request: Request) -> bool | None:
    """Return the user's latest vote; None without one."""
    person = identity(principal.name)
    votes = [one.approved for one in request.responses if identity(one.by) == person]
    return votes[-1] if votes else None


def has_answered(principal: Principal, request: Request) -> bool:
    """Return whether the user has voted on or answered a request."""
    return any(identity(one.by) == identity(principal.name) for one in request.responses)


def urgency(request: Request) -> tuple[bool, datetime, datetime]:
    """Return a sort key: by deadline, then by age. Requests without a deadline come last."""
    return request.expires_at is None, request.expires_at or request.opened_at, request.opened_at


async def waiting(state: ScopedState, only: InboxFilter) -> tuple[list[Request], list[Request], bool]:
    """Return the requests that the user may answer and all they see, most urgent first, and whether there are more."""
    everything, has_more = await oldest(state, None, MAX_INBOX_REQUESTS, only)
    may_have_own = (everything or has_more) and state.principal.may(Permission.ANSWER)
    mine = (await oldest(state, state.principal.name, MAX_INBOX_REQUESTS, only))[0] if may_have_own else []
    return sorted(mine, key=urgency), sorted(everything, key=urgency), has_more


async def count(state: ScopedState) -> tuple[int, str]:
    """Return how many inbox requests wait for the user, and the badge text: ``100+`` if there may be more."""
    if not state.principal.may(Permission.ANSWER):
        return 0, ""
    found, has_more = await oldest(state, state.principal.name)
    return len(found), f"{len(found)}+" if has_more else str(len(found))


async def oldest(
    state: ScopedState, person: str | None, limit: int = _MAX_COUNTED, only: InboxFilter = _UNFILTERED
) -> tuple[list[Request], bool]:
    """Return the oldest open inbox requests of one user or all, up to `limit` per kind, and whether there are more."""

    async def of_kind(kind: str) -> tuple[list[Request], bool]:
        found, cursor = list[Request](), None
        for _ in range(0, _MAX_SEARCHED if only.text else limit, limits.PAGE_SIZE):
            request_filter = RequestFilter(
                True, person, kind, workflows=frozenset([only.workflow]) if only.workflow else None
            )
            page = await state.engine.requests(request_filter, min(limit, limits.PAGE_SIZE), cursor)
            found += filter(only.matches, page.items)
            cursor = page.next_cursor
            if cursor is None or len(found) >= limit:
                break
        return found, cursor is not None

    pages = await asyncio.gather(*map(of_kind, INBOX_KINDS))
    return [one for found, _ in pages for one in found], any(has_more for _, has_more in pages)


async def next_of(state: ScopedState, view: str, after: Request, only: InboxFilter = _UNFILTERED) -> str | None:
    """Return the id of the next request in a list view that the user may answer, wrapping around at the end."""
    mine, everything, _ = await waiting(state, only)
    items = [one for one in (everything if view == "all" else mine) if one.id != after.id]
    following = [one for one in items if urgency(one) >= urgency(after)]
    answerable_ids = {one.id for one in mine}
    return next((one.id for one in (*following, *items) if one.id in answerable_ids), None)
