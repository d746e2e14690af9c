"""`@lifespan`: a worker enters it before its first run, and leaves it after its last step."""

import asyncio
from contextlib import asynccontextmanager, contextmanager

import anyio
import pytest

from osprotocol import connect, lifespan, testing, workflow
from osprotocol._definition import lifespans
from osprotocol.errors import WorkflowDefinitionError


@pytest.fixture(autouse=True)
def _no_other_lifespans(monkeypatch):
    monkeypatch.setattr(lifespans, "factory_by_name", {})
    monkeypatch.setattr(lifespans, "started_workers", set())


@pytest.fixture
def log():
    return []


def noting(log, name="outer"):
    async def resources():
        log.append(f"enter {name}")
        yield
        log.append(f"leave {name}")

    resources.__qualname__ = name
    return lifespan(resources)


async def test_a_waiting_run_is_taken_only_after_it_is_entered(log, tmp_path):
    @workflow(name="lifespan.waiting")
    async def flow(ctx):
        log.append("run")

    @lifespan
    async def slow():
        await asyncio.to_thread(lambda: None)
        log.append("entered")
        yield

    async with connect(tmp_path / "runs.db", worker=False):
        run_id = (await flow.start()).id
    async with connect(tmp_path / "runs.db") as client:
        await (await client.get(run_id)).result
    assert log == ["entered", "run"]


async def test_it_is_left_after_the_step_that_finishes_in_the_grace_time(log, tmp_path):
    noting(log)
    has_begun, may_end = asyncio.Event(), asyncio.Event()

    async def last():
        has_begun.set()
        await may_end.wait()
        log.append("step")

    @workflow(name="lifespan.last")
    async def flow(ctx):
        await ctx.step(last)

    client = await connect(tmp_path / "runs.db", grace=300).open()
    await flow.start()
    await has_begun.wait()
    closing = asyncio.create_task(client.close())
    asyncio.get_running_loop().call_soon(may_end.set)
    await closing
    assert log == ["enter outer", "step", "leave outer"]


async def test_several_are_left_in_reverse(log):
    noting(log), noting(log, "inner")
    async with testing.connect():
        pass
    assert log == ["enter outer", "enter inner", "leave inner", "leave outer"]


async def test_one_that_is_defined_again_replaces_the_first(log):
    noting(log), noting(log)
    async with testing.connect():
        assert log == ["enter outer"]


async def test_a_client_without_a_worker_does_not_enter_it(log):
    noting(log)
    async with testing.connect(worker=False):
        assert log == []


async def test_one_that_fails_keeps_the_worker_from_starting_and_leaves_the_others(log, tmp_path, caplog):
    noting(log)

    @lifespan
    async def broken():
        raise ConnectionError("no cache")
        yield

    with pytest.raises(ConnectionError, match="no cache"):
        await connect(tmp_path / "runs.db").open()
    async with connect(tmp_path / "runs.db", worker=False) as client:
        assert (log, list(await client.workers())) == (["enter outer", "leave outer"], [])
    assert "broken failed, so the worker does not start" in caplog.text


async def test_an_error_while_it_is_left_is_logged(caplog):
    @lifespan
    async def broken():
        yield
        raise ConnectionError("cannot close")

    async with testing.connect():
        pass
    assert "cannot close" in caplog.text


async def test_a_task_group_may_span_it_although_another_task_closes_the_client(log, caplog):
    @lifespan
    async def background():
        async with anyio.create_task_group() as group:
            group.start_soon(anyio.sleep_forever)
            yield
            group.cancel_scope.cancel()
        log.append("left")

    client = await testing.connect().open()
    await asyncio.create_task(client.close())
    assert (log, caplog.text) == (["left"], "")


async def test_sync_generators_and_context_managers_are_accepted(log):
    def plain():
        log.append("sync")
        yield

    async def decorated():
        log.append("async manager")
        yield

    def managed():
        log.append("manager")
        yield

    lifespan(plain), lifespan(asynccontextmanager(decorated)), lifespan(contextmanager(managed))
    async with testing.connect():
        assert log == ["sync", "async manager", "manager"]


async def test_one_that_comes_too_late_for_a_worker_warns(log, caplog):
    async with testing.connect():
        noting(log)
    assert "define it before connecting" in caplog.text


async def without_yield(): ...


async def of_fastapi(app):
    yield


@pytest.mark.parametrize(("function", "words"), [(without_yield, "yields once"), (of_fastapi, "remove 'app'")])
def test_what_cannot_be_one_is_an_error_at_the_definition(function, words):
    with pytest.raises(WorkflowDefinitionError, match=words):
        lifespan(function)
