"""`osp run`, which starts a run and by default follows it until it ends.

The command finds the workflow that the target names, builds the run's options and input, and then takes one of three
paths:

- With ``--each``, `run_each.py` starts a run for each line of a file.
- With ``--detach``, `_start_detached` starts the run and prints its id.
- Otherwise `Foreground` (`cli/interactive/foreground.py`) displays the run's progress and prompts for answers. It also
  makes this process a worker, unless the URL is a server's.

`schedules.py` and `retry_here.py` reuse `find_target`, and `schedules.py` also reuses `input_from`.
"""

from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any, NamedTuple

import typer

from osprotocol._definition.parameters import Arguments, as_named_fields_by_shape
from osprotocol._definition.queues import DEFAULT_QUEUE, chosen_queues
from osprotocol._foundation.platform import system
from osprotocol._starters import starting_for
from osprotocol._terminal.hints import Hints, had_already_ended
from osprotocol._terminal.text import real_now
from osprotocol._text.status import is_pause
from osprotocol.cli.commands.run_each import start_each
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interactive.answers import Answers
from osprotocol.cli.interactive.foreground import Foreground
from osprotocol.cli.interactive.forms import InputEndedError, ask_missing_fields
from osprotocol.cli.interactive.interrupted import Choice, ask_about_interrupted
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.output import clean, say
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.target import load_workflow
from osprotocol.cli.values import (
    arguments_usage,
    parse_duration,
    parse_input,
    parse_labels,
    parse_retry,
    parse_start_time,
)
from osprotocol.client import Client
from osprotocol.errors import UnknownWorkflowError
from osprotocol.execution import Execution
from osprotocol.protocol.run import RunOptions
from osprotocol.protocol.timeout import Timeout
from osprotocol.workflow import Workflow, known_queues, served_workflow


class _NewRun(NamedTuple):
    """The run that the command line asks for, before it is started.

    Attributes:
        target: the TARGET argument as the user typed it, for hints.
        workflow: the workflow, with the options of the command line applied.
        arguments: the positional and keyword arguments for the workflow.
    """

    target: str
    workflow: Workflow[..., Any]
    arguments: Arguments

    async def start(self, client: Client) -> Execution[Any]:
        """Start the run on a client, and return its handle."""
        args, kwargs = self.arguments
        with starting_for(is_unnamed=False):
            return await client.start(self.workflow, *args, **kwargs)


