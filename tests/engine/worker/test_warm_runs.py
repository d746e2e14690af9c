"""A worker keeps long parked runs in memory. They do what a replay does, and a wake does not grow with their past."""

import asyncio
import contextlib
import gc
import sys
import weakref
from collections import Counter

import apsw
import pytest
from pydantic import BaseModel

from osprotocol import Context, Timeout, step, testing, workflow
from osprotocol._engine.worker import journal_loader
from osprotocol._foundation import limits
from osprotocol._introspection.cleanup import has_cleanup
from osprotocol._runtime.replay.reader import JournalReader
from osprotocol._store.reader import Reader
from osprotocol.errors import InputExpiredError, RunCancelledError, RunFailedError
from tests.processes.waiting import until

pytestmark = pytest.mark.slow

LONG = 25
"""Turns that make a run long enough to be kept."""

passes = Counter()
"""How often the function of each run was called."""


class Said(BaseModel):
    text: str


@pytest.fixture(autouse=True)
def _fresh(monkeypatch):
    passes.clear()
    monkeypatch.setattr("osprotocol._store.writer._MAX_BLOCKING_S", 1e6)  # or the load decides what a commit holds


@step
async def echo(value: str) -> str:
    return value


async def talk(ctx):
    passes[ctx.id] += 1
    heard = []
    while (said := await ctx.wait_for_message("said", Said)).text != "bye":
        heard.append(await ctx.step(echo, said.text))
    return heard


@workflow(name="warm.chat")
async def chat(ctx: Context) -> list[str]:
    return await talk(ctx)


@workflow(name="warm.poll")
async def poll(ctx: Context, rounds: int) -> None:
    passes[ctx.id] += 1
    for number in range(rounds + 3):
        await ctx.sleep(0 if number < rounds else 60)
        await ctx.step(echo, "")


@workflow(name="warm.item")
async def item(ctx: Context, number: int) -> int:
    await ctx.wait_for_approval(f"Pay {number}?")
    return number


@workflow(name="warm.batch")
async def batch(ctx: Context, many: int) -> int:
    passes[ctx.id] += 1
    return sum(await ctx.map(item, range(many)))


async def park(client):
    """As when the linger time is over."""
    await client.clock.settle()
    for attempt in list(client._engine.worker.attempts.values()):
        attempt.eviction.park()
    await client.clock.settle()


async def say(execution, *texts):
    await asyncio.gather(*[execution.send("said", {"text": text}) for text in texts])


async def parked_chat(client, turns=LONG, flow=chat):
    execution = await flow.start()
    await say(execution, *["x"] * turns)
    await park(client)
    return execution


def kept(client):
    return [attempt.claim.id for attempt in client._engine.worker.warm]


async def calls_of(client, awaitable):
    """Calls of the runtime until the runs are parked again. What the scripted people read meanwhile varies."""
    count = 0

    def called(frame, event, _):
        nonlocal count
        count += event == "call" and frame.f_globals.get("__name__", "").startswith("osprotocol._runtime.")

    sys.setprofile(called)
    try:
        await awaitable
        await park(client)
    finally:
        sys.setprofile(None)
    return count


# ------------------------------------------------------------------ what a wake costs


@pytest.mark.counts
@pytest.mark.usefixtures("only_when_told")
async def test_a_turn_costs_the_same_after_ten_times_as_many():
    async with testing.connect(autojump=False) as client:
        chats = [await parked_chat(client, turns) for turns in (LONG, 10 * LONG)]
        short, long = [await calls_of(client, say(one, "more")) for one in chats]
    assert long < 1.2 * short


@pytest.mark.usefixtures("only_when_told")
async def test_a_turn_reads_no_earlier_messages():
    async with testing.connect(autojump=False) as client:
        chats = [await parked_chat(client, turns) for turns in (LONG, 10 * LONG)]
        steps, writer = Counter(), client._engine.store._write_connection
        for one in chats:
            writer.set_progress_handler(lambda one=one: bool(steps.update([one.id])), 10)
            await say(one, "more")
            await park(client)
        writer.set_progress_handler(None)
    assert 0 < steps[chats[1].id] < 1.2 * steps[chats[0].id]


