"""A shop whose tools and scripted model Claude's real SDK calls, and runs that are killed at a chosen call."""

import asyncio
import os
import shutil
from collections import Counter
from contextlib import AsyncExitStack
from dataclasses import replace

import claude_agent_sdk as sdk
import pytest

from osprotocol import Context, current_step, testing, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.claude import run_claude
from tests.agents import claude_program
from tests.agents.suite import call, in_turn
from tests.agents.suite.apis import API_BY_PATH, Messages
from tests.agents.suite.provider import Provider
from tests.agents.suite.scripts import Failure
from tests.conformance.scenarios.stream import read
from tests.patience import PATIENCE_S

PAY, LARGE = "mcp__shop__pay", 100
SUBAGENT = call("Agent", description="Pay", prompt="Help.", subagent_type="clerk", run_in_background=False)


def pay(amount):
    return call(PAY, amount=amount)


def bash(command, **more):
    return call("Bash", command=command, **more)


def ask_if_risky(tool, arguments):
    return Ask() if arguments.get("amount", 0) >= LARGE or "rm " in arguments.get("command", "") else Allow()


def hooks(event, function):
    async def hook(asked, id, context):
        return {"hookSpecificOutput": {"hookEventName": event, **function(asked)}}

    return {"hooks": {event: [sdk.HookMatcher(hooks=[hook])]}}


class Shop(Messages):
    """The tools and the model. `trouble` names what goes wrong once: ``model N`` has N results, ``pay N`` has paid."""

    def begin(self, api):
        self.api, self.policy, self.options, self.trouble, self.cuts = api, ask_if_risky, {}, None, []
        self.payments, self.guarded, self.are_parallel = [], Counter(), False

    def say(self, *answers, script=None):
        loop, self.is_troubled = asyncio.get_running_loop(), asyncio.Event()
        self.release = asyncio.Event()

        def answer(prompt):
            if self.trouble == f"model {len(prompt.results)}":
                self.trouble = None
                loop.call_soon_threadsafe(self.is_troubled.set)
                asyncio.run_coroutine_threadsafe(self.release.wait(), loop).result(PATIENCE_S)
                return "Nobody hears this."
            if self.trouble == "overload" and "sonnet" in prompt.model and not self.cuts:
                return Failure(529, {"retry-after-ms": "1"}, "Overloaded")
            return (script or in_turn(*answers, *["Bye now."] * 5))(prompt)

        self.api.script = answer

    def events(self, response):
        events, error = list(super().events(response)), {"type": "overloaded_error", "message": "Overloaded"}
        return [*events[: self.cuts.pop()], {"type": "error", "error": error}] if self.cuts else events

    def configured(self, key, **more):
        @sdk.tool("pay", "Pay.", {"amount": int}, sdk.ToolAnnotations(readOnlyHint=self.are_parallel))
        async def tool(given):
            if shop.are_parallel:
                await shop.barrier.wait()
            shop.payments.append((given["amount"], key()))
            if shop.trouble == f"pay {given['amount']}":
                shop.trouble = None
                shop.is_troubled.set()
                await asyncio.Event().wait()
            return {"content": [{"type": "text", "text": f"paid {given['amount']}"}]}

        own = {"model": "claude-sonnet-4-5", "tools": [], "allowed_tools": [PAY, "Bash"]}
        own["mcp_servers"] = {"shop": sdk.create_sdk_mcp_server("shop", tools=[tool])}
        return replace(claude_program.options(self.api.url), **own | self.options | more)

    @property
    def paid(self):
        return [amount for amount, _ in self.payments]

    @property
    def told(self):
        """The results in the last request, without Claude's reminders."""
        return [one.partition("\n")[0] for one in self.api.prompts[-1].results]


shop = Shop()


@pytest.fixture(autouse=True)
def _clean(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in [one for one in os.environ if not one.startswith(("PYTEST", "OSP_"))]:
        monkeypatch.delenv(name)
    for name, value in {"PATH": os.defpath, "HOME": tmp_path, "TMPDIR": tmp_path}.items():
        monkeypatch.setenv(name, str(value))
    monkeypatch.setitem(API_BY_PATH, "/v1/messages", shop)
    with Provider() as api:
        shop.begin(api)
        yield


@workflow(name="claude-turns", keep_stream=True)
async def chat(ctx: Context, prompts: list[str], more: dict) -> str:
    for prompt in prompts:
        options = shop.configured(lambda: current_step().idempotency_key, **more)
        result = await run_claude(ctx, prompt, options, policy=shop.policy, stream="events")
        more = {"resume": result.session_id}
    return result.session_id


async def agree(request):
    await (request.approve(by="ann") if request.kind == "approval" else request.respond("retry"))


async def reject(request):
    await request.reject("No.", by="ann")


def in_order(*decisions):
    left = iter(decisions)
    return lambda request: next(left)(request)


async def turn(*prompts, decide=agree, **more):
    execution = await chat.start(list(prompts), more)
    await execution.attend(decide)
    return execution


async def until_trouble(execution):
    attending = asyncio.create_task(execution.attend(agree))
    await asyncio.wait_for(shop.is_troubled.wait(), PATIENCE_S)
    attending.cancel()
    await asyncio.wait([attending])


async def finish(*prompts, after_kill=lambda: shutil.rmtree("config", ignore_errors=True)):
    """The stream of a run that is killed at the trouble, and continues on a machine without its files."""
    async with AsyncExitStack() as clients:
        client = await clients.enter_async_context(testing.connect(always_park=True))
        execution = await chat.start(list(prompts), {})
        if shop.trouble not in (None, "overload"):
            await until_trouble(execution)
            asyncio.get_running_loop().call_soon(shop.release.set)  # Claude outlives the crash until it has an answer
            await client.crash()
            after_kill()
            client = await clients.enter_async_context(testing.connect(beside=client, always_park=True))
            execution = await client.get(execution.id)
        await execution.attend(agree)
        await execution.result
        return await read(execution)
