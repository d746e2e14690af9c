"""Reads notification channels from the environment, and parses and formats notification addresses.

A channel is a way to send notifications, such as a mail server. An address is a recipient in one channel, such as
``mail=ann@example.org``. This module has no command of its own; `osp serve`, `osp reach` and `osp user add` use it.
"""

import os
import re
from collections.abc import Iterable
from datetime import timedelta
from typing import TYPE_CHECKING

from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import duration
from osprotocol.cli.sources import read_file
from osprotocol.cli.values import parse_duration
from osprotocol.protocol.reach import Address

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol.server.settings import ChannelSettings, SlackSettings

_CHANNEL_VARIABLE = re.compile(r"OSP_CHANNEL_(?P<name>[A-Za-z0-9_]+?)(?P<file_suffix>_FILE)?")
"""Matches the variable of a channel. With the suffix, the value is the path of a file with the URL."""
_SLACK_PREFIX_BY_VARIABLE = {"OSP_SLACK_BOT": "xoxb-", "OSP_SLACK_APP": "xapp-"}
"""The variables with the two tokens of the Slack app, in the order of the fields of `SlackSettings`."""


def channel_settings() -> tuple[ChannelSettings | SlackSettings, ...]:
    """Return the channels that the environment configures, including the Slack app.

    ``OSP_CHANNEL_TEAM_MAIL=smtps://...`` configures the channel ``team-mail``. With the suffix ``_FILE``, the variable
    names a file that contains the URL.

    Raises:
        CommandError: a file cannot be read, two variables configure the same channel, or a value is not a URL. The
            value is not shown, because it may be secret.
    """
    from osprotocol.server.settings import ChannelSettings

    channel_by_name: dict[str, ChannelSettings | SlackSettings] = {}
    if (slack := _slack_settings()) is not None:
        channel_by_name[slack.name] = slack
    for variable, value in sorted(os.environ.items()):
        name_match = _CHANNEL_VARIABLE.fullmatch(variable)
        if name_match is None or not value:
            continue
        name = name_match["name"].lower().replace("_", "-")
        url = (read_file(value, variable) if name_match["file_suffix"] else value).strip()
        if name in channel_by_name:
            raise CommandError(
                f"{channel_by_name[name].source} and {variable} configure the same channel; unset one of them"
            )
        if "://" not in url or not url.isprintable():
            raise CommandError(f"{variable} is not a URL such as smtps://USER:PASSWORD@HOST?from=ADDRESS")
        channel_by_name[name] = ChannelSettings(name, url, variable)
    return tuple(channel_by_name.values())


def _slack_settings() -> SlackSettings | None:
    """Return the settings of the Slack app, or None if the environment configures none."""
    from osprotocol.server.settings import SlackSettings

    token_by_variable = dict[str, str]()
    for name, prefix in _SLACK_PREFIX_BY_VARIABLE.items():
        value = os.environ.get(name, "")
        file = os.environ.get(f"{name}_FILE", "")
        if value and file:
            raise CommandError(f"{name} and {name}_FILE are both set; unset one of them")
        token = (read_file(file, f"{name}_FILE") if file else value).strip()
        if token and not (token.startswith(prefix) and token.isascii() and token.isprintable()):
            raise CommandError(f"{name} is not a token that begins with {prefix}")
        token_by_variable[name] = token
    if not any(token_by_variable.values()):
        return None
    for name, token in token_by_variable.items():
        if not token:
            raise CommandError(
                f"votes in Slack also need {name}, the token that begins with {_SLACK_PREFIX_BY_VARIABLE[name]}"
            )
    return SlackSettings(*token_by_variable.values())


async def read_addresses(
    services: Services, words: Iterable[str], *, outcomes: bool = False, problems: bool = False
) -> list[Address]:
    """Parse and validate arguments of the form ``CHANNEL[=ADDRESS][:DELAY]``, and return the addresses.

    With ``mail=ann@example.org:10m``, a mail is sent only if the request is still open after ten minutes. If there are
    any arguments, this also adds the names and kinds of the environment's channels to those in the database.

    Args:
        services: the services of the database.
        words: the arguments from the command line.
        outcomes: whether the addresses also get the results of the runs that their owner started.
        problems: whether the addresses also get failed runs, runs that need attention, and lasting incidents.

    Raises:
        CommandError: a delay is not a valid duration.
        InvalidOptionError: the channel does not exist, or the address is not valid for it.
    """
    addresses = []
    for word in words:
        destination, colon, delay = word.partition(":")
        channel, _, to = destination.partition("=")
        after_ms = round(parse_duration(delay, word).total_seconds() * 1_000) if colon else 0
        addresses.append(Address(channel=channel, to=to, after_ms=after_ms, outcomes=outcomes, problems=problems))
    if addresses:
        # Register the channels now: the server may not have started with this environment yet.
        await services.addresses.add_channels({settings.name: settings.kind for settings in channel_settings()})
        await services.addresses.check(addresses)
    return addresses


def address_text(address: Address) -> str:
    """Format an address in the syntax that `read_addresses` parses."""
    destination = f"{address.channel}={address.to}" if address.to else address.channel
    delay = duration(timedelta(milliseconds=address.after_ms)).replace(" ", "")
    return f"{destination}:{delay}" if address.after_ms else destination
