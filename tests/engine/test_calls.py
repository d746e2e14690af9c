"""Calls and state beside the other tools: deleting, the blocking client and the verifier."""

import pytest

from osprotocol import Context, RunStatus, step, testing, workflow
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
        rows = engine_of(client).store.loop_reader.rows
        assert rows("SELECT value, answer FROM messages") == [("null", None)]
        assert rows("SELECT digest FROM large_values") == []


def test_blocking_code_calls_a_run_and_reads_its_state():
    with testing.blocking() as runs:
        run = runs.start(doubling)
        assert (run.call("double", "a"), run.state()) == ("aa", {"last": "a"})


@pytest.mark.slow
async def test_a_scripted_message_serves_as_a_call():
    assert await testing.Verifier(messages=[testing.Message("double", "a")]).verify(doubling) == "done"


async def test_a_fork_of_a_retry_gets_the_messages_after_its_step_again():
    @workflow(name="three-words")
    async def flow(ctx: Context) -> list[str]:
        first = await ctx.wait_for_message("word")
        await ctx.step(step(name="note")(lambda: None))
        second = await ctx.wait_for_call("word", timeout=60)
        second.reply()
        return [first, second.value, await ctx.wait_for_message("word")]

    async with testing.connect(autojump=False) as client:
        source = await flow.start()
        await source.send("word", "one")
        await source.call("word", "two")
        await source.cancel()
        await source.wait()
        retry = await source.retry()
        await retry.send("word", "three")
        await retry.result
        fork = await retry.fork(after_step="note")
        await client.clock.advance(120)
        assert await fork.result == ["one", "two", "three"]


@pytest.mark.parametrize(("value", "errors"), [("fine", 0), (float("nan"), 1)])
async def test_an_error_in_the_cleanup_of_a_cancelled_run_is_logged(value, errors):
    @workflow(name=f"last-word-{errors}")
    async def flow(ctx: Context) -> None:
        try:
            while True:
                (await ctx.wait_for_call("ping")).reply()
        finally:
            ctx.publish(last=value)

    async with testing.connect():
        execution = await flow.start()
        await execution.call("ping")
        await execution.cancel()
        assert await execution.wait() is RunStatus.CANCELLED
        lines = [line.message.split(": ")[:2] for line in await execution.read_logs()]
        raised = ["the cleanup after the cancel failed", "InvalidValueError"]
        assert lines == [raised, ["the cleanup did not finish", "it raised InvalidValueError"]] * errors
