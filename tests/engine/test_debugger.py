"""A stop in a debugger is no hang, and a debugger that lets the program run hides none."""

import asyncio
import bdb
import io
import pdb
import sys
import threading
from collections.abc import Callable
from importlib import import_module

import pytest

from osprotocol import Context, step, task, testing, workflow
from osprotocol._foundation import debugger, limits


def at_prompt(think: Callable[[], object]) -> None:
    """Call a function while pdb waits for a command. This sets no trace function, which would replace coverage's."""

    class Prompt(pdb.Pdb):
        def cmdloop(self, intro: object = None) -> None:
            think()

    prompt = Prompt(stdout=io.StringIO(), nosigint=True, readrc=False)
    prompt.reset()
    prompt.interaction(sys._getframe(), None)


def test_only_an_open_prompt_is_a_stop() -> None:
    seen = [debugger.is_stopped()]
    at_prompt(lambda: seen.append(debugger.is_stopped()))
    assert [*seen, debugger.is_stopped()] == [False, True, False]


def test_a_stopwatch_omits_a_stop_that_another_caller_saw(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(debugger, "_seen_at_s", -1.0)
    now = [0.0]
    monkeypatch.setattr(debugger, "monotonic_s", lambda: now[0])
    stopwatch = debugger.Stopwatch()
    at_prompt(debugger.is_stopped)
    now[0] = 100.0
    assert stopwatch.read() == 0
    now[0] = 170.0
    assert stopwatch.read() == 70


def in_thread() -> None:
    at_prompt(lambda: threading.Event().wait(2.5))


async def on_loop() -> None:
    in_thread()


@workflow
async def debugger_stops(ctx: Context, where: str) -> None:
    if where == "workflow":
        in_thread()
    else:
        await ctx.step(globals()[where])
    await ctx.step(str)


@pytest.mark.slow
@pytest.mark.parametrize("where", ["workflow", "on_loop", "in_thread"])
def test_the_fixture_waits_and_nothing_is_blamed(
    where: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(import_module("osprotocol.testing.blocking"), "PATIENCE_S", 2.0)
    monkeypatch.setattr(limits, "BLOCKED_LOOP_MS", 700)
    with testing.blocking() as osp:
        assert osp.start(debugger_stops, where).status == "completed"
    assert "blocked" not in caplog.text


@pytest.mark.parametrize("option", ["timeout", "idle_timeout"])
async def test_the_timeout_of_a_step_starts_over_after_a_stop(option):
    @task(name="debugger.timed", **{option: 10})
    async def timed() -> None:
        at_prompt(debugger.is_stopped)  # as the watchdog does
        await asyncio.Event().wait()

    async with testing.connect(clock=testing.VirtualClock(autojump=False)) as client:
        execution = await timed.start()
        await client.clock.advance(19)
        assert execution.status == "in-progress"
        await client.clock.advance(1)
        assert await execution.wait() == "failed"


@pytest.mark.parametrize("is_in_step", [True, False])
def test_nothing_is_retried_after_quit(osp, is_in_step):
    stops = []

    def quit_at_prompt() -> None:
        stops.append(None)
        raise bdb.BdbQuit

    @workflow(name="debugger.quit", retry=2)
    async def quits(ctx: Context) -> None:
        await ctx.step(step(retry=2)(quit_at_prompt)) if is_in_step else quit_at_prompt()

    assert (osp.start(quits).wait(), len(stops)) == ("failed", 1)
