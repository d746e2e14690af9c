"""Workers that stop, and old and new ones side by side, on both engines."""

import pytest
from pydantic import BaseModel

from osprotocol import RunStatus, Workflow
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.processes.site import ENGINES, exit_code, named, site_on
from tests.processes.waiting import until, until_it

pytestmark = pytest.mark.slow

_ENDLESS = """
atexit.register(lambda: threading.Event().wait(1))  # such as a library that sends its last reports

@step
def export() -> str:
    lock = open("lock", "w")
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return "beside the first"
    if Path("began").exists():
        return "alone"
    Path("began").touch()
    threading.Event().wait()

@workflow
async def job(ctx: Context) -> str:
    return await ctx.step(export)
"""
_TWO_STEPS = """
@step
def first() -> int:
    Path("began").touch()
    wait_for("gate")
    return os.getpid()

@workflow
async def job(ctx: Context) -> list[int]:
    return [await ctx.step(first), await ctx.step(os.getpid)]
"""
_FAMILY = """
@workflow
async def thumbnail(ctx: Context) -> int:
    return await ctx.step(os.getpid)

@workflow
async def video(ctx: Context) -> int:
    await ctx.wait_for_approval("Render?")
    return await ctx.run(thumbnail)

@workflow
async def mail(ctx: Context) -> int:
    return await ctx.run(video)

@workflow
async def film(ctx: Context) -> int:
    return await ctx.run(thumbnail)
"""
_SHOP = """
class Order(BaseModel):
    amount: int
    {field}

@step
def hold(amount: int) -> None:
    if amount == 0:
        Path("held").touch()
        wait_for("gate")

@workflow(version={version!r})
async def sell(ctx: Context, order: Order) -> list:
    await ctx.step(hold, order.amount)
    return [os.getpid(), getattr(order, "coupon", "dropped")]
"""
_COUPON = "coupon: str | None = None"


class Order(BaseModel):
    amount: int
    coupon: str | None = None


async def _sell(ctx, order: Order):
    raise NotImplementedError


def sell(version):
    return Workflow(_sell, name="sell", version=version)


@pytest.fixture(params=ENGINES)
def site(request, tmp_path):
    made = site_on(request, tmp_path)
    yield made
    made.close()


async def events_of(client, execution):
    return [one.type for one in await client._engine.read_events(execution.id, 0, 100)]


async def attention_of(execution):
    async def is_asked():
        return (await execution.refresh()).requests

    await until_it(is_asked)
    return execution.requests[0]


async def test_a_step_that_outlasts_the_grace_time_is_repeated_only_after_its_worker_has_ended(site) -> None:
    async with site.client() as client:
        flow = site.write(_ENDLESS)
        old = await site.worker(client, flow, "--grace", "1")
        execution = await client.start(named("job"))
        await site.has("began")
        await site.worker(client, flow)
        old.terminate()
        assert await execution.result == "alone"
        assert "run.recovered" not in await events_of(client, execution)
        assert sorted(one.status for one in await client.workers()) == ["alive", "stopped"]
    assert "these steps will run again: 'export'" in site.output


@pytest.mark.parametrize("command", [("worker",), ("serve", "--port", "0")], ids=["worker", "serve"])
async def test_a_step_finishes_within_the_grace_time_and_the_next_one_begins_elsewhere(site, command) -> None:
    async with site.client() as client:
        flow = site.write(_TWO_STEPS)
        old = await site.worker(client, flow, "--grace", "10m", *command[1:], command=command[0])
        execution = await client.start(named("job"))
        await site.has("began")
        old.terminate()
        await until(lambda: "running steps have 600 s to finish" in site.output)
        new = await site.worker(client, flow)
        site.touch("gate")
        assert await execution.result == [old.pid, new.pid]
        assert await exit_code(old) == 0


async def test_a_worker_for_one_workflow_executes_its_runs_and_their_children_and_no_others(site) -> None:
    async with site.client() as client:
        flow = site.write(_FAMILY)
        others = [await client.start(named(name)) for name in ("video", "thumbnail")]
        first = await site.worker(client, f"{flow}:mail")
        execution = await client.start(named("mail"))
        await until_it(lambda: _approvals(client))
        first.terminate()
        await exit_code(first)
        await (await client.get((await _approvals(client))[0].run_id)).approve()
        second = await site.worker(client, f"{flow}:mail")  # it finds the child in the database
        assert await execution.result == second.pid
        for other in others:
            snapshot = (await client.get(other.id)).snapshot
            assert snapshot.status is RunStatus.PENDING
            assert "no running worker has workflow" in snapshot.stuck


async def _approvals(client):
    return (await client.requests(kind="approval")).items


async def test_a_worker_for_one_workflow_leaves_the_children_of_another(site) -> None:
    async with site.client() as client:
        flow = site.write(_FAMILY)
        await site.worker(client, f"{flow}:mail")
        films = await site.worker(client, f"{flow}:film", "--concurrency", "1")
        started = [await client.start(named("film")) for _ in range(10)]
        assert {await one.result for one in started} == {films.pid}


@pytest.mark.parametrize(
    ("old", "new", "coupon"),
    [("1", "1", "TEN"), (None, None, "TEN"), ("1", "2", None)],
    ids=["field", "plain", "version"],
)
async def test_an_old_worker_leaves_runs_to_a_busy_one_that_knows_them(site, old, new, coupon) -> None:
    async with site.client() as client:
        newer = await site.worker(client, site.write(_SHOP.format(field=_COUPON, version=new)), "--concurrency", "1")
        await client.start(sell(new), Order(amount=0))
        await site.has("held")
        older = await site.worker(client, site.write(_SHOP.format(field="" if coupon else _COUPON, version=old)))
        started = [await client.start(sell(new), Order(amount=5, coupon=coupon)) for _ in range(3)]
        # It has passed those by when it gets to this one.
        known = Workflow(_sell_without_coupon, name="sell", version=old)
        assert (await (await client.start(known, {"amount": 5})).result)[0] == older.pid
        site.touch("gate")
        assert [await one.result for one in started] == [[newer.pid, coupon]] * 3


async def _sell_without_coupon(ctx, order: dict):
    raise NotImplementedError


async def test_runs_that_were_left_to_their_version_are_taken_when_its_worker_begins_to_stop(site) -> None:
    async with site.client() as client:
        flow = site.write(_SHOP.format(field=_COUPON, version="1"))
        older = await site.worker(client, flow, "--concurrency", "1", "--grace", "10m")
        await client.start(sell("1"), Order(amount=0))
        await site.has("held")
        execution = await client.start(sell("1"), Order(amount=5))
        newer = await site.worker(client, site.write(_SHOP.format(field=_COUPON, version="2")))
        await (await client.start(sell("2"), Order(amount=5))).result
        older.terminate()
        assert await execution.result == [newer.pid, None]


async def test_a_run_that_would_lose_input_waits_until_a_worker_knows_it(site) -> None:
    async with site.client() as client:
        await site.worker(client, site.write(_SHOP.format(field="", version="1")))
        execution = await client.start(sell("1"), Order(amount=5, coupon="TEN"))
        assert "would lose: $.order.coupon" in (await attention_of(execution)).prompt
        newer = await site.worker(client, site.write(_SHOP.format(field=_COUPON, version="1")))
        assert await execution.result == [newer.pid, "TEN"]
