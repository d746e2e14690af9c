"""Sending: mail to a mail server, and everything else by Apprise to a server that takes it."""

import json
import re
from pathlib import Path
from urllib.parse import quote

import pytest

from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.reach import Address
from osprotocol.server.channels.channels import Channels
from osprotocol.server.channels.mail import MailSender
from osprotocol.server.channels.messages import NotificationMessage
from tests.mailing import PASSWORD, MailServer, text_of
from tests.notifying import office
from tests.receiving import Receiving
from tests.server.channels.letters import LINK, letter, settings
from tests.services.opening import opened

ANN = Address(channel="mail", to="ann@example.org")


async def sent(
    channels: Channels, one: NotificationMessage, to: str = "ann@example.org", channel: str = "mail"
) -> str | None:
    """Why a letter did not arrive."""
    return await channels._send(channel, to, one)


async def test_mail_has_a_text_and_a_page_with_one_link(tmp_path: Path) -> None:
    async with opened(tmp_path) as services, MailServer() as server:
        assert await sent(Channels([settings(server.url)], services), letter()) is None
        mail = await server.next()
        assert server.envelopes == [("runs@example.org", ["ann@example.org"])]
        assert (mail["From"], mail["To"]) == ("runs@example.org", "ann@example.org")
        assert mail["Subject"] == "Pay 500? (until Fri 18:00 UTC)"
        assert f"Look and decide: {LINK}" in text_of(mail)
        assert text_of(mail, "html").count("<a ") == 1
        assert "Zahl 500 €?" in text_of(mail, "html")


async def test_a_reminder_is_in_the_thread_of_its_request() -> None:
    """And a message that is sent again after a crash has the same id."""
    mail = MailSender(settings("smtp://localhost?from=runs@example.org"))
    first, again = (mail.message("ann@example.org", letter()) for _ in range(2))
    reminder = mail.message("ann@example.org", letter(is_reply=True))
    assert first["Message-ID"] == again["Message-ID"] == reminder["References"] == reminder["In-Reply-To"]
    assert reminder["Message-ID"] != first["Message-ID"]
    assert reminder["Subject"] == f"Re: {first['Subject']}"


async def test_a_mail_server_can_want_a_password(tmp_path: Path) -> None:
    """A wrong one is not in the error."""
    async with opened(tmp_path) as services, MailServer() as server:
        for password, problem in (
            (PASSWORD, None),
            ("wr0ng", "the mail server rejects the user name or password (535)"),
        ):
            url = f"smtp://ann:{quote(password, safe='')}@127.0.0.1:{server.port}?from=runs@example.org"
            assert await sent(Channels([settings(url)], services), letter()) == problem


@pytest.mark.parametrize(("answer", "told"), [("550 no such user", "answered 550"), ("451 later", "answered 451")])
async def test_what_a_mail_server_does_not_take_is_a_problem(tmp_path: Path, answer: str, told: str) -> None:
    async with opened(tmp_path) as services, MailServer(answer) as server:
        problem = await sent(Channels([settings(server.url)], services), letter())
        assert problem is not None
        assert told in problem


async def test_a_password_is_not_sent_without_encryption(tmp_path: Path) -> None:
    """To another machine, as far as its name tells."""
    async with opened(tmp_path) as services, MailServer() as server:
        mail = MailSender(
            settings(f"smtp://ann:{PASSWORD.replace('@', '%40')}@127.0.0.1:{server.port}?from=r@example.org")
        )
        mail._is_loopback = False
        channels = Channels([], services)
        channels._senders["mail"] = mail
        problem = await sent(channels, letter())
        assert problem == "the mail server offers no encryption, so the password was not sent"


async def test_nobody_listens(tmp_path: Path, closed_port: int) -> None:
    async with opened(tmp_path) as services:
        down = settings(f"smtp://127.0.0.1:{closed_port}?from=runs@example.org")
        problem = await sent(Channels([down], services), letter())
        assert problem == "no connection to the mail server (Connection refused)"


