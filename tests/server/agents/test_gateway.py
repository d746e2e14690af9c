"""`osp mcp` on a server's URL: what counts is judged by the server."""

import pytest

from osprotocol import ApprovalConfig, Context, testing, workflow
from osprotocol.errors import ChannelNotAllowedError, StaleRequestError, UnknownWorkflowError
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents.gateway import Gateway, wait_until
from osprotocol.server.agents.run_status import state_of
from osprotocol.server.agents.tools import RUN_TOOLS, is_final_or_awaiting
from tests.http.servers import site
from tests.patience import PATIENCE_S
from tests.server.agents import calls


@workflow(name="desk.refund")
async def refund(ctx: Context) -> int:
    config = ApprovalConfig(required_approvals=2, channels=["mcp"])
    approval = await ctx.wait_for_approval("Refund?", payload={"usd": 5}, edit={"type": "object"}, config=config)
    return int(approval.value["usd"])


async def asking(gateway: Gateway, **given: object) -> Request:
    """A run that waits for ann."""
    started = await gateway.start(calls.delete.name, {"name": "ACME", "approver": gateway.person, **given})
    return (await wait_until(gateway.engine, started.run_id, is_final_or_awaiting, PATIENCE_S)).requests()[0]


async def test_a_vote_through_a_server_counts_where_the_approval_allows_it() -> None:
    async with site() as made:
        gateway = Gateway(made.client, "mcp", made.served.url)
        plain, here = await asking(gateway), await asking(gateway, here=True)
        assert await gateway.answer_instructions(plain) == f"a person answers at {made.served.url}/requests/{plain.id}"
        with pytest.raises(ChannelNotAllowedError):
            await gateway.vote(plain, True, None)
        await gateway.vote(here, True, "old")
        assert await (await made.client.get(here.run_id)).result == "approved by ann: old"


async def test_runs_of_a_server_are_started_and_cancelled() -> None:
    async with site() as made:
        gateway = Gateway(made.client, "mcp", made.served.url)
        with pytest.raises(UnknownWorkflowError):
            await gateway.start("nothing", None)
        run_id = (await asking(gateway)).run_id
        await gateway.cancel(run_id, "enough")
        ended = await wait_until(gateway.engine, run_id, lambda now: now.status.is_final, PATIENCE_S)
        assert ended.status is RunStatus.CANCELLED


async def test_a_vote_of_a_program_is_for_what_its_person_was_shown() -> None:
    """Whoever was asked about 5 dollars does not approve the 500 that somebody made of them."""
    async with testing.connect() as client:
        gateway, execution = Gateway(client, "mcp"), await refund.start()
        asked = await wait_until(gateway.engine, execution.id, is_final_or_awaiting, PATIENCE_S)
        await execution.approve(value={"usd": 500}, by="ann")
        vote = {"request": asked.requests()[0].id, "decision": "approve"}
        with pytest.raises(StaleRequestError):
            await RUN_TOOLS["answer"].call(gateway, vote)
        [shown] = (await state_of(gateway, await gateway.engine.get(execution.id)))["requests"]
        assert shown["payload"] == {"usd": 500}
        await RUN_TOOLS["answer"].call(gateway, {**vote, "seen": shown["seen"]})
        assert await execution.result == 500
