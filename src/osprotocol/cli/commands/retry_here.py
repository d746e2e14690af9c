"""`osp retry RUN --run TARGET`: retries a run, and executes the retry in this process."""

from __future__ import annotations

from typing import Any

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._foundation.platform import system
from osprotocol._terminal.repeated_sagas import saga_clause
from osprotocol.cli.commands.run import find_target
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interactive.foreground import Foreground, last_log_number
from osprotocol.cli.output import say
from osprotocol.cli.session import Session
from osprotocol.cli.target import load_workflows
from osprotocol.client import Client
from osprotocol.errors import InvalidTransitionError, RunNotFoundError
from osprotocol.execution import Execution
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import Workflow, known_workflows


async def retry_here(session: Session, run_id: str, target: str, *, again: bool, by: str | None) -> int:
    """Retry a run and follow the retry, as `osp run` follows a new run. Return the exit code.

    If the run has an unfinished retry, this continues that one, so an interrupted command can be repeated.
    """
    # Without a worker, which would begin to execute other runs even if this one cannot be retried.
    async with session.connect() as client:
        old = (await client.get(run_id)).snapshot
        unfinished = None if again else await _unfinished_retry(client, old)
        old_log_by_run = {} if unfinished is None else {unfinished: await last_log_number(await client.get(unfinished))}
    _check_unsuccessful(session, old, target)
    workflow = await _workflow_of(session, old, target)

    async def begin(client: Client) -> Execution[Any]:
        if unfinished is not None:
            execution, sagas = await client.get(unfinished, workflow), ""
        else:
            source = await client.get(old.id, workflow)
            execution = await source.retry(again=again, by=by)
            sagas = await saga_clause(source, execution.id)
        if not session.json:
            verb = "started" if unfinished is None else "continuing"
            say(f"{verb} run {execution.id}, a retry of {old.id}" + (f"; {sagas}" if sagas else ""))
        return execution

    queues = frozenset((DEFAULT_QUEUE, old.queue or workflow.queue))
    foreground = Foreground(session, target, workflow, queues, is_repeatable=not again, old_log_by_run=old_log_by_run)
    return await foreground.follow(begin)


async def _unfinished_retry(client: Client, run: RunSnapshot) -> str | None:
    """Return the id of a run's newest successor if that is a retry which has not ended."""
    if run.successor is None:
        return None
    try:
        successor = (await client.get(run.successor)).snapshot
    except RunNotFoundError:  # it was deleted, which the retry reports
        return None
    is_retry = successor.origin is not None and successor.origin.kind == "retry"
    return successor.id if is_retry and not successor.status.is_final else None


def _check_unsuccessful(session: Session, run: RunSnapshot, target: str) -> None:
    if run.status in (RunStatus.FAILED, RunStatus.CANCELLED):
        return
    advice = ""
    if not run.status.is_final and not session.is_remote:
        worker = f"{session.command_prefix} worker {system.quote(target)}"
        advice = f"it is {run.status.value}; if it was interrupted, repeat its 'osp run', or continue it with: {worker}"
    raise InvalidTransitionError(run.id, "retry", run.status.value, advice)


async def _workflow_of(session: Session, run: RunSnapshot, target: str) -> Workflow[..., Any]:
    """Import the target, and return the run's workflow.

    Raises:
        CommandError: the target does not have it.
    """
    if session.is_remote:
        found = [(await find_target(session, target))[0]]
    else:
        found = [*load_workflows([target]), *known_workflows().values()]  # a worker executes all that is imported
    for workflow in found:
        if workflow.name == run.workflow:
            return workflow
    raise CommandError(
        f"--run: {target} does not have workflow {run.workflow!r} of run {run.id}; "
        f"if you renamed the function, write @workflow(name={run.workflow!r}) or @task(name={run.workflow!r})",
        "target",
        ExitCode.NOT_FOUND,
    )
