"""Checked, never run: a task keeps the parameters and the result of its function."""

from datetime import timedelta
from functools import partial
from typing import Any, assert_type

from osprotocol import Context, Execution, Workflow, run, start, task, workflow


@task
def resize(path: str, *, width: int = 100) -> bytes:
    return path.encode() * width


@task(queue="video", retry=3, timeout=600)
async def transcode(pk: int) -> str:
    return str(pk)


@task(schedule=timedelta(hours=1), zone="Europe/Berlin")
def clean_up() -> None: ...


@workflow(queue="video", schedule="@daily")
async def publish(ctx: Context) -> None:
    assert_type(await ctx.run(transcode, 1), str)
    assert_type(await ctx.run(resize, "a.png", width=1), bytes)
    assert_type(await ctx.map(partial(resize, width=1), ["a.png"]), list[bytes])
    assert_type(await ctx.run(partial(resize, "a.png"), width=1), Any)
    assert_type(await ctx.run(partial(transcode, 1)), Any)
    assert_type(await ctx.start(partial(transcode, 1)), str)
    assert_type(await ctx.map(transcode, [1, 2]), list[str])
    assert_type(await ctx.start(transcode.with_options(key="a"), 1), str)
    await ctx.start(transcode, "one")  # type: ignore[arg-type]


async def outside() -> Workflow[[int], str]:
    assert_type(resize("a.png"), bytes)
    assert_type(await transcode(1), str)
    assert_type(await transcode.start(1), Execution[str])
    assert_type(run(resize, "a.png"), bytes)
    assert_type(start(clean_up), str)
    assert_type(resize.delay("a.png", width=1).result(), bytes)
    assert_type(transcode.with_options(key="a").delay(1).result(), str)
    transcode.with_options(key="a").delay("one")  # type: ignore[arg-type]
    return transcode
