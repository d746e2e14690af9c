"""Channels for notifications, as `osp serve` finds them in the environment, and the addresses that people choose."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import duration
from osprotocol.cli.values import duration as read_duration
from osprotocol.protocol.reach import Address

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol.server.settings import ChannelSettings, SlackSettings

_VARIABLE = re.compile(r"OSP_CHANNEL_([A-Za-z0-9_]+?)(_FILE)?")
_SLACK = {"OSP_SLACK_BOT": "xoxb-", "OSP_SLACK_APP": "xapp-"}


def channel_settings() -> tuple[ChannelSettings | SlackSettings, ...]:
    """The channels of the environment, such as ``OSP_CHANNEL_MAIL=smtps://...``.

    Raises:
        CommandError: a file cannot be read, or something is no URL. It is not repeated, because it may have secrets.
    """
    from osprotocol.server.settings import ChannelSettings

    found: dict[str, ChannelSettings | SlackSettings] = {}
    if (slack := _slack_settings()) is not None:
        found[slack.name] = slack
    for variable, value in sorted(os.environ.items()):
        parts = _VARIABLE.fullmatch(variable)
        if parts is None or not value:
            continue
        name, url = parts[1].lower().replace("_", "-"), (_read(variable, value) if parts[2] else value).strip()
        if name in found:
            raise CommandError(f"{found[name].source} and {variable} configure the same channel; unset one of them")
        if "://" not in url or not url.isprintable():
            raise CommandError(f"{variable} is not a URL such as smtps://USER:PASSWORD@HOST?from=ADDRESS")
        found[name] = ChannelSettings(name, url, variable)
    return tuple(found.values())


def _slack_settings() -> SlackSettings | None:
    """The app in Slack; None if the environment has none."""
    from osprotocol.server.settings import SlackSettings

    tokens = dict[str, str]()
    for name, beginning in _SLACK.items():
        values = {one: os.environ.get(one, "") for one in (name, f"{name}_FILE")}
        if all(values.values()):
            raise CommandError(f"{name} and {name}_FILE are both set; unset one of them")
        file = values[f"{name}_FILE"]
        token = (_read(f"{name}_FILE", file) if file else values[name]).strip()
        if token and not (token.startswith(beginning) and token.isascii() and token.isprintable()):
            raise CommandError(f"{name} is not a token that begins with {beginning}")
        tokens[name] = token
    if not any(tokens.values()):
        return None
    for name, token in tokens.items():
        if not token:
            raise CommandError(f"votes in Slack also need {name}, the token that begins with {_SLACK[name]}")
    return SlackSettings(*tokens.values())


def _read(variable: str, file: str) -> str:
    try:
        return Path(file).read_text(encoding="utf-8")
    except (OSError, UnicodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not text"
        raise CommandError(f"{variable}: cannot read {file}: {reason}") from None


async def read_addresses(services: Services, words: Iterable[str], *, outcomes: bool = False) -> list[Address]:
    """The addresses that words such as ``mail=ann@example.org:10m`` name.

    Raises:
        CommandError: a delay is none.
        InvalidOptionError: there is no such channel, or the address cannot be one.
    """
    addresses = []
    for word in words:
        place, colon, delay = word.partition(":")
        channel, _, to = place.partition("=")
        after_ms = round(read_duration(delay, word).total_seconds() * 1_000) if colon else 0
        addresses.append(Address(channel=channel, to=to, after_ms=after_ms, outcomes=outcomes))
    if addresses:
        # The server may be yet to start with the same environment.
        await services.addresses.set_channels({one.name: one.kind for one in channel_settings()})
        await services.addresses.check(addresses)
    return addresses


def word_of(address: Address) -> str:
    """An address as `read_addresses` takes it."""
    place = f"{address.channel}={address.to}" if address.to else address.channel
    delay = duration(timedelta(milliseconds=address.after_ms)).replace(" ", "")
    return f"{place}:{delay}" if address.after_ms else place
