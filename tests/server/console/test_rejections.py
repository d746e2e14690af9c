"""An unread rejection in the console."""

import pytest

from tests.runtime.sagas.effects import done, forget, note, question, start
from tests.server.console.reading import send
from tests.server.console.visits import opened
from tests.server.security.world import world

__all__ = ["forget"]

pytestmark = pytest.mark.slow


async def test_the_button_says_that_it_continues_in_spite_of_the_rejection():
    async def code(ctx):
        await ctx.wait_for_approval("Pay?")
        await ctx.step(note, "paid")

    async with world() as made:
        run = await start(made.client, code)
        await run.reject()
        request = await question(made.client, run)
        browser, page = await opened(made, "operator", f"/requests/{request.id}")
        assert ("Continue anyway" in page, "Try again" in page, "enter its result" in page) == (True, False, False)
        assert (await send(browser, page, f"/requests/{request.id}/answer", "retry")).status_code == 303
        assert (await run.wait(), done) == ("completed", ["paid"])
