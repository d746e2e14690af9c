"""Finds the requests that the current user may answer, and explains why the user may not answer others.

A *request* here is a run's question to a person, not an HTTP request. The console's inbox and request pages, Slack and
the agents' gateway call these functions. The rules themselves are in `_lifecycle/eligibility.py`; this module adds the
user's role and the wording. A *voter slot* is the right to give one of a request's answers, on one's own behalf or as a
deputy.
"""

import asyncio
from datetime import datetime
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._lifecycle.eligibility import DenialReason, VoterSlot, identity
from osprotocol._text import format
from osprotocol._text.numbers import DecimalMark
from osprotocol._text.request_search import has_words
from osprotocol._text.status import current_approvers
from osprotocol.engine import RequestFilter
from osprotocol.protocol.request import Request
from osprotocol.server.auth.answer_links import needs_sign_in
from osprotocol.server.auth.permissions import Permission, Principal, permission_to_answer
from osprotocol.server.state import ScopedState

INBOX_KINDS = ("approval", "input")
"""The request kinds in an inbox. Attention requests go to operators and are listed with the failures."""
MAX_INBOX_REQUESTS = 1_000
"""How many of the oldest open requests of each kind the inbox reads before it sorts them by urgency."""
_MAX_COUNTED = 100
"""How many open requests of each kind are read for the number on the inbox badge."""
_MAX_SEARCHED = 10_000
"""How many open requests of each kind a text search scans."""


class InboxFilter(NamedTuple):
    """The filter of an inbox page.

    Attributes:
        workflow: the name of a workflow; "" for all.
        text: the words to search for; "" for no search.
        mark: the user's decimal separator, for numbers in the search.
    """

    workflow: str = ""
    text: str = ""
    mark: DecimalMark = "."

    @property
    def query(self) -> dict[str, str]:
        """The filter as the query parameters of a URL."""
        return {name: value for name, value in (("workflow", self.workflow), ("text", self.text)) if value}

    def matches(self, request: Request) -> bool:
        """Return whether a request passes the filter. Pass the request as the user sees it, after any redaction."""
        return self.workflow in ("", request.workflow) and has_words(request, self.text, self.mark)


_UNFILTERED = InboxFilter()


class _Inbox(NamedTuple):
    """The open requests of the inbox. Both lists have the most urgent request first.

    Attributes:
        own_requests: the requests that the user may answer.
        all_requests: all requests that the user can see.
        has_more: whether more requests exist than were read.
    """

    own_requests: list[Request]
    all_requests: list[Request]
    has_more: bool


async def voter_slot_or_denial(state: ScopedState, request: Request) -> VoterSlot | str:
    """Return the voter slot in which the user may answer a request now, or a sentence that says why they may not.

    The result is "" if the request is closed.
    """
    if request.status != "open":
        return ""
    if request.damaged:
        return f"This cannot be answered: {request.damaged}."
    if not state.principal.may(permission_to_answer(request.kind)):
        if request.kind == "attention":
            return "Only people with the role operator can answer this."
        return "Only people with the role approver can answer this."
    # `strict` keeps people from approving runs that they started, as long as somebody else could answer.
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
            return f"Only {format.listed(current_approvers(request), limit=8)} can answer this."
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
    """Return the open requests of one run that the user may answer.

    If there are none, return the requests that the user's role could answer but whose run the user has started, so that
    another user must answer them.
    """
    if not open_requests:
        return []
    request_filter = RequestFilter(person=state.principal.name, run_id=open_requests[0].run_id)
    own_requests = list((await state.engine.requests(request_filter, limits.PAGE_SIZE, None)).items)
    if own_requests:
        return own_requests
    user = identity(state.principal.name)  # the form in which names are compared
    return [
        request
        for request in open_requests
        if user in map(identity, request.started_by) and state.principal.may(permission_to_answer(request.kind))
    ]


def vote_of(principal: Principal, request: Request) -> bool | None:
    """Return True if the user's latest vote approved a request, False if it rejected it, and None without a vote."""
    person = identity(principal.name)
    votes = [response.approved for response in request.responses if identity(response.by) == person]
    return votes[-1] if votes else None


