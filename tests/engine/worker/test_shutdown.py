"""A worker that stops lets a run end if it needs no further step."""

import asyncio

import pytest

from osprotocol import Context, connect, task, workflow
from tests.patience import PATIENCE_S


class Steps:
    """Steps that return only once their worker has begun to stop."""

    def __init__(self):
        self.calls, self.began, self.is_stopping = [], asyncio.Event(), asyncio.Event()


steps = Steps()


@task
async def export_in_shutdown(name: str = "orders") -> str:
    steps.calls.append(name)
    steps.began.set()
    await steps.is_stopping.wait()
    return name


async def export(name: str) -> str:
    return await export_in_shutdown(name)


@workflow
async def one_export(ctx: Context) -> str:
    return (await ctx.step(export, "orders")).upper()


@workflow
async def parallel_exports(ctx: Context) -> list[str]:
    return list(await ctx.gather(ctx.step(export, "orders"), ctx.step(export, "users")))


@workflow
async def serial_exports(ctx: Context) -> list[str]:
    return [await ctx.step(export, "orders"), await ctx.step(export, "users")]


async def stop_during(target, path):
    steps.__init__()
    async with connect(path, durability="off", grace=PATIENCE_S) as client:
        execution = await target.start()
        await steps.began.wait()
        client._engine.shutdown.begin()
        steps.is_stopping.set()
    return execution.id


@pytest.mark.parametrize("target", [export_in_shutdown, one_export, parallel_exports], ids=lambda target: target.name)
async def test_a_run_whose_last_step_returns_in_the_grace_period_is_completed(target, tmp_path):
    run_id = await stop_during(target, tmp_path / "runs.db")
    async with connect(tmp_path / "runs.db", worker=False) as client:
        assert (await client.get(run_id)).status == "completed"


async def test_a_further_step_is_left_to_the_next_worker(tmp_path):
    run_id = await stop_during(serial_exports, tmp_path / "runs.db")
    assert steps.calls == ["orders"]
    async with connect(tmp_path / "runs.db", durability="off") as client:
        assert await (await client.get(run_id)).result == steps.calls == ["orders", "users"]
