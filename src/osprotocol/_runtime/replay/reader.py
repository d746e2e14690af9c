"""Builds a `History` from a run's events. `_READERS` says what each type of event adds."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from osprotocol._lifecycle.calls import ANSWERED
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.formats import FIRST_FORMAT, SAFE_RECOVERY, STOPPED_WORK
from osprotocol._lifecycle.positions import is_position
from osprotocol._lifecycle.state import Event
from osprotocol._lifecycle.step_limits import STEP_QUEUED
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.interruptions import calls_in, crash_at
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.summaries import Accept, DeliveredCancel
from osprotocol._runtime.stored.events import (
    ACCEPTED,
    ANSWERS,
    BEGINNINGS,
    CANCEL,
    COMPLETIONS,
    CRASH,
    KEY,
    LATE,
    MISMATCHED,
    PATCH,
    RENAME,
    SAGA_FACTS,
    SAGA_OUTCOMES,
    SETTING_ASIDE,
    THREADS,
    TIMER_SHIFTS,
    set_aside_by,
)
from osprotocol._runtime.subjects import index_identical_calls
from osprotocol._store.published import PUBLISHED
from osprotocol._values.json import decode, decode_or, encode
from osprotocol._values.large import has_large_value, placeholder_in
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import STEPS_RUNNING

_MAY_REUSE = COMPLETIONS | {"child.started"}
"""The events that may take a reusable record. A child run that starts may continue an earlier one."""
_UNORDERED = SAGA_FACTS | {"value.recorded"}
"""Code gets these at once, and not in their turn."""
_WITH_KEY = frozenset(("step.started", "step.retrying", "step.failed"))
_NO_CODES: frozenset[str] = frozenset()


def read_journal(events: Sequence[Event]) -> History:
    """Return the history in the events of a chapter.

    Raises:
        CorruptDatabaseError: a record has an invalid position, or a retry does not say what it forgets.
    """
    history = History()
    JournalReader(history, {}).read(events)
    return history


class JournalReader:
    """Reads a journal in order, and knows who wrote the events that it has reached.

    Args:
        history: to which it adds them.
        source_version_by_former: today's edition of the reader's code, by the one that releases up to 0.4.0 recorded for it.
    """

    def __init__(self, history: History, source_version_by_former: Mapping[str | None, str]) -> None:
        self._history = history
        self._source_version_by_former = source_version_by_former
        # Of the newest claim; see `Recorded`.
        self._code: str | None = None
        self._source_version: str | None = None
        self._format = FIRST_FORMAT
        self._attempt = 0
        # The records were copied from another run, so none of them executed a step again.
        self._is_inherited = False

    def read(self, events: Sequence[Event]) -> None:
        """Add the next events. It raises as `read_journal` does."""
        self._history.counts.add(events)
        for event in events:
            if (read_event := _READERS.get(event.type)) is not None:
                read_event(self, event)

    def _respelled(self, source_version: str | None) -> str | None:
        """Return a recorded code or edition as it is computed today, if it is that of the reader's code."""
        return self._source_version_by_former.get(source_version, source_version)

    # ------------------------------------------------------ claims and attempts

    def _started(self, event: Event) -> None:
        self._history.input = event.value

    def _continued(self, event: Event) -> None:
        self._history.input = event.value
        self._history.chapter = int(event.name or 0)

    def _claimed(self, event: Event) -> None:
        claim = decode(event.value)
        if self._is_inherited:
            self._end_attempt()
            self._is_inherited = False
        self._code = claim.get("code")
        self._source_version = claim.get("edition", self._code)
        if self._source_version in self._source_version_by_former:
            self._code = self._respelled(self._code)
            self._source_version = self._respelled(self._source_version)
        self._attempt = claim.get("attempt", 1)
        self._format = claim.get("format", FIRST_FORMAT)
        if self._format == FIRST_FORMAT:
            self._history.has_old_claim = True

    def _parked(self, event: Event) -> None:
        fields = decode_or(event.value, dict, {})
        self._history.was_idle = "undelivered" not in fields
        if "lost" in fields:
            self._note_crash(event)

    def _recovered(self, event: Event) -> None:
        if decode_or(event.value, dict, {}).get("deaths"):
            self._note_crash(event)

    def _note_crash(self, event: Event) -> None:
        if not self._source_version:
            return  # its code is unknown, so no change of it can be seen
        history = self._history
        crash = crash_at(event, self._source_version, history.recorded, history.answered)
        if self._format < SAFE_RECOVERY:
            crash.lenient_source_versions.append(self._source_version)
        history.crashes += (crash,)

    def _set_aside(self, event: Event) -> None:
        history = self._history
        forgotten, offered = set_aside_by(event)
        code_of_source = self._respelled(decode(event.value).get("code"))
        if code_of_source is not None:  # they were inherited from another run
            for record in filter(None, map(history.recorded.get, (*forgotten, *(offered or ())))):
                record.code = record.source_version = code_of_source
        history.set_aside(forgotten, offered)
        history.retry_event = event.number
        history.interruption_event = 0
        history.was_idle = False
        self._end_attempt()
        self._is_inherited = event.type == "run.offered"

    def _end_attempt(self) -> None:
        self._history.earlier_patches = {name for _, name in self._history.patches}

    def _interrupted(self, event: Event) -> None:
        self._history.interruption_event = event.number

    def _cancel_delivered(self, event: Event) -> None:
        history = self._history
        history.order.append(CANCEL)
        history.cancel = DeliveredCancel(event.at, self._format, event.number)
        history.was_idle = False
        history.forget_interruptions()

    # --------------------------------------------------------------- operations

    def _begun(self, event: Event) -> None:
        if event.position is None:
            return  # a request about the whole run
        if event.type == "request.reused":
            self._drop_carried(decode(event.value)["requestId"])
        operation = self._operation_of(event, event.position)
        operation.begun = event
        if event.type == "step.retrying":
            operation.retries += 1

    def _completed(self, event: Event) -> None:
        history = self._history
        history.was_idle = False
        if event.position is None:
            return
        self._operation_of(event, event.position).completed = event
        if event.type not in _UNORDERED:
            history.order.append(event.position)
            if history.crashes:
                history.note_outcome(event.position)

    def _operation_of(self, event: Event, position: str) -> Recorded:
        """Return the operation that a record belongs to, and add it if this is its first."""
        history = self._history
        called = Recorded(event.type.partition(".")[0], event.name, event.digest, self._code, self._source_version)
        if called.details.identical_calls:
            index_identical_calls(called.details.identical_calls, history.identical_calls)
        if position in history.interrupted:
            self._end_interruption(position, event.name)
        if history.mismatched_codes or history.accepts.unused:
            self._end_mismatch()
        known = history.recorded.get(position)
        reused = self._take_reused(event, called, known) if history.reusable.by_id else None
        if known is None or known.gives_way_to(called):
            self._add_operation(event, called, reused)
            known = called
        else:
            known.take_details_of(called)
        known.attempt = self._attempt
        if reused is not None:
            known.note_reuse_of(reused)
            history.note_reuse(reused)
        known.format = self._format
        if event.type in _WITH_KEY:
            _read_key(event, known)
        return known

    def _add_operation(self, event: Event, added: Recorded, reused: Recorded | None) -> None:
        """Give an event's position to its operation."""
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

    def _take_reused(self, event: Event, called: Recorded, known: Recorded | None) -> Recorded | None:
        """Remove and return the reusable record whose outcome an event has taken, if there is one."""
        if self._is_inherited and event.type == "child.started":
            return None  # it is a copy, and an equal child run among the reusable ones belongs to another call
        is_open = known is None or (known.is_in_doubt and (called.name, called.digest) in known.accepted)
        was_executed = event.started_at is not None
        if is_open and not was_executed and event.type in _MAY_REUSE:
            return self._history.reusable.take_for(event, called.digest)
        if known is not None and known.is_attention:
            self._end_doubt(known.position, called)
            return self._take_accepted(known, called.kind) if event.type in _MAY_REUSE else None
        return None

    def _take_accepted(self, attention: Recorded, kind: str) -> Recorded | None:
        """Remove the records that a person has accepted in answer to a request, and return the last."""
        taken = None
        for name, digest in attention.accepted:
            taken = self._history.reusable.take(attention.position, kind, name, digest)
        return taken

    def _end_doubt(self, position: str, called: Recorded) -> None:
        """Note that a person has settled the step of an earlier attempt, so that no later call is taken for it."""
        reusable = self._history.reusable
        for step in (*reusable.at(position), *reusable.with_digest(called.name or "", called.digest or "")):
            if step.is_in_doubt and step.name == called.name:
                reusable.remove(step)
                return

    def _take_undone(self, position: str, step: Recorded) -> None:
        """Note that a step was executed again. An interrupted one may have got other arguments."""
        history = self._history
        undone = history.undone.take(position, "step", step.name, step.digest)
        if undone is None:
            if edited := history.undone.interrupted(step.name or "", position):
                history.undone.remove(edited[0])
        elif (late := history.reusable.identical_call_of(undone)) is not None:
            history.reusable.remove(late)  # it came too late for this attempt, and belongs to no other call

    def _carried(self, event: Event) -> None:
        self._history.carried += (Recorded("request", event.name, event.digest, begun=event),)

    def _drop_carried(self, request_id: str) -> None:
        carried = self._history.carried
        self._history.carried = tuple(request for request in carried if request.request_id != request_id)

    # ----------------------------------------------- steps that were cut off

    def _steps_running(self, event: Event) -> None:
        history = self._history
        if event.name is not None:  # a crash that a retry has inherited
            history.crashes += (crash_at(event, self._respelled(event.name), {}, {}),)
        for step in calls_in(event, self._code):
            tells_more = step.digest or step.position not in history.interrupted
            if tells_more and step.position not in history.recorded:
                self._end_interruption(step.position, step.name)
                history.interrupted[step.position] = step
                step.format = self._format
                step.source_version = self._respelled(step.source_version)

    def _end_interruption(self, position: str, name: str | None) -> None:
        """Forget the interrupted step at a position. If another operation has taken its place, it keeps its key."""
        history = self._history
        step = history.interrupted.pop(position, None)
        if step is None or not step.digest:
            return
        is_displaced = step.name != name and not step.accepted
        if is_displaced:
            history.displaced.setdefault(position, step)
            history.undone.add(step)

    def _late_result(self, event: Event) -> None:
        history = self._history
        history.discarded_results += _discarded_steps(event)
        late = _late_step(event, self._code)
        if late is None or history.markers.is_discarded(late.position):
            return
        index_identical_calls(late.details.identical_calls, history.identical_calls)
        is_awaiting_retry = history.undone.identical_call_of(late) is not None and late.position not in history.recorded
        if not is_awaiting_retry or late.is_unverified:
            history.late[late.position] = late
        elif history.reusable.identical_call_of(late) is None:  # several tries may have finished
            history.reusable.add(late)

    # --------------------------------------------------- mismatches and people

    def _mismatched(self, event: Event) -> None:
        fields = decode(event.value)
        self._history.mismatched_codes |= {fields["code"], fields.get("inputCode", fields["code"])}

    def _end_mismatch(self) -> None:
        """Note that the run has got past the point at which it had stopped."""
        self._history.mismatched_codes = _NO_CODES
        self._history.accepts = self._history.accepts._replace(unused={})

    def _answered(self, event: Event) -> None:
        self._history.note_answer(event)
        if event.name == "attention" and decode(event.value)["outcome"] == "answered":
            self._history.mismatched_codes = _NO_CODES  # a person wants every code version to try again

    def _accepted(self, event: Event) -> None:
        if event.name == CRASH:
            self._accept_crashes(event.digest)
            return
        history = self._history
        accepts = history.accepts
        position = event.position or ""
        if event.name == RENAME:
            accepts = accepts._replace(renames=(*accepts.renames, (RENAME, event.digest)))
        if known := history.recorded.get(position) or history.interrupted.get(position):
            known.accept(event.name, event.digest)
            if event.value is not None:  # by a person, and not inherited from another run
                accepts = accepts._replace(
                    unused={**accepts.unused, position: Accept(self._source_version, event.value)}
                )
        elif position == "input":
            accepts = accepts._replace(covers_input=True)
        history.accepts = accepts

    def _accept_crashes(self, source_version: str | None) -> None:
        for crash in self._history.crashes:
            crash.source_versions.append(self._respelled(source_version))
            if source_version and self._format < STOPPED_WORK:  # of the worker that asked
                crash.lenient_source_versions.append(source_version)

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


