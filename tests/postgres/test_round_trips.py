"""A batch costs a fixed number of round trips, whatever features its runs use."""

import asyncio
import threading
from collections import Counter
from datetime import timedelta
from functools import partial
from itertools import pairwise
from unittest.mock import patch

import pytest

from osprotocol import Context, connect, task, workflow
from osprotocol._definition.hooks import start_hooks, step_hooks
from osprotocol._engine import pruning
from osprotocol._postgres.connections.pipeline import Pipeline
from osprotocol._postgres.queries import Queries
from osprotocol._store.thread import DatabaseThread
from osprotocol._store.writer import Writer
from osprotocol.workflow import known_workflows
from tests.lab.sim.crossings.features import FEATURES
from tests.postgres.bursts import COVERED, SCENARIOS, Burst, define, echo
from tests.postgres.harness import empty_databases

pytestmark = pytest.mark.postgres
_UNCOUNTED = {"ring", "horizon"}
"""The test's clock rings until all is calm. The watermark is asked for until the commits in progress have ended."""
_OF_THE_LISTENER = "listener: "
_ONCE_FOR_EACH_RUN = {
    "fix_during_rollback": ("living_workers",),
    "rollback_behind_slow_child": ("children", "load_run"),
}
"""Where the goal is missed: a rollback decides from a current answer while it replays, so it cannot share that read."""


@pytest.fixture
def trips(monkeypatch, only_when_told):
    """The round trips of all connections, by the last query in each. Those of a listener have a prefix."""
    counted, names, exchange, text_of = Counter(), {}, Pipeline.exchange, Queries.__getitem__

    def named(self, query):
        names[text_of(self, query)] = query[-70:]
        return text_of(self, query)

    def counting(self, statements):
        sent = [names.get(sql, sql[:20]) for (sql, _), _, _ in statements]
        if {*sent} - _UNCOUNTED:
            prefix = _OF_THE_LISTENER if threading.current_thread().name == "osprotocol-neighbours" else ""
            counted[prefix + ("COMMIT" if "COMMIT" in sent else sent[-1])] += 1
        return exchange(self, statements)

    monkeypatch.setattr(Queries, "__getitem__", named)
    monkeypatch.setattr(Pipeline, "exchange", counting)
    return counted


@pytest.fixture(scope="module")
def database(server):
    return empty_databases(server.url)


@pytest.fixture
def distant(monkeypatch):
    """Answers arrive some loop iterations late. A local server's may overtake the loop, and split a batch by chance."""
    do = DatabaseThread.submit

    def deliver(done, iterations, outcome):
        if iterations:
            asyncio.get_running_loop().call_soon(deliver, done, iterations - 1, outcome)
        else:
            done(outcome)

    monkeypatch.setattr(DatabaseThread, "submit", lambda self, job, done: do(self, job, partial(deliver, done, 30)))


@pytest.fixture
def trips_of(database, trips, distant, tmp_path):
    async def count(scenario, size):
        with (
            database() as url,
            patch.dict(known_workflows(), clear=True),
            patch.dict(start_hooks),
            patch.dict(step_hooks),
        ):
            burst = Burst(url, size, tmp_path)
            try:
                with burst.clock.hold():
                    await burst.connect(worker=False)
                    trips.clear()
                    await scenario(burst)
                    await burst.clock.settle()
                    return trips.copy()
            finally:
                await asyncio.gather(*(client.close() for client in burst.clients))

    return count


def test_every_feature_of_the_simulation_is_counted():
    assert set(FEATURES) - COVERED == {"event.busy_loop", "event.failed_commits"}  # faults, which send nothing


@pytest.mark.parametrize("name", SCENARIOS)
async def test_ninety_more_at_once_add_no_trip_for_each(name, trips_of):
    few, many = [await trips_of(SCENARIOS[name], size) for size in (10, 100)]
    for query in _ONCE_FOR_EACH_RUN.get(name, ()):
        # Not the difference, because the worker sends some of these queries too, and how many varies.
        assert many[query] >= 100, f"{query} is shared by now, so remove it from the list"
        many[query] -= 90
    assert many.total() - few.total() < 45, str((many - few).most_common(6))


async def test_a_batch_of_a_prune_costs_at_most_nineteen_trips(trips_of, trips, monkeypatch):
    find_batch, trips_at_search = pruning.prunable_keys, []

    def count_and_find_batch(reader, **arguments):
        # The prune does not wait for the listener, which may still be answering the worker that has left.
        own_trips = (count for query, count in trips.copy().items() if not query.startswith(_OF_THE_LISTENER))
        trips_at_search.append(sum(own_trips))
        return find_batch(reader, **arguments)

    async def prune_scheduled_runs(burst):
        flow = define(echo, task)
        client = await burst.open()
        await burst.each(lambda number: client.schedule(f"s{number}", timedelta(minutes=1), flow.create_run()))
        await burst.pass_time(60)
        await burst.worker.close()
        await burst.pass_time()
        monkeypatch.setattr(pruning, "prunable_keys", count_and_find_batch)
        assert await client.prune(older_than=timedelta(seconds=1)) == burst.size

    await trips_of(prune_scheduled_runs, 4 * pruning._BATCH_SIZE)
    costs = [after - before for before, after in pairwise(trips_at_search)]
    assert len(costs) == 4
    assert max(costs) <= 19, costs


async def test_runs_that_fail_in_the_commit_of_their_last_step_share_their_reads(trips_of, monkeypatch):
    flush = Writer._flush

    def flush_late(writer, iterations=10):
        """Let the batch grow, as it does while an earlier commit is in flight."""
        if iterations:
            asyncio.get_running_loop().call_soon(flush_late, writer, iterations - 1)
        else:
            flush(writer)

    monkeypatch.setattr(Writer, "_flush", flush_late)
    assert 0 < (await trips_of(SCENARIOS["failed_cleanup"], 100))["log_with_message"] < 10


async def test_one_call_takes_both_processes_at_most_eight_trips(database, trips):
    @workflow(name="burst.cart")
    async def cart(ctx: Context) -> None:
        while True:
            (await ctx.wait_for_call("add")).reply(1)

    with database() as url:
        async with connect(url), connect(url, worker=False) as client:
            run, counts = await client.start(cart), []
            for _ in range(20):  # the first opens connections, and a listener's trip may fall into the next call
                trips.clear()
                await run.call("add")
                counts.append(trips.copy())
    assert sorted(one.total() for one in counts)[len(counts) // 2] <= 8, counts[-1]
