"""Copies the records that a retry or fork keeps from its source into the new run's journal.

`kept_records.py` decides what is kept, and returns it as a `History`. This module turns that history back into
`InheritJournal` commands, so that reading the new journal yields the same history, and the new run does not need the
source's journal.

A history has records at positions, which are replayed, and *leftovers*, which have lost their positions. A *reusable*
leftover gives its outcome to the same call. An *undone* step is executed again with the same idempotency key. A
*displaced* step has used the key of its position, so a different step there needs another key. See `History` for
details.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from osprotocol._engine.runs import chapters
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.calls import ANSWERED
from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.operations.steps.discarded_results import is_retry, warnings_for_retry
from osprotocol._runtime.replay.finished_cleanups import cleanup_warning
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.interruptions import entries_for_retry
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.events import ACCEPTED, FAILED_RUN_FIELD, IDEMPOTENCY_KEY_FIELD, PATCH
from osprotocol._store import messages
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode


def inherit(transaction: Transaction, key: int, source: RunState, events: list[Event], kept: History) -> None:
    """Give a new run the current chapter of `source`, the kept records, and the messages that those have received.

    Args:
        transaction: the commit that creates the new run.
        key: the key of the new run.
        source: the run that is retried or forked.
        events: the events of the source's current chapter.
        kept: the records to copy. Its failures are changed in place.
    """
    chapters.continue_in_chapter(transaction, key, source.key, events)
    _log_warnings(transaction, key, source, kept)
    _name_source_in_failures(source, kept)
    for command in _copy_commands(kept):
        transaction.apply(key, command)
    reusable = {record.position for record in kept.reusable}
    messages.inherit_consumed(transaction, source.key, key, set(kept.recorded), reusable)


def _name_source_in_failures(source: RunState, kept: History) -> None:
    """Add the id of `source` to each kept failure that does not have the id of an earlier run yet.

    An error's text names its run, and the code may have passed that text to a step. So the new run has to replay the
    error with the same text.
    """
    for record in (*kept.recorded.values(), *kept.reusable):
        failure = None if record.kind == "child" else record.failure
        if failure is not None:
            record.set_value(encode({FAILED_RUN_FIELD: source.id, **failure}))


def _copy_commands(kept: History) -> Iterator[c.InheritJournal]:
    """Yield the commands after which reading the new run's journal yields the history `kept`."""
    answers = tuple(c.Entry(ANSWERED, None, answer.name, value=answer.value) for answer in kept.call_answers.values())
    if answers:
        yield c.InheritJournal(answers)
    yield from _copy_commands_for_leftovers(kept)
    value_by_patch = {**kept.patches, **kept.markers.stored}
    # Patches and markers are both stored as `PATCH` events. Sorting by text only makes the order reproducible.
    patches = tuple(
        c.Entry(PATCH, position, name, value=value_by_patch[position, name])
        for position, name in sorted(value_by_patch, key=str)
    )
    if kept.recorded or patches:
        yield c.InheritJournal((*_entries(kept.recorded.values()), *patches))
    # Pass on which steps were or may have been running, except for the steps whose results arrived late.
    running = (step for position, step in kept.interrupted.items() if position not in kept.late)
    if interruptions := tuple(entries_for_retry(running, kept.crashes)):
        yield c.InheritJournal(interruptions)


def _copy_commands_for_leftovers(kept: History) -> Iterator[c.InheritJournal]:
    """Yield the commands that copy the leftovers of a history.

    A journal can only record an operation at a position. So each command writes a layer of records, and sets them aside
    at once by listing their positions as forgotten or offered.
    """
    # Discarded sagas leave no records, but the new run has to know that it repeats something.
    if kept.markers.discarded:
        yield c.InheritJournal(forgotten=tuple(kept.markers.discarded))
    # The unfinished steps come first. They let the new run recognize the same call, and keep its idempotency key.
    for code, layer in _layers(_unfinished_steps(kept)):
        yield c.InheritJournal(_entries(layer.values()), forgotten=tuple(layer), code=code)
    for code, layer in _layers(kept.reusable):
        yield c.InheritJournal(_entries(layer.values()), offered=tuple(layer), code=code)


