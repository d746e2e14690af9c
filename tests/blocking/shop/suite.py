"""The tests of a Django project. `programs.check_django_suite` runs them in a process of their own."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import timedelta

import pytest
from django.db import connection, connections, transaction

import osprotocol
from osprotocol import Limit, Retry, blocking
from osprotocol._blocking.background import close_clients
from osprotocol._blocking.starts import StartBatch
from osprotocol.errors import (
    IdempotencyConflictError,
    InvalidOptionError,
    InvalidValueError,
    RunFailedError,
    UncommittedRunError,
)
from tests.blocking.shop.models import Order
from tests.blocking.shop.workflows import booking, counting, misbehaving, pack, refund, ship

POSTGRES = os.environ["SHOP_POSTGRES"]
WAITING = "SELECT 1 FROM pg_locks, pg_sleep(0.01) WHERE NOT granted"
runs = blocking()


def both_kinds(test):
    """As an ordinary test, and with ``transaction=True``."""
    kinds = [pytest.param(kind, marks=pytest.mark.django_db(transaction=kind)) for kind in (False, True)]
    return pytest.mark.parametrize("commits", kinds)(test)


def state() -> str:
    return Order.objects.get().state


def ids() -> set[str]:
    return {run.id for run in runs.runs()}


# ------------------------------------------------------------------------------------------- the fixture


@both_kinds
def test_steps_see_the_rows_of_a_view(client, osp, commits):
    run_id = client.post("/checkout").content.decode()
    assert state() == "packed"
    osp.clock.advance(timedelta(days=2))
    assert (osp.runs().items[0].id, osp.runs().items[0].status, state()) == (run_id, "completed", "shipped")


@both_kinds
def test_a_view_that_fails_starts_nothing(client, osp, commits):
    with pytest.raises(RuntimeError):
        client.post("/checkout", {"fail": "yes"})
    assert not osp.runs()


@both_kinds
def test_a_transactional_step_writes_and_starts(osp, commits):
    osp.get(osp.start(booking, "tea").result()).result()
    assert state() == "shipped"


@both_kinds
def test_steps_run_one_at_a_time(osp, commits):
    assert osp.start(counting, [Order.objects.create(name=str(number)).pk for number in range(8)]).result() == 0


@both_kinds
def test_no_step_runs_inside_a_block_of_the_application(osp, commits):
    run = osp.start(refund, Order.objects.create(name="tea").pk)
    with transaction.atomic():
        run.approve(by="ann")
        assert (run.status.is_final, state()) == (False, "new")
    assert state() == "refunded"


@both_kinds
@pytest.mark.parametrize("how", ["close", "sql", "duplicate", "wait"])
def test_the_connection_survives_a_step(osp, commits, how):
    Order.objects.create(name="tea")
    run = osp.start(misbehaving, "tea", how)
    assert run.status == ("completed" if how in ("close", "wait") else "failed")
    assert state() == ("packed" if how == "wait" else "new")


def test_a_test_without_the_database_cannot_reach_it_through_a_step(osp):
    with pytest.raises(RunFailedError, match="Database access not allowed"):
        osp.start(pack, 1).result()


def test_a_captured_callback_starts_once(osp, db, django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True), transaction.atomic():
        osprotocol.start(pack.with_options(connection=connection), Order.objects.create(name="tea").pk)
    assert (len(ids()), state()) == (1, "packed")


def test_without_the_fixture_a_start_goes_to_a_temporary_database(client, db):
    assert client.post("/checkout").status_code == 200
    assert runs.start(pack, 1).id in ids()


# ------------------------------------------------------------------------------------------ atomic()


@pytest.fixture(params=["sqlite", "same", "another"] if POSTGRES else ["sqlite"])
def place(request, settings, tmp_path):
    """Where the runs are, as seen from the alias ``default``."""
    if request.param == "sqlite":
        settings.OSP_URL = str(tmp_path / "runs.db")
    else:
        name = connections["default" if request.param == "same" else "other"].settings_dict["NAME"]
        settings.OSP_URL = f"{POSTGRES.rpartition('/')[0]}/{name}".replace("127.0.0.1", "localhost")
        runs.cancel_many(status="pending")
        runs.prune(older_than=0)
    yield request.param
    close_clients()


really_commits = pytest.mark.django_db(transaction=True, databases=["default", "other"])


@really_commits
@pytest.mark.parametrize("given", [None, connection], ids=["implicit", "given"])
def test_a_run_exists_from_the_commit_on(place, given):
    with transaction.atomic():
        run = runs.start(pack.with_options(connection=given), 1)
        many = runs.start_many(pack.with_options(key="many", connection=given), [2, 3])
        assert (ids(), run.status) == (set(), "pending")
        assert len(connection.run_on_commit) == (0 if place == "same" else 3)  # the last raises an interrupt
        for use in (run.result, run.cancel, lambda: run.snapshot):
            with pytest.raises(UncommittedRunError):
                use()
    assert ids() == {run.id, *many}
    assert many == runs.start_many(pack.with_options(key="many"), [2, 3])
    assert run.cancel() == "cancelled"


@really_commits
def test_a_rollback_leaves_no_run(place):
    with transaction.atomic():
        kept = osprotocol.start(pack, 1)
        with suppress(KeyError), transaction.atomic():
            dropped = runs.start(pack, 2)
            raise KeyError
    with transaction.atomic():
        runs.start_many(pack, [3, 4])
        transaction.set_rollback(True)
    assert ids() == {kept}
    with pytest.raises(UncommittedRunError):
        dropped.result()


@really_commits
def test_a_rollback_to_a_savepoint_drops_the_starts_since_then(place):
    with transaction.atomic():
        before = osprotocol.start(pack, 1)
        savepoint = getattr(transaction, "savepoint_create", transaction.savepoint)()
        osprotocol.start(pack, 2)
        transaction.savepoint_rollback(savepoint)
        after = osprotocol.start(pack, 3)
        transaction.savepoint_rollback(getattr(transaction, "savepoint_create", transaction.savepoint)())
    assert ids() == {before, after}


@really_commits
def test_an_earlier_callback_that_raises_loses_no_start(place):
    with suppress(ZeroDivisionError), transaction.atomic():
        transaction.on_commit(lambda: 1 / 0)
        run_id = osprotocol.start(pack, 1)
    assert ids() == {run_id}


@really_commits
def test_a_start_that_would_wait_for_ever_is_rejected(monkeypatch):
    monkeypatch.setitem(connection.settings_dict, "AUTOCOMMIT", False)
    transaction.set_autocommit(False)
    try:
        with pytest.raises(transaction.TransactionManagementError, match="AUTOCOMMIT off"), transaction.atomic():
            osprotocol.start(pack, 1)
    finally:
        transaction.rollback()
        transaction.set_autocommit(True)


@really_commits
def test_what_is_wrong_raises_at_once(place):
    keyed = pack.with_options(key="order-1")
    first = osprotocol.start(keyed, 1)
    with transaction.atomic():
        assert osprotocol.start(keyed, 1) == first
        with pytest.raises(IdempotencyConflictError):
            osprotocol.start(keyed, 2)
        with pytest.raises(InvalidValueError):
            osprotocol.start(pack, "tea")
        with pytest.raises(InvalidOptionError):
            osprotocol.start(pack.with_options(retry=Retry(should_retry=bool)), 1)
        again = pack.with_options(key="order-2")
        second = osprotocol.start(again, 1)
        assert osprotocol.start(again, 1) == second
        with pytest.raises(IdempotencyConflictError):
            osprotocol.start(again, 2)
    assert ids() == {first, second}


@really_commits
@pytest.mark.parametrize("undone", [None, "default", "other"])
def test_a_start_needs_the_commit_of_every_alias(place, undone):
    with transaction.atomic():
        with transaction.atomic("other"):
            run_id = osprotocol.start(pack, 1)
            transaction.set_rollback(undone == "other", "other")
        assert not ids()
        transaction.set_rollback(undone == "default")
    assert ids() == (set() if undone else {run_id})


@really_commits
def test_a_key_that_a_transaction_holds_stops_no_other_call(place):
    keyed = pack.with_options(key="order-1")

    def start_elsewhere():
        with closing(connections["default"]):
            return osprotocol.start(keyed, 1)

    with ThreadPoolExecutor(1) as pool, transaction.atomic():
        first, second = osprotocol.start(keyed, 1), pool.submit(start_elsewhere)
        while place == "same" and not connection.cursor().execute(WAITING).fetchone():
            assert not second.done()
        assert runs.send("paid", key="order-1") == 0
    assert ids() == {first} == {second.result()}


@really_commits
def test_a_start_that_joins_a_run_has_its_id_after_the_commit(place):
    limited = ship.with_options(limit=Limit(runs=1, when_full="join"))
    first = osprotocol.start(limited, 1)
    with transaction.atomic():
        second = runs.start(limited, 2)
    assert ids() == {first} == {second.id}


@really_commits
@pytest.mark.parametrize("kind", [TimeoutError, SystemExit])
def test_an_interrupt_after_the_commit_is_raised_and_loses_no_start(settings, tmp_path, monkeypatch, kind):
    settings.OSP_URL = str(tmp_path / "runs.db")
    store = StartBatch.store

    def interrupted(_):
        monkeypatch.setattr(StartBatch, "store", store)
        raise kind

    monkeypatch.setattr(StartBatch, "store", interrupted)
    with pytest.raises(kind), transaction.atomic():
        started = {osprotocol.start(pack, 1), osprotocol.start(pack, 2)}
    assert ids() == started


@really_commits
def test_a_start_that_fails_after_the_commit_is_logged_and_stops_no_other(settings, tmp_path, caplog):
    settings.OSP_URL = str(tmp_path / "runs.db")
    keyed = pack.with_options(key="order-1")

    def take_the_key():
        with closing(connections["default"]):
            osprotocol.start(keyed, 2)

    with ThreadPoolExecutor(1) as pool, transaction.atomic():
        failing, later = runs.start(keyed, 1), osprotocol.start(pack, 3)
        pool.submit(take_the_key).result()
    with pytest.raises(IdempotencyConflictError):
        failing.result()
    assert later in ids()
    assert f"run {failing.id} of workflow 'pack' was not started" in caplog.text
