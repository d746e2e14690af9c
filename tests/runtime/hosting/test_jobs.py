"""Concurrent jobs in a `ctx.host` whose worker dies during their first steps."""

import asyncio

import pytest

from osprotocol import current_step, testing, workflow


class Payouts:
    def __init__(self, job):
        self.keys, self.first = {"ann": set(), "bo": set()}, "ann"
        self.are_paying, self.is_bank_up = asyncio.Event(), asyncio.Event()

        async def pay(name):
            self.keys[name].add(current_step().idempotency_key)
            if all(self.keys.values()):
                self.are_paying.set()
            await self.is_bank_up.wait()

        @workflow(name="payouts")
        async def flow(ctx):
            has_begun = asyncio.Event()

            async def settle(name):
                has_begun.set()
                await ctx.step(pay, name)

            async def arrive(name):
                if name != self.first:
                    await has_begun.wait()
                await job(ctx, settle(name), name)

            async def both():
                await asyncio.gather(arrive("ann"), arrive("bo"))

            await ctx.host(both())

        self.flow = flow


def unkeyed(ctx, work, name):
    return ctx.host(work)


async def test_jobs_that_begin_in_another_order_after_a_crash_keep_their_keys(tmp_path):
    payouts = Payouts(unkeyed)
    async with testing.connect(path=tmp_path / "runs.db") as client:
        run = await payouts.flow.start()
        await payouts.are_paying.wait()
        await client.crash()
    payouts.first = "bo"
    payouts.is_bank_up.set()
    async with testing.connect(path=tmp_path / "runs.db", seed=1) as client:
        await (await client.get(run.id)).result
    assert [len(keys) for keys in payouts.keys.values()] == [1, 1]


@pytest.mark.parametrize(
    ("job", "records"),
    [(unkeyed, 2), (lambda ctx, work, name: ctx.host(work, key=name), 0), (lambda ctx, work, name: work, 0)],
    ids=["unkeyed", "keyed", "step"],
)
async def test_only_an_unkeyed_job_costs_a_record(job, records):
    payouts = Payouts(job)
    payouts.is_bank_up.set()
    async with testing.connect():
        run = await payouts.flow.start()
        assert [event.type async for event in run.events()].count("patch.taken") == records
