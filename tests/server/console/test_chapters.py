"""The page of a run that has begun again: which chapter it is in, and what is left of the earlier ones."""

from osprotocol import Context, step, workflow
from tests.server.console.visits import opened, text_of
from tests.server.security.world import world


@step
async def greet(name: str) -> str:
    return f"hello {name}"


@workflow(name="page-chapters")
async def greeting(ctx: Context, names: list[str]) -> str:
    greeted = await ctx.step(greet, names[0])
    if len(names) > 1:
        await ctx.continue_with(names[1:])
    return greeted


async def test_a_run_shows_the_chapter_that_it_is_in() -> None:
    """With its number, its steps and its input; the events tell where each chapter began."""
    async with world() as made:
        execution = await made.client.start(greeting, ["ann", "bob", "cleo"])
        assert await execution.result == "hello cleo"
        browser, page = await opened(made, "viewer", f"/runs/{execution.id}")
        assert "Chapter 3 , began" in text_of(page)
        assert page.count("data-row") == 1
        values = text_of((await browser.get(f"/runs/{execution.id}?tab=values")).text)
        assert "cleo" in values
        assert "ann" not in values
        events = text_of((await browser.get(f"/runs/{execution.id}?tab=events")).text)
        assert ["chapter 2" in events, "chapter 3" in events] == [True, True]
