"""Nobody gets around a question to people: not by a fork, not by a retry, not by a second one."""

from typing import Any

import pytest

from osprotocol import ApprovalConfig, Context, step, workflow
from osprotocol.server.settings import ServerSettings
from tests.server.security.world import World, world

pytestmark = pytest.mark.slow

payments: list[str] = []
is_down: list[bool] = []


@pytest.fixture(autouse=True)
def _fresh() -> None:
    payments.clear()
    is_down.clear()


@step
async def pay(whom: str) -> str:
    payments.append(whom)
    return f"{whom} is paid"


@step
async def thank(whom: str) -> str:
    if is_down:
        raise ConnectionError("down")
    return f"{whom} is thanked"


@workflow(name="paying")
async def paying(ctx: Context, approvers: list[str]) -> str:
    config = ApprovalConfig(approvers=approvers or None)
    (await ctx.wait_for_approval("Pay bob?", config=config)).require()
    await ctx.step(pay, "bob")
    return await ctx.step(thank, "bob")


async def post(it: World, person: str, path: str, body: dict[str, Any] | None = None) -> Any:
    """What a call changed, once all stands still."""
    async with it.http(person) as http:
        answer = await http.post(f"/api/v1{path}", json=body or {})
    assert answer.status_code in (200, 201), answer.text
    await it.client.clock.settle()
    return answer.json()


async def paid(it: World, approvers: list[str], approver: str = "approver") -> str:
    """A run that an operator started, and that paid after one vote."""
    run_id = await it.start("operator", "paying", approvers)
    await post(it, approver, f"/runs/{run_id}/approve")
    assert payments == ["bob"]
    return run_id


async def status(it: World, run_id: str) -> str:
    return str((await it.client.get(run_id)).status)


async def test_one_vote_is_one_payment() -> None:
    """An operator who may not vote forks the run behind its approval: it is asked again, and nothing is paid."""
    async with world() as it:
        run_id = await paid(it, [])
        forks = [await post(it, "operator", f"/runs/{run_id}/fork", {"afterStep": "approval"}) for _ in range(2)]
        assert [await status(it, fork["id"]) for fork in forks] == ["awaiting", "awaiting"]
        assert payments == ["bob"]
        await post(it, "approver", f"/runs/{forks[0]['id']}/approve")
        assert payments == ["bob", "bob"]


async def test_a_fork_of_a_fork_asks_as_well() -> None:
    """Nor is the vote taken over from where it was taken over before."""
    async with world() as it:
        await it.add_person("both", "operator", "approver")
        run_id = await paid(it, ["approver", "both"])
        allowed = await post(it, "both", f"/runs/{run_id}/fork", {"afterStep": "approval"})
        assert await status(it, allowed["id"]) == "completed"
        assert payments == ["bob", "bob"]
        again = await post(it, "operator", f"/runs/{allowed['id']}/fork", {"afterStep": "approval"})
        assert await status(it, again["id"]) == "awaiting"
        assert payments == ["bob", "bob"]


async def test_what_was_done_behind_the_question_is_not_done_again() -> None:
    """A fork from after the payment asks, and after a yes goes on from where it was."""
    async with world() as it:
        run_id = await paid(it, [])
        fork = await post(it, "operator", f"/runs/{run_id}/fork", {"afterStep": "pay"})
        assert await status(it, fork["id"]) == "awaiting"
        await post(it, "approver", f"/runs/{fork['id']}/approve")
        assert await status(it, fork["id"]) == "completed"
        assert payments == ["bob"]


async def test_who_may_approve_alone_is_not_asked_again() -> None:
    """Named, or where the server lets people approve what they started."""
    for settings, approvers, kept in (
        (ServerSettings(), ["both"], True),
        (ServerSettings(), [], False),  # who starts a run does not approve it
        (ServerSettings(allow_self_approval=True), [], True),
    ):
        payments.clear()
        async with world(settings) as it:
            await it.add_person("both", "operator", "approver")
            run_id = await paid(it, approvers, "both" if approvers else "approver")
            fork = await post(it, "both", f"/runs/{run_id}/fork", {"afterStep": "approval"})
            assert await status(it, fork["id"]) == ("completed" if kept else "awaiting")


async def test_a_retry_keeps_the_answer_and_a_second_one_asks() -> None:
    """The first repeats nothing that was done; the second may, so it needs a vote of its own."""
    async with world() as it:
        is_down.append(True)
        run_id = await paid(it, [])
        assert await status(it, run_id) == "failed"
        first = await post(it, "operator", f"/runs/{run_id}/retry")
        assert await status(it, first["id"]) == "failed"
        second = await post(it, "operator", f"/runs/{run_id}/retry", {"again": True})
        assert await status(it, second["id"]) == "awaiting"
        assert payments == ["bob"]


async def test_a_browser_gets_around_no_question() -> None:
    """The console's button does what the API does."""
    async with world() as it:
        run_id = await paid(it, [])
        browser = await it.browser("operator")
        answer = await browser.post(f"/runs/{run_id}/fork", data={"after_step": "approval"})
        assert answer.status_code == 303, answer.text
        await it.client.clock.settle()
        fork = answer.headers["location"].split("/runs/")[1].split("?")[0]
        assert await status(it, fork) == "awaiting"
        assert payments == ["bob"]
        await browser.aclose()


async def test_a_gate_stands_in_front_of_the_retry() -> None:
    """A run that was cancelled while somebody had to let it go on is not let go on by a retry."""
    async with world() as it:
        run_id = await it.start("operator", "paying", [])
        await post(it, "operator", f"/runs/{run_id}/requests", {"kind": "approval", "prompt": "Budget left?"})
        gate = next(one for one in (await it.client.requests(run_id=run_id)).items if one.gate)
        await post(it, "approver", f"/requests/{gate.id}/reject")
        assert await status(it, run_id) == "cancelled"
        again = await post(it, "operator", f"/runs/{run_id}/retry")
        [asked] = (await it.client.requests(run_id=again["id"])).items
        assert (asked.gate, asked.prompt) == (True, "Budget left?")
        await post(it, "approver", f"/requests/{asked.id}/approve")
        [asked] = (await it.client.requests(run_id=again["id"])).items
        assert asked.prompt == "Pay bob?"
