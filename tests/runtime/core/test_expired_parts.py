"""Parts outlast their step by a minute. A later reader gets a gap if, and only if, it has missed some."""

from contextlib import aclosing
from datetime import timedelta
from unittest import mock

import pytest

from osprotocol import Context, connect, current_step, step, task, workflow
from osprotocol._engine.views.stream import StreamReader
from osprotocol._engine.worker.membership import reap
from osprotocol._foundation import limits
from tests.conformance.scenarios.stream import ONCE_MORE, read, say, told
from tests.postgres.conftest import server  # noqa: F401
from tests.processes.waiting import until
from tests.served import Served

_proceed: set[str] = set()
"""The runs whose step may send its tail."""


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def url(request, tmp_path):
    if request.param == "sqlite":
        return str(tmp_path / "runs.db")
    from tests.postgres.harness import new_schema

    return f"{request.getfixturevalue('server').url}?schema={new_schema()}"


@task(name="expired.halting")
async def halting(head: str = "head", tail: tuple[str, ...] = ("tail",)) -> None:
    await say(head)
    await until(lambda: current_step().run_id in _proceed)
    await say(*tail)


@workflow(name="expired.steps")
async def steps(ctx: Context, words: list[str]) -> None:
    for word in words:
        await ctx.step(say, word)


@step(retry=ONCE_MORE)
async def stutter() -> None:
    await say(current_step().attempt)
    if current_step().attempt == 1:
        raise ConnectionError


@workflow(name="expired.mixed")
async def mixed(ctx: Context) -> None:
    await ctx.step(say, "a", "b")
    ctx.publish(stage=1)
    await ctx.gather(ctx.step(say, "c"), ctx.step(say, "d"))
    await ctx.run(steps, ["of the child"])
    await ctx.step(stutter)
    ctx.publish(stage=2)


def count(client, table="parts"):
    [(rows,)] = client._engine.store.loop_reader.rows(f"SELECT count(*) FROM {table}")
    return rows


def a_minute_later():
    return mock.patch.object(limits, "ENDED_PARTS_MS", 0)


async def expire(client):
    with a_minute_later():
        client._engine.worker.running.parts._delete_expired()
    await client._engine.writer.drain()


async def finish(execution):
    _proceed.add(execution.id)
    await execution.result


@pytest.mark.parametrize(("age_s", "expected"), [(59, "a"), (60, "gap")])
async def test_parts_last_a_minute(url, age_s, expected):
    async with connect(url) as client:
        await finish(execution := await steps.start(["a"]))
        parts = client._engine.worker.running.parts
        with mock.patch.object(parts._loop, "time", return_value=parts._expiring[0].ended_s + age_s + 0.001):
            parts._delete_expired()
        await client._engine.writer.drain()
        assert told(await read(execution)) == [expected, "end"]


@pytest.mark.parametrize(("tail", "expected"), [(("tail",), ["gap", "end"]), ((), ["end"])])
async def test_a_stalled_reader_gets_a_gap_only_for_a_tail_that_it_missed(url, tail, expected):
    async with connect(url) as client:
        execution = await halting.start("head", tail)
        async with aclosing(execution.stream()) as items:
            await anext(items)
            await finish(execution)
            await expire(client)
            assert told([item async for item in items]) == expected


async def test_each_cursor_gives_a_gap_exactly_if_parts_after_it_were_deleted(url):
    async with connect(url) as client:
        await finish(execution := await mixed.start())
        items = await read(execution)
        assert told(items) == ["a", "b", "state", "c", "d", 1, "discard", 2, "state", "end"]
        parts = client._engine.worker.running.parts
        while parts._expiring:
            parts._delete_oldest()
            await client._engine.writer.drain()
            for number, item in enumerate(items, 1):
                rest = await read(execution, item.cursor)
                missed = {later.kind for later in items[number:] if later not in rest}
                assert missed == ({"part"} if "gap" in told(rest) else set()), (item, told(rest))
        assert count(client) == 0


