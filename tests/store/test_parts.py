"""The parts that hold a store's state, without a database; and when SQLite's store resets them."""

import apsw
import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import RunState
from osprotocol._store.counters import StoreCounters
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.transaction import Change
from osprotocol._store.work_hints import WorkHints
from osprotocol._store.worker_status import WorkerStatusCheck
from tests.store.stores import commit, open_store, recording, starting

WORKER, OTHER_WORKER = 7, 8
OURS = RunState().replace(key=1, owner=WORKER)
NEW_RUN = RunState().replace(key=2)


def committed(state):
    return {state.key: Change(state, [])}


@pytest.fixture
def owned():
    runs = OwnedRuns()
    runs.set_worker(WORKER)
    runs.apply_commit(committed(OURS))
    return runs


def test_a_commit_caches_the_runs_of_the_worker(owned):
    assert (owned.get(1), list(owned), owned.filter_cached({1, 2})) == (OURS, [1], {1})


@pytest.mark.parametrize("owner", [None, OTHER_WORKER])
def test_a_commit_forgets_a_run_that_leaves_the_worker(owned, owner):
    owned.apply_commit(committed(OURS.replace(owner=owner)))
    assert 1 not in owned


def test_a_client_does_not_own_the_runs_without_an_owner():
    runs = OwnedRuns()
    runs.apply_commit(committed(NEW_RUN))
    assert list(runs) == []


def test_a_change_by_another_process_replaces_the_cached_state(owned):
    owned.refresh(1, OURS.replace(event=9))
    assert owned.get(1).event == 9


@pytest.mark.parametrize("state", [None, OURS.replace(owner=None), OURS.replace(owner=OTHER_WORKER)])
def test_a_run_that_another_process_deletes_or_takes_is_forgotten(owned, state):
    owned.refresh(1, state)
    assert 1 not in owned


def test_a_change_by_another_process_adds_no_run(owned):
    owned.refresh(2, OURS.replace(key=2))
    assert 2 not in owned


def test_a_cleared_run_is_cached_again_by_its_next_commit(owned):
    owned.clear()
    assert owned.get(1) is None
    owned.apply_commit(committed(OURS))
    assert owned.get(1) is OURS


def test_ready_runs_add_up_until_they_are_taken():
    work = WorkHints()
    work.add_ready(2)
    work.add_ready(3)
    assert [work.take_ready().estimated_count, work.take_ready().estimated_count] == [5, 0]


@pytest.mark.parametrize(
    ("added", "predicted"),
    [
        ([(1, NEW_RUN)], NEW_RUN),
        ([(1, NEW_RUN), (0, None)], NEW_RUN),
        ([(2, NEW_RUN)], None),
        ([(1, NEW_RUN), (1, None)], None),
        ([(1, None), (1, NEW_RUN)], None),
    ],
)
def test_only_a_single_ready_run_is_predicted(added, predicted):
    work = WorkHints()
    for runs, state in added:
        work.add_ready(runs, state)
    assert work.take_ready().predicted is predicted


def test_a_prediction_does_not_pass_to_the_next_run():
    work = WorkHints()
    work.add_ready(1, NEW_RUN)
    work.take_ready()
    work.add_ready(1)
    assert work.take_ready() == (1, None)


def test_the_earliest_timer_is_taken_once():
    work = WorkHints()
    for due_at in (30, 10, None, 20):
        work.add_timer(due_at)
    assert [work.take_due_at(), work.take_due_at()] == [10, None]


def test_only_a_failover_that_lost_events_counts_as_lossy():
    counters = StoreCounters()
    counters.count_failover(has_lost_events=False)
    counters.count_failover(has_lost_events=True)
    assert (counters.failovers, counters.lossy_failovers) == (2, 1)


def test_a_new_worker_must_check_its_status():
    assert WorkerStatusCheck().is_due


@pytest.fixture
def store(tmp_path):
    """A store whose worker has claimed the run with the key 1, and has checked its status."""
    opened = open_store(tmp_path / "runs.db")
    opened.owned.set_worker(WORKER)
    commit(opened, starting("run"), lambda transaction: transaction.apply(1, c.Claim(WORKER)))
    opened.worker_status_check.mark_done()
    assert 1 in opened.owned
    yield opened
    opened.close()


def fail_the_batch(transaction):
    raise apsw.IOError("simulated")


def test_a_failed_commit_clears_the_owned_runs(store):
    commit(store, fail_the_batch)
    assert list(store.owned) == []


def test_a_failed_commit_is_not_counted(store):
    commit(store, fail_the_batch)
    assert store.counters.commits == 1


def test_an_own_commit_needs_no_status_check(store):
    commit(store, recording(1, '"note"'))
    assert not store.worker_status_check.is_due


def test_a_commit_of_another_process_makes_the_status_check_due(store):
    other = open_store(store.path)
    commit(other, starting("other"))
    other.close()
    store.poll()
    assert store.worker_status_check.is_due
