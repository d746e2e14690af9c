"""The harness of the engine on PostgreSQL: a schema for each scenario, and a clock that is set."""

import asyncio
import contextlib
import itertools
import logging
import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Self, TypeVar

import psycopg
from psycopg import sql

from osprotocol.connect import connect_hooked
from osprotocol.engine import Engine
from osprotocol.errors import EngineClosedError
from osprotocol.testing.client import VirtualClient, connect
from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.conformance.scenarios.harness import CLOCK, CRASH, SEVERAL_CLIENTS
from tests.postgres.clock import SharedClock

C = TypeVar("C", bound="SharedClient")
_numbers = itertools.count(1)
_free: list[str] = []
_TABLES = (
    "SELECT relname FROM pg_class WHERE relnamespace = %s::regnamespace AND relkind = 'r' AND relname <> 'migrations'"
)


def new_schema() -> str:
    """A name that no other test uses."""
    return f"test_{os.getpid()}_{next(_numbers)}"


def _empty(server: str, schema: str) -> None:
    with psycopg.connect(server) as connection:
        connection.execute("SET session_replication_role = replica; SET synchronous_commit = off")  # no triggers
        for (table,) in connection.execute(_TABLES, (schema,)).fetchall():
            connection.execute(sql.SQL("DELETE FROM {}").format(sql.Identifier(schema, table)))


def empty_databases(server: str) -> Callable[[], AbstractContextManager[str]]:
    """A source of URLs of empty databases, one at a time. It empties one schema, which is quicker than a new one."""
    schema = new_schema()

    @contextlib.contextmanager
    def database() -> Iterator[str]:
        try:
            yield f"{server}?schema={schema}"
        finally:
            _empty(server, schema)

    return database


class SharedClient(VirtualClient):
    """A client on a database that others share."""

    url: str

    async def _open_test_engine(self) -> Engine:
        settings = {**self._settings, "durability": "off", "clock": self.clock, "ids": self.ids}
        engine = await connect_hooked(self.url, purpose="test", **settings)._open_engine()
        if isinstance(self.clock, SharedClock):
            self.clock.engines.append(engine)
        return engine


def connect_shared(url: str, *, worker: bool = True, **options) -> SharedClient:
    """As `testing.connect`, with a clock that only the test moves."""
    made = connect(clock=SharedClock(), worker=worker, **options)
    client = SharedClient(clock=made.clock, people=made.people, ids=made.ids, path=Path(), settings=made._settings)
    client.url = url
    return client


class PostgresHarness(EmbeddedHarness):
    """An engine in this process on a server.

    Args:
        server: its URL.
        always_park: unwind the code at every wait.
    """

    def __init__(self, server: str, *, always_park: bool = False) -> None:
        super().__init__(always_park=always_park)
        self._clock = SharedClock()
        self._server = server
        self._schema = _free.pop() if _free else new_schema()
        self.url = f"{server}?schema={self._schema}"

    async def end(self) -> None:
        """Close every client, and leave an empty schema to the next scenario: to make one takes longer."""
        await super().end()
        await asyncio.to_thread(_empty, self._server, self._schema)
        _free.append(self._schema)

    def _client(self, **settings: Any) -> VirtualClient:
        return self._made(SharedClient, **settings)

    def _made(self, kind: type[C], **settings: Any) -> C:
        made = connect(always_park=self._always_park, **settings)
        client = kind(clock=made.clock, people=made.people, ids=made.ids, path=Path(), settings=made._settings)
        client.url = self.url
        return client


class ApartClient(SharedClient):
    """A client that only asks, and a worker with an engine of its own that executes."""

    worker: SharedClient

    async def open(self) -> Self:
        """Connect the worker, then the client."""
        await self.worker.open()
        return await super().open()

    async def close(self) -> None:
        """Both go, the worker at once."""
        working = asyncio.ensure_future(self.worker.close())
        await super().close()
        with contextlib.suppress(EngineClosedError):
            await working

    async def crash(self) -> None:
        """Both die."""
        await super().crash()
        await self.worker.crash()


class ApartHarness(PostgresHarness):
    """Each client has an engine that does no work, beside one that does: all that they know of each other is stored."""

    capabilities = frozenset({CRASH, CLOCK, SEVERAL_CLIENTS})

    async def result(self, execution):
        """A result waits only for the callbacks of its own process, and here they are all the worker's."""
        try:
            return await super().result(execution)
        finally:
            engine = self.client.worker._opened if isinstance(self.client, ApartClient) else None
            if engine is not None and engine.callbacks.may_call and execution.status.is_final:
                with contextlib.suppress(EngineClosedError):  # a worker that has closed calls nothing more
                    await engine.writer.execute(lambda _: None)  # the client may have heard of the last commit first
                    await engine.settled(execution.id)

    def _client(self, **settings: Any) -> VirtualClient:
        if settings.get("worker") is False:
            return super()._client(**settings)
        client = self._made(ApartClient, **{**settings, "queues": None}, worker=False)
        for_worker = {name: settings[name] for name in ("log_level", "concurrency", "queues") if name in settings}
        client.worker = self._made(SharedClient, beside=client, **{"log_level": logging.INFO, **for_worker})
        return client
