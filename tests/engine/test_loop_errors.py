"""The engine's background loops: one bad item stops no other, and its error is logged once."""

import asyncio
import itertools
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import apsw
import pytest

from osprotocol import Context, RunOptions, connect, current_step, step, testing, workflow
from osprotocol._engine.listeners import Listeners
from osprotocol._engine.worker import alerts, membership, timers, versions
from osprotocol._engine.worker import worker as workers
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.pools import running_steps
from osprotocol._runtime.core.pools.parts import LiveParts
from osprotocol._sqlite import store as sqlite_store
from osprotocol._sqlite.transaction import SqliteTransaction
from osprotocol._store import change_feed
from osprotocol._store import transaction as transactions
from osprotocol._store.transaction import Transaction
from osprotocol.errors import CorruptDatabaseError, StoreError
from tests.engine.flows import waits
from tests.faults import Faults
from tests.processes.waiting import until
from tests.services.opening import engine_of


@workflow(name="loops.sleeps")
async def sleeps(ctx: Context, seconds: int = 5) -> str:
    await ctx.sleep(seconds)
    return "awake"


def deciding(kind: type, *run_ids: str) -> Callable[..., bool]:
    return lambda state, command, *_: isinstance(command, kind) and state.id in run_ids


async def test_timers_that_fail_keep_no_other_waiting_and_are_tried_again(faults: Faults, monkeypatch) -> None:
    """Also when they are more than one sweep takes."""
    monkeypatch.setattr(timers, "_MAX_BATCH_SIZE", 2)
    async with testing.connect(autojump=False, always_park=True) as client:
        bad, good = [await sleeps.start(5) for _ in range(3)], await sleeps.start(6)
        faults.inject(transactions, "decide", deciding(c.TimerDue, *(one.id for one in bad)))
        await client.clock.advance(7)
        assert good.status == "completed"
        await client.clock.advance(60)
        assert faults.logged == 3
        faults.heal()
        await client.clock.advance(11)
        assert [one.status for one in bad] == ["completed"] * 3


async def test_a_schedule_whose_run_the_database_rejects_stops_nothing_else(faults: Faults) -> None:
    async with testing.connect(autojump=False, always_park=True) as client:
        for name in ("bad", "good"):
            await client.schedule(name, timedelta(seconds=10), sleeps.create_run(1))
        sleeper = await sleeps.start(10)
        faults.inject(
            SqliteTransaction,
            "write",
            lambda transaction: any('"bad"' in state.labels for state in transaction.dirty_states()),
            apsw.ConstraintError,
        )
        await client.clock.advance(35)
        assert sleeper.status == "completed"
        assert len((await client.runs(label="schedule=good", status="completed")).items) == 3
        assert sum("cannot start schedule bad" in line for line in faults.lines) == 1


async def test_a_write_that_nobody_awaits_logs_its_error(faults: Faults) -> None:
    async with testing.connect(autojump=False, always_park=True) as client:
        run = await sleeps.start(5)
        faults.inject(SqliteTransaction, "rows", lambda _, query, *rest: query == "due_runs")
        await client.clock.advance(9)
        assert faults.logged == 1
        faults.heal()
        await client.clock.advance(1)
        assert run.status == "completed"


async def test_a_read_that_nobody_awaits_logs_its_error(faults: Faults) -> None:
    async with testing.connect() as client:
        readers, errors = engine_of(client).readers, []
        for _ in range(2):
            readers.read_later(lambda reading: faults.fail(), lambda _, error: errors.append(error), is_long=True)
        await until(lambda: len(errors) == 2)
        assert faults.logged == 1


async def test_a_message_reaches_the_other_runs(faults: Faults) -> None:
    async with testing.connect(autojump=False) as client:
        bad, good = await waits.start(), await waits.start()
        await client.clock.settle()
        faults.inject(transactions, "decide", deciding(c.Deliver, bad.id))
        assert await client.send("word", "hi", key="k") == 1
        assert (await good.result, faults.logged) == ("hi", 1)


async def test_a_change_reaches_the_other_attempts(faults: Faults) -> None:
    async with testing.connect(autojump=False) as client:
        bad, good = await waits.start(), await waits.start()
        await client.clock.settle()
        faults.inject(Attempt, "on_change", lambda attempt, _: attempt.claim.id == bad.id)
        await client.send("word", "hi", key="k")
        assert (await good.result, faults.logged) == ("hi", 1)


@pytest.mark.parametrize(("owner", "name"), [(workers.Worker, "_start_attempt"), (Transaction, "journal")])
async def test_a_run_that_cannot_begin_is_held_and_the_others_begin(faults: Faults, owner: type, name: str) -> None:
    async with testing.connect(autojump=False, always_park=True) as client:
        bad, good = await waits.start(), await waits.start()
        await client.clock.settle()
        key = (await engine_of(client).find(bad.id)).key
        faults.inject(owner, name, lambda _, first, *rest: (rest[0].key if rest else first) == key)
        await client.send("word", "hi", key="k")
        await client.clock.settle()
        assert good.status == "completed"
        (request,) = (await client.requests(run_id=bad.id)).items
        assert request.kind == "attention"
        assert "injected" in request.prompt
        worker = engine_of(client).worker
        assert worker.claimer.free_slots == worker.concurrency


async def test_a_task_of_the_worker_logs_its_error(faults: Faults) -> None:
    async def fail() -> None:
        faults.fail()

    async with testing.connect() as client:
        for _ in range(2):
            engine_of(client).worker.tasks.spawn(fail())
        await client.clock.settle()
        assert faults.logged == 1


