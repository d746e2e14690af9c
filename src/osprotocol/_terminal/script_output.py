"""Prints the progress and hints of `osprotocol.run()` on standard error.

A script that waits for a person would otherwise seem to hang. So `ScriptOutput` prints what the run waits for and the
`osp` command that ends the wait, and shows a progress bar in a terminal. Unlike `osp run`, it never reads from the
terminal.

The caller creates a `ScriptOutput` and enters `opened` before starting the run, and then awaits the result inside
`following`. A *wait* is an entry of `RunSnapshot.waiting_on`, such as an open request, an awaited message or a pause.
`hints.py` words the hints, and `display.py` draws the bar.
"""

import asyncio
import logging
import os
import sys
import threading
from collections.abc import AsyncIterator
from contextlib import AbstractContextManager, asynccontextmanager, suppress
from pathlib import Path
from typing import Any

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.platform import system
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._foundation.urls import address_in_environment, is_server
from osprotocol._terminal.display import BarDisplay, Display, can_show_bar
from osprotocol._terminal.hints import Hints, had_already_ended
from osprotocol._terminal.repeated_sagas import saga_clause
from osprotocol._terminal.running_steps import RunningSteps
from osprotocol._terminal.text import clean, is_terminal, real_now, say
from osprotocol._text.status import is_pause
from osprotocol.client import Client
from osprotocol.errors import OSProtocolError, RunFailedError
from osprotocol.execution import Execution
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting
from osprotocol.workflow import Workflow, running

_REFRESH_INTERVAL_S = 0.2
_MAX_WAITS_PER_REFRESH = 10
"""The most new waits that one refresh prints. The rest are only counted, because a fan-out may open thousands."""


class ScriptOutput:
    """The output for one call of `osprotocol.run()`. Waits are printed even if standard error is not a terminal."""

    def __init__(self, workflow: Workflow[..., Any]) -> None:
        self._workflow = workflow
        # A run that ended before this instant was not executed by this call.
        self._began_at = real_now()
        # Calls from other threads or from inside a run would compete for the bar's line. `running` is None outside a
        # run's code.
        owns_terminal = threading.current_thread() is threading.main_thread() and running.get() is None
        self._display = BarDisplay() if owns_terminal and can_show_bar() else Display()
        self._running_steps = RunningSteps()
        self._announced: set[tuple[object, ...]] = set()
        """The `_wait_identity` of each current wait that has been reported, and ``(run.stuck,)`` for a paused queue or
        workflow."""

    def opened(self) -> AbstractContextManager[None]:
        """Return a context manager that activates the display. Enter it before any workflow code can print."""
        return self._display.opened()

    @asynccontextmanager
    async def following(self, client: Client, execution: Execution[Any]) -> AsyncIterator[None]:
        """Show a run while the block awaits its result. After a failure or Ctrl-C, tell the user what to do next."""
        hints = _hints_for(client, self._workflow)
        had_ended_before = execution.status.is_final and had_already_ended(execution.snapshot, self._began_at)
        # The idempotency key matched an old run. If that run completed, only a terminal gets the notice.
        if had_ended_before and (execution.status is not RunStatus.COMPLETED or is_terminal(sys.stderr)):
            _say(hints.ended_earlier(execution.snapshot))
        try:
            async with self._watching(client, execution, hints):
                yield
        except RunFailedError as error:
            if is_terminal(sys.stderr):
                # Attach the hint to the exception, because the traceback would scroll a printed hint out of view.
                # `saga_clause` says which rolled-back sagas a retry would repeat.
                error.add_note(hints.failure(execution.snapshot, await saga_clause(execution)))
            raise
        except asyncio.CancelledError:  # asyncio's reaction to Ctrl-C
            with suppress(OSProtocolError):  # the interrupt matters more than a database that is gone
                if not execution.status.is_final:
                    _say(_interruption_message(execution.snapshot, hints))
            raise

    @asynccontextmanager
    async def _watching(self, client: Client, execution: Execution[Any], hints: Hints) -> AsyncIterator[None]:
        """Run the background tasks that update the output for the duration of the block."""
        tasks = [start_task(self._refresh_on_changes(client, execution, hints))]
        if isinstance(self._display, BarDisplay):
            tasks.append(start_task(self._track_running_steps(execution)))
        try:
            yield
        finally:
            await cancel_all(*tasks)
            self._display.hide()

    async def _track_running_steps(self, execution: Execution[Any]) -> None:
        """Follow the run's new events, so that the bar can name the steps that are running."""
        with suppress(OSProtocolError):  # whoever awaits the result gets the same error
            async for event in execution.events(after=execution.snapshot.event):
                self._running_steps.apply(event)

    async def _refresh_on_changes(self, client: Client, execution: Execution[Any], hints: Hints) -> None:
        """Refresh the output after the run changes, at most a few times a second, until cancelled."""
        # `updates` is a queue that gets an item for each change of the run.
        with execution._listening() as updates:
            while True:
                await asyncio.sleep(_REFRESH_INTERVAL_S)
                # The queue is only a wakeup signal. One snapshot covers all the updates so far.
                while not updates.empty():
                    updates.get_nowait()
                try:
                    run = execution.snapshot
                    await self._announce_waits(client, run, hints)
                except OSProtocolError:
                    continue  # The database is unavailable. Retry without waiting for an update, or a wait is missed.
                self._display.show(run, self._running_steps.steps)
                await updates.get()

    async def _announce_waits(self, client: Client, run: RunSnapshot, hints: Hints) -> None:
        """Print each wait that has begun since the last call, and forget the waits that have ended."""
        # The kind "place" is a wait for a slot of a limit, which ends without anyone's help.
        waits = [wait for wait in run.waiting_on if wait.kind != "place"]
        new_waits = [wait for wait in waits if _wait_identity(wait) not in self._announced]
        texts = [await _describe_wait(client, run, wait, hints) for wait in new_waits[:_MAX_WAITS_PER_REFRESH]]
        if omitted_count := len(new_waits[_MAX_WAITS_PER_REFRESH:]):
            advice = f"see the requests with: {hints.command('inbox')}  (all waits: show {run.id})"
            texts.append(f"run {run.id} has {omitted_count:,} more waits; {advice}")
        current_identities = set(map(_wait_identity, waits))
        # The pause of a queue or workflow is not among the waits. Only the text in `run.stuck` reports it.
        if is_pause(run.stuck):
            current_identities.add((run.stuck,))
            if (run.stuck,) not in self._announced:
                texts.append(f"run {run.id} is waiting: {clean(run.stuck)}")
        self._announced = current_identities
        for text in filter(None, texts):
            _say(text)


