"""Which process executes a workflow with a queue, and what is said while none does."""

from unittest import mock

import pytest

from osprotocol import Context, Retry, connect, task, testing, workflow
from osprotocol.errors import InvalidOptionError
from osprotocol.workflow import known_workflows
from tests.server.console.visits import opened, text_of
from tests.server.security.world import world


@pytest.fixture(autouse=True)
def _own_workflows():
    with mock.patch.dict(known_workflows(), clear=True):
        yield


def cut() -> None: ...


@pytest.mark.slow
async def test_no_path_lets_a_worker_claim_a_run_of_another_queue():
    """Neither a start, a timer, an answer, an automatic retry nor a retry by hand."""
    failures = [ValueError(), ValueError()]

    def flaky() -> None:
        if failures:
            raise failures.pop()

    @workflow(queue="video", retry=Retry(attempts=1, delay_ms=1_000))
    async def render(ctx: Context) -> None:
        await ctx.sleep(60)
        await ctx.wait_for_approval("go?")
        await ctx.step(flaky)

    async with testing.connect(queues="default", autojump=False) as web:

        async def let_a_video_worker_continue(execution):
            await web.clock.settle()
            assert "queue 'video'" in (await execution.refresh()).snapshot.stuck
            async with testing.connect(beside=web, queues=["video"], always_park=True):
                await web.clock.settle()

        execution = await web.start(render)
        await let_a_video_worker_continue(execution)
        await web.clock.advance(60)
        await let_a_video_worker_continue(execution)
        await execution.approve(by="ann")
        await let_a_video_worker_continue(execution)
        await web.clock.advance(60)
        await let_a_video_worker_continue(execution)
        again = await execution.retry()
        await let_a_video_worker_continue(again)
        assert (await again.refresh()).status == "completed"


async def test_a_worker_of_a_named_queue_leaves_the_default_queue_alone():
    mail = task(cut)

    @workflow(queue="video")
    async def render(ctx: Context) -> None:
        await ctx.gather(ctx.start(mail), ctx.run(mail))

    async with testing.connect(queues="video", autojump=False) as client:
        await client.start(render)
        await client.clock.settle()
        assert ["queue 'default'" in run.stuck for run in await client.runs(workflow=mail)] == [True, True]


async def test_a_selection_takes_no_child_of_another_queue():
    child = task(queue="video")(cut)

    @workflow
    async def parent(ctx: Context) -> None:
        await ctx.run(child)

    client = testing.connect(queues="default", autojump=False)
    client._settings["selected"] = frozenset({"parent"})
    async with client:
        await client.start(parent)
        await client.clock.settle()
        assert [run.status for run in await client.runs(workflow=child)] == ["pending"]


async def test_the_callbacks_of_a_workflow_are_called_only_in_its_queue():
    statuses = []
    render = task(queue="video", on_status_change=statuses.append)(cut)
    async with testing.connect(queues="default", autojump=False) as client:
        await (await client.start(render)).cancel()
        await client.clock.settle()
    assert statuses == []


async def test_a_function_that_only_the_other_worker_could_call_is_rejected():
    render = task(queue="video")(cut).with_options(retry=Retry(attempts=1, should_retry=bool))
    async with testing.connect(queues="default") as client:
        with pytest.raises(InvalidOptionError, match="queue 'video'"):
            await client.start(render)


async def test_a_run_names_its_queue_where_no_process_has_its_workflow():
    async with testing.connect(worker=False) as client:
        execution = await client.start(task(queue="video")(cut))
        known_workflows().clear()
        assert "--queue video" in (await execution.refresh()).snapshot.stuck


async def test_a_worker_that_is_not_the_oldest_reports_the_queue_that_it_has_started_a_run_in(caplog):
    render = task(queue="video")(cut)
    async with testing.connect(queues="default") as oldest, testing.connect(beside=oldest, queues="default") as script:
        oldest._engine._membership.stop_checks()
        await script.start(render)
        script._engine.reporter._checked_at = 0
        await script._engine.reporter.check(is_oldest=False)
    assert sum("no running worker serves queue 'video'" in line for line in caplog.messages) == 1


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"queues": "default,a b"}, "queues.*'a b'"),
        ({"queues": []}, "one or more names"),
        ({"queues": "video", "worker": False}, "only for a worker"),
    ],
)
async def test_wrong_queues_are_an_error_before_a_database_is_made(tmp_path, settings, text):
    task(queue="video")(cut)
    with pytest.raises(InvalidOptionError, match=text):
        await connect(tmp_path / "runs.db", **settings).open()
    assert not (tmp_path / "runs.db").exists()


@pytest.mark.slow
async def test_the_console_names_the_queue_and_links_the_started_run():
    render = task(queue="video")(cut)

    @workflow
    async def upload(ctx: Context) -> str:
        return await ctx.start(render)

    async with world(queues="default") as made:
        execution = await made.client.start(upload)
        started = await execution.result
        browser, page = await opened(made, "viewer", "/")
        assert "No running worker serves queue video, so 1 run cannot continue." in text_of(page)
        page = (await browser.get(f"/runs/{execution.id}?step=1")).text
        assert ("start cut" in page, "Started run" in page, f'href="/runs/{started}"' in page) == (True, True, True)


@pytest.mark.slow
async def test_a_limited_user_learns_nothing_of_a_started_run_of_another_workflow():
    hidden = task(name="zebra", queue="zebra")(cut)

    @workflow
    async def upload(ctx: Context) -> None:
        await ctx.start(hidden)

    async with world() as made:
        await made.add_person("ann", "viewer")
        await made.services.users.change("ann", workflows=["upload"], by="tests")
        execution = await made.client.start(upload)
        await execution.result
        [started] = await made.client.runs(workflow=hidden)
        run = f"/api/v1/runs/{execution.id}"
        for path in (f"{run}/steps", f"{run}/events", "/api/v1/workers"):
            answer = await made.http("ann").get(path)
            assert (answer.status_code, "zebra" in answer.text, started.id in answer.text) == (200, False, False)


async def test_an_undeclared_queue_is_accepted_with_a_warning(caplog):
    task(queue="video")(cut)
    async with testing.connect(queues="vidoe") as client:
        assert [one.queues for one in await client.workers()] == [("vidoe",)]
    assert sum("did you mean 'video'?" in line for line in caplog.messages) == 1


async def test_a_chosen_queue_without_a_worker_is_reported(caplog):
    render = task(cut)
    async with testing.connect(queues="default") as client:
        await client.start(render.with_options(queue="big"))
        client._engine.reporter._checked_at = 0
        await client._engine.reporter.check()
    assert sum("serves queue 'big' for workflow 'cut'" in line for line in caplog.messages) == 1


async def test_a_selection_takes_its_workflow_and_children_from_a_chosen_queue():
    child = task(cut).with_options(queue="big")

    @workflow
    async def parent(ctx: Context) -> None:
        await ctx.gather(ctx.run(child), ctx.run(child))

    async with testing.connect(worker=False, autojump=False) as web:
        stranger, execution = await web.start(child), await web.start(parent.with_options(queue="big"))
        client = testing.connect(beside=web, queues="big", concurrency=1)
        client._settings["selected"] = frozenset({"parent"})
        async with client:
            await execution.result
            assert (await stranger.refresh()).snapshot.stuck


@pytest.mark.slow
async def test_the_console_names_a_chosen_queue_without_a_worker():
    render = task(cut)
    async with world(queues="default") as made:
        await made.client.start(render.with_options(queue="big"))
        _, page = await opened(made, "viewer", "/")
        assert "No running worker serves queue big, so 1 run cannot continue." in text_of(page)