async def test_the_deleted_end_of_a_second_try_discards_nothing(url):
    async with connect(url) as client:
        await finish(execution := await mixed.start())
        *_, last_part, _, _ = await read(execution)
        await expire(client)
        assert told(await read(execution, last_part.cursor)) == ["state", "end"]


async def test_a_reader_over_http_gets_the_gap_once(url):
    async with connect(url) as client, Served(client) as served:
        token = await served.token_of("ann")
        await finish(execution := await client.start(steps, ["a", "b"]))
        async with connect(served.url, token=token.secret) as remote:
            execution = await remote.get(execution.id)
            first, last, end = await read(execution)
            await expire(client)
            gap, _ = await read(execution, first.cursor)
            assert gap.kind == "gap"
            assert await read(execution, gap.cursor) == await read(execution, last.cursor) == [end]


async def test_a_gap_does_not_release_the_first_half_of_a_secret(url):
    async with connect(url) as client:
        execution, engine = await halting.start("key sk-0123456789", ("abcdefghij",)), client._engine
        await read(execution, count=1)
        reader = StreamReader(await engine.find(execution.id), None, fully=True)
        assert told(await engine.readers.read_small(reader.read)) == ["key "]
        await finish(execution)
        await expire(client)
        *items, _ = await engine.readers.read_small(reader.read)
        assert told(items) == ["gap"]


async def test_the_oldest_parts_make_room_within_the_minute(url, monkeypatch):
    monkeypatch.setattr(limits, "ENDED_PART_BYTES", 25_000)
    words = [letter * 10_000 for letter in "abcd"]
    async with connect(url):
        await finish(execution := await steps.start(words))
        assert told(await read(execution)) == ["gap", *words[2:], "end"]


async def test_many_steps_leave_two_markers(url):
    async with connect(url) as client:
        await finish(await steps.start(list("abcdef")))
        await expire(client)
        assert (count(client), count(client, "kept_parts")) == (0, 2)


@pytest.mark.parametrize("is_expired", [False, True])
async def test_a_pruned_run_leaves_neither_parts_nor_markers(url, is_expired):
    async with connect(url) as client:
        await finish(await steps.start(["a"]))
        if is_expired:
            await expire(client)
        await client.prune(older_than=timedelta(0))
        assert count(client) == 0
        await expire(client)
        assert count(client, "kept_parts") == 0


async def test_a_reader_gets_what_a_step_sent_while_its_worker_stopped(url):
    async with connect(url, worker=False) as client, connect(url) as worker:
        await read(execution := await client.start(halting), count=1)
        _proceed.add(execution.id)
        await worker.close()
        assert told(await read(execution, count=2)) == ["head", "tail"]


async def test_the_parts_of_a_dead_worker_outlast_it(url):
    async with connect(url) as client:
        await finish(execution := await steps.start(["a"]))
        engine = client._engine
        await engine.writer.execute(lambda transaction: reap(transaction, engine.worker.key, 0, "dead"))
        assert told(await read(execution)) == ["a", "end"]


async def test_a_sweep_deletes_the_parts_of_a_worker_that_is_gone_but_none_of_a_running_step(url):
    async with connect(url, grace=0):
        await read(execution := await halting.start(), count=1)
    async with connect(url) as client:
        execution, sweeps = await client.get(execution.id), client._engine._membership._leftover_parts
        await sweeps.check()  # too soon
        items = await read(execution, count=3)
        assert told(items) == ["head", "discard", "head"]
        with a_minute_later():
            await sweeps.check()
            await sweeps.check()
        await finish(execution)
        assert told(await read(execution)) == ["gap", "head", "tail", "end"]
        assert told(await read(execution, items[0].cursor)) == ["discard", "head", "tail", "end"]


async def test_a_short_script_deletes_the_parts_that_an_earlier_one_left(url):
    async with connect(url):
        await finish(execution := await steps.start(["a"]))
    with a_minute_later():
        async with connect(url):
            pass
    async with connect(url, worker=False) as client:
        assert told(await read(await client.get(execution.id))) == ["gap", "end"]