def _wait_identity(wait: Waiting) -> tuple[object, ...]:
    """Return a key that identifies the same wait across snapshots."""
    return wait.kind, wait.run_id, wait.request_id, wait.since


async def _describe_wait(client: Client, run: RunSnapshot, wait: Waiting, hints: Hints) -> str | None:
    """Return what a run waits for, with the command that ends the wait; None if there is nothing to print."""
    if wait.kind == "paused":
        return hints.pause(run, wait)
    if wait.kind == "message":
        return hints.awaited_message(run, wait)
    # Without handlers, `logging` prints the engine's alert about an attention request to standard error, so a hint
    # would repeat it.
    log = logging.getLogger("osprotocol")
    prints_alerts = log.isEnabledFor(logging.WARNING) and not log.hasHandlers()
    if wait.request_id is None or (wait.kind == "attention" and prints_alerts):
        return None
    request = await engine_of(client).find_request(wait.request_id)
    if request.status != "open":
        return None
    text = hints.open_request(request, gap="\n  ")  # the command ends its line, so that it can be pasted
    if request.payload is None:
        return text
    return f"{text}\n  first see its details with: {hints.command(f'show {request.id}')}"


def _interruption_message(run: RunSnapshot, hints: Hints) -> str:
    """Return the message after Ctrl-C, which says how to continue the unfinished run."""
    has_key = run.idempotency_key is not None
    text = f"\nrun {run.id} is {run.status.value}; it {hints.continuation(run, repeat='script' if has_key else None)}"
    if has_key:
        return text
    return f"{text}\n  a repeated script starts a second run, unless it has a key: with_options(key=...)"


def _hints_for(client: Client, workflow: Workflow[..., Any]) -> Hints:
    """Return a `Hints` whose commands reach the script's database and import its workflow."""
    # `_target` is where the client connects to. It is unrelated to the workflow's target in `_target_of`.
    address = client._target.url if client._target is not None else ""
    suffix = ""
    if address.startswith("sqlite:") and address_in_environment() is not None:
        # The terminal in which the user answers may lack OSP_URL, so name the file. Other URLs are not repeated,
        # because they may need a password.
        suffix = f" --db {system.quote(address.removeprefix('sqlite:'))}"
    # `notices.command` is ``osp`` with any option that leads to this database, as the engine's alerts quote it.
    return Hints(engine_of(client).notices.command, _target_of(workflow), is_server(address), suffix)


def _target_of(workflow: Workflow[..., Any]) -> str:
    """Return the target by which `osp` imports a workflow, like ``flow.py:publish``; "TARGET" if it has no file."""
    module_target = workflow.function.__module__
    module = sys.modules.get(module_target)
    if spec := getattr(module, "__spec__", None):
        module_target = spec.name  # with ``python -m``, it is not "__main__"
    file = getattr(module, "__file__", None) or ""
    # This is a top-level module or a script, and not part of a package.
    if "." not in module_target and file.endswith(".py") and Path(file).stem != "__init__":
        module_target = _short_path(
            file
        )  # Use the path, because `osp` does not search the script's folder for modules.
    return "TARGET" if module_target == "__main__" else f"{module_target}:{workflow.name}"


def _short_path(file: str) -> str:
    path = Path(file)
    return os.path.relpath(path) if path.is_relative_to(Path.cwd()) else file


def _say(text: str) -> None:
    with suppress(OSError, ValueError):  # a script whose standard error is closed still gets its result
        say(text)
