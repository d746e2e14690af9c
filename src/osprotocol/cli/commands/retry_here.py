"""`osp retry RUN --run TARGET`, which retries a run and executes the retry in this process.

A plain `osp retry` only creates the new run, and leaves it to a worker. With ``--run``, `control.py` calls
`retry_here`, which imports the target (the module or file with the workflow) and hands the retry to `Foreground`. That
class makes this process a worker, unless the URL is a server's, and displays the run until it ends.
"""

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

    If the run already has an unfinished retry, that retry is continued, so an interrupted command can be repeated. With
    `again`, a new retry starts in any case.
    """
    # First connect without a worker, which would begin to execute other runs even if this run cannot be retried.
    async with session.connect() as client:
        original = (await client.get(run_id)).snapshot
        unfinished_retry_id = None if again else await _unfinished_retry_id(client, original)
        # The log lines that an unfinished retry has already written are not printed again.
        old_log_by_run = {}
        if unfinished_retry_id is not None:
            old_log_by_run[unfinished_retry_id] = await last_log_number(await client.get(unfinished_retry_id))
    _check_retryable(session, original, target)
    workflow = await _workflow_of(session, original, target)

    # `Foreground.follow` calls this with its own client, once it has connected.
    async def begin(client: Client) -> Execution[Any]:
        if unfinished_retry_id is not None:
            execution = await client.get(unfinished_retry_id, workflow)
            saga_warning = ""
        else:
            source = await client.get(original.id, workflow)
            execution = await source.retry(again=again, by=by)
            # This is a warning that the retry repeats the sagas that were rolled back, or "" if there is nothing to
            # report.
            saga_warning = await saga_clause(source, execution.id)
        if not session.json:
            verb = "started" if unfinished_retry_id is None else "continuing"
            say(f"{verb} run {execution.id}, a retry of {original.id}" + (f"; {saga_warning}" if saga_warning else ""))
        return execution

    queues = frozenset((DEFAULT_QUEUE, original.queue or workflow.queue))
    foreground = Foreground(
        session, target, workflow, queues, is_repeatable=not again, shown_log_number_by_run=old_log_by_run
    )
    return await foreground.follow(begin)


async def _unfinished_retry_id(client: Client, run: RunSnapshot) -> str | None:
    """Return the id of a run's newest successor if that is a retry that has not ended; otherwise None."""
    if run.successor is None:
        return None
    try:
        successor = (await client.get(run.successor)).snapshot
    except RunNotFoundError:  # The successor was deleted. The attempt to retry will report that.
        return None
    is_retry = successor.origin is not None and successor.origin.kind == "retry"
    return successor.id if is_retry and not successor.status.is_final else None


def _check_retryable(session: Session, run: RunSnapshot, target: str) -> None:
    """Raise `InvalidTransitionError` unless the run has failed or was cancelled."""
    if run.status in (RunStatus.FAILED, RunStatus.CANCELLED):
        return
    advice = ""
    if not run.status.is_final and not session.is_remote:
        worker = f"{session.command_prefix} worker {system.quote(target)}"
        advice = f"it is {run.status.value}; if it was interrupted, repeat its 'osp run', or continue it with: {worker}"
    raise InvalidTransitionError(run.id, "retry", run.status.value, advice)


async def _workflow_of(session: Session, run: RunSnapshot, target: str) -> Workflow[..., Any]:
    """Return the run's workflow from the target, which is imported unless the server knows it by name.

    Raises:
        CommandError: the target does not have the workflow.
    """
    if session.is_remote:
        target_workflow, _input_schema = await find_target(session, target)
        candidates = [target_workflow]
    else:
        # A worker executes every imported workflow, not only those that the target names.
        candidates = [*load_workflows([target]), *known_workflows().values()]
    for workflow in candidates:
        if workflow.name == run.workflow:
            return workflow
    raise CommandError(
        f"--run: {target} does not have workflow {run.workflow!r} of run {run.id}; "
        f"if you renamed the function, write @workflow(name={run.workflow!r}) or @task(name={run.workflow!r})",
        "target",
        ExitCode.NOT_FOUND,
    )
