"""`Hints`: what `osp run` and scripts tell a person about a run, with the command that moves it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from osprotocol._foundation.platform import system
from osprotocol._lifecycle import calls
from osprotocol._lifecycle.holds import is_about_rejection, is_about_undo
from osprotocol._lifecycle.interrupts import is_interrupt, is_untyped_interrupt
from osprotocol._terminal.text import clean, duration, instant, short, so_far
from osprotocol.errors import _prices
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_PROMPT_CHARACTERS = 300


def had_ended(run: RunSnapshot, started_at: datetime) -> bool:
    """Return whether a start with a key has found a run that had ended before that start."""
    return run.idempotency_key is not None and run.ended_at is not None and run.ended_at < started_at


def _answers_to(request: Request) -> tuple[str, str | None]:
    """Return the arguments of `osp` that answer a request, and a text about the other answers."""
    if request.kind == "approval":
        by = " --by NAME" if request.approvers or request.required_approvals > 1 else ""
        return f"approve {request.id}{by}", f"or: reject {request.id}{by}"
    if is_interrupt(request):
        by = " --by NAME" if request.approvers else ""
        other = f"; or: respond {request.id} VALUE{by}" if is_untyped_interrupt(request) else ""
        return f"approve {request.id}{by}", f"True; for False: reject {request.id}{by}{other}"
    if is_about_rejection(request.kind, request.payload):
        return f"cancel {request.run_id}", f"to continue anyway: respond {request.id} retry"
    if is_about_undo(request.kind, request.payload):
        return f"respond {request.id} retry", f"or skip; first see: show {request.id}"
    return f"respond {request.id} {'retry' if request.kind == 'attention' else 'VALUE'}", None


@dataclass(frozen=True)
class Hints:
    """Builds the hints for the runs of one database and target.

    Attributes:
        prefix: the beginning of each command: ``osp``, with the options that lead to the database.
        target: the target from which `osp` imports the workflow.
        is_remote: the workers of a server execute the runs.
        suffix: the end of each command.
    """

    prefix: str
    target: str
    is_remote: bool
    suffix: str = ""

    def command(self, arguments: str) -> str:
        """Return a command line that uses the same database."""
        return f"{self.prefix} {arguments}{self.suffix}"

    def open_request(self, request: Request, *, gap: str = "  ") -> str:
        """Return the question of an open request, and the `answer` to it."""
        question = short(" ".join(request.prompt.split()), _PROMPT_CHARACTERS)
        answer = self.answer(request, gap=gap)
        return f"run {request.run_id} is waiting for {request.kind} {question!r}; answer with: {answer}"

    def answer(self, request: Request, *, gap: str = "  ") -> str:
        """Return the command that answers a request, and after the `gap` its alternatives."""
        arguments, alternatives = _answers_to(request)
        return self.command(arguments) + (f"{gap}({alternatives})" if alternatives else "")

    def awaited_message(self, run: RunSnapshot, wait: Waiting) -> str | None:
        """Return which message a run or its child awaits, and how to send it; None for a call, which programs make."""
        if (wait.prompt or "").endswith(calls.SUFFIX):
            return None
        send = self.command(f"send {wait.prompt} VALUE --key {system.quote(wait.key or '')}")
        return f"run {wait.run_id or run.id} is waiting for message {wait.prompt!r}; send it with: {send}"

    def pause(self, run: RunSnapshot, wait: Waiting) -> str:
        """Return that a run or its child is paused, and how to resume it."""
        run_id = wait.run_id or run.id
        return f"run {run_id} is paused; resume it with: {self.command(f'resume {run_id}')}"

    def continuation(self, run: RunSnapshot, *, repeat: str | None = None) -> str:
        """Return how a run continues after this process has left it, starting with resuming it if it is paused.

        Args:
            run: the unfinished run.
            repeat: what the user can simply repeat, because that finds this run again: "command" or "script".
        """
        if self.is_remote:
            return f"continues on the server; see it with: {self.command(f'show {run.id}')}"
        paused = [wait.run_id or run.id for wait in run.waiting_on if wait.kind == "paused"]
        arguments = [f"resume {run_id}" for run_id in paused] + [f"worker {system.quote(self.target)}"]
        in_worker = f"continues with: {'  and then: '.join(map(self.command, arguments))}"
        if repeat is None or paused:
            return in_worker
        return f"continues when you repeat this {repeat}\n  in a worker instead, it {in_worker}"

    def failure(self, run: RunSnapshot, saga_clause: str = "") -> str:
        """Return what to do about a run that has just failed. `saga_clause` says what a retry does with its sagas."""
        return f"run {run.id} has failed; after a repair, {self._retry(run, saga_clause)}"

    def _retry(self, run: RunSnapshot, saga_clause: str = "") -> str:
        """Return how to retry a failed or cancelled run, and below it what that repeats."""
        command = self.command(f"retry {run.id} --run {system.quote(self.target)}")
        return f"retry it with: {command}\n  ({saga_clause or _prices.RETRY})"

    def ended_earlier(self, run: RunSnapshot) -> str:
        """Return, in lines, that the run of a key had already ended, when, and how to retry or start afresh."""
        assert run.ended_at is not None, "only for a run that `had_ended`"
        when = f"{duration(so_far(run.ended_at))} ago, at {instant(run.ended_at)}"
        lines = [
            f"nothing was executed: key {clean(run.idempotency_key)!r} belongs to run {run.id}, "
            f"which had already ended ({run.status.value}) {when}"
        ]
        if run.status is not RunStatus.COMPLETED:
            lines.append(self._retry(run))
        lines.append(f"to start afresh, use another key ({_prices.ANOTHER_KEY})")
        return "\n  ".join(lines)
