"""Where limits meet bursts, cancel, retry, prune, child runs and deployments."""

import asyncio
from datetime import timedelta
from typing import Any

from osprotocol.context import Context
from osprotocol.errors import IdempotencyConflictError, InvalidTransitionError
from osprotocol.execution import Execution
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow
from tests.conformance.scenarios.harness import CLOCK, CRASH, SEVERAL_CLIENTS, Harness, refused
from tests.conformance.scenarios.scenario import scenario


async def _statuses(h: Harness, *runs: Execution[Any]) -> list[str]:
    await h.settle()
    return [str((await h.again(run)).status) for run in runs]


async def _asks(ctx: Context, customer: str = "ann") -> None:
    await ctx.wait_for_approval("go?")


async def _cleans_up(ctx: Context) -> None:
    try:
        await ctx.wait_for_approval("go?")
    except asyncio.CancelledError:
        await ctx.sleep(5)
        raise


async def _ends(ctx: Context) -> None: ...


def _limited(h: Harness, limit: Limit | None, code: Any = _asks, name: str = "limited") -> Workflow[..., Any]:
    return h.define(code, name=name, options=RunOptions(limit=limit))


async def _deploy(h: Harness, limit: Limit | None, code: Any = _asks) -> Workflow[..., Any]:
    """Replace the process by one in which the workflow has another limit."""
    await h.crash(h.client)
    defined = _limited(h, limit, code)
    h.client = await h.connect()
    return defined


@scenario(1)
async def a_burst_of_joins_makes_one_run(h: Harness) -> None:
    """Starts that arrive together join the first of them."""
    joining = _limited(h, Limit(1, when_full="join"))
    runs = await asyncio.gather(*[h.client.start(joining) for _ in range(10)])
    await h.settle()
    assert len({run.id for run in runs}) == 1


@scenario(1)
async def a_start_that_joins_keeps_its_key(h: Harness) -> None:
    """Repeating it returns the run that it joined, also after that has ended; another input is an error."""
    joining = _limited(h, Limit(1, when_full="join"))
    run, keyed = await h.start(joining, "ann"), joining.with_options(key="request")
    assert (await h.start(keyed, "bob")).id == run.id
    await run.approve()
    await h.result(run)
    assert (await h.start(keyed, "bob")).id == run.id
    with refused(IdempotencyConflictError):
        await h.start(keyed, "ann")


@scenario(1)
async def a_key_that_joins_in_a_burst_has_one_input(h: Harness) -> None:
    """Of two starts that arrive together with the run to join, with one key and two inputs, the second is an error."""
    joining = _limited(h, Limit(1, when_full="join"))
    keyed = joining.with_options(key="request")
    starts = h.client.start(joining, "ann"), h.client.start(keyed, "bob"), h.client.start(keyed, "cy")
    outcomes = await asyncio.gather(*starts, return_exceptions=True)
    assert sum(isinstance(one, IdempotencyConflictError) for one in outcomes) == 1


@scenario(1, CLOCK)
async def a_joined_key_goes_with_its_run(h: Harness) -> None:
    """After a prune, the key starts a new run, with any input."""
    joining = _limited(h, Limit(1, when_full="join"))
    run, keyed = await h.start(joining, "ann"), joining.with_options(key="request")
    await h.start(keyed, "bob")
    await run.approve()
    await h.advance(1)
    assert await h.client.prune(older_than=timedelta(0)) == 1
    assert (await h.start(keyed, "cy")).id != run.id


@scenario(1)
async def a_burst_that_cancels_leaves_as_many_as_the_limit(h: Harness) -> None:
    """Of starts that arrive together under cancel, as many go on as there are places."""
    cancelling = _limited(h, Limit(2, when_full="cancel"))
    runs = await asyncio.gather(*[h.client.start(cancelling) for _ in range(6)])
    assert sorted(await _statuses(h, *runs)) == ["awaiting"] * 2 + ["cancelled"] * 4


