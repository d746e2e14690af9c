"""The commands that maintain a whole database: `osp backup`, `move`, `prune`, `migrate` and `doctor`.

This module validates the options and prints the results. The client does the work of a backup and of pruning,
`_transfer` that of a move, `_postgres` that of a migration, and `doctor.py` has the checks. PostgreSQL support is
optional, so its modules are imported only after `require_postgres` has checked for it.
"""

import asyncio
from contextlib import closing
from dataclasses import asdict, replace
from pathlib import Path
from typing import Annotated

import typer

from osprotocol._foundation.urls import is_postgres
from osprotocol._text.format import count
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import say
from osprotocol.cli.registry import OfWorkflow, WithLabel, command
from osprotocol.cli.session import Session
from osprotocol.cli.values import is_bare_number, parse_past_time
from osprotocol.connect import require_postgres
lazy from osprotocol.cli.commands.doctor import check_everything
lazy from osprotocol.cli.interactive.terminal import Terminal


@command("backup")
async def backup(session: Session, target: Annotated[Path, typer.Argument(metavar="FILE", help="A new file.")]) -> None:
    """Back up the whole database to a new file. Workers can keep running."""
    async with session.connect() as client:
        if target.exists():
            raise CommandError(f"{target} already exists; choose a new file", "exists", ExitCode.CONFLICT)
        await client.backup(target)
    size = target.stat().st_size
    session.write({"file": str(target), "bytes": size}, f"{target} ({size} bytes)")


@command("move")
async def move(
    session: Session,
    source: Annotated[Path, typer.Argument(metavar="FILE", help="The database file. No other process may use it.")],
    target: Annotated[str, typer.Argument(metavar="URL", help="postgresql://USER@HOST/DATABASE, without runs.")],
) -> None:
    """Move all runs from a database file to a PostgreSQL database.

    Open requests, users and the audit log move too. The file stays, and refers to the new database unless it is a
    backup. If the command is interrupted, run it again.
    """
    if not is_postgres(target):
        raise CommandError("URL is not valid; use postgresql://USER@HOST/DATABASE")
    require_postgres()
    from osprotocol._postgres.connections.address import parse_address
    from osprotocol._transfer import move as move_all

    address = parse_address(target)
    async with replace(session, url=str(source)).connect():
        pass  # Connecting migrates an older file, and releases the runs of dead workers.
    run_count = await asyncio.to_thread(move_all, source, address)
    text = f"{count(run_count, 'run')} moved; set --db or OSP_URL to the new database"
    session.write({"runs": run_count, "to": address.display_url}, text)


@command("prune")
async def prune(
    session: Session,
    older_than: Annotated[
        str, typer.Option("--older-than", metavar="WHEN", help="Age since the end, such as 30d, or an ISO 8601 date.")
    ],
    workflow: OfWorkflow = None,
    label: WithLabel = None,
    started: Annotated[bool, typer.Option("--started", help="Also the runs that they started, at any depth.")] = False,
) -> None:
    """Delete old runs that have ended, with their child runs, and say which remain.

    An age without a unit is seconds; in a terminal, the command then asks first.
    """
    before = parse_past_time(older_than, "--older-than")
    async with session.connect() as client:
        if is_bare_number(older_than):
            await _confirm_seconds(session, older_than.strip())
        # Unlike the public `prune`, which returns only a count, this also reports the runs that remain.
        pruned = await client._prune(before, workflow, label or None, started)
    session.write(pruned if pruned.remaining else {"runs": pruned.runs}, f"{count(pruned.runs, 'run')} deleted")
    if not session.json:
        for remaining in pruned.remaining:
            say(str(remaining))


async def _confirm_seconds(session: Session, number: str) -> None:
    """Warn that an age without a unit means seconds, and in a terminal ask for confirmation.

    A user who writes ``--older-than 30`` for 30 days would otherwise delete almost every ended run.

    Raises:
        CommandError: the answer is not yes.
    """
    age = "1 second" if number == "1" else f"{number} seconds"
    say(f"--older-than {number} has no unit, so it means {age}; for days, write {number}d")
    if session.interactive:
        # `fresh` discards what was typed before the question appeared. The answer is None if the input has ended.
        answer = await Terminal().ask(f"Delete the runs that ended over {age} ago? [y/N] ", fresh=True)
        if (answer or "").strip().lower() not in ("y", "yes"):
            raise CommandError("nothing was deleted; add a unit to --older-than")


@command("migrate")
async def migrate(
    session: Session,
    grant: Annotated[
        list[str] | None,
        typer.Option("--grant", metavar="ROLE", help="Role that may use the tables but not change them. Repeatable."),
    ] = None,
) -> None:
    """Create or upgrade the tables in a PostgreSQL database, and wait for their indexes.

    Workers and servers do this when they start, if their role is allowed to.
    """
    if not session.is_postgres:
        raise CommandError("choose a PostgreSQL database with --db; a database file is upgraded at the next start")
    require_postgres()
    from osprotocol._postgres.connections.address import parse_address
    from osprotocol._postgres.indexes import IndexBuilder
    from osprotocol._postgres.migrations import migrate_and_grant

    version = await asyncio.to_thread(migrate_and_grant, session.address or "", grant or [])
    with closing(IndexBuilder(parse_address(session.address or ""))) as indexes:
        # Wait until all indexes are built. The builder prints its messages through `say`.
        await asyncio.to_thread(indexes.finish, say)
    session.write({"schemaVersion": version}, f"schema version {version}")


@command("doctor")
async def doctor(session: Session) -> ExitCode:
    """Check the database, its workers and its runs.

    The exit code is 1 if there is a problem.
    """
    findings = await check_everything(session)
    for finding in findings:
        session.write(asdict(finding), f"{finding.level:<5}{finding.check:<13}{finding.message}")
    return ExitCode.FAILED if any(finding.level == "bad" for finding in findings) else ExitCode.SUCCESS
