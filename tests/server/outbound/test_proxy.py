"""Calls through the proxy that the operator names. No name is looked up, and only the test's own ports are called."""

import asyncio
import socket
from base64 import b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
import requests

from osprotocol._http.documents import fetch
from osprotocol._services.background import SendResult
from osprotocol._services.notifications.devices import Device
from osprotocol.errors import EngineError, InvalidOptionError
from osprotocol.server.channels.apprise import AppriseSender
from osprotocol.server.channels.slack.api import SlackClient
from osprotocol.server.outbound.http import Poster
from osprotocol.server.outbound.proxy import OutgoingProxy, proxy_for
from osprotocol.server.outbound.push import push
from osprotocol.server.settings import SlackSettings
from tests.certificates import server_context
from tests.receiving import Receiving
from tests.server.channels.letters import letter, settings
from tests.server.outbound.subscriptions import AUTH, BROWSER

SIGNED_IN = f"Basic {b64encode(b'ann:p@ss').decode()}"


@pytest.fixture(autouse=True)
def _names(monkeypatch: pytest.MonkeyPatch) -> None:
    """As in a network whose name server knows only its own names."""
    resolve = socket.getaddrinfo

    def only_inside(host: Any, *args: Any, **options: Any) -> Any:
        if host not in ("127.0.0.1", b"127.0.0.1", "inside.example.org"):
            raise socket.gaierror(socket.EAI_NONAME, "not known")
        return resolve("127.0.0.1", *args, **options)

    monkeypatch.setattr(socket, "getaddrinfo", only_inside)
    for name in ("NO_PROXY", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.lower(), raising=False)


def at(port: int, exceptions: str = "") -> OutgoingProxy:
    return OutgoingProxy(f"http://ann:p%40ss@127.0.0.1:{port}", exceptions)


async def post(url: str, proxy: OutgoingProxy | None, *, private: bool = False) -> SendResult:
    poster = Poster(private=private, proxy=proxy)
    try:
        return await poster.post(url, {}, b"{}")
    finally:
        await poster.close()


@asynccontextmanager
async def tunnel(heads: list[str], status: int, tls: Any = None) -> AsyncIterator[OutgoingProxy]:
    """A proxy that notes each request. With `tls`, it plays the endpoint at the end of the tunnel too."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.IncompleteReadError):
            heads.append((await reader.readuntil(b"\r\n\r\n")).decode())
            writer.write(f"HTTP/1.1 {status} So\r\nContent-Length: 0\r\n\r\n".encode())
            if tls is not None:
                await writer.start_tls(tls)
                heads.append((await reader.readuntil(b"{}")).decode())
                writer.write(b"HTTP/1.1 204 So\r\n\r\n")
                await reader.read()
        writer.close()
        with suppress(OSError):
            await writer.wait_closed()

    tasks = list[asyncio.Task[None]]()
    async with await asyncio.start_server(
        lambda *pair: tasks.append(asyncio.create_task(serve(*pair))), "127.0.0.1", 0
    ) as server:
        yield at(server.sockets[0].getsockname()[1])
        await asyncio.gather(*tasks)


async def test_https_goes_through_a_tunnel_by_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The endpoint never sees the password of the proxy."""
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "pem"))
    heads = list[str]()
    async with tunnel(heads, 200, server_context(tmp_path / "pem")) as proxy:
        assert await post("https://hooks.example.org/in", proxy) == SendResult()
    assert [one.split()[:2] for one in heads] == [["CONNECT", "hooks.example.org:443"], ["POST", "/in"]]
    assert [SIGNED_IN in one for one in heads] == [True, False]


async def test_a_proxy_that_refuses_is_named_without_its_password() -> None:
    async with tunnel([], 407) as proxy:
        result = await post("https://hooks.example.org/in", proxy)
    assert result == SendResult(f"no connection through the proxy {proxy.name}, which answered 407")
    assert "ss" not in proxy.name + repr(proxy)


