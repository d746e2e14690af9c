"""The spans of an instrumented agent join the trace of its run, once each."""

from collections import Counter

import pytest
from pydantic_ai import Agent
from pydantic_ai.capabilities import Instrumentation

from osprotocol.agents import Ask
from osprotocol.agents.pydantic_ai import Durable
from tests.agents.pydantic_ai_flows import call, hosting, scripted
from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.tracing.recording import traces  # noqa: F401

pytestmark = pytest.mark.agents


async def test_an_agent_that_waits_for_approval_has_one_span_for_each_call(traces, caplog):  # noqa: F811
    async def pay(amount: int) -> str:
        return "paid"

    async with EmbeddedHarness(always_park=True) as h:
        model = scripted(h, [call("pay", amount=5)])
        agent = Agent(model, name="a", tools=[pay], capabilities=[Instrumentation(), Durable({"pay": Ask()})])
        execution = await h.start(hosting(h, agent))
        await execution.requests[0].approve()
        await h.result(execution)
    kinds = Counter(one.name.split()[0] for one in traces.spans)
    assert (kinds["invoke_agent"], kinds["chat"], kinds["execute_tool"]) == (1, 2, 1), traces.paths
    assert all(path.startswith("start ") for path in traces.paths)
    assert all(one.status.is_ok and one.attributes["osp.run.id"] == execution.id for one in traces.spans)
    assert "detach" not in caplog.text
