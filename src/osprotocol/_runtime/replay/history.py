"""`History`: what a chapter of a run has recorded, by position and in order."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from copy import copy
from types import MappingProxyType

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import behind, furthest, host_of, is_past
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.interruptions import Crash
from osprotocol._runtime.replay.marker_index import MarkerIndex
from osprotocol._runtime.replay.records import Recorded, ReusableRecords
from osprotocol._runtime.replay.saga_blocks import (
    Block,
    block_of,
    blocks_in,
    is_in_rollback,
    rolled_back,
    undos_by_block,
)
from osprotocol._runtime.replay.summaries import Accepts, DeliveredCancel, EventCounts, TimerShifts
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import (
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

_OUTLAST_SAGAS = DiscardedSaga, OfferedSaga, UndoneCall


class History:
    """A run's journal as its code will encounter it. The operations that the current pass records are not added.

    The operations:
        recorded: by position.
        order: the positions of their outcomes, oldest first; `CANCEL` where a cancel was delivered.
        interrupted: by position, the steps that were running and have no record.
        crashes: those after which it is unknown which steps had begun.
        carried: requests of the previous chapter whose answers no code has seen.

    What earlier attempts have left:
        retry_event: the number of the event that ended the previous attempt.
        reusable: records that lost their position, and are reused if the code makes the same call.
        undone: executed steps without an outcome that counts; the same call executes that step again.
        displaced: by position, the first step that was called there, if another operation may be there now.
        late: by position, outcomes that arrived when they were no longer awaited; a retry may reuse them.
        finished_cleanups: for a new run, the calls that may have undone work that it keeps.
        earlier_patches: the names of the patches that they took.

    What the code has stored beside its operations:
        patches: the positions and names at which `ctx.patched` returned True.
        markers: our own facts.
        identical_calls: what distinguishes equal operations of a `ctx.host`.
        published: by name, the newest record of the run's state.
        call_answers: by the number of its message, the event that answered a call.

    What has happened to the run:
        input, chapter: the JSON with which the chapter began, and its number, from 1.
        answered: by position, the event that decided the newest request there, or recorded the end of the child run.
        discarded_results: the steps that returned after they had seen their stop signal.
        answered_holds: the ids of the answered attention requests that were about the whole run.
        held_children: the events which say that the cleanup of a child run needs attention.
        abandoned_threads: by its id, the event of each thread that undos may have to wait for.
        queued_steps: the positions of the steps that have waited for a limit.
        mismatched_codes: the code versions that mismatched at the run's current point.
        interruption_event: the number of the newest event with which a cancel or the timeout reached this attempt.
        was_idle: the code had seen all outcomes when the run was parked, and there is no new one.
        has_old_claim: a release up to 0.2.0 has executed this chapter.
        accepts, cancel, counts, shifts: see `summaries.py`.
    """

    crashes: tuple[Crash, ...] = ()
    carried: tuple[Recorded, ...] = ()
    discarded_results: tuple[Recorded, ...] = ()
    finished_cleanups: tuple[Recorded, ...] = ()
    retry_event = 0
    earlier_patches: Set[str] = frozenset()
    input: str | None = None
    chapter = 1
    answered_holds: frozenset[str] = frozenset()
    held_children: tuple[Event, ...] = ()
    abandoned_threads: Mapping[str, Event] = MappingProxyType({})
    queued_steps: set[str] | None = None
    mismatched_codes: frozenset[str] = frozenset()
    interruption_event = 0
    was_idle = False
    has_old_claim = False
    accepts = Accepts()
    cancel = DeliveredCancel()
    shifts = TimerShifts()
    _reached: dict[str, int] | None = None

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

    # ---------------------------------------------------------------- questions

    @property
    def has_leftovers(self) -> bool:
        """Whether a record has lost its position, and no call has taken it yet."""
        return bool(self.reusable.by_id or self.undone.by_id)

    @property
    def has_operations(self) -> bool:
        """Whether it has a record, with or without a position."""
        return bool(self.recorded) or self.has_leftovers

    @property
    def has_open_saga(self) -> bool:
        """Whether a block of `ctx.saga` has begun, and has neither completed nor rolled back."""
        return any(block.is_open for block in self.saga_blocks().values())

    def saga_blocks(self) -> dict[str, Block]:
        """Return the blocks of `ctx.saga` by position. If there are any, this reads all records."""
        return blocks_in(self.recorded) if self.counts[saga_records.STARTED] else {}

    def saga_branch_at(self, position: str) -> int:
        """Return the number of the body of a block that has no record at its position."""
        return self.markers.saga_branch_at(position)

    def has_spent_key(self, position: str) -> bool:
        """Return whether another step, or an undo, may have had the idempotency key that derives from a position."""
        return position in self.displaced or self.markers.is_discarded(position)

    def with_operations(self, recorded: dict[str, Recorded], order: list[str]) -> History:
        """Return a view that has other operations, and shares everything else."""
        view = copy(self)
        view.recorded = recorded
        view.order = order
        view._reached = None
        return view

    def has_passed(self, position: str) -> bool:
        """Return whether an earlier pass got past the point just before a position."""
        if self._reached is None:
            self._reached = furthest(self.recorded)
        return is_past(self._reached, position)

    def closed_as(self, request: Recorded) -> str | None:
        """Return the outcome of a request that the code has not received, such as ``rejected``; None if it is open."""
        closed = self.answered.get(request.position)
        return None if closed is None or closed.number < request.last.number else decode(closed.value).get("outcome")

    # ---------------------------------------------------------------- new facts

    def note_answer(self, event: Event) -> str | None:
        """Note that a request was decided or a child run has ended or is held, and return its position."""
        position = event.position if event.type == "request.closed" else event.name
        if event.type == "child.held":
            self.held_children += (event,)
        elif position is not None:
            self.answered[position] = event
        elif event.name == "attention" and (closed := decode(event.value))["outcome"] == "answered":
            self.answered_holds |= {closed["requestId"]}
        return position

    def note_thread(self, event: Event) -> None:
        """Note that a step's thread was abandoned, or that it has ended."""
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
        self.shifts = self.shifts.after(event)

    def note_patch(self, position: str, name: str, value: str | None = None) -> None:
        """Note a `patch.taken` event: a user's patch, or a marker."""
        if not is_marker(name):
            self.patches[position, name] = None
            return
        self.markers.add(position, name, value)
        if self.crashes and isinstance(parse_marker(name), OldCode):
            for crash in self.crashes:
                crash.patched.add(position)

    def note_earlier_patches(self, names: Set[str]) -> None:
        """Note that an earlier attempt took the new code of these patches, before it had them."""
        self.earlier_patches |= names

    def note_published(self, name: str, record: str) -> None:
        """Note the newest record of a published state."""
        self.published[name] = record

    def note_outcome(self, position: str | None) -> None:
        """Forget the crashes that preceded an outcome."""
        self.crashes = tuple(crash for crash in self.crashes if position in crash.ended)

    def note_reuse(self, reused: Recorded) -> None:
        """Forget the failure that a late result has replaced, so that no later call gets its idempotency key."""
        if (failed := self.undone.identical_call_of(reused)) is not None:
            self.undone.remove(failed)

    def note_cleanups(self, cleanups: Iterable[Recorded]) -> None:
        """Set `finished_cleanups`."""
        self.finished_cleanups = tuple(cleanups)

    # -------------------------------------------------------- what is used once

    def take_input(self) -> str:
        """Return the run's input, and keep no reference to it."""
        text, self.input = self.input, None
        return text or "null"

    def take_carried(self, is_same: Callable[[Recorded], bool]) -> Recorded | None:
        """Remove and return the request of the previous chapter that matches a call, if there is one."""
        found = next(filter(is_same, self.carried), None)
        self.carried = tuple(request for request in self.carried if request is not found)
        return found

    def take_answer(self, position: str) -> Event | None:
        """Remove and return the event that `answered` has for a position."""
        return self.answered.pop(position, None)

    # ---------------------------------------------------------------- positions

    def admit_interrupted(self, is_unedited: Callable[[Recorded], bool]) -> None:
        """Give interrupted steps their positions, unless a name proves too little or nothing depends on it."""
        for position, step in self.interrupted.items():
            is_edited = not is_unedited(step)
            has_counted_position = not host_of(position)
            if step.digest:
                is_admitted = is_edited or has_counted_position
            else:  # a release up to 0.3.0 has recorded only its name
                is_admitted = is_edited and has_counted_position
            if is_admitted:
                self.recorded[position] = step
                index_identical_calls(step.details.identical_calls, self.identical_calls)

    def forget_interruptions(self) -> None:
        """Forget which steps were running, or may have been."""
        self.interrupted = {}
        self.crashes = ()

    def replace(self, position: str) -> None:
        """Let another operation have a position. A step that was there keeps its idempotency key if it has moved."""
        self._displace(position)
        known = self.recorded.get(position)
        if known is not None and known.kind == "step":
            self.undone.add(known)

    def _displace(self, position: str) -> None:
        """Remember the step at a position, so that an operation that replaces it gets another idempotency key."""
        known = self.recorded.get(position)
        if known is not None and known.kind == "step":
            self.displaced.setdefault(position, known)

    def set_aside(self, forgotten: Sequence[str], offered: Sequence[str] | None) -> None:
        """Remove operations from their positions, as a `RetryPlan` says.

        Version 0.1 recorded no `offered` positions, and reused the answers among the `forgotten` ones.
        """
        if self.interrupted:
            for position in behind(self.interrupted, forgotten):
                del self.interrupted[position]
        if blocks := self.saga_blocks():
            self._discard_sagas(blocks, blocks.keys() & forgotten)
            self._offer_sagas(blocks, set(offered or ()))
        for position in (*forgotten, *(offered or ())):
            self._displace(position)
            if position in self.late:
                self.reusable.add(self.late.pop(position))
        for position in forgotten:
            self._forget(position, keeps_answer=offered is None)
        for position in offered or ():
            self._offer(position)
        self.order = [position for position in self.order if position == CANCEL or position in self.recorded]

    def _discard_sagas(self, blocks: dict[str, Block], discarded: Set[str]) -> None:
        """Drop all that these blocks have recorded, so that no call gets a result or a key of work that was undone."""
        if not discarded:
            return

        def is_inside(position: str) -> bool:
            return block_of(position, discarded) is not None

        self._drop_leftovers_undone_by(set().union(*undos_by_block(self.recorded, discarded).values()))
        for position, step in self.interrupted.items():
            if step.key is not None and is_inside(position):
                self.undone.take(position, "step", step.name, step.digest)  # it had the key of that earlier call
        for by_position in (self.recorded, self.interrupted, self.late, self.answered):
            for position in list(filter(is_inside, by_position)):
                del by_position[position]
        for position in filter(is_inside, blocks):
            self.note_patch(position, DiscardedSaga(blocks[position].branch).name)
        earlier = self.markers
        self.markers = MarkerIndex()
        for (position, name), value in earlier.stored.items():
            is_of_block = is_inside(position) and earlier.is_discarded(position)
            if not is_of_block or isinstance(parse_marker(name), _OUTLAST_SAGAS):
                self.markers.add(position, name, value)

    def _drop_leftovers_undone_by(self, undos: Set[str]) -> None:
        """Drop the rest of each offered saga that began again, at any position, and has run one of its undos."""
        bodies = tuple(
            saga_records.body_prefix(position, marker.branch)
            for position, marker in self.markers.of(OfferedSaga)
            if not undos.isdisjoint(decode(self.markers.value_of(position, marker)))
        )
        for pool in (self.reusable, self.undone):
            for record in pool:
                if record.position.startswith(bodies):
                    pool.remove(record)

    def _offer_sagas(self, blocks: dict[str, Block], offered: Set[str]) -> None:
        """Note the completed sagas whose ends lose their positions."""
        reopened = [
            position for position, block in blocks.items() if block.completed and block.completed.position in offered
        ]
        for position, undos in undos_by_block(self.recorded, reopened).items():
            self.note_patch(position, OfferedSaga(blocks[position].branch).name, encode(sorted(undos)))

    def _forget(self, position: str, *, keeps_answer: bool) -> None:
        self.markers.discard(position, UnreadAnswer())
        known = self.recorded.pop(position, None)
        if known is None:
            return
        if known.kind == "step":
            self.undone.add(known)
        elif known.kind == "child" and known.begun is not None:
            known.completed = None  # another run may continue it
            self.reusable.add(known)
        elif keeps_answer and known.kind == "request" and known.completed is not None:
            self.reusable.add(known)

    def _offer(self, position: str) -> None:
        known = self.recorded.pop(position, None)
        if known is None:
            return
        if known.kind == saga_records.SAGA:
            return  # the code records it anew
        if known.was_withdrawn_in_doubt:
            known.completed = None  # so that a person is asked
        self.reusable.add(known)

    # ------------------------------------------------ for a new run to inherit

    def put_in_doubt(self, steps: Iterable[Recorded]) -> None:
        """Have a person decide about forgotten steps that were cut off, unless a late result tells how they ended."""
        for step in steps:
            late = self.reusable.identical_call_of(step)
            has_finished_late = late is not None and late.last.type == "step.completed"
            if not has_finished_late:
                self.undone.remove(step)
                step.put_in_doubt()
                self.reusable.add(step)

    def set_aside_unfinished(self) -> None:
        """Let the operations without an outcome begin again, unless they finished late or a person must decide."""
        frozen = self._freeze_rollbacks()
        for position, late in self.late.items():
            known = self.recorded.get(position)
            if known is None or known.completed is None:
                self.recorded.pop(position, None)
                self.reusable.add(late)
        for position, known in list(self.recorded.items()):
            if known.completed is not None or known.is_in_doubt or position in frozen:
                continue
            has_own_key = known.key is not None  # it keeps that: a try that timed out may have had its effect
            if known.kind == "child" or has_own_key:
                self.set_aside([position], [])
            else:
                del self.recorded[position]

    def drop_unfinished(self) -> None:
        """Keep only the operations that have an outcome, as a fork does."""
        frozen = self._freeze_rollbacks()
        self.recorded = {
            position: known
            for position, known in self.recorded.items()
            if known.completed is not None or position in frozen
        }
        self.forget_interruptions()

    def _freeze_rollbacks(self) -> set[str]:
        """Drop the unfinished work of the sagas that have rolled back, and return the positions of their rollbacks.

        Those sagas only replay, and no later call may continue what they have undone.
        """
        blocks = self.saga_blocks()
        undone = rolled_back(blocks)
        if not undone:
            return set()
        frozen = {position for position in self.recorded if is_in_rollback(position, blocks)}
        unfinished = [position for position, known in self.recorded.items() if known.completed is None]
        for position in unfinished:
            if block_of(position, undone) and position not in frozen:
                del self.recorded[position]
        for position in (*self.late, *self.interrupted):
            if block_of(position, undone):
                self.late.pop(position, None)
                self.interrupted.pop(position, None)
        return frozen
