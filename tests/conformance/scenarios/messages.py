"""Messages from outside: what the code of a run waits for without asking a person."""

import asyncio
from datetime import timedelta
from typing import Literal

from pydantic import BaseModel

from osprotocol.context import Context
from osprotocol.errors import (
    CallError,
    InputExpiredError,
    InvalidAnswerError,
    InvalidOptionError,
    InvalidTransitionError,
    RequestNotFoundError,
    RunFailedError,
)
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions, RunStatus
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, Latch, Shaky, refused
from tests.conformance.scenarios.scenario import scenario


class Payment(BaseModel):
    type: Literal["paid"]
    cents: int


@scenario(8)
async def a_message_continues_the_runs_that_wait_for_it(h: Harness) -> None:
    """A message is given to every run that waits for its name and key, and sending says how many those were."""

    @h.workflow
    async def flow(ctx: Context, order: str) -> int:
        paid = await ctx.wait_for_message("payment", Payment, key=order)
        return paid.cents

    first, second, other = await h.start(flow, "7"), await h.start(flow, "7"), await h.start(flow, "8")
    assert await h.status(first) is RunStatus.AWAITING
    assert [wait.kind for wait in first.waiting_on] == ["message"]
    assert await h.client.send("payment", {"type": "paid", "cents": 500}, key="7") == 2
    assert (await h.result(first), await h.result(second)) == (500, 500)
    assert await h.status(other) is RunStatus.AWAITING


@scenario(8)
async def a_message_may_come_before_the_wait(h: Harness) -> None:
    """A message that nobody waits for yet is kept for the run that comes to its wait later."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.wait_for_approval("go?")
        return str(await ctx.wait_for_message("photo"))

    execution = await h.start(flow)
    assert await execution.send("photo", "cat.png") is False
    await execution.approve()
    assert await h.result(execution) == "cat.png"


@scenario(8)
async def a_message_from_before_the_run_is_not_for_it(h: Harness) -> None:
    """A run gets no message that was sent before it was accepted."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        return str(await ctx.wait_for_message("price", key="tea"))

    await h.client.send("price", "old", key="tea")
    await h.advance(0.001)
    execution = await h.start(flow)
    await h.client.send("price", "new", key="tea")
    assert await h.result(execution) == "new"


@scenario(8)
async def messages_come_in_order_one_for_each_wait(h: Harness) -> None:
    """Several messages are given out in the order in which they were sent, one for each wait."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        await ctx.wait_for_approval("go?")
        return [await ctx.wait_for_message("word", str) for _ in range(3)]

    execution = await h.start(flow)
    for word in ("one", "two"):
        await execution.send("word", word)
    await execution.approve()
    await h.settle()
    await execution.send("word", "three")
    assert await h.result(execution) == ["one", "two", "three"]


@scenario(8)
async def two_waits_at_once_get_two_messages(h: Harness) -> None:
    """A run that waits twice for the same gets each message once."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        return list(await ctx.gather(ctx.wait_for_message("word", str), ctx.wait_for_message("word", str)))

    execution = await h.start(flow)
    await execution.send("word", "one")
    await execution.send("word", "two")
    assert sorted(await h.result(execution)) == ["one", "two"]


@scenario(8)
async def the_same_message_again_counts_once(h: Harness) -> None:
    """A message that is sent again under its sender's id changes nothing."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        return [await ctx.wait_for_message("word", str) for _ in range(2)]

    execution = await h.start(flow)
    assert await execution.send("word", "one", id="m1") is True
    assert await execution.send("word", "one", id="m1") is False
    await h.settle()
    await execution.send("word", "two", id="m2")
    assert await h.result(execution) == ["one", "two"]


@scenario(8)
async def a_message_of_another_form_is_passed_over(h: Harness) -> None:
    """A message that does not fit the type is left to others; the run waits on, and its log names the field."""

    @h.workflow
    async def flow(ctx: Context) -> int:
        return (await ctx.wait_for_message("payment", Payment, key="7")).cents

    execution = await h.start(flow)
    assert await h.client.send("payment", {"type": "refused", "cents": 1}, key="7") == 0
    assert await h.client.send("payment", {"type": "paid", "cents": 2}, key="7") == 1
    assert await h.result(execution) == 2
    assert any("$.type" in line for line in await h.log(execution))


@scenario(8)
async def a_message_to_one_run_has_to_fit(h: Harness) -> None:
    """Whoever sends to a run that waits is told when the message has the wrong form, and nothing is kept."""

    @h.workflow
    async def flow(ctx: Context) -> int:
        return await ctx.wait_for_message("number", int)

    execution = await h.start(flow)
    with refused(InvalidAnswerError):
        await execution.send("number", "seven")
    await execution.send("number", 7)
    assert await h.result(execution) == 7


@scenario(8)
async def nothing_can_be_sent_to_a_run_that_has_ended(h: Harness) -> None:
    """A message to a final run is refused."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    execution = await h.start(flow)
    await h.result(execution)
    with refused(InvalidTransitionError):
        await execution.send("photo", 1)


