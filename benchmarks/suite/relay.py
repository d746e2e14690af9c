"""A TCP relay on loopback that delays what it passes on, and counts it."""

import contextlib
import select
import selectors
import socket
import statistics
import threading
import time
from collections import deque
from typing import Self

HOST = "127.0.0.1"
CHUNK_BYTES = 1 << 16
HEADER_BYTES = 5
"""Of a message from PostgreSQL: its type, and its length without the type."""
COMMAND_COMPLETE = ord("C")


class Link:
    """One client's connection through the relay."""

    def __init__(self, client: socket.socket, server: socket.socket) -> None:
        self.client, self.server = client, server
        self.is_answered = True
        self.unparsed = bytearray()


class Relay:
    """Holds all data back for half of `round_trip_ms` in each direction. One thread serves all connections.

    Attributes:
        round_trips: How often a client has sent something after it had received something, or at first.
        statements: How many statements the server has completed, if it `is_postgres`, without encryption.
    """

    def __init__(self, server_port: int, round_trip_ms: float, *, is_postgres: bool = False) -> None:
        self.round_trips = self.statements = 0
        self.links: set[Link] = set()
        self._server_port, self._delay_s, self._is_postgres = server_port, round_trip_ms / 2_000, is_postgres
        self._held: deque[tuple[float, Link, socket.socket, bytes]] = deque()
        self._listener = socket.create_server((HOST, 0), backlog=512)
        self.port: int = self._listener.getsockname()[1]
        self._selector = selectors.DefaultSelector()
        self._selector.register(self._listener, selectors.EVENT_READ)
        self._stop, self._stopped = socket.socketpair()
        self._thread = threading.Thread(target=self._serve, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.close()
        self._thread.join()
        for link in list(self.links):
            self._close(link)
        for one in (self._selector, self._listener, self._stopped):
            one.close()

    def _serve(self) -> None:
        while True:
            wait_s = max(0, self._held[0][0] - time.perf_counter()) if self._held else None
            # epoll's own timeout is in whole milliseconds, that of select in microseconds.
            ready, _, _ = select.select([self._selector, self._stopped], [], [], wait_s)
            if self._stopped in ready:
                return
            for key, _ in self._selector.select(0) if ready else ():
                if key.data is None:
                    self._accept()
                else:
                    self._receive(key.data, key.fileobj)
            while self._held and self._held[0][0] <= time.perf_counter():
                self._deliver(*self._held.popleft()[1:])

    def _accept(self) -> None:
        link = Link(self._listener.accept()[0], socket.create_connection((HOST, self._server_port)))
        self.links.add(link)
        for end in (link.client, link.server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._selector.register(end, selectors.EVENT_READ, link)

    def _receive(self, link: Link, source: socket.socket) -> None:
        try:
            data = source.recv(CHUNK_BYTES)
        except ConnectionError:
            data = b""
        if not data:
            self._selector.unregister(source)
        elif source is link.client:
            self.round_trips += link.is_answered
            link.is_answered = False
        elif self._is_postgres:
            self._count_statements(link.unparsed, data)
        target = link.server if source is link.client else link.client
        self._held.append((time.perf_counter() + self._delay_s, link, target, data))

    def _deliver(self, link: Link, target: socket.socket, data: bytes) -> None:
        if link not in self.links:
            return
        link.is_answered |= target is link.client
        if data:
            with contextlib.suppress(ConnectionError):  # reading from that end will close the link
                target.sendall(data)
        else:
            self._close(link)

    def _count_statements(self, unparsed: bytearray, data: bytes) -> None:
        unparsed += data
        while len(unparsed) >= HEADER_BYTES and len(unparsed) > (length := int.from_bytes(unparsed[1:HEADER_BYTES])):
            self.statements += unparsed[0] == COMMAND_COMPLETE
            del unparsed[: 1 + length]

    def _close(self, link: Link) -> None:
        self.links.remove(link)
        for end in (link.client, link.server):
            with contextlib.suppress(KeyError):
                self._selector.unregister(end)
            end.close()


def measured_round_trip_ms(round_trip_ms: float) -> float:
    """The median time of one byte there and back through such a relay, its own work included."""
    times_ms = []
    with (
        socket.create_server((HOST, 0)) as listener,
        Relay(listener.getsockname()[1], round_trip_ms) as relay,
        socket.create_connection((HOST, relay.port)) as client,
        listener.accept()[0] as server,
    ):
        for _ in range(100):
            began = time.perf_counter()
            client.sendall(b"x")
            server.sendall(server.recv(1))
            client.recv(1)
            times_ms.append((time.perf_counter() - began) * 1_000)
    return statistics.median(times_ms)
