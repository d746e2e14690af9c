"""`osp check`, which reports whether unfinished runs could continue with changed code.

Users run it before a deploy. `check_replays` in `_sqlite/replay_check.py` replays each run on a copy of the database,
without executing any step. This module provides the database file, imports the new code, and prints a report for each
workflow.
"""

import asyncio
import tempfile
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Annotated, Any

import typer

from osprotocol._foundation.clock import SystemClock
from osprotocol.cli.django_project import targets_or_project
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import clean, to_json, write
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.target import load_workflows
from osprotocol.connect import require_postgres
from osprotocol.errors import NotSupportedError
lazy from osprotocol._runtime.calls.compare import advice_for
lazy from osprotocol._sqlite.replay_check import ReplayResult, check_replays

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
    if session.is_remote:
        raise NotSupportedError("check", "http", "use --db on the server's machine, or with a backup")
    targets = targets_or_project(targets)
    if not targets:
        raise CommandError("no TARGET; use a module or file with the new code, such as: osp check flow.py")
    results_by_workflow: dict[str, list[ReplayResult]] = defaultdict(list)
    async with _database_file(session) as path:
        # The import registers the workflows, which is how `check_replays` finds the new code.
        load_workflows(targets)
        async for result in check_replays(path, workflow):
            results_by_workflow[result.workflow].append(result)
    for name in sorted(results_by_workflow):
        _write_report(session, name, results_by_workflow[name])
    if not results_by_workflow and not session.json:
        write("no unfinished runs")
    would_any_stop = any(result.problem for results in results_by_workflow.values() for result in results)
    return ExitCode.FAILED if would_any_stop else ExitCode.SUCCESS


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
            # Copy without connecting a client, which would upgrade the schema of the live database.
            await asyncio.to_thread(save, parse_address(session.address or ""), path, SystemClock().now())
            yield path
    elif path.exists():
        yield path
    else:
        raise session.no_database_error(path, "choose another one with --db")


def _write_report(session: Session, workflow_name: str, results: list[ReplayResult]) -> None:
    """Print how many runs of one workflow would continue, and why the others would stop.

    JSON lists every run that would stop. The text groups them by problem, with the most frequent problem first.
    """
    stopped = [result for result in results if result.problem is not None]
    # These runs would continue, but would withdraw an open request and open a different one.
    new_question_count = sum(result.replaces_request for result in results if result.problem is None)
    # These runs were executing. They would continue after a clean shutdown, but may stop if their worker crashes.
    at_risk_ids = [result.run_id for result in results if result.stops_if_killed]
    if session.json:
        totals = {
            "workflow": workflow_name,
            "runs": len(results),
            "goOn": len(results) - len(stopped),
            "askAnew": new_question_count,
        }
        problems = [{**_problem_to_wire(result), "advice": advice_for(result.differences)} for result in stopped]
        write(to_json({**totals, "stop": problems} | ({"stopIfKilled": at_risk_ids} if at_risk_ids else {})))
        return
    line = f"{clean(workflow_name)}: {len(results) - len(stopped)} of {len(results)} runs would continue"
    write(line + (f", {new_question_count} of them after a new question" if new_question_count else ""))
    if at_risk_ids:
        write(f"  {len(at_risk_ids)} of them were executing, and may stop if their worker is killed or already dead")
    run_ids_by_problem: dict[str, list[str]] = defaultdict(list)
    for result in stopped:
        run_ids_by_problem[result.problem or ""].append(result.run_id)
    by_frequency = sorted(run_ids_by_problem, key=lambda problem: -len(run_ids_by_problem[problem]))
    for problem in by_frequency[:_MAX_LISTED_PROBLEMS]:
        run_ids = run_ids_by_problem[problem]
        more = f" and {len(run_ids) - _MAX_LISTED_RUNS} more" if len(run_ids) > _MAX_LISTED_RUNS else ""
        write(f"  {len(run_ids)} would stop: {clean(problem)}")
        write(f"    {', '.join(run_ids[:_MAX_LISTED_RUNS])}{more}")
    if len(by_frequency) > _MAX_LISTED_PROBLEMS:
        write(f"  and {len(by_frequency) - _MAX_LISTED_PROBLEMS} more reasons; --json lists all")
    for advice in advice_for([difference for result in stopped for difference in result.differences]):
        write(f"  {clean(advice)}.")


def _problem_to_wire(result: ReplayResult) -> dict[str, Any]:
    """Return the JSON fields for a run that would stop.

    If the code and the journal disagree, ``key`` is the position, ``recorded`` describes the call in the journal, and
    ``asked`` describes the call that the new code makes.
    """
    fields: dict[str, Any] = {"runId": result.run_id, "message": result.problem}
    if (difference := result.difference) is not None:
        fields |= {"key": difference.key, "recorded": difference.recorded, "asked": difference.asked}
    return fields
