"""An idle worker claims a new run in one round trip, and a wrong prediction changes nothing."""

from contextlib import asynccontextmanager
from statistics import median

import psycopg
import pytest

from osprotocol import Context, connect, workflow
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import decide
from osprotocol._postgres.commits.transaction import PostgresTransaction
from osprotocol._postgres.connections.pipeline import Pipeline
from osprotocol._postgres.new_runs import IDENTITY, NewRunPredictor
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol.errors import StoreError
from tests.lifecycle.situations import SECOND, start_command
from tests.postgres.harness import empty_databases
from tests.postgres.stores import commit, noting, stores, writer_of
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres

TIMEOUT = {"timeout_ms": 5_000}
OWN = {"seed": "own", "labels": '{"a":"b"}', "idempotency_key": "k", "input_digest": "d", "started_in": "other"}


@pytest.fixture(scope="module")
def database(server):
    return empty_databases(server.url)


@pytest.fixture
def url(database):
    with database() as made:
        yield made


@pytest.fixture
def store(url):
    with stores(url, 1) as [opened]:
        yield opened


def new_state(key=1, **options):
    return decide(None, start_command(key=key, id=f"run-{key}", **options), 1_000 * key).state


def prediction(run, *examples):
    new_runs, payload = NewRunPredictor(), NotifyPayload()
    for example in examples:
        new_runs.learn(example)
    payload.add_changed_run(run, run.event)
    return new_runs.predict(payload)


def stored(store, key, **options):
    commit(store, lambda transaction: transaction.apply(None, start_command(key=key, id=f"run-{key}", **options)))
    return store.loop_reader.load(key)


def predicted_after(store, example_options, **options):
    """Store an example and take it out of its lane. Then store run 2, and return the prediction for it."""
    example = stored(store, 1, **example_options)
    commit(store, lambda transaction: transaction.apply(1, c.Claim(7)))
    return prediction(stored(store, 2, **options), example)


def claim(store, predicted):
    """Return the claimed runs. Like a worker, it uses a prediction only in the first try."""
    unused = [predicted]

    def take(transaction):
        if unused and transaction.assume_ready(unused.pop()):
            decision = transaction.apply(predicted.key, c.Claim(7))
            transaction.claimed.append((decision.state, decision.events))

    batch = commit(store, take)
    assert batch.operations[0].error is None
    return batch.claimed


# ---------------------------------------------------------------------------------------- the prediction


def test_a_lane_is_not_predicted_while_its_runs_differ():
    plain, timed = new_state(1), new_state(2, policy=TIMEOUT)
    assert prediction(new_state(4), plain, timed) is None
    assert prediction(new_state(4), plain, timed, new_state(3, policy=TIMEOUT)).policy == timed.policy


@pytest.mark.parametrize("options", [{"parent": 9}, {"line": "limited"}, {"expires_at": 9_000}, {"queue": "other"}])
def test_some_runs_are_no_examples(options):
    assert prediction(new_state(2), new_state(1, **options)) is None


def test_a_run_that_is_ready_again_is_not_predicted():
    assert prediction(new_state(2).replace(event=5), new_state(1)) is None


def test_the_tests_vary_every_column_of_the_identity():
    assert {*OWN, "id", "created_at"} == set(IDENTITY)


# --------------------------------------------------------------------------------------------- the store

OPTIONS = [
    {"policy": TIMEOUT},
    {"version": "2"},
    {"format": 2},
    {"keep_us": 5},
    {"head_start": 5},
    {"judged": True},
    {"trace_context": 'ü "\\'},
]


@pytest.mark.parametrize("options", [{}, {"queue": "chosen"}, *OPTIONS], ids=str)
def test_a_predicted_claim_is_what_decide_makes_of_the_real_run(store, options):
    predicted = predicted_after(store, options, **options, **OWN)
    real = store.loop_reader.load(2)
    [(state, events)] = claim(store, predicted)
    assert state == store.loop_reader.load(2) == decide(real, c.Claim(7), state.updated_at).state
    assert events == commit(store, lambda transaction: transaction.journal(2)).operations[0].result


