"""What strangers can do with connections alone, before they have sent a request."""

import asyncio
import logging
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, NoReturn

import httpx2
import pytest
from starlette.responses import Response

from osprotocol import testing
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol.server.http import connections
from osprotocol.server.http.connections import LOG_INTERVAL_S, ConnectionLog, ConnectionTable
from osprotocol.server.http.middleware import ON_DISCONNECT, REQUEST_TIMEOUT_S, SecurityMiddleware
from osprotocol.server.serve import serving
from osprotocol.server.settings import ServerSettings
from tests.services.opening import services_of

pytestmark = pytest.mark.slow

PLACES = 8
HALF_SENT = {
    "silent": b"",
    "half a header": b"GET /inbox HTTP/1.1\r\nHost: 127.0.0.1\r\n",
    "half a body": b"POST /api/v1/runs HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nContent-Type: application/json\r\n"
    b"Content-Length: 1000\r\n\r\n{",
}


@asynccontextmanager
async def served() -> AsyncIterator[tuple[int, httpx2.AsyncClient]]:
    """A server on a port, and a program of somebody whom it knows."""
    async with testing.connect() as client:
        services = services_of(client)
        await services.users.add("ann", ["viewer"], by="setup")
        _, token = await services.tokens.add("ann", "test", ["viewer"], by="setup")
        async with (
            serving(client, services, ServerSettings(port=0)) as taken,
            httpx2.AsyncClient(
                base_url=f"http://127.0.0.1:{taken.port}", headers={"Authorization": f"Bearer {token}"}, verify=False
            ) as http,
        ):
            yield taken.port, http


# ------------------------------------------------------------------------------------------------------ who goes


def test_the_address_that_is_waited_for_most_makes_room() -> None:
    """Its oldest one goes; whoever has one connection keeps it, however old it is."""
    table: ConnectionTable[str] = ConnectionTable(4)
    table.admit("ann", "10.0.0.1", 0)
    for number in (1, 2, 3):
        table.admit(f"stranger {number}", "10.0.0.66", number)
    assert [table.admit("ben", "10.0.0.2", 4), table.admit("cem", "10.0.0.3", 5)] == ["stranger 1", "stranger 2"]
    assert len(table) == 4


def test_who_has_sent_a_whole_request_is_not_sent_away_for_others() -> None:
    """With every place taken by requests that are being answered, the new one finds no room."""
    table: ConnectionTable[str] = ConnectionTable(2)
    for name in ("ann", "ben"):
        table.admit(name, "10.0.0.1", 0)
        table.mark_serving(name)
    assert table.admit("cem", "10.0.0.1", 1) == "cem"
    table.mark_waiting("ann", 2)
    assert table.admit("dov", "10.0.0.1", 3) == "ann"


def test_who_owes_something_for_too_long_is_late() -> None:
    """The time begins anew with each request, and does not run while the server has to act."""
    table: ConnectionTable[str] = ConnectionTable(9, timeout_s=40)
    for name in ("silent", "working", "again"):
        table.admit(name, "10.0.0.1", 0)
    table.mark_serving("working")
    table.mark_waiting("again", 10)
    assert [table.timed_out(39), table.timed_out(40), table.timed_out(50)] == [[], ["silent"], ["silent", "again"]]
    table.remove("silent")
    assert table.timed_out(40) == []


# ------------------------------------------------------------------------------------------------- a real server


