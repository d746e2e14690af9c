"""Following a run until it ends: showing its progress, answering its requests, and handling Ctrl-C."""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NoReturn

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation import debugger
from osprotocol._foundation.tasks import cancel_all
from osprotocol._terminal.display import Display
from osprotocol._terminal.hints import Hints
from osprotocol._terminal.running_steps import RunningSteps
from osprotocol._text.status import own_pause
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interactive.answers import Answers
from osprotocol.cli.interactive.forms import InputEndedError, ask_request, votes_and_expiry_text
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.output import clean, say
from osprotocol.cli.session import Session
from osprotocol.client import Client
from osprotocol.errors import InvalidAnswerError, OSProtocolError, RequestClosedError, StaleRequestError
from osprotocol.execution import Execution
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

_REFRESH_INTERVAL_S = 0.2
_LOOKUP_S = 2.0


class DetachedError(Exception):
    """The command exits and leaves the run unfinished.

    Attributes:
        exit_code: the command's exit code.
    """

    def __init__(self, exit_code: int) -> None:
        super().__init__(exit_code)
        self.exit_code = exit_code


def is_executed_here(run: RunSnapshot) -> bool:
    """Return whether the worker of this process executes a run."""
    return (run.worker or "").endswith(f":{os.getpid()}")  # a worker's name is host:process


