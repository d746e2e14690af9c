"""PgQueuer on asyncpg and uvloop. It stores no results, and has no sync tasks, so the body runs in a thread."""

import asyncio
import json

import asyncpg
import uvloop
from pgqueuer import PgQueuer
from pgqueuer.db import AsyncpgDriver, SyncPsycopgDriver
from pgqueuer.queries import Queries, SyncQueries

from tasks.body import URL, body

PACKAGE = "pgqueuer"
WORKER = ["-m", __name__]


async def work() -> None:
    queuer = PgQueuer(AsyncpgDriver(await asyncpg.connect(URL)))

    @queuer.entrypoint("job")
    async def job(given) -> None:
        await asyncio.to_thread(body, json.loads(given.payload))

    await queuer.run()


async def install() -> None:
    connection = await asyncpg.connect(URL)
    await Queries(AsyncpgDriver(connection)).install()
    await connection.close()


def client():
    import psycopg  # the worker does not need it

    asyncio.run(install())
    queries = SyncQueries(SyncPsycopgDriver(psycopg.connect(URL, autocommit=True)))
    return lambda number: queries.enqueue("job", json.dumps(number).encode()), None


if __name__ == "__main__":
    uvloop.run(work())
