"""Where a workflow starts when nobody says where."""

import asyncio
from pathlib import Path

import pytest

from osprotocol import Context, connect, current_context, current_step, workflow
from osprotocol.errors import NoClientError


@workflow(name="current_client.number")
async def number(ctx: Context, value: int) -> int:
    return value


async def test_two_tasks_start_runs_through_their_own_clients(tmp_path: Path) -> None:
    both = asyncio.Barrier(2)

    async def tenant(name: str, value: int) -> list[str]:
        async with connect(str(tmp_path / name)) as client:
            await both.wait()
            execution = await number.start(value)
            await execution.result
            await both.wait()
            return [run.id for run in (await client.runs()).items if run.id == execution.id]

    assert [len(runs) for runs in await asyncio.gather(tenant("one.db", 1), tenant("two.db", 2))] == [1, 1]


def test_two_threads_start_runs_through_their_own_clients(tmp_path: Path) -> None:
    async def tenant(name: str, value: int) -> int:
        async with connect(str(tmp_path / name)):
            return await (await number.start(value)).result

    async def both() -> list[int]:
        threads = (asyncio.to_thread(asyncio.run, tenant(f"{value}.db", value)) for value in (1, 2))
        return list(await asyncio.gather(*threads))

    assert asyncio.run(both()) == [1, 2]


async def test_a_closed_client_gives_way_to_the_one_around_it(tmp_path: Path) -> None:
    async with connect(str(tmp_path / "outer.db")) as outer:
        async with connect(str(tmp_path / "inner.db")):
            pass
        execution = await number.start(3)
        assert (await outer.get(execution.id)).id == execution.id
    with pytest.raises(NoClientError):
        await number.start(4)


@pytest.mark.parametrize(("call", "advice"), [(current_context, "in a workflow"), (current_step, "in a task")])
def test_a_call_outside_a_run_says_where_it_belongs(call, advice: str) -> None:
    with pytest.raises(NoClientError, match=f"; call it {advice}"):
        call()


async def test_a_step_that_wants_the_context_is_pointed_to_current_step(tmp_path: Path) -> None:
    def misplaced() -> None:
        current_context()

    @workflow(name="current_client.misplaced")
    async def flow(ctx: Context) -> None:
        await ctx.step(misplaced)

    async with connect(tmp_path / "runs.db"):
        execution = await flow.start()
        await execution.wait()
        assert "in a step; use current_step()" in execution.snapshot.error.message
