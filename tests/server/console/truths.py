"""Facts about the console's figures and offers that rest on SQL, so both engines are asked. Each takes a `World`."""

import re
from datetime import timedelta

import pytest

from osprotocol import Context, workflow
from osprotocol._engine.views import period_medians
from tests.runtime.sagas.effects import fail, outage, start
from tests.server.console import run_states
from tests.server.console.reading import forms_in
from tests.server.console.visits import opened, text_of

ACTIONS = ("pause", "resume", "retry-now", "retry", "fork", "cancel")


async def offered_forms(browser, run_id):
    """Return the action and the fields of each form that steers a run, on its page and in its steps' details."""
    page = (await browser.get(f"/runs/{run_id}")).text
    steps = set(re.findall(r'href="([^"]+\?step=[^"#]+)#detail"', page))
    pages = [page, *[(await browser.get(path)).text for path in sorted(steps)]]
    found = {
        (action, tuple(fields))
        for text in pages
        for action in ACTIONS
        for fields in forms_in(text, f"/runs/{run_id}/{action}")
    }
    return sorted(found)


async def family_of(client, run):
    return [run.id, *(child.id for child in (await client.runs(parent=run.id)).items)]


async def check_offers_are_accepted(made, state):
    """Post each form that a family's pages offer, to a family of its own in the same state."""
    browser = await made.browser("operator")

    async def build():
        family = await family_of(made.client, await state(made.client))
        return [(run_id, *form) for run_id in family for form in await offered_forms(browser, run_id)]

    offered = await build()
    assert offered
    for index in range(len(offered)):
        run_id, action, fields = (offered if index == 0 else await build())[index]
        answer = await browser.post(f"/runs/{run_id}/{action}", data=dict(fields))
        assert answer.status_code == 303, (action, fields, text_of(answer.text))
        await made.client.clock.settle()


# ---------------------------------------------------------------------- figures


@workflow(name="truths.nap")
async def nap(ctx: Context, seconds: int) -> None:
    await ctx.sleep(seconds)


@workflow(name="truths.sync")
async def sync(ctx: Context) -> None:
    for _ in range(3):
        await ctx.run(nap, 1)
    await ctx.sleep(37)


@workflow(name="truths.late")
async def late_failure(ctx: Context) -> None:
    await ctx.sleep(50)
    await fail(ctx)


@workflow(name="truths.ask")
async def ask(ctx: Context) -> None:
    assert (await ctx.wait_for_approval("Go?")).approved


async def naps(made, *seconds):
    for length in seconds:
        await nap.start(length)
    await made.client.clock.advance(max(seconds) + 1)


async def answer_after(made, seconds):
    run = await ask.start()
    await made.client.clock.advance(seconds)
    await run.approve()
    await made.client.clock.advance(1)


async def text_at(made, path, person="viewer"):
    return text_of((await opened(made, person, path))[1])


async def todays_median_leaves_out_child_runs_as_its_count_does(made):
    await sync.start()
    await made.client.clock.advance(60)
    assert "1 ended in 24 hours 0% failed 40 s median duration" in await text_at(made, "/today")


async def todays_median_follows_the_period(made):
    await naps(made, 50, 50)
    await made.client.clock.advance(timedelta(days=2))
    await naps(made, 10)
    assert "1 ended in 24 hours 0% failed 10 s median duration" in await text_at(made, "/today")
    assert "3 ended in 7 days 0% failed 50 s median duration" in await text_at(made, "/today?ended=7d")


async def todays_median_has_a_failed_run_until_it_is_retried(made):
    run = await late_failure.start()
    await naps(made, 10, 20)
    await made.client.clock.advance(60)
    assert "3 ended in 24 hours 33% failed 20 s median duration" in await text_at(made, "/today")
    await made.client.pause_workflow("truths.late")
    await run.retry()
    assert "2 ended in 24 hours 0% failed 15 s median duration" in await text_at(made, "/today")


async def todays_time_to_answer_follows_the_period(made):
    await answer_after(made, 50)
    await made.client.clock.advance(timedelta(days=2))
    await answer_after(made, 10)
    assert "10 s median time to answer" in await text_at(made, "/today")
    assert "30 s median time to answer" in await text_at(made, "/today?ended=7d")


async def todays_medians_leave_out_hidden_workflows(made):
    await answer_after(made, 50)
    await naps(made, 10)
    await made.add_token("limited", "viewer", "viewer", workflows=["truths.nap"])
    async with made.http("limited") as http:
        text = text_of((await http.get("/today")).text)
    assert ("1 ended in 24 hours 0% failed 10 s median duration" in text, "time to answer" in text) == (True, False)


async def the_median_of_a_sample_says_so(made):
    for _ in range(9):  # at instants with every remainder of the sample's stride
        await naps(made, 9)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(period_medians, "SAMPLED_RUNS", 3)
        assert re.search(r"9 ended in 24 hours 0% failed about 9(\.0)? s median", await text_at(made, "/today"))


async def the_list_of_workflows_has_the_median_of_its_14_days(made):
    await naps(made, 50, 50)
    await made.client.clock.advance(timedelta(days=15))
    await naps(made, 10)
    _, page = await opened(made, "viewer", "/workflows")
    [row] = [row for row in page.split("<tr") if "/workflows/truths.nap" in row]
    assert 'data-label="median">10 s<' in row


# ------------------------------------------------------------------- long runs


async def beside_many_steps(client, code):
    """Start a run whose journal is read only if its family suggests an obstacle."""

    async def nothing() -> None:
        """This is async, because the clock does not wait for a thread before it counts as settled."""

    async def long_code(ctx):
        for _ in range(101):
            await ctx.step(nothing)
        await code(ctx)

    return await start(client, long_code)


async def offers_retry(made, run):
    _, page = await opened(made, "operator", f"/runs/{run.id}")
    return bool(forms_in(page, f"/runs/{run.id}/retry"))


async def a_long_run_offers_no_retry_while_its_child_is_retried(made):
    run = await beside_many_steps(made.client, lambda ctx: ctx.run(run_states.plain, True))
    assert await offers_retry(made, run)
    _, child_id = await family_of(made.client, run)
    await made.client.pause_workflow("states.plain")
    await (await made.client.get(child_id)).retry()
    assert not await offers_retry(made, run)


async def a_long_run_offers_no_retry_after_the_cleanup_of_its_child(made):
    run = await beside_many_steps(made.client, lambda ctx: ctx.run(run_states.tidy))
    _, child_id = await family_of(made.client, run)
    await (await made.client.get(child_id)).cancel()
    assert (await run.wait(), await offers_retry(made, run)) == ("failed", False)


async def a_long_run_offers_no_retry_after_its_child_skipped_an_undo(made):
    outage.add("refund")
    run = await beside_many_steps(made.client, lambda ctx: ctx.run(run_states.payment))
    [request] = (await made.client.requests()).items
    await request.respond("skip")
    assert (await run.wait(), await offers_retry(made, run)) == ("failed", False)


FACTS = (
    todays_median_leaves_out_child_runs_as_its_count_does,
    todays_median_follows_the_period,
    todays_median_has_a_failed_run_until_it_is_retried,
    todays_time_to_answer_follows_the_period,
    todays_medians_leave_out_hidden_workflows,
    the_median_of_a_sample_says_so,
    the_list_of_workflows_has_the_median_of_its_14_days,
    a_long_run_offers_no_retry_while_its_child_is_retried,
    a_long_run_offers_no_retry_after_the_cleanup_of_its_child,
    a_long_run_offers_no_retry_after_its_child_skipped_an_undo,
)
