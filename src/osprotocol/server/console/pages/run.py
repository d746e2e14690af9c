"""The page of one run, the download of its log, and the route behind its control buttons.

This module collects what the top of the page shows, and `run_tabs.py` adds the content of the selected tab. Both use
the run's `Timeline`, which is built from its events and has one *bar* for each operation or request. The *offer*
(`offers.py`) says which buttons to show. Events are numbered from 1, and reads take the number *after* which to begin,
so event ``n`` is read with ``n - 1``.

`state.engine` and `state.scoped` are the same `ScopedEngine`, which returns only what the user may see; the second has
the type for its extra methods. ``request`` is the HTTP request, and ``open_requests`` are the run's requests to people.
"""

from collections.abc import AsyncIterator
from typing import Annotated, Any, Literal, assert_never
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse, Response, StreamingResponse

from osprotocol._text.outlines import count_activities
from osprotocol._text.retries import after_retry, before_retry
from osprotocol._values.json import decode
from osprotocol.engine import Filter, Update
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow, sees_redacted
from osprotocol.server.console.actions import available_actions, is_paused, rejection_text
from osprotocol.server.console.offers import Offer, offer_for_page, previews_of
from osprotocol.server.console.pages.run_logs import format_log_line, read_whole_log
from osprotocol.server.console.pages.run_tabs import (
    EVENTS_PER_PAGE,
    TABS,
    history_filters_for,
    last_event_data,
    tab_variables,
)
from osprotocol.server.console.rendering import FormValues, notice_of, now, render
from osprotocol.server.console.requests.answering import just_answered_question, question_of
from osprotocol.server.console.routing import linker, page_router, redirect
from osprotocol.server.console.summaries.failure import FailureSummary, cause_of, failure_of
from osprotocol.server.console.summaries.headline import headline
from osprotocol.server.console.timelines.recent import LONG_EVENTS, recent_timeline
from osprotocol.server.console.timelines.timeline import Timeline, time_breakdown
from osprotocol.server.eligibility import answerable
from osprotocol.server.http.prefix import url
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
ButtonAction = Literal["pause", "resume", "cancel", "retry", "retry-now", "fork"]
_MAX_COUNTED_CHILDREN = LONG_EVENTS
"""The most unfinished child runs that are counted: as many as a timeline shows without being asked for more."""
_MAX_LISTED_CHECKPOINTS = 3
"""The most checkpoints that the top of the page shows. The details of a step always show that step's checkpoint."""


@router.get("/runs/{run_id}")
async def run_page(run_id: str, request: Request, state: RequestState, principal: Reader) -> HTMLResponse:
    """Show a run, with the tab that ``?tab=`` selects."""
    return await _render_page(request, state, await state.engine.get(run_id))


