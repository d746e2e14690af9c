"""Calls: messages whose senders wait for a reply."""

import asyncio
from decimal import Decimal

from pydantic import BaseModel, field_validator

from osprotocol import Limit, Retry, RunOptions
from osprotocol.errors import CallError, InputExpiredError, RunFailedError
from tests.conformance.scenarios.harness import CLOCK, CRASH, PATIENCE_S, Latch, Shaky, refused
from tests.conformance.scenarios.scenario import scenario


class Item(BaseModel):
    sku: str
    price: Decimal

    @field_validator("sku")
    @classmethod
    def is_known(cls, sku):
        if sku == "unknown":
            raise ValueError("no such article")
        return sku


TEA = Item(sku="tea", price=Decimal("1.50"))


async def cart(ctx):
    items = []
    while True:
        which, call = await ctx.first(ctx.wait_for_call("add", Item), ctx.wait_for_call("checkout"))
        if which == 1:
            call.reply(items)
            return len(items)
        if call.value.sku == "gold":
            call.reject("sold out")
        else:
            items.append(call.value)
            call.reply(sum(item.price for item in items))


async def counter(ctx, total: int = 0):
    call = await ctx.wait_for_call("add", int)
    call.reply(total + call.value)
    await ctx.continue_with(total + call.value)


def _call(execution, name, value=None, timeout=PATIENCE_S, **options):
    return asyncio.ensure_future(execution.call(name, value, timeout=timeout, **options))


async def _failure(call):
    with refused(CallError) as caught:
        await call
    return caught.error.outcome, caught.error.was_read


@scenario(8)
async def a_cart_replies_to_each_call(h):
    """A call returns the run's reply, with its decimals, and with dicts for its models."""
    execution = await h.start(h.define(cart))
    assert [await _call(execution, "add", TEA) for _ in range(2)] == [Decimal("1.50"), Decimal("3.00")]
    assert await _call(execution, "checkout") == [TEA.model_dump()] * 2
    assert (await h.types(execution)).count("call.answered") == 3


@scenario(8)
async def a_rejected_call_tells_why(h):
    """A rejection reaches the caller with its reason, and the run continues."""
    execution = await h.start(h.define(cart))
    with refused(CallError) as caught:
        await _call(execution, "add", {"sku": "gold", "price": 9})
    assert (caught.error.outcome, caught.error.reason, caught.error.was_read) == ("rejected", "sold out", True)
    assert await _call(execution, "checkout") == []


@scenario(8)
async def a_call_of_the_wrong_type_fails_unread(h):
    """A value that the schema or a validator refuses fails for its caller alone."""
    execution = await h.start(h.define(cart))
    first, second, third = (_call(execution, "add", one) for one in (7, {"sku": "unknown", "price": 1}, TEA))
    assert [await _failure(first), await _failure(second)] == [("invalid", False)] * 2
    assert await third == TEA.price


@scenario(8)
async def the_same_id_gets_the_same_reply(h):
    """A repeated call is read once, and has its reply even after the end of the run."""
    execution = await h.start(h.define(cart))
    assert await asyncio.gather(*(_call(execution, "add", TEA, id="a") for _ in range(3))) == [TEA.price] * 3
    await _call(execution, "checkout")
    assert (await h.result(execution), await _call(execution, "add", TEA, id="a")) == (1, TEA.price)


@scenario(8)
async def a_message_is_no_call(h):
    """A message does not end the wait for a call of the same name."""
    execution = await h.start(h.define(counter))
    await execution.send("add", 100)
    assert await _call(execution, "add", 1) == 1


@scenario(8)
async def a_lock_has_one_holder_at_a_time(h):
    """Calls that a run is not ready for wait their turn, which makes a lock."""

    @h.workflow
    async def lock(ctx):
        while True:
            (await ctx.wait_for_call("acquire")).reply()
            (await ctx.wait_for_call("release")).reply()

    async def hold():
        await _call(execution, "acquire")
        h.ledger.append("in")
        await execution.refresh()
        h.ledger.append("out")
        await _call(execution, "release")

    execution = await h.start(lock)
    await asyncio.gather(*(hold() for _ in range(5)))
    assert h.ledger == ["in", "out"] * 5


@scenario(8)
async def a_timeout_withdraws_an_unread_call(h):
    """A call that times out unread is never read, and its id is free again."""

    @h.workflow
    async def flow(ctx):
        await ctx.wait_for_message("go")
        call = await ctx.wait_for_call("echo")
        call.reply(call.value)

    execution = await h.start(flow)
    assert await _failure(_call(execution, "echo", "early", 0.01, id="a")) == ("timeout", False)
    await execution.send("go")
    assert await _call(execution, "echo", "late", id="a") == "late"


