"""Limits on steps: what counts, who is next, and the pause after a 429."""

import asyncio
import itertools

from osprotocol.errors import RunFailedError
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import Retry, RetryLater
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, SEVERAL_CLIENTS, Latch
from tests.conformance.scenarios.scenario import scenario

ONE_A_MINUTE = Limit(starts=1, per=60)


class Api:
    """A function for steps. It notes at which second of the scenario it is called with which argument."""

    def __init__(self, h, *errors):
        began, errors = h.now(), list(errors)
        self.calls = []

        async def call(what):
            self.calls.append((what, round((h.now() - began).total_seconds())))
            if errors:
                raise errors.pop(0)
            return what

        self.call = call

    @property
    def order(self):
        return [what for what, _ in self.calls]


def caller_of(h, limited, **settings):
    """Define a workflow that calls a step with its argument."""

    async def caller(ctx, what: str):
        return await ctx.step(limited, what)

    return h.define(caller, **settings)


def holding(h, latch, limit):
    """Return a step that notes its argument, and then stands at a latch."""

    @step(limit=limit)
    async def hold(what):
        h.ledger.append(what)
        return await latch.step(what)

    return hold


async def start_each(h, workflow, *inputs):
    return [await h.start(workflow, one) for one in inputs]


@scenario(1)
async def a_step_waits_for_a_slot(h):
    """Of three steps under a limit of two, the third begins when another has ended."""
    latch = Latch()
    runs = await start_each(h, caller_of(h, holding(h, latch, Limit(2))), "a", "b", "c")
    assert (h.ledger, await h.status(runs[2])) == (["a", "b"], "in-progress")
    latch.opened.set()
    assert [await h.result(run) for run in runs] == ["a", "b", "c"]


@scenario(1, SEVERAL_CLIENTS)
async def workers_share_the_slots_of_a_step(h):
    """A step waits for a slot that another worker holds."""
    latch = Latch()
    caller = caller_of(h, holding(h, latch, Limit(1)))
    await h.start(caller, "a")
    second = await (await h.connect()).start(caller, "b")
    await h.settle()
    assert h.ledger == ["a"]
    latch.opened.set()
    assert await h.result(second) == "b"


@scenario(1, CLOCK)
async def a_rate_spaces_the_steps_of_all_runs(h):
    """Two starts a minute let five steps begin in three minutes, oldest first."""
    api = Api(h)
    await start_each(h, caller_of(h, step(limit=Limit(starts=2, per=60))(api.call)), *"abcde")
    await h.advance(200)
    assert sorted(api.calls) == [("a", 0), ("b", 0), ("c", 60), ("d", 60), ("e", 120)]


@scenario(1, CLOCK)
async def every_try_counts_against_a_rate(h):
    """A retry without a delay waits for the rate, behind those who have waited longer."""
    api = Api(h, ValueError(), ValueError())
    await start_each(h, caller_of(h, step(limit=ONE_A_MINUTE, retry=Retry(2, delay_ms=0))(api.call)), "a", "b")
    await h.advance(200)
    assert api.calls == [("a", 0), ("a", 60), ("b", 120), ("a", 180)]


@scenario(1, CLOCK)
async def a_retry_delay_holds_no_slot(h):
    """Another step executes while the first waits for its next try."""
    api = Api(h, RetryLater(30))
    await start_each(h, caller_of(h, step(limit=Limit(1), retry=1)(api.call)), "a", "b")
    await h.advance(31)
    assert api.calls == [("a", 0), ("b", 0), ("a", 30)]


@scenario(1, CLOCK)
async def each_key_of_a_step_has_its_own_limit(h):
    """The key function gets the step's arguments."""
    api = Api(h)
    limited = step(limit=Limit(starts=1, per=60, key=lambda what: what[0]))(api.call)
    await start_each(h, caller_of(h, limited), "a1", "a2", "b1")
    assert api.order == ["a1", "b1"]