@pytest.mark.counts
@pytest.mark.usefixtures("only_when_told")
async def test_a_round_of_sleep_and_step_costs_the_same_after_ten_times_as_many():
    costs = []
    for rounds in (40, 400):
        async with testing.connect(autojump=False) as client:
            execution = await poll.start(rounds)
            await park(client)
            costs.append(await calls_of(client, client.clock.advance(60)))
            assert passes.pop(execution.id) == 1
            assert len(await execution.steps()) == 2 * rounds + 3
    assert costs[1] < 1.2 * costs[0]


@pytest.mark.counts
@pytest.mark.usefixtures("only_when_told")
async def test_a_vote_costs_the_same_among_ten_times_as_many_children():
    costs = []
    for many in (2 * LONG, 20 * LONG):
        async with testing.connect(autojump=False) as client:
            await batch.start(many)
            await park(client)
            costs.append(await calls_of(client, (await client.requests(limit=1)).items[0].approve(by="ann")))
    assert costs[1] < 1.2 * costs[0]


@pytest.mark.usefixtures("only_when_told")
async def test_whoever_awaits_a_parent_reads_none_of_its_children_at_a_vote(monkeypatch):
    async with testing.connect(autojump=False) as client:
        execution = await batch.start(3)
        await client.clock.settle()
        read, shown = [], type(client._engine.store.loop_reader).rows_for_display
        request = (await client.requests(limit=1)).items[0]
        client._engine.notices.on_wait = None  # the test kit looks for itself
        result = asyncio.create_task(execution.result())
        noting = lambda self, query, *rest: read.append(query) or shown(self, query, *rest)  # noqa: E731
        monkeypatch.setattr(type(client._engine.store.loop_reader), "rows_for_display", noting)
        await request.approve(by="ann")
        await client.clock.settle()
        result.cancel()
    assert "attention_below" in read
    assert "waiting_children" not in read


@pytest.mark.parametrize("many", [10, 100])
@pytest.mark.usefixtures("only_when_told")
async def test_a_replay_asks_once_about_all_its_children(many, monkeypatch):
    asked, ended_among = [], Reader.find_ended
    async with testing.connect(autojump=False, always_park=True) as client:
        await batch.start(many)
        await client.clock.settle()
        monkeypatch.setattr(Reader, "find_ended", lambda self, ids: asked.append(len(ids)) or ended_among(self, ids))
        await (await client.requests(limit=1)).items[0].approve(by="ann")
        await client.clock.settle()
    assert asked == [many]


async def test_children_that_are_approved_one_by_one_count_as_three_events_each(monkeypatch):
    many = 40
    monkeypatch.setattr(limits, "EVENTS_PER_RUN", 3 * many + 10)
    async with testing.connect(autojump=False) as client:
        execution = await batch.start(many)
        await park(client)
        for request in (await client.requests(kind="approval")).items:
            await request.approve(by="ann")
            await park(client)
        assert await execution.result == sum(range(many))


# ------------------------------------------------------------------ when a copy counts


async def test_a_warm_run_is_parked_in_the_store_and_is_not_replayed():
    async with testing.connect(autojump=False) as client:
        execution = await parked_chat(client)
        assert (await client._engine.find(execution.id)).owner is None
        await say(execution, "y", "bye")
        assert await execution.result == ["x"] * LONG + ["y"]
        assert (passes[execution.id], kept(client), client._engine.worker.claimer.free_slots) == (1, [], 100)


async def test_a_short_run_is_not_kept():
    async with testing.connect(autojump=False) as client:
        await parked_chat(client, 2)
        assert kept(client) == []


async def test_a_short_run_with_a_large_value_is_kept():
    async with testing.connect(autojump=False) as client:
        execution = await chat.start()
        await say(execution, "x" * 200_000)
        await park(client)
        assert kept(client) == [execution.id]


async def test_always_park_replays_a_long_run():
    async with testing.connect(autojump=False, always_park=True) as client:
        execution = await parked_chat(client)
        before = passes[execution.id]
        await say(execution, "bye")
        await execution.result
        assert passes[execution.id] == before + 1


async def test_a_copy_is_dropped_if_another_worker_has_executed_the_run():
    async with testing.connect(autojump=False) as first:
        execution = await parked_chat(first)
        first._engine.worker.accepts_runs = False
        async with testing.connect(beside=first) as second:
            await say(await second.get(execution.id), "there")
            await park(second)
        first._engine.worker.accepts_runs = True
        await say(execution, "here", "bye")
        assert await execution.result == ["x"] * LONG + ["there", "here"]
        assert passes[execution.id] == 3