@scenario(8, CRASH)
async def a_read_call_survives_its_timeout_and_a_crash(h):
    """A call that the run has read is answered after a crash, to whoever repeats its id."""
    latch = Latch()

    @h.workflow
    async def flow(ctx):
        call = await ctx.wait_for_call("work", str)
        call.reply(await ctx.step(latch.step, call.value))

    execution = await h.start(flow)
    assert await _failure(_call(execution, "work", "first", 0.01, id="a")) == ("timeout", True)
    await latch.reached.wait()
    await h.restart()
    latch.opened.set()
    assert await _call(await h.again(execution), "work", "second", id="a") == "first"


@scenario(8)
async def the_end_of_a_run_tells_its_callers(h):
    """When a run ends without a reply, each caller learns whether its call was read."""

    @h.workflow
    async def flow(ctx):
        await ctx.wait_for_call("last")

    execution = await h.start(flow)
    unread, read = _call(execution, "other"), _call(execution, "last")
    assert (await _failure(unread), await _failure(read)) == (("ended", False), ("ended", True))
    assert await _failure(_call(execution, "last")) == ("ended", False)


@scenario(8)
async def a_retry_has_only_the_calls_that_were_read(h):
    """The retry of a run answers the call that it had read, and never gets one that was reported as unread."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx):
        while True:
            call = await ctx.wait_for_call("work", str)
            call.reply(await ctx.step(shaky.step, call.value))

    execution = await h.start(flow)
    calls = {name: _call(execution, "work", name, id=name) for name in "ab"}
    (read,) = [name for name, call in calls.items() if await _failure(call) == ("ended", True)]
    retry = await (await execution.refresh()).retry()
    assert (await _call(retry, "work", read, id=read), await _call(retry, "work", "c")) == (read, "c")
    assert h.ledger == [read, read, "c"]


@scenario(8)
async def a_caller_waits_through_an_automatic_retry(h):
    """A call gets its reply from a later attempt of the run."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx):
        call = await ctx.wait_for_call("work", str)
        call.reply(await ctx.step(shaky.step, call.value))

    call = _call(await h.start(flow, options=RunOptions(retry=Retry(attempts=1, delay_ms=0))), "work", "a")
    assert (await call, h.ledger) == ("a", ["a", "a"])


@scenario(8)
async def a_call_stays_read_when_its_attempt_fails(h):
    """A failed attempt may have acted on a call, so it counts as read even if the retry never reads it."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx):
        async with ctx.saga():
            try:
                await ctx.step(shaky.step)
            except Exception:
                await ctx.wait_for_call("work")
                raise

    execution = await h.start(flow, options=RunOptions(retry=Retry(attempts=1, delay_ms=0)))
    unread, read = _call(execution, "other"), _call(execution, "work")
    assert (await _failure(unread), await _failure(read)) == (("ended", False), ("ended", True))


@scenario(8)
async def the_first_answer_outlasts_a_retry(h):
    """A retry that answers differently cannot change what the caller was told, and says so."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx):
        call = await ctx.wait_for_call("work")
        try:
            call.reply(await ctx.step(shaky.step))
        except Exception:
            call.reject("it failed")
            raise

    execution = await h.start(flow)
    await _failure(_call(execution, "work", id="a"))
    await h.error(execution, RunFailedError)
    retry = await execution.retry()
    await h.result(retry)
    assert await _failure(_call(retry, "work", id="a")) == ("rejected", True)
    assert any("The first answer stands" in line for line in await h.log(retry))


@scenario(8)
async def calls_cross_chapters(h):
    """Each waiting call is read by one chapter, and its id counts in later ones."""
    execution = await h.start(h.define(counter))
    replies = await asyncio.gather(*(_call(execution, "add", 1, id=str(number)) for number in range(6)))
    assert sorted(replies) == [1, 2, 3, 4, 5, 6]
    assert await _call(execution, "add", 1, id="0") == replies[0]


@scenario(8)
async def a_chapter_that_ends_tells_its_callers(h):
    """A call that a chapter has read and not answered fails when the next one begins."""

    @h.workflow
    async def flow(ctx):
        await ctx.wait_for_call("work")
        await ctx.continue_with()

    assert await _failure(_call(await h.start(flow), "work")) == ("ended", True)


