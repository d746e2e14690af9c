"""Runs on a loop whose tasks begin at once. With ``EAGER_TASKS=1``, every async test has such a loop."""

import asyncio

import anyio
import pytest

from osprotocol import Context, connect, step, testing, workflow
from tests.patience import PATIENCE_S


@step
async def double(number: int) -> int:
    return 2 * number


@workflow(name="eager.ordered")
async def ordered(ctx: Context) -> list[int]:
    seen = []

    async def add(number: int) -> None:
        seen.append(number)
        await ctx.step(double, number)

    async def both() -> None:
        async with asyncio.TaskGroup() as group, anyio.create_task_group() as other:
            group.create_task(add(1))
            other.start_soon(add, 2)
            seen.append(0)

    await ctx.host(both())
    return await ctx.map(double, seen)


@pytest.mark.parametrize("is_wrapped", [False, True])
async def test_hosted_tasks_begin_in_the_usual_order(is_wrapped):
    eager, loop = asyncio.eager_task_factory, asyncio.get_running_loop()
    loop.set_task_factory((lambda *args, **options: eager(*args, **options)) if is_wrapped else eager)
    async with testing.connect():
        assert await (await ordered.start()).result == [0, 2, 4]


def test_a_run_completes_in_textual(tmp_path):
    class App(pytest.importorskip("textual.app").App):
        async def on_mount(self):
            assert asyncio.get_running_loop().get_task_factory() is asyncio.eager_task_factory
            async with asyncio.timeout(PATIENCE_S), connect(tmp_path / "runs.db"):
                self.exit(await (await ordered.start()).result)

    assert asyncio.run(App().run_async(headless=True)) == [0, 2, 4]
