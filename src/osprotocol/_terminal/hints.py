"""Builds the hints that `osp run` and scripts print: a sentence about a run, and the command that moves it forward.

For example: ``run X is paused; resume it with: osp resume X``. Each command includes the options that lead to the same
database, so the user can paste it into another terminal. This module only returns text; its callers print it.
"""

from dataclasses import dataclass
from datetime import datetime

from osprotocol._foundation.platform import system
from osprotocol._legacy.rejection_requests import is_about_rejection
from osprotocol._lifecycle import calls
from osprotocol._lifecycle.holds import is_about_undo
from osprotocol._lifecycle.interrupts import is_interrupt, is_untyped_interrupt
from osprotocol._terminal.text import clean, duration, instant, short, so_far
from osprotocol.errors import _consequences
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_MAX_PROMPT_CHARACTERS = 300


def had_already_ended(run: RunSnapshot, started_at: datetime) -> bool:
    """Return whether the run had already ended at `started_at`, when the caller tried to start it.

    That happens when an idempotency key matches an old run, so that nothing is executed.
    """
    return run.idempotency_key is not None and run.ended_at is not None and run.ended_at < started_at


def _answers_to(request: Request) -> tuple[str, str | None]:
    """Return the arguments of `osp` for the usual answer to a request, and a text about other answers or None."""
    if request.kind == "approval":
        # The voter must be named if only certain people may answer, or if several must.
        by = " --by NAME" if request.approvers or request.required_approvals > 1 else ""
        return f"approve {request.id}{by}", f"or: reject {request.id}{by}"
    # An interrupt is an input that also accepts a vote. Approve and reject answer it with True and False, and an
    # untyped one accepts any other value too.
    if is_interrupt(request):
        by = " --by NAME" if request.approvers else ""
        other = f"; or: respond {request.id} VALUE{by}" if is_untyped_interrupt(request) else ""
        return f"approve {request.id}{by}", f"True; for False: reject {request.id}{by}{other}"
    # The next two are attention requests: one of 0.6.0 about a denied approval, and one about the undo of a saga.
    if is_about_rejection(request.kind, request.payload):
        return f"cancel {request.run_id}", f"to continue anyway: respond {request.id} retry"
    if is_about_undo(request.kind, request.payload):
        return f"respond {request.id} retry", f"or skip; first see: show {request.id}"
    return f"respond {request.id} {'retry' if request.kind == 'attention' else 'VALUE'}", None


@dataclass(frozen=True)
class Hints:
    """Builds the hints for the runs of one database and target.

    Attributes:
        prefix: the start of each command: ``osp``, with the options that lead to the database.
        target: the argument from which `osp` imports the workflow, such as ``flow.py:publish``.
        is_remote: whether the workers of a server execute the runs.
        suffix: options to append to each command.
    """

    prefix: str
    target: str
    is_remote: bool
    suffix: str = ""

    def command(self, arguments: str) -> str:
        """Return a command line that uses the same database."""
        return f"{self.prefix} {arguments}{self.suffix}"

    def open_request(self, request: Request, *, gap: str = "  ") -> str:
        """Return a hint with the prompt of an open request and the command that answers it. `gap` is as in `answer`."""
        question = short(" ".join(request.prompt.split()), _MAX_PROMPT_CHARACTERS)
        answer = self.answer(request, gap=gap)
        return f"run {request.run_id} is waiting for {request.kind} {question!r}; answer with: {answer}"

    def answer(self, request: Request, *, gap: str = "  ") -> str:
        """Return the command that answers a request. Any alternatives follow after the separator `gap`."""
        arguments, alternatives = _answers_to(request)
        return self.command(arguments) + (f"{gap}({alternatives})" if alternatives else "")

    def awaited_message(self, run: RunSnapshot, wait: Waiting) -> str | None:
        """Return a hint about the message that a run or its child awaits, with the command that sends it.

        Return None if the message is a call to the run, which programs make and people do not.
        """
        # For a message, `wait.prompt` is the message's name, and the name of a call ends in `calls.SUFFIX`.
        # `wait.run_id` is the child run that waits, or None for the run itself.
        if (wait.prompt or "").endswith(calls.SUFFIX):
            return None
        send = self.command(f"send {wait.prompt} VALUE --key {system.quote(wait.key or '')}")
        return f"run {wait.run_id or run.id} is waiting for message {wait.prompt!r}; send it with: {send}"

    def pause(self, run: RunSnapshot, wait: Waiting) -> str:
        """Return a hint that a run or its child is paused, with the command that resumes it."""
        run_id = wait.run_id or run.id
        return f"run {run_id} is paused; resume it with: {self.command(f'resume {run_id}')}"

    def continuation(self, run: RunSnapshot, *, repeat: str | None = None) -> str:
        """Return how a run continues after this process exits, as the end of a sentence: ``continues with: ...``.

        If the run or a child is paused, the commands to resume it come first.

        Args:
            run: the unfinished run.
            repeat: the word "command" or "script", if running that again would continue this run, as it does with an
                idempotency key; otherwise None.
        """
        if self.is_remote:
            return f"continues on the server; see it with: {self.command(f'show {run.id}')}"
        paused_run_ids = [wait.run_id or run.id for wait in run.waiting_on if wait.kind == "paused"]
        arguments = [f"resume {run_id}" for run_id in paused_run_ids] + [f"worker {system.quote(self.target)}"]
        worker_hint = f"continues with: {'  and then: '.join(map(self.command, arguments))}"
        if repeat is None or paused_run_ids or run.cancelling:  # A repetition would begin the cancelled work anew.
            return worker_hint
        return f"continues when you repeat this {repeat}\n  in a worker instead, it {worker_hint}"

    def failure(self, run: RunSnapshot, saga_clause: str = "") -> str:
        """Return the hint for a run that has just failed. `saga_clause` says which sagas a retry repeats, if any."""
        return f"run {run.id} has failed; after a repair, {self._retry(run, saga_clause)}"

    def _retry(self, run: RunSnapshot, saga_clause: str = "") -> str:
        """Return the command that retries a failed or cancelled run, and a line on what the retry repeats."""
        command = self.command(f"retry {run.id} --run {system.quote(self.target)}")
        # The texts in `_consequences` warn of the work that an action repeats.
        return f"retry it with: {command}\n  ({saga_clause or _consequences.RETRY})"

    def ended_earlier(self, run: RunSnapshot) -> str:
        """Return a hint that an idempotency key matched an ended run, with how to retry or start afresh."""
        assert run.ended_at is not None, "only for a run that `had_already_ended`"
        when = f"{duration(so_far(run.ended_at))} ago, at {instant(run.ended_at)}"
        lines = [
            f"nothing was executed: key {clean(run.idempotency_key)!r} belongs to run {run.id}, "
            f"which had already ended ({run.status.value}) {when}"
        ]
        if run.status is not RunStatus.COMPLETED:
            lines.append(self._retry(run))
        lines.append(f"to start afresh, use another key ({_consequences.ANOTHER_KEY})")
        return "\n  ".join(lines)
