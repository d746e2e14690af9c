"""The ledger of a world: it sees every effect and every event, and holds them against the rules."""

import copy
import json
from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any

from osprotocol._store.interface import CommitBatch
from tests.lab.sim.crossings import cleanups, denials, limited_steps, rules, undos
from tests.lab.sim.crossings.checkpoints import Warehouse
from tests.lab.sim.crossings.pairs import Meetings
from tests.lab.sim.crossings.runs import Books, Run, follow
from tests.lab.sim.node import Node
from tests.lab.sim.step_limits import Meter
from tests.lab.sim.watching import Watcher, problems_of
from tests.lab.sim.world import World

_WAITS_FOR_RATE = """
SELECT 1 FROM runs WHERE rtrim(line, '+') = rtrim(?, '+') AND placed_at IS NULL AND ended_at IS NULL
AND retry_at IS NOT NULL AND due_at IS NOT NULL
"""
_BATCH_US = 40_000
"""A small batch of a bulk action takes as long as a full one, so that workers act between two of them."""


class Ledger(Watcher):
    """Keeps the books of a world.

    Attributes:
        definitions: the options and the features of each workflow and task.
        forced: the runs that somebody may have cancelled without cleanup.
        in_time: the tries that returned within their timeout, as run and position.
        orphaned: the parents whose child was cancelled before they were, each with who cancelled it.
        lost: the effects between the backup and its restore, as family and label.
        lost_requests: the ids of the requests that were open at the backup that was restored.
        touched: the families that a person has acted on since the restore.
        stopping: since when a worker has been shutting down.
        read_calls: the values of the calls that workflow code has received.
        bulk_actions: how many are under way in a process.
        on_intent: called when a worker has committed the start of an at-most-once step.
    """

    def __init__(self, world: World, slots: int) -> None:
        super().__init__(world)
        self.world = world
        self.slots = slots
        self.books = Books()
        self.meter = Meter(world)
        self.warehouse = Warehouse(self)
        self.meetings = Meetings()
        self.note = self.meetings.note
        self.definitions: dict[str, tuple[dict[str, Any], list[str]]] = {}
        self.tries: Counter[str] = Counter()
        self.effects_by_run: dict[Run, list[undos.Effect]] = defaultdict(list)
        self.has_failed_commits = False
        self.forced: set[str] = set()
        self.in_time: set[tuple[str, str | None]] = set()
        self.orphaned: list[tuple[Run, str | None]] = []
        self.lost: set[tuple[str, str]] = set()
        self.lost_requests: set[str] = set()
        self.touched: set[str] = set()
        self.stopping: dict[Node, int] = {}
        self.on_intent: Callable[[Node], None] = lambda node: None
        self.bulk_actions: Counter[Node] = Counter()
        self.has_slow_threads = False
        self.backup_us = 0
        self.read_calls: set[str] = set()
        self._backup = Books()
        self._since_backup: set[tuple[str, str]] = set()

    def runs(self) -> list[Run]:
        """Return the runs that have not been deleted, oldest first."""
        return [self.books.runs[run_id] for (run_id,) in self.world.rows("SELECT id FROM runs ORDER BY key")]

    def unfinished(self) -> list[Run]:
        return [run for run in self.books.runs.values() if not run.is_final]

    def report(self, *problems: str | None) -> None:
        for problem in filter(None, problems):
            self.world.wrong(problem)

    def begins(self, run_id: str, position: str, work: dict[str, Any], key: str, *, once: bool) -> undos.Effect:
        """An effect begins, in the process whose turn it is."""
        node, run = self.world.turning, self.books.runs[run_id]
        assert node is not None
        label = work["label"]
        effect = undos.Effect(run, node, position, label, key, self.world.now_us)
        if label.startswith("pay "):
            self.books.payments[label].add(key)
            self.report(rules.unapproved_payment(self, run, label))
        self.report(denials.wrong_effect(self, run, label))
        if not node.was_evicted:  # it may not know yet that it has lost its runs
            self.report(rules.begun_while_held(self, node, run, label), rules.repeated(run, label, once=once))
            self.report(
                rules.repeated_by_retry(self, run, label) if once else None,
                rules.repeated_decline(run, label, position),
            )
            self.report(*undos.wrong_effect(self, effect, work), undos.unasked_repetition(effect) if once else None)
            self.report(*cleanups.early_cleanup(self, effect))
        self.report(rules.repeated_after_restore(self, run, label))
        run.begun[label] += 1
        run.tried.add(label)
        run.failed_before_cancel.discard(label)
        run.failed.discard(label)
        run.in_doubt.add(label)
        run.positions.add(position)
        self._since_backup.add((run.family, label))
        undos.enter_effect(self, effect)
        self.warehouse.enter_effect(effect)
        return effect

    def committed(self, node: Node, group: CommitBatch) -> None:
        placed, cancelled = [], []
        for key, change in sorted(group.changes.items()):
            state = change.state
            if change.events and change.events[0].type == "run.started":
                self.forget(key)  # it may be that of a deleted run
                self.meetings.add(self.books.add(state, self.definitions[state.workflow][0].get("queue", "default")))
                self.report(undos.wrong_successor(self.books.runs[state.id]))
            run = self.books.runs[state.id]
            if state.line != run.line:
                self.meetings.share("limit", state.line, run)
            run.line, run.has_slot = state.line, state.placed_at is not None
            for event in change.events:
                data = None if event.value is None else json.JSONDecoder().raw_decode(event.value)[0]
                asked = follow(run, event, data, self.world.now_us)
                if event.type == "run.claimed":
                    self.note(run.id, *self.definitions[run.workflow][1])
                    run.worker, run.code = node.number, data.get("code")
                    self.meetings.share("worker", node.number, run)
                elif event.type == "run.recovered" or (event.type == "run.parked" and data.get("lost")):
                    run.lost_codes.add(run.code)
                elif event.type == "step.started":
                    self.on_intent(node)
                elif event.type in ("run.cancelling", "run.cancelled"):
                    cancelled.append(run)
                elif event.type == "run.placed":
                    placed.append(run)
                elif event.type == "request.opened" and asked is not None and asked.kind == "attention":
                    ((payload,),) = self.world.rows("SELECT payload FROM requests WHERE id = ?", asked.id)
                    asked.payload = json.loads(payload)
                    asked.reason = asked.payload["reason"]
                    self.world.mark(f"attention: {asked.reason}")
                self.report(rules.wrong_event(self, run, event, data, asked), undos.wrong_event(self, run, event))
                self.report(undos.wrong_end(self, run, event), denials.wrong_event(self, run, event, data, asked))
                self.report(*cleanups.wrong_event(self, run, event, data, asked))
                cleanups.enter_event(self, run, event, data)
                limited_steps.count_wait(self, run, event, data)
                undos.enter_event(self, run, event, data, asked)
                self.warehouse.enter_event(run, event, data)
                if event.type == "run.retrying":
                    run.tried.clear()
            run.is_under_way = True
        self.report(*(rules.wrong_slot(self, run) for run in placed))
        for run in cancelled:
            if run.parent is not None and not (run.parent.is_final or run.parent.is_cancelling):
                self.orphaned.append((run.parent, run.cancelled_by))
        super().committed(node, group)
        if self.bulk_actions[node] and group.changes:
            self.world.after(0, partial(node.hold, _BATCH_US))  # also if a thread has made the commit

    def look_at_places(self, group: CommitBatch) -> None:
        """`rules.wrong_slot` knows the limits of this world."""

    def look(self) -> None:
        """Look at the file. The plain checks of it know no expiry, paused queues or children under a rate limit."""
        problems = problems_of(self.world)
        held = [run for run in self.unfinished() if problems and run.line and self._has_reason_to_wait(run)]
        explained = tuple(f"run {run.id} (pending) waits for nothing" for run in held)
        self.report(*(problem for problem in problems if not problem.startswith(explained)))

    def _has_reason_to_wait(self, run: Run) -> bool:
        if run.expires_us is not None and run.expires_us <= self.world.now_us:
            return True  # for the timer that ends it
        names = {name for one in run.ancestry for name in (("queue", one.queue), ("workflow", one.workflow))}
        return bool(names & self.books.paused.keys() or self.world.rows(_WAITS_FOR_RATE, run.line))

    def back_up(self) -> None:
        """The database is being copied."""
        self.backup_us = self.world.now_us
        self._backup, self._since_backup = copy.deepcopy(self.books), set()

    def restore(self) -> None:
        """The copy has replaced the database."""
        self.books, self.lost, self.touched = self._backup, set(self._since_backup), set()
        self.lost_requests = {asked.id for run in self.unfinished() for asked in run.open_requests}
        self.meetings.forget_members()
        self.meter.forget()
        self.warehouse.restore()
        for (key,) in self.world.rows("SELECT key FROM runs"):
            self.forget(key)
