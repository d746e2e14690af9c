"""Whose turn it is: who may answer a request, what waits for a person, and what comes next."""

from __future__ import annotations

from datetime import datetime

from osprotocol import _limits
from osprotocol._lifecycle.eligibility import Bar, Seat, identity
from osprotocol._text import format
from osprotocol._text.status import now_asked
from osprotocol.engine import RequestFilter
from osprotocol.protocol.request import Request
from osprotocol.server.auth.answer_links import needs_sign_in
from osprotocol.server.auth.permissions import Permission, Principal, right_to_answer
from osprotocol.server.state import ServingFor

QUESTIONS = ("approval", "input")
"""What people are asked. `attention`, which a run needs of those who look after it, stands with what failed."""
MOST = 1_000
"""How many open requests of each kind are looked at, so that the most urgent of them come first."""
_COUNTED = 100


async def turn_of(here: ServingFor, request: Request) -> Seat | str:
    """From which seat this person may answer a request now, or why they may not, in words; empty if it is closed."""
    if request.status != "open":
        return ""
    if request.damaged:
        return f"This cannot be answered: {request.damaged}."
    if not here.who.may(right_to_answer(request.kind)):
        if request.kind == "attention":
            return "This is about the code. It needs a person with the role operator."
        return "Only people with the role approver can answer this."
    seat = await here.services.open_requests.voter_slot(request.id, here.who.name, strict=here.who.strict)
    match seat:
        case Bar.ANSWERED:
            vote = {True: "approved", False: "rejected", None: "voted on"}[vote_of(here.who, request)]
            return f"You already {vote} this. Other people must vote now."
        case Bar.TAKEN:
            return "Your deputy already answered for you."
        case Bar.NOT_NAMED:
            return f"Only {format.listed(now_asked(request), most=8)} can answer this."
        case Bar.NOT_BY:
            return "Another person must answer this."
        case Bar.FOUR_EYES | Bar.OWN_RUN:
            return "You started this run, so another person must decide."
        case Bar.REASSIGNED:
            return "An admin reassigned your answer to another person."
        case Bar.DISABLED | Bar.OTHER_WORKFLOW:
            return f"Your user {seat.value}."
        case None:
            return "This request was deleted."
        case Seat() if needs_sign_in(here.who, request):
            return "Sign in to answer this, because different people must decide."
        case Seat():
            return seat


async def blocked(here: ServingFor, request: Request) -> str:
    """Why this person's answer would not count, in words; empty when it would."""
    turn = await turn_of(here, request)
    return turn if isinstance(turn, str) else ""


async def answerable(here: ServingFor, asked: list[Request]) -> list[Request]:
    """Those of a run's open requests that wait for this person.

    If there are none, those that another person must answer because this one started the run.
    """
    if not asked:
        return []
    chosen = RequestFilter(person=here.who.name, run_id=asked[0].run_id)
    mine = list((await here.engine.requests(chosen, _limits.PAGE_SIZE, None)).items)
    me, may = identity(here.who.name), here.who.may
    return mine or [one for one in asked if me in map(identity, one.started_by) and may(right_to_answer(one.kind))]


def vote_of(who: Principal, request: Request) -> bool | None:
    """How this person voted; None without a vote."""
    person = identity(who.name)
    votes = [one.approved for one in request.responses if identity(one.by) == person]
    return votes[-1] if votes else None


def has_answered(who: Principal, request: Request) -> bool:
    """Whether this person voted, or gave the answer."""
    return any(identity(one.by) == identity(who.name) for one in request.responses)


def urgency(request: Request) -> tuple[bool, datetime, datetime]:
    """Sorts by deadline, then by age; what has no deadline comes last."""
    return request.expires_at is None, request.expires_at or request.opened_at, request.opened_at


async def waiting(here: ServingFor) -> tuple[list[Request], list[Request]]:
    """The questions that this person could answer, and all that this person sees; the most urgent first."""
    everything, _ = await oldest(here, None, MOST)
    mine = (await oldest(here, here.who.name, MOST))[0] if everything and here.who.may(Permission.ANSWER) else []
    return sorted(mine, key=urgency), sorted(everything, key=urgency)


async def count(here: ServingFor) -> tuple[int, str]:
    """How many questions wait for this person, and how a badge says it: ``100+`` when there may be more."""
    if not here.who.may(Permission.ANSWER):
        return 0, ""
    found, more = await oldest(here, here.who.name)
    return len(found), f"{len(found)}+" if more else str(len(found))


async def oldest(here: ServingFor, person: str | None, most: int = _COUNTED) -> tuple[list[Request], bool]:
    """The questions that wait longest, of a person or of all, so many of each kind; and whether there are more."""
    found, more = list[Request](), False
    for kind in QUESTIONS:
        cursor: str | None = None
        for _ in range(0, most, _limits.PAGE_SIZE):
            asked = RequestFilter(True, person, kind)
            page = await here.engine.requests(asked, min(most, _limits.PAGE_SIZE), cursor)
            found += page.items
            cursor = page.next_cursor
            if cursor is None:
                break
        more = more or cursor is not None
    return found, more


async def next_of(here: ServingFor, view: str, after: Request) -> str | None:
    """The id of the request that comes after one in a list; the first one when it was the last."""
    mine, everything = await waiting(here)
    items = [one for one in (everything if view == "all" else mine) if one.id != after.id]
    following = [one for one in items if urgency(one) >= urgency(after)]
    theirs = {one.id for one in mine}
    return next((one.id for one in (*following, *items) if one.id in theirs), None)
