"""What the later retries of a chain inherit."""

from contextlib import closing
from datetime import timedelta
from pathlib import Path
from typing import Any

import apsw
import pytest

from osprotocol import ApprovalConfig, Context, Execution, current_step, step, testing, workflow
from osprotocol._engine.runs.reapproval import DecisionReview, deny_all
from osprotocol._lifecycle.request_checks import approval_request
from osprotocol._store.transaction import Transaction
from tests.services.opening import engine_of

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


@pytest.mark.parametrize("is_gated", [False, True])
@pytest.mark.parametrize("order", [1, -1], ids=["oldest first", "newest first"])
async def test_reviews_of_one_chain_agree_on_the_gate_of_its_first_run(is_gated: bool, order: int) -> None:
    async with testing.connect() as client:
        engine = engine_of(client)
        runs = [await client.start(sending.with_options(start_at=timedelta(hours=1)))]
        if is_gated:
            await engine.execute(
                runs[0].id, approval_request(0, None, None, "Go?", ApprovalConfig(), None, "return", None)
            )
            await runs[0].approve(by="ann")
        await client.clock.advance(timedelta(hours=1))
        for _ in range(3):
            runs.append(await retried(runs[-1], 1))
        await runs[-1].wait()

        def review(transaction: Transaction) -> list[bool]:
            shared: dict[int, bool] = {}
            states = [transaction.find(run.id) for run in runs[::order]]
            return [DecisionReview(transaction, deny_all, shared).has_decisions(state) for state in states if state]

        assert await engine.writer.execute(review) == [is_gated] * 4
