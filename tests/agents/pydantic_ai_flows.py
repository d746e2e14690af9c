"""A scripted model, tools that note their calls, and a workflow for agents of Pydantic AI."""

from collections.abc import Sequence
from typing import Any

from pydantic_ai import Agent
from pydantic_ai.messages import ModelMessage, ModelRequest, ModelResponse, TextPart, ToolCallPart, ToolReturnPart
from pydantic_ai.models.function import AgentInfo, FunctionModel
from pydantic_ai.usage import RequestUsage

from osprotocol import Context
from tests.conformance.scenarios.harness import Harness

Turn = Sequence[ToolCallPart] | Exception


def call(name: str, number: int = 0, /, **arguments: Any) -> ToolCallPart:
    return ToolCallPart(name, arguments, f"{name}-{number}")


def scripted(h: Harness, *turns: Turn) -> FunctionModel:
    """A model that calls tools, and then tells what the last of them gave. Each request is noted in the ledger."""
    left = {turn: one for turn, one in enumerate(turns) if isinstance(one, Exception)}

    # A sync function would run in a thread, which `h.settle` does not wait for.
    async def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        turn = sum(isinstance(message, ModelResponse) for message in messages)
        h.ledger.append(f"model {turn}")
        if turn in left:
            raise left.pop(turn)
        found = turns[turn] if turn < len(turns) else ()
        if found and not isinstance(found, Exception):
            return ModelResponse(list(found), usage=RequestUsage(input_tokens=100, output_tokens=10))
        return ModelResponse([TextPart("|".join(returned(messages[-1])))])

    return FunctionModel(answer)


def returned(message: ModelMessage) -> list[str]:
    """What the tools gave that a message tells of."""
    parts = message.parts if isinstance(message, ModelRequest) else []
    return [str(part.content) for part in parts if isinstance(part, ToolReturnPart)] or ["done"]


def hosting(h: Harness, agent: Agent[Any, str], **options: Any) -> Any:
    """A workflow that runs an agent."""

    async def flow(ctx: Context) -> str:
        return (await ctx.host(agent.run("Go.", **options))).output

    return h.define(flow)


def noting(h: Harness, name: str) -> Any:
    """A tool that leaves its name in the ledger."""

    async def note() -> str:
        return await h.note(name)

    return note
