"""The console's figures are true, it offers only what will be accepted, and it says what a retry will do."""

import re

import pytest

from osprotocol import Context, Retry, current_step, step, workflow
from osprotocol._engine.views.durations import EndedRun, weighted_median_ms
from osprotocol._sqlite.reader import SqliteReader
from osprotocol._store.preview import ReadBudget
from osprotocol.errors import StepFailedError
from osprotocol.server.console import offers
from tests.runtime.sagas.effects import fail, forget, note, order, start
from tests.server.console import run_states as states
from tests.server.console.reading import form_in, forms_in
from tests.server.console.truths import FACTS, check_offers_are_accepted, family_of, offered_forms, text_at
from tests.server.console.visits import opened, press, text_of
from tests.server.security.world import world

__all__ = ["forget"]

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("fact", FACTS)
async def test_on_sqlite(fact):
    async with world() as made:
        await fact(made)


def test_a_workflows_median_weighs_a_sampled_hour_by_its_runs():
    def run(seconds, weight):
        return EndedRun(*[0] * len(EndedRun._fields))._replace(duration_us=seconds * 1_000_000, weight=weight)

    assert weighted_median_ms([run(1, weight=10), run(8, weight=1), run(9, weight=1)]) == 1_000


# ----------------------------------------------------------------------- offers


@pytest.mark.parametrize("state", states.STATES)
async def test_every_offered_action_is_accepted(state):
    async with world() as made:
        await check_offers_are_accepted(made, state)


@pytest.mark.parametrize(
    ("state", "actions"),
    [
        (states.completed, {"fork"}),
        (states.failed, {"fork", "retry"}),
        (states.failed_and_retried, {"fork", "retry"}),
        (states.waiting, {"fork", "pause", "cancel"}),
        (states.retrying, {"fork", "pause", "cancel", "retry-now"}),
        (states.retrying_and_paused, {"fork", "resume", "cancel"}),
        (states.cancelled_by_force, {"fork", "retry"}),
        (states.cancelling_with_failed_undo, {"fork", "cancel"}),
        (states.rolled_back_in_child, {"fork", "retry"}),
    ],
)
async def test_a_page_offers_what_suits_its_run(state, actions):
    async with world() as made:
        run = await state(made.client)
        assert {action for action, _ in await offered_forms(await made.browser("operator"), run.id)} == actions


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (states.skipped_undo_in_child, r"its child run \w+ has skipped the undo note of a saga"),
        (states.cancelled_with_cleanup, "its cleanup steps have run"),
    ],
)
async def test_a_page_says_why_there_is_no_retry(state, reason):
    async with world() as made:
        run = await state(made.client)
        assert re.search(f"This run cannot be retried, because {reason}", await text_at(made, f"/runs/{run.id}"))


async def test_the_reason_does_not_name_a_hidden_child_run():
    async with world() as made:
        run = await states.skipped_undo_in_child(made.client)
        await made.add_token("limited", "operator", "operator", workflows=["sagas.order"])
        async with made.http("limited") as http:
            text = text_of((await http.get(f"/runs/{run.id}")).text)
        assert "cannot be retried, because a related run of another workflow prevents it" in text


async def test_the_list_offers_a_retry_only_for_runs_that_can_have_one():
    async with world() as made:
        refused, accepted = await states.skipped_undo_in_child(made.client), await states.failed(made.client)
        _, page = await opened(made, "operator", "/runs")
        assert dict(re.findall(r'value="(\w+)" data-can="([^"]*)"', page)) == {refused.id: "", accepted.id: "retry"}


async def test_today_offers_no_retry_that_would_be_rejected():
    async with world() as made:
        await states.skipped_undo_in_child(made.client)
        _, page = await opened(made, "operator", "/today")
        assert (forms_in(page, "/runs/bulk"), "Cannot be retried" in page) == ([], True)


async def test_the_question_before_a_bulk_retry_counts_only_what_will_be_retried():
    async with world() as made:
        await states.skipped_undo_in_child(made.client)
        await states.rolled_back_in_child(made.client)
        browser, page = await opened(made, "operator", "/today")
        text = text_of((await press(browser, page, "/runs/bulk")).text)
        assert ("Retry 1 run?" in text, "has skipped the undo" in text) == (True, True)


@pytest.mark.parametrize("state", [states.rolled_back_in_child, states.paused, states.approved_before_saga])
@pytest.mark.usefixtures("only_when_told")
async def test_viewing_gives_the_writer_nothing_to_do(state, monkeypatch):
    async with world() as made:
        run = await state(made.client)
        browser = await made.browser("operator")
        writer, operations = type(made.client._engine.writer), []
        real = writer.put

        def noted(self, operation, **options):
            operations.append(operation)
            real(self, operation, **options)

        monkeypatch.setattr(writer, "put", noted)
        paths = ["/runs", "/today", *(f"/runs/{run_id}?step=1" for run_id in await family_of(made.client, run))]
        assert ({(await browser.get(path)).status_code for path in paths}, operations) == ({200}, [])


