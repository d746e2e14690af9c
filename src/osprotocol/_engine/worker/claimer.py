"""`Claimer`: chooses and claims the ready runs that a worker executes."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from functools import partial
from math import inf
from typing import Any, NamedTuple

from osprotocol._engine.runs import admission, new_code, overflow
from osprotocol._engine.runs.compat import old_workers
from osprotocol._engine.worker import deployed_limits
from osprotocol._engine.worker.capacity import Capacity, Room, SharedRoom
from osprotocol._engine.worker.crash_recovery import PRIME_SUSPECTS, UNSUSPECTED, CrashSuspects
from osprotocol._engine.worker.fair_share import FairShare
from osprotocol._engine.worker.queue_rotation import QueueRotation
from osprotocol._engine.worker.ready_runs import Lanes, Ready, Search, held_workflows
from osprotocol._engine.worker.warm_runs import WarmRuns
from osprotocol._engine.workflow_cache import WorkflowCache
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.formats import NEWEST_FORMAT
from osprotocol._lifecycle.holds import Hold, hold_on
from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.versions import Load, Peer, definitions_elsewhere, is_selected, known_in
from osprotocol._store.interface import CommitBatch
from osprotocol._store.pauses import Pauses
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, FunctionOperation, Operation, Transaction
from osprotocol._tracing.provider import current_tracer
from osprotocol._values.json import digest, encode
from osprotocol.errors import FencedError, OSProtocolError
from osprotocol.workflow import Workflow, known_workflows

_RETRY_S = 0.2
_WORTH_A_COMMIT = 50
_OUTPACED_AFTER = 2
"""So many announcements in a row without a run for this worker show that others take the runs first."""


class _Remaining(NamedTuple):
    """What remains after the runs of one search were claimed.

    Attributes:
        has_more: this worker should search again as soon as it has a free slot.
        has_left: it has left runs to other workers, for lack of credit.
    """

    has_more: bool = False
    has_left: bool = False


def _short_journal(transaction: Transaction, run: RunState) -> list[Event]:
    """Return a run's validated journal; nothing if it is so long that it must be read outside of the commit."""
    if run.event - run.chapter >= SHORT_JOURNAL_EVENTS:
        return []
    events = transaction.journal(run.key)
    if "run.retrying" in [event.type for event in events]:
        read_journal(events)  # validates it: only a retry's list of forgotten steps can be inconsistent
    return events


def _requeue_if_limited(transaction: Transaction, key: int, workflow: Workflow[..., Any] | None) -> bool:
    """Send a run back to its queue if the deployed limit or a rate keeps it from beginning. Return whether one does."""
    if workflow is not None and deployed_limits.requeue(transaction, workflow, key):
        return True
    return admission.requeue_if_over_rate(transaction, key)


def _is_other_version(run: RunState, workflow: Workflow[..., Any] | None) -> bool:
    return workflow is not None and run.version not in (None, workflow.version)


def _record_claim(
    transaction: Transaction, owner: int, run: RunState, workflow: Workflow[..., Any] | None, events: list[Event]
) -> Decision:
    """Give a run its new owner, and log it if that moves the run to another version. `events` are its journal."""
    if workflow is None:
        return transaction.apply(run.key, c.Claim(owner))
    decision = transaction.apply(
        run.key, c.Claim(owner, workflow.code, workflow._source_version, workflow.options.timeout)
    )
    may_move_back = workflow.version and run.epoch  # an earlier claim may have been by another version
    if may_move_back or _is_other_version(run, workflow):
        new_code.log_move(transaction, decision.state, workflow.version, events)
    return decision


def _workflow_and_expiry(transaction: Transaction, key: int) -> tuple[str, int | None]:
    try:
        return (state := transaction.state(key)).workflow, state.expires_at
    except Exception as error:
        if transaction.fails_whole_batch(error):
            raise
        return "", None  # `claim` quarantines a damaged run


