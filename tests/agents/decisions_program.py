"""One clerk in each adapter and as a plain workflow. It looks an order up, and refunds it if its policy lets it.

It uses only what release 0.2.0 has. As a program, it begins a run in each folder, named "ADAPTER DECISION".
"""

import asyncio
import json
import os
import sys
from dataclasses import dataclass, field
from pathlib import Path

import agents
import claude_agent_sdk as claude
import pydantic_ai
from langchain.agents import create_agent
from langchain_core.messages import ToolMessage
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt

from osprotocol import ApprovalConfig, Context, connect, current_step, workflow
from osprotocol.agents import Allow, Ask, Deny, consent
from osprotocol.agents import langchain as for_langchain
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.claude import run_claude
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent
from osprotocol.errors import InputExpiredError

DEADLINE_S = 3600
NEVER = Deny("Never.")
ASK = Ask(ApprovalConfig(approvers=["ann"], timeout_ms=DEADLINE_S * 1000))


@dataclass
class Code:
    """What a deploy can change."""

    policy: dict | None = field(default_factory=lambda: {"look_up": Allow(), "refund": ASK})
    model: str = "first"
    has_refund: bool = True
    options: dict = field(default_factory=dict)

    @property
    def tools(self):
        return [look_up, refund] if self.has_refund else [look_up]


code = Code()


def note(effect):
    with Path("ledger").open("a") as file:
        file.write(json.dumps([effect, current_step().idempotency_key]) + "\n")


async def look_up(order: int) -> str:
    """Look up an order."""
    note("look up")
    return "lost"


async def refund(amount: int) -> str:
    """Pay an amount back."""
    note(f"refund {amount}")
    await after_refund()
    return "done"


async def after_refund():
    """Where a test may crash."""


async def tell(text: str) -> str:
    return (await ChatOpenAI(model=code.model).ainvoke(f"Say: {text}")).text


async def with_consent(ctx):
    for tool, arguments in zip(code.tools, ({"order": 7}, {"amount": 300}), strict=False):
        decision = await consent(ctx, code.policy or {"*": Allow()}, tool.__name__, arguments, edit={"type": "object"})
        if decision.allowed:
            await ctx.step(tool, **decision.arguments)
    return await ctx.step(tell, decision.reason or f"done {decision.arguments}")


async def with_openai(ctx):
    agent = agents.Agent("clerk", model=code.model, tools=[*map(agents.function_tool, code.tools)])
    return (await run_agent(ctx, agent, "Go.", policy=code.policy, **code.options)).to_input_list()[-2]["output"]


async def with_pydantic_ai(ctx):
    durable = for_pydantic_ai.Durable(code.policy, **code.options)
    async with pydantic_ai.Agent(
        f"openai:{code.model}", name="clerk", tools=code.tools, capabilities=[durable]
    ) as agent:
        return (await agent.run("Go.")).all_messages()[-2].parts[-1].content


async def with_langchain(ctx):
    agent = create_agent(
        ChatOpenAI(model=code.model), code.tools, middleware=[for_langchain.Durable(code.policy, **code.options)]
    )
    return (await ctx.host(agent.ainvoke({"messages": ["Go."]})))["messages"][-2].text


async def with_langgraph(ctx):
    """A graph has no policy. Its code asks."""

    async def review(request, execute):
        call = request.tool_call
        rule = code.policy and code.policy.get(call["name"], code.policy.get("*"))
        answer = call["args"] if rule in (None, Allow(), NEVER) else interrupt(call["args"])
        if isinstance(rule, Deny) or isinstance(answer, str):
            return ToolMessage(rule.reason if isinstance(rule, Deny) else answer, tool_call_id=call["id"])
        return await execute(request.override(tool_call={**call, "args": answer}))

    async def model(state):
        return {"messages": await ChatOpenAI(model=code.model).ainvoke(state["messages"])}

    graph = StateGraph(MessagesState).add_node(model).add_node("tools", ToolNode(code.tools, awrap_tool_call=review))
    graph.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")
    try:
        state = await run_graph(
            ctx, graph.compile(), {"messages": ["In turn."]}, approvers=["ann"], timeout=DEADLINE_S, **code.options
        )
    except InputExpiredError:
        return await ctx.step(tell, "Nobody approved the call in time.")
    return state["messages"][-2].text


async def with_claude(ctx):
    def as_tool(function):
        async def run(arguments):
            return {"content": [{"type": "text", "text": await function(**arguments)}]}

        return claude.tool(function.__name__, function.__doc__, {function.__code__.co_varnames[0]: int})(run)

    options = claude.ClaudeAgentOptions(
        model=code.model,
        tools=[],
        system_prompt="You are a clerk.",
        setting_sources=[],
        allowed_tools=["mcp__shop"],
        mcp_servers={"shop": claude.create_sdk_mcp_server("shop", tools=[*map(as_tool, code.tools)])},
        env={"CLAUDE_CONFIG_DIR": f"{os.getcwd()}/config"},
    )
    policy = code.policy and {"mcp__shop__" * (name != "*") + name: rule for name, rule in code.policy.items()}
    return (await run_claude(ctx, "In turn.", options, policy=policy, **code.options)).result


ADAPTERS = {
    "plain": with_consent,
    "openai": with_openai,
    "pydantic-ai": lambda ctx: ctx.host(with_pydantic_ai(ctx)),
    "langchain": with_langchain,
    "langgraph": with_langgraph,
    "claude": with_claude,
}


async def work(ctx: Context, adapter: str) -> None:
    """Its last request shows what the model was told, so a replay with other words does not match."""
    await ctx.wait_for_approval("Close?", payload=await ADAPTERS[adapter](ctx))


clerk = workflow(name="deciding-clerk")(work)


async def answer(request, decision):
    """Approve, edit or reject the refund."""
    arguments = {"amount": 45 if decision == "edit" else 300}
    if request.kind == "input":
        await request.respond("Paid in full." if decision == "reject" else arguments, by="ann")
    elif decision == "reject":
        await request.reject("Paid in full.", by="ann")
    else:
        await request.approve(value=request.payload | {"arguments": arguments}, by="ann")


async def begin(adapter, decision):
    """Leave a run at its first request, or with a decision at its second."""
    async with connect("runs.db", durability="off"):
        execution = await clerk.start(adapter)
        Path("id").write_text(execution.id)
        async for event in execution.events():
            if event.type == "request.opened":
                if decision == "open" or event.data["prompt"] == "Close?":
                    return
                await answer((await execution.refresh()).requests[0], decision)


if __name__ == "__main__":
    for folder in map(Path, sys.argv[1:]):
        os.chdir(folder)
        asyncio.run(begin(*folder.name.split()))
