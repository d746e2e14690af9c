"""`FakeSlack`: as much of Slack as the server uses, on a free port of this machine, in the event loop of the test."""

import asyncio
import base64
import hashlib
import json
from types import TracebackType
from typing import Any, Self

from slack_sdk.models.blocks import Block
from slack_sdk.models.views import View

from osprotocol.server.settings import SlackSettings
from tests.patience import PATIENCE_S

_KEY = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
_TEXT, _PING, _PONG = 1, 9, 10

Call = dict[str, Any]


class FakeSlack:
    """Answers calls of the API, and has one connection for Socket Mode. Use it with ``async with``.

    Attributes:
        errors: what calls are answered with, by method.
        retry_after: the methods that are answered with 429, and the header for that.
        limited: the calls that were answered so.
        messages: what is in each message now, by the time that names it.
        connected: the server listens.
    """

    def __init__(self) -> None:
        self.errors: dict[str, str] = {}
        self.retry_after: dict[str, str] = {}
        self.limited: list[str] = []
        self.messages: dict[str, Call] = {}
        self.connected = asyncio.Event()
        self._calls: dict[str, asyncio.Queue[Call]] = {}
        self._confirmed: asyncio.Queue[str] = asyncio.Queue()
        self._serving: set[asyncio.Task[Any] | None] = set()
        self._listener: asyncio.StreamWriter | None = None

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        self._server.close()
        for task in self._serving:
            if task is not None:
                task.cancel()
        await asyncio.gather(*(task for task in self._serving if task is not None), return_exceptions=True)

    @property
    def settings(self) -> SlackSettings:
        """Those of a server that uses it."""
        return SlackSettings("xoxb-bot", "xapp-app", f"http://127.0.0.1:{self.port}/api/")

    async def next(self, method: str) -> Call:
        """The next call of a method."""
        return await asyncio.wait_for(self._queue(method).get(), PATIENCE_S)

    def is_idle(self, method: str) -> bool:
        """Whether `next` would wait."""
        return self._queue(method).empty()

    async def press(self, told: Call) -> None:
        """Tell the server what somebody did, and wait until it has confirmed that."""
        await asyncio.wait_for(self.connected.wait(), PATIENCE_S)
        assert self._listener is not None
        envelope = {"type": "interactive", "envelope_id": "e1", "accepts_response_payload": True, "payload": told}
        self._listener.write(_frame(_TEXT, json.dumps(envelope).encode()))
        assert await asyncio.wait_for(self._confirmed.get(), PATIENCE_S) == "e1"

    async def hang_up(self) -> None:
        """End the connection of the server without a word, and wait until there is a new one."""
        await asyncio.wait_for(self.connected.wait(), PATIENCE_S)
        assert self._listener is not None
        self.connected.clear()
        self._listener.close()
        await asyncio.wait_for(self.connected.wait(), PATIENCE_S)

    def _queue(self, method: str) -> asyncio.Queue[Call]:
        return self._calls.setdefault(method, asyncio.Queue())

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._serving.add(asyncio.current_task())
        try:
            first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}
            if "sec-websocket-key" in headers:
                await self._listen(reader, writer, headers["sec-websocket-key"])
                return
            body = await reader.readexactly(int(headers.get("content-length", 0)))
            method = first.split()[1].removeprefix("/api/")
            fields = json.loads(body) if body.startswith(b"{") else {}
            answer = json.dumps(self._answer(method, fields, headers["authorization"])).encode()
            status = "200 OK"
            if method in self.retry_after:
                status = f"429 Too Many Requests\r\nretry-after: {self.retry_after[method]}"
            head = f"HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {len(answer)}\r\n\r\n"
            writer.write(head.encode() + answer)
            await writer.drain()
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.close()

    def _answer(self, method: str, fields: Call, token: str) -> Call:
        if method in self.retry_after:
            self.limited.append(method)
            return {"ok": False, "error": "ratelimited"}
        if method in self.errors:
            return {"ok": False, "error": self.errors[method]}
        if method == "apps.connections.open":
            assert token == "Bearer xapp-app"
            return {"ok": True, "url": f"ws://127.0.0.1:{self.port}/link?ticket=1"}
        assert token == "Bearer xoxb-bot"
        _check(fields)
        answer: Call = {"ok": True}
        if method == "chat.postMessage":
            answer |= {"channel": f"D{fields['channel']}", "ts": f"{len(self.messages) + 1}.0"}
            self.messages[answer["ts"]] = fields | answer
            fields = self.messages[answer["ts"]]
        elif method == "chat.update":
            self.messages[fields["ts"]] = fields
        self._queue(method).put_nowait(fields)
        return answer

    async def _listen(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, key: str) -> None:
        accepted = base64.b64encode(hashlib.sha1(f"{key}{_KEY}".encode()).digest()).decode()
        head = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        writer.write(f"{head}Sec-WebSocket-Accept: {accepted}\r\n\r\n".encode())
        self._listener = writer
        self.connected.set()
        while True:
            first, second = await reader.readexactly(2)
            length = second & 127
            if length == 126:
                length = int.from_bytes(await reader.readexactly(2), "big")
            mask = await reader.readexactly(4)
            masked = await reader.readexactly(length)
            data = bytes(byte ^ mask[number % 4] for number, byte in enumerate(masked))
            kind = first & 15
            if kind == _TEXT:
                self._confirmed.put_nowait(json.loads(data)["envelope_id"])
            elif kind == _PING:
                writer.write(_frame(_PONG, data))


def _check(fields: Call) -> None:
    """Slack refuses what its package does not know, or finds too long."""
    blocks = fields.get("blocks", [])
    assert [one.to_dict() for one in Block.parse_all(blocks)] == blocks
    if "view" in fields:
        assert View(**fields["view"]).to_dict() == fields["view"]


def _frame(kind: int, data: bytes) -> bytes:
    length = bytes((len(data),)) if len(data) < 126 else b"\x7e" + len(data).to_bytes(2, "big")
    return bytes((128 | kind,)) + length + data


def buttons(message: Call) -> dict[str, Call]:
    """The buttons of a message, by their names."""
    found = [one for block in message["blocks"] if block["type"] == "actions" for one in block["elements"]]
    return {one["text"]["text"]: one for one in found}


def text_of(message: Call) -> str:
    """What a person reads above the buttons of a message."""
    parts = [block["text"] if block["type"] == "section" else block["elements"][0] for block in message["blocks"][:-1]]
    return "\n".join(part["text"] for part in parts)


def click(message: Call, name: str, member: str) -> Call:
    """What Slack tells when somebody presses a button of a message."""
    button = buttons(message)[name]
    return {
        "type": "block_actions",
        "user": {"id": member},
        "channel": {"id": message["channel"]},
        "message": {"ts": message["ts"]},
        "trigger_id": "t1",
        "actions": [{"type": "button", "action_id": button["action_id"], "value": button.get("value")}],
    }


def submission(view: Call, reason: str | None, member: str) -> Call:
    """What Slack tells when somebody gives a reason in the window for it."""
    values = {"reason": {"reason": {"type": "plain_text_input", "value": reason}}}
    return {"type": "view_submission", "user": {"id": member}, "view": view | {"state": {"values": values}}}