def has_answered(principal: Principal, request: Request) -> bool:
    """Return whether the user has voted on or answered a request."""
    return any(identity(response.by) == identity(principal.name) for response in request.responses)


def urgency_key(request: Request) -> tuple[bool, datetime, datetime]:
    """Return a sort key: by deadline, then by age. Requests without a deadline come last."""
    return request.expires_at is None, request.expires_at or request.opened_at, request.opened_at


async def inbox_requests(state: ScopedState, inbox_filter: InboxFilter) -> _Inbox:
    """Return the contents of the user's inbox."""
    all_requests, has_more = await oldest_requests(
        state, person=None, limit=MAX_INBOX_REQUESTS, inbox_filter=inbox_filter
    )
    own_requests: list[Request] = []
    may_have_requests = bool(all_requests) or has_more
    if may_have_requests and state.principal.may(Permission.ANSWER):
        own_requests, _ = await oldest_requests(
            state, person=state.principal.name, limit=MAX_INBOX_REQUESTS, inbox_filter=inbox_filter
        )
    return _Inbox(sorted(own_requests, key=urgency_key), sorted(all_requests, key=urgency_key), has_more)


async def inbox_count(state: ScopedState) -> tuple[int, str]:
    """Return how many inbox requests wait for the user, and the badge text, such as ``100+`` if there may be more."""
    if not state.principal.may(Permission.ANSWER):
        return 0, ""
    requests, has_more = await oldest_requests(state, state.principal.name)
    return len(requests), f"{len(requests)}+" if has_more else str(len(requests))


async def oldest_requests(
    state: ScopedState, person: str | None, limit: int = _MAX_COUNTED, inbox_filter: InboxFilter = _UNFILTERED
) -> tuple[list[Request], bool]:
    """Return the oldest open inbox requests that the user can see, and whether there may be more.

    Args:
        state: the server's state for the current user.
        person: only requests that this person may answer; None for all.
        limit: how many requests of each kind to read. A text search may return more, because it adds whole pages.
        inbox_filter: which requests to keep.
    """
    results = await asyncio.gather(*(_oldest_of_kind(state, kind, person, limit, inbox_filter) for kind in INBOX_KINDS))
    return [request for requests, _ in results for request in requests], any(has_more for _, has_more in results)


async def _oldest_of_kind(
    state: ScopedState, kind: str, person: str | None, limit: int, inbox_filter: InboxFilter
) -> tuple[list[Request], bool]:
    """Return the oldest open requests of one kind, and whether there may be more. See `oldest_requests`."""
    workflows = frozenset([inbox_filter.workflow]) if inbox_filter.workflow else None
    request_filter = RequestFilter(open=True, person=person, kind=kind, workflows=workflows)
    # The engine cannot search text, so a search scans more requests and filters them here.
    max_scanned = _MAX_SEARCHED if inbox_filter.text else limit
    requests: list[Request] = []
    cursor = None
    for _ in range(0, max_scanned, limits.PAGE_SIZE):  # once for each page
        page = await state.engine.requests(request_filter, min(limit, limits.PAGE_SIZE), cursor)
        requests += filter(inbox_filter.matches, page.items)
        cursor = page.next_cursor
        if cursor is None or len(requests) >= limit:
            break
    return requests, cursor is not None


async def next_of(state: ScopedState, view: str, after: Request, inbox_filter: InboxFilter = _UNFILTERED) -> str | None:
    """Return the id of the next inbox request that the user may answer; None if there is no other.

    The search follows the order of urgency from `after`, and wraps around at the end. `view` is the inbox's list: "all"
    for all requests, and anything else for the user's own.
    """
    inbox = await inbox_requests(state, inbox_filter)
    listed = inbox.all_requests if view == "all" else inbox.own_requests
    others = [request for request in listed if request.id != after.id]
    following = [request for request in others if urgency_key(request) >= urgency_key(after)]
    answerable_ids = {request.id for request in inbox.own_requests}
    return next((request.id for request in (*following, *others) if request.id in answerable_ids), None)
