"""Mail servers as they are set up: their encryption, their ways to sign in, and senders."""

import asyncio
from pathlib import Path
from urllib.parse import quote

import pytest

from osprotocol.server.channels.mail import MailSender
from tests.certificates import server_context
from tests.mailing import PASSWORD, MailServer
from tests.server.channels.letters import letter, settings


async def send(server: MailServer, scheme: str = "smtp", password: str = PASSWORD) -> str | None:
    url = f"{scheme}://ann:{quote(password, safe='')}@127.0.0.1:{server.port}?from=runs+prod@example.org"
    return await asyncio.to_thread(MailSender(settings(url)).send, "ann@example.org", letter())


@pytest.mark.parametrize("lacking", ["PLAIN", "LOGIN"])
async def test_a_password_is_utf_8(lacking: str) -> None:
    async with MailServer(auth_exclude_mechanism=[lacking]) as server:
        server.password = "grün§42"
        assert await send(server, password="grün§42") is None
        assert await send(server, password="grün") == "the mail server rejects the user name or password (535)"


async def test_a_local_server_may_insist_on_starttls_with_a_certificate_of_its_own(tmp_path: Path) -> None:
    async with MailServer(tls_context=server_context(tmp_path / "pem"), require_starttls=True) as server:
        assert await send(server) is None
        assert server.envelopes == [("runs+prod@example.org", ["ann@example.org"])]


@pytest.mark.parametrize("way", ["tls", "tls_context"], ids=["as on 465", "as on 587"])
async def test_smtps_needs_a_trusted_certificate(way: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with MailServer(**{way: server_context(tmp_path / "pem")}) as server:
        assert "signed certificate" in (await send(server, "smtps") or "")
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "pem"))
        assert await send(server, "smtps") is None


async def test_smtps_never_sends_plain_text() -> None:
    async with MailServer() as server:
        assert await send(server, "smtps") == "the mail server offers no encryption, so the password was not sent"


async def test_port_465_is_encrypted_from_the_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with MailServer(tls=server_context(tmp_path / "pem")) as server:
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "pem"))
        mail = MailSender(settings("smtp://127.0.0.1:465?from=runs@example.org"))
        mail._port = server.port
        assert await asyncio.to_thread(mail.send, "ann@example.org", letter()) is None


@pytest.mark.parametrize("sender", ["Run+Bot+<a+b@example.org>", "Run%20Bot%20%3Ca%2Bb%40example.org%3E"])
def test_a_plus_is_a_space_only_in_the_name_of_the_sender(sender: str) -> None:
    mail = MailSender(settings(f"smtp://localhost?from={sender}"))
    assert mail.message("ann@example.org", letter())["From"] == "Run Bot <a+b@example.org>"


async def test_a_refusal_has_the_explanation_of_the_mail_server() -> None:
    async with MailServer(data_size_limit=10) as server:
        assert "552 Error: message size exceeds" in (await send(server) or "")
