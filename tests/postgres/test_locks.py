"""Named locks, which the operations of a batch take in any order."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.postgres.stores import commit, stores, writer_of

pytestmark = pytest.mark.postgres


def test_batches_that_lock_in_opposite_orders_need_no_deadlock_detection(server):
    is_held = {"a": Event(), "b": Event()}

    def lock_both(store, first, second):
        def lock(transaction):
            transaction.lock(first)
            transaction.rows("last_event")
            is_held[first].set()
            assert is_held[second].wait(PATIENCE_S)
            transaction.lock(second)

        writer_of(store).execute(f"SET deadlock_timeout = '{PATIENCE_S}s'")
        return commit(store, lock).operations[0].error

    logged = len(server.log.read_bytes())
    with stores(f"{server.url}?schema={new_schema()}", 2) as both, ThreadPoolExecutor() as pool:
        assert list(pool.map(lock_both, both, "ab", "ba")) == [None, None]
    assert b"deadlock detected" not in server.log.read_bytes()[logged:]


def test_a_second_lock_leaves_the_lock_timeout_as_it_was(server):
    def lock(transaction):
        transaction.lock("a", "b")
        return transaction.rows("SHOW lock_timeout")

    with stores(f"{server.url}?schema={new_schema()}", 1) as (store,):
        writer_of(store).execute("SET lock_timeout = '7s'")
        assert commit(store, lock).operations[0].result == [("7s",)]