@pytest.mark.parametrize("options", [*OPTIONS, {"expires_at": 2**60}, {"start_at": 2**60}, {"line": "l"}], ids=str)
def test_a_run_with_other_options_stays_as_it_is(store, options):
    predicted = predicted_after(store, {})
    assert claim(store, predicted)
    other = stored(store, 3, **options)
    assert claim(store, predicted.replace(key=3)) == []
    assert store.loop_reader.load(3) == other is not None


@pytest.mark.parametrize("command", [c.Cancel("ann"), c.Pause("ann"), c.Claim(8), c.Note("callback.error", "1")])
def test_a_run_that_has_changed_since_its_start_stays_as_it_is(store, command):
    predicted = predicted_after(store, {})
    commit(store, lambda transaction: transaction.apply(2, command))
    changed = store.loop_reader.load(2)
    assert claim(store, predicted) == []
    assert store.loop_reader.load(2) == changed


def test_a_run_that_was_created_after_the_instant_of_its_claim_is_left_to_the_search(store):
    def start_with_a_clock_that_is_ahead(transaction):
        transaction.now += 3_600 * SECOND
        transaction.apply(None, start_command(key=3, id="run-3"))

    predicted = predicted_after(store, {})
    assert claim(store, predicted)
    commit(store, start_with_a_clock_that_is_ahead)
    assert claim(store, predicted.replace(key=3)) == []
    commit(store, lambda transaction: transaction.apply(3, c.Claim(7)))
    run = store.loop_reader.load(3)
    assert run.started_at == run.created_at


def test_a_notification_of_a_run_that_does_not_exist_writes_nothing(store):
    assert claim(store, predicted_after(store, {}).replace(key=3)) == []
    assert store.loop_reader.rows("events_of_run", (3, 0, 9)) == []


def test_a_new_run_does_not_overtake_one_whose_notification_is_late(store):
    predicted = predicted_after(store, {})
    stored(store, 3)
    assert claim(store, predicted.replace(key=3)) == []


def test_a_run_that_another_worker_has_locked_is_not_waited_for(store):
    predicted = predicted_after(store, {})
    with psycopg.connect(store.address.url) as other:
        other.execute(f'SELECT FROM "{store.address.schema}".runs FOR UPDATE')
        assert claim(store, predicted) == []


def test_a_batch_with_other_operations_assumes_nothing(store):
    predicted = predicted_after(store, {})
    batch = commit(store, lambda transaction: transaction.assume_ready(predicted), noting(2))
    assert batch.operations[0].result is False


def search_and_check(store, *, writes=False):
    """Commit a search, a note on run 1 and a check that finds that run. Return what each try got from the check."""
    found = []

    def work(transaction):
        transaction.rows("ready_runs", '["publish"]', 0, 0, "[]", 9, "null", "[]")
        if writes:
            transaction.execute("put_setting", "name", "value")
        noting(1)(transaction)
        found.append(transaction.rare_keys("runs_with_messages", "[1]"))

    assert commit(store, work).operations[0].error is None
    return found


def test_a_wrong_assumption_after_a_search_writes_nothing_and_is_not_repeated(store):
    stored(store, 1, origin="{}")
    assert [search_and_check(store), search_and_check(store)] == [[[], [1]], [[1]]]
    assert store.loop_reader.load(1).event == 3


def test_nothing_is_assumed_after_a_write(store):
    stored(store, 1, origin="{}")
    assert search_and_check(store, writes=True) == [[1]]


# -------------------------------------------------------------------------------------------- the worker

calls = []


async def echo(ctx: Context, word: str) -> str:
    calls.append(word)
    return f"{ctx.id} {word}"


flow = workflow(name="predicted")(echo)