@scenario(1)
async def cancel_takes_the_oldest_run(h: Harness) -> None:
    """One start too many cancels the oldest run, and no other."""
    cancelling = _limited(h, Limit(3, when_full="cancel"))
    runs = [await h.start(cancelling) for _ in range(4)]
    assert await _statuses(h, *runs) == ["cancelled", "awaiting", "awaiting", "awaiting"]


@scenario(1, CLOCK)
async def cancel_takes_queued_runs_too(h: Harness) -> None:
    """While the first run cleans up, each start cancels the one that is queued."""
    cancelling = _limited(h, Limit(1, when_full="cancel"), _cleans_up)
    runs = [await h.start(cancelling) for _ in range(4)]
    await h.advance(6)
    assert await _statuses(h, *runs) == ["cancelled", "cancelled", "cancelled", "awaiting"]


@scenario(1, CLOCK)
async def join_passes_over_a_cancelling_run(h: Harness) -> None:
    """A start after a cancel makes a new run, and the next start joins that while it is queued."""
    joining = _limited(h, Limit(1, when_full="join"), _cleans_up)
    first = await h.start(joining)
    await first.cancel()
    second, third = await h.start(joining), await h.start(joining)
    assert first.id != second.id == third.id


@scenario(1)
async def a_run_for_later_is_outside_of_when_full(h: Harness) -> None:
    """A run that is not yet due neither joins nor cancels another, and is neither joined nor cancelled."""
    later = RunOptions(start_at=timedelta(days=1))
    for when_full in ("join", "cancel", "replace"):
        flow = _limited(h, Limit(1, when_full=when_full), name=when_full)
        runs = [await h.start(flow, options=later), await h.start(flow), await h.start(flow, options=later)]
        assert await _statuses(h, *runs) == ["pending", "awaiting", "pending"]


@scenario(1)
async def join_never_returns_another_workflow(h: Harness) -> None:
    """Under a shared name a start joins a run of its own workflow, or waits."""
    shared = Limit(1, name="shared", when_full="join")
    one, other = _limited(h, shared, name="one"), _limited(h, shared, name="other")
    first, second, third = await h.start(one), await h.start(other), await h.start(other)
    assert first.id != second.id == third.id


@scenario(1)
async def a_start_with_a_key_may_join_another_input(h: Harness) -> None:
    """The key of a start is not compared with the input of the run that it joins."""
    joining = _limited(h, Limit(1, when_full="join"))
    first = await h.start(joining, "ann")
    assert (await h.start(joining, "bob", options=RunOptions(idempotency_key="bob"))).id == first.id


@scenario(1, CLOCK)
async def when_full_applies_to_a_rate(h: Harness) -> None:
    """When the starts of a period are used, later starts join, replace or cancel the run that waits for the next."""
    for when_full in ("join", "replace", "cancel"):
        flow = _limited(h, Limit(starts=1, per=60, when_full=when_full), _ends, name=when_full)
        runs = [await h.start(flow) for _ in range(3)]
        second = "pending" if when_full == "join" else "cancelled"
        assert await _statuses(h, *runs) == ["completed", second, "pending"]
        assert (runs[1].id == runs[2].id) == (when_full == "join")


@scenario(1, CLOCK)
async def children_obey_the_rate_of_their_parent(h: Harness) -> None:
    """A child run needs no second place, but it is a start."""
    shared = Limit(1, starts=2, per=60, name="api")
    page = _limited(h, shared, _ends, name="page")

    async def site(ctx: Context) -> None:
        await ctx.gather(*[ctx.run(page) for _ in range(4)])

    await h.start(_limited(h, shared, site))
    completed = []
    for _ in range(3):
        completed.append(len((await h.client.runs(workflow="page", status="completed")).items))
        await h.advance(60)
    assert completed == [1, 3, 4]


@scenario(1, CLOCK)
async def prune_does_not_reset_a_rate(h: Harness) -> None:
    """The start of a deleted run counts until its period is over."""
    daily = _limited(h, Limit(starts=1, per=timedelta(days=1)), _ends)
    await h.start(daily)
    await h.advance(1)
    assert await h.client.prune(older_than=timedelta(0)) == 1
    second = await h.start(daily)
    assert await _statuses(h, second) == ["pending"]
    await h.advance(timedelta(days=1))
    assert await _statuses(h, second) == ["completed"]


