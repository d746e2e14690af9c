"""Commands that steer runs: pause, resume, cancel, retry, fork, delete."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Annotated, Any

import typer

from osprotocol._client.bulk import named_oldest_first, oldest_first
from osprotocol._client.engine_access import engine_of
from osprotocol.cli.commands.requests import By, Reason
from osprotocol.cli.commands.runs import EndedSince, FailureId, RunId, all_requests, ended
from osprotocol.cli.exits import CommandError, ExitCode, exit_code_of
from osprotocol.cli.output import clean, say, to_json, write
from osprotocol.cli.registry import Chosen, command
from osprotocol.cli.session import Session
from osprotocol.client import Client, filter_of
from osprotocol.engine import runs_of, to_retry
from osprotocol.errors import OSProtocolError
from osprotocol.execution import Execution
from osprotocol.protocol.events import CANCELLING, BulkResult
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

RunIds = Annotated[
    list[str] | None, typer.Argument(metavar="[RUN]...", help="Run ids. Without them, use a filter such as --label.")
]
Act = Callable[[Execution[Any]], Awaitable[str]]
"""Does something to a run, and says what is so now."""
Find = Callable[[Client, Chosen], AsyncIterator[RunSnapshot]]
"""The runs that a filter means."""


@command("pause")
async def pause(
    session: Session, runs: RunIds = None, reason: Reason = None, by: By = None, *, chosen: Chosen
) -> ExitCode:
    """Pause runs. Running steps finish, and nothing new starts."""

    async def act(execution: Execution[Any]) -> str:
        await execution.pause(reason, by=by)
        waits = [wait for wait in execution.waiting_on if wait.kind == "paused"]
        return "paused" if all(wait.settled for wait in waits) else "pausing; running steps finish first"

    return await _each(session, runs, chosen, act)


@command("resume")
async def resume(
    session: Session,
    runs: RunIds = None,
    by: By = None,
    *,
    chosen: Chosen,
    restored: Annotated[
        bool, typer.Option("--restored", help="Continue all runs that wait because the database is a restored backup.")
    ] = False,
) -> ExitCode:
    """Resume paused runs. Open requests stay open."""
    if restored:
        if runs or chosen:
            raise CommandError("--restored applies to all restored runs; use it without run ids and filters")
        return await _resume_restored(session, by)

    async def act(execution: Execution[Any]) -> str:
        await execution.resume(by=by)
        return "resumed"

    return await _each(session, runs, chosen, act, in_order=True)


async def _resume_restored(session: Session, by: str | None) -> ExitCode:
    async with session.connect() as client:
        asked = [one for one in await all_requests(client, kind="attention") if isinstance(one.payload, dict)]
        held = {one.run_id: one for one in asked if one.payload.get("reason") == "restored"}

        async def act(execution: Execution[Any]) -> str:
            await held[execution.id].respond("retry", by=by)
            return "resumed"

        return await _each_of(session, client, list(held), act)


@command("cancel")
async def cancel(
    session: Session,
    runs: RunIds = None,
    reason: Reason = None,
    by: By = None,
    force: Annotated[bool, typer.Option("--force", help="Cancel immediately, without cleanup.")] = False,
    *,
    chosen: Chosen,
) -> ExitCode:
    """Cancel runs. Their cleanup code runs first, unless you use --force."""

    async def act(execution: Execution[Any]) -> str:
        outcome = await execution.cancel(reason, by=by, graceful=False if force else None)
        return outcome if outcome == "cancelled" else CANCELLING

    return await _each(session, runs, chosen, act)


@command("delete")
async def delete(
    session: Session, runs: Annotated[list[str], typer.Argument(metavar="RUN...", help="Ids of ended runs.")]
) -> ExitCode:
    """Delete ended runs and their children."""

    async def act(execution: Execution[Any]) -> str:
        await engine_of(execution).delete(execution.id)
        return "deleted"

    return await _each(session, runs, Chosen(), act)


@command("retry")
async def retry(
    session: Session,
    runs: RunIds = None,
    again: Annotated[bool, typer.Option("--again", help="Retry a run that already continues as another run.")] = False,
    by: By = None,
    *,
    chosen: Chosen,
    failure: FailureId = None,
    ended_since: EndedSince = None,
) -> ExitCode:
    """Retry failed or cancelled runs as new runs.

    Completed steps are kept, and failed ones run again. Filters find only failed runs that do not already continue as
    another run. For cancelled runs, use --status. 'osp failures' shows first how many runs failed, and why.
    """
    chosen.update(ended(failure, ended_since))
    if runs and len(runs) == 1 and not chosen:
        async with session.connect() as client:
            old = await client.get(runs[0])
            _tell_new(session, await old.retry(again=again, by=by), f"retry of {old.id}")
        return ExitCode.SUCCESS

    async def act(execution: Execution[Any]) -> str:
        return f"retried as run {(await execution.retry(again=again, by=by)).id}"

    def find(client: Client, chosen: Chosen) -> AsyncIterator[RunSnapshot]:
        return runs_of(engine_of(client), to_retry(filter_of(**chosen), again))

    return await _each(session, runs, chosen, act, find, in_order=True)


@command("fork")
async def fork(
    session: Session,
    run: RunId,
    after: Annotated[
        str | None, typer.Option("--after", metavar="STEP", help="Name or key of the last step to keep.")
    ] = None,
    by: By = None,
) -> None:
    """Start a new run from part of another run.

    The new run keeps the steps up to --after, or only the input. It requests the approvals among them again, unless
    your approval alone is enough.
    """
    async with session.connect() as client:
        old = await client.get(run)
        _tell_new(session, await old.fork(after, by=by), f"fork of {old.id}")


def _tell_new(session: Session, execution: Execution[Any], what: str) -> None:
    snapshot = execution.snapshot
    session.write(snapshot, snapshot.id)
    if not session.json:
        say(f"started a {what}" + (f"; {clean(snapshot.stuck)}" if snapshot.stuck else ""))


def _unfinished(client: Client, chosen: Chosen) -> AsyncIterator[RunSnapshot]:
    """The runs that a filter finds; if it names no status, those that have not ended."""
    unfinished = [one for one in RunStatus if not one.is_final]
    return aiter(client.runs(**{"status": unfinished, **chosen}))


async def _each(
    session: Session,
    runs: Sequence[str] | None,
    chosen: Chosen,
    act: Act,
    find: Find = _unfinished,
    *,
    in_order: bool = False,
) -> ExitCode:
    """Act on each run that is named, or on all that the filter finds; with `in_order`, oldest first."""
    if bool(runs) == bool(chosen):
        raise CommandError("use run ids or a filter such as --label NAME=VALUE" + (", not both" if runs else ""))
    async with session.connect() as client:
        if not runs:
            found = find(client, chosen)
            ids = await oldest_first(found) if in_order else [run.id async for run in found]
            return await _each_of(session, client, ids, act)
        if len(runs) > 1:
            named = await named_oldest_first(engine_of(client), runs) if in_order else runs
            return await _each_of(session, client, named, act)
        execution = await client.get(runs[0])
        told = await act(execution)
        session.write(execution.snapshot, f"{execution.id} {told}")
        return ExitCode.SUCCESS


async def _each_of(session: Session, client: Client, runs: Sequence[str], act: Act) -> ExitCode:
    """Several runs: an error is told and the next one has its turn; the worst exit code counts."""
    worst = ExitCode.SUCCESS
    for run in runs:
        try:
            execution = await client.get(run)
            told = await act(execution)
        except OSProtocolError as error:
            worst = max(worst, exit_code_of(error))
            result = BulkResult(run_id=run, ok=False, code=error.code, message=str(error))
            write(to_json(result)) if session.json else say(f"osp: {clean(error)}")
        else:
            result = BulkResult(run_id=execution.id, ok=True, status=execution.status, message=told)
            session.write(result, f"{execution.id} {told}")
    if not runs:
        say("no matching runs")
    return worst
