"""The commands `osp queue pause`, `osp queue resume`, `osp workflow pause` and `osp workflow resume`.

Such a pause holds all runs of a queue or workflow, including those that start later. `osp pause`, which is in
`control.py`, pauses individual runs instead.
"""

from typing import Annotated

import typer

from osprotocol._client.engine_access import engine_of
from osprotocol._client.pauses import set_paused
from osprotocol.cli.commands.requests import By, Reason
from osprotocol.cli.output import clean, say
from osprotocol.cli.registry import command, group
from osprotocol.cli.session import Session
from osprotocol.protocol._pauses import PauseKind

Name = Annotated[str, typer.Argument(metavar="NAME", help="As in 'osp queues'.")]


def _register_group(kind: PauseKind) -> None:
    """Register the group `osp queue` or `osp workflow`, with its commands ``pause`` and ``resume``."""
    commands = group(kind, f"Pause or resume a whole {kind}.")

    # Pauses the queue or workflow if `paused` is true, and otherwise resumes it.
    async def change(session: Session, name: str, paused: bool, reason: str | None, by: str | None) -> None:
        async with session.connect() as client:
            info = await set_paused(engine_of(client), kind, name, paused, reason, by)
        session.write(info, f"{kind} {name} {'paused' if paused else 'resumed'}")
        if not session.json:
            for warning in info.warnings:
                say(f"warning: {clean(warning)}")

    @command("pause", commands)
    async def pause(session: Session, name: Name, reason: Reason = None, by: By = None) -> None:
        """Stop executing its runs. Running steps finish, and new runs wait."""
        await change(session, name, paused=True, reason=reason, by=by)

    @command("resume", commands)
    async def resume(session: Session, name: Name, by: By = None) -> None:
        """Execute its runs again."""
        await change(session, name, paused=False, reason=None, by=by)


_register_group("queue")
_register_group("workflow")