@scenario(8)
async def sending_to_a_retried_run_names_its_retry(h: Harness) -> None:
    """The error of a message or a call says where the work continues."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        raise ValueError("down")

    failed = await h.start(flow)
    await h.error(failed, RunFailedError)
    retry = await failed.retry()
    errors = await asyncio.gather(failed.send("photo"), failed.call("photo"), return_exceptions=True)
    assert list(map(type, errors)) == [InvalidTransitionError, CallError]
    assert all(retry.id in str(error) for error in errors)


@scenario(8)
async def the_message_that_ended_a_run_can_be_repeated(h: Harness) -> None:
    """A sender that got no answer can find out that it was delivered."""

    @h.workflow
    async def flow(ctx: Context) -> int:
        return await ctx.wait_for_message("photo", int)

    execution = await h.start(flow)
    await execution.send("photo", 1, id="first")
    await h.result(execution)
    assert await execution.send("photo", 1, id="first") is False
    with refused(InvalidTransitionError):
        await execution.send("photo", 1, id="second")


@scenario(8, CLOCK)
async def a_wait_for_a_message_ends_at_its_deadline(h: Harness) -> None:
    """When no message comes in time, the wait raises InputExpiredError."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        try:
            return await ctx.wait_for_message("word", str, timeout=timedelta(seconds=5))
        except InputExpiredError:
            return "nothing came"

    execution = await h.start(flow)
    await h.advance(5)
    assert await h.result(execution) == "nothing came"


@scenario(8)
async def people_are_not_asked_for_messages(h: Harness) -> None:
    """A wait for a message is in nobody's inbox, and no person's answer ends it."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.wait_for_message("word", str)

    execution = await h.start(flow)
    assert (await h.client.requests()).items == ()
    with refused(RequestNotFoundError):
        await execution.respond("me")
    assert await h.status(execution) is RunStatus.AWAITING


@scenario(8)
async def a_child_run_gets_what_came_before_it_began(h: Harness) -> None:
    """A message that came since its parent was started is for a child run too, however late that begins."""
    latch = Latch()

    @h.workflow
    async def child(ctx: Context) -> str:
        return await ctx.wait_for_message("word", str, key="k")

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.step(latch.step)
        return await ctx.run(child)

    await h.client.send("word", "too early", key="k")
    execution = await h.start(flow)
    await latch.reached.wait()
    await h.client.send("word", "early", key="k")
    latch.opened.set()
    assert await h.result(execution) == "early"


@scenario(8, CLOCK)
async def a_clock_that_is_set_back_loses_no_message(h: Harness) -> None:
    """A message that is sent after the start of a run is for it, whatever the clock said at its start."""
    latch = Latch()

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.step(latch.step)
        return await ctx.wait_for_message("word", str, key="k")

    await h.client.send("word", "before", key="k")
    execution = await h.start(flow)
    await latch.reached.wait()
    h.set_clock(h.now() - timedelta(hours=1))
    await h.client.send("word", "after", key="k")
    latch.opened.set()
    assert await h.result(execution) == "after"


@scenario(8, CRASH)
async def a_message_survives_a_crash(h: Harness) -> None:
    """A message that was sent while no process worked is there for the one that comes."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        return [await ctx.wait_for_message("word", str) for _ in range(2)]

    execution = await h.start(flow)
    await execution.send("word", "one")
    await h.settle()
    await h.restart()
    execution = await h.again(execution)
    await execution.send("word", "two")
    assert await h.result(execution) == ["one", "two"]