@pytest.mark.parametrize("sent", HALF_SENT.values(), ids=HALF_SENT)
async def test_strangers_who_hold_every_place_lock_nobody_out(sent: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    """With three half-sent requests for each place, most of those are ended, and a signed-in person is served."""
    monkeypatch.setattr(connections, "DEFAULT_MAX_CONNECTIONS", PLACES)
    async with served() as (port, http):
        strangers = []
        for _ in range(3 * PLACES):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(sent.replace(b"%d", str(port).encode()))
            strangers.append((reader, writer))
        for _ in range(5):
            assert (await http.get("/api/v1/runs")).status_code == 200
        for reader, _ in strangers[: 2 * PLACES]:
            assert await ended(reader)
        held = sum(not reader.at_eof() for reader, _ in strangers)
        assert held <= PLACES
        for _, writer in strangers:
            writer.close()


async def ended(reader: asyncio.StreamReader) -> bool:
    """Wait until the server has closed the connection, which it does without an answer."""
    try:
        return not await reader.read()
    except ConnectionError:
        return True


SMUGGLED = b"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1:%d\r\n\r\n"


@pytest.mark.parametrize(
    "head",
    [
        b"POST /sign-in HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"POST /sign-in HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n",
        b"POST /sign-in HTTP/1.0\r\nHost: 127.0.0.1:%d\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"POST /sign-in HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nTransfer-Encoding: xchunked\r\n\r\n",
        b"POST /sign-in HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\n",
    ],
    ids=["both", "both, the other way round", "chunked in HTTP/1.0", "unknown encoding", "two lengths"],
)
async def test_a_request_with_two_ends_is_refused(head: bytes) -> None:
    """400 and the end of the connection; what a proxy would take for the body is not answered as a request."""
    async with served() as (port, _):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write((head + b"0\r\n\r\n" + SMUGGLED).replace(b"%d", str(port).encode()))
        answer = await reader.read()
        assert answer.startswith(b"HTTP/1.1 400")
        assert answer.count(b"HTTP/1.1") == 1
        writer.close()


async def test_a_question_ends_with_its_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    """Else a server that is too slow for its clients works for all who have gone, and answers nobody any more."""
    began, ended = asyncio.Event(), asyncio.Event()

    async def count(engine: EmbeddedEngine) -> NoReturn:
        began.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()
        raise AssertionError

    monkeypatch.setattr(EmbeddedEngine, "statistics", count)
    async with served() as (_, http):
        asking = asyncio.create_task(http.get("/api/v1/statistics"))
        await began.wait()
        asking.cancel()
        async with asyncio.timeout(REQUEST_TIMEOUT_S / 3):
            await ended.wait()


async def test_a_change_goes_on_without_its_connection() -> None:
    """Whoever sends it again with its key is told what came of it."""
    may_end: dict[str, bool] = {}

    async def inner(scope: Any, receive: Any, send: Any) -> None:
        may_end[scope["method"]] = ON_DISCONNECT in scope
        await Response()(scope, receive, send)

    transport = httpx2.ASGITransport(app=SecurityMiddleware(inner, ServerSettings()))
    async with httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1:8321") as http:
        for method in ("GET", "POST", "PUT", "PATCH", "DELETE"):
            assert (await http.request(method, "/api/v1/runs")).status_code == 200
    assert may_end == {"GET": True, "POST": False, "PUT": False, "PATCH": False, "DELETE": False}


# --------------------------------------------------------------------------------------------------------- log


def test_what_strangers_can_repeat_is_logged_once_a_minute(caplog: pytest.LogCaptureFixture) -> None:
    """The first time at once, then how often it was; lines of other loggers about the same are taken away."""
    now = [0.0]
    log = ConnectionLog(lambda: now[0])
    record = logging.makeLogRecord({"msg": "socket.accept() out of system resource\nsocket: <TransportSocket>"})
    assert not any(log.filter(record) for _ in range(2_000))
    assert len(caplog.messages) == 1
    now[0] = LOG_INTERVAL_S
    log.flush()
    log.flush()
    assert len(caplog.messages) == 2
    assert caplog.messages[1].startswith("connections: 1,999 not accepted")
    assert log.filter(logging.makeLogRecord({"msg": "Task exception was never retrieved"}))


async def test_garbage_and_other_protocols_write_one_line(caplog: pytest.LogCaptureFixture) -> None:
    """Neither what is no HTTP nor a request for a websocket fills the log."""
    upgrade = b"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nConnection: Upgrade, close\r\nUpgrade: websocket\r\n\r\n"
    async with served() as (port, _):
        for sent in (b"\x16\x03\x01\x02\x00\x01\r\n\r\n", upgrade) * 5:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(sent.replace(b"%d", str(port).encode()))
            assert await reader.read()
            writer.close()
    assert [line for line in caplog.messages if "connections:" in line] == caplog.messages
    assert len(caplog.messages) == 1


# -------------------------------------------------------------------------------------------------- descriptors


def test_a_server_takes_the_descriptors_that_it_may_have() -> None:
    """From the soft limit to the hard one; where both are low, there are fewer places than descriptors."""
    code = """
import resource
from osprotocol._foundation.platform import raise_descriptor_limit
from osprotocol.server.http.connections import max_connections
resource.setrlimit(resource.RLIMIT_NOFILE, (256, 1024))
raise_descriptor_limit()
print(*resource.getrlimit(resource.RLIMIT_NOFILE), max_connections())
"""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["1024", "1024", "512"]
