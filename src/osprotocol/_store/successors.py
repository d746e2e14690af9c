"""An action on a run that was retried is rejected with the id of the run that the caller probably means."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from osprotocol._lifecycle.state import RunState
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._values.json import decode
from osprotocol.engine import Engine
from osprotocol.errors import InvalidTransitionError, RequestError, RunError
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

REJECTIONS = (InvalidTransitionError, RequestError)
"""What an action on an ended run raises."""
_CONTINUED = (RunStatus.FAILED, RunStatus.CANCELLED)


def note_on_successor(rows: Callable[..., list[tuple[Any, ...]]], state: RunState | None) -> str:
    """Return the end of an error's text that names the newest retry of a run, or else its fork; empty without one."""
    if state is None or state.successor is None or state.status not in _CONTINUED:
        return ""
    if retry := _newest_retry(rows, state):
        return f"; it was retried as run {retry}"
    return f"; it was forked as run {state.successor}" if state.successor else ""


def _newest_retry(rows: Callable[..., list[tuple[Any, ...]]], state: RunState) -> str | None:
    chain = [state.id]
    for _, run_id, text in sorted(rows("runs_from_seed", state.seed)):
        origin = decode(text)
        if origin["kind"] == "retry" and origin["runId"] in chain:
            chain.append(run_id)
    return chain[-1] if len(chain) > 1 else None


def add_note(error: RunError, note: str) -> None:
    """End an error's text with such a note. It goes into a fact if one fits, so that older clients show it too."""
    if note and isinstance(error, InvalidTransitionError):
        error.advice = (error.advice or f"it is {error.status}") + note
        error.args = (error.run_id, error.command, error.status, error.advice)
    else:
        error._addition += note


async def name_successor(readers: ReaderPool, error: RunError) -> None:
    """Let the error of a rejected action name the successor of its run, if that has one."""
    note = await readers.read_small(lambda reader: note_on_successor(reader.query, reader.find(error.run_id)), ())
    add_note(error, note)


async def note_from_snapshots(engine: Engine, run: RunSnapshot) -> str:
    """Return such a note in a client, which has rejected an action by itself and may have no database."""
    newest = run
    while newest.successor and newest.status in _CONTINUED:
        newest = (await engine.get(newest.successor)).read()
    return "" if newest is run else f"; it continues as run {newest.id}"
