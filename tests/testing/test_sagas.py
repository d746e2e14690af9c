"""`testing.verify` and the fixture treat undos like steps."""

import inspect
from contextlib import suppress
from datetime import timedelta

import pytest

from osprotocol import Context, Retry, Timeout, current_step, step, testing, workflow
from osprotocol.errors import RunCancelledError, RunError, StepFailedError

pytestmark = pytest.mark.slow


@step
async def charge(number: int) -> None: ...


@step
async def refund(number: int) -> None: ...


@step
async def fail(number: int) -> None:
    raise ConnectionError("no answer")


@workflow(name="verified.saga")
async def order(ctx: Context, is_once: bool = False) -> str:
    with suppress(StepFailedError):
        async with ctx.saga() as saga:
            saga.undo(refund.with_options(at_most_once=is_once), 7)
            await ctx.step(charge, 7)
            await ctx.step(fail, 7)
    return "refunded"


@workflow(name="verified.saga.waiting")
async def waiting(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(refund, 7)
        await ctx.step(charge, 7)
        await ctx.sleep(100)


@workflow(name="verified.saga.branches", retry=1)
async def branches(ctx: Context) -> None:
    async def book(number: int) -> None:
        async with ctx.saga() as inner:
            inner.undo(refund, number)
            await ctx.step(charge, number)
            await ctx.sleep(number)

    async with ctx.saga():
        await ctx.first(book(1), book(2))
        await ctx.step(fail, 7)


def bank(*, honors_keys):
    """Return a verifier whose probe sees the refunds."""
    keys = []

    def pay_back(number):
        key = current_step().idempotency_key
        if not (honors_keys and key in keys):
            keys.append(key)

    return testing.Verifier(stand_ins={refund: pay_back}, reset=keys.clear, probe=lambda: len(keys))


async def test_an_undo_that_uses_its_key_passes():
    assert await bank(honors_keys=True).verify(order) == "refunded"


async def test_an_at_most_once_undo_passes_without_a_key():
    assert await bank(honors_keys=False).verify(order, is_once=True) == "refunded"


async def test_an_undo_that_pays_twice_is_found_at_the_line_that_registers_it():
    lines, first = inspect.getsourcelines(order.function)
    line = first + next(number for number, text in enumerate(lines) if "saga.undo" in text)
    with pytest.raises(AssertionError, match=f":{line}: step refund is not safe to repeat"):
        await bank(honors_keys=False).verify(order)


async def test_nested_blocks_in_a_race_and_their_retry_pass():
    with pytest.raises(RunError, match="no answer"):
        await bank(honors_keys=True).verify(branches)


@pytest.mark.parametrize("action", ["fail", "cancel"])
async def test_a_rollback_after_a_timeout_passes(action):
    timed = waiting.with_options(timeout=Timeout(ms=1_000, on_timeout=action))
    with pytest.raises(RunError) as caught:
        await bank(honors_keys=True).verify(timed)
    assert isinstance(caught.value, RunCancelledError) == (action == "cancel")


async def test_an_undo_that_fails_for_good_is_reported():
    with pytest.raises(AssertionError, match=r"the run needs attention: .*refund"):
        await testing.Verifier(stand_ins={refund: lambda number: 1 / 0}).verify(order)


async def test_a_scripted_person_can_skip_a_failed_undo():
    people = testing.People(testing.Person("olaf").respond("skip"))
    assert await testing.Verifier(people=people, stand_ins={refund: lambda number: 1 / 0}).verify(order) == "refunded"


def test_the_retry_delays_of_a_mocked_undo_pass_in_virtual_time(osp, monkeypatch):
    tries = []

    @step(retry=Retry(2, delay_ms=timedelta(hours=2), max_delay_ms=timedelta(hours=2)))
    def flaky(number):
        tries.append(number)
        if len(tries) < 3:
            raise ConnectionError("no answer")

    monkeypatch.setitem(globals(), "refund", flaky)
    run = osp.start(waiting)
    run.cancel()
    assert (run.wait(), tries) == ("cancelled", [7, 7, 7])