def _unfinished_steps(kept: History) -> Iterable[Recorded]:
    """Return the undone and displaced steps to copy: the newest record for each call and idempotency key.

    Each copy lets one call of the new run take its idempotency key. So a displaced step that was executed again is left
    out. Its copy would give that key to a second call, and would be passed on to every later retry.
    """
    executed_again = set(map(_call_of, (*kept.recorded.values(), *kept.reusable)))
    displaced = (step for step in kept.displaced.values() if _call_of(step) not in executed_again)
    # An undone step that is also reusable is copied with the reusable records.
    undone = (step for step in kept.undone if id(step) not in kept.reusable.by_id)
    newest: dict[object, Recorded] = {}
    for step in (*displaced, *undone):
        call_with_key = _call_of(step), step.key
        newest.pop(call_with_key, None)  # moves the entry to the end, so the tries stay in order
        newest[call_with_key] = step
    return newest.values()


def _call_of(record: Recorded) -> tuple[str, str, str | None, str | None]:
    """Return the values that identify a record's call at its position."""
    return record.position, record.kind, record.name, record.digest


def _log_warnings(transaction: Transaction, key: int, source: RunState, kept: History) -> None:
    """Log warnings to the new run about kept work that may be incomplete, and finished work that it may repeat."""
    warnings = [late.reuse_warning for late in kept.reusable if late.is_unverified]
    if kept.discarded_results and is_retry(transaction.state(key)):
        warnings += warnings_for_retry(kept)
    if kept.finished_cleanups:
        warnings.append(cleanup_warning(kept.finished_cleanups))
    if cleanup_problem(source) is not None:
        warnings.append(f"the unfinished cleanup of run {source.id} may have undone steps that this run keeps")
    for text in dict.fromkeys(warnings):
        transaction.log(LogRow(key, transaction.now, "warning", text, attempt=1))


class _Layer(NamedTuple):
    """Records that one command can copy, because they have the same code version and different positions."""

    code: str | None
    record_by_position: dict[str, Recorded]


class _NumberedEntry(NamedTuple):
    number: int  # the number of the source's event that the entry copies
    entry: c.Entry


def _layers(records: Iterable[Recorded]) -> list[_Layer]:
    """Group records into layers, each with one code version and at most one record per position.

    Several attempts may have left a record at the same position. The second such record goes into the second layer of
    its code version, and so on.
    """
    layers: dict[tuple[str | None, int], dict[str, Recorded]] = {}
    depths = Counter[tuple[str | None, str]]()
    for record in records:
        depths[record.code, record.position] += 1
        depth = depths[record.code, record.position]
        layers.setdefault((record.code, depth), {})[record.position] = record
    return [_Layer(code, layer) for (code, _), layer in layers.items()]


def _entries(records: Iterable[Recorded]) -> tuple[c.Entry, ...]:
    """Return the journal entries that copy some records, in the order of the original events."""
    entries = [numbered for record in records for numbered in _entries_of(record)]
    return tuple(numbered.entry for numbered in sorted(entries, key=lambda numbered: numbered.number))


def _entries_of(record: Recorded) -> Iterator[_NumberedEntry]:
    """Yield the entries that copy one record: its start, its outcome, and its `ACCEPTED` events.

    An `ACCEPTED` event names a changed call for which the record may stand too.

    The start of a completed step is left out, unless the step is a `ctx.start`, whose start event has the id of the
    started run. The start of an unfinished step keeps only its idempotency key.
    """
    if (begun := record.begun) is not None:
        started = c.Entry("step.started", record.position, record.name, record.stored_digest, value=begun.value)
        if record.kind != "step":
            opening = started._replace(type=begun.type, name=begun.name, started_at=begun.started_at)
            yield _NumberedEntry(begun.number, opening)
        elif record.run_id is not None:  # a `ctx.start`
            yield _NumberedEntry(begun.number, started)
        elif record.completed is None:
            key_only = None if record.key is None else encode({IDEMPOTENCY_KEY_FIELD: record.key})
            yield _NumberedEntry(begun.number, started._replace(value=key_only))
    if record.completed is not None:
        last = record.completed
        # Always set a start time, because an outcome without one means that it was reused from a leftover.
        started_at = last.started_at or last.at
        outcome = c.Entry(
            last.type, last.position, last.name, record.stored_digest, started_at, last.value, last.at, last.title
        )
        yield _NumberedEntry(last.number, outcome)
        for name, digest in record.accepted:
            yield _NumberedEntry(last.number, c.Entry(ACCEPTED, last.position, name, digest))
