"""What the console says of runs that wait for a message, for a place under a limit, or for their time."""

import re
from datetime import timedelta

import pytest

from osprotocol import Context, workflow
from osprotocol.protocol.limit import Limit
from tests.server.security.world import World, world

pytestmark = pytest.mark.slow


@workflow(name="wait-message")
async def message(ctx: Context, order: str) -> str:
    return await ctx.wait_for_message("paid", str, key=order, timeout=timedelta(days=3))


@workflow(name="wait-place", limit=Limit(runs=1))
async def place(ctx: Context) -> None:
    await ctx.wait_for_message("go")


@workflow(name="wait-child")
async def parent(ctx: Context) -> str:
    return await ctx.run(message, "order-8")


async def text_of(made: World, path: str, person: str = "viewer") -> str:
    """A page as text, without its tags."""
    answer = await (await made.browser(person)).get(path)
    assert answer.status_code == 200, answer.text
    return " ".join(re.sub(r"<[^>]*>", " ", answer.text).split())


async def test_a_run_says_for_which_message_it_waits() -> None:
    """With its name, key and deadline, on its page and in the list; nobody is asked to answer it."""
    async with world() as made:
        run_id = await made.start("operator", "wait-message", "order-7")
        for person in ("viewer", "operator", "approver", "admin"):
            page = await text_of(made, f"/runs/{run_id}", person)
            assert "Waiting for message paid with key order-7" in page
            assert "No requests for you" in await text_of(made, "/inbox", person)
        assert "message paid" in await text_of(made, "/runs")
        await text_of(made, "/")
        browser = await made.browser("approver")
        (wait,) = (await made.client.get(run_id)).waiting_on
        assert (await browser.get(f"/requests/{wait.request_id}")).status_code == 404
        for tab in ("requests", "events", "values", "logs"):
            await text_of(made, f"/runs/{run_id}?tab={tab}", "operator")


async def test_a_run_says_what_its_child_waits_for() -> None:
    """As for any other wait of a child."""
    async with world() as made:
        run_id = await made.start("operator", "wait-child", None)
        assert "paid in child run" in await text_of(made, f"/runs/{run_id}")


async def test_a_run_that_begins_later_says_when() -> None:
    """In place of a worker that it would wait for."""
    async with world() as made:
        run = await made.client.create_run(message.with_options(start_at=timedelta(hours=2)), "7").start()
        assert "Starts in 2 h" in await text_of(made, f"/runs/{run.id}")


async def test_a_run_in_line_says_who_has_the_place() -> None:
    """And how many are before it."""
    async with world() as made:
        runs = [await made.start("operator", "wait-place", None) for _ in range(3)]
        page = (await (await made.browser("viewer")).get(f"/runs/{runs[2]}")).text
        assert f'href="/runs/{runs[0]}"' in page
        assert "1 ahead in line" in page
        assert "next in line" in (await (await made.browser("viewer")).get(f"/runs/{runs[1]}")).text
        assert "a place" in await text_of(made, "/runs")


_ACCOUNT = Limit(1, name="account", key=lambda account: account[0])


@workflow(name="wait-credit", limit=_ACCOUNT)
async def credit(ctx: Context, account: str) -> None: ...


@workflow(name="wait-transfer", limit=_ACCOUNT)
async def transfer(ctx: Context, account: str) -> None:
    await ctx.wait_for_message("go", key="transfers")
    await ctx.run(credit, account[1])


async def test_today_shows_a_deadlock_once() -> None:
    """With the runs that hold the places."""
    async with world() as made:
        runs = [await made.start("operator", "wait-transfer", accounts) for accounts in ("ab", "ba")]
        await made.client.send("go", key="transfers")
        await made.client.clock.settle()
        page = await text_of(made, "/today")
        assert "places in 1 deadlock." in page
        assert all(run_id in page for run_id in runs)
