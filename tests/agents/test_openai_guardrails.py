"""The output guardrails of a tool also apply to the run's stream."""

import agents
import pytest
from openai import AsyncOpenAI

from osprotocol import Context, testing, workflow
from osprotocol.agents.openai import run_agent
from tests.agents.suite.provider import Provider
from tests.agents.suite.scripts import call, in_turn

pytestmark = pytest.mark.agents


@agents.tool_output_guardrail
def hide(data):
    return agents.ToolGuardrailFunctionOutput.reject_content("Hidden.")


@agents.function_tool(tool_output_guardrails=[hide])
def salary() -> str:
    return "90,000"


@workflow(name="guarded-output", keep_stream=True)
async def guarded(ctx: Context, url: str) -> None:
    model = agents.OpenAIResponsesModel("gpt-4.1", AsyncOpenAI(base_url=f"{url}/v1", api_key="none"))
    agent = agents.Agent("clerk", model=model, tools=[salary])
    await run_agent(ctx, agent, "Go.", stream="events", run_config={"tracing_disabled": True})


async def test_the_stream_has_what_a_guardrail_puts_in_place_of_a_result(monkeypatch):
    with Provider(in_turn(call("salary"))) as provider:
        for name, value in provider.environment.items():
            monkeypatch.setenv(name, value)
        async with testing.connect():
            execution = await guarded.start(provider.url)
            await execution.result
            parts = [item.data async for item in execution.stream() if item.kind == "part"]
    assert [one["result"] for one in parts if isinstance(one, dict) and "result" in one] == ["Hidden."]
