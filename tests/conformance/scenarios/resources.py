"""Section 2: what steps use of their application: a transaction in its database, and what a lifespan has opened."""

import sqlite3
import threading
from collections.abc import AsyncIterator
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import mock

from osprotocol import lifespan, step
from osprotocol._definition import lifespans
from osprotocol.context import Context, current_step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness
from tests.conformance.scenarios.scenario import scenario


@scenario(2, CRASH)
async def a_transactional_step_writes_once_although_its_result_was_not_journaled(h: Harness) -> None:
    """A worker that dies after the commit of a transactional step leaves a receipt, which the next worker returns."""
    from sqlalchemy import NullPool, create_engine, event, text
    from sqlalchemy.orm import sessionmaker

    has_committed, has_crashed = threading.Event(), threading.Event()
    open_connections: set[sqlite3.Connection] = set()

    class Connection(sqlite3.Connection):
        def close(self) -> None:
            super().close()
            open_connections.discard(self)

    with TemporaryDirectory() as folder:
        url = f"sqlite:///{Path(folder, 'app.db')}"
        engine = create_engine(url, poolclass=NullPool, connect_args={"factory": Connection})
        event.listen(engine, "connect", lambda connection, _: open_connections.add(connection))

        @step(transaction=sessionmaker(engine))
        def book() -> int:
            session = current_step().transaction
            event.listen(session, "after_commit", lambda _: (has_committed.set(), has_crashed.wait()))
            session.execute(text("CREATE TABLE entries (amount INTEGER)"))  # fails the second time
            h.ledger.append("book")
            return 7

        @h.workflow
        async def flow(ctx: Context) -> int:
            return await ctx.step(book)

        try:
            run = await h.start(flow)
            await h.until(has_committed.is_set)
            await h.restart()
            assert await h.result(await h.again(run)) == 7
        finally:
            has_crashed.set()
        await h.until(lambda: not open_connections)  # Windows cannot delete a file that the first thread still holds
    assert h.ledger == ["book"]


@scenario(2, CRASH, CLOCK)
async def a_worker_enters_lifespans_before_it_continues_a_run(h: Harness) -> None:
    """A step finds what a lifespan has opened, also as the first step of a worker that continues its run."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.sleep(60)
        await ctx.step(h.note, "step")

    async def resources() -> AsyncIterator[None]:
        h.ledger.append("opened")
        yield

    run = await h.start(flow)
    await h.settle()
    with mock.patch.dict(lifespans.factory_by_name), mock.patch.object(lifespans, "started_workers", set()):
        lifespan(resources)
        await h.restart()
    await h.advance(60)
    await h.result(await h.again(run))
    assert h.ledger == ["opened", "step"]