class Site:
    """A worker that hears of runs only through `announce`, and does nothing else."""

    def __init__(self, engine, client):
        self.engine, self.client = engine, client
        self.claimer = engine.worker.claimer

    async def start(self, word):
        await self.engine.writer.drain()
        return await self.client.start(flow, word)

    def announce(self, run):
        payload = NotifyPayload()
        payload.add_changed_run(self.engine.store.loop_reader.find(run.id), 1)
        self.engine.store.worker_status_check.mark_done()
        self.claimer.on_announced(1, self.engine.store._new_run_predictor.predict(payload))

    async def result_of(self, word):
        run = await self.start(word)
        self.announce(run)
        return (await (await self.client.get(run.id)).result).removeprefix(f"{run.id} ")


@asynccontextmanager
async def site_at(url):
    async with connect(url) as worker, connect(url, worker=False) as client:
        engine = worker._engine
        engine._membership.stop_checks()
        engine.store._listener._on_changes = lambda *_: None
        site = Site(engine, client)
        await until(lambda: not engine._membership._is_checking)
        assert await site.result_of("example") == "example"
        calls.clear()
        yield site


def fail_next_prediction(monkeypatch, *, is_committed, error):
    """Return a list that has an entry once the failure has happened."""
    failures, commit_predicted = [], PostgresTransaction.commit_predicted

    def failing(self, last):
        if failures:
            return commit_predicted(self, last)
        if is_committed:
            assert self.connection.execute(*last).rows
        failures.append(error)
        self.connection.close()
        raise error

    monkeypatch.setattr(PostgresTransaction, "commit_predicted", failing)
    return failures


@pytest.mark.usefixtures("only_when_told")
async def test_a_claim_and_an_end_take_one_round_trip_each(url, monkeypatch):
    trips, exchange = [], Pipeline.exchange
    monkeypatch.setattr(Pipeline, "exchange", lambda self, sent: trips.append(self) or exchange(self, sent))
    async with connect(url) as worker, connect(url, worker=False) as client:
        counts = []
        for _ in range(10):
            trips.clear()
            run = await client.start(flow, "word")
            await (await client.get(run.id)).result
            await worker._engine.writer.drain()
            counts.append(trips.count(writer_of(worker._engine.store)._pipeline))
    assert median(counts) == 2, counts  # the first runs meet the worker as it joins


@pytest.mark.parametrize("is_committed", [False, True])
@pytest.mark.parametrize("error", [psycopg.OperationalError("cut"), StoreError("db", "down")], ids=["cut", "down"])
async def test_a_run_whose_claim_is_in_doubt_executes_once(url, monkeypatch, is_committed, error):
    async with site_at(url) as site:
        failures = fail_next_prediction(monkeypatch, is_committed=is_committed, error=error)
        assert await site.result_of("own") == "own"
    assert (calls, failures) == (["own"], [error])


async def test_a_damaged_input_is_quarantined_and_not_executed(url):
    async with site_at(url) as site:
        run = await site.start("own")
        damage = "UPDATE journal SET value = replace(value, 'own', 'bad')"
        await site.client._engine.writer.execute(lambda transaction: transaction.connection.rows(damage))
        site.announce(run)
        await until(lambda: site.engine.store.loop_reader.find(run.id).open_requests)
    assert calls == []


async def test_a_paused_workflow_is_not_claimed(url):
    async with site_at(url) as site:
        await site.client.pause_workflow("predicted")
        site.claimer.reread_pauses()
        await until(lambda: site.claimer.pauses)
        run = await site.start("held")
        site.announce(run)
        await site.engine.writer.drain()
        assert site.engine.store.loop_reader.find(run.id).attempt == 0


async def test_a_run_that_was_left_to_others_is_found_with_the_next_new_one(url):
    async with site_at(url) as site:
        await site.client.start(workflow(name="predicted.left")(echo), "left")
        site.claimer._fair_share.wait(3_600)
        await site.result_of("new")
        assert calls == ["left", "new"]
