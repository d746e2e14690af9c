"""Builds a `History` from the events of a run's journal.

`_HANDLER_BY_EVENT_TYPE` maps each type of event to the method that adds it to the history; events of other types are
only counted. The handlers are named after their events. The central one is `_record_for`, which combines the events of
one operation into a *record* (`Recorded`).

The reader also repeats the bookkeeping of earlier passes. A retry moves records from their positions to two *pools*:
`History.reusable` for outcomes that a call may reuse, and `History.undone` for steps that are executed again. When a
later event shows that a call has *taken* such a record, the reader removes it from its pool, so that no second call
gets it. `history.py` defines the pools and the other attributes.

- An *inherited* event is a copy that a retry or fork got from its source run; see `_engine/runs/inheritance.py`.
- An *interrupted* step is one of which the journal says only that it was running.
- A step *in doubt* is an at-most-once step that has started and has no outcome.
- A *late result* is one that a step returned after the run had stopped waiting for it.
- An *accept* is a person's answer that lets a record count for a call that differs from it.
"""

from collections.abc import Callable, Sequence

from osprotocol._legacy.events import CurrentByFormer, upcast
from osprotocol._lifecycle.calls import ANSWERED
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.formats import FIRST_FORMAT, NEWEST_FORMAT
from osprotocol._lifecycle.positions import is_position
from osprotocol._lifecycle.state import Event
from osprotocol._lifecycle.step_limits import STEP_QUEUED
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.interruptions import crash_at, running_steps_in
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.summaries import Accept, DeliveredCancel
from osprotocol._runtime.stored.events import (
    ACCEPTED,
    ACCEPTED_CRASH,
    ACCEPTED_RENAME,
    ANSWER_EVENTS,
    CANCEL,
    IDEMPOTENCY_KEY_FIELD,
    LATE_RESULT,
    MISMATCHED,
    OUTCOME_EVENTS,
    PATCH,
    SAGA_FACTS,
    SAGA_OUTCOMES,
    SET_ASIDE_EVENTS,
    START_EVENTS,
    THREAD_EVENTS,
    TIMER_SHIFTS,
    set_aside_by,
)
from osprotocol._runtime.subjects import index_identical_calls
from osprotocol._store.published import PUBLISHED
from osprotocol._values.json import decode, decode_or, encode
from osprotocol._values.large import has_large_value, placeholder_in
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import STEPS_RUNNING

_REUSING_EVENTS = OUTCOME_EVENTS | {"child.started"}
"""The events that may use up a reusable record. A child run that starts may continue an earlier one."""
_UNORDERED_EVENTS = SAGA_FACTS | {"value.recorded"}
"""The outcomes that the code gets at once, instead of in journal order. They are left out of `History.order`."""
_EVENTS_WITH_KEY = frozenset(("step.started", "step.retrying", "step.failed"))
"""The events whose value may have the step's idempotency key."""
_NO_CODES: frozenset[str] = frozenset()


def read_journal(events: Sequence[Event]) -> History:
    """Return the history that the events of one chapter describe.

    Raises:
        CorruptDatabaseError: a record has an invalid position, or a retry does not say what it forgets.
    """
    history = History()
    JournalReader(history, current_by_former={}).read(events)
    return history


