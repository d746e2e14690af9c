"""Builds the list of a run's operations (steps, sleeps, requests and child runs) from the events in its journal.

The list is for display only; replay has its own reader. In this file, an *event* is a row of the journal, and a
*record* is a `StepRecord`: one operation of any kind, whose `key` is its position. `read_steps` is the entry point.

A record is ``running`` from its first event until its outcome makes it ``completed`` or ``failed``. It becomes
``interrupted`` if the run is claimed again, parked or ended before that. Three things complicate this:

- A short step writes only its outcome. A longer one is listed in a ``steps.running`` event, and the engine adds the
  steps of its own process with `StepRecords.add_running`.
- A retry or fork *sets aside* the operations that it does not replay. Their records leave the list. A record returns
  if its outcome is reused at the same position; an outcome that is reused elsewhere gets a new record.
- A saga's *undos* are steps at positions that `UndoTracker` (`_lifecycle/undos.py`) recognizes.

`step_pages.py` builds the same records from a selection of the events. If `StepRecords.read` learns a type of event
that affects other positions than its own, that selection must include it.
"""

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from typing import Any

from osprotocol._engine.views.checkpoints import ShownCheckpoint, shown_checkpoints
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.saga_records import ROLLED_BACK
from osprotocol._lifecycle.snapshot import readable_datetime
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.step_limits import STEP_QUEUED
from osprotocol._lifecycle.undos import Undo, UndoTracker
from osprotocol._runtime.stored.events import (
    CANCEL,
    OUTCOME_EVENTS,
    POSTPONED,
    SET_ASIDE_EVENTS,
    START_EVENTS,
    set_aside_by,
)
from osprotocol._runtime.stored.markers import announces_checkpoints
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.rows import event_in_journal_row
from osprotocol._text.excerpts import item_details, items_in
from osprotocol._values.json import decode, decode_or, reads_stored
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import STEPS_OVER, STEPS_RUNNING, StepRecord
from osprotocol.protocol.large import preview
from osprotocol.protocol.snapshot import ErrorInfo, ExecutionProgress

_FAILURES = ("step.retrying", "step.failed")
"""The events of a failed try, which may include the step's arguments."""


