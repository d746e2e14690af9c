"""What the handlers of the `logging` module receive from runs."""

import asyncio
import logging
import traceback
from collections import Counter
from dataclasses import dataclass
from typing import Any

import pytest

from osprotocol import Context, Retry, RunOptions, step, testing, workflow
from osprotocol.errors import StepFailedError

log = logging.getLogger("shop")
PASSWORD = "".join(("hunter", "2"))


@step
async def on_loop() -> None:
    log.warning("on loop")


@step
def in_thread() -> None:
    log.warning("in thread")
    log.warning("own", extra={"step": 3})


def said(caplog: pytest.LogCaptureFixture, name: str = "shop") -> list[Any]:
    return [record for record in caplog.records if record.name == name]


async def test_records_name_their_run_workflow_and_step(caplog: pytest.LogCaptureFixture) -> None:
    """A value in `extra` wins, and a record outside of runs stays as it is."""

    @workflow(name="logs.named", options=RunOptions(on_complete=lambda _: log.warning("callback")))
    async def named(ctx: Context) -> None:
        log.warning("body")
        await ctx.step(on_loop)
        await ctx.step(in_thread)

    original = logging.Logger.filter
    async with testing.connect():
        execution = await named.start()
        await execution.result
        log.warning("outside")
    *inside, outside = said(caplog)
    steps = {"body": None, "on loop": "on_loop", "in thread": "in_thread", "own": 3, "callback": None}
    assert {one.msg: one.step for one in inside} == steps
    assert {(one.run_id, one.workflow) for one in inside} == {(execution.id, "logs.named")}
    assert not hasattr(outside, "run_id")
    assert logging.Logger.filter is original


@pytest.mark.parametrize("logs_again", [False, True])
async def test_a_program_may_replace_the_root_handlers(monkeypatch: pytest.MonkeyPatch, logs_again: bool) -> None:
    """As `basicConfig(force=True)` and `dictConfig` do. Runs keep their logs, and the client closes."""

    @workflow(name="logs.configured")
    async def configured(ctx: Context) -> None:
        await ctx.step(on_loop)

    original, own = logging.Logger.filter, logging.NullHandler()
    monkeypatch.setattr(logging.root, "handlers", [])
    async with testing.connect():
        logging.basicConfig(force=True, handlers=[own])
        if logs_again:
            execution = await configured.start()
            await execution.result
            assert list(execution.logs) == ["on loop"]
    assert (logging.Logger.filter, logging.root.handlers) == (original, [own])


async def chatty(ctx: Context) -> None:
    async def quick() -> None:
        await ctx.step(on_loop)
        log.warning("quick")

    async def slow() -> None:
        log.warning("slow")
        await ctx.sleep(60)
        await ctx.sleep(60)

    log.warning("first")
    try:
        await ctx.gather(quick(), slow())
        log.warning("between")
        await ctx.sleep(60)
    finally:
        log.warning("finally")


@pytest.mark.parametrize("is_hosted", [False, True])
async def test_workflow_code_logs_as_often_as_plain_python(caplog: pytest.LogCaptureFixture, is_hosted: bool) -> None:
    """To the handlers of the program and to the run's log."""

    @workflow(name="logs.chatty")
    async def flow(ctx: Context) -> None:
        await (ctx.host(chatty(ctx)) if is_hosted else chatty(ctx))

    async with testing.connect(always_park=True):
        execution = await flow.start()
        await execution.result
        stored = list(execution.logs)
    expected = Counter(["first", "on loop", "quick", "slow", "between", "finally"])
    assert Counter(one.msg for one in said(caplog)) == Counter(stored) == expected


async def test_code_after_a_step_that_ended_in_a_pause_logs_once(caplog: pytest.LogCaptureFixture) -> None:
    """The outcome was recorded before the park, but the code sees it only in the replay."""
    began, door = asyncio.Event(), asyncio.Event()

    @step
    async def held() -> None:
        began.set()
        await door.wait()

    @workflow(name="logs.paused")
    async def paused(ctx: Context) -> None:
        log.warning("before")
        await ctx.step(held)
        log.warning("after")

    async with testing.connect(always_park=True) as client:
        execution = await paused.start()
        await began.wait()
        await execution.pause()
        door.set()
        await client.clock.settle()
        await execution.resume()
        await execution.result
    assert [one.msg for one in said(caplog)] == ["before", "after"]


@step(retry=Retry(attempts=0))
async def charge(number: int) -> None:
    raise KeyError("currency") if number == 9 else ConnectionError("down")


@step
async def refund(number: int) -> None:
    raise ConnectionError("down")


async def test_each_distinct_error_is_logged_once_with_its_stack(caplog: pytest.LogCaptureFixture) -> None:
    @workflow(name="logs.renew")
    async def renew(ctx: Context, number: int) -> None:
        await ctx.step(refund if number == 8 else charge, number)

    async with testing.connect() as client:
        await client.start_many(renew, range(10))
        await client.clock.settle()
    records = said(caplog, "osprotocol")
    stacks = [
        (one.step, one.exc_info[0], traceback.extract_tb(one.exc_info[2])[-1].name) for one in records if one.exc_info
    ]
    expected = [("charge", ConnectionError, "charge"), ("charge", KeyError, "charge")]
    assert Counter(stacks) == Counter([*expected, ("refund", ConnectionError, "refund")])
    assert sum(getattr(one, "repeats", 1) for one in records) == 10
    assert {one.msg for one in records if one.exc_info} == {"run %s of workflow %r failed: %s; see: %s logs %s"}


async def test_an_exception_that_cannot_be_copied_is_still_logged(caplog: pytest.LogCaptureFixture) -> None:
    class OddError(Exception):
        args: Any = 5

    @step
    async def odd() -> None:
        raise OddError("odd")

    @workflow(name="logs.odd")
    async def flow(ctx: Context) -> None:
        await ctx.step(odd)

    async with testing.connect():
        await (await flow.start()).wait()
    assert said(caplog, "osprotocol")[0].exc_text.endswith("OddError: odd")


@dataclass(frozen=True)
class RefusedError(Exception):
    url: str

    def __str__(self) -> str:
        return f"refused by {self.url}"


@step
def leak(password: str) -> None:
    try:
        raise OSError(2, "cannot open postgresql://app:in-the-source@db/shop")
    except OSError as error:
        error.add_note(f"password={password}")
        raise ExceptionGroup(f"token={password}", [RefusedError(f"https://app:{password}@bank")]) from error


@pytest.mark.parametrize("way", ["through", "wrapped", "replayed"])
async def test_a_logged_exception_has_its_causes_and_no_secrets(caplog: pytest.LogCaptureFixture, way: str) -> None:
    @workflow(name="logs.leaking")
    async def leaking(ctx: Context) -> None:
        try:
            await ctx.step(leak, PASSWORD)
        except StepFailedError as error:
            if way == "wrapped":
                raise ValueError(f"secret={PASSWORD}") from error
            if way == "replayed":
                await ctx.sleep(60)
            raise

    async with testing.connect(always_park=True):
        await (await leaking.start()).wait()
    [record] = said(caplog, "osprotocol")
    assert (record.step, record.error_type) == ("leak", "ExceptionGroup")
    text = logging.Formatter().format(record)
    assert all(part in text for part in ("FileNotFoundError", "RefusedError: refused by", ", in leak"))
    with_variables = traceback.TracebackException(*record.exc_info, capture_locals=True).format()
    assert "in-the-source" not in text
    assert PASSWORD not in f"{text} {vars(record)} {list(with_variables)}"
