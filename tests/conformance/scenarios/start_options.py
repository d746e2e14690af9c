"""Section 4: the queue and the expiry of a start, and how long a run is kept."""

from datetime import datetime, timedelta

from osprotocol import Limit
from osprotocol.errors import ChildFailedError, InvalidOptionError, RunCancelledError
from tests.conformance.scenarios.harness import CLOCK, SEVERAL_CLIENTS, refused
from tests.conformance.scenarios.scenario import scenario


async def _reconnect(h, **settings):
    await h.client.close()
    h.client = await h.connect(**settings)


async def _asking(ctx):
    await ctx.wait_for_approval("go?")


async def _statuses(h):
    await h.settle()
    return sorted(run.status.value for run in await h.client.runs(children=None))


@scenario(4)
async def a_bad_queue_expiry_or_keep_is_rejected_by_name(h):
    """An invalid `queue`, `expires` or `keep` raises an error that names it."""
    bad = {"queue": ["", "a,b", 5], "expires": [-1, 0, True, "soon", 1e30, datetime.fromisoformat("2030-01-01")]}
    bad["expires"].append(datetime.fromisoformat("1970-01-01T00:01:30Z"))
    for name, values in (bad | {"keep": [-1, "long", False]}).items():
        for value in values:
            with refused(InvalidOptionError) as caught:
                h.task(h.note, keep=value) if name == "keep" else h.task(h.note).with_options(**{name: value})
            assert name in caught.error.option


@scenario(4, SEVERAL_CLIENTS, CLOCK)
async def every_start_can_choose_a_queue(h):
    """A run waits for a worker of the queue that its start chose, however it was started."""
    note = h.task(h.note).with_options(queue="big")

    @h.workflow
    async def flow(ctx):
        await ctx.gather(ctx.start(note, "started"), ctx.run(note, "child"), ctx.map(note, ["mapped"]))

    await _reconnect(h, queues="default")
    await h.client.start_many(note, ["many"])
    await h.client.schedule("often", timedelta(seconds=60), note.create_run("tick"))
    await h.start(flow)
    alone = await h.client.start(note, "alone")
    await h.advance(61)
    assert (h.ledger, "queue 'big'" in (await alone.refresh()).snapshot.stuck) == ([], True)
    assert alone.snapshot.queue == "big"
    await h.connect(queues="big")
    await h.until(lambda: sorted(h.ledger) == ["alone", "child", "many", "mapped", "started", "tick"])


@scenario(4, SEVERAL_CLIENTS)
async def an_idle_worker_takes_only_the_runs_of_its_queue(h):
    """The worker of an undeclared queue picks up a run that is started there, and no other run of that workflow."""
    note = h.task(h.note)
    await _reconnect(h, worker=False)
    await h.connect(queues="big")
    await h.start(note, "other")
    await h.result(await h.client.start(note.with_options(queue="big"), "own"))
    assert h.ledger == ["own"]


@scenario(4, SEVERAL_CLIENTS, CLOCK)
async def a_retry_keeps_the_queue_and_drops_the_expiry(h):
    """The retry of an expired run waits in the same queue, without an expiry."""
    note = h.task(h.note).with_options(queue="big", expires=60)
    await _reconnect(h, queues="default")
    execution = await h.client.start(note, "late")
    await h.advance(61)
    again = await execution.retry()
    await h.advance(120)
    assert "queue 'big'" in (await again.refresh()).snapshot.stuck


@scenario(4, SEVERAL_CLIENTS, CLOCK)
async def a_run_that_has_not_begun_expires(h):
    """A run that waits for its time, a slot, a worker or a resume is cancelled when it expires, and no sooner."""
    flow = h.define(_asking).with_options(expires=60)
    await h.client.start(flow.with_options(limit=Limit(1)))
    await _reconnect(h, worker=False)
    await h.connect(queues="default")
    options = ({"start_at": 30}, {"start_at": 90}, {"limit": Limit(1)}, {"queue": "big"})
    runs = [await h.client.start(flow.with_options(**one)) for one in options]
    await runs[0].pause()
    await h.advance(59)
    assert await _statuses(h) == ["awaiting", *["pending"] * 4]
    await h.advance(2)
    assert [(await h.error(run, RunCancelledError)).reason for run in runs] == ["expired"] * 4
    assert "awaiting" in await _statuses(h)


