"""`History`: what one chapter of a run has recorded, indexed for replay.

`reader.py` fills a history from the journal's events. A *record* (`Recorded` in `records.py`) combines the events of
one operation. A replay looks up each call of the code by its position in `History.recorded`, and delivers the outcomes
in `History.order`.

After a failure, the code may take another path, so a retry *sets aside* the failed operations and those that came after
them: their records lose their positions, and are matched by call instead. `retry_plan.py` chooses one of three fates:

- A *forgotten* operation loses its outcome, and is executed again. A step's record moves to `undone`, so that it keeps
  its idempotency key. A child's record moves to `reusable`, so that the new child run can continue the old one.
- An *offered* record moves to `reusable`, and its outcome goes to the call that repeats it.
- A saga that has rolled back is *discarded*: its records are dropped, and it begins again with new idempotency keys.
  For that its body, which is a branch, gets a higher *branch number*: ``3.3`` after ``3.1``, whose rollback
  was ``3.2``.

`undone` and `reusable` are the *pools*, and their records are *leftovers*. `undone` means "still to be done", and has
nothing to do with the *undos* of a saga. A *key* is always an idempotency key here. It derives from the step's
position, unless the step has its own in `Recorded.key`.

A *late result* is one that a step returned after the run had stopped waiting for it, for example after a timeout. An
at-most-once step is *in doubt* if it has started and its outcome is unknown, so that a person has to decide.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from copy import copy

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.formats import NEWEST_FORMAT
from osprotocol._lifecycle.positions import downstream_of, host_of, is_past, last_operation_by_branch
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.interruptions import Crash
from osprotocol._runtime.replay.marker_index import MarkerIndex
from osprotocol._runtime.replay.records import Recorded, ReusableRecords
from osprotocol._runtime.replay.saga_blocks import (
    SagaBlock,
    block_of,
    blocks_in,
    is_in_rollback,
    outermost_rolled_back,
    undos_by_block,
)
from osprotocol._runtime.replay.summaries import Accepts, DeliveredCancel, EventCounts, TimerShifts
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import (
    AbandonedSaga,
    DiscardedSaga,
    OfferedSaga,
    OldCode,
    UndoneCall,
    UnreadAnswer,
    is_marker,
    parse_marker,
)
from osprotocol._runtime.subjects import IdenticalCallIndex, index_identical_calls
from osprotocol._values.json import decode, encode

_MARKERS_KEPT_AFTER_DISCARD = DiscardedSaga, OfferedSaga, UndoneCall
"""The markers that are kept even inside a discarded saga, because they describe it to later attempts."""


class History:
    """The contents of one chapter's journal. The running pass does not add its own operations to `recorded`.

    The sections of the class have different callers:

    - The running pass asks the *queries*, and consumes *what is used once*.
    - `reader.py` adds the *new facts* from the journal, and assigns simple attributes directly. The pass adds a few
      facts as they happen, such as markers.
    - The methods under *positions* move records, for the pass and for `_engine/runs/`. `reader.py` repeats these moves,
      except `admit_interrupted`, when it reads their events. So a change also affects how existing journals are read.
    - The last section is for `_engine/runs/kept_records.py`, which reduces an ended run's history to what a retry or
      fork gets.

    The operations:
        recorded: the record of each operation, by position.
        order: the positions of the recorded outcomes, oldest first, with `CANCEL` where a cancel was delivered.
        interrupted: the steps of which the journal says only that they were running, by position.
        crashes: the crashes after which it is unknown which steps had begun.
        carried: the requests of the previous chapter whose answers no code has seen.

    What earlier attempts have left:
        retry_event_number: the number of the event that ended the previous attempt; 0 if there was none.
        reusable: the records that have lost their position, and are reused if the code makes the same call.
        undone: the steps that were executed but have no outcome that counts. The same call executes such a step again,
            with the same idempotency key.
        displaced: for each position that a step has lost, the first such step. It has used the key that derives from
            the position, so a different step there must get another key.
        late: the late results, as records of completed steps, by position. A retry may reuse them.
        finished_cleanups: for a new run, the calls that may have undone work that the run keeps.
        earlier_patches: the names of the patches that earlier attempts took.

    What the code has stored besides its operations:
        patches: an ordered set of the ``(position, name)`` pairs at which `ctx.patched` returned True.
        markers: the facts that the runtime itself has stored at positions.
        identical_calls: what distinguishes the identical calls in a `ctx.host`.
        published: the newest record of each state that the run has published, by name.
        call_answers: the event with the code's answer to each call from outside the run, by the number of its message.

    What has happened to the run:
        input: the JSON with which the chapter began; None once `take_input` has returned it.
        chapter: the number of the chapter, counted from 1.
        answered: the event that closed the newest request at a position, or reported the end of the child run there, by
            position. The code may not have received that outcome yet.
        discarded_results: the steps that returned after they had seen their stop signal; unrelated to sagas.
        answered_holds: the ids of the answered attention requests that were about the whole run.
        held_children: the events which say that the cleanup of a child run needs attention.
        abandoned_threads: the event of each abandoned thread that undos may have to wait for, by the thread's id.
        queued_steps: the positions of the steps that have waited for a limit; None if there are none.
        mismatched_codes: the code versions that did not match the journal at the run's current point.
        interruption_event_number: the number of the newest event with which a cancel or the run's timeout reached this
            attempt; 0 if neither has. It is unrelated to the `interrupted` steps.
        was_idle: whether the code had seen all outcomes when the run was last parked, and none has been added since.
        oldest_claim_format: the lowest journal format among the workers that have executed this chapter.
        accepts: the differences between the code and the journal that people have accepted.
        cancel: when the code received the cancel, if it has.
        counts: the number of events of each type.
        timer_shifts: the pauses and skipped retry delays that have moved the run's timers.
    """

    # These defaults are shared by all instances, so they are replaced and never changed in place.
    crashes: tuple[Crash, ...] = ()
    carried: tuple[Recorded, ...] = ()
    discarded_results: tuple[Recorded, ...] = ()
    finished_cleanups: tuple[Recorded, ...] = ()
    retry_event_number = 0
    earlier_patches: Set[str] = frozenset()
    input: str | None = None
    chapter = 1
    answered_holds: frozenset[str] = frozenset()
    held_children: tuple[Event, ...] = ()
    abandoned_threads: Mapping[str, Event] = frozendict()
    queued_steps: set[str] | None = None
    mismatched_codes: frozenset[str] = frozenset()
    interruption_event_number = 0
    was_idle = False
    oldest_claim_format = NEWEST_FORMAT
    accepts = Accepts()
    cancel = DeliveredCancel()
    timer_shifts = TimerShifts()
    _reached: dict[str, int] | None = None
    """The cached result of `last_operation_by_branch` for `recorded`, which `has_passed` computes on its first call.

    No method resets it, so `has_passed` is only for the running pass, which begins after the journal has been read.
    """

    def __init__(self) -> None:
        self.recorded: dict[str, Recorded] = {}
        self.order: list[str] = []
        self.interrupted: dict[str, Recorded] = {}
        self.reusable = ReusableRecords()
        self.undone = ReusableRecords()
        self.displaced: dict[str, Recorded] = {}
        self.late: dict[str, Recorded] = {}
        self.patches: dict[tuple[str, str], None] = {}
        self.markers = MarkerIndex()
        self.identical_calls: IdenticalCallIndex = {}
        self.published: dict[str, str] = {}
        self.call_answers: dict[int, Event] = {}
        self.answered: dict[str, Event] = {}
        self.counts = EventCounts()

    # ------------------------------------------------------------------ queries

    @property
    def has_leftovers(self) -> bool:
        """Whether `reusable` or `undone` has a record that no call has taken yet."""
        return bool(self.reusable.by_id or self.undone.by_id)

    @property
    def has_operations(self) -> bool:
        """Whether the history has any record of an operation, with or without a position."""
        return bool(self.recorded) or self.has_leftovers

    @property
    def has_open_saga(self) -> bool:
        """Whether a block of `ctx.saga` has begun, and has neither completed nor rolled back."""
        return any(block.is_open for block in self.saga_blocks().values())

    def saga_blocks(self) -> dict[str, SagaBlock]:
        """Return the blocks of `ctx.saga` by position. If the run has any, each call scans all records."""
        return blocks_in(self.recorded) if self.counts[saga_records.STARTED] else {}

    def saga_branch_at(self, position: str) -> int:
        """Return the branch number for the body of a saga that begins at `position` and has no record there."""
        return self.markers.saga_branch_at(position)

    def is_key_used(self, position: str) -> bool:
        """Return whether the idempotency key that derives from `position` may already have been used.

        It may if a different step was called there, or if the position was in a saga that a retry has discarded.
        """
        return position in self.displaced or self.markers.is_discarded(position)

    def with_operations(self, recorded: dict[str, Recorded], order: list[str]) -> History:
        """Return a shallow copy of the history with another `recorded` and `order`. Everything else is shared."""
        view = copy(self)
        view.recorded = recorded
        view.order = order
        view._reached = None
        return view

    def has_passed(self, position: str) -> bool:
        """Return whether an earlier pass has recorded an operation at `position`, or one that comes after it."""
        if self._reached is None:
            self._reached = last_operation_by_branch(self.recorded)
        return is_past(self._reached, position)

    def has_child_ended(self, position: str) -> bool:
        """Return whether the end of the child run at a position is reported. A request may have had that position."""
        event = self.answered.get(position)
        return event is not None and event.type == "child.ended"

    def closing_outcome_of(self, request: Recorded) -> str | None:
        """Return how a request was closed, such as ``rejected``, when the code has not received its outcome yet.

        None means that the request is still open.
        """
        closed = self.answered.get(request.position)
        # An event that is older than the record has closed an earlier request at the same position.
        return None if closed is None or closed.number < request.last.number else decode(closed.value).get("outcome")

    # ---------------------------------------------------------------- new facts

    def note_answer(self, event: Event) -> str | None:
        """Add an event that closes a request, or says that a child run has ended or is held.

        Return the position of the request or child run; None for a request about the whole run.
        """
        # The events about child runs have the position in their name.
        position = event.position if event.type == "request.closed" else event.name
        if event.type == "child.held":
            self.held_children += (event,)
        elif position is not None:
            self.answered[position] = event
        elif event.name == "attention" and (closed := decode(event.value))["outcome"] == "answered":
            self.answered_holds |= {closed["requestId"]}
        return position

    def note_thread(self, event: Event) -> None:
        """Add a step's thread to `abandoned_threads`, or remove it if the event says that the thread has ended."""
        thread = decode(event.value)["thread"]
        threads = {**self.abandoned_threads, thread: event}
        if event.type == saga_records.THREAD_ENDED:
            del threads[thread]
        self.abandoned_threads = threads

    def note_queued(self, event: Event) -> None:
        """Note that a step has joined the queue of its limit."""
        self.queued_steps = self.queued_steps or set()
        self.queued_steps.add(event.position or "")

    def note_shift(self, event: Event) -> None:
        """Note that a pause was requested, took effect, or ended, or that retry delays were skipped."""
        self.timer_shifts = self.timer_shifts.with_event(event)

    def note_patch(self, position: str, name: str, value: str | None = None) -> None:
        """Add a ``patch.taken`` event, which is either a user's patch or a marker."""
        if not is_marker(name):
            self.patches[position, name] = None
            return
        self.markers.add(position, name, value)
        # The marker `OldCode` says that `ctx.patched` stays False at this position. So from there on the run executes
        # the same code as the crashed worker did, which `Crash.patched_positions` remembers.
        if self.crashes and isinstance(parse_marker(name), OldCode):
            for crash in self.crashes:
                crash.patched_positions.add(position)

    def note_earlier_patches(self, names: Set[str]) -> None:
        """Note that an earlier attempt ran the new code of these patches, before `ctx.patched` was added to it."""
        self.earlier_patches |= names

    def note_published(self, name: str, record: str) -> None:
        """Note the newest record of a published state."""
        self.published[name] = record

    def note_outcome(self, position: str | None) -> None:
        """Drop the earlier `crashes`, because the code has got further since and recorded an outcome at `position`.

        A crash stays if `position` is a sleep, request or child run that had ended before the crash
        (`Crash.ended_waits`). The crashed code may then have seen this outcome too, and begun further steps.
        """
        self.crashes = tuple(crash for crash in self.crashes if position in crash.ended_waits)

    def note_reuse(self, reused: Recorded) -> None:
        """Drop the failed try of a step whose late result was `reused`, so that no later call gets its key."""
        if (failed := self.undone.find_same_call(reused)) is not None:
            self.undone.remove(failed)

    def note_cleanups(self, cleanups: Iterable[Recorded]) -> None:
        """Set the `finished_cleanups` that the new run warns about."""
        self.finished_cleanups = tuple(cleanups)

    # -------------------------------------------------------- what is used once

    def take_input(self) -> str:
        """Return the JSON of the chapter's input, and drop the history's reference to it. Call this only once."""
        text = self.input
        self.input = None
        return text or "null"

    def take_carried(self, is_same: Callable[[Recorded], bool]) -> Recorded | None:
        """Remove and return the first request carried from the previous chapter that `is_same` accepts, or None."""
        match = next(filter(is_same, self.carried), None)
        self.carried = tuple(request for request in self.carried if request is not match)
        return match

    def take_answer(self, position: str) -> Event | None:
        """Remove and return the event that closed the request or ended the child run at `position`, or None."""
        return self.answered.pop(position, None)

    # ---------------------------------------------------------------- positions

    def admit_interrupted(self, is_unedited: Callable[[Recorded], bool]) -> None:
        """Add interrupted steps to `recorded`, so that the calls at their positions are compared with them.

        This keeps changed code from giving the idempotency key of an interrupted step to another step. A step is left
        out if nothing depends on the comparison (unedited code in a `ctx.host`), or if too little was recorded for it.

        Args:
            is_unedited: returns whether the code that is about to run is the code that began a step.
        """
        for position, step in self.interrupted.items():
            is_edited = not is_unedited(step)
            # In a `ctx.host`, a position derives from a digest of the call, and not from the order of the calls.
            has_counted_position = not host_of(position)
            if step.digest:
                is_admitted = is_edited or has_counted_position
            else:  # Only the step's name is known.
                is_admitted = is_edited and has_counted_position
            if is_admitted:
                self.recorded[position] = step
                index_identical_calls(step.details.identical_calls, self.identical_calls)

    def forget_interruptions(self) -> None:
        """Forget which steps were running, or may have been."""
        self.interrupted = {}
        self.crashes = ()

    def replace(self, position: str) -> None:
        """Prepare for another operation to replace the record at `position`. This does not change `recorded` itself.

        A step that was there is added to `undone`, so that it keeps its idempotency key if the code calls it elsewhere.
        """
        self._displace(position)
        record = self.recorded.get(position)
        if record is not None and record.kind == "step":
            self.undone.add(record)

    def _displace(self, position: str) -> None:
        """Remember the step at a position, so that an operation that replaces it gets another idempotency key."""
        record = self.recorded.get(position)
        if record is not None and record.kind == "step":
            self.displaced.setdefault(position, record)

    def set_aside(self, forgotten: Sequence[str], offered: Sequence[str], *, keeps_answers: bool = False) -> None:
        """Remove operations from their positions. The lists come from a `RetryPlan`, or from `reapproval.py`.

        Args:
            forgotten: the positions of the operations that are executed again. For a saga, all its records are dropped.
            offered: the positions of the operations whose outcomes may be reused.
            keeps_answers: the answered requests among the `forgotten` operations stay reusable.
        """
        # Drop the interrupted steps that came after a forgotten operation, since the retry may take another path.
        if self.interrupted:
            for position in downstream_of(self.interrupted, forgotten):
                del self.interrupted[position]
        # Sagas come first, so that the loops below do not move the records of a discarded saga to a pool.
        if blocks := self.saga_blocks():
            self._discard_sagas(blocks, blocks.keys() & forgotten)
            self._offer_sagas(blocks, set(offered))
        for position in (*forgotten, *offered):
            self._displace(position)
            if position in self.late:
                self.reusable.add(self.late.pop(position))
        for position in forgotten:
            self._forget(position, keeps_answer=keeps_answers)
        for position in offered:
            self._offer(position)
        self.order = [position for position in self.order if position == CANCEL or position in self.recorded]

    def _discard_sagas(self, blocks: dict[str, SagaBlock], discarded: Set[str]) -> None:
        """Drop all records of the `discarded` sagas, so that no call gets a result or key of rolled-back work.

        Each of these sagas, and each saga inside them, gets a `DiscardedSaga` marker.

        Args:
            blocks: all sagas of the history, by position.
            discarded: the positions of the sagas that the retry begins again.
        """
        if not discarded:
            return

        def is_inside(position: str) -> bool:
            return block_of(position, discarded) is not None

        undos_by_saga = undos_by_block(self.recorded, discarded)
        self._drop_leftovers_undone_by({undo for undos in undos_by_saga.values() for undo in undos})
        for position, step in self.interrupted.items():
            if step.key is not None and is_inside(position):
                # The interrupted step had taken the key of an earlier try. Remove that try from the pool (the result is
                # not needed), so that it does not pass the key on again.
                self.undone.take(position, "step", step.name, step.digest)
        # These tables give a call its outcome or its record. A new table of that kind belongs here too.
        for by_position in (self.recorded, self.interrupted, self.late, self.answered):
            for position in list(filter(is_inside, by_position)):
                del by_position[position]
        for position in filter(is_inside, blocks):
            self.note_patch(position, DiscardedSaga(blocks[position].branch).name)
            # This marker is at the saga's own position, where it would apply to the saga that begins there next.
            self.markers.remove(position, AbandonedSaga())
        # Rebuild the index without the markers in the discarded branches. `is_discarded` relies on the `DiscardedSaga`
        # markers that were just added.
        old_markers = self.markers
        self.markers = MarkerIndex()
        for (position, name), value in old_markers.stored.items():
            # `is_inside` limits this to the sagas that are discarded now, and `is_discarded` to their discarded bodies.
            is_in_discarded_branch = is_inside(position) and old_markers.is_discarded(position)
            if not is_in_discarded_branch or isinstance(parse_marker(name), _MARKERS_KEPT_AFTER_DISCARD):
                self.markers.add(position, name, value)

    def _drop_leftovers_undone_by(self, undos: Set[str]) -> None:
        """Drop from both pools the records of each offered saga whose work a later rollback has reversed.

        For example, a retry offers a completed saga for reuse. The next attempt begins that saga again, at any
        position, reuses half of its records, and rolls it back. The other half is then void too.

        Args:
            undos: the undos of the discarded sagas, as the strings with which `undos_by_block` identifies them. An
                offered saga is recognized by having one of the same undos.
        """
        body_prefixes = tuple(
            saga_records.body_prefix(position, marker.branch)
            for position, marker in self.markers.of_class(OfferedSaga)
            # The marker's value lists the undos of the offered saga; see `_offer_sagas`.
            if not undos.isdisjoint(decode(self.markers.value_of(position, marker)))
        )
        for pool in (self.reusable, self.undone):
            # A pool iterates over a copy, so removing is safe.
            for record in pool:
                if record.position.startswith(body_prefixes):
                    pool.remove(record)

    def _offer_sagas(self, blocks: dict[str, SagaBlock], offered: Set[str]) -> None:
        """Store an `OfferedSaga` marker, with the saga's undos, for each completed saga whose end is `offered`."""
        offered_sagas = [
            position for position, block in blocks.items() if block.completed and block.completed.position in offered
        ]
        for position, undos in undos_by_block(self.recorded, offered_sagas).items():
            self.note_patch(position, OfferedSaga(blocks[position].branch).name, encode(sorted(undos)))

    def _forget(self, position: str, *, keeps_answer: bool) -> None:
        """Remove the record at `position`, so that its operation is executed again.

        A step moves to `undone`, and a child run that has started becomes reusable without its outcome. With
        `keeps_answer`, an answered request stays reusable. Any other record is dropped.
        """
        # This marker says that the code never received the answer at the position, which is void with the record.
        self.markers.remove(position, UnreadAnswer())
        record = self.recorded.pop(position, None)
        if record is None:
            return
        if record.kind == "step":
            self.undone.add(record)
        elif record.kind == "child" and record.begun is not None:
            record.completed = None  # The new child run may continue this one, but must not get its outcome.
            self.reusable.add(record)
        elif keeps_answer and record.kind == "request" and record.completed is not None:
            self.reusable.add(record)

    def _offer(self, position: str) -> None:
        """Move the record at `position` to `reusable`, so that the same call gets its outcome."""
        record = self.recorded.pop(position, None)
        if record is None:
            return
        if record.kind == saga_records.SAGA:
            return  # The code writes a saga's own records again.
        # This is an at-most-once step that was stopped while it executed, because its caller no longer waited.
        if record.was_withdrawn_in_doubt:
            record.completed = None  # Without an outcome the step is in doubt, so a person is asked.
        self.reusable.add(record)

    # ---------------------------------------- preparing what a new run inherits

    def put_in_doubt(self, steps: Iterable[Recorded]) -> None:
        """Make a person decide about forgotten at-most-once steps that were stopped while they executed.

        Each step loses its failure, which leaves it in doubt, and moves from `undone` to `reusable`. A step is skipped
        if a late result shows that it has completed. Call this after `set_aside`, with `RetryPlan.cut_off`.
        """
        for step in steps:
            late = self.reusable.find_same_call(step)
            has_finished_late = late is not None and late.last.type == "step.completed"
            if not has_finished_late:
                self.undone.remove(step)
                step.put_in_doubt()
                self.reusable.add(step)

    def set_aside_unfinished(self) -> None:
        """Remove the operations without an outcome from their positions, so that the new run begins them again.

        A late result becomes reusable in place of its step. Steps in doubt stay, because a person must decide about
        them, and so do the records of rollbacks.
        """
        rollback_positions = self._freeze_rollbacks()
        for position, late in self.late.items():
            record = self.recorded.get(position)
            if record is None or record.completed is None:
                self.recorded.pop(position, None)
                self.reusable.add(late)
        for position, record in list(self.recorded.items()):
            if record.completed is not None or record.is_in_doubt or position in rollback_positions:
                continue
            # A try that timed out may have had its effect, so a step must keep its key. A key that derives from the
            # position needs no record, but any other key is kept in `undone`.
            has_own_key = record.key is not None
            if record.kind == "child" or has_own_key:
                self.set_aside(forgotten=[position], offered=[])
            else:
                # `order` lists only outcomes, so it does not have this position.
                del self.recorded[position]

    def drop_unfinished(self) -> None:
        """Keep only the operations that have an outcome, and the records of rollbacks, as a fork does."""
        rollback_positions = self._freeze_rollbacks()
        self.recorded = {
            position: record
            for position, record in self.recorded.items()
            if record.completed is not None or position in rollback_positions
        }
        self.forget_interruptions()

    def _freeze_rollbacks(self) -> set[str]:
        """Drop the unfinished work of rolled-back sagas, and return the positions of the records of their rollbacks.

        The caller must keep those records even if they have no outcome. The result is empty if no saga has rolled back.
        Such a saga is only replayed, and no later call may continue work that it has reversed.
        """
        blocks = self.saga_blocks()
        rolled_back_blocks = outermost_rolled_back(blocks)
        if not rolled_back_blocks:
            return set()
        rollback_positions = {position for position in self.recorded if is_in_rollback(position, blocks)}
        unfinished = [position for position, record in self.recorded.items() if record.completed is None]
        for position in unfinished:
            if block_of(position, rolled_back_blocks) and position not in rollback_positions:
                del self.recorded[position]
        for position in (*self.late, *self.interrupted):
            if block_of(position, rolled_back_blocks):
                self.late.pop(position, None)
                self.interrupted.pop(position, None)
        return rollback_positions