@scenario(7)
async def a_new_try_gets_again_what_the_failed_one_had(h: Harness) -> None:
    """What a new try asks for again it gets again, and what it keeps it does not get twice."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        words = [await ctx.wait_for_message("word", str)]
        try:
            await ctx.step(shaky.step)
        finally:
            words.append(await ctx.wait_for_message("word", str))
        return words

    execution = await h.start(flow, options=RunOptions(retry=Retry(attempts=1, delay_ms=0)))
    await execution.send("word", "one")
    await h.settle()
    await execution.send("word", "two")
    assert await h.result(execution) == ["one", "two"]


@scenario(7)
async def a_retried_run_misses_no_message(h: Harness) -> None:
    """A run that continues a failed one keeps the messages that it had, and gets those that came since."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        first = await ctx.wait_for_message("word", str, key="k")
        await ctx.step(shaky.step)
        return [first, await ctx.wait_for_message("word", str, key="k")]

    failed = await h.start(flow)
    await h.client.send("word", "one", key="k")
    await h.error(failed, RunFailedError)
    await h.client.send("word", "two", key="k")
    retried = await failed.retry()
    assert await h.result(retried) == ["one", "two"]


@scenario(8)
async def a_message_and_its_wait_at_the_same_instant_meet(h: Harness) -> None:
    """However a message and a wait race, the run gets it."""

    @h.workflow
    async def flow(ctx: Context, number: int) -> int:
        return await ctx.wait_for_message("race", int, key=str(number))

    runs = [h.client.create_run(flow, number) for number in range(20)]
    executions = await asyncio.gather(*[run.start() for run in runs])
    await asyncio.gather(*[h.client.send("race", number, key=str(number)) for number in range(20)])
    assert [await h.result(execution) for execution in executions] == list(range(20))


async def _age_messages(h: Harness) -> None:
    """Let a week pass, and send what makes the engine delete old messages."""
    h.set_clock(h.now() + timedelta(days=8))
    for _ in range(2):
        await h.client.send("other", key="other")


@scenario(7, CLOCK)
async def messages_are_kept_for_a_late_retry(h: Harness) -> None:
    """However late a run is retried, and whichever earlier runs of the chain are deleted, it gets its messages."""
    shaky = Shaky(h, 3)

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        await ctx.wait_for_approval("go?")
        await ctx.step(shaky.step)
        return [await ctx.wait_for_message("word", str, key="k"), await ctx.wait_for_message("word", str)]

    await h.client.send("word", "too early", key="k")
    execution = await h.start(flow)
    await h.client.send("word", "keyed", key="k")
    await execution.send("word", "own")
    await execution.approve()
    await h.error(execution, RunFailedError)
    for _ in range(2):
        await _age_messages(h)
        earlier, execution = execution, await execution.retry()
        await h.error(execution, RunFailedError)
        await h.client.delete(earlier.id)
    await _age_messages(h)
    assert await h.result(await execution.retry()) == ["keyed", "own"]


@scenario(7, CLOCK)
async def messages_are_kept_for_the_failed_child_of_a_completed_run(h: Harness) -> None:
    """Also those that are older than the child."""
    shaky, children = Shaky(h, 1), []

    @h.workflow
    async def child(ctx: Context) -> str:
        children.append(ctx.id)
        await ctx.step(shaky.step)
        return await ctx.wait_for_message("word", str, key="k")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")
        await ctx.gather(ctx.run(child), return_exceptions=True)

    execution = await h.start(flow)
    await h.client.send("word", "early", key="k")
    await execution.approve()
    await h.result(execution)
    await _age_messages(h)
    assert await h.result(await (await h.client.get(children[0])).retry()) == "early"


