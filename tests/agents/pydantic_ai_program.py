"""An agent of Pydantic AI that looks something up, and makes two payments at the same time, which a person decides."""

from pydantic_ai import Agent
from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolCallPart, ToolReturnPart
from pydantic_ai.models.function import AgentInfo, FunctionModel

from osprotocol import Context, Request, connect, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.pydantic_ai import Durable
from tests.agents.killing import DATABASE, effect

LABELS = ["look_up", "model 0", "model 1", "model 2", "pay ann"]
RESULT = ["paid ann", "bob rejected the call. It was not executed. Reason: fraud", "3 requests"]


def _script(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
    turn = sum(isinstance(message, ModelResponse) for message in messages)
    effect(f"model {turn}")
    if turn == 0:
        return ModelResponse([ToolCallPart("look_up", {"order": 7}, "c0")])
    if turn == 1:
        return ModelResponse([ToolCallPart("pay", {"to": "ann"}, "c1"), ToolCallPart("pay", {"to": "eve"}, "c2")])
    found = [str(part.content) for part in messages[-1].parts if isinstance(part, ToolReturnPart)]
    return ModelResponse([TextPart("|".join(found))])


agent = Agent(FunctionModel(_script), name="clerk", capabilities=[Durable({"pay": Ask(), "*": Allow()})])


@agent.tool_plain
async def look_up(order: int) -> str:
    """Look up an order."""
    effect("look_up")
    return f"order {order}"


@agent.tool_plain(requires_approval=True)
def pay(to: str) -> str:
    """Pay somebody."""
    effect(f"pay {to}")
    return f"paid {to}"


@workflow(name="clerk.pydantic-ai")
async def clerk(ctx: Context, complaint: str) -> list[str]:
    result = await ctx.host(agent.run(complaint))
    return [*result.output.split("|"), f"{result.usage.requests} requests"]


async def decide(request: Request) -> None:
    """Approve payments to everybody but Eve."""
    if request.payload["arguments"]["to"] == "eve":
        await request.reject("fraud", by="bob")
    else:
        await request.approve(by="bob")


async def main() -> list[str]:
    async with connect(DATABASE):
        execution = await clerk.with_options(key="one").start("It never came.")
        await execution.attend(decide)
        return await execution.result