class StepRecords:
    """Builds the records of a run's operations. Pass each event to `read` in order, and then call `to_list`.

    Attributes:
        records: the record of each operation by position, in the order in which the operations began.
        skipped: a record for each undo that was skipped, by a person or because the run ended.
        may_have_checkpoints: whether an event has announced that a step saves checkpoints.
        checkpoints: the checkpoints that `to_list` adds to the records. The caller sets them.
        _executing: the positions of the steps with a try in progress, according to the events so far.
        _reusable: by position, all records that a retry has set aside, even those that it executes again.
    """

    def __init__(self) -> None:
        self.records: dict[str, StepRecord] = {}
        self.skipped: list[StepRecord] = []
        self.may_have_checkpoints = False
        self.checkpoints: list[ShownCheckpoint] = []
        self._undos = UndoTracker()
        self._executing: set[str] = set()
        self._reusable: dict[str, StepRecord] = {}

    @reads_stored
    def read(self, event: Event) -> None:
        """Update the records with the next event, according to its type.

        - `SET_ASIDE_EVENTS` (a retry or fork) remove records.
        - `STEPS_RUNNING` (``steps.running``) marks the steps that it lists as running.
        - `STEPS_OVER` (the run was claimed, parked, recovered, retried or ended) interrupt what was running.
        - `POSTPONED` (``step.postponed``) and `STEP_QUEUED` take back the start of a try.
        - `START_EVENTS` (such as ``sleep.started``, and also ``step.retrying``) leave an operation running.
        - `OUTCOME_EVENTS` (such as ``step.completed`` and ``step.failed``) end an operation.

        Raises:
            CorruptDatabaseError: the event is damaged.
        """
        self.may_have_checkpoints |= announces_checkpoints(event.type, event.name)
        # The tracker must see every event. It returns the undos that this event shows to be skipped.
        for undo in self._undos.read_stored(event):
            self.skipped.append(_skipped_undo_record(undo, event))
        if event.type in SET_ASIDE_EVENTS:
            self._set_aside(event)
        if self._restore_reused(event):
            return
        if event.type == STEPS_RUNNING:
            for running_step in decode(event.value)["steps"]:
                self.add_running(running_step)
        elif event.type in STEPS_OVER:
            # No step is still executing after such an event. If the run has ended, its sleeps, requests and waits for
            # children are over too.
            is_final = event.status is not None and event.status.is_final
            self._interrupt([*self.records] if is_final else self._executing)
        # A step whose start is in the journal did not begin after all, or has to wait for its limit first.
        elif event.type == POSTPONED or (event.type == STEP_QUEUED and event.position in self._executing):
            self._withdraw_start(event.position or "")
        # ``value.recorded`` is the outcome of a call such as `ctx.now()`, which is not listed as an operation.
        elif event.type in START_EVENTS | OUTCOME_EVENTS and event.type not in (CANCEL, "value.recorded"):
            self._update_record(event)

    def to_list(self) -> list[StepRecord]:
        """Return all records with their checkpoints, followed by the result of `unrecorded`."""
        return [*with_checkpoints(self.records.values(), self.checkpoints), *self.unrecorded()]

    def unrecorded(self) -> list[StepRecord]:
        """Return the entries that are not in `records`: steps known only from a checkpoint, and then skipped undos.

        A step is missing from `records` if it was cut off in its first moments, or if a retry has set it aside to
        execute it again.
        """
        missing = (checkpoint for checkpoint in self.checkpoints if checkpoint.position not in self.records)
        return [*map(self._record_from_checkpoint, missing), *self.skipped]

    def _record_from_checkpoint(self, checkpoint: ShownCheckpoint) -> StepRecord:
        """Return a record for a step that is known only from its checkpoint."""
        position = checkpoint.position
        # The step is taken to be running if it saved under the run's present claim, and no retry has set it aside.
        is_running = checkpoint.is_from_current_claim and position not in self._reusable
        return StepRecord(
            key=position,
            kind=self._kind_at(position, "step"),
            name=checkpoint.step,
            status="running" if is_running else "interrupted",
            checkpoint=checkpoint.value,
        )

    def _withdraw_start(self, position: str) -> None:
        """Take back the start of a try that did not begin after all. The record stays if the step had earlier tries."""
        self._executing.discard(position)
        # `attempts` is the number of the current try, which each ``step.retrying`` raises.
        if position in self.records and self.records[position].attempts == 1:
            del self.records[position]

    def _set_aside(self, event: Event) -> None:
        """Move the records that the event of a retry or fork lists from `records` to `_reusable`."""
        # Both are lists of positions. The retry executes the forgotten operations again, and may reuse the outcomes of
        # the offered ones. The list treats both alike, since only a later event shows what was reused.
        forgotten, offered = set_aside_by(event)
        # A saga that is executed again uses new positions, so the records of its rolled-back round can stay.
        forgotten = [position for position in forgotten if not self._undos.is_rolled_back(position)]
        removed = {position: self.records.pop(position, None) for position in (*forgotten, *offered)}
        self._reusable |= {position: record for position, record in removed.items() if record is not None}

    def _kind_at(self, position: str, kind: str) -> str:
        """Return ``undo`` for a step that belongs to a rollback, and otherwise `kind`."""
        return "undo" if kind == "step" and self._undos.is_undo(position) else kind

    def _restore_reused(self, event: Event) -> bool:
        """Restore the earlier record if an event reuses an outcome from before a retry. Return whether it does."""
        position = event.position
        # A reused outcome, whether a result or a failure, was not executed here. So its event has no start time, and no
        # earlier event has made a record at its position. Any other event is rejected.
        if (
            event.started_at is not None
            or event.type not in OUTCOME_EVENTS
            or position is None
            or position in self.records
        ):
            return False
        earlier = self._reusable.pop(position, None)
        if earlier is None or earlier.name != event.name:
            return False
        self.records[position] = earlier
        return True

    def add_running(self, facts: dict[str, Any]) -> None:
        """Mark a step as executing. `facts` is the dict `RunningStep.facts`, from memory or from an event.

        This builds the record without `_running_record`, so a field that must last across tries is needed in both.
        """
        position, progress = facts["key"], facts.get("progress")
        previous = self.records.get(position)
        self.records[position] = StepRecord(
            key=position,
            kind=self._kind_at(position, "step"),
            name=facts["name"],
            title=facts.get("title"),
            status="running",
            attempts=facts["attempt"],
            started_at=datetime.fromisoformat(facts["startedAt"]) if previous is None else previous.started_at,
            arguments=None if previous is None else previous.arguments,
            progress=None if progress is None else ExecutionProgress(**progress),
        )
        self._executing.add(position)

    def _interrupt(self, positions: Iterable[str]) -> None:
        """Mark the running operations at these positions as interrupted, and note that no step is executing."""
        for position in positions:
            record = self.records.get(position)
            if record is not None and record.status == "running":
                self.records[position] = record.model_copy(update={"status": "interrupted"})
        self._executing.clear()

    def _update_record(self, event: Event) -> None:
        """Create or update the record of the operation that an event begins, retries or ends."""
        position = event.position
        if position is None:
            return
        self._executing.discard(position)
        previous = self.records.get(position)
        if previous is not None and previous.kind in ("step", "undo") and event.type == "request.opened":
            return  # this is an attention request about the step's unknown outcome, not an operation of its own
        # Every event first yields a running record. An event with an outcome then completes that record below.
        record = self._running_record(position, event, previous)
        if event.type == "step.started":
            self._executing.add(position)
        self.records[position] = record
        if event.type in OUTCOME_EVENTS:
            try:
                self.records[position] = _with_outcome(record, event)
            except CorruptDatabaseError as damage:
                # The outcome is unreadable, so it is unknown whether the operation has failed. It is shown as
                # completed, with the damage as its error.
                error = ErrorInfo(type=type(damage).__name__, message=str(damage))
                ended_fields = {"status": "completed", "ended_at": readable_datetime(event.at), "error": error}
                self.records[position] = record.model_copy(update=ended_fields)

    def _running_record(self, position: str, event: Event, previous: StepRecord | None) -> StepRecord:
        """Return an operation's record after an event, without any outcome. `previous` is its record so far."""
        arguments = decode_or(event.value, dict, {}).get("arguments") if event.type in _FAILURES else None
        if previous is None:
            kind = self._kind_at(position, event.type.partition(".")[0])  # "sleep" for "sleep.started"
            attempts = 1
            started_at: datetime | None = to_datetime(event.started_at or event.at)
        else:
            kind = previous.kind
            attempts = previous.attempts
            started_at = previous.started_at
            if arguments is None:
                arguments = previous.arguments
        return StepRecord(
            key=position,
            kind=kind,
            name=event.name or "",
            title=event.title,
            status="running",
            attempts=attempts + 1 if event.type == "step.retrying" else attempts,
            started_at=started_at,
            arguments=arguments,
        )


