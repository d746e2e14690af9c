"""Context variables: runs and callbacks begin with those of the client's opening, and steps keep theirs."""

import asyncio
from contextvars import ContextVar

import pytest

from osprotocol import Context, Retry, RunOptions, current_step, step, testing, workflow
from osprotocol._client.current import connected

tenant: ContextVar[str] = ContextVar("tenant", default="nobody")


@step
async def read() -> str:
    return tenant.get()


@step
def read_in_thread() -> str:
    return tenant.get()


async def hosted() -> str:
    return tenant.get()


@workflow(name="variables.child")
async def child(ctx: Context) -> str:
    return tenant.get()


async def test_a_run_sees_the_variables_of_the_opening_whoever_starts_and_wakes_it() -> None:
    @workflow(name="variables.woken")
    async def flow(ctx: Context) -> list[str]:
        seen = [tenant.get(), await ctx.step(read)]
        await ctx.wait_for_message("go")
        return [*seen, await ctx.step(read_in_thread), await ctx.host(hosted()), await ctx.run(child)]

    async def request(name: str) -> list[str]:
        tenant.set(name)
        execution = await flow.start()
        await client.clock.settle()
        await execution.send("go")
        return await execution.result

    tenant.set("opening")
    async with testing.connect(always_park=True) as client:
        assert await asyncio.gather(*map(request, "ab")) == [["opening"] * 5] * 2


async def test_steps_and_branches_see_what_workflow_code_sets_and_child_runs_do_not() -> None:
    @workflow(name="variables.setting")
    async def flow(ctx: Context) -> list[str]:
        tenant.set("mine")
        return list(await ctx.gather(ctx.step(read), ctx.step(read_in_thread), ctx.run(child)))

    async with testing.connect():
        assert await (await flow.start()).result == ["mine", "mine", "nobody"]


@pytest.mark.parametrize("always_park", [False, True])
async def test_what_an_async_step_sets_stays_in_the_step(always_park: bool) -> None:
    @step
    async def change() -> str:
        tenant.set("step")
        await asyncio.sleep(0)
        return tenant.get()

    @workflow(name=f"variables.changed-{always_park}")
    async def flow(ctx: Context) -> list[str]:
        inside = await ctx.step(change)
        await ctx.sleep(1)
        return [inside, tenant.get(), await ctx.step(read)]

    async with testing.connect(always_park=always_park):
        assert await (await flow.start()).result == ["step", "nobody", "nobody"]


async def test_each_callback_has_its_own_copy_of_the_variables_of_the_opening() -> None:
    seen: list[str] = []

    def note(*_: object) -> bool:
        seen.append(tenant.get())
        tenant.set("callback")
        return True

    async def note_later(*_: object) -> None:
        await asyncio.sleep(0)
        note()

    @step(retry=Retry(attempts=1, should_retry=note, on_retry=note))
    async def shaky() -> None:
        if current_step().attempt == 1:
            raise ValueError("not yet")

    @workflow(name="variables.called-back")
    async def flow(ctx: Context) -> str:
        tenant.set("workflow")
        await ctx.step(shaky)
        return tenant.get()

    tenant.set("opening")
    async with testing.connect():
        tenant.set("caller")
        execution = await flow.with_options(RunOptions(on_status_change=note_later, on_complete=note)).start()
        assert (await execution.result, set(seen)) == ("workflow", {"opening"})


async def test_a_step_uses_the_client_that_executes_it() -> None:
    @step
    async def is_ours() -> bool:
        return connected().client is client

    @workflow(name="variables.client")
    async def flow(ctx: Context) -> bool:
        return await ctx.step(is_ours)

    async with testing.connect(), testing.connect() as client, testing.connect():
        assert await (await client.start(flow)).result