async def _render_page(
    request: Request,
    state: ScopedState,
    update: Update,
    *,
    problem: OSProtocolError | None = None,
    values: dict[str, str] | None = None,
) -> HTMLResponse:
    """Render a run's page.

    Args:
        request: the HTTP request.
        state: the server, scoped to the user.
        update: the run and its open requests, as the engine returned them.
        problem: why a control action was rejected, if the page is the response to one.
        values: the submitted fields of that action, with which its form is shown again.
    """
    run, open_requests, current_time = update.read(), update.requests(), now(request)
    timeline = await _read_timeline(request, state, run)
    history_filters = history_filters_for(state.principal)
    # This function returns the current query string with some parameters changed.
    query_with = linker(request)
    tab = request.query_params.get("tab", "")
    tab = tab if tab in TABS or tab in history_filters else "timeline"
    answerable_requests = await answerable(state, open_requests)
    offer = await offer_for_page(state, run, update)
    child_counts, has_uncounted_children = await _count_children(state, run, timeline)

    def link_to_this_page(**changes: Any) -> str:
        """Return the page's URL with some query parameters changed; None removes a parameter."""
        # "was" is the id of the request that was just answered. Drop it, so that its receipt is shown only once.
        query = query_with(**{"was": None, **changes})
        # The path is explicit, because a rejected action renders this page at the form's URL.
        return url(f"/runs/{quote(run.id, safe='')}{query}")

    return await render(
        request,
        "run.html",
        status=200 if problem is None else problem.http_status,
        run=run,
        tab=tab,
        tabs=TABS,
        # The labels of the filters within the history tab.
        history=history_filters,
        link=link_to_this_page,
        headline=headline(run, open_requests, timeline, current_time),
        failure=await _read_failure(state, run, timeline),
        alike=await _count_similar_failures(state, run),
        child_counts=child_counts,
        has_uncounted_children=has_uncounted_children,
        # The state that the workflow has published for clients to read.
        published=decode(await state.engine.state(run.id)),
        checkpoints=await state.scoped.checkpoints(run.id, _MAX_LISTED_CHECKPOINTS)
        if timeline.may_have_checkpoints
        else [],
        saves_checkpoints=timeline.saves_checkpoints,
        # Where the run's time went: working, waiting, paused and so on.
        clocks=time_breakdown(timeline, current_time),
        # How many early events of a long chapter the timeline leaves out.
        skipped=timeline.skipped,
        chapter=timeline.chapter,
        chapter_began=timeline.created_at,
        # The page of the history tab on which the current chapter begins.
        chapter_page=(run.chapter_event - 1) // EVENTS_PER_PAGE + 1,
        is_paused=is_paused(run),
        offer=offer,
        saga_note=await _saga_note(state, run, offer),
        # Whether the user may control runs: pause, resume, cancel, retry or fork.
        may_steer=state.principal.may(Permission.STEER),
        can_start=state.principal.may(Permission.START) and run.workflow in state.engine._catalog().names,
        answerable=answerable_requests,
        # The answer form on the page is for the first request that the user may answer.
        question=await question_of(state, answerable_requests[0], run=run) if answerable_requests else None,
        open_requests=open_requests,
        successor=await _read_successor(state, run),
        answered=await just_answered_question(state, request.query_params.get("was")),
        address=state.address,
        problem=None if problem is None else rejection_text(problem.code, str(problem), run.id),
        values=FormValues(values or {}),
        notice=await _notice(state, run, request.query_params.get("done", "")),
        **await tab_variables(tab, request, state, run, timeline),
    )


async def _saga_note(state: ScopedState, run: RunSnapshot, offer: Offer) -> str:
    """Return the text that says what a retry will do with rolled-back sagas; "" if no retry is possible."""
    can_be_retried = "retry" in available_actions(run) and "retry" not in offer.obstacle_by_action
    return before_retry(await previews_of(state).repeated_sagas(run.id)) if can_be_retried else ""


async def _notice(state: ScopedState, run: RunSnapshot, notice_key: str) -> str | None:
    """Return the notice about the action that redirected here, which ``?done=`` names; None if there is none."""
    if notice_key == "retried" and run.origin is not None and run.origin.kind == "retry":
        # The arguments are the id of the failed run, and that of its retry, which is this run.
        return after_retry(await previews_of(state).repeated_sagas(run.origin.run_id, run.id))
    return notice_of(notice_key, run)


async def _read_timeline(request: Request, state: ScopedState, run: RunSnapshot) -> Timeline:
    """Return the timeline to show: that of the run's current chapter, or only its end if the chapter is long.

    A long chapter is still read in full if the URL asks for that (``whole``), filters the bars (``only``), or selects a
    ``step`` that is not in the end.
    """
    query = request.query_params
    # `recent_timeline` reads only the last events, and returns None for a short chapter.
    recent = None if query.get("whole") or query.get("only") else await recent_timeline(state.engine, run)
    if recent is not None and ("step" not in query or recent.find(query["step"])):
        return recent
    # Whole timelines are cached (`timelines/cache.py`). `fully` and `workflows` say what is hidden from this user.
    timeline: Timeline = await request.app.state.timelines.read(
        state.engine,
        run.id,
        run.created_at,
        after=run.chapter_event - 1,
        fully=sees_redacted(state.principal),
        workflows=state.principal.workflows,
    )
    return timeline


async def _count_children(state: ScopedState, run: RunSnapshot, timeline: Timeline) -> tuple[dict[str, int], bool]:
    """Return the number of unfinished child runs by activity, and whether there are too many to count all."""
    # A child's bar has no outcome until the child ends. If the timeline has skipped events, such a bar may be missing.
    may_have_children = timeline.skipped or any(bar.kind == "child" and not bar.outcome for bar in timeline.bars)
    if run.status.is_final or not may_have_children:
        return {}, False
    children, has_more = await state.scoped.unfinished_children(run.id, _MAX_COUNTED_CHILDREN)
    return count_activities(child.activity for child in children), has_more


