"""Reads notification channels from the environment, and parses and formats notification addresses."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from datetime import timedelta
from typing import TYPE_CHECKING

from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import duration
from osprotocol.cli.sources import read_file
from osprotocol.cli.values import duration as read_duration
from osprotocol.protocol.reach import Address

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol.server.settings import ChannelSettings, SlackSettings

_VARIABLE = re.compile(r"OSP_CHANNEL_([A-Za-z0-9_]+?)(_FILE)?")
_SLACK_PREFIX_BY_VARIABLE = {"OSP_SLACK_BOT": "xoxb-", "OSP_SLACK_APP": "xapp-"}


def channel_settings() -> tuple[ChannelSettings | SlackSettings, ...]:
    """Return the channels that the environment configures, such as ``OSP_CHANNEL_MAIL=smtps://...``.

    Raises:
        CommandError: a file cannot be read, or a value is not a URL. The value is not shown: it may be secret.
    """
    from osprotocol.server.settings import ChannelSettings

    found: dict[str, ChannelSettings | SlackSettings] = {}
    if (slack := _slack_settings()) is not None:
        found[slack.name] = slack
    for variable, value in sorted(os.environ.items()):
        parts = _VARIABLE.fullmatch(variable)
        if parts is None or not value:
            continue
        name, url = parts[1].lower().replace("_", "-"), (read_file(value, variable) if parts[2] else value).strip()
        if name in found:
            raise CommandError(f"{found[name].source} and {variable} configure the same channel; unset one of them")
        if "://" not in url or not url.isprintable():
            raise CommandError(f"{variable} is not a URL such as smtps://USER:PASSWORD@HOST?from=ADDRESS")
        found[name] = ChannelSettings(name, url, variable)
    return tuple(found.values())


def _slack_settings() -> SlackSettings | None:
    """Return the settings of the Slack app, or None if the environment configures none."""
    from osprotocol.server.settings import SlackSettings

    tokens = dict[str, str]()
    for name, prefix in _SLACK_PREFIX_BY_VARIABLE.items():
        values = {one: os.environ.get(one, "") for one in (name, f"{name}_FILE")}
        if all(values.values()):
            raise CommandError(f"{name} and {name}_FILE are both set; unset one of them")
        file = values[f"{name}_FILE"]
        token = (read_file(file, f"{name}_FILE") if file else values[name]).strip()
        if token and not (token.startswith(prefix) and token.isascii() and token.isprintable()):
            raise CommandError(f"{name} is not a token that begins with {prefix}")
        tokens[name] = token
    if not any(tokens.values()):
        return None
    for name, token in tokens.items():
        if not token:
            raise CommandError(
                f"votes in Slack also need {name}, the token that begins with {_SLACK_PREFIX_BY_VARIABLE[name]}"
            )
    return SlackSettings(*tokens.values())


async def read_addresses(
    services: Services, words: Iterable[str], *, outcomes: bool = False, problems: bool = False
) -> list[Address]:
    """Parse and validate arguments such as ``mail=ann@example.org:10m``, and return the addresses.

    Raises:
        CommandError: a delay is not a valid duration.
        InvalidOptionError: the channel does not exist, or the address is not valid for it.
    """
    addresses = []
    for word in words:
        destination, colon, delay = word.partition(":")
        channel, _, to = destination.partition("=")
        after_ms = round(read_duration(delay, word).total_seconds() * 1_000) if colon else 0
        addresses.append(Address(channel=channel, to=to, after_ms=after_ms, outcomes=outcomes, problems=problems))
    if addresses:
        # Register the channels now: the server may not have started with this environment yet.
        await services.addresses.set_channels({one.name: one.kind for one in channel_settings()})
        await services.addresses.check(addresses)
    return addresses


def address_text(address: Address) -> str:
    """Format an address in the syntax that `read_addresses` parses."""
    destination = f"{address.channel}={address.to}" if address.to else address.channel
    delay = duration(timedelta(milliseconds=address.after_ms)).replace(" ", "")
    return f"{destination}:{delay}" if address.after_ms else destination
