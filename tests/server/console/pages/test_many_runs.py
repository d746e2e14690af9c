"""What is done to many runs from the list: what is offered, what is asked first, and what is said afterwards."""

import re
from datetime import timedelta
from typing import Any

import httpx2
import pytest

from osprotocol import Context, RunStatus, workflow
from osprotocol.server.console.pages import bulk_actions
from tests.server.console.reading import form_in
from tests.server.console.visits import opened, text_of
from tests.server.security.world import world

pytestmark = pytest.mark.slow

BULK = "/runs/bulk"


@workflow(name="page-tidy")
async def tidy(ctx: Context) -> None:
    """Takes a while to clean up."""
    try:
        await ctx.wait_for_approval("Go on?")
    finally:
        await ctx.sleep(timedelta(seconds=5))


async def mark(browser: httpx2.AsyncClient, runs: list[str], action: str, **typed: str) -> httpx2.Response:
    """Mark runs in the list and press a button."""
    page = (await browser.get("/runs?since=24h")).text
    given: dict[str, Any] = {name: value for name, value in form_in(page, BULK) if name in ("csrf", "back")}
    return await browser.post(BULK, data={**given, "run": runs, "action": action, **typed})


async def confirm(browser: httpx2.AsyncClient, page: str, action: str, **typed: Any) -> httpx2.Response:
    """Press the button of the page that asks."""
    given: dict[str, Any] = {"run": []}
    for name, value in form_in(page, BULK):
        given[name] = [*given["run"], value] if name == "run" else value
    return await browser.post(BULK, data={**given, "action": action, **typed})


async def test_each_run_offers_only_what_applies_to_it() -> None:
    """What works can be paused, what is paused resumed, what failed retried; what is over and done, nothing."""
    async with world() as made:
        runs = {name: await made.start("operator", name, "it") for name in ("guarded", "breaking", "echoing")}
        paused = await made.start("operator", "guarded", "Tokyo")
        await (await made.client.get(paused)).pause()
        _, page = await opened(made, "operator", "/runs")
        offered = dict(re.findall(r'value="([^"]+)" data-can="([^"]*)"', page))
        assert [offered[run] for run in (*runs.values(), paused)] == ["pause cancel", "retry", "", "resume cancel"]


async def test_a_cancel_of_many_is_asked_once_with_their_names() -> None:
    """Nothing happens before; what has ended is left out of the number, and the reason is kept."""
    async with world() as made:
        going = [await made.start("operator", "guarded", topic) for topic in ("Tokyo", "Oslo")]
        ended = await made.start("operator", "breaking", "it")
        browser = await made.browser("operator")
        asked = (await mark(browser, [*going, ended], "cancel", reason="ordered twice")).text
        assert "Cancel 2 runs?" in asked
        assert all(f"/runs/{run}" in asked for run in going)
        assert "1 other selected run cannot be cancelled" in asked
        assert [(await made.client.get(run)).status for run in going] == [RunStatus.AWAITING] * 2
        done = await confirm(browser, asked, "cancel")
        assert 'href="/runs?since=24h"' in done.text
        await made.client.clock.settle()
        after = [await made.client.get(run) for run in going]
        assert [(run.status, run.snapshot.cancel_reason) for run in after] == [("cancelled", "ordered twice")] * 2


async def test_what_is_not_cancelled_yet_is_called_cancelling() -> None:
    """Its cleanup takes a while."""
    async with world() as made:
        run = await made.start("operator", "page-tidy", None)
        browser = await made.browser("operator")
        done = await confirm(browser, (await mark(browser, [run], "cancel")).text, "cancel")
        assert "<h1>1 run cancelling</h1>" in done.text


async def test_a_pause_is_not_asked_and_each_run_has_a_result() -> None:
    """One that has ended is refused, the other is paused."""
    async with world() as made:
        going, ended = await made.start("operator", "guarded", "x"), await made.start("operator", "breaking", "x")
        done = await mark(await made.browser("operator"), [going, ended], "pause", reason="why")
        assert "<h1>1 run paused, 1 refused</h1>" in done.text
        assert "Not changed: cannot pause because it is failed" in text_of(done.text)
        assert (await made.client.get(going)).waiting_on[-1].prompt == "why"


async def test_what_was_retried_is_retried_again_only_when_it_is_ticked() -> None:
    """The others go on with one press; the one that a run continues already stays alone."""
    async with world() as made:
        known, fresh = [await made.start("operator", "breaking", text) for text in ("a", "b")]
        successor = await (await made.client.get(known)).retry()
        browser = await made.browser("operator")
        asked = (await mark(browser, [known, fresh], "retry")).text
        assert "Retry 1 run?" in asked
        assert "1 run already continues as another run" in asked
        assert f'href="/runs/{successor.id}"' in asked
        assert "1 run retried" in (await confirm(browser, asked, "retry")).text
        assert (await made.client.get(known)).snapshot.successor == successor.id
        again = await confirm(browser, (await mark(browser, [known], "retry")).text, "retry", again=known)
        assert "1 run retried" in again.text
        assert (await made.client.get(known)).snapshot.successor != successor.id


async def test_a_run_that_was_retried_leads_to_the_new_one_and_is_not_called_failed() -> None:
    """That would read as if the retry had failed."""
    async with world() as made:
        runs = [await made.start("operator", "breaking", text) for text in ("a", "b")]
        browser = await made.browser("operator")
        done = await confirm(browser, (await mark(browser, runs, "retry")).text, "retry")
        rows = done.text.partition('<ul class="results')[2].partition("</ul>")[0]
        assert "failed" not in text_of(rows)
        assert f"/runs/{(await made.client.get(runs[0])).snapshot.successor}" in rows


