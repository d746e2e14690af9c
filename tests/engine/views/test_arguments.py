"""Excerpts and searches of arguments: secrets without the code, cut values, pages and growth."""

import pytest

from osprotocol import Context, connect, workflow
from osprotocol._engine.views import lists
from osprotocol._foundation.clock import to_datetime
from osprotocol.engine import Filter
from osprotocol.errors import InvalidOptionError
from osprotocol.workflow import known_workflows
from tests.conformance.scenarios.arguments import TOKEN, Card
from tests.sqlite.measures import growth
from tests.store.growth import growing, opened


@workflow(name="arguments_pay")
async def pay(ctx: Context, card: Card) -> None: ...


@workflow(name="arguments_cut")
async def cut(ctx: Context, password: str, note: str, rest: str) -> None: ...


async def test_a_process_without_the_workflow_hides_its_declared_secrets(tmp_path, monkeypatch):
    async with connect(tmp_path / "runs.db") as client:
        await (await pay.start(Card(holder="Kim", pin="9876"))).result
    monkeypatch.delitem(known_workflows(), pay.name)
    async with opened(tmp_path / "runs.db") as (client, _):
        assert [run.excerpt async for run in client.runs()] == ["holder=Kim, pin=[redacted]"]
        assert not (await client.runs(arguments="9876")).items


@pytest.mark.parametrize(("before", "after"), [(1_960, 0), (472, 70_000)])
async def test_an_excerpt_has_no_part_of_a_token_at_which_the_input_was_cut(tmp_path, before, after):
    async with opened(tmp_path / "runs.db") as (client, _):
        await cut.start("x" * before, f"use {TOKEN}", "x" * after)
        assert [run.excerpt async for run in client.runs()] == ["password=[redacted], note=use"]


async def test_pages_of_a_search_have_each_match_once(tmp_path, monkeypatch):
    monkeypatch.setattr(lists, "INPUTS_AT_ONCE", 7)
    async with opened(tmp_path / "runs.db") as (client, _):
        await client.start_many(growing, range(30))
        first = await client.runs(arguments="number=1", limit=4)
        rest = await client.runs(arguments="number=1", cursor=first.next_cursor)
        assert [run.excerpt for run in (*first, *rest)] == [f"number={one}" for one in (*range(19, 9, -1), 1)]
        assert first.items[0] == (await client.get(first.items[0].id)).snapshot


@pytest.mark.parametrize("words", ["", " ", 4711])
async def test_a_search_without_words_cancels_nothing(tmp_path, words):
    async with opened(tmp_path / "runs.db") as (client, _):
        with pytest.raises(InvalidOptionError):
            await client.cancel_many(arguments=words)


async def test_a_search_without_a_match_reads_no_older_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(lists, "INPUTS_AT_ONCE", 5)
    since = []

    async def fill(client, rows):
        await client.start_many(growing, range(rows))
        since.append(to_datetime(client._engine.clock.now()))
        await client.start_many(growing, range(10))

    def read(engine):
        page = lists.RunPage(Filter(arguments="4711", started_after=since[-1]), 50, None, engine.store.dialect)
        while not page.read(engine.store.loop_reader):
            pass

    assert await growth(tmp_path, fill, read) < 1.1
