"""Bulk actions in the console: pause, resume, cancel or retry many runs with one form.

The form selects runs in one of two ways: *marked* runs are named by their checkboxes, and *matching* runs are all those
that match a filter. Every stage posts to `steer_many`, and hidden fields carry the state between the posts:

1. Cancel and retry cannot be undone, so ``runs_sure.html`` first asks for confirmation.
2. The action is applied, and ``runs_done.html`` shows a result for each run.
3. Matching runs are changed in batches. If more remain, that page has a form for the next batch, which
   ``static/portions.js`` submits at once.
"""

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

from osprotocol._client.bulk import ACTION_BY_NAME, RunSelector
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
from osprotocol.server.console.selection import FILTER_PARAMETERS, filter_from_query, format_instant, pinned_query
from osprotocol.server.routes.operations import control_runs
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

BATCH_SIZE = limits.PAGE_SIZE
"""The most matching runs that one HTTP request changes."""
_ACTIONS_TO_CONFIRM = ("cancel", "retry")
"""The actions that need confirmation."""
_MAX_LISTED_RUNS = 20
"""The most matching runs, and the most rejected runs, that the confirmation page lists."""
_MAX_COUNTED_BATCHES = 10
"""The most batches that are read to count the matching runs. Beyond that, the page says "more than"."""
_RESULT_COUNT = re.compile(r"([a-z]{1,20})=([0-9]{1,9})")
"""Matches one entry of the form field ``so_far``, such as ``cancelled=200``."""


@dataclass(frozen=True, slots=True)
class BulkForm:
    """A bulk action, as its form describes it. The templates write these fields back into the next form.

    Attributes:
        action: what to do to each run.
        reason: the reason that the user entered; may be "".
        back: the query string of the list of runs that the user came from.
        place: "today" if the user came from the Today page instead.
        matching: the query string of the filter that selects the runs; "" if they are marked individually.
        began: when the first batch was changed, in ISO 8601. The link to the new runs of a retry starts there.
        so_far: the number of runs in earlier batches, by the word for their result.
    """

    action: Action
    reason: str
    back: str
    place: str
    matching: str
    began: str
    so_far: Counter[str]


class AffectedRuns(NamedTuple):
    """The runs to which an action would be applied.

    Attributes:
        runs: the runs to list. Of matching runs, these are only the first few.
        number: how many runs were counted.
        is_more: whether counting stopped before the end.
    """

    runs: Sequence[RunSnapshot]
    number: int
    is_more: bool = False


class _Confirmation(NamedTuple):
    """The content of the confirmation page. The field names are variables of ``runs_sure.html``.

    Attributes:
        affected: the runs that confirming will change.
        retried: marked runs that were retried before. They are not in `affected`; each gets a checkbox named ``again``.
        left: how many selected runs will not change, because the action does not apply to them.
        rejected: some runs for which the engine would reject the action, each with the reason.
    """

    affected: AffectedRuns
    retried: Sequence[RunSnapshot] = ()
    left: int = 0
    rejected: Sequence[tuple[RunSnapshot, str]] = ()


def _parse_form(form: FormData, current_time: datetime) -> BulkForm:
    """Parse and validate the form of a bulk action.

    Raises:
        InvalidOptionError: the action is unknown, the reason is too long, or the filter is not valid.
    """
    action, reason = str(form.get("action", "")), str(form.get("reason", "")).strip()
    if action not in ACTIONS:
        raise InvalidOptionError("action", f"must be one of {', '.join(ACTIONS)}")
    if len(reason) > limits.TEXT_CHARACTERS:
        raise InvalidOptionError("reason", f"is over the limit TEXT_CHARACTERS = {limits.TEXT_CHARACTERS}")
    back = _keep_list_parameters(str(form.get("back", "")))
    matching = _keep_list_parameters(str(form.get("matching", "")))
    # The user checked "Select all that match". Freeze the list's filter at this instant, so that later batches do not
    # include runs that started since (for a retry, runs that ended since).
    if form.get("every"):
        matching = pinned_query(QueryParams(back), current_time, ended=action == "retry")
    so_far = Counter({word: int(number) for word, number in _RESULT_COUNT.findall(str(form.get("so_far", "")))})
    began = str(form.get("began", "")) or format_instant(current_time)
    return BulkForm(
        action=action,
        reason=reason,
        back=back,
        place=str(form.get("place", "")),
        matching=matching,
        began=began,
        so_far=so_far,
    )


def _keep_list_parameters(query: str) -> str:
    """Return a query string with only the parameters that the list of runs knows."""
    return urlencode([(name, value) for name, value in parse_qsl(query) if name in (*FILTER_PARAMETERS, "cursor")])


@router.post("/runs/bulk")
async def steer_many(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.STEER)]
) -> HTMLResponse:
    """Apply an action to the marked runs or the next batch of matching runs, or first ask for confirmation."""
    # There is room for a full page of "run" fields, as many "again" fields, and the few others.
    form = await request.form(max_files=0, max_fields=2 * limits.PAGE_SIZE + 20)
    bulk_form = _parse_form(form, now(request))
    engine = ScopedEngine(state.unscoped.engine, principal)
    run_ids = _run_ids_in(form, "run")
    run_filter = filter_from_query(QueryParams(bulk_form.matching), now(request)) if bulk_form.matching else None

    if not form.get("confirmed"):
        if run_filter is None:
            confirmation = await _confirmation_for_marked(state, run_ids, bulk_form.action)
        else:
            confirmation = await _confirmation_for_matching(state, run_filter, bulk_form.action)
        if confirmation is not None:
            return await render(request, "runs_sure.html", order=bulk_form, **confirmation._asdict())

    next_cursor = None
    if run_filter is not None:
        runs, next_cursor = await _next_batch(state, run_filter, bulk_form.action, str(form.get("cursor", "")) or None)
        run_ids = [run.id for run in runs]
    retry_again_ids = _run_ids_in(form, "again")
    body = BulkBody(action=bulk_form.action, reason=bulk_form.reason or None)
    with acting_as(principal):
        outcomes = await control_runs(state, body, [*run_ids, *retry_again_ids], again=retry_again_ids)
    return await _show_outcomes(request, engine, bulk_form, outcomes, next_cursor)


