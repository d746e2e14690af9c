"""The chat example in a browser, with its web server and worker as processes; and the recipe for other front ends."""

import asyncio
import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress

import pytest
from playwright.async_api import async_playwright, expect
from pydantic_ai.models.function import DeltaToolCall
from pydantic_ai.ui.ag_ui import AGUIEventStream
from pydantic_ai.ui.vercel_ai import VercelAIEventStream

from osprotocol import Context, testing, workflow
from osprotocol.errors import StepFailedError
from tests.browser.house import ARGUMENTS, SHELL, find_browser
from tests.conformance.scenarios.discards import break_off
from tests.conformance.scenarios.stream import say
from tests.examples.loading import EXAMPLES, example
from tests.patience import PATIENCE_S
from tests.postgres.server import free_port
from tests.processes.waiting import until_it

pytestmark = pytest.mark.agents

CHAT = EXAMPLES / "chat"
PAID, LONG = "Order 7 is refunded.", '😀"\x01 ' * 100_000
NEEDS_BROWSER = pytest.mark.skipif(not (find_browser() or os.environ.get("OSP_REQUIRE_BROWSER")), reason="no browser")


class Model:
    """An OpenAI-compatible server that writes only what the test tells it to."""

    def __init__(self, stack):
        self._stack, self._requests = stack, asyncio.Queue()

    async def serve(self, reader, writer):
        self._stack.callback(writer.close)
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        body = await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n")
        self._requests.put_nowait((json.loads(body)["messages"], writer))

    async def begin(self, text):
        """Begin to answer the next request, and return the tool results in it."""
        messages, self._writer = await asyncio.wait_for(self._requests.get(), PATIENCE_S)
        self._write({"content": text})
        return [one["content"] for one in messages if one["role"] == "tool"]

    def finish(self, text="", order=None):
        function = {"name": "refund", "arguments": json.dumps({"order": order})}
        calls = order and [{"index": 0, "id": f"call{order}", "type": "function", "function": function}]
        self._write({"content": text, "tool_calls": calls}, "tool_calls" if calls else "stop")
        self._writer.close()

    def fail(self, message):
        self._writer.write(f"data: {json.dumps({'error': {'message': message}})}\n\n".encode())
        self._writer.close()

    def _write(self, delta, reason=None):
        choices = [{"index": 0, "delta": delta, "finish_reason": reason}]
        chunk = {"id": "1", "object": "chat.completion.chunk", "created": 1, "model": "m", "choices": choices}
        self._writer.write(f"data: {json.dumps(chunk)}\n\n".encode())


@contextmanager
def process(*command, **options):
    with subprocess.Popen(command, **options) as running:
        try:
            yield running
        finally:
            running.terminate()


async def is_listening(port):
    with suppress(OSError):
        (await asyncio.open_connection("127.0.0.1", port))[1].close()
        return True