@scenario(4, SEVERAL_CLIENTS, CLOCK)
async def an_expired_run_never_begins_late(h):
    """A worker that comes too late cancels a run, and gives its slot and its part of the rate to the next."""
    note = h.task(h.note, limit=Limit(1, starts=1, per=3_600))
    await h.start_pending(note.with_options(expires=60), "late")
    following = await h.client.start(note, "next")
    await h.advance(61)
    await h.connect()
    await h.result(following)
    assert h.ledger == ["next"]


@scenario(4, SEVERAL_CLIENTS, CLOCK)
async def no_start_joins_an_expired_run(h):
    """A start does not join an expired run that no worker has cancelled yet."""
    note = h.task(h.note, limit=Limit(1, when_full="join"))
    late = await h.start_pending(note.with_options(expires=60), "late")
    await h.advance(61)
    assert (await h.client.start(note, "next")).id != late.id


@scenario(4, CLOCK)
async def a_start_or_child_that_has_expired_does_not_begin(h):
    """A run whose expiry is past at its start is cancelled, and its parent gets `ChildFailedError`."""
    note = h.task(h.note).with_options(expires=h.now() - timedelta(days=1))

    @h.workflow
    async def flow(ctx):
        with refused(ChildFailedError):
            await ctx.run(note, "child")

    await h.client.start(note, "alone")
    await h.start(flow)
    await h.advance(1)
    assert (await _statuses(h), h.ledger) == (["cancelled", "cancelled", "completed"], [])


@scenario(4, SEVERAL_CLIENTS, CLOCK)
async def the_expiry_of_a_scheduled_run_counts_from_its_time(h):
    """A tick that no worker starts within `expires` is cancelled."""
    note = h.task(h.note, expires=60)
    await _reconnect(h, worker=False)
    await h.client.schedule("hourly", timedelta(hours=1), note.create_run("late"))
    await h.advance(3_700)
    await h.connect()
    await h.advance(1)
    assert await _statuses(h) == ["cancelled"]


@scenario(4, SEVERAL_CLIENTS, CLOCK)
async def any_worker_deletes_a_run_after_its_keep(h):
    """A worker deletes the runs whose `keep` has passed, even without their code, and no others."""
    note = h.task(h.note, keep=60)
    await h.start(note, "brief")
    await h.start(h.task(h.fail), "forever")
    h.forget(note)
    await _reconnect(h, queues="other")
    await h.advance(59)
    assert await _statuses(h) == ["completed", "failed"]
    await h.advance(7)
    assert await _statuses(h) == ["failed"]


@scenario(4, CLOCK)
async def a_caller_gets_the_result_of_a_run_that_is_not_kept(h):
    """With ``keep=0``, a run stays for five seconds, so a caller that waits gets its result."""
    execution = await h.start(h.task(h.note, keep=0), "brief")
    await h.advance(4)
    assert await h.result(await h.again(execution)) == "brief"
    await h.advance(7)
    assert await _statuses(h) == []


@scenario(4, CLOCK)
async def a_child_run_is_kept_as_long_as_its_parent(h):
    """A child run is deleted with its parent, whatever its own `keep`."""
    note = h.task(h.note, keep=0)

    async def flow(ctx):
        await ctx.run(note, "child")

    await h.start(h.define(flow, keep=60))
    await h.advance(30)
    assert await _statuses(h) == ["completed"] * 2
    await h.advance(40)
    assert await _statuses(h) == []


@scenario(4, CLOCK)
async def a_run_outlives_its_keep_while_its_retry_needs_it(h):
    """A run stays past its `keep` until its retry has ended."""
    first = await h.client.start(h.define(_asking, keep=60).with_options(start_at=1))
    await first.cancel()
    again = await first.retry()
    await h.advance(80)
    assert await _statuses(h) == ["awaiting", "cancelled"]
    await again.approve(by="ann")
    await h.advance(70)
    assert await _statuses(h) == []
