"""Conversations of several turns for every adapter: their scenes, their model, and what a reader of the stream sees."""

import json
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace

from osprotocol import testing, workflow
from tests.agents.calls_program import ADAPTERS, SECRET
from tests.agents.decisions import question_of
from tests.agents.suite.scripts import Broken, Failure, call
from tests.conformance.scenarios.stream import read

WITH_HOOKS = ("pydantic-ai", "langchain", "langgraph")
"""OpenAI's SDK has no fallback, no retry of tools, and no hook that changes a response."""
SCENES = {
    "next turn": ADAPTERS,
    "several calls": ADAPTERS,
    "reused ids": WITH_HOOKS,
    "tool retry": WITH_HOOKS,
    "model retry": ADAPTERS,
    "fallback": WITH_HOOKS,
    "guard thaws": ADAPTERS,
    "guard remembers": ADAPTERS,
    "result filter": ADAPTERS,
    "filter ends": ADAPTERS,
    "late filter": ("langchain", "langgraph"),
    "answer filter": WITH_HOOKS,
    "personal data": ("langchain",),
}


@dataclass
class Model:
    """Calls tools after each prompt, and then answers.

    Attributes:
        seen: the conversations that it has answered.
    """

    scene: str
    is_down: bool = False
    has_failed: bool = False
    seen: list = field(default_factory=list)

    def __call__(self, prompt):
        messages = prompt.body["messages"]
        if messages[-1]["role"] == "tool":
            if self.is_down:
                return Failure(400)
            if self.scene in ("model retry", "fallback") and not self.has_failed:
                self.has_failed = True
                return Broken("I wro")
        self.seen.append(view_of(messages))
        if messages[-1]["role"] == "tool":
            return f"I wrote to {SECRET} today." if self.scene in ("answer filter", "personal data") else "I wrote."
        calls = [call("refund", order=7), call("mail", order=7)]
        if self.scene == "several calls":
            calls = [calls[0], *calls, call("mail", order=8), call("mail", order=9)]
        turn = 0 if self.scene == "reused ids" else prompt.turn
        return ["One moment.", *(replace(one, id=f"c{turn}{at}") for at, one in enumerate(calls))]


def view_of(messages):
    """The texts, calls and results of a conversation."""
    view = []
    for one in messages:
        text = one.get("content") or ""
        if one["role"] == "tool":
            view.append(("tool_result", text))
        elif one["role"] == "assistant":
            calls = [each["function"] for each in one.get("tool_calls") or ()]
            view += [text, *(("tool_call", each["name"], json.loads(each["arguments"])) for each in calls)]
    return joined(view)


def shown(items):
    """The same for a reader that obeys each discard."""
    parts = []
    for item in items:
        if item.kind == "discard":
            parts = [one for one in parts if one.key != item.data["key"]]
        elif item.kind == "part":
            parts.append(item)
    fields = {"tool_call": ("type", "tool", "arguments"), "tool_result": ("type", "result")}
    data = [one.data for one in parts]
    return joined(one if isinstance(one, str) else tuple(map(one.get, fields[one["type"]])) for one in data)


def joined(pieces):
    view = []
    for one in pieces:
        view.append(view.pop() + one if view and isinstance(one, str) and isinstance(view[-1], str) else one)
    return view


@dataclass
class Outcome:
    status: str
    answer: str
    asked: int
    items: list
    warnings: list


async def in_workflow(code, shop, model=None, meanwhile="replay"):
    """Run code that is replayed after each answer. The shop changes during the first wait."""

    @workflow(name="calling-clerk", keep_stream=True)
    async def flow(ctx):
        answer = await ctx.host(code(ctx))
        await ctx.wait_for_approval("Close?", payload=answer)
        return answer

    async with AsyncExitStack() as clients:
        client = await clients.enter_async_context(testing.connect(always_park=True))
        execution, asked = await flow.start(), 0
        while (request := await question_of(execution)) or (model and model.is_down):
            if request is None:
                model.is_down, execution = False, await execution.retry()
                continue
            assert request.kind != "attention", request.prompt
            shop.is_frozen, asked = False, asked + (request.prompt != "Close?")
            if meanwhile == "kill":
                await client.crash()
                client = await clients.enter_async_context(testing.connect(beside=client, always_park=True))
                execution = await client.get(execution.id)
                request, meanwhile = execution.requests[0], "replay"
            if meanwhile == "stop":
                await execution.cancel()
                await execution.wait()
            elif request.kind == "input":
                await request.respond(not shop.rejects)
            else:
                await (
                    request.reject("No.", by="ann")
                    if shop.rejects and request.prompt != "Close?"
                    else request.approve()
                )
        warnings = [line.message for line in await execution.read_logs() if line.level == "warning"]
        answer = await execution.result if execution.status == "completed" else str(execution.snapshot.error)
        return Outcome(execution.status, answer, asked, await read(execution), warnings)