@scenario(1, CLOCK)
async def steps_share_a_limit_by_its_name(h):
    """A task and a step with the same name for their limits wait for each other."""
    api, shared = Api(h), Limit(starts=1, per=60, name="shared by name")
    await h.start(h.task(api.call, step_limit=shared), "task")
    await h.start(caller_of(h, step(name="other", limit=shared)(api.call)), "step")
    await h.advance(61)
    assert api.calls == [("task", 0), ("step", 60)]


@scenario(1, CLOCK)
async def calls_with_names_of_their_own_share_the_limit_of_their_step(h):
    """A name from ``with_options`` makes no new limit, whether or not the limit is given with it."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    @h.workflow
    async def flow(ctx):
        await ctx.step(limited.with_options(name="first"), "a")
        await ctx.step(limited.with_options(name="second", limit=ONE_A_MINUTE), "b")

    await h.start(flow)
    await h.advance(61)
    assert api.calls == [("a", 0), ("b", 60)]


@scenario(1, CLOCK, CRASH)
async def a_replay_does_not_count_against_a_limit(h):
    """After a crash, finished steps are replayed at once, and a waiting one keeps its place."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    @h.workflow
    async def twice(ctx, what: str):
        await ctx.step(limited, what)
        await ctx.step(limited, what)

    await start_each(h, twice, "a", "b")
    await h.restart()
    await h.advance(200)
    assert api.calls == [("a", 0), ("a", 60), ("b", 120), ("b", 180)]


