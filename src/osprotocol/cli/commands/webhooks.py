"""The commands of `osp webhook`: add, list, test, rotate, replay, off, on and remove.

A webhook is a URL of another system, to which `osp serve` posts signed messages about runs and requests. These commands
edit the webhooks in the database, so they reject the URL of a server. Only ``test`` sends a message itself. Incoming
webhooks are in `receivers.py`.
"""

from typing import Annotated

import typer

from osprotocol._foundation.clock import SystemClock, from_datetime, to_iso
from osprotocol.cli.commands.outgoing_proxy import ProxyUrl, proxy_of
from osprotocol.cli.exits import ExitCode
from osprotocol.cli.output import clean, format_when, say
from osprotocol.cli.registry import command, group
from osprotocol.cli.session import Session
from osprotocol.cli.values import parse_past_time
from osprotocol.engine import operating_system_user
from osprotocol.protocol.webhook import NewWebhook, WebhookInfo, WebhookTest

_API_PATH = "/api/v1/webhooks"
"""What the error suggests instead if ``--db`` is the URL of a server."""

webhooks = group("webhook", "Manage webhooks, which tell other systems what happens to runs.")

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the webhook.")]


@command("add", webhooks)
async def webhook_add(
    session: Session,
    name: Name,
    url: Annotated[str, typer.Argument(metavar="URL", help="Where 'osp serve' posts the messages.")],
    event: Annotated[
        list[str] | None,
        typer.Option(
            "--event",
            metavar="EVENT",
            help="Type of event, such as run.failed, or a group, such as 'request.*'. Repeatable. "
            "Default: when runs start and end, and when requests open and close.",
        ),
    ] = None,
    private: Annotated[
        bool, typer.Option("--private", help="Allow addresses in the network of the server, and http://.")
    ] = False,
) -> None:
    """Add a webhook and print the secret that signs its messages.

    If there is a webhook of that name, its URL and events change, and it keeps its secret.
    """
    async with session.services(create=True, alternative=_API_PATH) as services:
        # With `private=None`, an existing webhook keeps that setting as long as its URL stays the same.
        secret = await services.webhooks.set(
            name, url, event or (), private=private or None, by=operating_system_user()
        )
        info = await services.webhooks.info(name)
    _write_with_secret(session, info, secret)


def _write_with_secret(session: Session, info: WebhookInfo, secret: str | None) -> None:
    """Print a webhook's new secret, alone on standard output so that a script can capture it.

    `secret` is None if an existing webhook has kept its secret, which cannot be shown again.
    """
    subscription = f"{info.name} gets {', '.join(info.events)}"
    text = f"{subscription}; its secret stays the same" if secret is None else secret
    session.write(NewWebhook(**dict(info), secret=secret), text)
    if secret is not None and not session.json:
        say(f"{subscription}; save the secret now, it cannot be shown again")


@command("list", webhooks)
async def webhook_list(session: Session) -> None:
    """List webhooks, with their undelivered messages."""
    async with session.services(alternative=_API_PATH) as services:
        webhook_infos = await services.webhooks.all()
    titles = ("WEBHOOK", "URL", "EVENTS", "STATE", "WAITING", "SINCE")
    session.write_list(webhook_infos, titles, _row, "no webhooks; 'osp webhook add' adds one")


def _row(info: WebhookInfo) -> tuple[object, ...]:
    return info.name, info.url, ", ".join(info.events), state_of(info), info.waiting, format_when(info.oldest_at)


def state_of(info: WebhookInfo) -> str:
    """Describe a webhook's state: on, off or failing, with the reason."""
    if info.off_at is not None:
        return f"off: {info.off_reason}"
    if info.failing_since is not None and info.failed:
        return f"failing: {info.failed[0].problem}"
    return "on"


@command("test", webhooks)
async def webhook_test(session: Session, name: Name, outgoing_proxy: ProxyUrl = None) -> ExitCode:
    """Send a test message from this machine, and print the answer.

    The exit code is 1 if the webhook did not accept it.
    """
    from osprotocol.server.outbound.webhooks import WebhookSender

    async with (
        session.services(alternative=_API_PATH) as services,
        WebhookSender(SystemClock(), proxy=proxy_of(outgoing_proxy)) as sender,
    ):
        response = await sender.test(await services.webhooks.find(name))
    result = WebhookTest(ok=response.problem is None, problem=response.problem)
    session.write(result, f"{name} accepted the message" if result.ok else f"{name}: {result.problem}")
    return ExitCode.SUCCESS if result.ok else ExitCode.FAILED


@command("rotate", webhooks)
async def webhook_rotate(session: Session, name: Name) -> None:
    """Print a new secret. For 24 hours, messages are also signed with the old one."""
    async with session.services(alternative=_API_PATH) as services:
        secret = await services.webhooks.rotate_secret(name, by=operating_system_user())
        info = await services.webhooks.info(name)
    _write_with_secret(session, info, secret)


@command("replay", webhooks)
async def webhook_replay(
    session: Session,
    name: Name,
    since: Annotated[
        str, typer.Option("--since", metavar="WHEN", help="Time of the first event, such as 2h (ago) or 2026-12-01.")
    ],
) -> None:
    """Send all messages since a time again, including those that were given up."""
    start = parse_past_time(since, "--since")
    async with session.services(alternative=_API_PATH) as services:
        await services.webhooks.replay(name, start, by=operating_system_user())
        info = await services.webhooks.info(name)
    session.write(info, f"{name} gets the events since {to_iso(from_datetime(start))} again")


@command("off", webhooks)
async def webhook_off(session: Session, name: Name) -> None:
    """Switch a webhook off. Events are kept until it is on again."""
    async with session.services(alternative=_API_PATH) as services:
        await services.webhooks.switch_off(name, by=operating_system_user())
        info = await services.webhooks.info(name)
    session.write(info, f"{name} is off")


@command("on", webhooks)
async def webhook_on(
    session: Session,
    name: Name,
    skip: Annotated[bool, typer.Option("--skip", help="Drop the undelivered messages.")] = False,
) -> None:
    """Switch a webhook on, and send all undelivered messages."""
    async with session.services(alternative=_API_PATH) as services:
        await services.webhooks.switch_on(name, skip=skip, by=operating_system_user())
        info = await services.webhooks.info(name)
    session.write(info, f"{name} is on")


@command("remove", webhooks)
async def webhook_remove(session: Session, name: Name) -> None:
    """Remove a webhook and its undelivered messages."""
    async with session.services(alternative=_API_PATH) as services:
        await services.webhooks.delete(name, by=operating_system_user())
    if session.json:
        session.write({"name": name}, "")
    else:
        say(f"{clean(name)} removed")
