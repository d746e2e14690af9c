"""The page of a long run, and its steps in pages."""

import re
from contextlib import suppress

import pytest

from osprotocol import Context, Retry, workflow
from osprotocol._sqlite.reader import SqliteReader
from osprotocol.errors import RunFailedError, StepFailedError
from tests.server.security.world import world

pytestmark = pytest.mark.slow


async def work(number: int) -> int:
    if number < 0:
        raise ValueError("negative")
    return number


@workflow(name="long_plain")
async def plain(ctx: Context, steps: int) -> None:
    await ctx.map(work, range(steps))
    await ctx.step(work, -1)


@workflow(name="long_mixed", retry=Retry(attempts=2, delay_ms=60_000))
async def mixed(ctx: Context) -> None:
    with suppress(StepFailedError, ValueError):
        await ctx.step(work, -2)
    await ctx.gather(ctx.sleep(10), ctx.map(work, range(5)), ctx.sleep(5))
    await ctx.gather(ctx.wait_for_approval("go?"), ctx.run(plain, 1))


async def test_pages_of_steps_add_up_to_the_whole_list_at_any_time():
    async with world() as made, made.http("viewer") as http:

        async def check(run_id):
            path = f"/api/v1/runs/{run_id}/steps"
            for limit in (1, 4):
                items, cursor = [], 0
                while cursor is not None:
                    page = (await http.get(path, params={"limit": limit, "cursor": cursor})).json()
                    items, cursor = items + page["items"], page["nextCursor"]
                assert items == (await http.get(path)).json()["items"]

        run = await mixed.start()
        for seconds in (6, 6, 600):
            await made.client.clock.advance(seconds)
            await check(run.id)
        retried = await run.retry()
        await made.client.clock.advance(600)
        await check(retried.id)


@pytest.mark.usefixtures("only_when_told")
async def test_a_long_run_shows_its_end_and_reads_no_more_than_a_short_one(monkeypatch):
    counts, real = [], SqliteReader.rows_for_display

    def counted(*arguments):
        counts.append(len(rows := real(*arguments)))
        return rows

    async with world() as made, made.http("operator") as http:
        short, long = [await made.start("operator", "long_plain", steps) for steps in (500, 2_100)]
        for run_id in (short, long):
            with pytest.raises(RunFailedError):
                await (await made.client.get(run_id)).result
        monkeypatch.setattr(SqliteReader, "rows_for_display", counted)

        async def rows_read(path):
            counts.clear()
            assert (await http.get(path)).status_code == 200
            return sum(counts)

        for path in ("/runs/{}", "/api/v1/runs/{}/steps?limit=50"):
            assert await rows_read(path.format(long)) < 1.5 * await rows_read(path.format(short))
        page = (await http.get(f"/runs/{long}")).text
        assert "ValueError: negative" in page
        whole = re.search(r'href="([^"]+)" data-swap>Show the whole run', page)[1]
        assert "2,100 steps are done" in (await http.get(whole)).text
