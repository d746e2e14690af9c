"""The search for ready runs: the lanes in which a worker looks, and the queries that find their oldest runs."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from itertools import filterfalse, repeat
from math import ceil
from typing import Any, NamedTuple

from osprotocol._engine.workflow_cache import Workflows
from osprotocol._store.pauses import Pauses
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode


def held_workflows(known: Workflows, pauses: Pauses) -> frozenset[str]:
    """Return the workflows that are paused, or whose declared queue is."""
    return frozenset(name for name, workflow in known.items() if pauses.holding(name, workflow.queue))


class Lanes(NamedTuple):
    """Where to look for ready runs. A run's lane is its workflow, with the queue if its start chose one.

    Attributes:
        workflows: the workflows to look for among the runs whose start chose no queue.
        queues: the chosen queues to look in; None for all.
        workflows_in_queues: the workflows to look for in those queues.
        declared_queues: a JSON object with the queue that each workflow declares.
    """

    workflows: list[str]
    queues: list[str] | None
    workflows_in_queues: list[str]
    declared_queues: str

    @classmethod
    def of_queues(cls, known: Workflows, queues: Collection[str] | None) -> Lanes:
        """Return the lanes of a worker that serves these queues; None for all."""
        declared = encode({name: workflow.queue for name, workflow in known.items()})
        if queues is None:
            return cls(list(known), None, list(known), declared)
        served = [name for name, workflow in known.items() if workflow.queue in queues]
        return cls(served, list(queues), list(known), declared)

    @property
    def names(self) -> list[str]:
        """The workflows and queues, by which `FairShare` lists its costs."""
        return self.workflows + (self.queues or [])

    def only_free(self, costs: Mapping[str, int]) -> Lanes:
        """Return the lanes that cost no credit, because no other worker serves them."""
        workflows = list(filterfalse(costs.__contains__, self.workflows))
        queues = self.queues and [queue for queue in self.queues if queue not in costs]
        return self._replace(workflows=workflows, queues=queues)

    def only_workflows(self, names: frozenset[str]) -> Lanes:
        """Return the lanes of some workflows, in whichever queue."""
        return self._replace(
            workflows=list(filter(names.__contains__, self.workflows)),
            workflows_in_queues=list(filter(names.__contains__, self.workflows_in_queues)),
        )

    def without_workflows(self, names: frozenset[str]) -> Lanes:
        """Return the lanes of all other workflows."""
        return self._replace(
            workflows=list(filterfalse(names.__contains__, self.workflows)),
            workflows_in_queues=list(filterfalse(names.__contains__, self.workflows_in_queues)),
        )

    def only_unpaused(self, transaction: Transaction, pauses: Pauses, held: frozenset[str]) -> Lanes:
        """Return the lanes of which neither the workflow nor the queue is paused. `held` are `held_workflows`."""
        queues = self.queues
        if queues is None:  # the worker of a test has all queues
            queues = [queue for _, queue, _ in transaction.rows("count_by_chosen_queue")]
        paused = frozenset(name for kind, name in pauses if kind == "workflow")
        return self.without_workflows(paused)._replace(
            workflows=list(filterfalse(held.__contains__, self.workflows)), queues=pauses.unpaused("queue", queues)
        )

    def affordable_runs(self, slots: int, credit: float, costs: Mapping[str, int]) -> int:
        """Return how many of the slots the credit can fill, if all runs come from the cheapest lane."""
        cheapest = min(map(costs.get, self.names, repeat(0))) if costs else 0
        if cheapest == 0 or credit >= slots * cheapest:
            return slots
        return ceil(credit / cheapest)


class Ready(NamedTuple):
    """The result of a search for ready runs.

    Attributes:
        keys: the runs that have been ready longest, across workflows, so that a busy workflow starves no other.
        has_more: more runs are ready.
        has_suspects: runs are ready that were in more worker crashes than the search allowed.
        queues: the queue of each key, if the queues took turns.
    """

    keys: list[int]
    has_more: bool
    has_suspects: bool
    queues: Sequence[str] = ()


class Search(NamedTuple):
    """A search for the runs that have been ready longest.

    Attributes:
        lanes: where it looks.
        selected: it finds only these workflows, and the child runs that they start; None for all.
        deaths: in how many worker crashes a run may have been.
        skipped: the keys of runs to leave out.
        most: how many runs it returns at most.
    """

    lanes: Lanes
    selected: frozenset[str] | None
    deaths: range
    skipped: list[int]
    most: int

    def run(self, transaction: Transaction) -> Ready:
        """Query the database, and merge the results by age."""
        rows = self._rows(transaction)
        oldest_first = sorted(run for found, _, _ in rows for run in decode(found))
        return Ready(
            keys=[key for _, key in oldest_first[: self.most]],
            has_more=len(oldest_first) > self.most or any(has_more for _, has_more, _ in rows),
            has_suspects=any(has_suspects for _, _, has_suspects in rows),
        )

    def run_in_turn(self, transaction: Transaction, queues: list[str]) -> Ready:
        """Find the oldest run of each queue in this order, then the second oldest, and so on, with one query."""
        assert self.selected is None
        [(found, has_more, has_suspects)] = transaction.rows(
            "ready_in_turn", *self._parameters(self.lanes), encode(queues), self.lanes.declared_queues
        )
        in_turn = sorted(decode(found))
        return Ready(
            keys=[key for _, _, key in in_turn],
            has_more=bool(has_more),
            has_suspects=bool(has_suspects),
            queues=[queues[turn] for _, turn, _ in in_turn],
        )

    def _rows(self, transaction: Transaction) -> list[tuple[Any, ...]]:
        selected = self.selected
        if selected is None:
            return transaction.rows("ready_runs", *self._parameters(self.lanes))
        own = self.lanes.only_workflows(selected)
        rows = transaction.rows("ready_runs", *self._parameters(own))
        others = self.lanes.without_workflows(selected)
        if others.workflows_in_queues:
            rows += transaction.rows("ready_children", *self._parameters(others), encode(list(selected)))
        return rows

    def _parameters(self, lanes: Lanes) -> tuple[str | int, ...]:
        return (
            encode(lanes.workflows),
            self.deaths[0],
            self.deaths[-1],
            encode(self.skipped),
            self.most,
            encode(lanes.queues),
            encode(lanes.workflows_in_queues),
        )
