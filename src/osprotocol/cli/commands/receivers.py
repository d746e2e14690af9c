"""The commands `osp receiver add`, `list` and `remove`.

A receiver is an endpoint of `osp serve`, at ``/webhooks/NAME``, that accepts signed webhooks from another service. Each
webhook either becomes a message to waiting runs or starts a run. These commands only edit the receivers in the
database, so they reject the URL of a server. Outgoing webhooks are in `webhooks.py`.
"""

import sys
from typing import Annotated
from urllib.parse import urlsplit

import typer

from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import say
from osprotocol.cli.registry import command, group
from osprotocol.cli.session import Session
from osprotocol.cli.sources import read_stdin_line
from osprotocol.cli.target import load_workflow
from osprotocol.engine import operating_system_user
lazy from osprotocol._services.services import Services
lazy from osprotocol._services.webhooks.receivers import Receiver
lazy from osprotocol._store.callback_urls import ADDRESS_SETTING

receivers = group("receiver", "Manage receivers, which accept webhooks from other services.")

Name = Annotated[
    str, typer.Argument(metavar="NAME", help="Name of the receiver. Its address ends with /webhooks/NAME.")
]


@command("add", receivers)
async def receiver_add(
    session: Session,
    name: Name,
    scheme: Annotated[
        str,
        typer.Option("--scheme", metavar="SCHEME", help="Signature scheme of the service: standard, stripe or github."),
    ] = "standard",
    key: Annotated[
        str | None,
        typer.Option(
            "--key", metavar="PATH", help="Path of the message's key in the JSON or form, such as data.order.id."
        ),
    ] = None,
    start: Annotated[
        str | None,
        typer.Option(
            "--start",
            metavar="WORKFLOW",
            help="Start a run of this workflow for each webhook, instead of sending a message.",
        ),
    ] = None,
) -> None:
    """Add a receiver for webhooks at /webhooks/NAME of 'osp serve', or replace it.

    Each webhook becomes a message NAME to the runs that wait for its key. Pass the signing secret of the service as the
    first line of standard input.
    """
    from osprotocol.server.signatures import SCHEMES, decode_secret

    # The help of --scheme lists these names by hand.
    if scheme.lower() not in SCHEMES:
        raise CommandError(f"--scheme: must be one of {', '.join(SCHEMES)}, not {scheme!r}")
    scheme = scheme.lower()
    if (key is None) == (start is None):
        raise CommandError("use --key PATH to send messages, or --start WORKFLOW to start runs")
    # --start is either the name of a workflow, or a target such as flow.py:publish, which is imported to find the name.
    workflow = start
    if start is not None and (":" in start or start.endswith(".py")):
        workflow = load_workflow(start).name
    secret = "" if sys.stdin is None else read_stdin_line().strip()
    if not secret:
        raise CommandError(f"the secret is missing; pass it on standard input: cat FILE | osp receiver add {name} ...")
    if scheme == "standard":
        # This raises if the secret is not a valid Standard Webhooks secret.
        decode_secret(secret)
    receiver = Receiver(name, scheme, secret, key, workflow)
    # With `alternative=None`, the error for a server's URL suggests only --db.
    async with session.services(create=True, alternative=None) as services:
        await services.receivers.set(receiver, by=operating_system_user())
        path = await _webhooks_path(services)
    session.write(_public_fields(receiver), f"{path}/{name} {_action_text(receiver)}")


async def _webhooks_path(services: Services) -> str:
    """Return the URL path below which all receivers are, such as ``/osp/webhooks``.

    The prefix comes from the public URL of the server that started last, and is empty if that URL has no path.
    """
    return f"{urlsplit(await services.settings.get(ADDRESS_SETTING) or '').path}/webhooks"


def _public_fields(receiver: Receiver) -> dict[str, str | None]:
    """Return a receiver's fields for JSON output, without its secret."""
    return {"name": receiver.name, "scheme": receiver.scheme, "key": receiver.key_path, "workflow": receiver.workflow}


def _action_text(receiver: Receiver) -> str:
    if receiver.workflow is not None:
        return f"starts runs of {receiver.workflow}"
    return f"sends message {receiver.name}, with the key at {receiver.key_path}"


@command("list", receivers)
async def receiver_list(session: Session) -> None:
    """List receivers, without their secrets."""
    async with session.services(alternative=None) as services:
        all_receivers = await services.receivers.all()
        path = await _webhooks_path(services)
    if session.json:
        # With --json, `write_list` ignores its last three arguments, which describe the table.
        session.write_list([_public_fields(receiver) for receiver in all_receivers], (), lambda receiver: (), "")
        return
    session.write_list(
        all_receivers,
        ("RECEIVER", "ADDRESS", "SCHEME", "ACTION"),
        lambda receiver: (receiver.name, f"{path}/{receiver.name}", receiver.scheme, _action_text(receiver)),
        "no receivers; 'osp receiver add' adds one",
    )


@command("remove", receivers)
async def receiver_remove(session: Session, name: Name) -> None:
    """Remove a receiver."""
    async with session.services(alternative=None) as services:
        await services.receivers.delete(name, by=operating_system_user())
    if session.json:
        session.write({"name": name}, "")
    else:
        # `say` prints to standard error, whereas `session.write` would print the text to standard output.
        say(f"{name} removed")
