"""Checked, never run: what the context's operations take and give."""

from datetime import datetime, timedelta
from functools import partial
from typing import Annotated, Any, assert_type
from uuid import UUID

from pydantic import Field, TypeAdapter

from osprotocol import Approval, Context, Retry, Saga, Step, Timeout, current_step, workflow
from tests.typing.definitions import Order, Receipt, load, plain, plain_sync, price, publish, sell, tick


async def steps(ctx: Context) -> None:
    assert_type(await ctx.step(load, 3, fresh=True), Order)
    assert_type(await ctx.step(price, Order(1, 2.0)), float)
    assert_type(await ctx.step(plain, "x"), list[str])
    assert_type(await ctx.step(plain, "x", times=2), list[str])
    assert_type(await ctx.step(plain_sync, "x"), int)
    assert_type(await ctx.step(load.with_options(name="other", retry=Retry(attempts=1)), 3), Order)


async def a_step_stays_a_function() -> None:
    assert_type(await load(3), Order)
    assert_type(price(Order(1, 2.0)), float)
    assert_type(await load.with_options(timeout=Timeout(ms=1))(3, fresh=True), Order)
    as_step: Step[[Order], float] = price
    assert_type(as_step.__name__, str)


async def together(ctx: Context) -> None:
    assert_type(await ctx.gather(ctx.step(load, 1), ctx.step(plain_sync, "x")), tuple[Order, int])
    assert_type(
        await ctx.gather(ctx.step(load, 1), ctx.step(plain_sync, "x"), ctx.run(publish, "x")), tuple[Order, int, str]
    )
    assert_type(await ctx.gather(*[ctx.step(load, n) for n in range(3)]), tuple[Order, ...])
    assert_type(
        await ctx.gather(*[ctx.step(load, n) for n in range(3)], return_exceptions=True),
        tuple[Order | BaseException, ...],
    )


async def over_many(ctx: Context) -> None:
    assert_type(await ctx.map(price, [Order(1, 2.0)], max_concurrency=2), list[float])
    assert_type(await ctx.map(partial(sell, ctx), [Order(1, 2.0)]), list[Receipt])
    assert_type(await ctx.run(partial(sell, ctx), Order(1, 2.0)), Any)
    assert_type(await ctx.map(plain_sync, ["x"]), list[int])
    assert_type(await ctx.map(sell, [Order(1, 2.0)]), list[Receipt])
    assert_type(await ctx.map(price, [Order(1, 2.0)], finish=True), list[float])
    assert_type(await ctx.map(sell, [Order(1, 2.0)], finish=True, max_concurrency=2), list[Receipt])


async def children(ctx: Context) -> None:
    assert_type(await ctx.run(publish, "x"), str)
    assert_type(await ctx.run(sell, Order(1, 2.0)), Receipt)
    assert_type(await ctx.run(tick), int)


async def people(ctx: Context) -> None:
    assert_type(await ctx.wait_for_approval("Sure?", payload={"a": 1}), Approval)
    assert_type((await ctx.wait_for_approval("Sure?")).require(), Approval)
    changed = await ctx.wait_for_approval("Sure?", payload=Order(1, 2.0), edit=Order)
    assert_type(changed, Approval[Order])
    assert_type(changed.require().value, Order)
    assert_type((await ctx.wait_for_approval("Sure?", payload=3, edit=TypeAdapter(int))).value, int)
    assert_type(await ctx.wait_for_approval("Sure?", payload=3, edit={"type": "integer"}), Approval)
    decided = await ctx.wait_for_approval("Sure?", approvers=["ann"], required=1, timeout=timedelta(days=2))
    assert_type(decided.approved, bool)
    assert_type(await ctx.wait_for_input("Title?"), str)
    assert_type(await ctx.wait_for_input("How many?", int, timeout=1), int)
    assert_type(await ctx.wait_for_input("Which?", Order), Order)
    adapter: TypeAdapter[int] = TypeAdapter(Annotated[int, Field(gt=0)])
    assert_type(await ctx.wait_for_input("How many?", adapter, timeout=timedelta(hours=1)), int)


async def values(ctx: Context) -> None:
    assert_type(ctx.now(), datetime)
    assert_type(ctx.uuid(), UUID)
    assert_type(ctx.random(), float)
    assert_type(ctx.attempt, int)
    assert_type(current_step().idempotency_key, str)
    assert_type(current_step().checkpoint, Any)
    current_step().save_checkpoint({"after": 7})
    assert_type(await ctx.step(load.with_options(idle_timeout=timedelta(minutes=1)), 3), Order)
    await ctx.sleep(timedelta(days=1))
    await ctx.sleep(0.005)
    ctx.report_progress(1, 3, "one")
    ctx.log("hello", rows=3)


async def a_next_chapter(ctx: Context) -> int:
    await ctx.continue_with(1, topic="x")  # nothing comes after it, so no int is missing


async def refused(ctx: Context) -> None:
    await ctx.step(load, "three")  # type: ignore[call-overload]
    await ctx.step(load)  # type: ignore[call-overload]
    await ctx.step(load, 3, stale=True)  # type: ignore[call-arg]
    await ctx.step(load(3))  # type: ignore[call-overload]
    await load("three")  # type: ignore[arg-type]
    await load.with_options(name="x")("three")  # type: ignore[arg-type]
    load.with_options(colour="red")  # type: ignore[call-arg]
    await ctx.map(price, ["x"])  # type: ignore[arg-type]
    await ctx.map(price, [Order(1, 2.0)], finish=True, return_exceptions=True)  # type: ignore[call-overload]
    await ctx.run(publish, 5)  # type: ignore[arg-type]
    await ctx.wait_for_input("How many?", 5)  # type: ignore[call-overload]
    await ctx.sleep("soon")  # type: ignore[arg-type]
    Retry(backoff="fibonacci")  # type: ignore[arg-type]
    Timeout(ms="5")  # type: ignore[arg-type]
    Timeout()  # type: ignore[call-arg]


@workflow  # type: ignore[arg-type]
def not_async(ctx: Context, topic: str) -> str:
    return topic


async def sagas(ctx: Context) -> Order:
    async with ctx.saga() as saga:
        assert_type(saga, Saga)
        saga.undo(load, 3, fresh=True)
        saga.undo(plain_sync, "x")
        saga.undo(load, "three")  # type: ignore[arg-type]
        saga.undo(load)  # type: ignore[call-arg]
        return await ctx.step(load, 3)  # the block swallows no error, so no return is missing
