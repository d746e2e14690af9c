"""Messages that only new code waits for, from a sender without any code, on both engines."""

import pytest

from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.processes.site import ENGINES, exit_code, named, site_on
from tests.processes.waiting import until_it

pytestmark = pytest.mark.slow

_CART = """
@workflow
async def cart(ctx: Context) -> int:
    while True:
        which, value = await ctx.first(ctx.wait_for_call("add"), ctx.wait_for_message("paid", key="order"), {})
        if which in (0, 2):
            value.reply(which)
        if which:
            return which
"""
_OLD = _CART.format("")
_NEW = _CART.format(
    'ctx.wait_for_call("remove"), ctx.wait_for_message("clear"), ctx.wait_for_message("lost", key="order")'
)


@pytest.fixture(params=ENGINES)
def site(request, tmp_path):
    made = site_on(request, tmp_path)
    yield made
    made.close()


async def parked_carts(client, count):
    runs = [await client.start(named("cart")) for _ in range(count)]

    async def are_parked():
        return all([(await client._engine.find(run.id)).is_parked for run in runs])

    await until_it(are_parked)
    return runs


@pytest.mark.parametrize("is_rolling", [False, True])
async def test_what_new_code_waits_for_reaches_the_runs_that_old_code_parked(site, is_rolling):
    async with site.client() as client:
        old = await site.worker(client, site.write(_OLD))
        early, late, called, keyed = await parked_carts(client, 4)
        await early.send("clear")
        if not is_rolling:
            old.terminate()
            await exit_code(old)
        await site.worker(client, site.write(_NEW))
        assert await early.result == 3
        await late.send("clear")
        assert await late.result == 3
        assert await called.call("remove", timeout=PATIENCE_S) == 2
        await client.send("lost", key="order")
        assert await keyed.result == 4


async def test_a_message_that_arrives_while_old_code_executes_the_run_reaches_new_code(site):
    busy = '    await ctx.step(os.mkdir, "began")\n    await ctx.step(wait_for, "gate")\n    while True'
    async with site.client() as client:
        await site.worker(client, site.write(_OLD.replace("    while True", busy)))
        run = await client.start(named("cart"))
        await site.has("began")
        await site.worker(client, site.write(_NEW.replace("    while True", busy)))
        await run.send("clear")
        site.touch("gate")
        assert await run.result == 3


async def test_a_run_that_the_new_code_does_not_fit_is_offered_to_it_once(site):
    async with site.client() as client:
        await site.worker(client, site.write(_OLD))
        [run] = await parked_carts(client, 1)
        await run.call("add", timeout=PATIENCE_S)
        await site.worker(client, site.write(_NEW.replace('"add"', '"put"')))
        await run.send("clear")

        async def types():
            return [one.type for one in await client._engine.read_events(run.id, 0, 100)]

        async def is_back():
            return "run.mismatched" in await types() and (await client._engine.find(run.id)).is_parked

        await until_it(is_back)
        await run.send("clear")
        await client.send("paid", key="order")
        assert await run.result == 1
        found = await types()
        assert "run.woken" not in found[found.index("run.mismatched") :]
