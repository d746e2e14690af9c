"""No answer and no effect rests on a row that the synchronous standby lacks."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any

import psycopg
import pytest
from sqlalchemy import NullPool, create_engine
from sqlalchemy.orm import sessionmaker

from osprotocol import Client, Context, connect, task, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._lifecycle.commands import Cancel
from osprotocol._postgres import doctor
from osprotocol._postgres.connections import replication
from osprotocol._postgres.connections.connection import Connection
from osprotocol._runtime.receipts import with_sqlalchemy
from osprotocol._runtime.receipts.table import Receipt
from osprotocol._services.journal_cursor import JournalCursor
from osprotocol.errors import InvalidTransitionError
from tests.postgres.conftest import BINARIES
from tests.postgres.harness import new_schema
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.postgres.server import Server
from tests.postgres.stores import writer_of
from tests.processes.waiting import until
from tests.services.opening import services_of

pytestmark = pytest.mark.postgres

_LOCAL = "options=-csynchronous_commit%3Dlocal"
"""Such commits are visible without being replicated, like those of a process whose wait has ended early."""


@task(name="shipped-with-a-standby")
async def ship() -> int:
    return 1


@workflow(name="asked-with-a-standby")
async def ask(ctx: Context) -> None:
    await ctx.wait_for_approval("Ship?", required=2)


class Pair:
    """A primary and its synchronous standby."""

    def __init__(self, primary: Server, standby: Server) -> None:
        self.primary, self._standby = primary, standby

    @contextlib.contextmanager
    def frozen_standby(self) -> Iterator[None]:
        self._standby.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._standby.signal(signal.SIGCONT)

    def of_waiting(self, column: str = "backend_xid::text") -> set[Any]:
        """Evaluate an expression for each commit that waits for the standby."""
        with psycopg.connect(self.primary.url) as owner:
            return set(owner.execute(f"SELECT {column} FROM pg_stat_activity WHERE wait_event = 'SyncRep'"))

    async def held(self, call: Awaitable[Any], ended: set[Any] | None = None) -> asyncio.Future[Any]:
        """Check that a call waits for the standby, in another commit than those whose wait was `ended`."""
        future = asyncio.ensure_future(call)
        await until(lambda: future.done() or bool(self.of_waiting() - (ended or set())))
        assert not future.done(), future
        return future


@pytest.fixture(scope="module")
def pair(server: Server) -> Iterator[Pair]:
    assert BINARIES is not None
    with Server(BINARIES) as primary, Server(BINARIES, of=primary) as standby:
        yield Pair(primary, standby)


@contextlib.asynccontextmanager
async def clients(pair: Pair, *, worker: bool = False) -> AsyncIterator[tuple[Client, Client]]:
    """A client, and another whose commits do not wait."""
    url = f"{pair.primary.url}?schema={new_schema()}"
    async with connect(url, worker=False) as client, connect(f"{url}&{_LOCAL}", worker=worker) as hasty:
        yield client, hasty


@pytest.mark.parametrize("is_pooled", [False, True])
@pytest.mark.parametrize("how", ["cancel", "terminate"])
async def test_a_start_waits_again_whenever_its_wait_is_ended(pair: Pair, how: str, is_pooled: bool) -> None:
    if is_pooled and PGBOUNCER is None:
        pytest.skip("PgBouncer is not installed")
    with Pooler(pair.primary.port) if is_pooled else contextlib.nullcontext(pair.primary) as place:
        without_warnings = "" if is_pooled else "&options=-cclient_min_messages%3Derror"
        async with connect(f"{place.url}?schema={new_schema()}{without_warnings}", worker=False) as client:
            with pair.frozen_standby():
                starting = await pair.held(client.start(ship))
                for _ in range(2):
                    ended = pair.of_waiting()
                    pair.of_waiting(f"pg_{how}_backend(pid)")
                    await pair.held(starting, ended)
            assert [(await starting).id] == [run.id async for run in client.runs()]


async def test_a_start_waits_again_after_the_primary_has_restarted(pair: Pair) -> None:
    async with clients(pair) as (client, _):
        with pair.frozen_standby():
            starting = await pair.held(client.start(ship))
            pair.primary.stop("immediate")
            pair.primary.start()
            await pair.held(starting)
        assert [(await starting).id] == [run.id async for run in client.runs()]


_REPEATED: dict[str, Callable[[Client], Awaitable[Any]]] = {
    "keyed start": lambda client: client.start(ship.with_options(key="order")),
    "message id": lambda client: client.send("paid", key="order", id="payment"),
    "setting": lambda client: services_of(client).settings.set("name", "value", only_new=True),
}


@pytest.mark.parametrize("call", _REPEATED)
async def test_a_repeated_call_waits_for_the_first_one(pair: Pair, call: str) -> None:
    async with clients(pair) as (client, hasty):
        with pair.frozen_standby():
            await _REPEATED[call](hasty)
            repeating = await pair.held(_REPEATED[call](client))
        await repeating


async def test_a_repeated_start_waits_on_its_own_connection(pair: Pair) -> None:
    """`Pair.held` accepts the wait of any connection, also one that works in the background."""
    async with clients(pair) as (client, hasty):
        await client.start(ship)
        [writer] = writer_of(engine_of(client).store).rows("SELECT pg_backend_pid()", ())
        with pair.frozen_standby():
            first = await hasty.start(ship.with_options(key="order"))
            repeating = asyncio.ensure_future(client.start(ship.with_options(key="order")))
            await until(lambda: repeating.done() or writer in pair.of_waiting("pid"))
            assert not repeating.done(), repeating
        assert (await repeating).id == first.id


async def test_a_repeated_vote_waits_for_the_first_one(pair: Pair) -> None:
    async with clients(pair, worker=True) as (client, hasty):
        execution = await hasty.start(ask)
        await until(lambda: bool(execution.requests))
        [request] = (await client.requests()).items
        with pair.frozen_standby():
            await execution.approve(by="ann")
            voting = await pair.held(request.approve(by="ann"))
        await voting


async def test_a_transactional_start_waits_for_the_run_that_has_its_key(pair: Pair) -> None:
    async with clients(pair) as (client, hasty):
        with psycopg.connect(pair.primary.url) as own:
            with pair.frozen_standby():
                first = await hasty.start(ship.with_options(key="order"))
                second = await pair.held(client.start(ship.with_options(key="order", connection=own)))
            assert (await second).id == first.id


async def test_the_stored_response_to_a_repeated_request_waits(pair: Pair) -> None:
    async with clients(pair) as (client, hasty):
        with pair.frozen_standby():
            await services_of(hasty).idempotency.store_response("key", "digest", 200, None)
            finding = await pair.held(services_of(client).idempotency.find_response("key"))
        assert (await finding).status == 200


async def test_a_waiter_hears_of_the_end_once_that_is_replicated(pair: Pair) -> None:
    async with clients(pair) as (client, hasty):
        execution = await client.start(ship)
        with pair.frozen_standby():
            await (await hasty.get(execution.id)).cancel()
            waiting = await pair.held(execution.wait())
        assert await waiting == "cancelled"


_READS: dict[str, Callable[[Client, str], Awaitable[Any]]] = {
    "result": lambda client, run: engine_of(client).get(run),
    "events": lambda client, run: engine_of(client).read_events(run, 0, 10),
    "feed": lambda client, _: engine_of(client).read_events(None, 0, 10),
    "webhook": lambda client, _: engine_of(client).database.read(
        lambda reader: JournalCursor().read(reader, 0, {"run.completed"}, lambda header: [header])
    ),
}


@pytest.mark.parametrize("read", _READS)
async def test_an_outcome_is_read_once_it_is_replicated(pair: Pair, read: str) -> None:
    async with clients(pair, worker=True) as (client, hasty):
        with pair.frozen_standby():
            execution = await hasty.start(ship)
            await execution.result
            reading = await pair.held(_READS[read](client, execution.id))
        assert await reading


async def test_a_client_connects_and_lists_without_the_standby(pair: Pair) -> None:
    url = f"{pair.primary.url}?schema={new_schema()}"
    with pair.frozen_standby():
        async with connect(f"{url}&{_LOCAL}", worker=False) as hasty, connect(url, worker=False) as client:
            await hasty.start(ship)
            assert len((await client.runs()).items) == 1


async def test_a_cancel_that_comes_second_waits_for_the_first_one(pair: Pair) -> None:
    async with clients(pair) as (client, hasty):
        execution = await hasty.start(ship)
        with pair.frozen_standby():
            await execution.cancel()
            cancelling = await pair.held(engine_of(client).execute(execution.id, Cancel("ann", None, None)))
        with pytest.raises(InvalidTransitionError):
            await cancelling


async def test_a_step_waits_for_the_receipt_that_it_finds(pair: Pair) -> None:
    def call(options: str, result: str) -> Any:
        url = pair.primary.url.replace("postgresql:", "postgresql+psycopg:")
        sessions = sessionmaker(create_engine(f"{url}?{options}", poolclass=NullPool))
        return with_sqlalchemy.call_in_transaction(
            sessions, Receipt("key", "step", str, lambda text: (text, text)), lambda _: result
        )

    with pair.frozen_standby():
        call(_LOCAL, "first")
        repeating = await pair.held(asyncio.to_thread(call, "", "second"))
    assert await repeating == "first"


@pytest.mark.parametrize(("has_standby", "key"), [(False, "order"), (True, None)])
async def test_only_a_call_that_writes_nothing_pays_for_a_standby(
    pair: Pair, server: Server, has_standby: bool, key: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    waits: list[Connection] = []
    monkeypatch.setattr(replication, "_NO_STANDBY_TTL_S", 1e9)
    monkeypatch.setattr(Connection, "wait_for_standby", lambda self: waits.append(self))
    async with connect(
        f"{(pair.primary if has_standby else server).url}?schema={new_schema()}", worker=False
    ) as client:
        for _ in range(2):
            await client.start(ship.with_options(key=key))
        assert writer_of(engine_of(client).store) not in waits


def test_the_doctor_reports_commits_that_do_not_wait(pair: Pair) -> None:
    [found] = [one for one in doctor.examine(f"{pair.primary.url}?{_LOCAL}") if one.check == "durability"]
    assert (found.level, found.message.partition(",")[0]) == ("bad", "synchronous_commit is local")


@pytest.mark.parametrize("role", ["osp", "unprivileged"])
def test_the_doctor_reports_an_old_snapshot(pair: Pair, role: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor, "_MAX_TRANSACTION_AGE_S", 0)
    monkeypatch.setattr(doctor, "_MAX_XID_AGE", 0)
    url = pair.primary.url
    with psycopg.connect(url, autocommit=True) as holder, psycopg.connect(url, autocommit=True) as owner:
        holder.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT 1")
        owner.execute("DROP ROLE IF EXISTS unprivileged; CREATE ROLE unprivileged LOGIN")
        [found] = [one for one in doctor.examine(url.replace("osp@", f"{role}@")) if one.check == "transactions"]
        assert f"process {holder.info.backend_pid} " in found.message
        assert ("client hidden" in found.message) == (role == "unprivileged")
