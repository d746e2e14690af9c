"""What a step may save, when its checkpoint is written and read, and who may no longer write it."""

import asyncio
import enum
import functools
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest
from pydantic import BaseModel, SecretStr, create_model
from sqlalchemy import create_engine
from sqlalchemy.orm import sessionmaker

from osprotocol import Retry, current_step, step, task
from osprotocol._client.engine_access import engine_of
from osprotocol._foundation import limits
from osprotocol._runtime.checkpoint_checks import dump_checkpoint
from osprotocol._runtime.core.pools import checkpoints
from osprotocol._runtime.operations.steps import checkpoint
from osprotocol._runtime.replay import undone_checkpoints
from osprotocol._store.checkpoints import CheckpointOwner, put_checkpoints
from osprotocol.errors import InvalidOptionError, InvalidValueError, LimitExceededError, RunFailedError, StoreError
from osprotocol.workflow import known_workflows
from tests.conformance.scenarios import EmbeddedHarness
from tests.conformance.scenarios.checkpoints import AT_ONCE, Import, caller_of, retry_failed
from tests.conformance.scenarios.harness import Latch
from tests.patience import PATIENCE_S


async def stored(h):
    def read(transaction):
        return [value for (value,) in transaction.connection.execute("SELECT value FROM checkpoints")]

    return await engine_of(h.client).writer.execute(read)


async def tick(h):
    """Do what the worker does twice in a second of real time."""
    engine_of(h.client).worker.running.store_checkpoints()
    await engine_of(h.client).writer.drain()


async def standing(h, latch, function, **settings):
    execution = await h.start(caller_of(h, function, **settings))
    await latch.reached.wait()
    return execution


# ---------------------------------------------------------------------------- values


class Phase(enum.StrEnum):
    ORDERS = "orders"


def circular():
    value = []
    value.append(value)
    return value


@pytest.mark.parametrize(
    ("value", "json"),
    [
        (None, "null"),
        (2**70, str(2**70)),
        (("2027-01-04", 7), '["2027-01-04",7]'),
        ({"phase": Phase.ORDERS, "done": [True, 0.5]}, '{"phase":"orders","done":[true,0.5]}'),
        ("nul \x00 é", '"nul \\u0000 é"'),
    ],
)
def test_json_data_is_a_checkpoint(value, json):
    assert dump_checkpoint("load", value) == json


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ({"since": datetime(2027, 1, 4, tzinfo=UTC)}, r"\$.since: datetime is not JSON data; .*isoformat"),
        (Decimal(1), "Decimal is not JSON data"),
        ([{1, 2}], r"\$\[0\]: set is not JSON data"),
        (b"cursor", "bytes is not JSON data"),
        (SecretStr("token"), "SecretStr is not JSON data"),
        ({7: "done"}, "has the key 7, but JSON has only text keys"),
        (float("nan"), "nan"),
        ("\udc80.csv", "lone surrogate"),
        (circular(), "deep"),
    ],
)
def test_a_value_that_would_come_back_as_another_is_rejected(value, problem):
    with pytest.raises(InvalidValueError, match=f"the checkpoint of step 'load' is not valid: .*{problem}"):
        dump_checkpoint("load", value)


