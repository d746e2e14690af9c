"""Large values in PostgreSQL: several machines add and remove uses of the same one, and none goes that somebody has."""

import threading
from functools import partial
from pathlib import Path

import pytest

from osprotocol import Context, _transfer, connect, step, workflow
from osprotocol._engine.runs import retention
from osprotocol._lifecycle import commands as c
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.doctor import examine
from osprotocol._postgres.store import PostgresStore
from osprotocol._store.transaction import Transaction
from osprotocol._values.large import LoadedRecord, placeholder_for
from tests.lifecycle.situations import start_command
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.postgres.stores import commit, stores

pytestmark = pytest.mark.postgres

PAGE = "é" * 50_000
_ROUNDS = 60


@step
async def load() -> str:
    return PAGE


@workflow(name="large.moved")
async def moved(ctx: Context, given: str) -> int:
    loaded = await ctx.step(load)
    await ctx.wait_for_approval("go?")
    return len(given) + len(loaded)


def start(store: PostgresStore, run_id: str, value: LoadedRecord) -> int:
    """A run that has ended, with a large input; gives its key."""

    def accept(transaction: Transaction) -> int:
        key = transaction.next_run_key()
        transaction.apply(None, start_command(key=key, id=run_id, input=value))
        transaction.apply(key, c.Cancel("ann", graceful=False))
        return key

    operation = commit(store, accept).operations[0]
    assert operation.error is None, operation.error
    key: int = operation.result
    return key


def test_a_value_stays_while_anybody_has_it(server: Server) -> None:
    """Two machines start and delete runs with the same value; after each start it can be read."""
    value, missing, errors = placeholder_for(b'"%b"' % (b"x" * 300_000)), list[str](), list[BaseException]()
    with stores(f"{server.url}?schema={new_schema()}", 3) as [*two, looker]:

        def come_and_go(store: PostgresStore, name: str) -> None:
            try:
                for turn in range(_ROUNDS):
                    run = f"{name}{turn}"
                    key = start(store, run, value)
                    if store.loop_reader.large_value(value[12:76]) != value.data:
                        missing.append(run)
                    request = retention.DeleteRequest(store.loop_reader.load(key), None)
                    group = commit(store, partial(retention.delete, requests=[request]))
                    assert group.operations[0].result == [None]
            except BaseException as error:  # noqa: BLE001 - told by the test
                errors.append(error)

        for store in two:
            store.loop_reader.rows("count_values")  # connects while there is nothing that could go
        threads = [threading.Thread(target=come_and_go, args=one) for one in zip(two, "ab", strict=True)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert (errors, missing) == ([], [])
        assert looker.loop_reader.rows("count_values") == [(0, 0)]
        start(looker, "last", value)
        assert looker.loop_reader.large_value(value[12:76]) == value.data


async def test_they_are_moved_and_backed_up(server: Server, tmp_path: Path) -> None:
    """A run that waits in a file goes on in PostgreSQL, and again in a file."""
    url = f"{server.url}?schema={new_schema()}"
    async with connect(tmp_path / "runs.db") as client:
        run = await client.start(moved, PAGE)
        async for event in run.events():
            if event.type == "request.opened":
                break
    _transfer.move(tmp_path / "runs.db", parse_address(url))
    assert [one.level for one in examine(url) if one.check == "values"] == ["good"]
    async with connect(url, worker=False) as client:
        await client.backup(tmp_path / "copy.db")
    for place in (url, tmp_path / "copy.db"):
        async with connect(place) as client:
            same = await client.get(run.id, moved)
            await same.approve(by="ann")
            assert await same.result == 2 * len(PAGE)


@pytest.mark.parametrize("chosen", [None, "pglz"])
def test_values_are_compressed_with_lz4_unless_the_operator_has_chosen(server: Server, chosen) -> None:
    options = f"&options=-cdefault_toast_compression%3D{chosen}" if chosen else ""
    with stores(f"{server.url}?schema={new_schema()}{options}", 1) as [store]:
        start(store, "run", placeholder_for(b'"%b"' % (b"x" * 70_000)))
        [(known,)] = store.loop_reader.rows("SELECT enumvals FROM pg_settings WHERE name = 'default_toast_compression'")
        assert store.loop_reader.rows("SELECT pg_column_compression(data) FROM large_values") == [
            (chosen or known[-1],)
        ]