async def _confirmation_for_matching(state: ScopedState, run_filter: Filter, action: Action) -> _Confirmation | None:
    """Return the confirmation for the matching runs; None if the action needs none, or would change no run."""
    if action not in _ACTIONS_TO_CONFIRM:
        return None
    confirmation = await _count_matching(state, run_filter, action)
    return confirmation if confirmation.affected.number else None


async def _confirmation_for_marked(state: ScopedState, run_ids: list[str], action: Action) -> _Confirmation | None:
    """Return the confirmation for the marked runs; None if the action needs none, or would change no run."""
    if action not in _ACTIONS_TO_CONFIRM:
        return None
    accepted, rejected = await _split_by_acceptance(
        state, list((await state.scoped.snapshots(run_ids)).values()), action
    )
    if not accepted:
        return None
    already_retried = []
    if action == "retry":
        already_retried = [run for run in accepted if run.successor is not None]
        if len(accepted) == 1 and not already_retried:
            return None  # the first retry of a single run needs no confirmation
    not_retried = [run for run in accepted if run not in already_retried]
    return _Confirmation(
        AffectedRuns(not_retried, len(not_retried)),
        already_retried,
        left=len(run_ids) - len(accepted),
        rejected=rejected[:_MAX_LISTED_RUNS],
    )


async def _split_by_acceptance(
    state: ScopedState, runs: Sequence[RunSnapshot], action: Action
) -> tuple[list[RunSnapshot], list[tuple[RunSnapshot, str]]]:
    """Return the runs for which the engine would accept an action, and the runs it would reject, each with the reason.

    A run whose state does not suit the action is in neither list.
    """
    offers = await offers_for(state, runs)
    accepted = [run for run in runs if action in offers[run.id].actions]
    reasons = ((run, offers[run.id].obstacle_by_action.get(action)) for run in runs)
    return accepted, [(run, reason) for run, reason in reasons if reason is not None]


async def _show_outcomes(
    request: Request, engine: ScopedEngine, bulk_form: BulkForm, outcomes: Sequence[BulkResult], next_cursor: str | None
) -> HTMLResponse:
    """Render the result for each run, rejections first. `next_cursor` is None after the last batch."""
    run_by_id = await engine.snapshots([outcome.run_id for outcome in outcomes])
    results = [(outcome, run_by_id.get(outcome.run_id)) for outcome in sorted(outcomes, key=lambda outcome: outcome.ok)]
    # The page's title names the counts in this order, so the reversal puts the successes first.
    count_by_result = bulk_form.so_far + Counter(
        result_word(bulk_form.action, run) if outcome.ok and run else "refused" for outcome, run in reversed(results)
    )
    return await render(
        request,
        "runs_done.html",
        order=bulk_form,
        results=results,
        words=count_by_result,
        refusal=rejection_text,
        following=next_cursor,
    )


async def _next_batch(
    state: ScopedState, run_filter: Filter, action: Action, cursor: str | None
) -> tuple[list[RunSnapshot], str | None]:
    """Return the next batch of matching runs that the action suits, and the cursor after it (None at the end)."""
    bulk_action = ACTION_BY_NAME[action]
    # Drop the statuses to which the action never applies. If that leaves none, keep them all, because an empty tuple
    # would match every status.
    run_filter = replace(
        run_filter,
        status=tuple(status for status in run_filter.status if status in bulk_action.statuses) or run_filter.status,
    )
    selector = RunSelector(
        state.engine, bulk_action.command_with(by=state.principal.name), run_filter, only_applicable=True
    )
    runs, next_cursor = await selector.page(BATCH_SIZE, cursor, state.unscoped.engine.find)
    return [run for run in runs if action in available_actions(run)], next_cursor


async def _count_matching(state: ScopedState, run_filter: Filter, action: Action) -> _Confirmation:
    """Count the matching runs that an action would change, and return the confirmation with the first few of them."""
    listed_runs: list[RunSnapshot] = []
    rejected: list[tuple[RunSnapshot, str]] = []
    accepted_count, cursor = 0, None
    for _ in range(_MAX_COUNTED_BATCHES):
        runs, cursor = await _next_batch(state, run_filter, action, cursor)
        accepted, batch_rejected = await _split_by_acceptance(state, runs, action)
        listed_runs += accepted[: _MAX_LISTED_RUNS - len(listed_runs)]
        rejected += batch_rejected
        accepted_count += len(accepted)
        if cursor is None:
            break
    return _Confirmation(
        AffectedRuns(listed_runs, accepted_count, is_more=cursor is not None),
        left=len(rejected),
        rejected=rejected[:_MAX_LISTED_RUNS],
    )


def _run_ids_in(form: FormData, name: str) -> list[str]:
    """Return the distinct run ids in the form fields of this name, at most one page of them."""
    return list(dict.fromkeys(str(run_id) for run_id in form.getlist(name)))[: limits.PAGE_SIZE]
