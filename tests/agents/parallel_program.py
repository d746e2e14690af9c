"""An agent that calls `pay` and `look_up` at once. As a program, it stores runs with whichever release it imports."""

import asyncio
import sys
import threading
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pydantic_ai
from langchain.agents import create_agent
from langchain_core.messages import AIMessage
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel

from osprotocol import Context, testing, workflow
from osprotocol.agents import langchain
from osprotocol.agents.pydantic_ai import Durable
from tests.agents.langchain_model import Scripted, calls
from tests.patience import PATIENCE_S


@dataclass
class Shop:
    """The tools, and what they have done.

    Attributes:
        options: of `Durable`.
        is_sync: the payment runs in a thread.
        errors: what each tool raises at its next call.
        fails_during_payment: the look-up waits until the payment has begun.
        handles_error: the workflow catches the agent's error, and asks a person with what the agent has seen.
        middleware: of LangChain's agent.
        timeout: the `asyncio.timeout` around the agent, which has no time until a test gives it one.
    """

    adapter: str
    options: dict[str, Any] = field(default_factory=dict)
    is_sync: bool = False
    errors: dict[str, Exception] = field(default_factory=lambda: {"look_up": ConnectionError("the carrier is down")})
    fails_during_payment: bool = True
    handles_error: bool = False
    middleware: list[Any] = field(default_factory=list)
    calls: list[str] = field(default_factory=list)
    is_paying: threading.Event = field(default_factory=threading.Event)
    may_pay: threading.Event = field(default_factory=threading.Event)
    timeout: asyncio.Timeout | None = None

    def _end(self, tool):
        if tool in self.errors:
            raise self.errors.pop(tool)
        return f"{tool} done"

    def _begin_payment(self):
        self.calls.append("pay")
        self.is_paying.set()

    def tools(self):
        def pay_in_thread() -> str:
            """Pay the refund."""
            self._begin_payment()
            self.may_pay.wait(PATIENCE_S)
            return self._end("pay")

        async def pay() -> str:
            """Pay the refund."""
            self._begin_payment()
            await asyncio.to_thread(self.may_pay.wait, PATIENCE_S)
            return self._end("pay")

        async def look_up() -> str:
            """Look up the parcel."""
            self.calls.append("look_up")
            if self.fails_during_payment:
                await asyncio.to_thread(self.is_paying.wait, PATIENCE_S)
            return self._end("look_up")

        pay_in_thread.__name__ = "pay"
        return [look_up, pay_in_thread if self.is_sync else pay]


def langchain_agent(tools, options, middleware=(), **more):
    def script(turn, messages):
        return AIMessage("done") if turn else calls(*((tool.__name__, tool.__name__, {}) for tool in tools))

    return create_agent(Scripted(script=script), tools, middleware=[*middleware, langchain.Durable(**options)], **more)


def pydantic_agent(tools, options, name="clerk", **more):
    def script(messages, info):
        parts = [ToolCallPart(tool.__name__, {}, tool.__name__) for tool in tools]
        return ModelResponse([TextPart("done")] if len(messages) > 1 else parts)

    return pydantic_ai.Agent(FunctionModel(script), name=name, tools=tools, capabilities=[Durable(**options)], **more)


async def ask_langchain(shop, seen):
    agent = langchain_agent(shop.tools(), shop.options, shop.middleware)
    async for update in agent.astream({"messages": [("user", "Where is it?")]}, stream_mode="updates"):
        seen += [message.text for message in update.get("tools", {}).get("messages", ())]


async def ask_pydantic_ai(shop, seen):
    with pydantic_ai.capture_run_messages() as messages:
        try:
            await pydantic_agent(shop.tools(), shop.options).run("Where is it?")
        finally:
            parts = (part for message in messages for part in message.parts)
            seen += [part.content for part in parts if part.part_kind == "tool-return"]


ADAPTERS = {"langchain": ask_langchain, "pydantic-ai": ask_pydantic_ai}
shops: list[Shop] = []


async def talk(ctx, shop):
    """Return the results of the tools that the agent has seen, and the error that ended it."""
    seen = []
    try:
        async with asyncio.timeout(None) as shop.timeout:
            await ADAPTERS[shop.adapter](shop, seen)
    except (ConnectionError, TimeoutError) as error:
        if not shop.handles_error:
            raise
        seen.append(type(error).__name__)
        await ctx.wait_for_approval("Close?", payload=seen)
    return sorted(seen)


@workflow(name="parallel.support")
async def support(ctx: Context) -> list[str]:
    return await ctx.host(talk(ctx, shops[-1]))


@asynccontextmanager
async def serving(shop, **options):
    """Yield a client whose runs use a shop."""
    shops.append(shop)
    try:
        async with testing.connect(autojump=False, **options) as client:
            yield client
    finally:
        shop.may_pay.set()
        shops.pop()


async def until_event(client, *types):
    async for event in client.events():
        if event.type in types:
            return


async def store(path):
    """Store a run whose payment the error has cut off. The file's name is ``ADAPTER,failed`` or ``ADAPTER,handled``."""
    adapter, end = path.stem.split(",")
    shop = Shop(adapter, handles_error=end == "handled")
    async with serving(shop, path=path, always_park=True) as client:
        await support.start()
        await until_event(client, "run.parked", "run.failed")
        shop.may_pay.set()


if __name__ == "__main__":
    for name in sys.argv[1:]:
        asyncio.run(store(Path(name)))
