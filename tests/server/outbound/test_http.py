"""Where webhooks may go, judged where the connection is made, and what is kept of an answer."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from osprotocol._services.background import SendResult
from osprotocol._services.webhooks.outbox import BATCH_SIZE
from osprotocol.server.outbound.http import Poster, is_allowed_address
from tests.patience import PATIENCE_S
from tests.receiving import Receiving


@asynccontextmanager
async def posting(*, private: bool) -> AsyncIterator[Poster]:
    poster = Poster(private=private)
    try:
        yield poster
    finally:
        await poster.close()


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "2130706433", "0x7f.1", "[::ffff:127.0.0.1]"])
async def test_an_address_inside_gets_no_connection(host: str) -> None:
    """However it is written, and whatever name leads there: it is looked up once, and judged after that."""
    async with Receiving() as inside, posting(private=False) as poster:
        answer = await poster.post(f"http://{host}:{inside.port}/", {}, b"{}")
        assert answer.problem is not None
        assert "is not a public address" in answer.problem
        assert inside.connections == 0


async def test_a_redirect_is_not_followed() -> None:
    """It could lead inside."""
    async with Receiving() as inside, posting(private=True) as poster:
        async with Receiving(302, f"Location: {inside.url}\r\n") as outside:
            answer = await poster.post(outside.url, {}, b"{}")
        assert answer == SendResult("answered 302; redirects are not followed")
        assert inside.connections == 0


@pytest.mark.parametrize(
    ("address", "public", "private"),
    [
        ("93.184.215.14", True, True),
        ("2606:2800:21f:cb07:6820:80da:af6b:8b2c", True, True),
        ("10.1.2.3", False, True),
        ("100.64.0.1", False, True),
        ("127.0.0.1", False, True),
        ("::1", False, True),
        ("fd12::1", False, True),
        ("::ffff:192.168.0.1", False, True),
        ("64:ff9b::a00:1", False, True),
        ("2002:a00:1::", False, True),
        ("::a00:1", False, True),
        ("169.254.169.254", False, False),
        ("::ffff:169.254.169.254", False, False),
        ("64:ff9b::a9fe:a9fe", False, False),
        ("::a9fe:a9fe", False, False),
        ("fe80::1", False, False),
        ("0.0.0.0", False, False),
        ("224.0.1.1", False, False),
    ],
)
def test_which_addresses_are_called(address: str, public: bool, private: bool) -> None:
    """Link-local ones never: clouds give out credentials there."""
    assert (is_allowed_address(address, private=False), is_allowed_address(address, private=True)) == (public, private)


@pytest.mark.parametrize(
    ("status", "extra", "answer"),
    [
        (200, "", SendResult()),
        (204, "", SendResult()),
        (400, "", SendResult("answered 400")),
        (404, "", SendResult("answered 404")),
        (410, "", SendResult("answered 410", is_gone=True)),
        (503, "Retry-After: 120\r\n", SendResult("answered 503", wait_us=120_000_000)),
        (503, "Retry-After: 99999999\r\n", SendResult("answered 503", wait_us=86_400_000_000)),
        (503, "Retry-After: soon\r\n", SendResult("answered 503")),
    ],
)
async def test_what_an_answer_means(status: int, extra: str, answer: SendResult) -> None:
    """Only its status and how long to wait."""
    async with Receiving(status, extra) as other, posting(private=True) as poster:
        assert await poster.post(other.url, {"X-One": "1"}, b"body") == answer
        received = await other.next()
        assert (received.path, received.headers["x-one"], received.body) == ("/hook?from=osp", "1", b"body")


@pytest.mark.parametrize("host", ["ci..example.org", "c" * 64 + ".example.org"])
async def test_a_name_that_cannot_be_one_is_a_problem_in_words(host: str) -> None:
    """An exception would keep the webhook from being told anything."""
    async with posting(private=True) as poster:
        answer = await poster.post(f"https://{host}/", {}, b"{}")
    assert answer.problem is not None
    assert answer.problem.startswith("no answer (")


async def test_whoever_does_not_answer_keeps_nobody_else_waiting() -> None:
    """However many messages wait for them."""
    connected = asyncio.Semaphore(0)

    async def say_nothing(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connected.release()
        await reader.read()
        writer.close()

    silent = await asyncio.start_server(say_nothing, "127.0.0.1", 0)
    url = f"http://127.0.0.1:{silent.sockets[0].getsockname()[1]}/"
    async with Receiving() as other, posting(private=True) as poster:
        waiting = [asyncio.create_task(poster.post(url, {}, b"{}")) for _ in range(2 * BATCH_SIZE)]
        for _ in waiting:
            await asyncio.wait_for(connected.acquire(), PATIENCE_S)
        assert await poster.post(other.url, {}, b"{}") == SendResult()
        for task in waiting:
            task.cancel()
        await asyncio.gather(*waiting, return_exceptions=True)
    silent.close()


async def test_nobody_there_is_a_problem_in_words() -> None:
    """The connection is used again while there is somebody."""
    async with posting(private=True) as poster:
        async with Receiving() as other:
            for _ in range(3):
                assert (await poster.post(other.url, {}, b"{}")).problem is None
            assert other.connections == 1
        answer = await poster.post(other.url, {}, b"{}")
        assert answer.problem is not None
        assert answer.problem.startswith("no answer (")