@dataclass
class Follower:
    """Follows one run on behalf of one command.

    Attributes:
        hints: builds the commands that answer or continue the run.
        answers: answers from a file; with None, the user is prompted if the session is interactive.
        wait: whether to keep following while the run waits for an answer from elsewhere.
        is_repeatable: whether the same command line finds this run again, instead of starting another.
        log_number: that of the last line of the run's log that has been shown.
    """

    session: Session
    client: Client
    execution: Execution[Any]
    interrupts: Interrupts
    display: Display
    hints: Hints
    answers: Answers | None = None
    wait: bool = True
    is_repeatable: bool = False
    log_number: int = 0
    _terminal: Terminal = field(default_factory=Terminal, init=False)
    _screen_lock: asyncio.Lock = field(default_factory=asyncio.Lock, init=False)
    _wakeup: asyncio.Event = field(default_factory=asyncio.Event, init=False)
    _running: RunningSteps = field(default_factory=RunningSteps, init=False)
    _paused_since: datetime | None = field(default=None, init=False)
    _unanswered_ids: set[str] = field(default_factory=set, init=False)

    async def to_end(self) -> RunStatus:
        """Follow the run until it ends, and return its final status.

        Raises:
            DetachedError: the command left the run unfinished.
        """
        self.interrupts.on_question = lambda: self._hold_steps(True)
        stopped = asyncio.create_task(self.interrupts.must_stop.wait())
        listening = asyncio.create_task(self._listen())
        showing = asyncio.create_task(self._refresh_loop())
        interrupted = asyncio.create_task(self.interrupts.came.wait())
        attending = asyncio.create_task(self.execution.attend(self._handle_request))
        try:
            await asyncio.wait((attending, showing, interrupted), return_when=asyncio.FIRST_COMPLETED)
            if interrupted.done() and not attending.done():
                await cancel_all(attending)
                await self._handle_interrupt(stopped)
                attending = asyncio.create_task(self.execution.attend(self._handle_request))
                await asyncio.wait((attending, showing, stopped), return_when=asyncio.FIRST_COMPLETED)
                if stopped.done() and not attending.done():
                    self._leave()
            if showing.done():
                showing.result()
            status = await attending
            await self._refresh()
            return status
        finally:
            self.display.hide()
            await cancel_all(listening, showing, interrupted, stopped, attending)

    async def wait_for_child_rollbacks(self) -> None:
        """After the run's end, stay the worker of its children that still roll back, until a signal comes."""
        from osprotocol._engine.child_rollbacks import wait_for_child_rollbacks  # only a worker needs the engine

        engine: Any = engine_of(self.client)
        interrupts = self.interrupts
        signal = interrupts.must_stop if interrupts.came.is_set() else interrupts.came
        self._hold_steps(False)  # the run may have ended during the question after a Ctrl-C
        interrupted = asyncio.create_task(signal.wait())
        waiting = asyncio.create_task(wait_for_child_rollbacks(engine, self.execution.id))
        try:
            await asyncio.wait((waiting, interrupted), return_when=asyncio.FIRST_COMPLETED)
            if waiting.done():
                waiting.result()
            else:
                say(f"any unfinished child run {self.hints.continuation(self.execution.snapshot)}")
        finally:
            await cancel_all(waiting, interrupted)

    # ------------------------------------------------------------------ display

    async def _listen(self) -> None:
        """Trigger a refresh of the display on each event of the run."""
        with suppress(OSProtocolError):
            async for event in self.execution.events(after=self.execution.snapshot.event):
                self._running.apply(event)
                if self.interrupts.is_asking and event.type == "run.cancelling":
                    self._hold_steps(False)  # somebody else has cancelled it, and its cleanup may start child runs
                self._wakeup.set()

    async def _refresh_loop(self) -> None:
        """Refresh the display until this command can do nothing more for the run.

        Raises:
            DetachedError: the run waits for an answer from elsewhere, and `wait` is false.
        """
        while True:
            if debugger.is_stopped():  # the terminal is the debugger's
                await asyncio.sleep(_REFRESH_INTERVAL_S)
                continue
            await self._refresh()
            run = self.execution.snapshot  # once, because each read queries all waiting child runs
            await self._print_awaited_messages(run)
            await self._print_pause(run)
            open_ids = {wait.request_id for wait in self.execution.waiting_on if wait.request_id is not None}
            is_waiting = self.execution.status is RunStatus.AWAITING and open_ids
            if is_waiting and not self.wait and self._unanswered_ids.issuperset(open_ids):
                raise DetachedError(ExitCode.UNFINISHED)
            with suppress(TimeoutError):
                async with asyncio.timeout(_REFRESH_INTERVAL_S):
                    await self._wakeup.wait()

    async def _refresh(self) -> None:
        """Show new log lines and the run's state."""
        self._wakeup.clear()
        async with self._screen_lock:
            while lines := await self.execution.read_logs(after=self.log_number):
                for line in lines:
                    self.display.log(line)
                self.log_number = lines[-1].number
            self.display.show(self.execution.snapshot, self._running.steps)
        self.interrupts.last_words = f"; run {self.execution.id} {self._continue_hint}"

    async def _print_awaited_messages(self, run: RunSnapshot) -> None:
        """Print each message that the run has begun to wait for, with the command that sends it."""
        for wait in run.waiting_on:
            if wait.kind == "message" and wait.request_id is not None and wait.request_id not in self._unanswered_ids:
                self._unanswered_ids.add(wait.request_id)
                if hint := self.hints.awaited_message(run, wait):
                    async with self._screen_lock:
                        self.display.hide()
                        say(hint)

    async def _print_pause(self, run: RunSnapshot) -> None:
        """Tell a person, once for each pause, how to resume the run."""
        pause = own_pause(run) if self.session.interactive else None
        if pause is not None and pause.since != self._paused_since:
            self._paused_since = pause.since
            async with self._screen_lock:
                say(self.hints.pause(run, pause))

    @property
    def _continue_hint(self) -> str:
        run = self.execution.snapshot
        # Without a key, a repeated command looks only for runs that were interrupted.
        is_found_again = run.idempotency_key is not None or run.worker is None or is_executed_here(run)
        return self.hints.continuation(run, repeat="command" if self.is_repeatable and is_found_again else None)

    # ------------------------------------------------------------------ answers

    async def _handle_request(self, request: Request) -> None:
        """Answer a request from the file or by prompting the user; otherwise print how others can answer it."""
        if self.answers is not None:
            try:
                request = await self.answers.answer(request)
            except CommandError as error:
                raise CommandError(f"{error}; run {self.execution.id} is still waiting, answer with: "
                                   f"{self.hints.answer(request)}", error.code) from None  # fmt: skip
        if request.status != "open":
            return
        async with self._screen_lock:
            self.display.hide()
            if self.session.interactive and await self._prompt_user(request):
                return
            say(self.hints.open_request(request))
        self._unanswered_ids.add(request.id)
        self._wakeup.set()

    async def _prompt_user(self, request: Request) -> bool:
        """Prompt the user for an answer. Return False if the user cannot or will not give one."""
        try:
            answered = await ask_request(self._terminal, request)
        except asyncio.CancelledError:
            if self.interrupts.received is None:
                say(f"\n  {await self._close_reason(request)}")
            raise
        except InputEndedError:
            say("")
            return False
        except InvalidAnswerError as error:
            say(f"  {clean(error)}")
            return await self._prompt_user(request)
        except OSProtocolError as error:
            say(f"  {clean(error)}")
            return isinstance(error, RequestClosedError | StaleRequestError)
        if answered.status == "open":
            say(f"  {votes_and_expiry_text(answered)}; others answer with: {self.hints.answer(answered)}")
        return True

    async def _close_reason(self, request: Request) -> str:
        """Return why a request closed while the user was still being prompted."""
        execution, closed = await self.client.find_request(request.id)
        if closed.status == "expired":
            consequence = ", which approves it" if request.auto_approve_on_timeout else ""
            return f"The {request.kind} expired{consequence}."
        if closed.status != "cancelled":
            return "Another person answered."
        if execution.cancelling or execution.status is RunStatus.CANCELLED:
            return "The run was cancelled, so no answer is needed."
        return "The request was withdrawn, so no answer is needed."

    # ------------------------------------------------------------------- Ctrl-C

    async def _handle_interrupt(self, stopped: asyncio.Task[Any]) -> None:
        """Cancel the run or leave it, as the user chooses. If there is no user to prompt, leave it.

        Raises:
            DetachedError: the command left the run unfinished.
        """
        if self.interrupts.is_asking:
            self._hold_steps(True)  # in case Ctrl-C came before the run had started
            ended = asyncio.create_task(self.execution.wait())
            asking = asyncio.create_task(self._ask_whether_to_cancel())
            await asyncio.wait((asking, ended, stopped), return_when=asyncio.FIRST_COMPLETED)
            has_ended, should_cancel = ended.done(), asking.done() and asking.result()
            await cancel_all(asking, ended)
            if has_ended:
                return
            if should_cancel:
                await self._cancel()
                return
        self._leave()

    def _leave(self) -> NoReturn:
        with suppress(OSError):  # the terminal is gone
            self.display.hide()
            say(f"run {self.execution.id} is {self.execution.status.value}; it {self._continue_hint}")
        raise DetachedError(self.interrupts.exit_code)

    def _hold_steps(self, is_held: bool) -> None:
        """Hold the worker of this process. A stored pause would reach other workers, but outlast a kill."""
        if not self.session.is_remote:
            engine: Any = engine_of(self.client)
            engine.worker.set_interrupted(is_held)

    async def _hold_text(self) -> str:
        """Return what happens to the run while the question is open."""
        if self.session.is_remote:
            return "The run continues on the server until you answer."
        with suppress(OSProtocolError, TimeoutError):  # the question must not depend on the database
            async with asyncio.timeout(_LOOKUP_S):
                living = [worker for worker in await self.client.workers() if worker.status == "alive"]
            if len(living) == 1:
                return "No new step starts until you answer."
        return "No new step starts in this process until you answer; other workers continue."

    async def _ask_whether_to_cancel(self) -> bool:
        while debugger.is_stopped():  # noqa: ASYNC110 - a `c` is meant for its prompt, and nothing announces its end
            await asyncio.sleep(_REFRESH_INTERVAL_S)
        hold = await self._hold_text()
        question = f"\n{hold}\nCancel run {self.execution.id}, or leave it to continue later?"
        async with self._screen_lock:
            try:
                self.display.hide()
                line = await self._terminal.ask(f"{question} (c/l, Ctrl-C to stop immediately) ", fresh=True)
                while (answer := (line or "").strip().lower()) not in ("c", "cancel", "l", "leave", ""):
                    line = await self._terminal.ask("Type c to cancel the run, or l to leave it: ")
            except OSError:  # the terminal is gone
                return False
            return answer in ("c", "cancel")

    async def _cancel(self) -> None:
        from osprotocol._runtime.operations.steps.interruption import note_interruption

        note_interruption(False)  # the run's cleanup may fail like any other code
        try:
            await self.execution.cancel("cancelled with Ctrl-C")
        except OSProtocolError as error:
            say(clean(error))  # vetoed, or already ended: keep following; a second Ctrl-C still exits
        self._hold_steps(False)
