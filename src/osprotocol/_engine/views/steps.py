"""A run's operations (steps, sleeps, requests, child runs), from its journal and this process's running steps."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from typing import Any

from osprotocol._engine.views.checkpoints import ShownCheckpoint, shown_checkpoints
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.saga_records import ROLLED_BACK
from osprotocol._lifecycle.snapshot import readable_moment
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.step_limits import STEP_QUEUED
from osprotocol._lifecycle.undos import Undo, Undos
from osprotocol._runtime.stored.events import BEGINNINGS, CANCEL, COMPLETIONS, POSTPONED, SETTING_ASIDE, set_aside_by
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


class StepRecords:
    """Reads a run's events, in order; `records` has its operations in the order in which they began.

    Attributes:
        skipped: a record for each undo that was skipped, by a person or by the end of the run.
        may_have_checkpoints: whether an event has said that a step stores them.
        checkpoints: those that `listed` adds to the records.
    """

    def __init__(self) -> None:
        self.records: dict[str, StepRecord] = {}
        self.skipped: list[StepRecord] = []
        self.may_have_checkpoints = False
        self.checkpoints: list[ShownCheckpoint] = []
        self._undos = Undos()
        self._executing: set[str] = set()
        self._reusable: dict[str, StepRecord] = {}

    @reads_stored
    def read(self, event: Event) -> None:
        """Apply an event to the records."""
        self.may_have_checkpoints |= announces_checkpoints(event.type, event.name)
        for undo in self._undos.read_stored(event):
            self.skipped.append(_skipped(undo, event))
        if event.type in SETTING_ASIDE:
            self._set_aside(event)
        if self._restore_reused(event):
            return
        if event.type == STEPS_RUNNING:
            for facts in decode(event.value)["steps"]:
                self.add_running(facts)
        elif event.type in STEPS_OVER:
            is_final = event.status is not None and event.status.is_final
            self._interrupt([*self.records] if is_final else self._executing)
        elif event.type == POSTPONED or (event.type == STEP_QUEUED and event.position in self._executing):
            self._withdraw_start(event.position or "")
        elif event.type in BEGINNINGS | COMPLETIONS and event.type not in (CANCEL, "value.recorded"):
            self._record(event)

    def listed(self) -> list[StepRecord]:
        """Return all records, with their checkpoints."""
        return [*with_checkpoints(self.records.values(), self.checkpoints), *self.unrecorded()]

    def unrecorded(self) -> list[StepRecord]:
        """Return the records that end the list: steps of which only a checkpoint tells, and then the skipped undos.

        The journal lacks a step that was cut off in its first moments, and forgets one that a retry executes again.
        """
        missing = (checkpoint for checkpoint in self.checkpoints if checkpoint.position not in self.records)
        return [*map(self._record_of, missing), *self.skipped]

    def _record_of(self, checkpoint: ShownCheckpoint) -> StepRecord:
        key = checkpoint.position
        is_running = checkpoint.is_of_present_claim and key not in self._reusable
        return StepRecord(
            key=key,
            kind=self._kind_at(key, "step"),
            name=checkpoint.step,
            status="running" if is_running else "interrupted",
            checkpoint=checkpoint.value,
        )

    def _withdraw_start(self, key: str) -> None:
        """Forget the start of a try that has not begun after all."""
        self._executing.discard(key)
        if key in self.records and self.records[key].attempts == 1:
            del self.records[key]

    def _set_aside(self, event: Event) -> None:
        forgotten, offered = set_aside_by(event)
        # The next round of a saga has other positions, so the undone one can stay.
        forgotten = [key for key in forgotten if not self._undos.is_rolled_back(key)]
        gone = {key: self.records.pop(key, None) for key in (*forgotten, *(offered or ()))}
        self._reusable |= {key: record for key, record in gone.items() if record is not None}

    def _kind_at(self, key: str, kind: str) -> str:
        return "undo" if kind == "step" and self._undos.is_undo(key) else kind

    def _restore_reused(self, event: Event) -> bool:
        """If an event reuses an outcome from before a retry, restore its record and return True."""
        key = event.position
        if event.started_at is not None or event.type not in COMPLETIONS or key is None or key in self.records:
            return False
        known = self._reusable.pop(key, None)
        if known is None or known.name != event.name:
            return False
        self.records[key] = known
        return True

    def add_running(self, facts: dict[str, Any]) -> None:
        """Mark a step as running, from its `RunningStep.facts`."""
        key, progress = facts["key"], facts.get("progress")
        known = self.records.get(key)
        self.records[key] = StepRecord(
            key=key,
            kind=self._kind_at(key, "step"),
            name=facts["name"],
            title=facts.get("title"),
            status="running",
            attempts=facts["attempt"],
            started_at=datetime.fromisoformat(facts["startedAt"]) if known is None else known.started_at,
            arguments=None if known is None else known.arguments,
            progress=None if progress is None else ExecutionProgress(**progress),
        )
        self._executing.add(key)

    def _interrupt(self, keys: Iterable[str]) -> None:
        for key in keys:
            record = self.records.get(key)
            if record is not None and record.status == "running":
                self.records[key] = record.model_copy(update={"status": "interrupted"})
        self._executing.clear()

    def _record(self, event: Event) -> None:
        key = event.position
        if key is None:
            return
        self._executing.discard(key)
        known = self.records.get(key)
        if known is not None and known.kind in ("step", "undo") and event.type == "request.opened":
            return  # an attention request about the step's unknown outcome
        attempts = known.attempts if known is not None else 1
        arguments = decode_or(event.value, dict, {}).get("arguments") if event.type in _FAILURES else None
        record = StepRecord(
            key=key,
            kind=known.kind if known is not None else self._kind_at(key, event.type.partition(".")[0]),
            name=event.name or "",
            title=event.title,
            status="running",
            attempts=attempts + 1 if event.type == "step.retrying" else attempts,
            started_at=known.started_at if known is not None else to_datetime(event.started_at or event.at),
            arguments=known.arguments if arguments is None and known is not None else arguments,
        )
        if event.type == "step.started":
            self._executing.add(key)
        self.records[key] = record
        if event.type in COMPLETIONS:
            try:
                self.records[key] = _ended(record, event)
            except CorruptDatabaseError as damage:
                error = ErrorInfo(type=type(damage).__name__, message=str(damage))
                ended = {"status": "completed", "ended_at": readable_moment(event.at), "error": error}
                self.records[key] = record.model_copy(update=ended)


def _skipped(undo: Undo, event: Event) -> StepRecord:
    why = "a person answered skip" if event.type == ROLLED_BACK else "the run ended without it"
    return StepRecord(
        key=undo.position,
        kind="undo",
        name=undo.name,
        status="failed",
        attempts=0,
        ended_at=to_datetime(event.at),
        error=ErrorInfo(type="Skipped", message=why),
    )


@reads_stored
def _ended(record: StepRecord, event: Event) -> StepRecord:
    data, large = preview(event.value)
    failed = event.type == "step.failed" or (event.type == "child.completed" and data["status"] != "completed")
    error = None
    if failed:
        info = data if event.type == "step.failed" else (data.get("error") or {"type": "", "message": data["status"]})
        error = ErrorInfo(
            type=info["type"],
            message=info["message"],
            code=info.get("code"),
            details=item_details(items_in(data.get("details"))),
            traceback=info.get("traceback"),
        )
    attempts = data.get("attempts", record.attempts) if event.type == "step.failed" else record.attempts
    return record.model_copy(
        update={
            "status": "failed" if failed else "completed",
            "ended_at": to_datetime(event.at),
            "result": None if failed else (data.get("result") if event.type == "child.completed" else data),
            "large": large,
            "error": error,
            "attempts": attempts,
        }
    )._with_annex_of(event.value)


def with_checkpoints(records: Iterable[StepRecord], checkpoints: Iterable[ShownCheckpoint]) -> list[StepRecord]:
    """Return the records, each with its checkpoint unless it has completed."""
    value_by_step = {(checkpoint.position, checkpoint.step): checkpoint.value for checkpoint in checkpoints}

    def with_checkpoint(record: StepRecord) -> StepRecord:
        value = None if record.status == "completed" else value_by_step.get((record.key, record.name))
        return record if value is None else record.model_copy(update={"checkpoint": value})

    return list(map(with_checkpoint, records) if value_by_step else records)


def read_steps(reader: Reader, run: RunState) -> StepRecords:
    """Read the operations of a run's current chapter from its journal, and their checkpoints."""
    found = StepRecords()
    for row in reader.rows_for_display("events_of_run", (run.key, run.chapter - 1, ALL_ROWS)):
        with suppress(CorruptDatabaseError):  # the other records are still shown
            found.read(event_in_journal_row(row))
    if found.may_have_checkpoints:
        found.checkpoints = shown_checkpoints(reader, run)
    return found
