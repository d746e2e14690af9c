"""A stopped branch puts its message back. The retry of that branch consumes it once."""

import pytest

from osprotocol import Context, Retry, testing, workflow


@pytest.mark.parametrize("is_automatic", [True, False])
@pytest.mark.parametrize("is_recorded", [True, False])
async def test_a_retry_consumes_a_returned_message_once(is_automatic, is_recorded):
    bugs = [ValueError("fixed before the retry")]

    async def check(ctx):
        await ctx.wait_for_message("go")
        if bugs:
            raise bugs.pop()

    @workflow(name="returned.reader", retry=Retry(attempts=int(is_automatic), delay_ms=100))
    async def reader(ctx: Context) -> list[str]:
        note = ctx.wait_for_message("note")
        # A race records one outcome at a time.
        await ctx.gather(check(ctx), note if is_recorded else ctx.first(note, ctx.sleep(600)))
        return [await ctx.wait_for_message("note")]

    async with testing.connect(autojump=False) as client:
        run = await reader.start()
        await client.clock.advance(5)
        await run.pause()
        await run.send("go", "now")
        await run.send("note", "first")
        await run.resume()
        await client.clock.advance(5)
        run = run if is_automatic else await run.retry()
        await client.clock.advance(5)
        await run.send("note", "second")
        assert await run.result == ["second"]