_READERS: dict[str, Callable[[JournalReader, Event], None]] = {
    "run.started": JournalReader._started,
    CONTINUED: JournalReader._continued,
    "run.claimed": JournalReader._claimed,
    "run.parked": JournalReader._parked,
    "run.recovered": JournalReader._recovered,
    **dict.fromkeys(SETTING_ASIDE, JournalReader._set_aside),
    "run.cancelling": JournalReader._interrupted,
    "run.timed-out": JournalReader._interrupted,
    CANCEL: JournalReader._cancel_delivered,
    **dict.fromkeys(BEGINNINGS, JournalReader._begun),
    **dict.fromkeys(COMPLETIONS | SAGA_FACTS | SAGA_OUTCOMES, JournalReader._completed),
    "request.carried": JournalReader._carried,
    STEPS_RUNNING: JournalReader._steps_running,
    LATE: JournalReader._late_result,
    MISMATCHED: JournalReader._mismatched,
    **dict.fromkeys(ANSWERS, JournalReader._answered),
    ACCEPTED: JournalReader._accepted,
    **dict.fromkeys(TIMER_SHIFTS, JournalReader._timers_shifted),
    **dict.fromkeys(THREADS, JournalReader._thread_noted),
    STEP_QUEUED: JournalReader._step_queued,
    PATCH: JournalReader._patch_taken,
    PUBLISHED: JournalReader._published,
    ANSWERED: JournalReader._call_answered,
}


def _read_key(event: Event, operation: Recorded) -> None:
    """Give a step the idempotency key in its record, if that has one."""
    may_have_key = operation.kind == "step" and KEY in (event.value or "")  # spares decoding most records
    if may_have_key:
        fields = decode(event.value)
        operation.key = fields.get(KEY) if isinstance(fields, dict) else None


def _discarded_steps(event: Event) -> tuple[Recorded, ...]:
    """Return the step of a late result if it returned after it had seen its stop signal; otherwise nothing."""
    fields = decode(event.value)
    if not isinstance(fields, dict) or fields.get("finished") is not False:
        return ()
    return (Recorded("step", event.name, fields.get("digest"), begun=event._replace(position=fields["key"])),)


def _late_step(event: Event, code: str | None) -> Recorded | None:
    """Return the step whose late result an event has, as if that had come in time; None if the step failed."""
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
