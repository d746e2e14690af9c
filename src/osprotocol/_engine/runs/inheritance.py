"""Copies the kept records of a run into the journal of its retry or fork."""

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
from osprotocol._runtime.replay.finished_cleanups import warning_about
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.interruptions import entries_for
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.events import ACCEPTED, KEY, PATCH, RUN
from osprotocol._store import messages
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode


def inherit(transaction: Transaction, key: int, source: RunState, events: list[Event], kept: History) -> None:
    """Give a new run the chapter of `source`, its kept and reusable records, and the messages that these consumed."""
    chapters.continue_in_chapter(transaction, key, source.key, events)
    _warn_of_doubts(transaction, key, source, kept)
    _name_source_in_failures(source, kept)
    for command in _copying(kept):
        transaction.apply(key, command)
    reusable = {record.position for record in kept.reusable}
    messages.inherit_consumed(transaction, source.key, key, set(kept.recorded), reusable)


def _name_source_in_failures(source: RunState, kept: History) -> None:
    """Keep the text of each error as it was. It names its run, and the code may have passed it to a step."""
    for record in (*kept.recorded.values(), *kept.reusable):
        failure = None if record.kind == "child" else record.failure
        if failure is not None:
            record.set_value(encode({RUN: source.id, **failure}))


def _copying(kept: History) -> Iterator[c.TakeOver]:
    """Yield the commands after which a new journal reads as this history."""
    answers = tuple(c.Entry(ANSWERED, None, answer.name, value=answer.value) for answer in kept.call_answers.values())
    if answers:
        yield c.TakeOver(answers)
    yield from _copying_leftovers(kept)
    values = {**kept.patches, **kept.markers.stored}
    patches = tuple(c.Entry(PATCH, *patch, value=values[patch]) for patch in sorted(values, key=str))
    if kept.recorded or patches:
        yield c.TakeOver((*_entries(kept.recorded.values()), *patches))
    running = (step for position, step in kept.interrupted.items() if position not in kept.late)
    if unknown := tuple(entries_for(running, kept.crashes)):
        yield c.TakeOver(unknown)


def _copying_leftovers(kept: History) -> Iterator[c.TakeOver]:
    """Yield the commands for the records without a position. Each layer is written and set aside at once."""
    if kept.markers.discarded:  # they leave no record, but the new run has to know that it repeats something
        yield c.TakeOver(forgotten=tuple(kept.markers.discarded))
    # Unfinished steps first: they let the new run recognize the same call, and keep its idempotency key.
    for code, layer in _layers(_unfinished_steps(kept)):
        yield c.TakeOver(_entries(layer.values()), forgotten=tuple(layer), code=code)
    for code, layer in _layers(kept.reusable):
        yield c.TakeOver(_entries(layer.values()), offered=tuple(layer), code=code)


def _unfinished_steps(kept: History) -> Iterable[Recorded]:
    """Return the newest try of each step that has no outcome to keep, or whose position must not give its key again.

    Each copy lets one call of the new run take its idempotency key. So the copy of a try that was executed again
    would give that key to a second call, and would be passed on to every later retry.
    """
    executed_again = set(map(_call_of, (*kept.recorded.values(), *kept.reusable)))
    displaced = (step for step in kept.displaced.values() if _call_of(step) not in executed_again)
    undone = (step for step in kept.undone if id(step) not in kept.reusable.by_id)
    newest: dict[object, Recorded] = {}
    for step in (*displaced, *undone):
        call_with_key = _call_of(step), step.key
        newest.pop(call_with_key, None)  # to keep the order of the tries
        newest[call_with_key] = step
    return newest.values()


def _call_of(record: Recorded) -> tuple[str, str, str | None, str | None]:
    return record.position, record.kind, record.name, record.digest


def _warn_of_doubts(transaction: Transaction, key: int, source: RunState, kept: History) -> None:
    """Log to a new run which of the work that it keeps may be incomplete, and which finished work it may repeat."""
    warnings = [late.reuse_warning for late in kept.reusable if late.is_unverified]
    if kept.discarded_results and is_retry(transaction.state(key)):
        warnings += warnings_for_retry(kept)
    if kept.finished_cleanups:
        warnings.append(warning_about(kept.finished_cleanups))
    if cleanup_problem(source) is not None:
        warnings.append(f"the unfinished cleanup of run {source.id} may have undone steps that this run keeps")
    for text in dict.fromkeys(warnings):
        transaction.log(LogRow(key, transaction.now, "warning", text, 1))


class _Layer(NamedTuple):
    """Records that one command can copy: they have one code version, and each has another position."""

    code: str | None
    record_by_position: dict[str, Recorded]


class _NumberedEntry(NamedTuple):
    number: int  # of the event that it copies
    entry: c.Entry


def _layers(records: Iterable[Recorded]) -> list[_Layer]:
    """Group records into layers, each with one code version and at most one record per position."""
    layers: dict[tuple[str | None, int], dict[str, Recorded]] = {}
    depths = Counter[tuple[str | None, str]]()
    for record in records:
        depths[record.code, record.position] += 1
        depth = depths[record.code, record.position]
        layers.setdefault((record.code, depth), {})[record.position] = record
    return [_Layer(code, layer) for (code, _), layer in layers.items()]


def _entries(records: Iterable[Recorded]) -> tuple[c.Entry, ...]:
    """Return the journal entries of operations, in their original order."""
    entries = [numbered for record in records for numbered in _entries_of(record)]
    return tuple(numbered.entry for numbered in sorted(entries, key=lambda numbered: numbered.number))


def _entries_of(record: Recorded) -> Iterator[_NumberedEntry]:
    if (begun := record.begun) is not None:
        started = c.Entry("step.started", record.position, record.name, record.stored_digest, value=begun.value)
        if record.kind != "step":
            yield _NumberedEntry(
                begun.number, started._replace(type=begun.type, name=begun.name, started_at=begun.started_at)
            )
        elif record.run_id is not None:
            yield _NumberedEntry(begun.number, started)
        elif record.completed is None:
            yield _NumberedEntry(
                begun.number, started._replace(value=None if record.key is None else encode({KEY: record.key}))
            )
    if record.completed is not None:
        last = record.completed
        # With a start time: a record without one means that an outcome was reused.
        started_at = last.started_at or last.at
        outcome = c.Entry(
            last.type, last.position, last.name, record.stored_digest, started_at, last.value, last.at, last.title
        )
        yield _NumberedEntry(last.number, outcome)
        for name, digest in record.accepted:
            yield _NumberedEntry(last.number, c.Entry(ACCEPTED, last.position, name, digest))
