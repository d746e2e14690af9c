"""A blocked event loop fails no step that returned in time, and the plain callbacks that hold it can start tasks."""

import asyncio
import logging
import os
import threading
from contextlib import nullcontext
from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import Cancel, Context, Retry, Timeout, blocking, connect, step, task, testing, workflow
from osprotocol._blocking.background import close_clients
from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.clock import monotonic_s
from osprotocol._runtime.core import driver
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol.errors import BlockingCallError, StepFailedError, StepTimedOutError
from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import empty_databases
from tests.processes.waiting import until


def read_number(path: str) -> int:
    return int(Path(path).read_text())


def jump(client, seconds):
    client.clock.set(client.clock.moment + timedelta(seconds=seconds))


@pytest.mark.parametrize(
    ("process", "text", "seconds", "error"),
    [
        (False, "1", 4, None),
        (False, "one", 4, "ValueError"),
        (False, "1", 6, "StepTimedOutError"),
        pytest.param(True, "1", 4, None, marks=pytest.mark.slow),
    ],
)
async def test_a_timeout_is_judged_by_when_the_function_ended(process, text, seconds, error, tmp_path, monkeypatch):
    returned, note = threading.Event(), RunningStep._note_return
    monkeypatch.setattr(RunningStep, "_note_return", lambda self: (note(self), returned.set()))
    os.mkfifo(pipe := tmp_path / "pipe")

    @workflow
    async def reads(ctx: Context) -> str | None:
        try:
            await ctx.step(step(timeout=5, process=process)(read_number), str(pipe))
        except StepTimedOutError:
            return "StepTimedOutError"
        except StepFailedError as failure:
            return failure.error_type
        return None

    async with testing.connect(autojump=False) as client:
        run = await reads.start()
        with await asyncio.to_thread(pipe.open, "w") as writer:
            await client.clock.settle()
            jump(client, seconds)
            writer.write(text)
        assert returned.wait(PATIENCE_S)
        jump(client, 10)
        assert await run.result == error


@pytest.mark.parametrize(("blocks", "own_s", "status"), [(1, 0, "completed"), (2, 0, "failed"), (1, 600, "failed")])
async def test_an_async_step_gets_its_time_again_once_if_others_block_the_loop(blocks, own_s, status, monkeypatch):
    answered, spent = asyncio.Event(), []
    monkeypatch.setattr(driver, "monotonic_s", lambda: monotonic_s() + sum(spent))

    @task(timeout=500)
    async def fetch() -> None:
        spent.append(own_s)
        await answered.wait()

    async with testing.connect(autojump=False) as client:
        run = await fetch.start()
        await until(lambda: spent)
        for _ in range(blocks):
            jump(client, 600)
            await client.clock.settle()
        answered.set()
        assert await run.wait() == status


@pytest.fixture(params=[pytest.param("sqlite", marks=pytest.mark.slow), pytest.param("", marks=pytest.mark.postgres)])
def url(request, tmp_path):
    shared = None if request.param else empty_databases(request.getfixturevalue("server").url)
    with nullcontext(str(tmp_path / "runs.db")) if shared is None else shared() as found:
        yield found
        close_clients()


async def check_every_callback_starts_a_task():
    threads, done, handles = set(), set(), []

    @task(on_status_change=lambda _: threads.add(threading.get_ident()), on_complete=done.add)
    def alert(name: str) -> str:
        return name

    def starting(*names):
        return {name: lambda *_, name=name: handles.append(alert.delay(name)) or True for name in names}

    @workflow(
        retry=Retry(attempts=1, delay_ms=1, **starting("should_retry", "on_retry")),
        cancel=Cancel(**starting("before_cancel", "after_cancel")),
        **starting("on_complete", "on_failed", "on_status_change"),
    )
    async def export(ctx: Context, text: str) -> None:
        await ctx.sleep(int(text))

    await export.start("0")
    await export.start("never")
    timeout = Timeout(ms=1, on_timeout="continue", **starting("on_timeout_callback"))
    run = await export.with_options(timeout=timeout).start("999")
    if hasattr(clock := engine_of(run).clock, "advance"):
        await clock.advance(1)
    await until(lambda: len(done) == 6)
    await run.cancel()
    await until(lambda: len(done) == 8)
    assert threads == {threading.get_ident()}


async def test_every_plain_callback_can_start_a_task_and_stays_on_the_loop(url):
    async with connect(url), asyncio.timeout(PATIENCE_S):
        await check_every_callback_starts_a_task()


async def test_every_plain_callback_can_start_a_task_with_a_test_client():
    async with testing.connect(autojump=False), asyncio.timeout(PATIENCE_S):
        await check_every_callback_starts_a_task()


@task
def breaks() -> None:
    raise OSError


def test_a_plain_callback_can_start_a_task_with_the_blocking_test_client():
    with testing.blocking() as client:
        breaks.with_options(on_failed=lambda _: breaks.delay()).delay()
        assert [run.status for run in client.runs()] == ["failed"] * 2


async def test_a_plain_callback_can_read_but_not_wait(url):
    seen = []

    def look(error):
        run = blocking().get(error.run_id)
        with pytest.raises(BlockingCallError, match="plain callback"):
            run.result()
        seen.append(run.status)

    async with connect(url):
        await (await breaks.with_options(on_failed=look).start()).wait()
    assert seen == ["failed"]


async def test_the_warning_names_the_callback_that_blocks_the_loop(monkeypatch, tmp_path):
    monkeypatch.setattr("osprotocol._engine.worker.watchdog.limits.BLOCKED_LOOP_MS", 10)
    warned = threading.Event()
    listener = logging.Handler()
    listener.emit = lambda record: "mail_admins) has blocked" in record.getMessage() and warned.set()
    monkeypatch.setattr(logging.getLogger("osprotocol"), "handlers", [listener])

    def mail_admins(error):
        warned.wait(PATIENCE_S)

    async with connect(tmp_path / "runs.db"):
        await (await breaks.with_options(on_failed=mail_admins).start()).wait()
    assert warned.is_set()