async def test_apprise_gets_the_address_and_the_link(tmp_path: Path) -> None:
    """Here to ntfy, which opens the link with a tap."""
    async with opened(tmp_path) as services, Receiving(200) as ntfy:
        url = f"ntfy://127.0.0.1:{ntfy.port}/{{to}}?click={{link}}"
        assert await sent(Channels([settings(url, "phone")], services), letter(), "ann-9f2k", "phone") is None
        request = await ntfy.next()
        message = json.loads(request.body)
        assert (message["topic"], message["title"]) == ("ann-9f2k", "Pay 500? (until Fri 18:00 UTC)")
        assert request.headers["x-click"] == LINK


async def test_a_summary_has_a_link_to_answer_each_question() -> None:
    """It is for the person who gets the message."""
    async with office() as it, MailServer() as server:
        for number in range(2):
            await it.ask("ann", prompt=f"Pay {number}?")
        await it.look()
        assert await Channels([settings(server.url)], it.services).notify(it.sent[-1]) is None
        links = re.findall(r"/requests/(\S+)\?code=(\S+)", text_of(await server.next()))
        found = [await it.services.links.find_answer(code, request) for request, code in links]
        assert [one and one.user.name for one in found] == ["ann", "ann"]


async def test_where_others_read_too_the_link_needs_a_sign_in() -> None:
    """A channel without addresses leads the messages of all people to one place."""
    async with office() as it, Receiving(200) as chat:
        await it.reach("ann", Address(channel="chat"))
        await it.ask("ann")
        await it.look()
        channels = Channels([settings(f"json://127.0.0.1:{chat.port}", "chat")], it.services)
        assert await channels.notify(it.sent[-1]) is None
        message = json.loads((await chat.next()).body)["message"]
        assert ("/requests/" in message, "code=" in message) == (True, False)


async def test_a_service_that_refuses_is_a_problem_without_its_secrets(tmp_path: Path) -> None:
    """Redirects are not followed."""
    async with opened(tmp_path) as services, Receiving(401) as service:
        channels = Channels([settings(f"json://ann:t0ps3cret@127.0.0.1:{service.port}/T0KEN", "chat")], services)
        assert await sent(channels, letter(), "", "chat") == "the service answered 401"
        service.status, service.extra = 302, f"Location: http://127.0.0.1:{service.port}/other\r\n"
        assert await sent(channels, letter(), "", "chat") == "the service answered 302"
        assert [(await service.next()).path for _ in range(2)] == ["/T0KEN", "/T0KEN"]


@pytest.mark.parametrize(
    "url",
    [
        "smtp://",
        "smtps://ann:hunter2@mail.example.org",
        "smtp://ann:hunter2@mail.example.org:x?from=ann@example.org",
        "smtp://ann:hunter2@mail.example.org/path?from=ann@example.org",
        "smtp://ann:hunter2@mail.example.org?from=ann@example.org&tls=no",
        "nosuch://hunter2@example.org",
        "slack://hunter2",
        "nosuch://hunter2/{to}",
    ],
)
async def test_a_url_that_cannot_work_is_refused_without_being_repeated(tmp_path: Path, url: str) -> None:
    async with opened(tmp_path) as services:
        with pytest.raises(InvalidOptionError, match="OSP_CHANNEL_MAIL") as raised:
            Channels([settings(url)], services)
        assert "hunter2" not in str(raised.value)


async def test_a_test_tells_what_came_of_each_address(tmp_path: Path, closed_port: int) -> None:
    async with opened(tmp_path) as services, MailServer() as server:
        tried = list[tuple[str, bool]]()
        down = settings(f"smtp://127.0.0.1:{closed_port}?from=runs@example.org", "down")
        channels = Channels([settings(server.url), down], services, lambda channel, ok: tried.append((channel, ok)))
        results = await channels.test([ANN, ANN.model_copy(update={"channel": "down"})])
        assert [one.ok for one in results] == [True, False]
        assert tried == [("mail", True), ("down", False)]
        assert (await server.next())["Subject"] == "Test notification"
        with pytest.raises(InvalidOptionError, match="not configured here; set OSP_CHANNEL_TEAM_CHAT"):
            await channels.test([Address(channel="team-chat")])
