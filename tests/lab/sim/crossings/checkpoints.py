"""The rules of checkpoints and idle timeouts.

A step that saves checkpoints is an import: it puts numbered items into a table of its own. Cleanups and undos empty the
tables of the code that they follow. The rules judge by those tables, and by what the steps have done and were told.
"""

import json
import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.state import Event
from tests.lab.sim.crossings import rules
from tests.lab.sim.crossings.options import STEP_TIMEOUT_MS
from tests.lab.sim.crossings.runs import Run
from tests.lab.sim.crossings.undos import Effect
from tests.lab.sim.node import Node

if TYPE_CHECKING:
    from tests.lab.sim.crossings.ledger import Ledger

_MOST_LOST_US = 1_000_000
"""A kill may cost the work of this time."""
_CLEANUPS = ("unlock ", "drop ", "handle ", "undo-")
"""Each begins the label of a step that undoes the operation whose label follows."""
_LONGEST_BRANCH = 5
"""Branches are numbered, and hosted tasks have longer digests."""
_LEFT = """
SELECT step_key, runs.id FROM checkpoints LEFT JOIN runs ON runs.key = checkpoints.run
WHERE runs.id IS NULL OR runs.status = 'completed'
"""


@dataclass(eq=False)
class Table:
    """What the tries of one call have put into the world.

    Attributes:
        call: the idempotency key and the argument.
        drops: how often it was emptied.
        newest: the try that has begun last.
        saver: the try that has saved last; None after a restore.
        saves: the instant and the number of items of each checkpoint that no try has gone back behind.
        excuse: what has happened since the step last started over that allows it to do so again.
        unaware: the ids of the child runs that were still at work when an ancestor emptied it.
        is_shared: two runs that do not wait for each other have used it at once, so it proves nothing.
    """

    call: str
    label: str
    items: set[int] = field(default_factory=set)
    run_ids: dict[str, None] = field(default_factory=dict)
    drops: int = 0
    newest: Import | None = None
    saver: Import | None = None
    saves: list[tuple[int, int]] = field(default_factory=list)
    excuse: str | None = None
    unaware: set[str] = field(default_factory=set)
    is_shared: bool = False


@dataclass(eq=False)
class Import:
    """One try of an import.

    Attributes:
        done: how many items it takes for done.
        drops: those of its table when it began.
        active_us: when it began, or last saved or reported progress.
        earlier_silence_us: the longest time between two such instants.
        ending: how its function has ended; None while it is at work, or if its process has died.
    """

    effect: Effect
    table: Table
    done: int
    drops: int
    active_us: int
    earlier_silence_us: int = 0
    ending: str | None = None

    @property
    def longest_silence_us(self) -> int:
        return max(self.earlier_silence_us, self.effect.node.wall_us - self.active_us)

    def __str__(self) -> str:
        return f"the import {self.effect.label} of {self.effect.run}"


def _first_of_retries(run: Run) -> str:
    """Return the id of the run whose idempotency keys a run has. A second retry has its own, like a fork."""
    has_keys_of_source = run.origin == "retry" and not run.repeats
    return _first_of_retries(run.source) if run.source and has_keys_of_source else run.id


def _first_of_forks(run: Run) -> str:
    return run.lineage[-1].id


def _operations(program: Any) -> Iterator[dict[str, Any]]:
    for work in program if isinstance(program, list) else ():
        yield work
        yield from _operations(work.get("inner"))
        yield from _operations(work.get("beside"))


def labels_undone_by(label: str, run: Run) -> set[str]:
    """Return the labels of the operations whose work a step undoes."""
    program = run.inputs[-1].get("work")
    if label != "refund":
        covered = [label.removeprefix(prefix) for prefix in _CLEANUPS if label.startswith(prefix)]
        program = [work for work in _operations(program) if work["label"] in covered]
    return {work["label"] for work in _operations(program)}


def _is_beside(position: str, other: str) -> bool:
    """Return whether two positions are in different branches of a group. The tasks of a host have no order."""
    for depth, (own_part, other_part) in enumerate(zip(position.split("."), other.split("."), strict=False)):
        if len(own_part) > _LONGEST_BRANCH:
            return False
        if own_part != other_part:
            return depth % 2 == 1
    return False