async def test_who_confirms_a_retry_that_somebody_else_made_is_told_so() -> None:
    """Two people look at the same list: the work is done once."""
    async with world() as made:
        runs = [await made.start("operator", "breaking", text) for text in ("a", "b")]
        browser = await made.browser("operator")
        asked = (await mark(browser, runs, "retry")).text
        successor = await (await made.client.get(runs[0])).retry()
        done = (await confirm(browser, asked, "retry")).text
        assert "1 run retried, 1 refused" in done
        assert "another person already retried it" in done
        assert (await made.client.get(runs[0])).snapshot.successor == successor.id


async def test_a_bulk_action_leaves_what_one_does_not_see() -> None:
    """For a token that is limited to a workflow, the runs of others do not exist."""
    async with world() as made:
        hidden = await made.start("operator", "secluded", "Tokyo")
        await made.add_token("limited", "operator", "operator", workflows=["guarded"])
        async with made.http("limited") as http:
            assert hidden not in (await http.get("/runs")).text
            answer = await http.post(BULK, data={"run": [hidden], "action": "cancel", "confirmed": "yes"})
        assert "1 run refused" in answer.text
        assert (await made.client.get(hidden)).status is RunStatus.AWAITING


async def choose_all(browser: httpx2.AsyncClient, query: str, action: str) -> httpx2.Response:
    """Mark everything that matches a filter, and press a button."""
    page = (await browser.get(f"/runs?{query}")).text
    given = {name: value for name, value in form_in(page, BULK) if name in ("csrf", "back")}
    return await browser.post(BULK, data={**given, "every": "yes", "action": action})


async def test_all_that_match_are_retried_and_no_others() -> None:
    """Those on other pages of the list too, but none that fails before the question is answered."""
    async with world() as made:
        runs = [await made.start("operator", "breaking", f"file {number}") for number in range(52)]
        other, going = await made.start("operator", "echoing", "x"), await made.start("operator", "guarded", "x")
        browser, page = await opened(made, "operator", "/runs?workflow=breaking&status=failed")
        assert "Select all 52 that match" in text_of(page)
        asked = await choose_all(browser, "workflow=breaking&status=failed", "retry")
        assert "<h1>Retry 52 runs?</h1>" in asked.text
        assert "and 32 more" in asked.text
        await made.client.clock.advance(timedelta(seconds=1))
        late = await made.start("operator", "breaking", "late")
        done = await confirm(browser, asked.text, "retry")
        assert "<h1>52 runs retried</h1>" in done.text
        new = re.findall(r'href="(/runs\?startedAfter=[^"]+)"', done.text)[0]
        assert "more on the next page" in (await (await made.browser("viewer")).get(new)).text
        continued = {run: (await made.client.get(run)).snapshot.successor is not None for run in (*runs, late, other)}
        assert continued == {**dict.fromkeys(runs, True), late: False, other: False}
        assert (await made.client.get(going)).status is RunStatus.AWAITING


async def test_all_that_match_are_cancelled_where_that_is_possible() -> None:
    """What has ended is not even named."""
    async with world() as made:
        going = [await made.start("operator", "guarded", topic) for topic in ("a", "b")]
        ended = await made.start("operator", "breaking", "x")
        browser = await made.browser("operator")
        asked = (await choose_all(browser, "since=24h", "cancel")).text
        assert "<h1>Cancel 2 runs?</h1>" in asked
        assert ended not in asked
        assert "2 runs cancel" in (await confirm(browser, asked, "cancel")).text
        await made.client.clock.settle()
        assert {(await made.client.get(run)).status for run in going} == {RunStatus.CANCELLED}


async def test_many_runs_are_changed_in_portions_that_are_counted_together(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each answer has a form for the next portion, until there are no more."""
    async with world() as made:
        runs = [await made.start("operator", "guarded", f"topic {number}") for number in range(5)]
        monkeypatch.setattr(bulk_actions, "BATCH_SIZE", 2)
        browser = await made.browser("operator")
        page = (await choose_all(browser, "since=24h", "pause")).text
        assert "<h1>2 runs paused so far</h1>" in page
        for said in ("4 runs paused so far", "5 runs paused"):
            page = (await browser.post(BULK, data=dict(form_in(page, BULK)))).text
            assert f"<h1>{said}</h1>" in page
        assert [(await made.client.get(run)).waiting_on[-1].kind for run in runs] == ["paused"] * 5


@pytest.mark.parametrize("are_marked", [True, False], ids=["marked", "all that match"])
async def test_runs_are_retried_oldest_first(monkeypatch: pytest.MonkeyPatch, are_marked: bool) -> None:
    """Although the list has the newest first, and also from one portion to the next."""
    monkeypatch.setattr(bulk_actions, "BATCH_SIZE", 2)
    async with world() as made:
        failed = [await made.start("operator", "breaking", "it") for _ in range(4)]
        browser = await made.browser("operator")
        if are_marked:
            await mark(browser, failed[::-1], "retry", confirmed="yes")
        else:
            page = (await confirm(browser, (await choose_all(browser, "since=24h", "retry")).text, "retry")).text
            await browser.post(BULK, data=dict(form_in(page, BULK)))
        origins = [run.origin.run_id async for run in made.client.runs() if run.origin is not None]
        assert origins[::-1] == failed
