"""Copies the records that a retry or fork keeps from its source into the new run's journal.

`kept_records.py` decides what is kept, and returns it as a `History` (`_runtime/replay/history.py`). This module is the
inverse of `_runtime/replay/reader.py`: it turns that history into `InheritJournal` commands, so that reading the new
journal yields the same history, and the new run does not need the source's journal.

A *record* is what the journal says about one operation: a start event (`begun`), an outcome event (`completed`), or
both. The records in `History.recorded` have positions, and are replayed. The *leftovers* have lost their positions:

- `reusable`: the outcome goes to the same call, at any position. Such a record is copied as *offered*.
- `undone`: the step is executed again, with the same idempotency key. It is copied as *forgotten*. This has nothing to
  do with the undos of a saga.
- `displaced`: the step has used the idempotency key of its position, so a different step there needs another key. It is
  copied as forgotten too.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from osprotocol._engine.runs import chapters
from osprotocol._legacy.late_results import reuse_warning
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
    error with the same text. The failure of a child run is left as it is.
    """
    for record in (*kept.recorded.values(), *kept.reusable):
        failure = None if record.kind == "child" else record.failure
        if failure is not None:
            # `**failure` comes last, so an id that the failure already has wins.
            record.set_value(encode({FAILED_RUN_FIELD: source.id, **failure}))


def _copy_commands(kept: History) -> Iterator[c.InheritJournal]:
    """Yield the commands after which reading the new run's journal yields the history `kept`.

    The leftovers must come before the records that keep their positions. A leftover is written at its old position and
    then set aside, which would also remove a kept record that was already there.
    """
    # The answers that the source has given to calls from outside. They have no position, hence the None.
    answers = tuple(c.Entry(ANSWERED, None, answer.name, value=answer.value) for answer in kept.call_answers.values())
    if answers:
        yield c.InheritJournal(answers)
    yield from _copy_commands_for_leftovers(kept)
    value_by_patch = {**kept.patches, **kept.markers.stored}
    # A patch is a `ctx.patched` that returned True, and a marker is a fact of the runtime. Both are stored as `PATCH`
    # events. Sorting by text only makes the order reproducible.
    patches = tuple(
        c.Entry(PATCH, position, name, value=value_by_patch[position, name])
        for position, name in sorted(value_by_patch, key=str)
    )
    if kept.recorded or patches:
        yield c.InheritJournal((*_entries(kept.recorded.values()), *patches))
    # Pass on which steps were running (`interrupted`), or may have been when a worker died (`crashes`). A step in
    # `late` is left out: it returned after the run had stopped waiting, so its result is known.
    running = (step for position, step in kept.interrupted.items() if position not in kept.late)
    if interruptions := tuple(entries_for_retry(running, kept.crashes)):
        yield c.InheritJournal(interruptions)


def _copy_commands_for_leftovers(kept: History) -> Iterator[c.InheritJournal]:
    """Yield the commands that copy the leftovers of a history.

    A journal can only record an operation at a position. So each command writes a layer of records, followed by a
    ``run.offered`` event that lists their positions as forgotten or offered. At that event, the reader sets the records
    aside. Until the next claim, it then takes all records for copies, and not for steps that were executed again.
    """
    # These are the positions of the rolled-back sagas whose records a retry has dropped. The new run has to know that
    # it repeats something there.
    if kept.markers.discarded:
        yield c.InheritJournal(forgotten=tuple(kept.markers.discarded))
    # The unfinished steps come first. They let the new run recognize the same call, and keep its idempotency key.
    for code, layer in _layers(_unfinished_steps(kept)):
        yield c.InheritJournal(_entries(layer.values()), forgotten=tuple(layer), code=code)
    for code, layer in _layers(kept.reusable):
        yield c.InheritJournal(_entries(layer.values()), offered=tuple(layer), code=code)


def _unfinished_steps(kept: History) -> Iterable[Recorded]:
    """Return the undone and displaced steps to copy: the newest record for each call and idempotency key.

    Each copy lets one call of the new run take over the step's idempotency key. A displaced step that was executed
    again has already passed its key on, and is left out, or two calls would get the same key.
    """
    executed_again = set(map(_call_of, (*kept.recorded.values(), *kept.reusable)))
    displaced = (step for step in kept.displaced.values() if _call_of(step) not in executed_again)
    # An undone step that is also reusable is copied with the reusable records.
    undone = (step for step in kept.undone if id(step) not in kept.reusable.by_id)
    newest: dict[object, Recorded] = {}
    for step in (*displaced, *undone):
        # `step.key` is the idempotency key; None if that derives from the position.
        call_with_key = _call_of(step), step.key
        newest.pop(call_with_key, None)  # moves the entry to the end, so the tries stay in order
        newest[call_with_key] = step
    return newest.values()


def _call_of(record: Recorded) -> tuple[str, str, str | None, str | None]:
    """Return the values that identify a record's call at its position."""
    return record.position, record.kind, record.name, record.digest


def _log_warnings(transaction: Transaction, run_key: int, source: RunState, kept: History) -> None:
    """Log warnings to the new run about kept work that may be incomplete, and finished work that it may repeat."""
    warnings = [reuse_warning(record) for record in kept.reusable if record.is_unverified]
    # These steps returned after they had seen their stop signal. A fork is meant to repeat steps, and needs no warning.
    if kept.discarded_results and is_retry(transaction.state(run_key)):
        warnings += warnings_for_retry(kept)
    # These calls may have undone work that the new run keeps.
    if kept.finished_cleanups:
        warnings.append(cleanup_warning(kept.finished_cleanups))
    if cleanup_problem(source) is not None:
        warnings.append(f"the unfinished cleanup of run {source.id} may have undone steps that this run keeps")
    for text in dict.fromkeys(warnings):
        transaction.log(LogRow(run_key, transaction.now, "warning", text, attempt=1))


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

    What is copied of the start depends on the record:

    - Not a step (a sleep, a request, a child run): the start event with its own type, name and value.
    - A `ctx.start`: ``step.started`` with its value, which has the id of the started run.
    - An unfinished step: ``step.started`` with only the idempotency key, or no value if the key derives from the
      position.
    - A completed step: nothing.

    An `ACCEPTED` event names a changed call for which a person has accepted the record too.
    """
    if (begun := record.begun) is not None:
        # `stored_digest` is the call's digest with its details, exactly as the journal has it.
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
        outcome_event = record.completed
        # Always set a start time, because an outcome without one means that it was reused from a leftover.
        started_at = outcome_event.started_at or outcome_event.at
        # The fields are type, position, name, digest, started_at, value, at and title. Passing `at` keeps the original
        # time.
        outcome = c.Entry(
            outcome_event.type,
            outcome_event.position,
            outcome_event.name,
            record.stored_digest,
            started_at,
            outcome_event.value,
            outcome_event.at,
            outcome_event.title,
        )
        yield _NumberedEntry(outcome_event.number, outcome)
        for name, digest in record.accepted:
            yield _NumberedEntry(outcome_event.number, c.Entry(ACCEPTED, outcome_event.position, name, digest))
