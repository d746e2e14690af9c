"""The search for ready runs: where a worker searches, and the queries that find the oldest runs there.

A run is in the queue that its start *chose*, or else in the one that its workflow *declares*, which only the workers'
code knows. The database therefore indexes ready runs by *lane*: the workflow, together with the chosen queue if there
is one.

`Claimer` builds its lanes with `Lanes.of_queues`, narrows them to those that it can use now, and then runs a
`ReadyRunSearch`. What it can use depends partly on its *credit*, which `fair_share.py` charges for runs that other
workers could claim too.
"""

from collections.abc import Collection, Mapping, Sequence
from itertools import filterfalse, repeat
from math import ceil
from typing import Any, NamedTuple

from osprotocol._engine.workflow_cache import Workflows
from osprotocol._store.pauses import Pauses
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode


def paused_workflows(workflows: Workflows, pauses: Pauses) -> frozenset[str]:
    """Return the names of the workflows that are paused, or whose declared queue is paused."""
    return frozenset(name for name, workflow in workflows.items() if pauses.find_pause(name, workflow.queue))


class Lanes(NamedTuple):
    """The lanes in which to search for ready runs.

    Attributes:
        workflows: the workflows to find among the runs whose start chose no queue.
        queues: the chosen queues to search; None for all.
        workflows_in_queues: the workflows to find in those queues.
        declared_queues: a JSON object with the queue that each workflow declares. Only `run_round_robin` needs it.

    For example, a worker serves the queue ``mail``, which its workflow ``send`` declares, and has also imported
    ``resize``. Its `workflows` are ``send``, its `queues` ``mail``, and its `workflows_in_queues` both workflows.
    """

    workflows: list[str]
    queues: list[str] | None
    workflows_in_queues: list[str]
    declared_queues: str

    @classmethod
    def of_queues(cls, workflows: Workflows, queues: Collection[str] | None) -> Lanes:
        """Return the lanes of a worker that has these workflows and serves these queues, or all queues for None."""
        declared = encode({name: workflow.queue for name, workflow in workflows.items()})
        if queues is None:
            return cls(list(workflows), None, list(workflows), declared)
        served = [name for name, workflow in workflows.items() if workflow.queue in queues]
        return cls(served, list(queues), list(workflows), declared)

    @property
    def names(self) -> list[str]:
        """The names of the workflows and chosen queues, which are the keys of `FairShare.costs`."""
        return self.workflows + (self.queues or [])

    def only_free(self, costs: Mapping[str, int]) -> Lanes:
        """Return the lanes that cost no credit in `FairShare`, because no other worker serves them."""
        workflows = list(filterfalse(costs.__contains__, self.workflows))
        queues = None if self.queues is None else [queue for queue in self.queues if queue not in costs]
        return self._replace(workflows=workflows, queues=queues)

    def only_workflows(self, names: frozenset[str]) -> Lanes:
        """Return the lanes of the named workflows, in whichever queue."""
        return self._replace(
            workflows=list(filter(names.__contains__, self.workflows)),
            workflows_in_queues=list(filter(names.__contains__, self.workflows_in_queues)),
        )

    def without_workflows(self, names: frozenset[str]) -> Lanes:
        """Return the lanes of all but the named workflows."""
        return self._replace(
            workflows=list(filterfalse(names.__contains__, self.workflows)),
            workflows_in_queues=list(filterfalse(names.__contains__, self.workflows_in_queues)),
        )

    def only_unpaused(self, transaction: Transaction, pauses: Pauses, held: frozenset[str]) -> Lanes:
        """Return the lanes of which neither the workflow nor the queue is paused.

        `held` is the result of `paused_workflows`. If only the declared queue of a workflow is paused, its runs in
        other, chosen queues are still found.
        """
        queues = self.queues
        # The worker of a test serves all queues. They must be listed before the paused ones can be removed.
        if queues is None:
            queues = [queue for _, queue, _ in transaction.rows("count_by_chosen_queue")]
        paused_by_name = frozenset(name for kind, name in pauses if kind == "workflow")
        # A workflow that is paused by name leaves both lists of workflows. The others in `held` leave only `workflows`.
        return self.without_workflows(paused_by_name)._replace(
            workflows=list(filterfalse(held.__contains__, self.workflows)), queues=pauses.unpaused("queue", queues)
        )

    def affordable_runs(self, slots: int, credit: float, costs: Mapping[str, int]) -> int:
        """Return how many of the slots the credit can fill at best, that is, with runs from the cheapest lane.

        The result is rounded up, because any positive credit buys one more run; see `fair_share.py`.
        """
        # This is ``costs.get(name, 0)`` for each name: a lane without an entry in `costs` is free.
        cheapest = min(map(costs.get, self.names, repeat(0))) if costs else 0
        if cheapest == 0 or credit >= slots * cheapest:
            return slots
        return ceil(credit / cheapest)