def _notes(h: Harness, limit: Limit) -> Workflow[..., Any]:
    async def flow(ctx: Context, number: int) -> None:
        await ctx.step(h.note, str(number))

    return _limited(h, limit, flow)


async def _begun_each_minute(h: Harness, minutes: int) -> list[list[str]]:
    begun: list[list[str]] = []
    for minute in range(minutes):
        await (h.advance(60) if minute else h.settle())
        begun.append(sorted(h.ledger[sum(map(len, begun)) :]))
    return begun


@scenario(1, CLOCK, CRASH)
async def a_rate_holds_after_downtime(h: Harness) -> None:
    """Runs that were admitted over several periods without a worker begin at the rate, oldest first."""
    flow = _notes(h, Limit(starts=2, per=60))
    for number in range(6):
        await h.start_pending(flow, number)
        h.set_clock(h.now() + timedelta(seconds=40))
    await h.restart()
    assert await _begun_each_minute(h, 3) == [["0", "1"], ["2", "3"], ["4", "5"]]


@scenario(1, CLOCK, CRASH)
async def a_rate_holds_behind_a_full_worker(h: Harness) -> None:
    """Runs that were admitted while the worker had no room begin at the rate, oldest first."""
    flow, is_done = _notes(h, Limit(starts=2, per=60)), asyncio.Event()

    async def work() -> None:
        await is_done.wait()

    @h.workflow
    async def busy(ctx: Context) -> None:
        await ctx.step(work)

    await h.crash(h.client)
    h.client = await h.connect(concurrency=1)
    await h.start(busy)
    for number in range(6):
        await h.start(flow, number)
    await h.advance(200)
    is_done.set()
    assert await _begun_each_minute(h, 3) == [["0", "1"], ["2", "3"], ["4", "5"]]


@scenario(1, CLOCK, CRASH)
async def a_run_that_does_not_begin_holds_up_a_rate_for_one_period(h: Harness) -> None:
    """A paused run with a place lets the next one pass, and obeys the rate when it is resumed."""
    flow = _notes(h, Limit(starts=1, per=60))
    paused = await h.start_pending(flow, 0)
    await paused.pause()
    await h.start_pending(flow, 1)
    await h.restart()
    await h.advance(60)
    await (await h.again(paused)).resume()
    assert await _begun_each_minute(h, 2) == [["1"], ["0"]]


async def _transfers(h: Harness, accounts: str, *, patience_s: float | None = None) -> list[Execution[Any]]:
    """Start runs that each hold an account, and then need the next one for a child run."""
    account = Limit(1, name="account", key=lambda account, other="": account)

    async def credit(ctx: Context, account: str) -> None: ...

    crediting = _limited(h, account, credit, name="credit")

    async def transfer(ctx: Context, account: str, other: str) -> None:
        await ctx.sleep(1)
        child = ctx.run(crediting, other)
        await (child if patience_s is None else ctx.first(child, ctx.sleep(patience_s)))

    flow = _limited(h, account, transfer)
    runs = [await h.start(flow, one, other) for one, other in zip(accounts, accounts[1:] + accounts[0], strict=True)]
    await h.advance(2)
    return [await h.again(run) for run in runs]


@scenario(1, CLOCK)
async def a_deadlock_names_its_runs(h: Harness) -> None:
    """Each run of a cycle is stuck and names all of them, until one is cancelled."""
    runs = await _transfers(h, "abc")
    assert all(other.id in (run.snapshot.stuck or "") for run in runs for other in runs)
    await runs[0].cancel()
    assert await _statuses(h, *runs) == ["cancelled", "completed", "completed"]


@scenario(1, CLOCK)
async def a_cycle_that_a_sleep_ends_is_no_deadlock(h: Harness) -> None:
    """Runs that give up their child after a while are not stuck."""
    assert [run.snapshot.stuck for run in await _transfers(h, "ab", patience_s=60)] == [None, None]


