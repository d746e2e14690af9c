"""`Receiving`: another system that takes webhooks, on a free port of this machine, in the event loop of the test."""

import asyncio
from types import TracebackType
from typing import Any, NamedTuple, Self

from standardwebhooks import Webhook

from tests.patience import PATIENCE_S


class Received(NamedTuple):
    """A request."""

    path: str
    headers: dict[str, str]
    body: bytes

    def verified(self, secret: str) -> Any:
        """The message, if the package of Standard Webhooks says that it is signed with the secret."""
        return Webhook(secret).verify(self.body, self.headers)


class Receiving:
    """Answers each request with `status` and `extra` headers; use it with ``async with``.

    Attributes:
        connections: how many there were.
    """

    def __init__(self, status: int = 204, extra: str = "") -> None:
        self.status, self.extra = status, extra
        self.connections = 0
        self._received: asyncio.Queue[Received] = asyncio.Queue()
        self._serving: set[asyncio.Task[Any] | None] = set()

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
    def url(self) -> str:
        """Where it is."""
        return f"http://127.0.0.1:{self.port}/hook?from=osp"

    async def next(self) -> Received:
        """The next request."""
        return await asyncio.wait_for(self._received.get(), PATIENCE_S)

    @property
    def is_idle(self) -> bool:
        """Whether `next` would wait."""
        return self._received.empty()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        self._serving.add(asyncio.current_task())
        try:
            while True:
                first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
                headers = {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}
                body = await reader.readexactly(int(headers["content-length"]))
                self._received.put_nowait(Received(first.split()[1], headers, body))
                writer.write(f"HTTP/1.1 {self.status} So\r\n{self.extra}Content-Length: 0\r\n\r\n".encode())
                await writer.drain()
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.close()
