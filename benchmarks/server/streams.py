"""Reads a server's event streams in a process of its own, so that parsing them delays no timed request."""

import asyncio
import multiprocessing
import re
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import Self

_ID = re.compile(rb"\nid: (\d+)\n")  # A literal prefix keeps the search fast.


@dataclass
class Stream:
    """What one stream has seen: it must be gapless."""

    first: int = 0
    last: int = 0
    events: int = 0
    gaps: int = 0
    resets: int = 0
    rest: bytes = b""
    is_open: bool = False
    error: str | None = None

    def feed(self, data: bytes) -> None:
        """Take what came, whole events at a time."""
        data = self.rest + data
        end = data.rfind(b"\n\n")
        if end < 0:
            self.rest = data
            return
        whole, self.rest = data[: end + 2], data[end + 2 :]
        if b"event: reset" in whole:
            self.resets += 1
        numbers = _ID.findall(b"\n" + whole)
        if not numbers:
            return
        first, last = int(numbers[0]), int(numbers[-1])
        if (self.last and first != self.last + 1) or last - first + 1 != len(numbers):
            self.gaps += 1
        self.first = self.first or first
        self.last = last
        self.events += len(numbers)


class StreamReader:
    """The process that reads one stream for each token."""

    def __init__(self, port: int, tokens: list[str]) -> None:
        self._pipe, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("spawn").Process(target=_main, args=(port, tokens, theirs))
        with theirs:
            self.process.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.join()
        self._pipe.close()

    def streams(self) -> list[Stream]:
        """What each stream has seen so far."""
        self._pipe.send(None)
        return self._pipe.recv()


def _main(port: int, tokens: list[str], pipe: Connection) -> None:
    asyncio.run(_follow_all(port, tokens, pipe))


async def _follow_all(port: int, tokens: list[str], pipe: Connection) -> None:
    async def follow(token: str, stream: Stream) -> None:
        try:
            await _follow(port, token, stream)
        except Exception as error:  # Whatever ends a stream is reported, and fails the benchmark.
            stream.error = repr(error)

    streams = [Stream() for _ in tokens]
    async with asyncio.TaskGroup() as followers:
        for token, stream in zip(tokens, streams, strict=True):
            followers.create_task(follow(token, stream))
        while True:
            await asyncio.to_thread(pipe.recv)
            pipe.send(streams)


async def _follow(port: int, token: str, stream: Stream) -> None:
    """Read one stream of all events."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port, limit=1 << 22)
    writer.write(
        f"GET /api/v1/events?after=0 HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nAccept: text/event-stream\r\n"
        f"Authorization: Bearer {token}\r\n\r\n".encode()
    )
    head = await reader.readuntil(b"\r\n\r\n")
    if b" 200 " not in head.split(b"\r\n")[0]:
        raise RuntimeError(head.split(b"\r\n")[0].decode())
    stream.is_open = True
    try:
        while True:
            size = int(await reader.readline(), 16)
            if size == 0:
                raise RuntimeError("the server ended the stream")
            stream.feed(await reader.readexactly(size))
            await reader.readexactly(2)
    finally:
        writer.close()
