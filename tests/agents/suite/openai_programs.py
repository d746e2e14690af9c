"""Programs for the features of the OpenAI Agents SDK."""

from __future__ import annotations

import json
from typing import Any

from agents import Agent, OpenAIChatCompletionsModel, Runner, RunResult, function_tool
from openai import AsyncOpenAI

from osprotocol.agents.openai import run_agent
from tests.agents.suite import Reject, Run, Suite, call, effect, in_turn

suite = Suite(__name__, page="openai.md", client_retries=False)
MODEL = "gpt-4o"


async def ask(run: Run, agent: Agent[Any], input: Any = "Go.", **options: Any) -> RunResult:
    """`run_agent` in the workflow; else `Runner.run`, with the loop over approvals that the SDK documents."""
    if run.ctx is not None:
        return await run_agent(run.ctx, agent, input, model=run.retry, **options)
    result = await Runner.run(agent, input, **options)
    while result.interruptions:
        state = result.to_state()
        for item in result.interruptions:
            answer = run.decide(item.name, json.loads(item.arguments))
            if isinstance(answer, Reject):
                state.reject(item, rejection_message=answer.reason)
            else:
                state.approve(item)
        result = await Runner.run(agent, state, **options)
    return result


@function_tool
def look_up(order: int) -> str:
    return effect(f"order {order}")


@function_tool(needs_approval=True)
async def pay(to: str) -> str:
    return effect(f"paid {to}")


@suite.program("Function tools", in_turn(call("look_up", order=7)), expected="order 7")
async def function_tools(run):
    return (await ask(run, Agent("clerk", model=MODEL, tools=[look_up]))).final_output


@suite.program(
    "Approvals",
    in_turn([call("pay", to="ann"), call("pay", to="eve")]),
    answer=lambda question: question.arguments["to"] == "ann" or Reject("fraud"),
)
async def approvals(run):
    return (await ask(run, Agent("clerk", model=MODEL, tools=[pay]))).final_output


@suite.program("Chat Completions", in_turn(call("look_up", order=7), call("pay", to="ann")))
async def chat_completions(run):
    model = OpenAIChatCompletionsModel(MODEL, AsyncOpenAI())
    return (await ask(run, Agent("clerk", model=model, tools=[look_up, pay]))).final_output
