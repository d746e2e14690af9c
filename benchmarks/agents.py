"""A long conversation of an agent: 100 tool calls of 5 KB on a history of 200,000 tokens. `make bench-agents` runs it.

It prints how large the journal is, what durability costs, and how long a replay takes. The same steps without the agent
show which part of that is osprotocol's own. Times are processor time: other programs hardly change them.
"""

import asyncio
import tempfile
from pathlib import Path
from time import process_time

import apsw
from pydantic_ai import Agent
from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import AgentInfo, FunctionModel
from pydantic_ai.usage import RequestUsage, UsageLimits

from osprotocol import Context, Workflow, workflow
from osprotocol.agents._hosted import as_step
from osprotocol.agents.pydantic_ai import Durable
from osprotocol.connect import connect_hooked

CALLS = 100
HISTORY = "word " * 160_000  # about 200,000 tokens
PAGE = "x" * 5_000
ROUNDS = 3


def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
    turn = sum(isinstance(message, ModelResponse) for message in messages)
    part = TextPart("done") if turn == CALLS else ToolCallPart("fetch", {"page": turn})
    return ModelResponse([part], usage=RequestUsage(input_tokens=200_000, output_tokens=20))


async def fetch(page: int = 0) -> str:
    """Fetch a page."""
    return PAGE


plain = Agent(FunctionModel(answer), tools=[fetch])
agent = Agent(FunctionModel(answer), name="reader", tools=[fetch], capabilities=[Durable()])
limits = UsageLimits(request_limit=None)


@workflow
async def reader(ctx: Context) -> None:
    await ctx.host(agent.run(HISTORY, usage_limits=limits))
    await ctx.wait_for_approval("Send?")


@workflow
async def steps_alone(ctx: Context) -> None:
    async def run() -> None:
        for number in range(2 * CALLS + 1):
            await as_step("fetch", number, fetch)

    await ctx.host(run())
    await ctx.wait_for_approval("Send?")


async def measure(measured: Workflow[[], None]) -> tuple[float, float, float]:
    """Seconds until the question and for the replay after it, and megabytes of the journal."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "runs.db"
        async with connect_hooked(path, linger_ms=0):
            begun = process_time()
            execution = await measured.start()
            async for event in execution.events():
                if event.type == "run.parked":
                    break
            run_s, begun = process_time() - begun, process_time()
            await execution.approve()
            await execution.result
            replay_s = process_time() - begun
        journal = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
        return run_s, replay_s, journal.execute("SELECT sum(length(value)) FROM journal").get / 1e6


async def main() -> None:
    await plain.run("warm up", usage_limits=limits)
    begun = process_time()
    await plain.run(HISTORY, usage_limits=limits)
    plain_s = process_time() - begun
    run_s, replay_s, size = min([await measure(reader) for _ in range(ROUNDS)])
    own_s, own_replay_s, _ = min([await measure(steps_alone) for _ in range(ROUNDS)])
    requests = CALLS + 1
    print(f"journal: {size:.2f} MB")
    print(f"run: {run_s:.2f} s; {plain_s:.2f} s without Durable")
    print(f"osprotocol's part: {own_s / requests * 1_000:.1f} ms for a request to the model and a call of a tool")
    print(f"replay: {replay_s:.2f} s; osprotocol's part: {own_replay_s:.2f} s")


asyncio.run(main())