@command("run")
async def run(
    session: Session,
    target: Annotated[
        str,
        typer.Argument(
            metavar="TARGET", help="module:workflow or file.py:workflow. With a server or Django: the workflow's name."
        ),
    ],
    words: Annotated[
        list[str] | None,
        typer.Argument(metavar="[INPUT]...", help="JSON, key=value pairs, text, @FILE, or - for standard input."),
    ] = None,
    detach: Annotated[bool, typer.Option("--detach", "-d", help="Start the run, print its id and exit.")] = False,
    answers: Annotated[
        Path | None, typer.Option("--answers", metavar="FILE", help="File with answers to approvals and inputs.")
    ] = None,
    wait: Annotated[
        bool, typer.Option("--wait/--no-wait", help="Keep waiting, or exit, when the run needs another person.")
    ] = True,
    timeout: Annotated[
        str | None, typer.Option("--timeout", metavar="DURATION", help="Timeout of each attempt, such as 30s or 5m.")
    ] = None,
    on_timeout: Annotated[
        str, typer.Option("--on-timeout", metavar="ACTION", help="fail, cancel or continue.")
    ] = "fail",
    retries: Annotated[
        str | None,
        typer.Option("--retry", metavar="N[:DELAY[:BACKOFF]]", help="Retries of the run, such as 3:1s:exponential."),
    ] = None,
    label: Annotated[
        list[str] | None, typer.Option("--label", "-l", metavar="NAME=VALUE", help="Label of the run. Repeatable.")
    ] = None,
    key: Annotated[
        str | None,
        typer.Option("--key", metavar="KEY", help="Idempotency key: the same key and input give the same run."),
    ] = None,
    at: Annotated[
        str | None, typer.Option("--at", metavar="WHEN", help="Start time: 2h (from now) or 2026-12-24T09:00+01:00.")
    ] = None,
    each: Annotated[
        str | None,
        typer.Option(
            "--each", metavar="FILE", help="Start a run for each line of FILE, with the line as JSON input, and exit."
        ),
    ] = None,
    queue: Annotated[
        list[str] | None,
        typer.Option(
            "--queue",
            metavar="NAME",
            help="With --detach, --each or a server: the queue of the run. Otherwise the queues that this process "
            "executes; repeatable, or with commas.",
        ),
    ] = None,
    expires: Annotated[
        str | None,
        typer.Option("--expires", metavar="WHEN", help="Cancel the run unless it has begun by then; as --at."),
    ] = None,
    quiet: Annotated[bool, typer.Option("--quiet", "-q", help="Hide progress and log lines.")] = False,
) -> int:
    """Start a run and follow it until it ends.

    This process executes the run; with a server, its workers do. A workflow with a queue waits for a worker of that
    queue, unless --queue names it.

    To continue an interrupted run, repeat the command. In a terminal, it finds the run by its input, and asks. In
    scripts, and with --answers, --detach, --each, --json or --quiet, it finds the run only by --key.
    """
    workflow, schema = await find_target(session, target)
    attempt_timeout = _timeout_of(timeout, on_timeout)
    # --queue has two meanings; see `_queue_of_run`.
    queues = chosen_queues(queue, "--queue") if queue else None
    executes_elsewhere = detach or each is not None or session.is_remote
    options = RunOptions(
        timeout=attempt_timeout,
        retry=parse_retry(retries) if retries else None,
        labels=parse_labels(label or []),
        idempotency_key=key,
        start_at=None if at is None else parse_start_time(at, "--at"),
        expires=None if expires is None else parse_start_time(expires, "--expires"),
        queue=_queue_of_run(workflow, queues, executes_elsewhere=executes_elsewhere),
    )
    scripted_answers = Answers(answers) if answers is not None else None
    workflow = workflow.with_options(options)
    words = words or []
    if each is not None:
        return await start_each(session, workflow, each, words, target)
    # In a terminal, this prompts for any missing input.
    new_run = _NewRun(target, workflow, await input_from(session, workflow, schema, words))
    if detach:
        return await _start_detached(session, new_run)
    # `foreground.follow` takes a function that gets a client and returns the run to follow.
    foreground = Foreground(session, target, workflow, queues=queues, answers=scripted_answers, wait=wait, quiet=quiet)
    return await _continue_or_start(foreground, new_run)


def _timeout_of(timeout: str | None, on_timeout: str) -> Timeout | None:
    action = on_timeout.lower()
    if action not in ("fail", "cancel", "continue"):
        raise CommandError(f"--on-timeout: must be fail, cancel or continue, not {action!r}")
    return Timeout(ms=parse_duration(timeout, "--timeout"), on_timeout=action) if timeout else None  # type: ignore[arg-type]


async def _continue_or_start(foreground: Foreground, new_run: _NewRun) -> int:
    """Start the run and follow it, unless the user chooses to continue an interrupted run. Return the exit code.

    If an earlier `osp run` with the same input was interrupted, a user at a terminal has three choices: to start a new
    run beside it, to cancel it and restart, or to continue it. A run with an idempotency key needs no question, because
    starting it again returns the existing run.
    """
    session = foreground.session
    has_key = new_run.workflow.run_options.idempotency_key is not None
    is_attended = session.interactive and not foreground.quiet and foreground.answers is None
    # A server's runs are never interrupted by the end of this command, because the server's workers execute them.
    may_ask = is_attended and not has_key and not session.is_remote
    # `is_repeatable` means that the same command line would find this run again.
    foreground = replace(foreground, is_repeatable=may_ask or has_key)
    interrupted = await ask_about_interrupted(session, new_run.workflow, new_run.arguments) if may_ask else None
    if interrupted is None or interrupted.choice is Choice.NEW:
        return await foreground.follow(new_run.start)
    # The log lines that the interrupted run has already written are not printed again.
    foreground = replace(foreground, shown_log_number_by_run={interrupted.run_id: interrupted.log_number})
    if interrupted.choice is Choice.RESTART:
        # The interrupted run is being cancelled. Its cleanup ends before the new run begins.
        return await foreground.follow(new_run.start, replaces=interrupted.run_id)
    return await foreground.follow(lambda client: client.get(interrupted.run_id, new_run.workflow))


