"""`ScriptOutput`: what `osprotocol.run()` prints on standard error. It never reads from the terminal."""

from __future__ import annotations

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
from osprotocol._terminal.display import Bar, Display, can_show_bar
from osprotocol._terminal.hints import Hints, had_ended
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
_WAITS_AT_ONCE = 10
"""A fan-out may open thousands of requests together. Beyond this number, they are only counted."""


class ScriptOutput:
    """Shows the progress of a script's run in a terminal, and says everywhere what the run waits for."""

    def __init__(self, workflow: Workflow[..., Any]) -> None:
        self._workflow = workflow
        self._began_at = real_now()
        # Calls in other threads, or in a step, would compete for the same line.
        owns_terminal = threading.current_thread() is threading.main_thread() and running.get() is None
        self._display = Bar() if owns_terminal and can_show_bar() else Display()
        self._running = RunningSteps()
        self._announced: set[tuple[object, ...]] = set()

    def opened(self) -> AbstractContextManager[None]:
        """Share the terminal with the workflow's code. Enter it before any of that executes."""
        return self._display.opened()

    @asynccontextmanager
    async def following(self, client: Client, execution: Execution[Any]) -> AsyncIterator[None]:
        """Follow a run while the block awaits its result. If the block ends without one, say what to do next."""
        hints = _hints_for(client, self._workflow)
        is_old = execution.status.is_final and had_ended(execution.snapshot, self._began_at)
        if is_old and (execution.status is not RunStatus.COMPLETED or is_terminal(sys.stderr)):
            _say(hints.ended_earlier(execution.snapshot))
        try:
            async with self._watching(client, execution, hints):
                yield
        except RunFailedError as error:
            if is_terminal(sys.stderr):
                # The traceback would scroll a printed hint away.
                error.add_note(hints.failure(execution.snapshot, await saga_clause(execution)))
            raise
        except asyncio.CancelledError:  # asyncio's reaction to Ctrl-C
            with suppress(OSProtocolError):  # the interrupt matters more than a database that is gone
                if not execution.status.is_final:
                    _say(_interruption(execution.snapshot, hints))
            raise

    @asynccontextmanager
    async def _watching(self, client: Client, execution: Execution[Any], hints: Hints) -> AsyncIterator[None]:
        tasks = [start_task(self._refresh_on_changes(client, execution, hints))]
        if isinstance(self._display, Bar):
            tasks.append(start_task(self._track_running_steps(execution)))
        try:
            yield
        finally:
            await cancel_all(*tasks)
            self._display.hide()

    async def _track_running_steps(self, execution: Execution[Any]) -> None:
        with suppress(OSProtocolError):  # whoever awaits the result gets the same error
            async for event in execution.events(after=execution.snapshot.event):
                self._running.apply(event)

    async def _refresh_on_changes(self, client: Client, execution: Execution[Any], hints: Hints) -> None:
        """Read the run a few times a second at most, and not at all while it does not change."""
        with execution._listening() as updates:
            while True:
                await asyncio.sleep(_REFRESH_INTERVAL_S)
                while not updates.empty():
                    updates.get_nowait()
                try:
                    run = execution.snapshot
                    await self._announce_waits(client, run, hints)
                except OSProtocolError:
                    continue  # the database is away, and the open question must still be printed when it is back
                self._display.show(run, self._running.steps)
                await updates.get()

    async def _announce_waits(self, client: Client, run: RunSnapshot, hints: Hints) -> None:
        """Print each wait for a person that has begun since the last call."""
        waits = [wait for wait in run.waiting_on if wait.kind != "place"]  # a slot becomes free by itself
        new_waits = [wait for wait in waits if _identity(wait) not in self._announced]
        texts = [await _describe(client, run, wait, hints) for wait in new_waits[:_WAITS_AT_ONCE]]
        if more := len(new_waits[_WAITS_AT_ONCE:]):
            advice = f"see the requests with: {hints.command('inbox')}  (all waits: show {run.id})"
            texts.append(f"run {run.id} has {more:,} more waits; {advice}")
        current = set(map(_identity, waits))
        if is_pause(run.stuck):
            current.add((run.stuck,))
            if (run.stuck,) not in self._announced:
                texts.append(f"run {run.id} is waiting: {clean(run.stuck)}")
        self._announced = current
        for text in filter(None, texts):
            _say(text)


def _identity(wait: Waiting) -> tuple[object, ...]:
    return wait.kind, wait.run_id, wait.request_id, wait.since


async def _describe(client: Client, run: RunSnapshot, wait: Waiting, hints: Hints) -> str | None:
    """Return what a run waits for, and the command that ends the wait; None if no person has to act."""
    if wait.kind == "paused":
        return hints.pause(run, wait)
    if wait.kind == "message":
        return hints.awaited_message(run, wait)
    # Without handlers, `logging` prints the engine's alert about attention to standard error.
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


def _interruption(run: RunSnapshot, hints: Hints) -> str:
    """Return how to continue a run that the script leaves."""
    has_key = run.idempotency_key is not None
    text = f"\nrun {run.id} is {run.status.value}; it {hints.continuation(run, repeat='script' if has_key else None)}"
    if has_key:
        return text
    return f"{text}\n  a repeated script starts a second run, unless it has a key: with_options(key=...)"


def _hints_for(client: Client, workflow: Workflow[..., Any]) -> Hints:
    address = client._target.url if client._target is not None else ""
    suffix = ""
    if address.startswith("sqlite:") and address_in_environment() is not None:
        # The terminal in which the user answers may lack the variable. A URL is not repeated: it may need a password.
        suffix = f" --db {system.quote(address.removeprefix('sqlite:'))}"
    return Hints(engine_of(client).notices.command, _target_of(workflow), is_server(address), suffix)


def _target_of(workflow: Workflow[..., Any]) -> str:
    """Return the target by which `osp` imports a workflow; a placeholder if it is defined in no file."""
    name = workflow.function.__module__
    module = sys.modules.get(name)
    if spec := getattr(module, "__spec__", None):
        name = spec.name  # with ``python -m``, it is not "__main__"
    file = getattr(module, "__file__", None) or ""
    if "." not in name and file.endswith(".py") and Path(file).stem != "__init__":
        name = _short_path(file)  # Python has found it in the script's folder, where `osp` does not look
    return "TARGET" if name == "__main__" else f"{name}:{workflow.name}"


def _short_path(file: str) -> str:
    path = Path(file)
    return os.path.relpath(path) if path.is_relative_to(Path.cwd()) else file


def _say(text: str) -> None:
    with suppress(OSError, ValueError):  # a script whose standard error is closed still gets its result
        say(text)