class SearchResult(NamedTuple):
    """The result of a search for ready runs.

    Attributes:
        keys: the runs to claim, in order. Normally these have been ready longest across all workflows, so that a busy
            workflow starves no other.
        has_more: more runs are ready than the search returned.
        has_suspects: there are ready runs that were in more worker crashes than the search allowed.
        queues: the queue of each key if the queues took turns; otherwise empty.
    """

    keys: list[int]
    has_more: bool
    has_suspects: bool
    queues: Sequence[str] = ()


class ReadyRunSearch(NamedTuple):
    """The parameters of a search for the runs that have been ready longest.

    Attributes:
        lanes: where to search.
        selected: the only workflows to find, together with the descendants of their runs; None for all.
        deaths: the range in which a run's number of worker crashes must lie; see `crash_recovery.py`.
        skipped: the keys of runs to leave out.
        limit: the maximum number of runs to return.
    """

    lanes: Lanes
    selected: frozenset[str] | None
    deaths: range
    skipped: list[int]
    limit: int

    def run(self, transaction: Transaction) -> SearchResult:
        """Query the database, and return the runs that have been ready longest."""
        rows = self._rows(transaction)
        # Each run is a pair of its ``ready_at`` and its key.
        oldest_first = sorted(run for runs_json, _, _ in rows for run in decode(runs_json))
        return SearchResult(
            keys=[key for _, key in oldest_first[: self.limit]],
            has_more=len(oldest_first) > self.limit or any(has_more for _, has_more, _ in rows),
            has_suspects=any(has_suspects for _, _, has_suspects in rows),
        )

    def run_round_robin(self, transaction: Transaction, queues: list[str]) -> SearchResult:
        """Return the oldest run of each queue in the given order, then the second oldest of each, and so on."""
        # The query cannot restrict the search to selected workflows and their descendants.
        assert self.selected is None
        [(runs_json, has_more, has_suspects)] = transaction.rows(
            "ready_in_turn", *self._parameters(self.lanes), encode(queues), self.lanes.declared_queues
        )
        # Each run is a triple of its round, the index of its queue, and its key.
        in_turn = sorted(decode(runs_json))
        return SearchResult(
            keys=[key for _, _, key in in_turn],
            has_more=bool(has_more),
            has_suspects=bool(has_suspects),
            queues=[queues[queue_index] for _, queue_index, _ in in_turn],
        )

    def _rows(self, transaction: Transaction) -> list[tuple[Any, ...]]:
        """Return one row for the selected workflows, and possibly another for their descendants in other workflows.

        A row has a JSON array of runs, and the values for `SearchResult.has_more` and `SearchResult.has_suspects`.
        """
        selected = self.selected
        if selected is None:
            return transaction.rows("ready_runs", *self._parameters(self.lanes))
        selected_lanes = self.lanes.only_workflows(selected)
        rows = transaction.rows("ready_runs", *self._parameters(selected_lanes))
        other_lanes = self.lanes.without_workflows(selected)
        # This list has all workflows of the lanes, so it is empty only if all of them are selected.
        if other_lanes.workflows_in_queues:
            rows += transaction.rows("ready_children", *self._parameters(other_lanes), encode(list(selected)))
        return rows

    def _parameters(self, lanes: Lanes) -> tuple[str | int, ...]:
        """Return the first seven parameters of ``ready_runs``, ``ready_children`` and ``ready_in_turn``.

        The queries are in the ``sql/queries.sql`` of both stores, which have to change together with this order.
        """
        return (
            encode(lanes.workflows),
            self.deaths[0],
            self.deaths[-1],
            encode(self.skipped),
            self.limit,
            encode(lanes.queues),
            encode(lanes.workflows_in_queues),
        )