@scenario(8, CLOCK)
async def a_message_that_no_run_can_need_is_deleted(h: Harness) -> None:
    """Its id is then unknown."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.wait_for_message("word", str, key="k")

    failed = await h.start(flow)
    await failed.cancel()
    await h.client.send("word", "old", key="k", id="1")
    await _age_messages(h)
    later = await h.start(flow)
    assert await h.client.send("word", "again", key="k", id="1") == 0
    await h.client.delete(failed.id)
    await h.client.send("other", key="other")
    assert await h.client.send("word", "new", key="k", id="1") == 1
    assert await h.result(later) == "new"


@scenario(8)
async def an_id_counts_for_each_key_and_each_run(h: Harness) -> None:
    """The same id with another key, or to another run, is another message, and each counts once."""

    @h.workflow
    async def flow(ctx: Context, key: str) -> list[str]:
        return [await ctx.wait_for_message("word", str, key=one) for one in (key, key, None, None)]

    executions = {key: await h.start(flow, key) for key in "ab"}
    for word in ("one", "one", "two"):
        for key, execution in executions.items():
            await h.client.send("word", word, key=key, id=word)
            await execution.send("word", word, id=word)
    assert [await h.result(execution) for execution in executions.values()] == [["one", "two", "one", "two"]] * 2


@scenario(7)
async def a_fork_keeps_the_messages_before_its_step(h: Harness) -> None:
    """A fork after a step has the messages that its source had before it, and waits for its own after it."""

    async def noted(word: str) -> str:
        return word

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        first = await ctx.step(noted, await ctx.wait_for_message("word", str))
        return [first, await ctx.wait_for_message("more", str)]

    source = await h.start(flow)
    await source.send("word", "one")
    await h.status(source)
    fork = await source.fork(after_step="2")
    await fork.send("more", "two")
    assert await h.result(fork) == ["one", "two"]


@scenario(7)
async def a_retry_and_a_fork_know_the_ids_of_their_source(h: Harness) -> None:
    """They get its messages before their own, each once, also after the source is deleted."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        await ctx.wait_for_approval("go?")
        return [await ctx.wait_for_message("word", str) for _ in range(2)]

    source = await h.start(flow)
    await source.send("word", "one", id="1")
    await source.cancel()
    await h.status(source)
    retry, fork = await source.retry(), await source.fork()
    await fork.cancel()
    await h.status(fork)
    await h.client.delete(source.id)
    for execution, word in ((retry, "two"), (await fork.retry(), "three")):
        await execution.send("word", "one", id="1")
        await execution.send("word", word, id="2")
        await h.settle()
        await execution.approve()
        assert await h.result(execution) == ["one", word]


@scenario(8)
async def a_run_that_ends_logs_its_unread_messages(h: Harness) -> None:
    """Those to itself, and those with a name and key that it waited for; a run that has read all says nothing."""

    @h.workflow
    async def flow(ctx: Context, key: str) -> None:
        await ctx.wait_for_message("word", key=key)
        await ctx.wait_for_approval("go?")

    await h.client.send("word", "too early", key="a")
    unread, read, cancelled = [await h.start(flow, key) for key in "abc"]
    for name, key in (("word", "a"), ("word", "a"), ("other", "a"), ("word", "b")):
        await h.client.send(name, key=key)
    for execution in (unread, unread, cancelled):
        await execution.send("photo")
    await h.settle()
    await cancelled.cancel()
    for execution in (unread, read):
        await execution.approve()
        await h.result(execution)
    assert [[line for line in await h.log(one) if "unread" in line] for one in (unread, read, cancelled)] == [
        ["ended with unread messages: 2 'photo', 1 'word'"],
        [],
        ["ended with unread messages: 1 'photo'"],
    ]


@scenario(8, CLOCK)
async def the_children_of_past_chapters_can_be_pruned(h: Harness) -> None:
    """With their own children, while the parent continues; those of its current chapter stay. A number is seconds."""
    children = []

    @h.workflow
    async def child(ctx: Context, depth: int) -> str:
        if depth:
            await ctx.run(child, depth - 1)
        return ctx.id

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> str:
        children.append(await ctx.run(child, 1))
        if chapter < 3:
            await ctx.continue_with(chapter + 1)
        return await ctx.wait_for_message("word", str)

    execution = await h.start(flow, 1)
    await h.advance(60)
    with refused(InvalidOptionError):
        await h.client.prune(older_than=-1)
    with refused(InvalidTransitionError):
        await h.client.delete(children[-1])
    await h.client.delete(children[0])
    assert [await h.client.prune(older_than=seconds) for seconds in (3_600, 30, 0)] == [0, 2, 0]
    await execution.send("word", "bye")
    assert await h.result(execution) == "bye"
