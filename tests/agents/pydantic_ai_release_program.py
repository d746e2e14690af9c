"""Runs that take the paths which 62416b8 left open. It parks them, and today's code finishes them.

python -m tests.agents.pydantic_ai_release_program park|finish
"""

import asyncio
import json
import sys
from pathlib import Path

from pydantic_ai import Agent, ApprovalRequired, FunctionToolset, RunContext, TextOutput, Tool
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart, ToolReturnPart
from pydantic_ai.models.function import FunctionModel

from osprotocol import Context, connect, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.pydantic_ai import Durable


def note(label):
    with Path("effects").open("a") as file:
        file.write(f"{label}\n")
    return label


def agent_of(name, policy, *turns, **options):
    def answer(messages, info):
        turn = sum(isinstance(message, ModelResponse) for message in messages)
        note(f"{name} model {turn}")
        if turn < len(turns):
            calls = enumerate(turns[turn])
            return ModelResponse([ToolCallPart(tool, {"amount": amount}, f"{turn}-{n}") for n, (tool, amount) in calls])
        parts = [part for message in messages for part in message.parts if isinstance(part, ToolReturnPart)]
        return ModelResponse([TextPart("|".join(str(part.content) for part in parts) or "text")])

    async def pay(amount: int) -> str:
        return note(f"{name} paid {amount}")

    async def send(ctx: RunContext, amount: int) -> str:
        if not ctx.tool_call_approved:
            raise ApprovalRequired
        return note(f"{name} sent {amount}")

    tools = [pay, Tool(pay, name="guarded", requires_approval=True)]
    toolsets = [FunctionToolset([send], id="bank").prefixed("bank")]
    durable = Durable(policy)
    return Agent(FunctionModel(answer), name=name, tools=tools, toolsets=toolsets, capabilities=[durable], **options)


def publish(text: str) -> str:
    return text.upper()


def above_ten(tool, arguments):
    return Ask() if arguments["amount"] > 10 else Allow()


WILDCARD = {"pay": Ask(), "*": Allow()}
AGENTS = {
    "wildcard": agent_of("wildcard", WILDCARD, [("guarded", 1), ("bank_send", 2)], [("pay", 3)], [("guarded", 4)]),
    "function": agent_of("function", above_ten, [("pay", 1)], [("pay", 2), ("pay", 20)]),
    "slip": agent_of("slip", WILDCARD, [("pay", "5")], [("pay", 5)]),
    "output": agent_of("output", {"publish": Ask()}, output_type=TextOutput(publish)),
}


@workflow(name="agent")
async def flow(ctx: Context, name: str) -> str:
    output = (await ctx.host(AGENTS[name].run("Go."))).output
    await ctx.wait_for_approval("Go on?")
    return output


@workflow(name="together")
async def together(ctx: Context, name: str) -> str:
    async def both():
        return await asyncio.gather(AGENTS["slip"].run("Go."), AGENTS["output"].run("Go."))

    return " ".join(result.output for result in await ctx.host(both()))


async def run(name, is_parked):
    execution = await (together if name == "together" else flow).with_options(key=name).start(name)
    if is_parked:
        return await anext(event.type async for event in execution.events() if event.type == "run.parked")
    asked = []

    async def approve(request):
        asked.append(request.prompt)
        await request.approve(by="ann")

    await execution.attend(approve)
    return await execution.result, asked


async def main(is_parked):
    names = [*AGENTS, "together"]
    async with connect("runs.db"):
        results = await asyncio.gather(*(run(name, is_parked) for name in names))
    json.dump(dict(zip(names, results, strict=True)), sys.stdout)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1] == "park"))