async def test_a_copy_is_dropped_if_another_process_ends_the_run():
    async with testing.connect(autojump=False) as first:
        run_id, copies = (await parked_chat(first)).id, first._engine.worker.warm.copies
        first._engine.router.listeners.end(next(iter(copies)))  # no handle watches it
        async with testing.connect(beside=first, worker=False) as second:
            await (await second.get(run_id)).cancel(graceful=False)
            await until(lambda: not copies)


async def test_a_copy_is_dropped_if_the_workflow_was_defined_again():
    def define(ending):
        @workflow(name="warm.redefined")
        async def redefined(ctx: Context) -> str:
            await talk(ctx)
            return ending

        return redefined

    async with testing.connect(autojump=False) as client:
        execution = await parked_chat(client, flow=define("old"))
        define("new")
        await say(execution, "bye")
        assert await execution.result == "new"


async def test_a_copy_is_dropped_if_the_journal_has_another_past():
    async with testing.connect(autojump=False) as client:
        execution = await parked_chat(client)
        [copy] = client._engine.worker.warm
        last = copy.journal.last_event
        copy.journal.last_event = last._replace(at=last.at - 1)  # as after a failover that lost this commit
        await say(execution, "bye")
        assert await execution.result == ["x"] * LONG
        assert passes[execution.id] == 2


async def test_a_cancel_reaches_a_warm_run_and_its_cleanup():
    @workflow(name="warm.tidy")
    async def tidy(ctx: Context) -> None:
        try:
            await talk(ctx)
        finally:
            await ctx.step(echo, "tidied")

    async with testing.connect(autojump=False) as client:
        execution = await parked_chat(client, flow=tidy)
        await execution.cancel()
        with pytest.raises(RunCancelledError):
            await execution.result
        assert ((await execution.steps())[-1].result, passes[execution.id]) == ("tidied", 1)


async def test_a_pause_prolongs_the_sleep_of_a_warm_run():
    async with testing.connect(autojump=False) as client:
        execution = await poll.start(40)
        await park(client)
        before = len(await execution.steps())
        await execution.pause()
        await client.clock.advance(100)
        await execution.resume()
        await client.clock.advance(59)
        assert len(await execution.steps()) == before
        await client.clock.advance(1)
        assert (len(await execution.steps()), passes[execution.id]) == (before + 2, 1)


async def test_a_warm_run_times_out():
    async with testing.connect(autojump=False) as client:
        execution = await parked_chat(client, flow=chat.with_options(timeout=Timeout(ms=5_000, clock="wall")))
        await client.clock.advance(5)
        with pytest.raises(RunFailedError):
            await execution.result
        assert (passes[execution.id], kept(client)) == (1, [])


async def test_a_fork_leaves_the_copy_of_its_source_alone():
    async with testing.connect(autojump=False) as client:
        execution = await poll.start(40)
        await park(client)
        fork = await execution.fork(after_step="2")
        await client.clock.advance(180)
        assert (execution.status, fork.status, passes[execution.id]) == ("completed", "completed", 1)


async def test_a_message_that_a_lost_wait_returns_is_received_later():
    @workflow(name="warm.racing")
    async def racing(ctx: Context) -> list[int]:
        got = [await ctx.wait_for_message("n", int)]
        await ctx.wait_for_message("go")
        got.append((await ctx.first(ctx.wait_for_message("n", int), ctx.wait_for_message("n", int)))[1])
        return [*got, await ctx.wait_for_message("n", int), await ctx.wait_for_message("n", int)]

    async with testing.connect(autojump=False):
        execution = await racing.start()
        for number in range(4):
            await execution.send("n", number)
        await execution.send("go")
        assert await execution.result == [0, 1, 2, 3]


# ------------------------------------------------------------------ the bounds, and leaving memory


async def test_the_oldest_copy_gives_way_to_the_count(monkeypatch):
    monkeypatch.setattr(limits, "WARM_RUNS", 2)
    async with testing.connect(autojump=False) as client:
        chats = [await parked_chat(client) for _ in range(3)]
        assert kept(client) == [one.id for one in chats[1:]]
        await say(chats[0], "bye")
        assert await chats[0].result == ["x"] * LONG