def test_the_limit_of_a_checkpoint_counts_bytes():
    assert dump_checkpoint("load", "a" * (limits.CHECKPOINT_BYTES - 2))
    with pytest.raises(LimitExceededError, match="CHECKPOINT_BYTES"):
        dump_checkpoint("load", "é" * (limits.CHECKPOINT_BYTES // 2))


async def test_a_rejected_value_leaves_the_last_checkpoint():
    async with EmbeddedHarness() as h:

        async def work():
            current_step().save_checkpoint(1)
            with pytest.raises(InvalidValueError):
                current_step().save_checkpoint(object())
            return current_step().checkpoint

        assert await h.result(await h.start(h.task(work))) == 1


async def test_a_checkpoint_is_a_copy_in_both_directions():
    async with EmbeddedHarness() as h:

        async def work():
            current_step().save_checkpoint(done := [1])
            done.append(2)
            current_step().checkpoint.append(3)
            return current_step().checkpoint

        assert await h.result(await h.start(h.task(work))) == [1]


@pytest.mark.parametrize("value", [0, -1, "soon", True])
def test_a_wrong_idle_timeout_is_rejected_where_it_is_written(value):
    with pytest.raises(InvalidOptionError, match=r"step\.idle_timeout"):
        task(idle_timeout=value)


def test_with_options_sets_the_idle_timeout_and_keeps_it():
    changed = step(print).with_options(idle_timeout=1.5).with_options(retry=1)
    assert changed.__osp_step__.options.idle_timeout.ms == 1_500


# ---------------------------------------------------------------- who may have one


def reads():
    return current_step().checkpoint


def saves():
    current_step().save_checkpoint(1)


@pytest.mark.parametrize("function", [reads, saves])
async def test_an_at_most_once_step_has_no_checkpoint(function):
    async with EmbeddedHarness() as h:
        error = await h.error(await h.start(h.task(function, at_most_once=True)), RunFailedError)
        assert "an at_most_once step cannot have a checkpoint" in str(error)


async def test_a_transactional_step_has_no_checkpoint(tmp_path):
    async with EmbeddedHarness() as h:
        engine = create_engine(f"sqlite:///{tmp_path}/shop.db")
        error = await h.error(await h.start(h.task(saves, transaction=sessionmaker(engine))), RunFailedError)
        engine.dispose()
        assert "a step with transaction= cannot have a checkpoint" in str(error)


@pytest.mark.parametrize("kind", ["step", "task"])
async def test_plain_calls_of_another_step_do_not_share_a_checkpoint(kind):
    async with EmbeddedHarness() as h:
        work = Import(fails_at=())
        inner = step(work.run) if kind == "step" else h.task(work.run)

        async def all_shops():
            for shop in ("north", "south"):
                await inner(shop)

        error = await h.error(await h.start(h.task(all_shops)), RunFailedError)
        assert ("as a plain function, and all such calls would share one checkpoint" in str(error), work.items) == (
            True,
            [],
        )


async def test_a_step_with_a_checkpoint_may_call_other_steps_as_plain_functions():
    async with EmbeddedHarness() as h:

        async def work():
            await step(h.note)("item")
            current_step().save_checkpoint(1)
            return current_step().checkpoint

        assert await h.result(await h.start(h.task(work))) == 1


@dataclass(frozen=True)
class RefusedError(Exception):
    reason: str


@pytest.mark.parametrize("kind", ["step", "task"])
async def test_a_plain_call_of_another_step_passes_a_frozen_exception_on(kind):
    def refuse():
        raise RefusedError("closed")

    async with EmbeddedHarness() as h:
        inner = step(refuse) if kind == "step" else h.task(refuse)

        def work():
            try:
                inner()
            except RefusedError as error:
                return error.reason

        assert await h.result(await h.start(h.task(work))) == "closed"


async def test_a_step_below_another_decorator_has_its_checkpoint():
    async with EmbeddedHarness() as h:
        work = Import()
        inner = step(retry=AT_ONCE)(work.run)

        @functools.wraps(inner)
        async def traced(*args, **kwargs):
            return await inner(*args, **kwargs)

        async def flow(ctx):
            await ctx.step(traced, ["north"])

        await h.result(await h.start(h.define(flow)))
        assert work.starts == [None, 3]


async def test_a_step_with_the_longest_name_continues():
    async with EmbeddedHarness() as h:
        work = Import()
        await retry_failed(h, await h.start(caller_of(h, step(name="n" * limits.NAME_CHARACTERS)(work.run))))
        assert work.starts == [None, 3]


async def test_a_closure_over_another_value_starts_over():
    async with EmbeddedHarness() as h:
        work, shops = Import(), ["north"]

        async def flow(ctx):
            shop = shops[0]  # not deterministic

            @step(retry=Retry(1, delay_ms=60_000))
            async def load():
                await work.run(shop)

            await ctx.step(load)

        execution = await h.start(h.define(flow))
        shops[0] = "south"
        await h.restart()
        await h.advance(120)
        await h.result(await h.again(execution))
        assert work.starts == [None, None]


# ------------------------------------------------------------- after a deploy


class Query(BaseModel):
    shop: str
    since: int = 0


def pages(work, signature):
    """Return a function with that signature, which does the work."""
    names = {"run": work.run, "Query": Query}
    exec(f"async def load({signature}): await run()", names)
    return names["load"]


async def starts_after_deploy(old, new, *, is_task=False):
    """Return the checkpoints that two tries get. Each version is a signature, with the arguments of its call."""
    work, retry = Import(), Retry(1, delay_ms=60_000)

    def deploy(signature, args, kwargs):
        if is_task:
            known_workflows().pop("load", None)
            return h.task(pages(work, signature), retry=retry, version=str(len(signature)))
        load = step(retry=retry)(pages(work, signature))

        async def flow(ctx):
            await ctx.step(load, *args, **kwargs)

        return h.define(flow)

    async with EmbeddedHarness() as h:
        execution = await h.start(deploy(*old), *(old[1] if is_task else ()))
        await h.crash(h.client)
        deploy(*new)
        h.client = await h.connect()
        await h.advance(120)
        await h.result(await h.again(execution))
    return work.starts


@pytest.mark.parametrize("is_task", [False, True], ids=["step", "task"])
async def test_a_new_parameter_with_a_default_keeps_the_checkpoint(is_task):
    old, new = ("shop: str", ["north"], {}), ("shop: str, size: int = 10", ["north"], {})
    assert await starts_after_deploy(old, new, is_task=is_task) == [None, 3]


async def test_another_default_discards_the_checkpoint():
    old, new = ("shop, size=10", ["north"], {}), ("shop, size=25", ["north"], {})
    assert await starts_after_deploy(old, new) == [None, None]


async def test_passing_an_argument_by_keyword_keeps_the_checkpoint():
    old, new = ("shop", ["north"], {}), ("shop", [], {"shop": "north"})
    assert await starts_after_deploy(old, new) == [None, 3]


async def test_a_new_field_with_a_default_keeps_the_checkpoint():
    older = create_model("Query", shop=str, __module__=__name__)
    old, new = ("query", [older(shop="north")], {}), ("query", [Query(shop="north")], {})
    assert await starts_after_deploy(old, new) == [None, 3]


# ------------------------------------------------------------- reads and writes


async def test_a_crash_loses_only_what_was_saved_after_the_last_write():
    async with EmbeddedHarness() as h:
        work = Import(latch := Latch())
        execution = await standing(h, latch, work.run)
        await tick(h)
        await h.restart()
        await h.result(await h.again(execution))
        assert work.starts == [None, 3]


async def test_many_saves_make_one_write(monkeypatch):
    async with EmbeddedHarness() as h:
        writes = []
        monkeypatch.setattr(checkpoints, "put_checkpoints", lambda *arguments: writes.append(arguments[4]))

        async def work():
            for number in range(1_000):
                current_step().save_checkpoint(number)
            raise ConnectionError

        await h.error(await h.start(h.task(work)), RunFailedError)
        assert writes == [{"": "999"}]


async def test_only_a_step_that_has_stored_a_checkpoint_reads_one(monkeypatch):
    async with EmbeddedHarness() as h:
        keys, read = [], checkpoint.checkpoints_of_step
        monkeypatch.setattr(
            checkpoint, "checkpoints_of_step", lambda reader, key: keys.append(key) or read(reader, key)
        )
        work = Import()

        async def flow(ctx):
            await ctx.step(h.note, "before")
            await ctx.step(work.run)
            await ctx.step(h.note, "after")

        await retry_failed(h, first := await h.start(h.define(flow)))
        assert set(keys) == {f"{first.id}:2"}


async def test_an_item_of_a_map_does_not_read_the_records_of_the_others(monkeypatch):
    async with EmbeddedHarness() as h:
        sizes, search = [], undone_checkpoints._reason_in
        monkeypatch.setattr(
            undone_checkpoints, "_reason_in", lambda *given: sizes.append(len(given[0])) or search(*given)
        )
        work = Import()

        async def item(number):
            await (work.run() if number == 2 else h.note("other"))

        async def flow(ctx):
            for failure in filter(None, await ctx.map(item, range(100), max_concurrency=1, return_exceptions=True)):
                raise failure

        await retry_failed(h, await h.start(h.define(flow)))
        assert (work.starts, max(sizes) < 10) == ([None, 3], True)


async def test_success_deletes_the_checkpoint():
    async with EmbeddedHarness() as h:
        work = Import(latch := Latch())

        async def flow(ctx):
            await ctx.step(work.run)
            await ctx.wait_for_approval("go?")

        execution = await h.start(h.define(flow))
        await latch.reached.wait()
        await tick(h)
        assert await stored(h) == ["3"]
        latch.opened.set()
        assert (await h.status(execution), await stored(h)) == ("awaiting", [])


@pytest.mark.parametrize("has_next_chapter", [False, True])
async def test_the_end_of_the_code_deletes_the_checkpoint_of_a_failed_step(has_next_chapter):
    async with EmbeddedHarness() as h:
        work = Import()

        async def flow(ctx, is_first: bool):
            if not is_first:
                await ctx.wait_for_approval("go?")
            await ctx.gather(ctx.step(work.run), return_exceptions=True)
            if has_next_chapter:
                await ctx.continue_with(False)

        await h.status(await h.start(h.define(flow), True))
        assert (work.items, await stored(h)) == ([0, 1, 2], [])


async def test_a_write_that_fails_is_made_again_and_cuts_nothing_off(monkeypatch):
    async with EmbeddedHarness() as h:

        def fail(*arguments):
            raise StoreError("the database", "the disk is full")

        work = Import(latch := Latch())
        await standing(h, latch, work.run)
        await tick(h)  # for the marker
        [running] = engine_of(h.client).worker.running.steps
        running.save_checkpoint(4)
        with monkeypatch.context() as patch:
            patch.setattr(checkpoints, "put_checkpoints", fail)
            await tick(h)
        await tick(h)
        assert (await stored(h), work.starts) == (["4"], [None])


async def test_a_worker_that_has_lost_the_run_stores_nothing():
    async with EmbeddedHarness() as h:
        work = Import(latch := Latch())
        execution = await standing(h, latch, work.run)
        await tick(h)
        [running] = engine_of(h.client).worker.running.steps
        owner = CheckpointOwner(f"{execution.id}:1", "1", "run", "", "")

        def put(transaction):
            put_checkpoints(transaction, running.run.key, running.run.epoch - 1, owner, {"": "5"}, 0)

        await engine_of(h.client).writer.execute(put)
        assert await stored(h) == ["3"]


async def crash_four_times(h, checkpoint_of):
    """Return the status of a run whose step has stored a checkpoint before each of four crashes."""
    tries = []

    async def work():
        tries.append(None)
        current_step().save_checkpoint(checkpoint_of(len(tries)))
        await asyncio.Event().wait()

    execution = await h.start(h.task(work))
    for _ in range(limits.DEATHS_BEFORE_POISON + 1):
        await tick(h)
        await h.restart()
        await h.advance(60)
    return await h.status(await h.again(execution))


async def test_a_step_that_advances_is_not_blamed_for_crashes():
    async with EmbeddedHarness() as h:
        assert await crash_four_times(h, lambda number: number) == "in-progress"


async def test_a_step_that_saves_the_same_checkpoint_before_each_crash_is_held():
    async with EmbeddedHarness() as h:
        assert await crash_four_times(h, lambda number: "the same") == "awaiting"


# ---------------------------------------------------------------------------- threads


async def test_a_thread_of_a_pool_is_told_how_to_get_its_step():
    async with EmbeddedHarness() as h:

        def work():
            with ThreadPoolExecutor(1) as pool:
                return str(pool.submit(current_step).exception())

        assert "pass the result to them" in await h.result(await h.client.start(h.task(work)))


async def test_a_thread_of_a_pool_can_save_with_the_step_that_it_was_passed():
    async with EmbeddedHarness() as h:

        def work():
            current = current_step()
            if current.attempt > 1:
                return current.checkpoint
            with ThreadPoolExecutor(1) as pool:
                pool.submit(current.save_checkpoint, 7).result()
            raise ConnectionError

        assert await h.result(await h.client.start(h.task(work, retry=AT_ONCE))) == 7


async def test_a_thread_that_outlives_its_try_stops_at_its_next_save():
    async with EmbeddedHarness() as h:
        hangs, wakes, ended, starts = threading.Event(), threading.Event(), [], []

        def work():
            current = current_step()
            starts.append(current.checkpoint)
            if current.attempt > 1:
                return
            current.save_checkpoint(1)
            hangs.set()
            wakes.wait(PATIENCE_S)
            try:
                current.save_checkpoint(2)
            except asyncio.CancelledError as error:
                ended.append(str(error))
                raise

        execution = await h.client.start(h.task(work, idle_timeout=60, retry=Retry(1, delay_ms=3_600_000)))
        await h.until(hangs.is_set)
        h.set_clock(h.now() + timedelta(seconds=61))
        await h.settle()
        wakes.set()
        await h.until(lambda: ended)
        await h.advance(7_200)
        await h.result(execution)
        assert (starts, "is over" in ended[0]) == ([None, 1], True)
