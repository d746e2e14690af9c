"""What is done to many runs at once: what cannot be taken back is asked once, and each run has a result of its own."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Annotated, NamedTuple
from urllib.parse import parse_qsl, urlencode

from fastapi import Request
from fastapi.responses import HTMLResponse
from starlette.datastructures import FormData, QueryParams

from osprotocol._client.bulk import ACTION_BY_NAME, Selector
from osprotocol._foundation import limits
from osprotocol.engine import Filter
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.events import BulkResult
from osprotocol.protocol.http import BulkBody
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.auth.scoped_engine import ScopedEngine
from osprotocol.server.console.actions import ACTIONS, Action, available_actions, rejection_text, result_word
from osprotocol.server.console.offers import offers_for
from osprotocol.server.console.rendering import now, render
from osprotocol.server.console.routing import page_router
from osprotocol.server.console.selection import FIELDS, selected, settled, written
from osprotocol.server.routes.operations import steer_named
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

PORTION = limits.PAGE_SIZE
"""Of all runs that match, so many are changed by one request."""
_ASKED = ("cancel", "retry")
_NAMED = 20
"""Of all runs that match, so many are named before something is done to them."""
_PAGES_COUNTED = 10
_COUNT = re.compile(r"([a-z]{1,20})=([0-9]{1,9})")


@dataclass(frozen=True, slots=True)
class Order:
    """What somebody wants done.

    Attributes:
        back: the address of the list that they came from, and `place` another page.
        matching: the address of the runs; empty if each is named.
        began: when the first of them was changed.
        so_far: how many have which result already. Many runs are changed in portions, each with a form of its own.
    """

    action: Action
    reason: str
    back: str
    place: str
    matching: str
    began: str
    so_far: Counter[str]


class Found(NamedTuple):
    """Runs to which the action applies.

    Attributes:
        number: how many there are.
        is_more: whether there are more than were counted.
    """

    runs: Sequence[RunSnapshot]
    number: int
    is_more: bool = False


class _Question(NamedTuple):
    """What is shown for confirmation.

    Attributes:
        known: marked runs that were retried before, and so are not among those `found`.
        left: to how many marked runs the action does not apply.
        rejected: some runs for which the engine would reject the action, each with the reason.
    """

    found: Found
    known: Sequence[RunSnapshot] = ()
    left: int = 0
    rejected: Sequence[tuple[RunSnapshot, str]] = ()


def _order(form: FormData, moment: datetime) -> Order:
    action, reason = str(form.get("action", "")), str(form.get("reason", "")).strip()
    if action not in ACTIONS:
        raise InvalidOptionError("action", f"must be one of {', '.join(ACTIONS)}")
    if len(reason) > limits.TEXT_CHARACTERS:
        raise InvalidOptionError("reason", f"is over the limit TEXT_CHARACTERS = {limits.TEXT_CHARACTERS}")
    back, matching = (
        urlencode([pair for pair in parse_qsl(str(form.get(name, ""))) if pair[0] in (*FIELDS, "cursor")])
        for name in ("back", "matching")
    )
    if form.get("every"):
        matching = settled(QueryParams(back), moment, ended=action == "retry")
    so_far = Counter({word: int(number) for word, number in _COUNT.findall(str(form.get("so_far", "")))})
    began = str(form.get("began", "")) or written(moment)
    return Order(action, reason, back, str(form.get("place", "")), matching, began, so_far)


@router.post("/runs/bulk")
async def steer_many(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.STEER)]
) -> HTMLResponse:
    """Do one thing to each marked run, or to each that matches a filter. What cannot be taken back is shown first."""
    form = await request.form(max_files=0, max_fields=2 * limits.PAGE_SIZE + 20)
    order = _order(form, now(request))
    engine = ScopedEngine(state.unscoped.engine, principal)
    marked = _ids(form, "run")
    chosen = selected(QueryParams(order.matching), now(request)) if order.matching else None

    if not form.get("confirmed"):
        if chosen is None:
            question = await _question_about_marked(state, marked, order.action)
        else:
            question = await _question_about_matching(state, chosen, order.action)
        if question is not None:
            return await render(request, "runs_sure.html", order=order, **question._asdict())

    following = None
    if chosen is not None:
        runs, following = await _portion(state, chosen, order.action, str(form.get("cursor", "")) or None)
        marked = [run.id for run in runs]
    repeated = _ids(form, "again")
    body = BulkBody(action=order.action, reason=order.reason or None)
    with acting_as(principal):
        outcomes = await steer_named(state, body, [*marked, *repeated], again=repeated)
    return await _show_outcomes(request, engine, order, outcomes, following)


async def _question_about_matching(state: ScopedState, chosen: Filter, action: Action) -> _Question | None:
    if action not in _ASKED:
        return None
    question = await _count(state, chosen, action)
    return question if question.found.number else None


async def _question_about_marked(state: ScopedState, marked: list[str], action: Action) -> _Question | None:
    if action not in _ASKED:
        return None
    able, rejected = await _sorted_out(state, list((await state.scoped.snapshots(marked)).values()), action)
    if not able:
        return None
    known = []
    if action == "retry":
        known = [run for run in able if run.successor is not None]
        if len(able) == 1 and not known:
            return None  # the first retry of a single run needs no confirmation
    fresh = [run for run in able if run not in known]
    return _Question(Found(fresh, len(fresh)), known, left=len(marked) - len(able), rejected=rejected[:_NAMED])


async def _sorted_out(
    state: ScopedState, runs: Sequence[RunSnapshot], action: Action
) -> tuple[list[RunSnapshot], list[tuple[RunSnapshot, str]]]:
    """Return the runs for which the engine would accept an action, and those for which it has a reason not to."""
    offers = await offers_for(state, runs)
    able = [run for run in runs if action in offers[run.id].actions]
    reasons = ((run, offers[run.id].obstacle_by_action.get(action)) for run in runs)
    return able, [(run, reason) for run, reason in reasons if reason is not None]


async def _show_outcomes(
    request: Request, engine: ScopedEngine, order: Order, outcomes: Sequence[BulkResult], following: str | None
) -> HTMLResponse:
    """Show what became of each run, rejections first. `following` is the cursor of the next portion."""
    run_by_id = await engine.snapshots([outcome.run_id for outcome in outcomes])
    results = [(outcome, run_by_id.get(outcome.run_id)) for outcome in sorted(outcomes, key=lambda outcome: outcome.ok)]
    words = order.so_far + Counter(
        result_word(order.action, run) if outcome.ok and run else "refused" for outcome, run in reversed(results)
    )
    return await render(
        request,
        "runs_done.html",
        order=order,
        results=results,
        words=words,
        refusal=rejection_text,
        following=following,
    )


async def _portion(
    state: ScopedState, chosen: Filter, action: Action, cursor: str | None
) -> tuple[list[RunSnapshot], str | None]:
    meant = ACTION_BY_NAME[action]
    chosen = replace(chosen, status=tuple(one for one in chosen.status if one in meant.statuses) or chosen.status)
    selector = Selector(state.engine, meant.command_with(by=state.principal.name), chosen, only_applicable=True)
    runs, following = await selector.page(PORTION, cursor, state.unscoped.engine.find)
    return [run for run in runs if action in available_actions(run)], following


async def _count(state: ScopedState, chosen: Filter, action: Action) -> _Question:
    named: list[RunSnapshot] = []
    rejected: list[tuple[RunSnapshot, str]] = []
    number, cursor = 0, None
    for _ in range(_PAGES_COUNTED):
        runs, cursor = await _portion(state, chosen, action, cursor)
        able, unable = await _sorted_out(state, runs, action)
        named += able[: _NAMED - len(named)]
        rejected += unable
        number += len(able)
        if cursor is None:
            break
    return _Question(Found(named, number, cursor is not None), left=len(rejected), rejected=rejected[:_NAMED])


def _ids(form: FormData, name: str) -> list[str]:
    return list(dict.fromkeys(str(run_id) for run_id in form.getlist(name)))[: limits.PAGE_SIZE]
