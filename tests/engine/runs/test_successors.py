"""Deleting a run that continues another, or the one that it came from."""

from datetime import timedelta
from pathlib import Path

import apsw
import pytest

from osprotocol import ApprovalConfig, Context, Execution, RunOptions, step, testing, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.runs import retention
from osprotocol._engine.runs.retry_fork import NewRun, retry_or_fork
from osprotocol.errors import ChildFailedError, InvalidTransitionError, RunFailedError, RunNotFoundError
from tests.crash.checks import problems_in

KEYED = RunOptions(idempotency_key="order-17")
_is_down = True


@pytest.fixture(autouse=True)
def _down() -> None:
    global _is_down
    _is_down = True


@step
async def charge() -> str:
    if _is_down:
        raise ConnectionError("down")
    return "paid"


@workflow(name="successors.order")
async def order(ctx: Context) -> str:
    return await ctx.step(charge)


@workflow(name="successors.asking")
async def asking(ctx: Context) -> str:
    paid = await ctx.step(charge)
    await ctx.wait_for_approval("Ship it?")
    return paid


@workflow(name="successors.parent")
async def parent(ctx: Context) -> str:
    return await ctx.run(asking)


@workflow(name="successors.patient")
async def patient(ctx: Context) -> str:
    try:
        return await ctx.run(order)
    except ChildFailedError:
        await ctx.wait_for_approval("Look at it?")
        raise


async def failed_and_retried() -> tuple[Execution[str], Execution[str]]:
    """A run that failed, and the one that continued it and succeeded."""
    global _is_down
    failed = await order.with_options(KEYED).start()
    with pytest.raises(RunFailedError):
        await failed.result
    _is_down = False
    second = await failed.retry()
    assert await second.result == "paid"
    return failed, second


def left_over(path: Path) -> list[str]:
    """What is wrong in the database, and what belongs to no run."""
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
    try:
        events = connection.execute("SELECT type FROM journal WHERE run > 0 AND run NOT IN (SELECT key FROM runs)")
        return [*problems_in(connection), *(kind for (kind,) in events)]
    finally:
        connection.close()


async def test_a_run_whose_successor_is_deleted_can_be_retried_again(tmp_path: Path) -> None:
    """It names none any more."""
    async with testing.connect(path=tmp_path / "runs.db") as client:
        failed, second = await failed_and_retried()
        await client.delete(second.id)
        assert (await failed.refresh()).snapshot.successor is None
        assert left_over(tmp_path / "runs.db") == []
        assert await (await failed.retry()).result == "paid"


async def test_a_key_leads_to_the_successor_of_a_deleted_run(tmp_path: Path) -> None:
    """Nothing is done a second time because somebody tidied up."""
    async with testing.connect(path=tmp_path / "runs.db") as client:
        failed, second = await failed_and_retried()
        await client.delete(failed.id)
        assert (await order.with_options(KEYED).start()).id == second.id
        with pytest.raises(RunNotFoundError):
            await client.get(failed.id)
        assert (await client.get(second.id)).snapshot.origin is not None


async def test_runs_are_pruned_with_their_successors(tmp_path: Path) -> None:
    """All of them go, and leave nothing behind."""
    async with testing.connect(path=tmp_path / "runs.db") as client:
        await failed_and_retried()
        await client.clock.advance(timedelta(days=1))
        assert await client.prune(older_than=timedelta(hours=1)) == 2
        assert (await client.runs()).items == ()
        assert left_over(tmp_path / "runs.db") == []


async def test_what_an_unfinished_retry_came_from_stays() -> None:
    """It may still look there for what is done, above all in its child runs."""
    global _is_down
    async with testing.connect() as client:
        failed = await parent.start()
        with pytest.raises(RunFailedError):
            await failed.result
        _is_down = False
        second = await failed.retry()
        await client.clock.advance(0.001)
        with pytest.raises(InvalidTransitionError, match=second.id):
            await client.delete(failed.id)
        await client.clock.advance(timedelta(days=1))
        assert await client.prune(older_than=timedelta()) == 0


