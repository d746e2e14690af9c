"""What the later retries of a chain inherit."""

from __future__ import annotations

from contextlib import closing
from datetime import timedelta
from pathlib import Path
from typing import Any

import apsw
import pytest

from osprotocol import Context, Execution, current_step, step, testing, workflow

_down: set[str] = set()
_keys: list[tuple[str, str]] = []


@pytest.fixture(autouse=True)
def _all_down() -> None:
    _down.update("ab")
    _keys.clear()


@step
async def send(text: str) -> None:
    _keys.append((text, current_step().idempotency_key))
    if text in _down:
        raise ConnectionError("down")


@workflow(name="retry_chains.sending")
async def sending(ctx: Context) -> None:
    for text in "aba":
        await ctx.step(send, text)


@workflow(name="retry_chains.listening")
async def listening(ctx: Context) -> str:
    await ctx.step(send, "a")
    return await ctx.wait_for_message("note", str)


async def retried(run: Execution[Any], times: int) -> Execution[Any]:
    for _ in range(times):
        await run.wait()
        run = await run.retry()
    return run


async def test_every_retry_gives_a_failed_step_its_first_idempotency_key() -> None:
    async with testing.connect() as client:
        await (await retried(await client.start(sending), 4)).wait()
    assert _keys == [_keys[0]] * 5


@pytest.mark.parametrize("recoveries", [("a", "b"), ("", "ab")], ids=["one at a time", "both after two tries"])
async def test_an_equal_later_call_does_not_get_the_key_of_a_step_that_failed_once(recoveries: tuple[str, ...]) -> None:
    async with testing.connect() as client:
        run = await client.start(sending)
        for recovered in recoveries:
            await run.wait()
            _down.difference_update(recovered)
            run = await run.retry()
        await run.result
    *earlier, last = (key for _, key in _keys)
    assert last not in earlier


@pytest.mark.parametrize("is_pruned", [False, True], ids=["kept", "pruned"])
@pytest.mark.parametrize("is_of_a_release", [False, True], ids=["new chain", "chain of 0.5.0"])
async def test_a_late_retry_receives_a_message_to_the_first_run(
    tmp_path: Path, is_of_a_release: bool, is_pruned: bool
) -> None:
    async with testing.connect(path=tmp_path / "runs.db") as client:
        first = await client.start(listening)
        await first.send("note", "hello")
        run = await retried(first, 3)
        await run.wait()
        if is_of_a_release:
            with closing(apsw.Connection(str(tmp_path / "runs.db"))) as file:
                file.execute("UPDATE runs SET origin = json_remove(origin, '$.messages')")
        await client.clock.advance(timedelta(days=1))
        run = await run.retry()
        await run.wait()
        if is_pruned:
            assert await client.prune(older_than=timedelta(hours=1)) == 4
        _down.clear()
        assert await (await run.retry()).result == "hello"