def _queue_of_run(
    workflow: Workflow[..., Any], queues: frozenset[str] | None, *, executes_elsewhere: bool
) -> str | None:
    """Return the queue that ``--queue`` assigns to the run, or None to keep the workflow's own queue.

    If another process executes the run, the option simply names the run's queue. Otherwise it names the queues that
    this process serves. For a workflow in the default queue, where another workflow declares the queue ``mail``:

    - ``--queue default,gpu``: None, because the workflow's own queue is served.
    - ``--queue mail``: None, because a declared queue is taken to be meant for the workflows that declare it.
    - ``--queue gpu``: ``gpu``, because no workflow declares that queue.

    Raises:
        CommandError: more than one queue qualifies.
    """
    if not queues:
        return None
    if executes_elsewhere:
        candidates = queues
    elif workflow.queue in queues:
        return None
    else:
        candidates = queues - {DEFAULT_QUEUE, *known_queues()}
    if len(candidates) > 1:
        raise CommandError(f"--queue: a run is in one queue, not in {' and '.join(sorted(candidates))}")
    return next(iter(candidates), None)


async def find_target(session: Session, target: str) -> tuple[Workflow[..., Any], dict[str, Any] | None]:
    """Return the workflow that a target names, and the JSON Schema of its input; None if it takes no input.

    With a server, the target is first looked up as the name of one of the server's workflows. A target of the form
    ``module:workflow`` or ``file.py`` that the server does not know is imported, as it is without a server.
    """
    if session.is_remote:
        async with session.connect() as client:
            for info in client.workflows():
                if info.name == target:
                    # This is a stand-in that can start runs of the server's workflow, without its code.
                    return served_workflow(info), info.input_schema
            if ":" not in target and not target.endswith(".py"):
                raise UnknownWorkflowError(target, tuple(info.name for info in client.workflows()))
    workflow = load_workflow(target)
    return workflow, workflow.parameters.schema


async def input_from(
    session: Session, workflow: Workflow[..., Any], schema: dict[str, Any] | None, words: list[str]
) -> Arguments:
    """Return the workflow's arguments from the command line. In an interactive session, prompt for missing ones."""
    subject = f"input of workflow {workflow.name!r}"
    if schema is None:
        if words:
            raise CommandError(f"workflow {workflow.name!r} takes no input, but got {words[0]!r}", "input")
        return (), {}
    value = parse_input(words, schema, subject)
    if not words and schema.get("required") and not session.interactive:
        raise CommandError(f"{subject} is missing; use {arguments_usage(schema)}", "input")
    if session.interactive:
        try:
            # `as_named_fields_by_shape` puts a lone value under its parameter's name, to show which fields are missing.
            value = await ask_missing_fields(Terminal(), as_named_fields_by_shape(value, schema), schema, root=schema)
        except InputEndedError:
            raise CommandError(f"{subject} is missing", "input") from None
    # This converts the JSON value to positional and keyword arguments.
    return workflow.parameters.read(value)


async def _start_detached(session: Session, new_run: _NewRun) -> int:
    """Start the run and print its id, without executing or following it.

    A hint follows if the idempotency key found a run that had already ended, if the run's queue or workflow is paused,
    or if no running worker can execute the run.
    """
    async with session.connect(create=True) as client:
        began_at = real_now()
        snapshot = (await new_run.start(client)).snapshot
    session.write(snapshot, snapshot.id)
    if had_already_ended(snapshot, began_at) and not session.json:
        say(Hints(session.command_prefix, new_run.target, session.is_remote).ended_earlier(snapshot))
    # `stuck` is the reason why the run cannot begin: a pause, or else a missing worker.
    elif is_pause(snapshot.stuck):
        say(clean(snapshot.stuck))
    elif snapshot.stuck and not session.is_remote:
        queue = new_run.workflow.run_options.queue or new_run.workflow.queue
        if queue == DEFAULT_QUEUE:
            problem, options = "has this workflow", ""
        else:
            problem, options = f"serves queue {queue!r}", f" --queue {queue}"
        say(f"no running worker {problem}; start one with: osp worker {system.quote(clean(new_run.target))}{options}")
    return ExitCode.SUCCESS
