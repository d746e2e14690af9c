"""Large webhooks, which arrive before their signature can be checked."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from osprotocol._services.webhooks.receivers import Receiver
from osprotocol.server.http.middleware import BODY_BYTES
from osprotocol.server.http.spool import Spool
from osprotocol.server.routes import receivers
from tests.server.routes.senders import SECRET, github
from tests.server.security.world import world

BODY = b'{"key": "a"}' + b" " * 2 * BODY_BYTES


@asynccontextmanager
async def hub() -> AsyncIterator[Any]:
    async with world() as made, made.http() as http:
        await made.services.receivers.set(Receiver("hub", "github", SECRET, "key", None), by="root")
        yield http


async def deliver(http: Any) -> int:
    return int((await http.post("/webhooks/hub", content=BODY, headers=github(BODY, 0))).status_code)


@asynccontextmanager
async def stalled_sender(http: Any) -> AsyncIterator[None]:
    """Sends the body in parts, without its length, and ends it only after the block."""
    arrived, resume = asyncio.Event(), asyncio.Event()

    async def parts() -> AsyncIterator[bytes]:
        yield BODY[:1_000]
        yield BODY[1_000:]
        arrived.set()
        await resume.wait()

    sending = asyncio.create_task(http.post("/webhooks/hub", content=parts(), headers=github(BODY, 0)))
    await arrived.wait()
    try:
        yield
    finally:
        resume.set()
    assert (await sending).status_code == 200


async def test_a_slow_sender_holds_up_no_other_request(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("osprotocol.server.http.middleware.MAX_ARRIVING_BYTES", len(BODY) + 10)
    async with hub() as http, stalled_sender(http):
        assert await deliver(http) == 200
        assert (await http.post("/api/v1/runs", json="x" * 100_000)).status_code == 401


async def test_the_files_have_a_limit_and_give_their_room_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("osprotocol.server.http.spool.MAX_SPOOL_BYTES", len(BODY) + 10)
    async with hub() as http:
        async with stalled_sender(http):
            assert await deliver(http) == 503
        assert (await http.post("/webhooks/hub", content=BODY)).status_code == 401
        assert await deliver(http) == 200


async def test_only_one_is_in_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    spool, check, waiting = Spool(), receivers.check_signature, list[int]()
    monkeypatch.setattr("osprotocol.server.http.middleware.Spool", lambda: spool)
    monkeypatch.setattr(receivers, "check_signature", lambda *given: waiting.append(spool.size) or check(*given))
    async with hub() as http:
        async with spool.memory_lock:
            sending = asyncio.gather(*(deliver(http) for _ in range(3)))
            while spool.size < 3 * len(BODY) and not sending.done():  # noqa: ASYNC110 - the spool has no event
                await asyncio.sleep(0)
        assert await sending == [200] * 3
    assert waiting == [2 * len(BODY), len(BODY), 0]


async def test_the_operator_learns_of_a_missing_temporary_directory(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with hub() as http:
        monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "missing"))
        assert await deliver(http) == 503
    assert "set TMPDIR" in caplog.text