async def test_the_oldest_copy_gives_way_to_the_size(monkeypatch):
    async with testing.connect(autojump=False) as client:
        await parked_chat(client)
        monkeypatch.setattr(limits, "WARM_BYTES", client._engine.worker.warm.size * 3 // 2)
        second = await parked_chat(client)
        await parked_chat(client, 2 * LONG)  # too large by itself
        assert kept(client) == [second.id]


async def test_a_copy_expires(monkeypatch):
    monkeypatch.setattr(limits, "WARM_MS", 0)
    async with testing.connect(autojump=False) as client:
        await parked_chat(client)
        assert (kept(client), client._engine.worker.warm.size) == ([], 0)


async def test_a_dropped_copy_is_freed_without_the_garbage_collector():
    async with testing.connect(autojump=False) as client:
        await batch.start(2 * LONG)
        await park(client)
        [copy] = map(weakref.ref, client._engine.worker.warm)
        gc.disable()
        try:
            client._engine.worker.warm.clear()
            await client.clock.settle()
            assert copy() is None
        finally:
            gc.enable()


@pytest.mark.parametrize("ending", ["close", "crash"])
async def test_no_task_of_a_copy_outlives_its_client(ending):
    before = asyncio.all_tasks()
    async with testing.connect(autojump=False) as client:
        execution = await batch.start(2 * LONG)
        await park(client)
        assert kept(client) == [execution.id]
        await getattr(client, ending)()
        assert asyncio.all_tasks() == before


async def test_a_lock_is_released_when_a_long_run_is_parked():
    lock = asyncio.Lock()

    @workflow(name="warm.locking")
    async def locking(ctx: Context) -> None:
        async with lock:
            await ctx.gather(talk(ctx))

    async with testing.connect(autojump=False) as client:
        await parked_chat(client, flow=locking)
        assert (lock.locked(), kept(client)) == (False, [])


async def test_code_in_a_host_is_not_kept():
    @workflow(name="warm.hosting")
    async def hosting(ctx: Context) -> None:
        await talk(ctx)
        await ctx.host(talk(ctx))

    async with testing.connect(autojump=False) as client:
        execution = await parked_chat(client, flow=hosting)
        assert kept(client) == [execution.id]
        await say(execution, "bye")
        await park(client)
        assert (kept(client), client._engine.worker.attempts) == ([], {})


BLOCKS = {
    "await wait": False,
    "try: await wait\nexcept InputExpiredError: pass": False,
    "try: await wait\nexcept (KeyError, asyncio.CancelledError) as error: pass\nexcept Exception: pass": False,
    "try: 1 / 0\nexcept ZeroDivisionError as error: await wait": False,
    "with contextlib.suppress(KeyError): await wait": False,
    "with lock(): pass\nawait wait": False,
    "async for _ in lines(): await wait": False,
    "with lock(): await wait": True,
    "with contextlib.suppress(KeyError), lock(): await wait": True,
    "async with asyncio.Lock(): await wait": True,
    "with lock():\n try: await wait\n except KeyError: pass": True,
    "try: await wait\nfinally: print": True,
    "try: await wait\nfinally: wait.log()": True,
    "try: await wait\nexcept KeyError: pass\nfinally: print": True,
    "try: await wait\nexcept: raise": True,
    "try: await wait\nexcept KeyError: pass\nexcept BaseException: raise": True,
    "async for _ in guarded(wait): pass": True,
    "for _ in rows():\n await wait": True,
    "for _ in enumerate(zip([1], rows())):\n await wait": True,
    "for _ in (row for row in rows()):\n await wait": True,
    "for _ in (row for row in [1]):\n await wait": False,
    "async for _ in guarded(ready()):\n await wait": True,
    "unread = rows()\nawait wait": False,
}


@pytest.mark.parametrize(("block", "expected"), BLOCKS.items())
def test_cleanup_is_found_where_code_waits(block, expected):
    class Suspended:
        def __await__(self):
            yield

        def log(self):
            pass

    async def lines():
        yield

    async def guarded(wait):
        with contextlib.ExitStack():
            yield await wait

    async def ready():
        pass

    def rows():
        with contextlib.ExitStack():
            yield

    names = {
        "rows": rows,
        "ready": ready,
        "asyncio": asyncio,
        "contextlib": contextlib,
        "InputExpiredError": InputExpiredError,
    }
    names |= {"lock": contextlib.ExitStack, "lines": lines, "guarded": guarded}
    exec("async def code(wait):\n " + block.replace("\n", "\n "), names)
    code = names["code"](Suspended())
    code.send(None)
    assert has_cleanup(code, Context) is expected
    with pytest.raises(StopIteration):
        code.send(None)


# ------------------------------------------------------------------ a cold replay


@contextlib.asynccontextmanager
async def counting_rounds():
    """Gives a function that returns the number of this round of the event loop."""
    rounds = 0

    async def count():
        nonlocal rounds
        while True:
            rounds += 1
            await asyncio.sleep(0)

    counter = asyncio.create_task(count())
    yield lambda: rounds
    counter.cancel()


@pytest.fixture
def _slow_machine(monkeypatch):
    """Each operation of a replay takes longer than its slice."""
    for module in ("journal", "pacing"):
        monkeypatch.setattr(f"osprotocol._runtime.core.{module}.SLICE_S", -1)


@pytest.mark.usefixtures("_slow_machine")
async def test_a_replay_lets_the_loop_go_on_between_its_operations():
    at = []

    @workflow(name="warm.stepping")
    async def stepping(ctx: Context) -> None:
        at.clear()
        for _ in range(20):
            await ctx.step(echo, "")
            at.append(now())
        await ctx.wait_for_approval("Go on?")

    async with counting_rounds() as now, testing.connect(always_park=True) as client:
        execution = await stepping.start()
        await client.clock.settle()
        await execution.approve(by="ann")
        await execution.result
    assert max(Counter(at).values()) <= 2


@pytest.mark.usefixtures("_slow_machine")
async def test_many_branches_are_replayed_in_several_rounds_and_in_their_first_order():
    seen = []

    async def inner(name):
        seen[-1].append((name, now()))

    async def outer(ctx, number):
        await inner(f"{number} begins")
        await ctx.gather(*[inner(f"{number}.{one}") for one in range(number % 3)])
        await inner(f"{number} has joined")
        await ctx.step(echo, "")

    @workflow(name="warm.nested")
    async def nested(ctx: Context) -> None:
        seen.append([])
        await ctx.gather(*[outer(ctx, number) for number in range(50)])
        await ctx.wait_for_approval("Go on?")

    async with counting_rounds() as now, testing.connect(always_park=True) as client:
        execution = await nested.start()
        await client.clock.settle()
        await execution.approve(by="ann")
        await execution.result
    live, replayed = seen
    assert [name for name, _ in replayed] == [name for name, _ in live]
    assert max(Counter(at for _, at in replayed).values()) <= 16


async def test_a_long_journal_is_read_in_several_rounds(monkeypatch):
    read, read_page = Counter(), JournalReader.read
    monkeypatch.setattr(journal_loader, "_PAGE_SIZE", 20)
    async with counting_rounds() as now, testing.connect(autojump=False) as client:
        execution = await parked_chat(client)
        client._engine.worker.warm.clear()
        noting = lambda reader, page: read.update({now(): len(page)}) or read_page(reader, page)  # noqa: E731
        monkeypatch.setattr(JournalReader, "read", noting)
        await say(execution, "bye")
        assert await execution.result == ["x"] * LONG
    assert max(read.values()) == 20 < read.total()


@pytest.mark.parametrize("is_graceful", [True, False])
async def test_a_cancel_while_the_journal_is_read_ends_the_run(is_graceful, monkeypatch):
    monkeypatch.setattr(journal_loader, "_PAGE_SIZE", 1)
    async with testing.connect(autojump=False) as client:
        execution, worker = await parked_chat(client), client._engine.worker
        worker.warm.clear()
        await say(execution, "more")
        assert [attempt.scheduler.root for attempt in worker.attempts.values()] == [None]
        await execution.cancel(graceful=is_graceful)
        await client.clock.settle()
        assert (execution.status, worker.attempts, worker.claimer.free_slots) == ("cancelled", {}, 100)


@pytest.mark.parametrize("damage", ["UPDATE journal SET value = '1'", "DELETE FROM journal"])
async def test_damage_in_a_long_journal_is_brought_to_a_person(damage):
    async with testing.connect(autojump=False) as client:
        execution = await parked_chat(client)
        client._engine.worker.warm.clear()
        with contextlib.closing(apsw.Connection(str(client.path))) as database:
            database.execute(f"{damage} WHERE number = 50")
        await say(execution, "more")
        await client.clock.settle()
        [request] = (await client.requests(kind="attention")).items
        assert (request.payload, passes[execution.id]) == ({"reason": "damaged"}, 1)