class JournalReader:
    """Adds events to a history in journal order, and tracks which claim wrote the events that it is reading.

    Args:
        history: the history to fill.
        current_by_former: is passed to `upcast`.
    """

    def __init__(self, history: History, current_by_former: CurrentByFormer) -> None:
        self._history = history
        self._current_by_former = current_by_former
        # These four describe the newest claim. Each record gets a copy; see the attributes of `Recorded`.
        self._code: str | None = None
        self._source_version: str | None = None
        self._format = FIRST_FORMAT
        self._attempt = 0
        # True from a "run.offered" event until the next claim. The records in between were copied from another run, so
        # none of them means that a step was executed again.
        self._is_inherited = False

    def read(self, events: Sequence[Event]) -> None:
        """Add the next events to the history. This may be called repeatedly, and raises as `read_journal` does."""
        self._history.counts.add(events)
        for event in upcast(events, self._current_by_former):
            if (read_event := _HANDLER_BY_EVENT_TYPE.get(event.type)) is not None:
                read_event(self, event)

    # ------------------------------------------------------ claims and attempts

    def _started(self, event: Event) -> None:
        self._history.input = event.value

    def _continued(self, event: Event) -> None:
        """Begin a later chapter. The event's name is the chapter's number."""
        self._history.input = event.value
        self._history.chapter = int(event.name or 0)

    def _claimed(self, event: Event) -> None:
        """Note the code, format and attempt of the worker that writes the following events."""
        claim = decode(event.value)
        # The copied events end here. The patches among them were taken by an earlier attempt.
        if self._is_inherited:
            self._end_attempt()
            self._is_inherited = False
        self._code = claim.get("code")
        # "edition" is the stored name of the source version.
        self._source_version = claim.get("edition", self._code)
        self._attempt = claim.get("attempt", 1)
        self._format = claim["format"]
        self._history.oldest_claim_format = min(self._history.oldest_claim_format, self._format)

    def _parked(self, event: Event) -> None:
        """Note whether the parked code had seen all outcomes, and add a crash if the claim was lost."""
        fields = decode_or(event.value, dict, {})
        self._history.was_idle = "undelivered" not in fields
        if "lost" in fields:
            self._note_crash(event)

    def _recovered(self, event: Event) -> None:
        """Add a crash for a run that was taken from a dead worker, unless the run's count of deaths is zero."""
        if decode_or(event.value, dict, {}).get("deaths"):
            self._note_crash(event)

    def _note_crash(self, event: Event) -> None:
        if not self._source_version:
            return  # The crashed code is unknown, so a change of code cannot be detected.
        history = self._history
        history.crashes += (crash_at(event, self._source_version, self._format, history.recorded, history.answered),)

    def _set_aside(self, event: Event) -> None:
        """Apply the event of a retry or fork, which takes records from their positions and begins a new attempt."""
        history = self._history
        forgotten, offered = set_aside_by(event)
        fields = decode(event.value)
        code_of_source = fields.get("code")
        if code_of_source is not None:  # The records were inherited, and this code wrote them in the source run.
            for record in filter(None, map(history.recorded.get, (*forgotten, *offered))):
                record.code = record.source_version = code_of_source
        history.set_aside(forgotten, offered, keeps_answers="keepsAnswers" in fields)
        history.retry_event_number = event.number
        history.interruption_event_number = 0
        history.was_idle = False
        self._end_attempt()
        self._is_inherited = event.type == "run.offered"

    def _end_attempt(self) -> None:
        """Count all patches so far as taken by earlier attempts."""
        self._history.earlier_patches = {name for _, name in self._history.patches}

    def _interrupted(self, event: Event) -> None:
        """Note that a cancel or the run's timeout has reached the attempt."""
        self._history.interruption_event_number = event.number

    def _cancel_delivered(self, event: Event) -> None:
        history = self._history
        history.order.append(CANCEL)
        history.cancel = DeliveredCancel(event.at, self._format, event.number)
        history.was_idle = False
        history.forget_interruptions()

    # --------------------------------------------------------------- operations

    def _begun(self, event: Event) -> None:
        """Add an event that starts an operation, or another try of a step."""
        if event.position is None:
            return  # A request about the whole run is not an operation of the code.
        if event.type == "request.reused":
            self._drop_carried(decode(event.value)["requestId"])
        operation = self._record_for(event, event.position)
        operation.begun = event
        if event.type == "step.retrying":
            operation.retries += 1

    def _completed(self, event: Event) -> None:
        """Add the outcome of an operation, and append it to the order of delivery."""
        history = self._history
        history.was_idle = False
        if event.position is None:
            return
        self._record_for(event, event.position).completed = event
        if event.type not in _UNORDERED_EVENTS:
            history.order.append(event.position)
            if history.crashes:
                history.note_outcome(event.position)

    def _record_for(self, event: Event, position: str) -> Recorded:
        """Return the record of the operation that an event belongs to, and create it if the event is its first.

        Any record of an earlier attempt that the event has used up is removed from its pool. The caller stores the
        event itself in the record.
        """
        history = self._history
        # The record as this event alone describes it. Its kind is the first word of the type, as "step" in
        # "step.failed".
        from_event = Recorded(event.type.partition(".")[0], event.name, event.digest, self._code, self._source_version)
        if from_event.details.identical_calls:
            index_identical_calls(from_event.details.identical_calls, history.identical_calls)
        if position in history.interrupted:
            self._end_interruption(position, event.name)
        # A new record shows that the run is no longer stopped at a mismatch.
        # An accept is unused from the person's answer until the run's next record.
        if history.mismatched_codes or history.accepts.unused:
            self._end_mismatch()
        record = history.recorded.get(position)
        reused = self._take_reused(event, from_event, record) if history.reusable.by_id else None
        if record is None or record.is_replaced_by(from_event):
            self._add_operation(event, from_event, reused)
            record = from_event
        else:
            record.update_details_from(from_event)
        record.attempt = self._attempt
        if reused is not None:
            record.note_reuse_of(reused)
            history.note_reuse(reused)
        record.format = self._format
        if event.type in _EVENTS_WITH_KEY:
            _read_key(event, record)
        return record

    def _add_operation(self, event: Event, added: Recorded, reused: Recorded | None) -> None:
        """Put a new record at the event's position, in place of any record there whose outcome no code has seen.

        `reused` is the record of an earlier attempt whose outcome the operation has taken, if there is one.
        """
        history = self._history
        position = event.position or ""
        if not is_position(position):
            raise CorruptDatabaseError("journal", f"record {event.number} has an invalid position: {position!r:.50}")
        if position in history.recorded:
            history.replace(position)
        if reused is not None:
            added.begun = reused.begun
        elif history.undone.by_id and added.kind == "step" and not self._is_inherited:
            self._take_undone(position, added)
        history.recorded[position] = added

    def _take_reused(self, event: Event, from_event: Recorded, existing: Recorded | None) -> Recorded | None:
        """Remove and return the reusable record whose outcome an event has taken; None if it has taken none.

        Args:
            event: the event that is being read.
            from_event: a record with the event's kind, name and digest.
            existing: the record that is already at the event's position, if any.
        """
        if self._is_inherited and event.type == "child.started":
            return None  # The event is a copy, so an equal child run in the pool belongs to another call.
        # The position can take an earlier outcome if it is empty, or if a person has accepted one for its step in
        # doubt.
        can_take_outcome = existing is None or (
            existing.is_in_doubt and (from_event.name, from_event.digest) in existing.accepted
        )
        # An outcome without a start time was reused.
        was_executed = event.started_at is not None
        if can_take_outcome and not was_executed and event.type in _REUSING_EVENTS:
            return self._history.reusable.take_for(event, from_event.digest)
        # A person was asked about this call, so the answer says which record it has taken.
        if existing is not None and existing.is_attention:
            self._drop_resolved_step(existing.position, from_event)
            return self._take_accepted(existing, from_event.kind) if event.type in _REUSING_EVENTS else None
        return None

    def _take_accepted(self, attention: Recorded, kind: str) -> Recorded | None:
        """Remove the reusable records that a person has accepted in answer to an attention request.

        Return the last of them, or None.
        """
        taken = None
        for name, digest in attention.accepted:
            taken = self._history.reusable.take(attention.position, kind, name, digest)
        return taken

    def _drop_resolved_step(self, position: str, from_event: Recorded) -> None:
        """Remove the step in doubt that a person has decided about, so that no later call is matched with it.

        That step is an at-most-once step of an earlier attempt. It has the name of `from_event`, and its position or
        digest.
        """
        reusable = self._history.reusable
        for step in (*reusable.at(position), *reusable.with_digest(from_event.name or "", from_event.digest or "")):
            if step.is_in_doubt and step.name == from_event.name:
                reusable.remove(step)
                return

    def _take_undone(self, position: str, step: Recorded) -> None:
        """Remove the earlier try of a step that was executed again from `History.undone`.

        If no try has the same digest, an interrupted try of the same name is removed, since its arguments may have
        changed.
        """
        history = self._history
        undone = history.undone.take(position, "step", step.name, step.digest)
        if undone is None:
            if edited := history.undone.interrupted(step.name or "", position):
                history.undone.remove(edited[0])
        elif (late := history.reusable.find_same_call(undone)) is not None:
            history.reusable.remove(late)  # The result came too late for this attempt, and belongs to no other call.

    def _carried(self, event: Event) -> None:
        """Add a request that was carried over from the previous chapter."""
        self._history.carried += (Recorded("request", event.name, event.digest, begun=event),)

    def _drop_carried(self, request_id: str) -> None:
        """Remove a carried request that a call of this chapter has continued."""
        carried = self._history.carried
        self._history.carried = tuple(request for request in carried if request.request_id != request_id)

    # ----------------------------------------------- steps that were cut off

    def _steps_running(self, event: Event) -> None:
        """Add the running steps that have no record to `History.interrupted`."""
        history = self._history
        if event.name is not None:  # An inherited crash has its source version as the event's name.
            history.crashes += (crash_at(event, event.name, NEWEST_FORMAT, recorded={}, answered={}),)
        for step in running_steps_in(event, self._code):
            # An entry that has only a name must not replace an earlier entry, which may have a digest.
            adds_information = step.digest or step.position not in history.interrupted
            if adds_information and step.position not in history.recorded:
                self._end_interruption(step.position, step.name)
                history.interrupted[step.position] = step
                step.format = self._format

    def _end_interruption(self, position: str, name: str | None) -> None:
        """Remove the interrupted step at `position`, because the operation `name` has been recorded there.

        If that is a different operation, the step moves to `History.undone`, so that it keeps its idempotency key.
        """
        history = self._history
        step = history.interrupted.pop(position, None)
        if step is None or not step.digest:
            return
        is_displaced = step.name != name and not step.accepted
        if is_displaced:
            history.displaced.setdefault(position, step)
            history.undone.add(step)

    def _late_result(self, event: Event) -> None:
        """Add a late result, so that a retry can reuse it instead of executing the step again."""
        history = self._history
        # The event has a usable result, or says that the result was discarded, or neither, as for a late failure.
        history.discarded_results += _discarded_steps(event)
        late = _late_step(event, self._code)
        if late is None or history.markers.is_discarded(late.position):
            return
        index_identical_calls(late.details.identical_calls, history.identical_calls)
        # If a retry has already set the step aside and not yet executed it again, the result is reusable at once.
        # Otherwise it waits in `late` until a retry sets its position aside.
        is_awaiting_retry = history.undone.find_same_call(late) is not None and late.position not in history.recorded
        if not is_awaiting_retry or late.is_unverified:
            history.late[late.position] = late
        elif history.reusable.find_same_call(late) is None:  # Several tries may finish late; keep the first.
            history.reusable.add(late)

    # --------------------------------------------------- mismatches and people

    def _mismatched(self, event: Event) -> None:
        """Note the code versions that did not match the journal."""
        fields = decode(event.value)
        self._history.mismatched_codes |= {fields["code"], fields.get("inputCode", fields["code"])}

    def _end_mismatch(self) -> None:
        """Clear the mismatched code versions and unused accepts, since the run has continued."""
        self._history.mismatched_codes = _NO_CODES
        self._history.accepts = self._history.accepts._replace(unused={})

    def _answered(self, event: Event) -> None:
        self._history.note_answer(event)
        if event.name == "attention" and decode(event.value)["outcome"] == "answered":
            self._history.mismatched_codes = _NO_CODES  # After a person's answer, every code version may try again.

    def _accepted(self, event: Event) -> None:
        """Note that a person has accepted a difference between the code and the journal.

        The event is about a crash, a renamed field, the record at its position, or the run's input.
        """
        if event.name == ACCEPTED_CRASH:
            self._accept_crashes(event.digest)
            return
        history = self._history
        accepts = history.accepts
        position = event.position or ""
        if event.name == ACCEPTED_RENAME:
            accepts = accepts._replace(renames=(*accepts.renames, (ACCEPTED_RENAME, event.digest)))
        if record := history.recorded.get(position) or history.interrupted.get(position):
            record.accept(event.name, event.digest)
            if event.value is not None:  # An accept that was inherited from another run has no value.
                accepts = accepts._replace(
                    unused={**accepts.unused, position: Accept(self._source_version, event.value)}
                )
        elif position == "input":
            accepts = accepts._replace(covers_input=True)
        history.accepts = accepts

    def _accept_crashes(self, source_version: str | None) -> None:
        """Let the code with this source version continue after all crashes so far."""
        for crash in self._history.crashes:
            crash.source_versions.append(source_version)
            crash.formats.append(self._format)

    # -------------------------------------------------------------- other facts

    def _timers_shifted(self, event: Event) -> None:
        self._history.note_shift(event)

    def _step_queued(self, event: Event) -> None:
        self._history.note_queued(event)

    def _thread_noted(self, event: Event) -> None:
        self._history.note_thread(event)

    def _patch_taken(self, event: Event) -> None:
        self._history.note_patch(event.position or "", event.name or "", event.value)

    def _published(self, event: Event) -> None:
        self._history.note_published(event.name or "", event.value or "")

    def _call_answered(self, event: Event) -> None:
        self._history.call_answers[decode(event.value or "")["message"]] = event


