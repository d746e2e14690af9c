"""The chat's model: a script, or with MODEL_URL, MODEL and OPENAI_API_KEY any OpenAI-compatible server."""

import asyncio
import os
import re
from collections.abc import AsyncIterator

from pydantic_ai import ModelMessage
from pydantic_ai.models.function import AgentInfo, DeltaToolCall, DeltaToolCalls, FunctionModel

HELP = (
    "I am a script, and I type slowly so that you can interrupt me. Reload the page, press Stop, or kill the worker "
    "and start it again. To see an approval, write: refund order 7."
)


async def script(messages: list[ModelMessage], info: AgentInfo) -> AsyncIterator[str | DeltaToolCalls]:
    last = messages[-1].parts[-1]
    order = re.search(r"refund\D*(\d{1,9})", str(last.content).lower()) if last.part_kind == "user-prompt" else None
    if last.part_kind == "tool-return":
        text = f"{last.content} Is there anything else that I can do for you?"
    else:
        text = "A refund needs an approval." if order else HELP
    for word in re.findall(r"\s*\S+", text):
        await asyncio.sleep(0.12)
        yield word
    if order:
        yield {0: DeltaToolCall("refund", f'{{"order": {int(order[1])}}}')}


if url := os.environ.get("MODEL_URL"):
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.openai import OpenAIProvider

    model = OpenAIChatModel(os.environ.get("MODEL", "default"), provider=OpenAIProvider(base_url=url))
else:
    model = FunctionModel(stream_function=script)
