"""Notifications stay within what a service accepts, and wait as long as it asks."""

from datetime import timedelta
from typing import Any

import pytest

from osprotocol._services.incidents.watch import IncidentWatch
from osprotocol._services.notifications.dispatcher import NotificationDispatcher
from osprotocol.protocol.reach import Address
from osprotocol.server.channels.apprise import AppriseSender
from osprotocol.server.channels.channels import Channels
from osprotocol.server.channels.messages import Listing, NotificationMessage, Prompt
from tests.notifying import office
from tests.receiving import Receiving
from tests.server.channels.letters import DISCORD, LINK, TELEGRAM, posted, settings, texts_in

__all__ = ["posted"]

SMS = "clicksend://user:key@15551230000"


@pytest.mark.slow
@pytest.mark.parametrize("word", ["word ", "*_<&>. ", "😀"])
@pytest.mark.parametrize(
    ("url", "limit"),
    [(DISCORD, 2_000), (f"{DISCORD}?format=markdown", 2_000), (TELEGRAM, 4_096), (SMS, 160)],
    ids=["discord", "embed", "telegram", "sms"],
)
def test_a_long_question_is_one_message_with_its_link(url: str, limit: int, word: str, posted: list[Any]) -> None:
    text = "Publish? " + word * 2_500
    message = NotificationMessage(text[:100], (text,), LINK, "Look", ("Asked by pay.",), 0)
    AppriseSender(settings(url, "chat")).send("", message)
    (request,) = posted
    (body,) = (one for one in texts_in(request) if LINK in one.replace("\\", ""))
    assert limit / 2 < len(body.encode("utf-16-le")) // 2 <= limit
    assert "Publish?" in body


def test_a_digest_loses_whole_items(posted: list[Any]) -> None:
    listing = Listing("Ten:", (("x" * 200, LINK),) * 10, 2)
    AppriseSender(settings(DISCORD, "chat")).send("", NotificationMessage("12", (listing,), "https://in", "Go", (), 0))
    content = posted[0]["content"]
    assert content.endswith(f"{LINK}\n- and {12 - content.count(LINK)} more\n\nGo: https://in")
    assert 0 < content.count(LINK) < 10


def test_what_approvers_changed_outlasts_the_question(posted: list[Any]) -> None:
    message = NotificationMessage("Pay?", (Prompt("x" * 2_000, "amount"),), LINK, "Look", (), 0)
    AppriseSender(settings(DISCORD, "chat")).send("", message)
    assert "…\n\nChanged: amount" in posted[0]["content"]


async def test_a_service_is_left_alone_for_as_long_as_it_asks() -> None:
    async with office() as it, Receiving(429, "Retry-After: 600\r\n") as chat:
        channels = Channels([settings(f"json://127.0.0.1:{chat.port}", "chat")], it.services)
        it.notifier = NotificationDispatcher(
            it.engine.database, channels.notify, ["chat"], IncidentWatch(it.engine.database)
        )
        await it.reach("ann", Address(channel="chat"))
        await it.ask("ann")
        await it.look()
        await it.wait(timedelta(minutes=9))
        assert chat.connections == 1
        await it.wait(timedelta(minutes=1))
        assert chat.connections == 2
