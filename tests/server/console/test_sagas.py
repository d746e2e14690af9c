"""A rollback in the console and over HTTP."""

import pytest

from osprotocol._lifecycle import commands as c
from tests.runtime.sagas.effects import done, fail, forget, order, outage, question, start
from tests.server.console.reading import send
from tests.server.console.visits import opened, text_of
from tests.server.security.world import world

__all__ = ["forget"]

pytestmark = pytest.mark.slow


async def asking(made):
    outage.add("refund")
    run = await start(made.client, order(fail))
    request = await question(made.client, run)
    outage.clear()
    return run, request


async def test_the_list_and_the_page_say_that_a_run_is_rolling_back():
    async with world() as made:
        run, _ = await asking(made)
        for path in ("/runs", f"/runs/{run.id}"):
            assert "rolling back" in text_of((await opened(made, "viewer", path))[1])


@pytest.mark.parametrize(("decision", "row"), [("retry", "note rolled back"), ("skip", "note undo skipped")])
async def test_the_timeline_shows_what_came_of_a_button(decision, row):
    async with world() as made:
        run, request = await asking(made)
        browser, page = await opened(made, "operator", f"/runs/{run.id}")
        assert ("Skip this undo" in page, "enter its result" in page) == (True, False)
        assert (await send(browser, page, f"/requests/{request.id}/answer", decision)).status_code == 303
        await run.wait()
        assert row in text_of((await opened(made, "viewer", f"/runs/{run.id}"))[1])


async def test_a_failed_run_does_not_promise_to_keep_undone_steps():
    async with world() as made:
        run = await start(made.client, order(fail))
        _, page = await opened(made, "operator", f"/runs/{run.id}?step=1.1.2")
        assert ("will not run again" in page, "Start again after this step" in page) == (False, False)


@pytest.mark.parametrize(("answer", "effects"), [("retry", ["charge", "refund"]), ("skip", ["charge"])])
async def test_a_program_answers_over_http(answer, effects):
    async with world() as made, made.http("operator") as http:
        run, request = await asking(made)
        (await http.post(f"/api/v1/requests/{request.id}/respond", json={"value": answer})).raise_for_status()
        assert (await run.wait(), done) == ("failed", effects)


async def test_a_token_for_one_workflow_does_not_learn_the_steps_of_a_child_from_its_threads():
    async with world() as made:
        run, _ = await asking(made)
        await made.client._engine.execute(run.id, c.Note("saga.thread-abandoned", '{"step":"payroll"}', name="1.1.2"))
        await made.add_token("limited", "operator", "operator", workflows=["sagas.order"])
        async with made.http("limited") as http:
            events = (await http.get(f"/api/v1/runs/{run.id}/events")).text
        assert ("saga.thread-abandoned" in events, "payroll" in events) == (True, False)


@pytest.mark.parametrize(("ending", "has_retry"), [("retry", True), ("skip", False), ("forced cancel", False)])
async def test_retry_is_offered_only_after_a_full_rollback(ending, has_retry):
    async with world() as made:
        run, request = await asking(made)
        await (run.cancel(graceful=False) if ending == "forced cancel" else request.respond(ending))
        await run.wait()
        _, page = await opened(made, "operator", f"/runs/{run.id}")
        assert (f"/runs/{run.id}/retry" in page, "This run cannot be retried" in page) == (has_retry, not has_retry)
