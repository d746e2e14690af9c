"""Runs of the OpenAI Agents SDK that 62416b8 begins and today's code finishes: ``python THIS begin``, then ``finish``.

It prints for each run its result, the effects in this process, and what people were asked in it.
"""

import asyncio
import json
import sys

from agents import Agent, GuardrailFunctionOutput, InputGuardrail, RunConfig, Runner, SQLiteSession, function_tool
from pydantic import BaseModel

from osprotocol import Context, workflow
from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents.openai import run_agent
from osprotocol.connect import connect_hooked

effects = []


class Quote(BaseModel):
    price: int


@function_tool(needs_approval=True)
def pay() -> Quote:
    effects.append("pay")
    return Quote(price=3)


@function_tool
def wipe(days: int = 1) -> dict:
    effects.append("wipe")
    return {"$type": days}


@function_tool(needs_approval=True)
def last() -> str:
    effects.append("last")
    return "last"


def agent(*calls, name="clerk", tools=(), **options):
    """Its instructions list the calls that the model makes, each as its tool, arguments and id."""
    return Agent(name, instructions=json.dumps(calls), model="gpt-4o", tools=[pay, wipe, last, *tools], **options)


def consulting(*calls, **options):
    expert = agent(*calls, name="expert").as_tool("expert", "Helps.", **options)
    return agent(["expert", {"input": "Help."}, "c0"], tools=[expert])


async def check(context, checked, text):
    return GuardrailFunctionOutput((await Runner.run(agent(name="guard"), text)).final_output, False)


PAY, WIPE, LAST = ["pay", {}, "c1"], ["wipe", {"days": 1}, "c0"], ["last", {}, "c9"]
RUNS = {
    "wildcard": lambda: (agent(PAY, WIPE, LAST), {}),
    "wildcard in an agent as a tool": lambda: (consulting(PAY, LAST), {}),
    "wildcard for an agent as a tool": lambda: (consulting(WIPE, LAST, needs_approval=True), {}),
    "denied with a repeated id": lambda: (consulting(WIPE, LAST), {"expert": Ask(), "wipe": Deny("never")}),
    "wildcard after the upgrade": lambda: (agent(WIPE, LAST, PAY), {}),
    "repeated id": lambda: (consulting(WIPE, LAST), {"expert": Ask(), "wipe": Ask()}),
    "convertible argument": lambda: (agent(["wipe", {"days": "1"}, "c0"], LAST), {"wipe": Ask()}),
    "guardrail": lambda: (agent(WIPE, LAST, input_guardrails=[InputGuardrail(check, run_in_parallel=False)]), {}),
    "own configuration": lambda: (consulting(WIPE, LAST, run_config=RunConfig()), {}),
    "session": lambda: (consulting(WIPE, LAST, session=SQLiteSession("chat")), {}),
}


@workflow(name="old")
async def flow(ctx: Context, name: str) -> str:
    chosen, policy = RUNS[name]()
    result = await run_agent(ctx, chosen, "Go.", policy={"last": Ask(), "*": Allow()} | policy)
    await ctx.wait_for_approval("Send it?")
    return result.final_output


async def attend(name: str, finishes: bool) -> dict:
    execution, asked = await flow.with_options(key=name).start(name), []
    effects.clear()
    async for event in execution.events():
        assert event.type != "run.mismatched", event.data
        if event.type == "run.parked" and (requests := (await execution.refresh()).requests):
            if requests[0].prompt == "Allow last?" and not finishes:
                return {"effects": effects[:], "asked": asked}
            asked.append(requests[0].prompt)
            await requests[0].approve(by="ann")
    return {"result": await execution.result, "effects": effects[:], "asked": asked}


async def main(stage: str) -> None:
    async with connect_hooked("runs.db", linger_ms=0):
        sys.stdout.write(json.dumps({name: await attend(name, stage == "finish") for name in RUNS}))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