def _skipped_undo_record(undo: Undo, event: Event) -> StepRecord:
    """Return the record of an undo that was never executed. `event` is the end of the rollback or of the run."""
    message = "a person answered skip" if event.type == ROLLED_BACK else "the run ended without it"
    return StepRecord(
        key=undo.position,
        kind="undo",
        name=undo.name,
        status="failed",
        attempts=0,
        ended_at=to_datetime(event.at),
        error=ErrorInfo(type="Skipped", message=message),
    )


@reads_stored
def _with_outcome(record: StepRecord, event: Event) -> StepRecord:
    """Return a copy of a record with the result or error in the event that ended the operation."""
    # For a large value, `data` has only a preview, and `large` describes the whole. Otherwise `large` is None.
    data, large = preview(event.value)
    result = error = None
    attempts = record.attempts
    if event.type == "step.failed":
        # A step's event has the fields of the error at its top level.
        error = _error_info(data, data)
        attempts = data.get("attempts", attempts)
    elif event.type != "child.completed":
        result = data
    # ``child.completed`` is written however the child run has ended, and `status` says how.
    elif data["status"] == "completed":
        result = data.get("result")
    else:
        error = _error_info(data.get("error") or {"type": "", "message": data["status"]}, data)
    ended_fields = {
        "status": "completed" if error is None else "failed",
        "ended_at": to_datetime(event.at),
        "result": result,
        "large": large,
        "error": error,
        "attempts": attempts,
    }
    # `_with_type_metadata_of` attaches the event's type metadata to the record, since `data` is plain JSON.
    return record.model_copy(update=ended_fields)._with_type_metadata_of(event.value)


def _error_info(error_fields: dict[str, Any], event_data: dict[str, Any]) -> ErrorInfo:
    """Return the error of a step or child run.

    For a step, both arguments are the event's data. For a child run, `error_fields` is the ``error`` inside that data.
    """
    return ErrorInfo(
        type=error_fields["type"],
        message=error_fields["message"],
        code=error_fields.get("code"),
        # Of the stored details, only the descriptions of the failed items are shown.
        details=item_details(items_in(event_data.get("details"))),
        traceback=error_fields.get("traceback"),
    )


def with_checkpoints(records: Iterable[StepRecord], checkpoints: Iterable[ShownCheckpoint]) -> list[StepRecord]:
    """Return the records, with its checkpoint added to each step that has one and has not completed."""
    value_by_step = {(checkpoint.position, checkpoint.step): checkpoint.value for checkpoint in checkpoints}

    def with_checkpoint(record: StepRecord) -> StepRecord:
        value = None if record.status == "completed" else value_by_step.get((record.key, record.name))
        return record if value is None else record.model_copy(update={"checkpoint": value})

    return list(map(with_checkpoint, records) if value_by_step else records)


def read_steps(reader: Reader, run: RunState) -> StepRecords:
    """Build the records of a run's current chapter from its journal, and read their checkpoints."""
    steps = StepRecords()
    # `run.chapter` is the number of the chapter's first event, and the query begins after the number that it gets.
    for row in reader.rows_for_display("events_of_run", (run.key, run.chapter - 1, ALL_ROWS)):
        with suppress(CorruptDatabaseError):  # the other records are still shown
            steps.read(event_in_journal_row(row))
    if steps.may_have_checkpoints:
        steps.checkpoints = shown_checkpoints(reader, run)
    return steps