_HANDLER_BY_EVENT_TYPE: dict[str, Callable[[JournalReader, Event], None]] = {
    "run.started": JournalReader._started,
    CONTINUED: JournalReader._continued,
    "run.claimed": JournalReader._claimed,
    "run.parked": JournalReader._parked,
    "run.recovered": JournalReader._recovered,
    **dict.fromkeys(SET_ASIDE_EVENTS, JournalReader._set_aside),
    "run.cancelling": JournalReader._interrupted,
    "run.timed-out": JournalReader._interrupted,
    CANCEL: JournalReader._cancel_delivered,
    **dict.fromkeys(START_EVENTS, JournalReader._begun),
    **dict.fromkeys(OUTCOME_EVENTS | SAGA_FACTS | SAGA_OUTCOMES, JournalReader._completed),
    "request.carried": JournalReader._carried,
    STEPS_RUNNING: JournalReader._steps_running,
    LATE_RESULT: JournalReader._late_result,
    MISMATCHED: JournalReader._mismatched,
    **dict.fromkeys(ANSWER_EVENTS, JournalReader._answered),
    ACCEPTED: JournalReader._accepted,
    **dict.fromkeys(TIMER_SHIFTS, JournalReader._timers_shifted),
    **dict.fromkeys(THREAD_EVENTS, JournalReader._thread_noted),
    STEP_QUEUED: JournalReader._step_queued,
    PATCH: JournalReader._patch_taken,
    PUBLISHED: JournalReader._published,
    ANSWERED: JournalReader._call_answered,
}


