"""Asks whether `osp run` should continue an interrupted run with the same input, before it starts another.

A user who repeats a command after Ctrl-C or a crash usually wants the earlier run to continue. Without an idempotency
key, the command would start a second run and do the work twice. `_engine/views/interrupted_runs.py` decides which
unfinished runs count as interrupted, and `cli/commands/run.py` acts on the user's choice.
"""

from enum import Enum
from typing import Any, NamedTuple

from osprotocol._client.responder import execute
from osprotocol._definition.parameters import Arguments
from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._terminal.display import count_text
from osprotocol._text.status import state_text
from osprotocol.cli.interactive.foreground import last_log_number
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.output import clean, duration, say, so_far
from osprotocol.cli.session import Session, embedded_engine_of
from osprotocol.client import Client
from osprotocol.engine import Filter
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import Workflow
lazy from osprotocol._engine.views.interrupted_runs import find_interrupted

_SEARCHED_STATUSES = (RunStatus.IN_PROGRESS, RunStatus.AWAITING, RunStatus.PENDING)
_CHOICES = """\
  y  continue it; its completed steps do not run again
  r  restart: cancel it, and do all the work again in a new run
  n  start a new run beside it; both execute"""


class Choice(Enum):
    """What to do with an interrupted run. Each value lists the answers that select it; "" is a bare Enter."""

    CONTINUE = ("y", "yes", "c", "continue", "")
    RESTART = ("r", "restart")
    NEW = ("n", "new", "no")


class InterruptedRun(NamedTuple):
    """An interrupted run and the user's choice for it.

    Attributes:
        log_number: the number of the run's newest log line, so that the command shows only later lines.
    """

    run_id: str
    choice: Choice
    log_number: int


async def ask_about_interrupted(
    session: Session, workflow: Workflow[..., Any], arguments: Arguments
) -> InterruptedRun | None:
    """Ask what to do with the newest interrupted run that has these arguments; return None if there is none.

    Call it before this process becomes a worker, which would continue the run without asking. For a restart, the run's
    cancellation is stored here, so that no further step of it begins.

    Raises:
        EOFError: the user has ended the input without a choice.
    """
    async with session.connect(create=True) as client:
        run = await _find(client, workflow, workflow.parameters.dump(*arguments))
        if run is None:
            return None
        choice = await _ask(run)
        execution = await client.get(run.id)
        if choice is Choice.RESTART and not execution.status.is_final:
            # Store the command directly. `Execution.cancel` would wait for a worker to run the workflow's
            # `before_cancel` callback, and this process is not a worker yet.
            await execute(embedded_engine_of(client), run.id, c.Cancel(client.person, "replaced by a new run"))
        return InterruptedRun(run.id, choice, await last_log_number(execution))


async def _find(client: Client, workflow: Workflow[..., Any], input_json: bytes) -> RunSnapshot | None:
    """Return the newest interrupted run of a workflow with this serialized input, or None if there is none.

    Only the newest page of each status is searched, so that a backlog of waiting runs neither hides the run nor slows
    the search.
    """
    engine = embedded_engine_of(client)
    unfinished: list[RunSnapshot] = []
    for status in _SEARCHED_STATUSES:
        run_filter = Filter(status=(status,), workflow=workflow.name, children=False)
        unfinished += (await engine.list_runs(run_filter, limits.PAGE_SIZE, None)).items
    unfinished.sort(key=lambda run: run.created_at, reverse=True)
    liveness = engine.store.liveness
    return await engine.readers.read(
        lambda reader: find_interrupted(reader, liveness, unfinished, workflow, input_json)
    )


async def _ask(run: RunSnapshot) -> Choice:
    """Describe the run, and prompt until the user makes a choice. Raise `EOFError` if the input ends first."""
    state = "was interrupted" if run.worker is None else f"is unfinished in worker {clean(run.worker)}"
    say(f"Run {run.id} has the same input and {state} ({_describe(run)}).\n{_CHOICES}")
    terminal = Terminal()
    line = await terminal.ask("Continue it? (y/r/n, Enter for y) ", fresh=True)
    while line is not None:
        for choice in Choice:
            if line.strip().lower() in choice.value:
                return choice
        line = await terminal.ask("Type y to continue, r to restart, or n for a new run: ")
    say("\nno run was started")
    raise EOFError


def _describe(run: RunSnapshot) -> str:
    """Return what lets a person recognize a run: its age, how far it has got, and its labels and key."""
    facts = [f"started {duration(so_far(run.created_at))} ago", state_text(run), count_text(run.progress)]
    facts += [f"{name}={value}" for name, value in run.labels.items()]
    if run.idempotency_key is not None:
        facts.append(f"key {run.idempotency_key}")
    return clean(", ".join(filter(None, facts)))
