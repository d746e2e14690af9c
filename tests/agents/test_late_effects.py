"""The guard that `docs/sagas.md` advises against late effects, with a sync tool, which no undo waits for."""

import asyncio
import threading

import pytest
from langchain.agents import create_agent
from langchain_core.messages import AIMessage

from osprotocol import Context, testing, workflow
from osprotocol.agents import Allow
from osprotocol.agents.langchain import Durable
from osprotocol.errors import RunCancelledError
from tests.agents.langchain_model import Scripted, calls
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.agents


class SlowProvider:
    """Processes no charge until a payment has been voided."""

    def __init__(self):
        self.voided, self.outcomes = set(), []
        self.is_charging, self.has_voided, self.has_processed = (threading.Event() for _ in range(3))

    def charge(self, payment: str) -> str:
        """Charge a payment."""
        self.is_charging.set()
        assert self.has_voided.wait(PATIENCE_S)
        self.outcomes.append("refused" if payment in self.voided else "charged")
        self.has_processed.set()
        return "processed"

    def void(self, payment: str) -> None:
        self.voided.add(payment)
        self.has_voided.set()


def charge_once(turn, messages):
    return calls(("call", "charge", {"payment": messages[0].text})) if turn == 0 else AIMessage("Done.")


async def test_a_voided_id_refuses_the_late_charge_and_lets_a_retry_pay():
    provider = SlowProvider()
    agent = create_agent(Scripted(script=charge_once), [provider.charge], middleware=[Durable({"*": Allow()})])

    @workflow(name="buy")
    async def buy(ctx: Context) -> None:
        async with ctx.saga() as saga:
            payment = str(ctx.uuid())
            saga.undo(provider.void, payment)
            await ctx.host(agent.ainvoke({"messages": [("user", payment)]}))

    async with testing.connect():
        run = await buy.start()
        assert await asyncio.to_thread(provider.is_charging.wait, PATIENCE_S)
        await run.cancel()
        with pytest.raises(RunCancelledError):
            await run.result
        assert await asyncio.to_thread(provider.has_processed.wait, PATIENCE_S)
        retry = await run.retry()
        await retry.result
    assert provider.outcomes == ["refused", "charged"]