@pytest.mark.parametrize("host", ["127.0.0.1", "inside.example.org", "wiki", "wiki.internal", "127.0.0.1."])
async def test_the_address_check_holds_behind_a_proxy(host: str) -> None:
    async with Receiving() as proxy:
        assert "not a public" in ((await post(f"http://{host}:{proxy.port}/", at(proxy.port))).problem or "")
        assert proxy.connections == 0


async def test_a_private_webhook_uses_the_proxy_unless_it_is_an_exception() -> None:
    async with Receiving() as proxy, Receiving() as inside:
        url = f"http://inside.example.org:{inside.port}/in"
        for exceptions in ("", "example.org"):
            assert await post(url, at(proxy.port, exceptions), private=True) == SendResult()
        assert [(await one.next()).path for one in (proxy, inside)] == [url, "/in"]


async def test_webhooks_ignore_the_proxy_of_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    async with Receiving() as proxy, Receiving() as inside:
        monkeypatch.setenv("http_proxy", at(proxy.port).url)
        await post(inside.url, None, private=True)
        assert (proxy.connections, inside.connections) == (0, 1)


async def test_web_push_uses_it_and_learns_how_long_to_wait() -> None:
    async with Receiving(429, "Retry-After: 7\r\n") as proxy:
        device = Device("x", "ann", "phone", "http://push.example.org/d", BROWSER, AUTH, 0)
        result = await push(
            device, "Pay?", "/", secret="s", address="https://runs.example", now=0, proxy=at(proxy.port)
        )
        assert ((await proxy.next()).path, result.wait_us) == (device.endpoint, 7_000_000)


@pytest.mark.slow
async def test_sign_in_and_slack_use_it() -> None:
    heads = list[str]()
    async with tunnel(heads, 403) as proxy:
        with pytest.raises(EngineError, match="cannot be reached"):
            await fetch("https://id.example.org/keys", proxy=proxy.url)
        slack = SlackClient(SlackSettings("xoxb-1", "xapp-1", "https://slack.example.org/api/"), lambda: 0, proxy)
        assert await asyncio.to_thread(slack.send, "C1", letter()) == "no connection to Slack"
    assert [(one.split()[1], SIGNED_IN in one) for one in heads] == [
        ("id.example.org:443", True),
        ("slack.example.org:443", True),
    ]


async def test_apprise_uses_it_and_the_requests_of_steps_do_not() -> None:
    async with Receiving(200) as proxy, Receiving(200) as other:
        sender = AppriseSender(settings("json://chat.example.org/in", "chat"), at(proxy.port))

        def notify_then_post() -> None:
            assert sender.send("", letter()) is None
            requests.post(other.url, data="x", timeout=30)

        await asyncio.to_thread(notify_then_post)
        assert (await proxy.next()).path == "http://chat.example.org/in"
        assert (proxy.connections, other.connections) == (1, 1)


@pytest.mark.parametrize(
    ("exceptions", "url", "is_direct"),
    [
        ("", "https://a.example.org", False),
        ("", "http://localhost:8080", True),
        ("*", "https://a.example.org", True),
        ("x.test, .Example.org", "https://a.example.org", True),
        ("*.example.org", "https://a.example.org", True),
        ("example.org", "https://badexample.org", False),
        ("example.org:8443", "https://example.org", False),
        ("example.org:8443", "https://example.org:8443", True),
        ("10.0.0.0/8", "http://10.1.2.3", True),
        ("fd00::/8", "http://[fd12::1]", True),
        ("10.0.0.0/8", "http://192.168.0.1", False),
    ],
)
def test_which_hosts_are_called_directly(exceptions: str, url: str, is_direct: bool) -> None:
    assert (proxy_for(OutgoingProxy("http://proxy.example.org:3128", exceptions), url) is None) == is_direct


@pytest.mark.parametrize("url", ["socks5://a:hunter2@proxy:1", "http://a:hunter2/x@proxy:1", "http://a:hunter2@"])
def test_a_url_that_is_none_of_a_proxy_is_not_repeated(url: str) -> None:
    with pytest.raises(InvalidOptionError, match="--outgoing-proxy") as raised:
        OutgoingProxy(url)
    assert "hunter2" not in str(raised.value)
