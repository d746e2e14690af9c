"""A letter, the settings to send it with, and what Apprise would post to a chat."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
import requests

from osprotocol.server.channels.messages import NotificationMessage
from osprotocol.server.settings import ChannelSettings

LINK = "https://runs.example.org/requests/r1-4?code=ab_c-d"


def settings(url: str, name: str = "mail") -> ChannelSettings:
    return ChannelSettings(name, url, f"OSP_CHANNEL_{name.upper()}")


def letter(subject: str = "Pay 500? (until Fri 18:00 UTC)", **fields: bool) -> NotificationMessage:
    return NotificationMessage(
        subject, ("Zahl 500 €?",), LINK, "Look and decide", ("Asked by pay.",), 0, "r1-4", **fields
    )


DISCORD = f"discord://{'1' * 24}/{'t' * 64}"
TELEGRAM = "tgram://123456789:abcdefg_hijklmnop/100"


@pytest.fixture
def posted(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """The JSON that Apprise would send. Nothing reaches the network."""
    bodies = list[Any]()

    def send(_: Any, request: requests.PreparedRequest, **options: Any) -> requests.Response:
        bodies.append(json.loads(request.body or "null"))
        response = requests.Response()
        response.status_code, response._content = 200, b"ok"
        return response

    monkeypatch.setattr(requests.Session, "send", send)
    return bodies


def texts_in(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from texts_in(inner)
