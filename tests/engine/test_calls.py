"""Calls and state beside the other tools: deleting, the blocking client and the verifier."""

import pytest

from osprotocol import Context, testing, workflow
from osprotocol._client.engine_access import engine_of


@workflow(name="doubling")
async def doubling(ctx: Context) -> str:
    call = await ctx.wait_for_call("double", str)
    ctx.publish(last=call.value)
    call.reply(call.value * 2)
    return "done"


@pytest.mark.parametrize("size", [1, 70_000])
async def test_deleting_a_run_erases_its_calls_and_replies(size):
    async with testing.connect() as client:
        execution = await doubling.start()
        await execution.call("double", "x" * size)
        await execution.result
        await client.delete(execution.id)
        rows = engine_of(client).store.here.rows
        assert rows("SELECT value, answer FROM messages") == [("null", None)]
        assert rows("SELECT digest FROM large_values") == []


def test_blocking_code_calls_a_run_and_reads_its_state():
    with testing.blocking() as runs:
        run = runs.start(doubling)
        assert (run.call("double", "a"), run.state()) == ("aa", {"last": "a"})


async def test_a_scripted_message_serves_as_a_call():
    assert await testing.Verifier(messages=[testing.Message("double", "a")]).verify(doubling) == "done"