@NEEDS_BROWSER
async def test_the_transcript_survives_reloads_stop_and_a_killed_worker(tmp_path):
    lines, port, output = [], free_port(), tmp_path / "output"

    async def shows(*more):
        """The page has these lines after the earlier ones, both live and after a reload."""
        await expect(page.locator("main p")).to_have_text([*lines, *more], timeout=PATIENCE_S * 1000)
        await page.reload()
        await expect(page.locator("main p")).to_have_text([*lines, *more], timeout=PATIENCE_S * 1000)

    async def press(name):
        await page.get_by_role("button", name=name).click()

    async def say(text):
        await page.get_by_label("Message").fill(text)
        await press("Send")
        lines.append(text)

    with ExitStack() as stack:
        model = Model(stack)
        server = await asyncio.start_server(model.serve, "127.0.0.1", 0)
        stack.callback(server.close)
        variables = {"MODEL_URL": f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/v1", "no_proxy": "127.0.0.1"}
        options = {"cwd": tmp_path, "env": os.environ | variables, "stdout": stack.enter_context(output.open("a"))}
        stack.enter_context(process("sh", CHAT / "start.sh", sys.executable, str(port), **options))
        async with async_playwright() as playwright:
            executable = shutil.which(SHELL) or find_browser()
            page = await (await playwright.chromium.launch(executable_path=executable, args=ARGUMENTS)).new_page()
            page.set_default_timeout(PATIENCE_S * 1000)
            await asyncio.wait_for(until_it(lambda: is_listening(port)), PATIENCE_S)
            await page.goto(f"http://127.0.0.1:{port}")

            await say("Refund order 7.")
            await model.begin("Let me")
            await shows("Let me")
            model.finish(" ask.", order=7)
            lines += ["Let me ask.", 'refund {"order":7}']
            await shows("Allow refund?ApproveReject")
            await press("Approve")
            lines += ["Allow refund? (approved)", "→ Order 7 is refunded."]
            await model.begin("This is lost")
            await shows("This is lost")

            crash = next(line for line in output.read_text().splitlines() if "kill -9" in line).partition(": ")[2]
            stack.enter_context(process("sh", "-c", crash.replace("; ", "; exec "), **options))
            await model.begin("Your money")
            await shows("Your money")
            await press("Stop")
            lines += ["Your money", "Stopped"]
            await shows()

            await say("And order 8.")
            assert await model.begin("Again?") == ["Order 7 is refunded."]
            model.finish(order=8)
            lines += ["Again?", 'refund {"order":8}']
            await shows("Allow refund?ApproveReject")
            await press("Stop")
            lines += ["Allow refund? (cancelled)", "Stopped"]

            await say("Thanks.")
            assert await model.begin("Bye") == ["Order 7 is refunded.", "interrupted, outcome unknown"]
            model.finish(".")
            lines.append("Bye.")
            await shows()

            await say("One more thing.")
            await model.begin("This is withdrawn")
            await shows("This is withdrawn")
            model.fail("overloaded")
            await shows(re.compile(r"^Failed: .*overloaded"))
    assert output.read_text().count("refunding order") == 1


async def test_the_scripted_chat_can_be_sent_as_ag_ui_and_in_vercels_format(monkeypatch):
    monkeypatch.delenv("MODEL_URL", raising=False)
    with example("chat/chat_model.py"), example("chat/chat.py") as chat, example("ui_events.py") as recipe:
        async with testing.connect():
            execution = await chat.turn.start("Refund order 7", [])
            await execution.attend(lambda request: request.approve())
            for encoder, text, wanted in (
                (AGUIEventStream(), "TEXT_MESSAGE_CONTENT", ["TOOL_CALL_END", "TOOL_CALL_RESULT", "RUN_FINISHED"]),
                (VercelAIEventStream(), "text-delta", ["tool-input-available", "tool-output-available", "finish"]),
            ):
                response = encoder.streaming_response(encoder.transform_stream(recipe.ui_events(execution)))
                frames = [json.loads(one[5:]) async for one in response.body_iterator if one.startswith("data: {")]
                types = [one.get("value", one.get("data", {})).get("kind", one["type"]) for one in frames]
                wanted[1:1] = "request", "outcome"
                assert [one for one in types if one in wanted] == wanted
                said = "".join(one["delta"] for one in frames if one["type"] == text)
                assert said.startswith("A refund needs an approval.Order 7 is refunded.")


@asynccontextmanager
async def chatting(monkeypatch):
    """Yield a function that takes a turn and approves its refund, and the list of what the model saw last."""
    seen, keys, failures = [], map(str, range(100)), [ConnectionError("overloaded")]

    async def script(messages, info):
        seen[:] = [part.content for one in messages for part in one.parts if part.part_kind != "tool-call"]
        if seen[-1] == "refund":
            yield {0: DeltaToolCall("refund", '{"order": 7}')}
        elif seen[-1] == PAID and failures:
            raise failures.pop()
        else:
            for piece in [LONG[:50_000]] * (len(LONG) // 50_000) if seen[-1] == LONG else ["ok"]:
                yield piece

    async def take_turn(text):
        execution = await chat.client.get(await chat.say("thread", text, next(keys)))
        await execution.attend(lambda request: request.approve())
        return execution

    monkeypatch.delenv("MODEL_URL", raising=False)
    with example("chat/chat_model.py"), example("chat/chat.py") as chat:
        chat.model.stream_function = script
        async with testing.connect() as chat.client:
            yield take_turn, seen


async def test_a_turn_over_1_mib_is_remembered_and_stays_out_of_later_streams(monkeypatch):
    async with chatting(monkeypatch) as (take_turn, seen):
        turns = [await take_turn(text) for text in (LONG, "hi", "bye")]
        assert [one.status for one in turns] == 3 * ["completed"]
        assert seen == [LONG, LONG, "hi", "ok", "bye"]
        assert sum([len(one.model_dump_json()) async for one in turns[-1].stream()]) < 5_000


@pytest.mark.parametrize("is_retried", [False, True])
async def test_a_turn_that_paid_and_failed_is_remembered_once(monkeypatch, is_retried):
    async with chatting(monkeypatch) as (take_turn, seen):
        failed = await take_turn("refund")
        assert failed.status == "failed"
        if is_retried:
            await (await failed.retry()).result
        for text in ("hi", "and", "bye"):
            await take_turn(text)
        assert seen == ["refund", PAID, *["ok"] * is_retried, "hi", "ok", "and", "ok", "bye"]


@workflow(name="chat.fallback", keep_stream=True)
async def fallback(ctx: Context) -> None:
    await ctx.wait_for_approval("Begin?")
    with suppress(StepFailedError):
        await ctx.step(break_off)
    await ctx.step(say, "whole")


async def test_ui_events_name_the_key_to_discard_and_omit_its_parts_after_the_end():
    async def told():
        async for event in recipe.ui_events(execution):
            if getattr(event, "kind", "") == "request" and not execution.status.is_final:
                await execution.approve()
            elif getattr(event, "kind", "") in ("key", "discard"):
                yield f"{event.kind} {event.value['key']}"
            elif event.event_kind == "part_end":
                yield event.part.content

    with example("ui_events.py") as recipe:
        async with testing.connect():
            execution = await fallback.start()
            assert [one async for one in told()] == ["key 2", "half", "discard 2", "key 3", "whole"]
            assert [one async for one in told()] == ["key 3", "whole"]