async def test_the_child_of_an_unfinished_run_stays() -> None:
    """An attempt of its parent may continue it."""
    async with testing.connect() as client:
        waiting = await patient.start()
        await client.clock.advance(0.001)
        (child,) = (await client.runs(workflow="successors.order")).items
        with pytest.raises(InvalidTransitionError, match=waiting.id):
            await client.delete(child.id)


async def test_a_run_is_not_retried_while_its_child_is_continued() -> None:
    """The new run would fail at once: its child is under way already."""
    global _is_down
    async with testing.connect() as client:
        failed = await parent.start()
        with pytest.raises(RunFailedError):
            await failed.result
        _is_down = False
        (child,) = (await client.runs(workflow="successors.asking")).items
        again = await (await client.get(child.id)).retry()
        await client.clock.advance(0.001)
        with pytest.raises(InvalidTransitionError, match=f"its child run {again.id} is awaiting"):
            await failed.retry()
        await again.approve()
        await again.result
        assert await (await failed.retry()).result == "paid"


@pytest.mark.parametrize("is_chain", [False, True])
async def test_a_rejection_is_not_pruned_before_every_retry_has_asked_again(is_chain):
    @workflow(name="successors.lenient")
    async def lenient(ctx: Context) -> None:
        config = ApprovalConfig(timeout_ms=1_000, auto_approve_on_timeout=True)
        (await ctx.wait_for_approval("Pay?", config=config)).require()

    async with testing.connect(autojump=False) as client:
        rejected = await lenient.start()
        await client.clock.settle()
        await rejected.reject("no", by="bob")
        await rejected.wait()
        await client.pause_workflow(lenient.name)
        retry = await rejected.retry()
        if is_chain:
            await retry.cancel()
            retry = await retry.retry()
        else:
            await (await rejected.retry(again=True)).cancel()
        await client.clock.advance(1)
        await client.prune(older_than=0)
        await client.resume_workflow(lenient.name)
        await client.clock.advance(5)
        assert (await retry.refresh()).status == "cancelled"


async def test_a_retry_does_not_go_on_without_a_child_that_another_retry_has_taken():
    @workflow(name="successors.tolerant")
    async def tolerant(ctx: Context) -> None:
        await ctx.gather(ctx.run(asking), return_exceptions=True)
        await ctx.wait_for_message("note")

    global _is_down
    _is_down = False
    async with testing.connect(autojump=False) as client:
        cancelled = await tolerant.start()
        await client.clock.settle()
        await cancelled.cancel()
        await cancelled.wait()
        await client.pause_workflow(tolerant.name)
        first, second = await cancelled.retry(), await cancelled.retry(again=True)
        await second.pause()
        await client.resume_workflow(tolerant.name)
        await client.clock.advance(1)
        await second.resume()
        await client.clock.advance(1)
        assert [(await one.refresh()).status for one in (first, second)] == ["awaiting", "failed"]


async def test_a_prune_checks_each_earlier_retry_once():
    runs, asked = 10, []
    async with testing.connect(autojump=False) as client:
        run = await order.start()
        for _ in range(runs - 1):
            await run.wait()
            run = await run.retry()
        await run.wait()
        await client.clock.advance(1)
        client._engine.store._write_connection.set_exec_trace(lambda cursor, sql, bindings: not asked.append(sql))
        assert await client.prune(older_than=0) == runs
    # Each family is read for its own sake, and as the predecessor of others.
    assert runs <= sum("FROM family" in sql for sql in asked) <= 2 * runs


@pytest.mark.parametrize("removal", ["delete", "prune"])
async def test_a_run_is_not_deleted_in_the_commit_that_retries_it(removal):
    async with testing.connect() as client:
        failed = await order.start()
        await failed.wait()
        engine = engine_of(client)
        run = await engine.find(failed.id)

        def retry_and_remove(transaction):
            retry_or_fork(transaction, run.key, NewRun("1mbtqxgnndhabx045904", "retry", None, False, "ann", None))
            transaction.keep_staged()
            if removal == "delete":
                retention.delete(transaction, [retention.DeleteRequest(run, None)])
            else:
                retention.prune(transaction, [run.key], transaction.now + 1, None)

        await engine.writer.execute(retry_and_remove)
        assert (await client.get(failed.id)).status == "failed"
