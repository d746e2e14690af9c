"""However many steps wait for a limit on SQLite, or have left, picking the next reads few pages."""

import apsw
import pytest

from osprotocol import testing
from osprotocol._client.engine_access import engine_of
from tests.engine.runs.step_backlog import MOST_PAGES, Backlog, stands_for_all, statements


def _pages(transaction):
    counters = apsw.SQLITE_DBSTATUS_CACHE_HIT, apsw.SQLITE_DBSTATUS_CACHE_MISS
    return sum(transaction.connection.status(counter)[0] for counter in counters)


@pytest.mark.parametrize(
    "waiting", [pytest.param(50_000, marks=pytest.mark.slow), pytest.param(1_000_000, marks=pytest.mark.long)]
)
async def test_picking_the_next_step_reads_few_pages(waiting, record_property):
    """Also after a tenth of the steps have executed."""
    async with testing.connect(worker=False) as client:
        run = await engine_of(client).find((await client.start(stands_for_all)).id)
        script = ";".join(statements("", run.key, waiting, cancelled=0))
        await engine_of(client).writer.execute(lambda transaction: transaction.connection.execute(script).fetchall())
        backlog = Backlog(client, _pages)
        await backlog.serve(1)
        at_first = await backlog.pages_to_pick()
        await backlog.serve(waiting // 10)
        pages = at_first, await backlog.pages_to_pick()
    record_property("pages", pages)
    assert max(pages) <= MOST_PAGES