class Warehouse:
    """Has the tables of a world, and judges each import."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger, self._world = ledger, ledger.world
        self._tables: dict[str, Table] = {}
        self._unrecorded: dict[tuple[str, str | None], Import] = {}
        self._failed: dict[str, list[Import]] = {}

    # ------------------------------------------------------------------ what an import does

    def begin(self, effect: Effect, work: dict[str, Any], checkpoint: Any, started_us: int) -> Import:
        """The function of a try begins with this checkpoint. A thread does so a while after the try."""
        call = f"{effect.key} {json.dumps(work, sort_keys=True)}"
        table = self._tables.setdefault(call, Table(call, effect.label.split()[0]))
        done = 0 if checkpoint is None else checkpoint["done"]
        current = Import(effect, table, done, table.drops, started_us)
        table.is_shared |= any(run.id != effect.run.id and not run.is_final for run in self._users(table))
        table.run_ids[effect.run.id] = None
        if checkpoint is not None and checkpoint["call"] != call:
            self._world.wrong(f"{current}, {call}, continues from the checkpoint of another call: {checkpoint}")
        elif self._can_judge(current):
            self._ledger.report(self._missed_items(current, "continues"), self._lost_progress(current))
        if effect.node.is_member:
            table.newest = self._unrecorded[effect.run.id, effect.position] = current
            table.saves = [(at_us, count) for at_us, count in table.saves if count <= done]
            if not (done or self._has_left_its_parent(effect.run)):
                table.excuse = None
        return current

    def store(self, current: Import) -> dict[str, Any]:
        """A try stores its next item. Return the checkpoint that follows that."""
        current.table.items.add(current.done)
        return {"call": current.table.call, "done": current.done + 1}

    def saved(self, current: Import) -> None:
        """The engine has accepted that checkpoint."""
        table, node = current.table, current.effect.node
        current.done += 1
        self.shows_life(current)
        if table.newest is current:
            table.saver = current
            table.saves.append((self._world.now_us, current.done))
        elif table.newest is not None and table.newest.effect.node is node and not self._has_lost_run(current):
            self._ledger.report(None if table.is_shared else f"{current} has saved after its next try began")

    def shows_life(self, current: Import) -> None:
        """A try has saved, or reported progress."""
        current.earlier_silence_us = current.longest_silence_us
        current.active_us = current.effect.node.wall_us

    def finish(self, current: Import) -> None:
        """A try has come to the end of its items."""
        current.ending = "its end"
        if self._can_judge(current) and current.drops == current.table.drops:
            self._ledger.report(self._missed_items(current, "finishes"))

    def outlasted_hang(self, current: Import) -> None:
        """A try with an idle timeout has hung for much longer than that, and was not told to stop."""
        if current.effect.node.troubled_us < current.active_us:
            self._world.wrong(f"{current} has hung beyond its idle timeout, and was not stopped")

    # ------------------------------------------------------------------ no item is missed

    def _users(self, table: Table) -> list[Run]:
        runs = self._ledger.books.runs
        return [runs[run_id] for run_id in table.run_ids if run_id in runs]  # a restore forgets some

    def _can_judge(self, current: Import) -> bool:
        table, effect = current.table, current.effect
        return effect.node.is_member and not table.is_shared and effect.run.id not in table.unaware

    def _missed_items(self, current: Import, verb: str) -> str | None:
        missing = sorted(set(range(current.done)) - current.table.items)
        return f"{current} {verb} behind item {current.done}, and its table lacks {missing}" if missing else None

    def enter_effect(self, effect: Effect) -> None:
        """Any step begins. It may undo imports, at its very first instant."""
        if not self._tables:
            return
        self._excuse(effect.run, None if effect.label.startswith("undo-") else effect.position, effect.label)
        labels = labels_undone_by(effect.label, effect.run)
        for table in self._tables.values():
            if table.label in labels:
                self._drop(table, effect.run)

    def _drop(self, table: Table, by: Run) -> None:
        users = self._users(table)
        if _first_of_retries(by) not in {_first_of_retries(above) for run in users for above in run.ancestry}:
            return  # a fork, or another run of the same program
        table.items.clear()
        table.drops += 1
        for run in users:
            if run is not by and not run.is_final:
                table.unaware.add(run.id)
                table.is_shared |= by not in run.ancestry

    # ------------------------------------------------------------------ no progress is lost

    def _excuse(self, run: Run, position: str | None, label: str | None) -> None:
        """Something has happened in a run. With a position, it does not concern the branches beside that."""
        for table in self._tables.values():
            if table.newest is None or table.excuse is not None:
                continue
            effect = table.newest.effect
            for own, at in self._places_of(effect.run, effect.position):
                is_parent = own is not effect.run  # then its forks count too, which may use the same table
                origin_of = _first_of_forks if is_parent else _first_of_retries
                is_related = origin_of(own) == origin_of(run)
                is_itself = label == effect.label or (position == at and label is None)
                if is_related and not (is_itself or (position and at and _is_beside(position, at))):
                    table.excuse = "work of a parent" if is_parent else "other work"

    def _places_of(self, run: Run, position: str | None) -> Iterator[tuple[Run, str | None]]:
        """Yield a run and its ancestors, each with the position at which it waits for the step."""
        yield run, position
        for earlier in run.lineage:  # the retry of a parent continues even a fork of its child
            if earlier.parent is not None:
                yield from self._places_of(earlier.parent, earlier.position)

    def _has_left_its_parent(self, run: Run) -> bool:
        """Return whether a run retries a child by hand. Then even earlier work of the parent puts it in doubt."""
        return run.parent is None and len(list(self._places_of(run, None))) > 1

    def _has_lost_run(self, current: Import) -> bool:
        """Return whether the run was taken from the worker of a try, which could then store nothing more."""
        run = current.effect.run
        is_ended_by_others = run.is_final and (rules.may_be_forced(self._ledger, run) or "run.timed-out" in run.seen)
        return self._is_lost(current.effect.node) or is_ended_by_others

    def _is_lost(self, node: Node) -> bool:
        return node.was_evicted or (node.is_dead and node not in self._ledger.stopping)

    def _lost_progress(self, current: Import) -> str | None:
        """No finished item is repeated, unless the step may start over, or its worker has lost the run."""
        table, run = current.table, current.effect.run
        if (saver := table.saver) is None or not table.saves:
            return None
        stored_ids = {stored.id for stored in self._ledger.runs()}
        since = list(takewhile(lambda earlier: earlier.id != saver.effect.run.id, run.lineage))
        is_chain_broken = (
            len(since) == len(run.lineage) or not {saver.effect.run.id, *(r.id for r in since)} <= stored_ids
        )
        if table.excuse is not None or is_chain_broken or self._has_deleted_parent(saver, stored_ids):
            self._world.mark(f"an import started over after {table.excuse}", bool(table.excuse) and not current.done)
            return None
        is_lost = self._has_lost_run(saver)
        cause = "the loss of its run" if is_lost else self._cause_of(saver, current)
        self._world.mark(f"an import continued after {cause}", current.done > 0)
        sure_us = table.saves[-1][0] - _MOST_LOST_US if is_lost else math.inf
        due = max((count for at_us, count in table.saves if at_us <= sure_us), default=0)
        if current.done >= due or self._may_have_failed_to_store(saver):
            return None
        return f"{current} repeats {due - current.done} of {due} finished items after {cause}"

    def _has_deleted_parent(self, saver: Import, stored_ids: set[str]) -> bool:
        return any(run.id not in stored_ids for run, _ in self._places_of(saver.effect.run, None))

    def _may_have_failed_to_store(self, saver: Import) -> bool:
        return self._ledger.has_failed_commits and saver.effect.node.troubled_us > saver.table.saves[0][0]

    def _cause_of(self, saver: Import, current: Import) -> str:
        if saver.effect.run.id != current.effect.run.id:
            return f"the retry of a {saver.effect.run.status} run"
        return (saver.ending or "a stop") if saver.effect.node is current.effect.node else "a deploy"

    def restore(self) -> None:
        """A backup has replaced the database. The tables stay as they are."""
        self._unrecorded.clear()
        for table in self._tables.values():
            table.saver, table.saves = None, []

    # ------------------------------------------------------------------ what is committed

    def enter_event(self, run: Run, event: Event, data: Any) -> None:
        """Note the events that allow a step to start over, and judge the outcomes of imports."""
        if not (self._tables and run.is_under_way):
            return
        if event.type in ("step.started", "step.failed", "child.started"):  # no function may have begun
            self._excuse(run, event.position, None)
        elif event.type == "saga.rolling-back" or self._may_hide_cleanup(run, event, data):
            self._excuse(run, None, event.type)
        self._follow_failed_imports(run, event)
        if event.type in ("step.completed", "step.failed", "step.retrying"):
            current = self._unrecorded.pop((run.id, event.position), None)
            if current is not None and event.type == "step.failed":
                self._failed.setdefault(run.id, []).append(current)
            if current is not None and event.type == "step.completed":
                self._ledger.report(self._kept_row(current))
            elif current is not None:
                self._ledger.report(self._false_idle_timeout(current, data.get("error", data)))

    def _follow_failed_imports(self, run: Run, event: Event) -> None:
        """A worker that dies after an import has failed for good may have begun its cleanup, and left no record."""
        if event.type in ("run.retrying", "run.offered", "run.continued"):
            self._failed.pop(run.id, None)
        for failed in self._failed.get(run.id, ()) if event.type == "run.recovered" else ():
            if failed.table.newest is failed:
                failed.table.excuse = failed.table.excuse or "other work"

    def _may_hide_cleanup(self, run: Run, event: Event, data: Any) -> bool:
        """Return whether an event may have cut off a cleanup step that has no record yet. A task has none."""
        if event.type == "run.cancelled":
            return run.workflow not in rules.TASKS and ("error" in data or rules.may_be_forced(self._ledger, run))
        if event.type == "run.failed":
            return "cleanup" in data.get("details", {})
        return event.type == "run.recovered" and "cancel.delivered" in run.seen

    def _kept_row(self, current: Import) -> str | None:
        query = "SELECT value FROM checkpoints WHERE step_key = ?"
        rows = [] if current.table.is_shared else self._world.rows(query, current.effect.key)
        return f"{current} has completed, and its checkpoint is still stored: {rows}" if rows else None

    def _false_idle_timeout(self, current: Import, error: dict[str, Any]) -> str | None:
        """A try that keeps saving or reporting is not idle."""
        if "saved no checkpoint" not in error.get("message", ""):
            return None
        self._world.mark("an import was idle for too long")
        silence_us = current.longest_silence_us
        if silence_us >= STEP_TIMEOUT_MS * 1_000:
            return None
        return f"{current} was declared idle, and was never silent for more than {silence_us // 1_000} ms"

    def leftovers(self) -> Iterator[str]:
        """No checkpoint is left of a run that has completed or is deleted."""
        for step_key, run_id in self._world.rows(_LEFT):
            yield f"the checkpoint of {step_key} is left of " + (f"the completed run {run_id}" if run_id else "no run")
