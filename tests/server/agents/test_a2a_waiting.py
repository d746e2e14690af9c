"""Tasks that take time: responses that are never silent, live text, and cancels."""

import asyncio
import json
from typing import Any

import pytest

from osprotocol import Cancel, Context, Retry, current_step, step, workflow
from osprotocol.protocol.events import Part
from osprotocol.server.agents.a2a_responses import LiveArtifacts, max_silence_s
from osprotocol.server.streaming.hub import StreamIntervals
from tests.patience import PATIENCE_S
from tests.server.agents.calls import Posted, a2a, agents
from tests.server.security.world import World

MESSAGE = {"messageId": "m1", "role": "ROLE_USER", "parts": [{"text": "go"}]}
orders: dict[str, asyncio.Queue[Any]] = {}


@pytest.fixture(autouse=True)
def _busy_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("a2a._CANCEL_TIMEOUT_S", "a2a.CALL_TIMEOUT_S", "a2a_responses._LAST_PARTS_TIMEOUT_S"):
        monkeypatch.setattr(f"osprotocol.server.agents.{name}", PATIENCE_S)


@pytest.fixture
def script() -> asyncio.Queue[Any]:
    """What the step sends next. With an error it fails, and with None it returns."""
    orders["write"] = asyncio.Queue()
    return orders["write"]


@step(retry=Retry(attempts=2, delay_ms=0))
async def write() -> str:
    while (order := await orders["write"].get()) is not None:
        if isinstance(order, Exception):
            raise order
        current_step().send(order)
    return "written"


@workflow(name="waiting.draft")
async def draft(ctx: Context) -> str:
    return await ctx.step(write)


@workflow(name="waiting.review")
async def review(ctx: Context) -> str:
    return await ctx.wait_for_input(await ctx.step(write))


@workflow(name="waiting.tidy")
async def tidy(ctx: Context) -> None:
    try:
        await ctx.wait_for_input("Go on?")
    finally:
        await ctx.step(write)


@workflow(name="waiting.stubborn", cancel=Cancel(before_cancel=lambda *given: False))
async def stubborn(ctx: Context) -> str:
    return await ctx.wait_for_input("Go on?")


def post(made: World, name: str, method: str = "SendStreamingMessage") -> Posted:
    return Posted(made, f"/a2a/waiting.{name}", method, {"message": MESSAGE})


async def asking(made: World, name: str) -> str:
    return str((await a2a(made, "clerk", "SendMessage", f"/a2a/waiting.{name}", message=MESSAGE))["task"]["id"])


def chunks_of(stream: Posted) -> list[Any]:
    return [one["result"]["artifactUpdate"] for one in stream.events() if "artifactUpdate" in one["result"]]


def texts_of(stream: Posted) -> list[str]:
    """The artifacts as a client puts them together."""
    texts: dict[str, str] = {}
    for chunk in chunks_of(stream):
        name, text = chunk["artifact"]["artifactId"], "".join(part["text"] for part in chunk["artifact"]["parts"])
        texts[name] = texts[name] + text if chunk.get("append") else text
    return list(texts.values())


def test_no_response_is_silent_for_half_of_the_five_seconds_that_the_official_client_waits() -> None:
    assert max_silence_s(StreamIntervals()) < 2.5


async def test_a_stream_has_heartbeats_while_a_step_works(script: asyncio.Queue[Any]) -> None:
    async with agents() as made:
        made.app.state.shared.hub.intervals = StreamIntervals(heartbeat_s=0.01)
        stream = post(made, "draft")
        await stream.until(b": still here", 3)
        script.put_nowait(None)
        await stream.end()
        assert texts_of(stream) == ["written"]


async def test_a_late_result_is_json_after_line_breaks(script: asyncio.Queue[Any]) -> None:
    async with agents() as made:
        made.app.state.shared.hub.intervals = StreamIntervals(heartbeat_s=0.01)
        reply = post(made, "draft", "SendMessage")
        await reply.until(b"\n", 3)
        script.put_nowait(None)
        await reply.end()
        assert json.loads(reply.received)["result"]["task"]["artifacts"][0]["parts"] == [{"text": "written"}]


async def test_live_text_comes_as_chunks_before_the_result(script: asyncio.Queue[Any]) -> None:
    async with agents() as made:
        stream = post(made, "draft")
        script.put_nowait("Tokyo")
        await stream.until(b"Tokyo")
        for order in (" is big", None):
            script.put_nowait(order)
        await stream.end()
        assert texts_of(stream) == ["Tokyo is big", "written"]
        assert [one["lastChunk"] for one in chunks_of(stream)] == [False, False, True, True]


async def test_a_retry_replaces_the_live_text(script: asyncio.Queue[Any]) -> None:
    async with agents() as made:
        stream = post(made, "draft")
        script.put_nowait("Kyoto")
        await stream.until(b"Kyoto")
        for order in (ConnectionError(), "Tokyo", None):
            script.put_nowait(order)
        await stream.end()
        assert texts_of(stream) == ["Tokyo", "written"]


async def test_live_text_is_complete_before_a_question_ends_the_stream(script: asyncio.Queue[Any]) -> None:
    async with agents() as made:
        stream = post(made, "review")
        script.put_nowait("Tokyo")
        await stream.until(b"Tokyo")
        for order in (" is big", None):
            script.put_nowait(order)
        await stream.end()
        assert texts_of(stream) == ["Tokyo is big"]
        assert stream.events()[-1]["result"]["statusUpdate"]["status"]["state"] == "TASK_STATE_INPUT_REQUIRED"


async def test_who_subscribes_later_gets_the_text_from_its_start(script: asyncio.Queue[Any]) -> None:
    async with agents() as made:
        first = post(made, "draft")
        script.put_nowait("Tokyo")
        await first.until(b"Tokyo")
        await first.leave()
        second = Posted(made, "/a2a", "SubscribeToTask", {"id": first.events()[0]["result"]["task"]["id"]})
        await second.until(b"Tokyo")
        script.put_nowait(None)
        await second.end()
        assert texts_of(second) == ["Tokyo", "written"]


def test_parallel_steps_have_artifacts_of_their_own() -> None:
    live = LiveArtifacts("run")
    chunks = [live.chunk_of(Part(number=1, step="write", key=key, attempt=1, data={"n": 1})) for key in "aba"]
    told = [(one["artifact"]["artifactId"], one["append"]) for one in chunks]
    assert told == [("run-live-a", False), ("run-live-b", False), ("run-live-a", True)]


async def test_cancels_answer_with_the_cancelled_task_after_its_cleanup(script: asyncio.Queue[Any]) -> None:
    async with agents() as made:
        made.app.state.shared.hub.intervals = StreamIntervals(heartbeat_s=0.01)
        about = {"id": await asking(made, "tidy")}
        replies = []
        for _ in range(2):
            replies.append(Posted(made, "/a2a", "CancelTask", about))
            await replies[-1].until(b"\n", 3)
        script.put_nowait(None)
        for reply in replies:
            await reply.end()
            assert json.loads(reply.received)["result"]["status"]["state"] == "TASK_STATE_CANCELED"


async def test_a_task_that_refuses_a_cancel_is_not_cancelable() -> None:
    async with agents() as made:
        assert (await a2a(made, "clerk", "CancelTask", id=await asking(made, "stubborn")))["code"] == -32002