def _read_key(event: Event, operation: Recorded) -> None:
    """Set a step's idempotency key from its event, if the event has one."""
    # Searching the text first avoids decoding most events.
    may_have_key = operation.kind == "step" and IDEMPOTENCY_KEY_FIELD in (event.value or "")
    if may_have_key:
        fields = decode(event.value)
        operation.key = fields.get(IDEMPOTENCY_KEY_FIELD) if isinstance(fields, dict) else None


def _discarded_steps(event: Event) -> tuple[Recorded, ...]:
    """Return the step of a late result if it returned after seeing its stop signal; otherwise an empty tuple."""
    fields = decode(event.value)
    if not isinstance(fields, dict) or fields.get("finished") is not False:
        return ()
    # In a late result, the field "key" has the step's position.
    return (Recorded("step", event.name, fields.get("digest"), begun=event._replace(position=fields["key"])),)


def _late_step(event: Event, code: str | None) -> Recorded | None:
    """Return a late result as the record of a step that completed in time; None if the event has no result."""
    fields = decode(event.value)
    if not isinstance(fields, dict) or "result" not in fields:
        return None
    text = event.value or ""
    value = placeholder_in(text) if has_large_value(text) else encode(fields["result"])
    step = Recorded("step", event.name, fields.get("digest") or None, code)
    step.is_unverified = not fields.get("finished")
    step.completed = event._replace(
        type="step.completed",
        position=str(fields.get("key")),
        digest=step.digest,
        value=value,
        title=fields.get("title"),
    )
    return step