async def _read_failure(state: ScopedState, run: RunSnapshot, timeline: Timeline) -> FailureSummary | None:
    """Return the summary of why the run failed; None if it did not fail."""
    # The operation that failed the run, if any. Its event has the error's details.
    bar = cause_of(run, timeline)
    events = [] if bar is None or not bar.event else await state.engine.read_events(run.id, bar.event - 1, 1)
    return failure_of(run, timeline, last_event_data(events))


async def _count_similar_failures(state: ScopedState, run: RunSnapshot) -> int:
    """Count the workflow's other runs that failed for the same reason in the last day and were not retried."""
    # `run.failure` identifies the reason of a failure, so that runs can be filtered by it.
    if run.failure is None:
        return 0
    # The 1 is the number of histogram columns. Only the total is used.
    failures = await state.engine.failures(Filter(workflow=run.workflow, failure=run.failure), 1)
    is_recent = run.ended_at is not None and run.ended_at >= failures.start
    # Subtract this run if the total includes it: it ended in the period, was not retried, and is not a child run.
    includes_this_run = is_recent and run.successor is None and run.parent_id is None
    return failures.runs - 1 if includes_this_run else failures.runs


async def _read_successor(state: ScopedState, run: RunSnapshot) -> RunSnapshot | None:
    """Return the run that continues this one, such as its retry; None if there is none or it cannot be read."""
    try:
        return None if run.successor is None else (await state.engine.get(run.successor)).read()
    except OSProtocolError:
        return None


@router.get("/runs/{run_id}/log.txt")
async def log_file(run_id: str, state: RequestState, principal: Reader) -> Response:
    """Download the run's whole log as a text file."""
    # Resolve the id first, so that an unknown run gets an error page before the download begins.
    run_id = (await state.engine.get(run_id)).run_id

    async def text() -> AsyncIterator[bytes]:
        async for lines in read_whole_log(state.engine, run_id):
            yield "".join(format_log_line(line) + "\n" for line in lines).encode("utf-8", "backslashreplace")

    headers = {"Content-Disposition": f'attachment; filename="{run_id}.log"'}
    return StreamingResponse(text(), media_type="text/plain; charset=utf-8", headers=headers)


# -------------------------------------------------------------------- steering


@router.post("/runs/{run_id}/{action}")
async def steer(
    run_id: str,
    action: ButtonAction,
    request: Request,
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.STEER)],
) -> Response:
    """Apply the action of a button on the run's page, and redirect to the run, or to the new run of a retry or fork.

    If the action is rejected, show the page again with the reason.
    """
    execution = await state.client.get(run_id)
    form = await request.form(max_files=0)
    # `FormValues` is a dict that returns "" for a missing key.
    fields = FormValues({key: value for key, value in form.items() if isinstance(value, str) and key != "csrf"})
    reason = fields["reason"].strip() or None
    target_run_id = execution.id
    try:
        with acting_as(principal):
            match action:
                case "pause":
                    await execution.pause(reason, by=principal.name)
                    notice_key = "paused"
                case "resume":
                    await execution.resume(by=principal.name)
                    notice_key = "resumed"
                case "cancel":
                    # This returns "cancelled" or "cancelling", and both are keys of notices.
                    # With "force", the cancel is not graceful. None leaves the choice to the default.
                    notice_key = await execution.cancel(
                        reason, by=principal.name, graceful=False if fields["force"] else None
                    )
                case "retry":
                    # The form sets "again" once the user has confirmed retrying a run that was already retried.
                    target_run_id = (await execution.retry(again=bool(fields["again"]))).id
                    notice_key = "retried"
                case "retry-now":
                    await execution.retry_now(by=principal.name)
                    notice_key = "woken"
                case "fork":
                    target_run_id = (await execution.fork(fields["after_step"] or None)).id
                    notice_key = "forked"
                case _:
                    assert_never(action)
    except OSProtocolError as error:
        update = await state.engine.get(execution.id)
        return await _render_page(request, state, update, problem=error, values={**fields, "action": action})
    return redirect(f"/runs/{quote(target_run_id)}?done={notice_key}")