def test_a_listener_that_fails_hides_nothing_from_the_next(faults: Faults) -> None:
    class Handle:
        def __init__(self, on_update: Callable[[Any], None]) -> None:
            self._on_update = on_update

        def listen(self, update: Any) -> None:
            self._on_update(update)

    listeners, seen = Listeners(), []
    handles = Handle(lambda _: faults.fail()), Handle(seen.append)
    for handle in handles:
        listeners.add(1, handle.listen)
    listeners.notify(1, "update")
    listeners.end(1)
    assert (seen, faults.logged) == (["update", None], 1)


async def test_a_callback_that_raises_cancelled_error_does_not_drop_the_next(faults: Faults) -> None:
    def on_status_change(status: str) -> None:
        if status != "completed":
            raise asyncio.CancelledError("injected")

    seen = []
    async with testing.connect():
        options = RunOptions(on_status_change=on_status_change, on_complete=seen.append)
        await (await sleeps.with_options(options).start()).result
    assert (seen, faults.logged) == (["awake"], 1)


async def test_a_run_that_cannot_be_reported_hides_no_other(faults: Faults) -> None:
    @workflow(name="loops.fails")
    async def fails(ctx: Context, text: str) -> None:
        raise ValueError(text)

    async with testing.connect() as client:
        faults.inject(alerts, "decode", lambda text: "first" in text)
        _, second = await client.start_many(fails, ["first", "second"])
        await client.clock.settle()
    assert faults.logged == 1
    assert any(f"run {second} of workflow" in line for line in faults.lines)


async def test_a_stopped_run_with_a_bad_payload_does_not_stop_the_search(faults: Faults) -> None:
    async with testing.connect(autojump=False) as client:
        runs, engine = [await waits.start(), await waits.start()], engine_of(client)
        for run, payload in zip(runs, ('["injected"]', '{"tried":["older"]}'), strict=True):
            await engine.execute(run.id, c.OpenRequest(None, 0, "attention", None, "stopped", payload, ""))
        faults.inject(versions, "decode", lambda text: "injected" in text)
        versions.resume_stopped_runs(engine.worker)
        await client.clock.settle()
        assert [one.run_id for one in (await client.requests()).items] == [runs[0].id]
        assert faults.logged == 1


async def test_steps_whose_parts_or_progress_fail_hide_nothing_of_others(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(running_steps, "_CHECK_INTERVAL_S", 0.001)
    monkeypatch.setattr(running_steps, "_LONG_STEP_US", 0)
    done, calls = asyncio.Event(), itertools.count()

    @step
    async def talk() -> None:
        current_step().send("hello")
        await done.wait()

    @workflow(name="loops.talks")
    async def talks(ctx: Context, number: int) -> None:
        await ctx.step(talk)

    async with testing.connect(autojump=False) as client:
        faults.inject(LiveParts, "_take", lambda _, one: one.run.key == 1)
        faults.inject(running_steps, "encode", lambda _: not next(calls))
        _, good = await client.start_many(talks, [1, 2])
        store = engine_of(client).store
        await until(lambda: store.loop_reader.rows("parts_of_run", (2, -1, 1)))
        async for event in (await client.get(good)).events():
            if event.type == running_steps.STEPS_RUNNING:
                break
        assert faults.logged == 2
        faults.heal()
        done.set()


@pytest.mark.parametrize("error", [RuntimeError, lambda text: StoreError("runs.db", text)])
async def test_polling_survives_errors(faults: Faults, tmp_path, error) -> None:
    async with connect(tmp_path / "runs.db", durability="off") as client:
        faults.inject(sqlite_store.SqliteStore, "poll", lambda _: faults.raised < 3, error)
        async with connect(tmp_path / "runs.db", worker=False, durability="off"):
            await until(lambda: faults.raised == 3)
            poll: change_feed.ChangeFeed = engine_of(client).router.feed
            assert poll._poll_timer is not None or poll._is_asleep
    assert faults.logged == 1


async def test_a_damaged_run_hides_no_commit_of_another_process(faults: Faults, tmp_path) -> None:
    async with connect(tmp_path / "runs.db", durability="off") as client:
        _, good = await waits.start(), await waits.start()
        await until(lambda: good.status == "awaiting")
        async with connect(tmp_path / "runs.db", worker=False, durability="off") as other:
            faults.inject(
                sqlite_store,
                "load_run",
                lambda _, key: key == 1 and not faults.raised,
                lambda text: CorruptDatabaseError("run", text),
            )
            await other.send("word", "hi", key="k")
            assert await (await client.get(good.id)).result == "hi"
        assert any("cannot read the run in row 1" in line for line in faults.lines)


async def test_a_worker_that_cannot_be_buried_keeps_no_other_unburied(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(membership, "_CHECK_INTERVAL_S", 0.001)
    monkeypatch.setattr(membership, "_ALONE_CHECK_INTERVAL_S", 0.001)
    async with testing.connect(autojump=False) as client:
        engine, keys = engine_of(client), []
        faults.inject(membership, "reap", lambda _, key=None, *rest, **more: key == keys[0])

        def add(transaction: Transaction) -> None:
            keys.extend(transaction.keys("add_worker", name, name, 0, 0, "{}")[0] for name in ("bad", "good"))

        await engine.writer.execute(add)
        await until(lambda: faults.raised >= 3)
        assert [engine.store.loop_reader.rows("worker_status", (key,)) for key in keys] == [[("alive",)], [("dead",)]]
        assert faults.logged == 1


async def test_the_look_for_other_workers_logs_its_error_and_continues(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(membership, "_CHECK_INTERVAL_S", 0.001)
    monkeypatch.setattr(membership, "_ALONE_CHECK_INTERVAL_S", 0.001)
    async with testing.connect(autojump=False):
        faults.inject(membership.Membership, "_publish_workflows", error=lambda text: StoreError("runs.db", text))
        await until(lambda: faults.raised >= 3)
        assert faults.logged == 1
