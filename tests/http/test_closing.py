"""Clients and servers that close while requests are on their way: every connection ends."""

import asyncio
import os
import stat
from contextlib import suppress

import pytest

from osprotocol.connect import connect
from osprotocol.errors import EngineClosedError, UnreachableError
from osprotocol.testing import connect as connect_virtual
from tests.http.servers import site
from tests.served import Served

_TURNS = 16
"""Of the event loop, until a request that was sent has its answer."""


def _sockets() -> int:
    """How many this process has open."""
    found = 0
    for descriptor in os.listdir("/dev/fd"):
        with suppress(OSError):  # the one with which the folder was read
            found += stat.S_ISSOCK(os.fstat(int(descriptor)).st_mode)
    return found


@pytest.mark.slow
async def test_a_client_that_closes_ends_its_calls_and_their_connections() -> None:
    """Whether a connection is made, being made or in use: those who wait are told, and nothing stays open."""
    before = _sockets()
    async with site() as it:
        token = await it.token()
        for turns in range(_TURNS):
            client = await connect(it.served.url, token=token).open()
            calls = [asyncio.ensure_future(client.runs()) for _ in range(3)]
            for _ in range(turns):
                await asyncio.sleep(0)
            await client.close()
            outcomes = await asyncio.gather(*calls, return_exceptions=True)
            assert {type(one) for one in outcomes if isinstance(one, BaseException)} <= {EngineClosedError}
    assert _sockets() == before


@pytest.mark.slow
async def test_a_server_that_closes_ends_connections_that_have_just_come() -> None:
    """Also those that it has accepted and not looked at yet."""
    before = _sockets()
    async with connect_virtual() as backend:
        for turns in range(_TURNS):
            async with Served(backend) as served:
                client = await connect(served.url, token=(await served.token_of("ann")).secret).open()
                calls = [asyncio.ensure_future(client.runs()) for _ in range(3)]
                for _ in range(turns):
                    await asyncio.sleep(0)
            await client.close()
            outcomes = await asyncio.gather(*calls, return_exceptions=True)
            wrong = {type(one) for one in outcomes if isinstance(one, BaseException)}
            assert wrong <= {EngineClosedError, UnreachableError}
    assert _sockets() == before


@pytest.mark.slow
async def test_a_client_that_closes_right_after_its_server_leaves_no_connection_open() -> None:
    """The end of the live stream makes the pool close its idle connections, and closing does not interrupt that."""
    before = _sockets()
    async with connect_virtual() as backend:
        for turns in range(_TURNS):
            async with Served(backend) as served:
                client = await connect(served.url, token=(await served.token_of("ann")).secret).open()
                stream = client._engine.stream
                opened = asyncio.Event()
                stream._is_wanted, stream._on_open = lambda: True, opened.set
                stream.ensure_started()
                await opened.wait()
                await asyncio.gather(*(client.runs() for _ in range(_TURNS)))
            for _ in range(turns):
                await asyncio.sleep(0)
            await client.close()
    assert _sockets() == before


@pytest.mark.slow
async def test_a_stream_that_nobody_listens_to_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    """The client stays usable."""
    monkeypatch.setattr("osprotocol._http.stream._LINGER_S", 0)
    async with site() as it, connect(it.served.url, token=await it.token()) as client:
        stream, opened = client._engine.stream, asyncio.Event()
        stream._is_wanted, stream._on_open = lambda: not opened.is_set(), opened.set
        stream.ensure_started()
        await stream._task
        assert (opened.is_set(), stream.is_open, list(await client.runs())) == (True, False, [])
