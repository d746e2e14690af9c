"""`consent` replays the rule that a call got, in the workflow's own code and in hosted code."""

import asyncio

import pytest

from osprotocol import ApprovalConfig, Context, testing, workflow
from osprotocol.agents import Allow, Ask, Deny, consent


class Shop:
    """Pays each amount that its rule allows, and then waits."""

    def __init__(self, place):
        self.rule, self.paid, self.is_down = Allow(), [], False

        async def decide(ctx, amount):
            asking = consent(ctx, self.policy, "pay", {"amount": amount}, edit={"type": "object"})
            return await (ctx.host(asking, key=f"call {amount}") if place == "key" else asking)

        async def pay_all(ctx, amounts):
            for amount in amounts:
                if (decision := await decide(ctx, amount)).allowed:
                    await ctx.step(self.pay, **decision.arguments)
                await ctx.wait_for_approval("Next?")

        @workflow(name="consenting-shop")
        async def flow(ctx: Context, amounts: list[int]) -> None:
            await (pay_all(ctx, amounts) if place == "workflow" else ctx.host(pay_all(ctx, amounts)))

        self.flow = flow

    def policy(self, tool, arguments):
        return Deny("too much") if arguments["amount"] > 1000 else self.rule

    async def pay(self, amount):
        if self.is_down:
            raise ConnectionError
        self.paid.append(amount)


@pytest.fixture(params=["workflow", "host", "key"])
def shop(request):
    return Shop(request.param)


async def parked(execution):
    async for event in execution.events():
        if event.type == "run.parked" and (await execution.refresh()).requests:
            return execution
    raise AssertionError(execution.status)


async def questions_until_the_end(execution):
    asked = []

    async def approve(request):
        asked.append(request.prompt)
        await request.approve(by="ann")

    await execution.attend(approve)
    await execution.result
    return [one for one in asked if one != "Next?"]


@pytest.mark.parametrize("then", [Allow(), Ask(message="New?"), Deny("no")], ids=["allow", "ask", "deny"])
@pytest.mark.parametrize("first", [Allow(), Deny("never")], ids=["allow", "deny"])
async def test_an_equal_call_after_a_deploy_gets_the_new_rule(shop, first, then):
    shop.rule = first
    async with testing.connect(always_park=True):
        execution = await parked(await shop.flow.start([5, 5]))
        shop.rule = then
        assert await questions_until_the_end(execution) == ["New?"] * isinstance(then, Ask)
    assert shop.paid == [5 for rule in (first, then) if not isinstance(rule, Deny)]


@pytest.mark.parametrize(("rule", "asked", "paid"), [(Ask(), ["Allow pay?"], [5]), (Deny("no"), [], [])])
async def test_a_stricter_rule_holds_the_retry_of_a_failed_call(shop, rule, asked, paid):
    shop.is_down = True
    async with testing.connect(always_park=True):
        execution = await shop.flow.start([5])
        await execution.wait()
        shop.rule, shop.is_down = rule, False
        assert await questions_until_the_end(await execution.retry()) == asked
    assert shop.paid == paid


async def test_a_call_that_a_new_deny_has_stopped_stays_stopped_after_a_rollback(shop):
    shop.rule = Ask()
    async with testing.connect(always_park=True):
        execution = await parked(await shop.flow.start([5]))
        shop.rule = Deny("no")
        await execution.approve()
        await parked(execution)
        shop.rule = Ask()
        assert await questions_until_the_end(execution) == []
    assert shop.paid == []


async def test_an_edit_does_not_get_past_a_deny(shop):
    shop.rule = Ask()
    async with testing.connect(always_park=True):
        execution = await parked(await shop.flow.start([5]))
        await execution.approve(value={"tool": "pay", "arguments": {"amount": 5000}})
        await questions_until_the_end(execution)
    assert shop.paid == []


async def test_a_retry_uses_the_repair_of_a_rule_that_opened_no_request(shop):
    shop.rule = Ask(ApprovalConfig(approvers=["ann"], required_approvals=2))
    async with testing.connect(always_park=True):
        execution = await shop.flow.start([5])
        assert await execution.wait() == "failed"
        shop.rule = Ask()
        assert await questions_until_the_end(await execution.retry()) == ["Allow pay?"]


async def test_consent_for_the_rest_of_the_run_replays_under_a_looser_policy(shop):
    shop.rule = Ask(rest_of_run=True)
    async with testing.connect(always_park=True):
        execution = await parked(await shop.flow.start([5, 6]))
        await execution.approve(value={"tool": "pay", "arguments": {"amount": 5}, "rest_of_run": True})
        await (await parked(execution)).approve()
        await parked(execution)
        shop.rule = Allow()
        assert await questions_until_the_end(execution) == []
    assert shop.paid == [5, 6]


async def test_tasks_keep_their_own_verdicts_in_any_order():
    roles = ["admin", "guest"]

    async def may_pay(ctx, role):
        return role, (await consent(ctx, {"pay": Allow() if role == "admin" else Deny("no")}, "pay", {})).allowed

    async def both(ctx):
        return dict(await asyncio.gather(*(may_pay(ctx, role) for role in roles)))

    @workflow(name="consenting-roles")
    async def flow(ctx: Context) -> dict:
        found = await ctx.host(both(ctx))
        await ctx.wait_for_approval("Next?")
        return found

    async with testing.connect(always_park=True):
        execution = await parked(await flow.start())
        roles.reverse()
        await execution.approve()
        assert await execution.result == {"admin": True, "guest": False}
