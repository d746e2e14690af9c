"""Adds a hint to the error for an action on a run that has been retried or forked.

A retry or fork (the run's *successor*) has a new id, and people often keep using the old one. The old run has ended, so
the action is rejected. The error then ends with a *note* that names the run that the caller probably means, such as ";
it was retried as run ID".

Inside a read or a transaction, call `note_on_successor` and then `add_note`. `add_successor_note` does both with a read
of its own. `note_from_snapshots` is for the command line, which may have no database.
"""

from collections.abc import Callable
from typing import Any

from osprotocol._lifecycle.state import RunState
from osprotocol._values.json import decode
from osprotocol.engine import Engine
from osprotocol.errors import InvalidTransitionError, RequestError, RunError
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
lazy from osprotocol._store.reader_pool import ReaderPool

REJECTIONS = (InvalidTransitionError, RequestError)
"""The errors that an action on an ended run raises."""
_CONTINUED_STATUSES = (RunStatus.FAILED, RunStatus.CANCELLED)
"""The statuses of a run whose successor counts as its continuation."""


def note_on_successor(rows: Callable[..., list[tuple[Any, ...]]], state: RunState | None) -> str:
    """Return the note that names the newest retry of a run, or else its fork.

    The note is empty unless the run failed or was cancelled, and has a successor that still exists. `rows` returns the
    rows of a named query.
    """
    if state is None or state.successor is None or state.status not in _CONTINUED_STATUSES:
        return ""
    if retry := _newest_retry(rows, state):
        return f"; it was retried as run {retry}"
    # `successor` is "" if that run was deleted, and None if there never was one.
    return f"; it was forked as run {state.successor}" if state.successor else ""


def _newest_retry(rows: Callable[..., list[tuple[Any, ...]]], state: RunState) -> str | None:
    """Return the id of the newest run that descends from a run through retries alone; None if there is none."""
    retry_chain = [state.id]
    # A retry or fork inherits the `seed` of its source, so the query finds them all, as (key, id, origin). Sorting by
    # key puts each run after the run that it was made from.
    for _, run_id, origin_json in sorted(rows("runs_from_seed", state.seed)):
        origin = decode(origin_json)
        if origin["kind"] == "retry" and origin["runId"] in retry_chain:
            retry_chain.append(run_id)
    return retry_chain[-1] if len(retry_chain) > 1 else None


def add_note(error: RunError, note: str) -> None:
    """Append a note to an error's text.

    In an `InvalidTransitionError` the note becomes part of the field `advice`, so that HTTP clients, which build the
    text from the fields, show it too.
    """
    if note and isinstance(error, InvalidTransitionError):
        error.advice = (error.advice or f"it is {error.status}") + note
        # Keep `args` in step with the fields.
        error.args = (error.run_id, error.command, error.status, error.advice)
    else:
        # An error prints its `_addition` after its text (`errors/root.py`).
        error._addition += note


async def add_successor_note(readers: ReaderPool, error: RunError) -> None:
    """Add the note about the successor of the error's run to the error, if that run has a successor."""
    # The empty tuple is `needs`, which lets the read share its round trips with others.
    note = await readers.read_small(lambda reader: note_on_successor(reader.query, reader.find(error.run_id)), ())
    add_note(error, note)


async def note_from_snapshots(engine: Engine, run: RunSnapshot) -> str:
    """Return a note that names the last successor of a run; empty if it has none.

    This is for a client that has rejected an action itself. It uses only `Engine`, because it may have no database.
    """
    newest = run
    while newest.successor and newest.status in _CONTINUED_STATUSES:
        # `read` turns the engine's result into a `RunSnapshot`.
        newest = (await engine.get(newest.successor)).read()
    return "" if newest is run else f"; it continues as run {newest.id}"
