"""The stored pauses of queues and workflows, and the runs that they hold."""

from osprotocol._lifecycle.state import RunState
from osprotocol._store.pauses import Pause, PausedRun, Pauses, store_pause
from tests.store.stores import commit, open_store

PAUSES = Pauses('[["queue","mail",1,"ann",null],["workflow","bill",2,"bo","audit"]]')
MAIL, BILL = Pause("queue", "mail", 1, "ann", None), Pause("workflow", "bill", 2, "bo", "audit")


def test_pauses_are_stored_as_sorted_arrays(tmp_path):
    def pause_both(transaction):
        transaction.now = 2
        store_pause(transaction, "workflow", "bill", True, "audit", "bo", None)
        transaction.now = 1
        store_pause(transaction, "queue", "mail", True, None, "ann", None)

    store = open_store(tmp_path / "runs.db")
    commit(store, pause_both)
    assert store.loop_reader.rows("pauses") == [(PAUSES.text,)]
    store.close()


def test_the_pause_of_a_workflow_comes_before_that_of_its_queue():
    assert [PAUSES.find_pause(name, "mail") for name in ("bill", "other")] == [BILL, MAIL]


def test_a_run_is_held_by_the_pause_of_its_parent():
    parent = RunState().replace(key=1, workflow="bill")
    child = RunState().replace(key=2, workflow="other", parent=1)
    assert PAUSES.find_paused(child, {1: parent}.get, {}.get) == PausedRun(parent, BILL)


def test_a_run_without_a_queue_is_in_the_one_that_its_workflow_declares():
    run = RunState().replace(key=1, workflow="other")
    assert PAUSES.find_paused(run, {}.get, {"other": "mail"}.get) == PausedRun(run, MAIL)
