"""`osp check`: replays unfinished runs on a copy of the database, to see whether they can continue with new code."""

from __future__ import annotations

import asyncio
import tempfile
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from osprotocol._foundation.clock import SystemClock
from osprotocol.cli.django_project import or_project
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import clean, to_json, write
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.target import load_workflows
from osprotocol.connect import require_postgres
from osprotocol.errors import NotSupportedError

if TYPE_CHECKING:
    from osprotocol._sqlite.replay_check import ReplayResult

_MAX_LISTED_RUNS = 3
_MAX_LISTED_PROBLEMS = 20


@command("check")
async def check(
    session: Session,
    targets: Annotated[
        list[str] | None, typer.Argument(metavar="[TARGET]...", help="Modules or files with the new code.")
    ] = None,
    workflow: Annotated[
        str | None, typer.Option("--workflow", "-w", metavar="NAME", help="Only runs of this workflow.")
    ] = None,
) -> int:
    """Check whether unfinished runs can continue with changed code.

    The runs are replayed on a copy of the database until something new would happen. No step is executed and nothing
    is changed. --db can also be a backup. The exit code is 1 if a run would stop.
    """
    from osprotocol._sqlite.replay_check import check_replays

    if session.is_remote:
        raise NotSupportedError("check", "http", "use --db on the server's machine, or with a backup")
    targets = or_project(targets)
    if not targets:
        raise CommandError("no TARGET; use a module or file with the new code, such as: osp check flow.py")
    found: dict[str, list[ReplayResult]] = defaultdict(list)
    async with _database_file(session) as path:
        load_workflows(targets)
        async for one in check_replays(path, workflow):
            found[one.workflow].append(one)
    for name in sorted(found):
        _write_report(session, name, found[name])
    if not found and not session.json:
        write("no unfinished runs")
    return ExitCode.FAILED if any(one.problem for runs in found.values() for one in runs) else ExitCode.SUCCESS


@asynccontextmanager
async def _database_file(session: Session) -> AsyncIterator[Path]:
    """Yield the path of the database file, or of a temporary SQLite copy of a PostgreSQL database."""
    path = session.database()
    if path is None:
        require_postgres()
        from osprotocol._postgres.connections.address import parse_address
        from osprotocol._transfer import save

        with tempfile.TemporaryDirectory(prefix="osp-check-") as folder:
            path = Path(folder) / "runs.db"
            # Bypass the client, which would upgrade the schema.
            await asyncio.to_thread(save, parse_address(session.address or ""), path, SystemClock().now())
            yield path
    elif path.exists():
        yield path
    else:
        raise session.no_database(path, "choose another one with --db")


def _write_report(session: Session, name: str, runs: list[ReplayResult]) -> None:
    from osprotocol._runtime.calls.compare import advice_for

    stopped = [one for one in runs if one.problem is not None]
    replacing = sum(one.replaces_request for one in runs if one.problem is None)
    at_risk = [one.run_id for one in runs if one.stops_if_killed]
    if session.json:
        totals = {"workflow": name, "runs": len(runs), "goOn": len(runs) - len(stopped), "askAnew": replacing}
        problems = [{**_problem_to_wire(one), "advice": advice_for(one.differences)} for one in stopped]
        write(to_json({**totals, "stop": problems} | ({"stopIfKilled": at_risk} if at_risk else {})))
        return
    line = f"{clean(name)}: {len(runs) - len(stopped)} of {len(runs)} runs would continue"
    write(line + (f", {replacing} of them after a new question" if replacing else ""))
    if at_risk:
        write(f"  {len(at_risk)} of them were executing, and may stop if their worker is killed or already dead")
    by_problem: dict[str, list[str]] = defaultdict(list)
    for one in stopped:
        by_problem[one.problem or ""].append(one.run_id)
    by_frequency = sorted(by_problem.items(), key=lambda item: -len(item[1]))
    for problem, ids in by_frequency[:_MAX_LISTED_PROBLEMS]:
        more = f" and {len(ids) - _MAX_LISTED_RUNS} more" if len(ids) > _MAX_LISTED_RUNS else ""
        write(f"  {len(ids)} would stop: {clean(problem)}")
        write(f"    {', '.join(ids[:_MAX_LISTED_RUNS])}{more}")
    if len(by_frequency) > _MAX_LISTED_PROBLEMS:
        write(f"  and {len(by_frequency) - _MAX_LISTED_PROBLEMS} more reasons; --json lists all")
    for advice in advice_for([difference for one in stopped for difference in one.differences]):
        write(f"  {clean(advice)}.")


def _problem_to_wire(one: ReplayResult) -> dict[str, Any]:
    difference = one.difference
    sides = {} if difference is None else {"key": difference.key, "recorded": difference.recorded}
    asked = {} if difference is None else {"asked": difference.asked}
    return {"runId": one.run_id, "message": one.problem, **sides, **asked}
