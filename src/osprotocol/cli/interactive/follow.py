"""Follows a run in the terminal until it ends: shows its progress, answers its requests and handles Ctrl-C.

`Foreground` in `foreground.py` creates a `Follower`, and calls `follow_to_end` and then `wait_for_child_rollbacks`.
Unless the session is connected to a server, this process is also a worker and normally executes the run.

To *leave* a run means to exit while it is unfinished, so that a worker or a later command can continue it. A *prompt*
asks the user to answer a request. The *question* asks, after Ctrl-C, whether to cancel the run or leave it.
`Interrupts` (`cli/interrupt.py`) receives the stop signals:

- A first Ctrl-C (`is_asking`) opens the question, during which this process starts no step. If the user cancels, or the
  run ends meanwhile, the command follows the run to its end. Otherwise it leaves the run.
- Any other stop signal (`must_stop`) leaves the run, even during the question.
- A second Ctrl-C exits at once, from the signal handler.
"""

import asyncio
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NoReturn

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation import debugger
from osprotocol._foundation.clock import monotonic_s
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
from osprotocol.errors import (
    InvalidAnswerError,
    OSProtocolError,
    RequestClosedError,
    StaleRequestError,
    UnreachableError,
)
from osprotocol.execution import Execution
from osprotocol.protocol.events import LogLine
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
lazy from osprotocol._engine.child_rollbacks import wait_for_child_rollbacks
lazy from osprotocol._runtime.operations.steps.interruption import note_interruption

