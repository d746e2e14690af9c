"""Stores for tests, each as another process would have the database open, and what a refused one says."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
import pytest

from osprotocol._foundation.clock import SystemClock
from osprotocol._lifecycle import commands as c
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.store import PostgresStore
from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import FunctionOperation
from osprotocol._store.transaction import Transaction
from osprotocol.errors import EngineError
from tests.lifecycle.situations import start_command
from tests.postgres.server import Server


@contextmanager
def stores(url: str, count: int) -> Iterator[list[PostgresStore]]:
    """Several processes' stores on one schema."""
    opened: list[PostgresStore] = []
    try:
        for _ in range(count):
            opened.append(PostgresStore(parse_address(url), SystemClock(), "off"))
            opened[-1].follow()
        yield opened
    finally:
        for store in opened:
            store.close()


def writer_of(store: PostgresStore) -> Any:
    """The connection of its next commit."""
    return store._write_connections._idle[-1][0]


def commit(store: PostgresStore, *runs: Callable[[Transaction], Any]) -> CommitBatch:
    """Several operations in one transaction."""
    with store.lock:
        return store.commit([FunctionOperation(run) for run in runs])


def start(store: PostgresStore, run_id: str, *, owner: int | None = None) -> int:
    """Start a run, which `owner` claims at once; gives its key."""

    def accept(transaction: Transaction) -> int:
        key = transaction.next_run_key()
        transaction.apply(None, start_command(key=key, id=run_id))
        if owner is not None:
            transaction.apply(key, c.Claim(owner))
        return key

    operation = commit(store, accept).operations[0]
    assert operation.error is None, operation.error
    key: int = operation.result
    return key


def join(store: PostgresStore) -> int:
    """Be a worker; gives its key."""

    def register(transaction: Transaction) -> int:
        key = int(transaction.rows("add_worker", f"worker-{id(store)}", "test", 0, 0, "{}")[0][0])
        store.liveness.register(key)
        return key

    key: int = commit(store, register).operations[0].result
    store.owned.set_worker(key)
    return key


def noting(key: int, value: str = "null") -> Callable[[Transaction], Any]:
    """An operation that adds a note to a run."""
    return lambda transaction: transaction.apply(key, c.Note("callback.error", value))


def refusal(url: str) -> str:
    """What opening it says."""
    with pytest.raises(EngineError) as told:
        PostgresStore(parse_address(url), SystemClock())
    line = str(told.value)
    assert "\n" not in line
    return line


def sql(server: Server, *statements: str) -> None:
    with psycopg.connect(server.url, autocommit=True) as owner:
        for statement in statements:
            owner.execute(statement)


async def result_of(client, flow):
    return await (await client.start(flow)).result