class Claimer:
    """Claims runs for a worker: in the transaction that makes them ready, or by one search over all its workflows.

    Attributes:
        free_slots: the worker's free concurrency slots.
        selected: the workflows that it claims, with the child runs that they start; None for all of its queues.
        rotation: lets its queues take turns; None to claim the oldest runs of all queues.
        unusable: runs that are too damaged to be executed or stopped.
        on_evicted: called on the event loop when a claim finds that this worker was evicted.
        pauses: the queues and workflows whose runs it leaves alone.
        on_pauses_changed: called on the event loop when `pauses` was replaced.
        backlog: there may be ready runs that it has not seen.
        other_codes: its workflows for which other workers have other code, each with that code.
    """

    def __init__(self, host: Host, warm: WarmRuns, concurrency: int) -> None:
        self._host = host
        self._store = host.store
        self._writer = host.writer
        self._warm = warm
        self.free_slots = concurrency
        # One half of the slots executes while the server commits the other.
        self._most_at_once = ALL_ROWS if host.store.is_local else max(concurrency // 2, _WORTH_A_COMMIT)
        self.selected: frozenset[str] | None = None
        self.rotation: QueueRotation | None = None
        self.unusable: set[int] = set()
        self.on_evicted: Callable[[], None] = lambda: None
        self.pauses = Pauses()
        self.on_pauses_changed: Callable[[], None] = lambda: None
        self._worker_rows: list[tuple[Any, ...]] = []  # of ``living_workers``, read once in a transaction
        self._worker_rows_read_in: Transaction | None = None
        self.backlog = False
        self.other_codes: set[tuple[str, str]] = set()
        self._is_searching = False
        self._suspects = CrashSuspects(host.loop, self.on_ready)
        self._share = FairShare(host.loop, self._search_again)
        self.capacity = Capacity(host, self._on_room, self._is_in_the_way)
        self._room: Room = {}  # what is left after the bookings of one transaction
        self._room_booked_in: Transaction | None = None
        self._without_room: Collection[SharedRoom] = ()
        self._portion = self._most_at_once
        self._lanes = WorkflowCache(lambda workflows: Lanes.of_queues(workflows, host.queues))
        self._held = WorkflowCache(lambda workflows: held_workflows(workflows, self.pauses))
        self._predicted: RunState | None = None
        self._announcements_since_claim = 0
        self._last_claimed = 0

    # ------------------------------------------------------------ on the event loop

    def on_joined(self) -> None:
        """Claim the backlog, now that the worker is registered."""
        self._share.take_backlog()
        self._search_again()

    def on_peers_changed(self, peers: list[Peer]) -> None:
        """Share the work with these workers from now on. Runs that were left to others become claimable again."""
        self._host.left.clear()
        theirs = {(name, one.source_version) for peer in peers for name, one in known_in(peer.accepts).items()}
        known = known_workflows()
        self.other_codes = {
            (name, code) for name, code in theirs if name in known and known[name]._source_version != code
        }
        self._share.set_peers(peers, self.selected, self._host.queues or ())
        self.on_ready()

    def on_ready(self, runs: int = 1) -> None:
        """Note that about `runs` runs may be ready, and claim them as soon as slots are free."""
        self._share.grant(runs, is_drained=self._is_drained)
        self._search_again()

    def on_announced(self, runs: int, predicted: RunState | None) -> None:
        """As `on_ready`, for the runs of other processes. One that is `predicted` may need no search."""
        is_only_ready_run = self._is_drained and not self._share.is_waiting
        is_likely_ours = is_only_ready_run and not self.is_outpaced
        self._announcements_since_claim += 1
        self.on_ready(runs)
        if is_likely_ours and self._is_searching:
            self._predicted = predicted

    @property
    def is_outpaced(self) -> bool:
        """Whether other workers have been taking the ready runs before this one. From any thread."""
        return self._announcements_since_claim >= _OUTPACED_AFTER and bool(self._share.costs)

    def reread_pauses(self) -> None:
        """Read the pauses in the next commit."""
        if self._host.accepts:
            self._writer.put_quietly(lambda _: self._store.worker_status_check.request())

    def _search_again(self) -> None:
        self.backlog = True
        self.claim_more()

    def _on_room(self) -> None:
        """Search again if a workflow fits that the last search has left out."""
        if self.backlog or self._is_searching:
            return
        room: Room = {}
        if any(self.capacity.fits(group.example, room) for group in self._without_room):
            self._search_again()

    def _is_in_the_way(self, attempt: Attempt) -> bool:
        if self.rotation is not None and attempt.claim.workflow._pool:
            return True  # a task that was claimed ahead has booked the turn of another queue
        return self.free_slots <= 0 or (attempt.claim.state.queue or attempt.claim.state.workflow) in self._share.costs

    @property
    def _is_drained(self) -> bool:
        return not (self.backlog or self._is_searching or self._without_room)

    def on_commit(self, group: CommitBatch) -> None:
        """Count the runs that this process made ready, including those that it claimed in the same commit."""
        self._last_claimed = len(group.claimed)
        if self.other_codes and (parked := [key for key, change in group.changes.items() if change.state.is_parked]):
            self._writer.put_quietly(partial(new_code.wake_parked, keys=parked))
        if self._share.costs:
            ready = sum(change.state.ready_at is not None for change in group.changes.values())
            ready += sum(len(group.changes[state.key].events) > 1 for state, _ in group.claimed)
            if ready:
                self._share.grant(ready, is_drained=self._is_drained)

    def on_started(self, state: RunState, *, has_waited: bool = False) -> None:
        """Give a slot to a claimed run that starts executing, or that `has_waited` in memory and continues."""
        self.free_slots -= 1
        self.capacity.workflow_by_run[state.key] = state.workflow
        if has_waited:
            return
        self._announcements_since_claim = 0
        if state.deaths:
            self._suspects.on_started(state)
        elif self._share.costs:
            self._share.pay(state.key, state.queue or state.workflow)

    def on_stopped(self, key: int, *, has_slot: bool = True) -> None:
        """Account for a run that ended or is only waiting, and claim another for its slot."""
        self.free_slots += has_slot
        self._suspects.on_stopped(key)
        if key in self.capacity.workflow_by_run:
            del self.capacity.workflow_by_run[key]
        if self._without_room:
            self._on_room()
        if self._share.costs and self._share.refund(key):
            self.backlog = True
        if self.backlog:
            self.claim_more()

    def claim_more(self) -> None:
        """Search the database for ready runs, if there may be some and a slot is free."""
        host = self._host
        if self.backlog and not self._is_searching and host.accepts and self._free_slots_in(None) > 0:
            self._is_searching, self.backlog = True, False
            self._writer.put(FunctionOperation(self._claim_ready, self._claimed_ready))

    def _claimed_ready(self, operation: Operation) -> None:
        self._is_searching = False
        self._predicted = None
        if operation.error is not None:
            self.backlog = True
            self._host.loop.call_later(_RETRY_S, self.claim_more)
            return
        has_more, has_left = operation.result
        if has_left:
            self._share.wait(self._store.lag_s)
        elif not has_more:
            self._share.stop_waiting()
            self._give_way_to_starts()
        self.backlog = self.backlog or has_more
        self.claim_more()
        if self._without_room:
            self._host.loop.call_soon(self._on_room)  # once the claimed runs count

    def _give_way_to_starts(self) -> None:
        """Make fewer and larger commits while this worker keeps up with processes that compete for SQLite's lock."""
        is_stream = self._last_claimed > 1
        if is_stream and self._store.is_contended:
            self._writer.give_way()
            self.backlog = True  # the search that follows also reads what was committed meanwhile

    # ------------------------------------------------------------ in a transaction

    def claim_for_new_run(self, transaction: Transaction, start: c.Start) -> c.Claim | None:
        """Return the claim with which a new run can begin here at once; None if it cannot."""
        host = self._host
        workflow = known_workflows().get(start.workflow)
        if workflow is None or not host.accepts or host.key is None:
            return None
        if not self._serves(start.workflow, start.queue or workflow.queue):
            return None
        if self._free_slots_in(transaction) <= 0:
            return None
        if self.capacity.may_lack_room(workflow) and not self._fits(transaction, workflow.name, start.expires_at):
            return None
        if not self._is_registered(transaction):
            return None
        may_be_held = self.pauses or start.expires_at
        if may_be_held and self._hold_on(transaction, decide(None, start, transaction.now).state):
            return None
        return c.Claim(host.key, workflow.code, workflow._source_version)

    def _serves(self, workflow: str, queue: str) -> bool:
        serves_queue = self._host.queues is None or queue in self._host.queues
        return serves_queue and (self.selected is None or workflow in self.selected)

    def is_paused(self, run: RunState, load: Load) -> bool:
        """Return whether the queue or workflow of a run or of an ancestor is paused. From any thread."""
        paused = self.pauses.find_paused(run, load, lambda name: getattr(known_workflows().get(name), "queue", None))
        return paused is not None

    def _hold_on(self, transaction: Transaction, run: RunState) -> Hold | None:
        """Return why a run that is ready may not be claimed. Timeouts and `before_cancel` need a worker."""
        is_paused = self.is_paused(run, transaction.state_if_any)
        hold = hold_on(run, transaction.now if run.started_at is None else None, is_queue_paused=is_paused)
        needs_worker = hold == "timeout" or run.cancel == "asked"
        if needs_worker:
            return "queue" if is_paused else None
        return hold

    def claim_newly_ready(self, transaction: Transaction) -> None:
        """Claim the runs that this transaction made ready, which saves a second commit and a poll."""
        host = self._host
        self._claim_rated(transaction)
        overflow.admit_queued_runs(transaction)
        if not host.accepts or host.key is None or not self._is_registered(transaction):
            return
        ready = [altered.state for altered in transaction.altered if altered.state.ready_at is not None]
        if ready:
            self._prefetch(transaction, ready)
            self._claim_share_of(transaction, ready)

    def _prefetch(self, transaction: Transaction, ready: list[RunState]) -> None:
        """Read at once what the claims of several runs will need."""
        if len(ready) > 1:
            likely = ready[: max(0, self._free_slots_in(transaction))]
            admission.prefetch_for_claims(transaction, likely)
            transaction.preload_journals(likely)

    def _claim_share_of(self, transaction: Transaction, ready: list[RunState]) -> None:
        """Claim those of the newly ready runs for which this worker has the code, the credit and the room."""
        credit: float = len(ready)  # what `on_commit` will grant for them
        if self._share.costs:
            credit += self._credit_in(transaction, is_drained=self._is_drained)
        known = known_workflows()
        for run in ready:
            workflow = known.get(run.workflow)
            if workflow is None or not self._may_execute(transaction, run, workflow):
                continue
            if run.deaths:
                continue  # a search claims crash suspects, a few at a time
            cost = self._cost_of(run)
            is_affordable = credit > 0 or not cost
            if is_affordable and self._book_room(transaction, run, workflow):
                if transaction.state(run.key).ready_at is not None:  # claiming another run may have changed it
                    self.claim(transaction, run.key)
                credit -= cost

    def _may_execute(self, transaction: Transaction, run: RunState, workflow: Workflow[..., Any]) -> bool:
        """Return whether a newly ready run is for this worker, and nothing holds it."""
        is_left_to_others = self._host.left.get(run.key) == run.event
        if is_left_to_others or run.format > NEWEST_FORMAT:
            return False
        if self._host.queues is not None and (run.queue or workflow.queue) not in self._host.queues:
            return False
        may_be_held = self.pauses or run.expires_at
        if may_be_held and self._hold_on(transaction, run):
            return False  # a timer cancels it if it has expired: this transaction could no longer pass on its slot
        return self.selected is None or is_selected(run, self.selected, transaction.state_if_any)

    def _book_room(self, transaction: Transaction, run: RunState, workflow: Workflow[..., Any]) -> bool:
        """Return whether a run has a slot, and book its thread or process. A cancel does not wait for those."""
        if self._free_slots_in(transaction) <= 0:
            return False
        if run.cancel == "none" and self.capacity.may_lack_room(workflow):
            return self._fits(transaction, run.workflow, run.expires_at)
        return True

    def _claim_rated(self, transaction: Transaction) -> None:
        """Claim the rate-limited runs that `_claim_ready` chose, before younger runs are admitted."""
        keys, transaction.rated_claims = transaction.rated_claims, []
        if keys:
            lines = (transaction.state(key).line for key in keys)
            admission.lock_all(transaction, [*transaction.changed_queues, *filter(None, lines)])
            admission.prefetch_for_claims(transaction, map(transaction.state, keys))
        for key in keys:
            self.claim(transaction, key)

    def _is_registered(self, transaction: Transaction) -> bool:
        """Return whether this worker has not been evicted. Read, with the pauses, after other processes' commits."""
        host = self._host
        if self._store.worker_status_check.is_due:
            [(status, pauses)] = transaction.rows("worker_status_and_pauses", host.key)
            if pauses != self.pauses.text:
                self.pauses = Pauses(pauses)
                host.loop.call_soon_threadsafe(self.on_pauses_changed)
            if status != "alive":
                host.accepts = False
                host.loop.call_soon_threadsafe(self.on_evicted)
                return False
            self._store.worker_status_check.mark_done()
        return True

    def _free_slots_in(self, transaction: Transaction | None) -> int:
        """Return how many more runs can be claimed. A transaction's claims take their slots only once committed."""
        claimed = 0 if transaction is None else len(transaction.claimed) + len(transaction.rated_claims)
        return 0 if self._host.threads.is_exhausted else self.free_slots - claimed

    def _fits(
        self, transaction: Transaction, workflow: str, expires_at: int | None = None, *, books: bool = True
    ) -> bool:
        """Return whether a run has a thread or process, beside those that the transaction has booked."""
        if self._room_booked_in is not transaction:
            self._room = {}
            self._room_booked_in = transaction
        if expires_at and self.capacity.expect_slow_tasks():  # it could expire here while another worker has room
            self._room = {}
            for state, _ in transaction.claimed:
                self.capacity.fits(state.workflow, self._room, books=True)
        return self.capacity.fits(workflow, self._room, books=books)

    def _cost_of(self, run: RunState) -> int:
        """Return a run's cost in credit. A warm run is free, so it is never left to a worker that must replay it."""
        return 0 if run.key in self._warm.copies else self._share.costs.get(run.queue or run.workflow, 0)

    def _credit_in(self, transaction: Transaction, *, is_drained: bool = False) -> float:
        """Return the credit that remains after the claims of a transaction."""
        costs = self._share.costs
        spent = sum(costs.get(state.queue or state.workflow, 0) for state, _ in transaction.claimed)
        return self._share.credit(is_drained=is_drained) - spent

    def _claim_ready(self, transaction: Transaction) -> _Remaining:
        """Fill the free slots with the ready runs."""
        predicted, self._predicted = self._predicted, None  # a second try searches
        self._without_room = ()
        if not self._host.accepts or not self._is_registered(transaction):
            return _Remaining()
        slots = self._free_slots_in(transaction)
        if slots <= 0:
            return _Remaining(has_more=True)  # the search is still to be done

        credit = self._credit_in(transaction)
        if predicted is not None and (found := self._assume_found(transaction, predicted)) is not None:
            return self._claim_found(transaction, found, credit, may_lack_room=True)
        return self._search_and_claim(transaction, slots, credit)

    def _assume_found(self, transaction: Transaction, predicted: RunState) -> Ready | None:
        """Return a predicted run as the result of a search; None if its claim could do more than give it an owner."""
        workflow = known_workflows().get(predicted.workflow)
        if workflow is None or workflow.options.limit is not None or _is_other_version(predicted, workflow):
            return None
        queue = predicted.queue or workflow.queue
        if self.pauses or not self._serves(workflow.name, queue) or predicted.key in self._host.attempts:
            return None
        if current_tracer() is not None:
            return None  # the claim would begin the run's trace, which needs its id
        if not transaction.assume_ready(predicted):
            return None
        if self.rotation is not None:
            self.rotation.begin_search(())
        return Ready([predicted.key], has_more=False, has_suspects=False, queues=[queue])

    def _search_and_claim(self, transaction: Transaction, slots: int, credit: float) -> _Remaining:
        """Choose the lanes, search them, and claim the crash suspects and then the other runs."""
        costs = self._share.costs
        served = self._lanes.get(self._host.queues)
        lanes = served if credit > 0 else served.only_free(costs)
        has_left_lanes = lanes != served
        if not lanes.names:
            return _Remaining(has_left=has_left_lanes)
        limited = self.capacity.limited_workflows()
        self._without_room = [group for group in limited if not self._fits(transaction, group.example, books=False)]

        most = min(lanes.affordable_runs(slots, credit, costs), self._portion)
        found = self._search(transaction, lanes, UNSUSPECTED, most)
        has_claimed_suspects = found.has_suspects and self._claim_suspects(transaction, lanes)
        remaining = self._claim_found(transaction, found, credit, may_lack_room=bool(limited))
        return _Remaining(remaining.has_more or has_claimed_suspects, remaining.has_left or has_left_lanes)

    def _claim_found(self, transaction: Transaction, found: Ready, credit: float, *, may_lack_room: bool) -> _Remaining:
        """Claim runs until one has no room, and size the next search by how far that went."""
        self._portion = min(2 * self._portion, self._most_at_once)
        has_left = False
        for taken, key in enumerate(found.keys):
            if self._free_slots_in(transaction) <= 0:
                return _Remaining(has_more=True, has_left=has_left)
            if may_lack_room and not self._fits(transaction, *_workflow_and_expiry(transaction, key)):
                self._portion = 2 * taken + 2  # a search loads and locks all that it finds
                return _Remaining(has_more=True, has_left=has_left)
            cost = self._take(transaction, key, credit)
            if cost is None:
                has_left = True
                continue
            credit -= cost
            if self.rotation is not None:
                self.rotation.end_turn(found.queues[taken])
        # Runs that other workers have locked are theirs to claim, or to report as ready again.
        return _Remaining(has_more=found.has_more and bool(found.keys), has_left=has_left)

    def _claim_suspects(self, transaction: Transaction, lanes: Lanes) -> bool:
        """Claim the crash suspects that may begin now. Returns whether there were any."""
        found = 0
        for deaths, most in self._suspects.slots_by_deaths().items():
            slots = min(most, self._free_slots_in(transaction))
            if slots > 0 and not (deaths is PRIME_SUSPECTS and found):
                for key in self._search(transaction, lanes, deaths, slots).keys:
                    self._take(transaction, key, inf)
                    found += 1
        return found > 0

    def _take(self, transaction: Transaction, key: int, credit: float) -> int | None:
        """Claim a run that a search found, and return its cost; None if it is left for lack of credit."""
        try:
            run = transaction.state(key)
            cost, is_rated = self._cost_of(run), run.line is not None and admission.is_rate_limited(run)
        except Exception as error:
            if transaction.fails_whole_batch(error):
                raise
            cost, is_rated = 0, False  # `claim` quarantines a damaged run
        if cost and credit <= 0:
            return None
        if is_rated:
            transaction.rated_claims.append(key)
        else:
            self.claim(transaction, key)
        return cost

    def _search(self, transaction: Transaction, lanes: Lanes, deaths: range, most: int) -> Ready:
        """Return the oldest ready runs in the lanes, except those without room, paused, left to others or damaged."""
        for group in self._without_room:
            lanes = lanes.without_workflows(group.workflows)
        if self.pauses:
            lanes = lanes.only_unpaused(transaction, self.pauses, self._held.get(self.pauses.text))
        skipped = [*self._host.left.copy(), *self.unusable]
        search = Search(lanes, self.selected, deaths, skipped, most)
        if self.rotation is None:
            return search.run(transaction)
        queues = self.rotation.begin_search([group.example for group in self._without_room])
        return search.run_in_turn(transaction, queues)

    def claim(self, transaction: Transaction, key: int) -> None:
        """Claim a run: change its owner and epoch, and read its journal if that is short, in this transaction."""
        owner = self._host.key
        assert owner is not None
        try:
            run = transaction.state(key)
            if self._set_aside_if_held(transaction, run) or old_workers.hold_overlooked_poison(transaction, run):
                return
            events = _short_journal(transaction, run)
            workflow = known_workflows().get(run.workflow)
            if self._is_for_other_code(transaction, run, workflow):
                self._host.left[key] = run.event
                return
            if _requeue_if_limited(transaction, key, workflow):
                return
            decision = _record_claim(transaction, owner, run, workflow, events)
        except FencedError:
            return
        except Exception as error:
            if transaction.fails_whole_batch(error):
                raise
            transaction.drop()
            self.quarantine(transaction, key, str(error))
            return
        transaction.keep()
        transaction.claimed.append((decision.state, [*events, *decision.events]))

    def _set_aside_if_held(self, transaction: Transaction, run: RunState) -> bool:
        """Return whether something holds a ready run. If so, keep the next search from finding it again."""
        may_be_held = self.pauses or run.expires_at or run.open_requests
        if not may_be_held:
            return False
        match self._hold_on(transaction, run):
            case None:
                return False
            case "queue":  # that of an ancestor, which no search can tell
                self._host.left[run.key] = run.event
            case "expiry":
                transaction.apply(run.key, c.TimerDue())
                transaction.keep()
            case _:
                old_workers.correct_readiness(transaction, run)
        return True

    def _is_for_other_code(self, transaction: Transaction, run: RunState, workflow: Workflow[..., Any] | None) -> bool:
        """Return whether another worker has the run's own version, or the newer code for which the run was woken."""
        if _is_other_version(run, workflow) and self._has_matching_worker(transaction, run):
            return True
        if not self.other_codes or not run.wake:
            return False
        source_version = "" if workflow is None else workflow._source_version
        return new_code.is_woken_for_other(transaction, run, source_version)

    def _has_matching_worker(self, transaction: Transaction, run: RunState) -> bool:
        """Return whether another worker has the version that a run started with, and has not given up on the run."""
        if self._worker_rows_read_in is not transaction:
            self._worker_rows = transaction.rows("living_workers")
            self._worker_rows_read_in = transaction
        found = definitions_elsewhere(self._worker_rows, self._host.key, run, transaction.state_if_any, transaction.now)
        if not any(one.version == run.version for one in found):
            return False
        return run.version not in read_journal(transaction.journal(run.key)).mismatched_codes

    def quarantine(self, transaction: Transaction, key: int, problem: str) -> None:
        """Quarantine a damaged run, or skip it from now on if even that fails. Other runs are not affected."""
        try:
            self._open_attention(transaction, key, problem)
        except (OSProtocolError, ValueError, KeyError, TypeError) as error:
            transaction.drop()
            if key not in self.unusable:
                self.unusable.add(key)
                logging.getLogger("osprotocol").error("cannot execute the run in row %d: %s (%s)", key, problem, error)

    def _open_attention(self, transaction: Transaction, key: int, problem: str) -> None:
        prompt = (
            f"The journal of this run is damaged ({problem}), so the run was stopped, and no cleanup can run. "
            f"Cancel it, or restore a backup."
        )
        payload, state = encode({"reason": "damaged"}), transaction.state(key)
        if state.cancel == "asked":  # no verdict is possible
            transaction.apply(key, c.Cancel(state.cancel_by or "", state.cancel_reason, True, following=True))
        asked = [] if state.cancel == "none" else transaction.requests(key)
        if any(one.payload == payload and one.status == "cancelled" for one in asked):  # the cancel is the answer
            transaction.apply(key, c.Cancel("damaged journal", graceful=False))
            transaction.keep()
            return
        transaction.apply(
            key,
            c.OpenRequest(
                None, transaction.next_request_key(), "attention", None, prompt, payload, digest(prompt.encode())
            ),
        )
        transaction.keep()