_REFRESH_INTERVAL_S = 0.2
_SERVER_OUTAGE_S = 60.0
"""How long the command keeps following while the server does not respond, as during a deploy."""
_WORKER_LOOKUP_TIMEOUT_S = 2.0
"""How long the question after Ctrl-C may wait for the list of workers."""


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
        interrupts: the stop signals that this process has received.
        hints: builds the commands that answer or continue the run.
        answers: answers from a file, which are tried before the user is prompted; None without ``--answers``.
        wait: whether to keep following while the run waits for an answer from elsewhere.
        is_repeatable: whether the same command line finds this run again, instead of starting another.
        log_number: the number of the last line of the run's log that has been shown.
        must_show: whether a line of that log has not been printed in another way.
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
    must_show: Callable[[LogLine], bool] = lambda line: True
    _terminal: Terminal = field(default_factory=Terminal, init=False)
    _screen_lock: asyncio.Lock = field(default_factory=asyncio.Lock, init=False)
    """Held while printing and for as long as a prompt is open, so that log lines and the bar never overwrite a
    prompt."""
    _wakeup: asyncio.Event = field(default_factory=asyncio.Event, init=False)
    """Set to make `_refresh_loop` refresh without waiting for its interval."""
    _running_steps: RunningSteps = field(default_factory=RunningSteps, init=False)
    _paused_since: datetime | None = field(default=None, init=False)
    """When the last reported pause began, so that each pause is reported once."""
    _unanswered_ids: set[str] = field(default_factory=set, init=False)
    """The ids of the requests and awaited messages that this command has reported and will not answer."""

    async def follow_to_end(self) -> RunStatus:
        """Follow the run until it ends, and return its final status.

        Raises:
            DetachedError: the command left the run unfinished.
        """
        # `Interrupts` calls this on Ctrl-C before any task wakes, so that no step starts ahead of the question.
        self.interrupts.on_question = self._hold_steps
        # Completes on a signal that allows no question.
        forced_stop = asyncio.create_task(self.interrupts.must_stop.wait())
        # These two keep the display current. `showing` ends only by raising.
        listening = asyncio.create_task(self._listen())
        showing = asyncio.create_task(self._refresh_loop())
        # Completes on any stop signal.
        first_signal = asyncio.create_task(self.interrupts.signal_received.wait())
        # Calls `_handle_request` for each open request, and returns the run's final status.
        attending = asyncio.create_task(self.execution.attend(self._handle_request))
        try:
            await asyncio.wait((attending, showing, first_signal), return_when=asyncio.FIRST_COMPLETED)
            if first_signal.done() and not attending.done():
                # Withdraw any open prompt, to free the terminal for the question about Ctrl-C.
                await cancel_all(attending)
                await self._handle_interrupt(forced_stop)
                # The run has ended or the user chose to cancel it. Keep following, because its cleanup may take time
                # and open requests.
                attending = asyncio.create_task(self.execution.attend(self._handle_request))
                await asyncio.wait((attending, showing, forced_stop), return_when=asyncio.FIRST_COMPLETED)
                if forced_stop.done() and not attending.done():
                    self._leave()
            if showing.done():
                # This raises the exception that ended `_refresh_loop`.
                showing.result()
            status = await attending
            await self._refresh()
            return status
        finally:
            self.display.hide()
            await cancel_all(listening, showing, first_signal, forced_stop, attending)

    async def wait_for_child_rollbacks(self) -> None:
        """Keep this worker alive after the run's end, until its child runs have rolled back or a signal arrives."""
        engine: Any = engine_of(self.client)
        interrupts = self.interrupts
        # A Ctrl-C that has already been handled must not end this wait.
        stop_event = interrupts.must_stop if interrupts.signal_received.is_set() else interrupts.signal_received
        self._release_steps()  # the run may have ended during the question after a Ctrl-C
        interrupted = asyncio.create_task(stop_event.wait())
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
            # `snapshot.event` is the number of the newest event so far. An error ends only this listener, and
            # `_refresh_loop` still polls.
            async for event in self.execution.events(after=self.execution.snapshot.event):
                self._running_steps.apply(event)
                if self.interrupts.is_asking and event.type == "run.cancelling":
                    self._release_steps()  # Someone else cancelled the run, and its cleanup may start child runs.
                self._wakeup.set()

    async def _refresh_loop(self) -> None:
        """Refresh the display until this command can do nothing more for the run.

        Raises:
            DetachedError: the run waits for an answer from elsewhere, and `wait` is false.
        """
        while True:
            if debugger.is_stopped():  # The debugger is using the terminal.
                await asyncio.sleep(_REFRESH_INTERVAL_S)
                continue
            await self._refresh_when_reachable()
            run = self.execution.snapshot  # Read it once, because each read queries all waiting child runs.
            await self._print_awaited_messages(run)
            await self._print_pause(run)
            if self._waits_only_for_others() and not self.wait:
                raise DetachedError(ExitCode.UNFINISHED)
            with suppress(TimeoutError):
                async with asyncio.timeout(_REFRESH_INTERVAL_S):
                    await self._wakeup.wait()

    async def _refresh_when_reachable(self) -> None:
        """Refresh the display, and try again for `_SERVER_OUTAGE_S` while the server does not respond."""
        deadline_s = monotonic_s() + _SERVER_OUTAGE_S
        while monotonic_s() < deadline_s:
            with suppress(UnreachableError):
                return await self._refresh()
            await asyncio.sleep(_REFRESH_INTERVAL_S)
        return await self._refresh()

    def _waits_only_for_others(self) -> bool:
        """Return whether the run waits for requests or messages, none of which this command will answer."""
        open_ids = {wait.request_id for wait in self.execution.waiting_on if wait.request_id is not None}
        if self.execution.status is not RunStatus.AWAITING or not open_ids:
            return False
        return open_ids <= self._unanswered_ids

    async def _refresh(self) -> None:
        """Show new log lines and the run's state."""
        self._wakeup.clear()
        async with self._screen_lock:
            while lines := await self.execution.read_logs(after=self.log_number):
                for line in filter(self.must_show, lines):
                    self.display.log(line)
                self.log_number = lines[-1].number
            self.display.show(self.execution.snapshot, self._running_steps.steps)
        # A second Ctrl-C exits from the signal handler, so its message must be ready in advance.
        self.interrupts.exit_message_suffix = f"; run {self.execution.id} {self._continue_hint}"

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
        """Print how to resume the run, once for each pause, if the session is interactive."""
        # `own_pause` ignores the pauses of child runs.
        pause = own_pause(run) if self.session.interactive else None
        if pause is not None and pause.since != self._paused_since:
            self._paused_since = pause.since
            async with self._screen_lock:
                say(self.hints.pause(run, pause))

    @property
    def _continue_hint(self) -> str:
        """The end of a sentence on how to continue the run, such as ``continues with: osp worker ...``."""
        run = self.execution.snapshot
        # Without an idempotency key, a repeated command finds only interrupted runs. A run that another worker executes
        # is not interrupted when this process exits.
        is_found_again = run.idempotency_key is not None or run.worker is None or is_executed_here(run)
        if self.is_repeatable and is_found_again:
            return self.hints.continuation(run, repeat="command")  # advises repeating the same command line
        return self.hints.continuation(run, repeat=None)

    # ------------------------------------------------------------------ answers

    async def _handle_request(self, request: Request) -> None:
        """Answer a request from the file or by prompting the user; otherwise print how others can answer it."""
        if self.answers is not None:
            try:
                # This returns the updated request, which may still be open.
                request = await self.answers.answer(request)
            except CommandError as error:
                advice = f"run {self.execution.id} is still waiting, answer with: {self.hints.answer(request)}"
                raise CommandError(f"{error}; {advice}", error.code) from None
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
        """Prompt the user for an answer, and submit it.

        Returns:
            True if the answer was accepted, or the request has closed or changed meanwhile. False if the user cannot or
            will not answer, so that the caller prints how others can.
        """
        try:
            answered = await ask_request(self._terminal, request)
        except asyncio.CancelledError:
            # Without a signal, the cancellation comes from `Execution.attend`, because the request has closed.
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
            # After these two errors, the request as it was shown needs no answer any more.
            return isinstance(error, RequestClosedError | StaleRequestError)
        # The vote has counted, but the request needs more votes.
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

    async def _handle_interrupt(self, forced_stop: asyncio.Task[Any]) -> None:
        """Cancel the run or leave it, as the user chooses. If the signal allows no question, leave the run.

        Return normally if the caller should keep following, because the user chose to cancel or the run ended during
        the question. `forced_stop` completes when another signal arrives, which withdraws the question.

        Raises:
            DetachedError: the command left the run unfinished.
        """
        if self.interrupts.is_asking:
            self._hold_steps()  # in case Ctrl-C came before the run had started
            ended = asyncio.create_task(self.execution.wait())
            asking = asyncio.create_task(self._ask_whether_to_cancel())
            await asyncio.wait((asking, ended, forced_stop), return_when=asyncio.FIRST_COMPLETED)
            has_ended = ended.done()
            should_cancel = asking.done() and asking.result()
            await cancel_all(asking, ended)
            if has_ended:
                return
            if should_cancel:
                await self._cancel()
                return
        self._leave()

    def _leave(self) -> NoReturn:
        """Print how the run can continue, and raise `DetachedError` with the signal's exit code."""
        with suppress(OSError):  # the terminal is gone
            self.display.hide()
            say(f"run {self.execution.id} is {self.execution.status.value}; it {self._continue_hint}")
        raise DetachedError(self.interrupts.exit_code)

    def _hold_steps(self) -> None:
        """Stop the worker of this process from starting steps, until `_release_steps` is called.

        The hold exists only in memory. A stored pause would also reach other workers, but would remain if this process
        were killed.
        """
        if not self.session.is_remote:
            engine: Any = engine_of(self.client)
            engine.worker.set_interrupted(True)

    def _release_steps(self) -> None:
        """Let the worker of this process start steps again."""
        if not self.session.is_remote:
            engine: Any = engine_of(self.client)
            engine.worker.set_interrupted(False)

    async def _hold_text(self) -> str:
        """Return what happens to the run while the question is open."""
        if self.session.is_remote:
            return "The run continues on the server until you answer."
        with suppress(OSProtocolError, TimeoutError):  # the question must not depend on the database
            async with asyncio.timeout(_WORKER_LOOKUP_TIMEOUT_S):
                live_workers = [worker for worker in await self.client.workers() if worker.status == "alive"]
            if len(live_workers) == 1:
                return "No new step starts until you answer."
        return "No new step starts in this process until you answer; other workers continue."

    async def _ask_whether_to_cancel(self) -> bool:
        """Return whether the user chooses to cancel the run. An empty line or a closed terminal means to leave it."""
        # Wait for the debugger, because a `c` typed at its prompt must not cancel the run.
        while debugger.is_stopped():  # noqa: ASYNC110 - no event signals that the debugger has continued
            await asyncio.sleep(_REFRESH_INTERVAL_S)
        hold_text = await self._hold_text()
        question = f"\n{hold_text}\nCancel run {self.execution.id}, or leave it to continue later?"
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
        """Cancel the run, and release the hold so that its cleanup can execute."""
        # The signal handler told the runtime that this process exits soon, so that steps hit by Ctrl-C are not recorded
        # as failed. Take that back, because the run's cleanup may fail like any other code.
        note_interruption(False)
        try:
            await self.execution.cancel("cancelled with Ctrl-C")
        except OSProtocolError as error:
            say(clean(error))  # The cancel was vetoed, or the run has ended. A second Ctrl-C still exits.
        self._release_steps()
