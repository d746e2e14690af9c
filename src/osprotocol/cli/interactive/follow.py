"""Following a run to its end: showing it, answering for it, and what Ctrl-C does."""

from __future__ import annotations

import asyncio
import shlex
import signal
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from osprotocol._http.updates import load
from osprotocol._runtime.operations.interruption import note_interruption
from osprotocol._tasks import cancel_all
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interactive.answers import Answers
from osprotocol.cli.interactive.display import Silence
from osprotocol.cli.interactive.forms import NobodyAnswersError, ask_request, standing_text
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.output import clean, say, short
from osprotocol.cli.session import Session
from osprotocol.client import Client
from osprotocol.errors import InvalidAnswerError, OSProtocolError, RequestClosedError, StaleRequestError
from osprotocol.execution import Execution
from osprotocol.protocol.events import STEPS_OVER, STEPS_RUNNING, Event, StepRecord
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus

_LOOK_AGAIN_S = 0.2


class LeftError(Exception):
    """The command stops, the run stays as it is.

    Attributes:
        exit_code: what the command ends with.
    """

    def __init__(self, exit_code: int) -> None:
        super().__init__(exit_code)
        self.exit_code = exit_code


@dataclass
class Follower:
    """One run, followed by one command.

    Attributes:
        target: what the run was started from, for the advice how to go on.
        answers: answers from a file; None asks the person, or nobody.
        wait: whether to stay when the run waits for a person that is not here.
    """

    session: Session
    client: Client
    execution: Execution[Any]
    interrupts: Interrupts
    display: Silence
    target: str
    answers: Answers | None = None
    wait: bool = True
    _terminal: Terminal = field(default_factory=Terminal, init=False)
    _screen: asyncio.Lock = field(default_factory=asyncio.Lock, init=False)
    _news: asyncio.Event = field(default_factory=asyncio.Event, init=False)
    _log_number: int = field(default=0, init=False)
    _running: dict[str, StepRecord] = field(default_factory=dict, init=False)
    _left_open: set[str] = field(default_factory=set, init=False)

    async def to_end(self) -> RunStatus:
        """Follow the run until it is final.

        Raises:
            LeftError: it was left as it is.
        """
        listening = asyncio.create_task(self._listen())
        showing = asyncio.create_task(self._show())
        interrupted = asyncio.create_task(self.interrupts.came.wait())
        attending = asyncio.create_task(self.execution.attend(self._ask))
        try:
            await asyncio.wait((attending, showing, interrupted), return_when=asyncio.FIRST_COMPLETED)
            if interrupted.done() and not attending.done():
                await cancel_all(attending)
                await self._decide()
                attending = asyncio.create_task(self.execution.attend(self._ask))
                await asyncio.wait((attending, showing), return_when=asyncio.FIRST_COMPLETED)
            if showing.done():
                showing.result()
            status = await attending
            await self._look()
            return status
        finally:
            self.display.hide()
            await cancel_all(listening, showing, interrupted, attending)

    # ------------------------------------------------------------------ showing

    async def _listen(self) -> None:
        """Note each event of the run."""
        with suppress(OSProtocolError):
            async for event in self.execution.events(after=self.execution.snapshot.event):
                self._take_up(event)
                self._news.set()

    def _take_up(self, event: Event) -> None:
        """Know which steps have taken a while so far."""
        if event.type == STEPS_RUNNING:
            for told in event.data["steps"]:
                facts = {**told, "kind": "step", "status": "running", "attempts": told["attempt"]}
                self._running[told["key"]] = load(StepRecord, facts)
        elif event.type in STEPS_OVER:
            self._running.clear()
        elif event.key is not None:
            self._running.pop(event.key, None)

    async def _show(self) -> None:
        """Show how the run gets on, until nobody here can do anything for it.

        Raises:
            LeftError: it waits for a person that is not here, and nobody is to wait for that.
        """
        while True:
            await self._look()
            await self._tell_messages()
            open_now = {wait.request_id for wait in self.execution.waiting_on if wait.request_id is not None}
            is_waiting = self.execution.status is RunStatus.AWAITING and open_now
            if is_waiting and not self.wait and self._left_open.issuperset(open_now):
                raise LeftError(ExitCode.UNFINISHED)
            with suppress(TimeoutError):
                async with asyncio.timeout(_LOOK_AGAIN_S):
                    await self._news.wait()

    async def _look(self) -> None:
        """Show new log lines and where the run stands."""
        self._news.clear()
        async with self._screen:
            while lines := await self.execution.read_logs(after=self._log_number):
                for line in lines:
                    self.display.log(line)
                self._log_number = lines[-1].number
            self.display.show(self.execution.snapshot, list(self._running.values()))
        self.interrupts.last_words = f"; run {self.execution.id} {self._advice}"

    async def _tell_messages(self) -> None:
        """Say which messages the run waits for, and how they are sent."""
        for wait in self.execution.waiting_on:
            if wait.kind == "message" and wait.request_id is not None and wait.request_id not in self._left_open:
                self._left_open.add(wait.request_id)
                words = f"send {wait.prompt} VALUE --key {shlex.quote(wait.key or '')}"
                async with self._screen:
                    self.display.hide()
                    run_id = wait.run_id or self.execution.id
                    say(f"run {run_id} is waiting for message {wait.prompt!r}; send it with: {self._command(words)}")

    @property
    def _advice(self) -> str:
        """How the run goes on without this command: a pause is ended first."""
        if self.session.is_remote:
            return f"continues on the server; see it with: {self._command(f'show {self.execution.id}')}"
        paused = [wait.run_id or self.execution.id for wait in self.execution.waiting_on if wait.kind == "paused"]
        words = [f"resume {run_id}" for run_id in paused] + [f"worker {shlex.quote(self.target)}"]
        return f"continues with: {'  and then: '.join(self._command(one) for one in words)}"

    def _command(self, words: str) -> str:
        """A command line for the same database."""
        return f"osp {f'--db {shlex.quote(self.session.url)} ' if self.session.url else ''}{words}"

    # ------------------------------------------------------------------ answers

    async def _ask(self, request: Request) -> None:
        """Answer a question from the file, or ask the person; else say how others answer it."""
        if self.answers is not None:
            try:
                request = await self.answers.give(request)
            except CommandError as error:
                raise CommandError(f"{error}; run {self.execution.id} is still waiting, answer with: "
                                   f"{self._how_to_answer(request)}", error.code) from None  # fmt: skip
        if request.status != "open":
            return
        async with self._screen:
            self.display.hide()
            if self.session.interactive and await self._ask_person(request):
                return
            say(
                f"run {request.run_id} is waiting for {request.kind} {short(request.prompt)!r}; "
                f"answer with: {self._how_to_answer(request)}"
            )
        self._left_open.add(request.id)
        self._news.set()

    def _how_to_answer(self, request: Request) -> str:
        if request.kind == "approval":
            by = " --by NAME" if request.approvers or request.required_approvals > 1 else ""
            return self._command(f"approve {request.id}{by}") + f"  (or: reject {request.id}{by})"
        return self._command(f"respond {request.id} {'retry' if request.kind == 'attention' else 'VALUE'}")

    async def _ask_person(self, request: Request) -> bool:
        """Ask the person; False when that person cannot or will not answer."""
        try:
            answered = await ask_request(self._terminal, request)
        except asyncio.CancelledError:
            if self.interrupts.received is None:
                say(f"\n  {await self._why_withdrawn(request)}")
            raise
        except NobodyAnswersError:
            say("")
            return False
        except InvalidAnswerError as error:
            say(f"  {clean(error)}")
            return await self._ask_person(request)
        except OSProtocolError as error:
            say(f"  {clean(error)}")
            return isinstance(error, RequestClosedError | StaleRequestError)
        if answered.status == "open":
            say(f"  {standing_text(answered)}; others answer with: {self._how_to_answer(answered)}")
        return True

    async def _why_withdrawn(self, request: Request) -> str:
        """What became of a request that is no longer open while the person still thinks about it."""
        execution, closed = await self.client.find_request(request.id)
        if closed.status == "expired":
            fate = ", which approves it" if request.auto_approve_on_timeout else ""
            return f"The {request.kind} expired{fate}."
        if closed.status != "cancelled":
            return "Another person answered."
        if execution.cancelling or execution.status is RunStatus.CANCELLED:
            return "The run was cancelled, so no answer is needed."
        return "The request was withdrawn, so no answer is needed."

    # ------------------------------------------------------------------- Ctrl-C

    async def _decide(self) -> None:
        """Cancel the run or leave it, as the person says; without one, leave it.

        Raises:
            LeftError: it was left as it is.
        """
        if self.interrupts.received is signal.SIGINT and self.session.interactive:
            ended = asyncio.create_task(self.execution.wait())
            asking = asyncio.create_task(self._ask_whether_to_cancel())
            await asyncio.wait((asking, ended), return_when=asyncio.FIRST_COMPLETED)
            has_ended, is_to_cancel = ended.done(), asking.done() and asking.result()
            await cancel_all(asking, ended)
            if has_ended:
                return
            if is_to_cancel:
                await self._cancel()
                return
        self.display.hide()
        say(f"run {self.execution.id} is {self.execution.status.value}; it {self._advice}")
        raise LeftError(self.interrupts.exit_code)

    async def _ask_whether_to_cancel(self) -> bool:
        async with self._screen:
            self.display.hide()
            question = f"\nCancel run {self.execution.id}, or leave it to continue later?"
            line = await self._terminal.ask(f"{question} (c/l, Ctrl-C to stop immediately) ", fresh=True)
            return (line or "").strip().lower() in ("c", "cancel")

    async def _cancel(self) -> None:
        note_interruption(False)  # its cleanup may fail like any other code
        try:
            await self.execution.cancel("cancelled with Ctrl-C")
        except OSProtocolError as error:
            say(clean(error))  # a veto, or it ended first: it goes on being followed, and a second Ctrl-C still stops
