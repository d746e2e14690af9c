"""What lets a batch share its round trips on PostgreSQL, crossed with every feature in the simulation."""

import gc
import random
from functools import partial
from types import SimpleNamespace

import pytest

from osprotocol._postgres.commits.dry_run import DryRun
from osprotocol._postgres.commits.read_cache import WriteLog, only_reads
from osprotocol._sqlite.queries import QUERIES
from osprotocol._sqlite.store import SqliteStore
from osprotocol._sqlite.transaction import SqliteTransaction
from osprotocol._store.operations import run_operation
from osprotocol._store.transaction import Transaction
from tests.lab import simulation
from tests.lab.harness import Tally
from tests.lab.sim import world

_HINTS = ("oldest_message", "runs_of_key", "has_kept_parts")
"""They are asked about the time before the transaction."""


def with_dry_runs(patch):
    """Precede all work with dry runs that stop anywhere. Returns the reads that a write has changed unnoticed."""
    chance, batch, answers, unnoticed = random.Random(0), [], {}, []
    commit, execute = SqliteStore.commit, SqliteTransaction.execute

    def read(real, need):
        return real.connection.execute(QUERIES[need[0]], need[1]).fetchall()

    def dry_run(real, works):
        def cached(need):
            answers[need] = read(real, need)
            return None if chance.random() < 0.2 else answers[need]

        states = SimpleNamespace(
            get=lambda key: real._dirty_by_key[key].state if key in real._dirty_by_key else real._cache.get(key)
        )
        # The simulation collects no garbage, so a dry run's cycles would keep handles listening. Collect only those.
        gc.freeze()
        try:
            list(map(DryRun(states, cached, real.now, real._dirty_by_key).outcome_of, works))
            gc.collect()
        finally:
            gc.unfreeze()

    def noting(store, operations):
        batch[:] = operations
        answers.clear()
        try:
            return commit(store, operations)
        finally:
            batch.clear()  # or the operations would keep their listeners alive

    def run(real, operation):
        if operation in batch[:2]:
            dry_run(real, [one.run for one in batch[batch.index(operation) :] if one.sequence is not None])
        run_operation(real, operation)

    def for_each(real, function, items):
        dry_run(real, [lambda dry, item=item: function(dry, item) for item in items])
        return Transaction.for_each(real, function, items)

    def checked(real, query, *arguments):
        (writes := WriteLog()).add(query, [arguments])
        kept = [one for one in answers if only_reads(one[0]) and one[0] not in _HINTS and not writes.affects(one)]
        before = {need: read(real, need) for need in kept}
        execute(real, query, *arguments)
        unnoticed.extend((query, need) for need, rows in before.items() if read(real, need) != rows)

    # `gc.unfreeze` moves a world's objects to the oldest generation.
    patch.setattr(world, "close_unbegun_coroutines", partial(world.close_unbegun_coroutines, generation=None))
    patch.setattr(SqliteStore, "commit", noting)
    patch.setattr("osprotocol._sqlite.store.run_operation", run)
    for name, method in (("for_each", for_each), ("execute", checked)):
        patch.setattr(SqliteTransaction, name, method)
    return unnoticed


@pytest.mark.parametrize(
    "number", [*range(300, 312), *(pytest.param(n, marks=pytest.mark.long) for n in range(312, 500))]
)
def test_dry_runs_and_cached_answers_change_nothing(number, monkeypatch):
    plain = simulation.trace(number, Tally())
    unnoticed = with_dry_runs(monkeypatch)
    assert (simulation.trace(number, Tally()), unnoticed) == (plain, [])
