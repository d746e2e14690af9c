"""`osp download`: saves the files of a request."""

from __future__ import annotations

import os
from itertools import chain, count
from pathlib import Path
from typing import Annotated

import typer

from osprotocol._foundation.platform import system
from osprotocol._values.attachments import attachments_in
from osprotocol.cli.commands.runs import find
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
        _, found = await find(client, request)
        if found is None:
            raise CommandError(f"{request} is a run; 'osp inbox --run {request}' lists its requests")
        files = attachments_in([found.payload, found.original])
        if not files:
            raise CommandError(f"request {found.id} has no files")
        saved = [str(_save((await found.read_file(one.sha256)).data, to / one.safe_name)) for one in files]
    write(to_json(saved) if session.json else "\n".join(saved))


def _save(data: bytes, preferred: Path) -> Path:
    if system.is_device_name(preferred.name):
        preferred = preferred.with_name(f"_{preferred.name}")
    numbered = (preferred.with_name(f"{preferred.stem} ({number}){preferred.suffix}") for number in count(2))
    try:
        path = next(path for path in chain([preferred], numbered) if not os.path.lexists(path))
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("xb") as file:
            file.write(data)
    except OSError as error:
        raise CommandError(f"cannot save {preferred}: {error.strerror}") from None
    return path
