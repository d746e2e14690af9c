"""A script says when it also continues a run that was interrupted."""

import asyncio
from pathlib import Path

import pytest

import osprotocol
from osprotocol import Context, workflow

hanging: list[asyncio.Event] = []


async def send() -> None:
    if hanging:
        hanging.pop().set()
        await asyncio.Event().wait()


@workflow
async def earlier_child(ctx: Context) -> None:
    await ctx.step(send)


@workflow
async def earlier_parent(ctx: Context) -> None:
    await ctx.run(earlier_child)


@pytest.fixture
def interrupted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    async def interrupt() -> str:
        hanging.append(begun := asyncio.Event())
        async with osprotocol.connect(grace=0):
            execution = await earlier_parent.with_options(key="first").start()
            await begun.wait()
            return execution.id

    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    return asyncio.run(interrupt())


def test_a_script_names_the_earlier_run_once(interrupted: str, caplog: pytest.LogCaptureFixture) -> None:
    osprotocol.run(earlier_parent)
    [warning] = [text for text in caplog.messages if "also continuing" in text]
    assert f"1 unfinished run, {interrupted}" in warning
    assert "key=" in warning


def test_a_script_with_the_same_key_says_nothing(interrupted: str, caplog: pytest.LogCaptureFixture) -> None:
    osprotocol.run(earlier_parent.with_options(key="first"))
    assert "also continuing" not in caplog.text