@scenario(8, CLOCK)
async def the_wait_for_a_call_expires(h):
    """A wait for a call expires like one for a message."""

    @h.workflow
    async def flow(ctx):
        try:
            await ctx.wait_for_call("work", timeout=60)
        except InputExpiredError:
            return "idle"

    execution = await h.start(flow)
    await h.advance(61)
    assert await h.result(execution) == "idle"


@scenario(8, CRASH)
async def a_deploy_cannot_accept_a_rejected_call(h):
    """New code that replies to a call whose caller got a rejection stops the run."""

    def code(most):
        async def flow(ctx):
            while True:
                call = await ctx.wait_for_call("pay", int)
                call.reply() if call.value <= most else call.reject("too much")

        return flow

    execution = await h.start(h.define(code(10)))
    await _failure(_call(execution, "pay", 50))
    await h.settle()
    execution = await h.redeploy(execution, code(100))
    await _failure(_call(execution, "pay", 1, 0.01))
    await h.status(execution)
    assert "has received a rejection" in execution.requests[0].prompt


@scenario(8)
async def a_call_is_answered_once(h):
    """A second answer to a call is an error in the workflow."""

    @h.workflow
    async def flow(ctx):
        call = await ctx.wait_for_call("work")
        call.reply(1)
        call.reply(2)

    execution = await h.start(flow)
    assert await _call(execution, "work") == 1
    assert "already answered" in str(await h.error(execution, RunFailedError))


@scenario(8)
async def large_calls_reach_hosted_code(h):
    """A large value and its large reply arrive whole, in `ctx.host` too."""

    async def serve(ctx):
        for _ in range(2):
            call = await ctx.wait_for_call("echo", str)
            call.reply((call.value, Decimal(1)))

    @h.workflow
    async def flow(ctx):
        await ctx.host(serve(ctx))

    execution = await h.start(flow)
    for text in ("é" * 70_000, "ü" * 70_000):
        assert await _call(execution, "echo", text) == (text, Decimal(1))


@scenario(8)
async def start_or_join_then_call_loses_nothing(h):
    """Callers who start again after an unread call have each of their calls read once, by runs that keep ending."""

    async def collect(ctx):
        for _ in range(3):
            call = await ctx.wait_for_call("note", str)
            call.reply(await ctx.step(h.note, call.value))

    async def deliver(note):
        while True:
            try:
                return await _call(await h.client.start(flow), "note", note)
            except CallError as error:
                if error.was_read:
                    raise

    flow, notes = h.define(collect, options=RunOptions(limit=Limit(1, when_full="join"))), list("abcdefghi")
    assert await asyncio.gather(*map(deliver, notes)) == sorted(h.ledger) == notes


async def _call_across_chapters(h):
    """Return a strict run and its call, whose step ends after another branch has called `continue_with`."""
    latch = Latch()

    async def shop(ctx, items: list[str]):
        async def serve():
            call = await ctx.wait_for_call("add", str)
            items.append(await ctx.step(latch.step, call.value))
            call.reply()

        async def roll_over():
            call = await ctx.wait_for_call("midnight")
            try:
                await ctx.continue_with(items)
            finally:
                call.reply("rolled")
                await ctx.wait_for_message("go")

        await ctx.gather(serve(), roll_over())

    execution = await h.start(h.define(shop, strict=True), [])
    call = _call(execution, "add", "tea", id="first")
    await latch.reached.wait()
    assert await _call(execution, "midnight") == "rolled"
    latch.opened.set()
    return execution, call


@scenario(8)
async def a_reply_after_continue_with_is_withheld(h):
    """After `continue_with`, the caller of another branch gets ``ended``, and so does a repetition of its call."""
    execution, call = await _call_across_chapters(h)
    assert await _failure(call) == ("ended", True)
    await execution.send("go")
    await h.settle()
    assert await _failure(_call(execution, "add", "tea", id="first")) == ("ended", True)
    assert (await h.types(execution)).count("step.completed") == 1


@scenario(8, CRASH)
async def a_result_after_continue_with_gets_one_warning(h):
    """A result that another branch receives after `continue_with` gets one warning, also if strict and replayed."""
    execution, call = await _call_across_chapters(h)
    await _failure(call)
    await h.restart()
    execution = await h.again(execution)
    await execution.send("go")
    [line] = await h.log(execution)
    assert "chapter 2 lacks" in line
    assert "run.continued" in await h.types(execution)
