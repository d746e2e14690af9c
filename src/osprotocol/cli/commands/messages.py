"""`osp send`, which delivers a message to runs that wait for it with `ctx.wait_for_message`.

The message goes either to one run (``--run``), or to all runs that wait for its name and key (``--key``).
"""

from typing import Annotated

import typer

from osprotocol.cli.commands.requests import By
from osprotocol.cli.exits import CommandError
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.sources import text_of
from osprotocol.cli.values import parse_value


@command("send")
async def send(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the message in the workflow.")],
    value: Annotated[
        str, typer.Argument(metavar="[VALUE]", help="JSON, text, @FILE, or - for standard input.")
    ] = "null",
    key: Annotated[
        str | None, typer.Option("--key", metavar="KEY", help="Send to all runs that wait for this key.")
    ] = None,
    run: Annotated[str | None, typer.Option("--run", metavar="RUN", help="Send to this run only.")] = None,
    id: Annotated[
        str | None,
        typer.Option(
            "--id", metavar="ID", help="Your own id for the message. A message with the same id counts only once."
        ),
    ] = None,
    by: By = None,
) -> None:
    """Send a message to the runs that wait for it.

    Runs that have started and wait for it later also receive it.
    """
    if (key is None) == (run is None):
        raise CommandError("use --key KEY, or --run RUN for a single run")
    # `text_of` reads @FILE and standard input. With the empty schema, the value is JSON if it parses, and otherwise
    # text.
    content = parse_value(text_of(value), {}, "message")
    async with session.connect() as client:
        if run is not None:
            execution = await client.get(run)
            count = int(await execution.send(name, content, id=id, by=by))
        else:
            count = await client.send(name, content, key=key or "", id=id, by=by)
    received_text = f"{count} {'run' if count == 1 else 'runs'} received the message"
    session.write(
        {"runs": count},
        received_text if count else "no run is waiting for it yet; runs that have started can still receive it",
    )
