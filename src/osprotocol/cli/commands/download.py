"""`osp download`, which saves the files that are attached to a request.

The payload of a request only refers to its files, by their SHA-256 digest. The command reads the content of each from
the database or server, and saves it under a name that is not yet taken.
"""

import os
from itertools import chain, count
from pathlib import Path
from typing import Annotated

import typer

from osprotocol._foundation.platform import system
from osprotocol._values.attachments import attachments_in
from osprotocol.cli.commands.runs import find_run_or_request
from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import to_json, write
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session


@command("download")
async def download(
    session: Session,
    request: Annotated[str, typer.Argument(metavar="REQUEST", help="Request id.")],
    to: Annotated[Path, typer.Option("--to", metavar="FOLDER", help="Where to save them.")] = Path(),
) -> None:
    """Save the files in the payload of a request. No existing file is overwritten."""
    async with session.connect() as client:
        _, found_request = await find_run_or_request(client, request)
        if found_request is None:
            raise CommandError(f"{request} is a run; 'osp inbox --run {request}' lists its requests")
        # `original` is the payload before an approver changed it.
        attachments = attachments_in([found_request.payload, found_request.original])
        if not attachments:
            raise CommandError(f"request {found_request.id} has no files")
        saved_paths = [
            str(_save((await found_request.read_file(attachment.sha256)).data, to / attachment.safe_name))
            for attachment in attachments
        ]
    write(to_json(saved_paths) if session.json else "\n".join(saved_paths))


def _save(data: bytes, preferred: Path) -> Path:
    """Write data to a new file, and return the file's path.

    If the preferred name ``report.pdf`` is taken, the file becomes ``report (2).pdf``, and so on.
    """
    # On Windows, a name such as CON or NUL would open a device.
    if system.is_device_name(preferred.name):
        preferred = preferred.with_name(f"_{preferred.name}")
    numbered = (preferred.with_name(f"{preferred.stem} ({number}){preferred.suffix}") for number in count(2))
    try:
        path = next(path for path in chain([preferred], numbered) if not os.path.lexists(path))
        path.parent.mkdir(parents=True, exist_ok=True)
        # Mode "x" fails instead of overwriting a file that has appeared since the check.
        with path.open("xb") as file:
            file.write(data)
    except OSError as error:
        raise CommandError(f"cannot save {preferred}: {error.strerror}") from None
    return path