@scenario(1, CRASH)
async def a_raised_limit_admits_the_backlog(h: Harness) -> None:
    """A higher limit applies to the queued runs, but not to one that was started with its own."""
    flow = _limited(h, Limit(1))
    runs = [await h.start(flow) for _ in range(3)]
    runs.append(await h.start(flow, options=RunOptions(limit=Limit(1))))
    await _deploy(h, Limit(10))
    assert await _statuses(h, *runs) == ["awaiting", "awaiting", "awaiting", "pending"]


@scenario(1, CRASH, CLOCK)
async def a_raised_rate_admits_the_backlog(h: Harness) -> None:
    """Queued runs do not wait for the end of the old period."""
    flow = _limited(h, Limit(starts=1, per=3_600), _ends)
    runs = [await h.start(flow) for _ in range(4)]
    await _deploy(h, Limit(starts=3, per=3_600), _ends)
    assert await _statuses(h, *runs) == ["completed", "completed", "completed", "pending"]


@scenario(1, CRASH)
async def a_lowered_limit_holds_back_the_backlog(h: Harness) -> None:
    """Running runs go on, and no other begins until fewer than the new limit are left."""
    flow = _limited(h, Limit(2))
    runs = [await h.start(flow) for _ in range(3)]
    await _deploy(h, Limit(1))
    await (await h.again(runs[0])).approve()
    assert await _statuses(h, *runs) == ["completed", "awaiting", "pending"]


@scenario(1, CRASH)
async def a_lowered_limit_takes_back_unused_places(h: Harness) -> None:
    """Runs that had a place, but no worker, begin under the new limit."""
    flow = _limited(h, Limit(3))
    runs = [await h.start_pending(flow), await h.start(flow), await h.start(flow)]  # one process, so they have an order
    await _deploy(h, Limit(1))
    assert await _statuses(h, *runs) == ["awaiting", "pending", "pending"]


@scenario(1, CRASH)
async def an_added_limit_counts_the_runs_that_are_there(h: Harness) -> None:
    """Running runs take its places, and the backlog and retries queue under their keys."""
    flow = _limited(h, None)
    running, cancelled = await h.start(flow, "ann"), await h.start(flow, "ann")
    await cancelled.cancel(graceful=False)
    backlog = [await h.start_pending(flow, "ann"), await h.start(flow, "bob"), await h.start(flow, "bob")]
    await _deploy(h, Limit(1, key=lambda customer: customer))
    retry = await (await h.again(cancelled)).retry()
    assert await _statuses(h, running, *backlog, retry) == ["awaiting", "pending", "awaiting", "pending", "pending"]
    assert "run.limit-changed" in await h.types(await h.again(running))


@scenario(1, CRASH)
async def a_deploy_moves_only_runs_whose_key_differs(h: Harness) -> None:
    """Other runs get no event, be they running, queued, or about to begin."""
    flow = _limited(h, Limit(1, key=lambda customer: customer))
    runs = [await h.start(flow, customer) for customer in ("ann", "ann", "Ann")]
    runs.append(await h.start_pending(flow, "bob"))
    await _deploy(h, Limit(1, key=lambda customer: customer.lower()))
    assert await _statuses(h, *runs) == ["awaiting", "pending", "awaiting", "awaiting"]
    assert ["run.limit-changed" in await h.types(await h.again(run)) for run in runs] == [False, False, True, False]


@scenario(1, CRASH)
async def a_removed_limit_frees_the_backlog(h: Harness) -> None:
    """Without the limit, all queued runs begin."""
    flow = _limited(h, Limit(1))
    runs = [await h.start(flow) for _ in range(3)]
    await _deploy(h, None)
    assert await _statuses(h, *runs) == ["awaiting"] * 3


@scenario(1)
async def a_bulk_retry_and_resume_go_oldest_first(h: Harness) -> None:
    """Runs under a limit begin in their first order."""

    async def flow(ctx: Context, name: str) -> None:
        await ctx.step(h.note, name)
        await ctx.wait_for_approval("go?")

    line = _limited(h, Limit(1), flow)
    first, *others = [await h.start(line, name) for name in "abcd"]
    await h.client.cancel_many(status="pending")
    await first.approve()
    await h.settle()
    retried = await h.client.retry_many(status="cancelled")
    await h.settle()
    assert [one.run_id for one in retried] == [run.id for run in others]
    await h.client.pause_many(status="pending")
    await h.client.cancel_many(status="awaiting", graceful=False)
    await h.client.resume_many(status="pending")
    await h.settle()
    assert h.ledger == ["a", "b", "c"]


