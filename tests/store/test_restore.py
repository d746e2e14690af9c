"""A restored backup: its original may have gone on, so nothing of it executes again unasked."""

import asyncio
import logging
from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import Client, Context, Execution, step, workflow
from osprotocol.connect import connect_hooked
from osprotocol.testing.clock import START, VirtualClock

_done: list[str] = []


@step(name="restored.effect")
async def effect(label: str) -> str:
    _done.append(label)
    if label == "executing" and len(_done) == 1:
        await asyncio.Event().wait()  # the backup is made meanwhile
    return label


@workflow(name="restored.executes")
async def executes(ctx: Context) -> str:
    return await ctx.step(effect, "executing")


@workflow(name="restored.sleeps")
async def sleeps(ctx: Context, hours: int) -> str:
    await ctx.sleep(timedelta(hours=hours))
    return await ctx.step(effect, f"slept {hours}")


@workflow(name="restored.asks")
async def asks(ctx: Context) -> str:
    await ctx.wait_for_approval("Go on?")
    return await ctx.step(effect, "approved")


async def _in_memory(started: dict[str, Execution[str]]) -> list[str]:
    return [label for label, one in started.items() if (await one.refresh()).snapshot.worker is not None]


async def made(tmp_path: Path) -> tuple[Path, dict[str, str]]:
    """A backup of a database with runs of every kind under way, and their ids."""
    _done.clear()
    copy = tmp_path / "copy.db"
    async with connect_hooked(tmp_path / "original.db", clock=VirtualClock(), durability="off", linger_ms=0) as client:
        started = {
            "executing": await client.create_run(executes).start(),
            "slept 1": await client.create_run(sleeps, 1).start(),
            "slept 100": await client.create_run(sleeps, 100).start(),
            "approved": await client.create_run(asks).start(),
        }
        while await _in_memory(started) != ["executing"]:  # noqa: ASYNC110 - another loop's round parks them
            await asyncio.sleep(0.001)
        await client.backup(copy)
        await started["executing"].cancel(graceful=False)
    return copy, {label: execution.id for label, execution in started.items()}


def two_hours_later() -> VirtualClock:
    return VirtualClock(START + timedelta(hours=2))


async def asked(client: Client) -> dict[str, str]:
    """Which runs ask for what."""
    return {request.run_id: request.kind for request in (await client.requests()).items}


async def test_what_may_have_gone_on_in_the_original_asks_first(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """All that moves by itself. A run that only waits for a person just goes on waiting."""
    copy, ids = await made(tmp_path)
    caplog.set_level(logging.WARNING, "osprotocol")
    async with connect_hooked(copy, clock=two_hours_later(), durability="off") as client:
        assert await asked(client) == {
            ids["executing"]: "attention",
            ids["slept 1"]: "attention",
            ids["slept 100"]: "attention",
            ids["approved"]: "approval",
        }
        assert _done == ["executing"]
        (request,) = (await client.get(ids["executing"])).requests
        assert "is a backup of" in request.prompt
        assert "3 runs were unfinished then" in caplog.text
        await (await client.get(ids["approved"])).approve()
        assert await (await client.get(ids["approved"], asks)).result == "approved"
        assert await (await client.create_run(sleeps, 0).start()).result == "slept 0"


async def test_a_run_of_a_backup_goes_on_when_a_person_says_so(tmp_path: Path) -> None:
    """And is not asked about again by the next process."""
    copy, ids = await made(tmp_path)
    async with connect_hooked(copy, clock=two_hours_later(), durability="off") as client:
        await (await client.get(ids["slept 1"])).respond("retry")
        assert await (await client.get(ids["slept 1"], sleeps)).result == "slept 1"
        await (await client.get(ids["executing"])).respond("retry")
        assert await (await client.get(ids["executing"], executes)).result == "executing"
    async with connect_hooked(copy, clock=two_hours_later(), durability="off") as client:
        assert await asked(client) == {ids["approved"]: "approval", ids["slept 100"]: "attention"}


async def test_who_only_looks_into_a_backup_changes_nothing(tmp_path: Path) -> None:
    copy, ids = await made(tmp_path)
    async with connect_hooked(copy, clock=two_hours_later(), worker=False) as client:
        assert await asked(client) == {ids["approved"]: "approval"}
