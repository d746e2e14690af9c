"""Each tool call of an agent has its own checkpoint."""

import pytest

from osprotocol import Retry, current_step, testing
from tests.agents.limits_program import ADAPTERS, flow_of

pytestmark = pytest.mark.agents


@pytest.mark.parametrize("ask", ADAPTERS.values(), ids=ADAPTERS)
async def test_parallel_calls_of_a_tool_continue_from_their_own_checkpoints(ask):
    starts = []

    async def sync(shop: str) -> str:
        """Import the orders of a shop."""
        step = current_step()
        starts.append((shop, step.checkpoint))
        if step.checkpoint is None:
            step.save_checkpoint(f"{shop} 3")
            raise ConnectionError
        return "synced"

    async with testing.connect(always_park=True):
        flow = flow_of(ask, [sync], tools={"sync": {"retry": Retry(1, delay_ms=60_000)}})
        run = await flow.start([("sync", {"shop": "north"}), ("sync", {"shop": "south"})])
        assert await run.result == "synced|synced"
    assert sorted(starts, key=str) == [("north", "north 3"), ("north", None), ("south", "south 3"), ("south", None)]