@scenario(1, CLOCK)
async def the_retry_of_a_cancelled_parent_continues_queued_children(h: Harness) -> None:
    """That a child run was cancelled with its parent is no outcome for the retry."""

    async def part(ctx: Context, number: int) -> int:
        await ctx.sleep(10)
        return number

    limited = _limited(h, Limit(2), part)

    @h.workflow
    async def batch(ctx: Context) -> list[int]:
        return await ctx.map(limited, range(5))

    run = await h.start(batch)
    await run.cancel()
    await h.settle()
    retry = await run.retry()
    await h.advance(100)
    assert await h.result(retry) == [0, 1, 2, 3, 4]


@scenario(1, CLOCK)
async def a_retry_keeps_the_start_time(h: Harness) -> None:
    """The retry of a run that was cancelled before it was due begins at the same time."""
    run = await h.start(_limited(h, None, _ends), options=RunOptions(start_at=timedelta(hours=1)))
    start_at = run.snapshot.start_at
    await run.cancel()
    retry = await run.retry()
    assert (await _statuses(h, retry), retry.snapshot.start_at) == (["pending"], start_at)


@scenario(1, SEVERAL_CLIENTS)
async def joins_from_several_processes_make_one_run(h: Harness) -> None:
    """Starts that arrive together through different connections join the first of them."""
    joining, clients = _limited(h, Limit(1, when_full="join")), [h.client, await h.connect(worker=False)]
    runs = await asyncio.gather(*[client.start(joining) for _ in range(5) for client in clients])
    await h.settle()
    assert len({run.id for run in runs}) == 1


@scenario(1, CLOCK)
async def a_retry_waits_for_the_cleanup_of_a_grandchild(h: Harness) -> None:
    """It is refused until then, since it could not continue that run."""
    grandchild = _limited(h, None, _cleans_up)

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.run(grandchild)

    @h.workflow
    async def parent(ctx: Context) -> None:
        await ctx.run(child)

    run = await h.start(parent)
    await run.cancel()
    await h.settle()
    with refused(InvalidTransitionError):
        await run.retry()
    await h.advance(6)
    assert await _statuses(h, await run.retry()) == ["awaiting"]


@scenario(1, CLOCK)
async def prune_keeps_a_child_that_a_later_retry_continues(h: Harness) -> None:
    """The retries in between were cancelled in the queue, so the child is still that of the first run."""
    child = _limited(h, None, name="child")

    async def parent(ctx: Context) -> None:
        await ctx.run(child)

    flow = _limited(h, Limit(1), parent)
    run, holder = await h.start(flow), await h.start(flow)
    for _ in range(4):
        await run.cancel()
        await h.advance(1)
        run = await run.retry()
    for _ in range(2):  # the first must leave the retries that connect the first run with the newest
        await h.client.prune(older_than=timedelta(0))
    assert await h.client.retry_many(status="cancelled") == []
    await holder.cancel()
    assert await _statuses(h, run) == ["awaiting"]
    await run.cancel()
    await h.advance(1)
    await h.client.prune(older_than=timedelta(0))
    assert not (await h.client.runs()).items


@scenario(1)
async def a_parent_of_queued_children_gets_its_cancel(h: Harness) -> None:
    """Its cleanup runs, although the child ends in the same commit."""
    child = _limited(h, Limit(1))

    @h.workflow
    async def parent(ctx: Context) -> None:
        try:
            await ctx.run(child)
        except asyncio.CancelledError:
            await ctx.step(h.note, "cleanup")
            raise

    await h.start(child)
    run = await h.start(parent)
    await run.cancel()
    assert (await _statuses(h, run), h.ledger) == (["cancelled"], ["cleanup"])