@pytest.fixture
def queries(monkeypatch, only_when_told):
    """The names of the queries that pages have made."""
    names = []
    real = SqliteReader.rows_for_display

    def counted(reader, query, *arguments):
        names.append(query)
        return real(reader, query, *arguments)

    monkeypatch.setattr(SqliteReader, "rows_for_display", counted)
    return names


@pytest.mark.parametrize("ending", [fail, order(fail)], ids=["failure", "rollback"])
async def test_the_offer_takes_no_more_queries_for_more_children(ending, queries):
    async def queries_with(children):
        async def code(ctx):
            await ctx.map(states.plain, [False] * children)
            await ending(ctx)

        run = await start(made.client, code)
        queries.clear()
        assert forms_in((await browser.get(f"/runs/{run.id}?tab=logs")).text, f"/runs/{run.id}/retry")
        return len(queries)

    async with world() as made:
        browser = await made.browser("operator")
        assert await queries_with(120) == await queries_with(60)


@pytest.mark.parametrize("budget", [ReadBudget(queries=4, events=100), ReadBudget(queries=100, events=3)])
async def test_a_run_too_large_to_check_leaves_the_answer_to_the_action(budget, monkeypatch):
    monkeypatch.setattr(offers, "FOR_ONE_RUN", budget)
    async with world() as made:
        run = await states.skipped_undo_in_child(made.client)
        browser, page = await opened(made, "operator", f"/runs/{run.id}")
        answer = await press(browser, page, f"/runs/{run.id}/retry")
        assert (answer.status_code, "has skipped the undo" in answer.text) == (409, True)


# -------------------------------------------------------------------- sentences

AGAIN = "all steps of the saga run again, with new idempotency keys."


async def caught_rollback(client):
    async def code(ctx):
        try:
            await order(fail)(ctx)
        except StepFailedError:
            await ctx.step(note, "apologize")
        await fail(ctx)

    return await start(client, code)


@pytest.mark.parametrize(
    ("state", "before", "after"),
    [
        (
            states.rolled_back,
            f"A saga was rolled back. In a retry, {AGAIN}",
            f"A saga was rolled back, so {AGAIN}",
        ),
        (
            states.rolled_back_after_other_work,
            f"A saga was rolled back. In a retry, {AGAIN} The other completed steps do not run again.",
            f"A saga was rolled back, so {AGAIN} It keeps the other completed steps of the old run.",
        ),
        (
            states.rolled_back_in_child,
            f"A saga was rolled back in a child run. In a retry, {AGAIN}",
            f"A saga was rolled back in a child run, so {AGAIN}",
        ),
        (states.failed, "1 step is done and will not run again.", "It keeps the completed steps of the old run."),
        (caught_rollback, "1 step is done and will not run again.", "It keeps the completed steps of the old run."),
    ],
)
async def test_the_pages_around_a_retry_say_what_it_repeats(state, before, after):
    async with world() as made:
        run = await state(made.client)
        browser, page = await opened(made, "operator", f"/runs/{run.id}")
        assert re.search(rf"{re.escape(before)}\s*</p>", page)
        answer = await press(browser, page, f"/runs/{run.id}/retry")
        await made.client.clock.settle()
        assert f"This is the new run. {after}<" in (await browser.get(answer.headers["location"])).text


@step(retry=Retry(attempts=3, delay_ms=1))
async def worsening() -> None:
    raise ConnectionError("bank " + ("slow" if current_step().attempt <= 2 else "down"))


@workflow(name="truths.worsening")
async def worsens(ctx: Context) -> None:
    await ctx.step(worsening)


async def test_each_error_of_a_steps_tries_is_shown_once():
    async with world() as made:
        run = await worsens.start()
        await made.client.clock.advance(60)
        _, page = await opened(made, "viewer", f"/runs/{run.id}")
        shown = text_of(re.sub(r"(?s)<details.*?</details>", "", page))
        assert (shown.count("bank slow"), shown.count("bank down")) == (1, 1)


async def test_the_rows_of_a_map_name_their_items_instead_of_positions():
    async with world() as made:
        run = await start(made.client, lambda ctx: ctx.map(note, range(6)))
        text = await text_at(made, f"/runs/{run.id}?group=1.1.1")
        assert ("note item [5]" in text, "1.6.1" in text) == (True, False)


async def test_the_form_of_a_fork_names_the_selected_step():
    async with world() as made:
        run = await states.completed(made.client)
        _, page = await opened(made, "operator", f"/runs/{run.id}?step=1")
        assert dict(form_in(page, f"/runs/{run.id}/fork"))["after_step"] == "note"