@scenario(1, CLOCK)
async def a_large_fan_out_keeps_few_steps_in_the_queue(h):
    """All of 100 parallel steps execute once at the rate, although at most 32 are queued at a time."""
    api = Api(h)
    limited = step(limit=Limit(starts=10, per=60))(api.call)

    @h.workflow
    async def fan_out(ctx):
        return await ctx.gather(*(ctx.step(limited, number) for number in range(100)))

    run = await h.start(fan_out)
    assert (await h.types(run)).count("step.queued") == 32
    await h.advance(541)
    assert list(await h.result(run)) == sorted(api.order) == list(range(100))
    assert [at for _, at in api.calls] == [number // 10 * 60 for number in range(100)]


# ---------------------------------------------------------------------------- pauses


@scenario(1, CLOCK)
async def a_pause_holds_everybody_with_that_limit_and_key(h):
    """After ``pause_limit``, other runs wait as long as the step that asked for it, unless they have another key."""
    api = Api(h, RetryLater(30, pause_limit=True))
    limited = step(limit=Limit(5, key=lambda what: what[0]), retry=1)(api.call)
    await start_each(h, caller_of(h, limited), "a1", "a2", "b1")
    await h.advance(31)
    assert sorted(api.calls) == [("a1", 0), ("a1", 30), ("a2", 30), ("b1", 0)]


@scenario(1, CLOCK)
async def a_pause_applies_without_retries(h):
    """The step fails, and the others still wait."""
    api = Api(h, RetryLater(30, pause_limit=True))
    first, _ = await start_each(h, caller_of(h, step(limit=Limit(5))(api.call)), "a", "b")
    await h.advance(31)
    assert (await h.status(first), api.calls) == ("failed", [("a", 0), ("b", 30)])


@scenario(1, CLOCK)
async def a_shorter_pause_does_not_end_a_longer_one(h):
    """Of two tries that execute together, the longer pause counts."""
    began, latch, seen = h.now(), Latch(), []

    @step(limit=Limit(5))
    async def call(what):
        seen.append((h.now() - began).total_seconds())
        if what == "short":
            await latch.step()
        raise RetryLater(10 if what == "short" else 100, pause_limit=True)

    caller = caller_of(h, call)
    await start_each(h, caller, "short", "long")
    latch.opened.set()
    await h.settle()
    await h.start(caller, "later")
    await h.advance(101)
    assert seen == [0, 0, 100]


@scenario(1)
async def a_pause_needs_a_limit(h):
    """A task that has only a limit on its runs fails without a retry, and the error names the option to add."""
    api = Api(h, RetryLater(0, pause_limit=True))
    error = await h.error(await h.start(h.task(api.call, limit=Limit(1), retry=3), "a"), RunFailedError)
    assert "@task(step_limit=Limit(...))" in str(error)
    assert api.order == ["a"]


@scenario(1)
async def a_workflow_cannot_pause_a_limit(h):
    """Its run fails, and the error says where to raise it."""

    @h.workflow
    async def flow(ctx):
        raise RetryLater(1, pause_limit=True)

    assert "raise it in a step that has limit=" in str(await h.error(await h.start(flow), RunFailedError))


@scenario(1)
async def a_step_fails_with_its_key_function(h):
    """Its function is not called, and the error names the step and the cause."""
    api = Api(h)
    limited = step(limit=Limit(1, key=lambda what: what["tenant"]), retry=3)(api.call)
    error = await h.error(await h.start(caller_of(h, limited), "a"), RunFailedError)
    assert "step 'call': the key of its limit failed with TypeError" in str(error)
    assert not api.calls


# --------------------------------------------------------------------------- tenants


def _longest_streak(order):
    return max(len(list(group)) for _, group in itertools.groupby(what[0] for what in order))


@scenario(1, CLOCK)
async def the_keys_of_a_tasks_limit_take_turns(h):
    """A tenant that comes later does not wait for the backlog of another."""
    api = Api(h)
    push = h.task(api.call, limit=Limit(40, key=lambda what: what[0]), step_limit=ONE_A_MINUTE)
    await start_each(h, push, *(f"a{number}" for number in range(9)), "b0", "b1", "b2")
    await h.advance(700)
    assert api.order == ["a0", "a1", "a2", "b0", "a3", "b1", "a4", "b2", "a5", "a6", "a7", "a8"]


@scenario(1, CLOCK)
async def runs_take_turns(h):
    """Without a limit of their own, two runs with many steps each alternate."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    @h.workflow
    async def batch(ctx, name: str):
        await ctx.map(limited, [f"{name}{number}" for number in range(6)])

    await start_each(h, batch, "a", "b")
    await h.advance(700)
    assert len(api.order) == 12
    assert _longest_streak(api.order[2:10]) == 1


@scenario(1, CLOCK)
async def the_children_of_a_run_are_one_tenant(h):
    """The child runs of two parents alternate."""
    api = Api(h)
    push = h.task(api.call, step_limit=ONE_A_MINUTE)

    @h.workflow
    async def batch(ctx, name: str):
        await ctx.map(push, [f"{name}{number}" for number in range(6)])

    await start_each(h, batch, "a", "b")
    await h.advance(700)
    assert len(api.order) == 12
    assert _longest_streak(api.order[2:10]) == 1


@scenario(1, CLOCK)
async def newcomers_do_not_starve_a_backlog(h):
    """A tenant with a backlog keeps getting turns while a new tenant arrives for each free start."""
    api = Api(h)
    push = h.task(api.call, limit=Limit(40, key=lambda what: what[0]), step_limit=ONE_A_MINUTE)
    await start_each(h, push, "a0", "a1", "a2", "a3")
    for tenant in "bcdefghij":
        await h.start(push, tenant)
        await h.advance(60)
    assert "a3" in api.order


@scenario(1)
async def a_lone_tenant_uses_every_slot(h):
    """One run executes as many steps at once as the limit allows, even if that is more than it may queue."""
    latch = Latch()
    limited = holding(h, latch, Limit(40))

    @h.workflow
    async def fan_out(ctx):
        await ctx.gather(*(ctx.step(limited, str(number)) for number in range(50)))

    run = await h.start(fan_out)
    assert len(h.ledger) == 40
    latch.opened.set()
    await h.result(run)


@scenario(1, CLOCK)
async def hosted_tasks_wait_for_a_limit(h):
    """The steps that the tasks of a ``ctx.host`` call keep the rate."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    async def tasks(ctx):
        return await asyncio.gather(*(ctx.step(limited, what) for what in "abc"))

    @h.workflow
    async def flow(ctx):
        return await ctx.host(tasks(ctx))

    run = await h.start(flow)
    await h.advance(121)
    assert (await h.result(run), [at for _, at in api.calls]) == (["a", "b", "c"], [0, 60, 120])
