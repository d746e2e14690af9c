"""The databases of a recipe on each engine, and the eviction of killed workers from them."""

from contextlib import suppress
from types import SimpleNamespace

import psycopg
import pytest
from sqlalchemy import create_engine

from osprotocol.errors import WorkerNotFoundError
from tests.postgres.harness import new_schema
from tests.processes.site import ENGINES


@pytest.fixture(params=ENGINES)
def databases(request, tmp_path):
    """The database of the runs, and the application's own, which has the receipts."""
    if request.param == "sqlite":
        runs, shop = str(tmp_path / "runs.db"), str(tmp_path / "shop.db")
        engine = create_engine(f"sqlite:///{shop}")
    else:
        url, names = request.getfixturevalue("server").url, (new_schema(), new_schema())
        with psycopg.connect(url, autocommit=True) as connection:
            for name in names:
                connection.execute(f"CREATE DATABASE {name}")
        runs, shop = (f"{url.rpartition('/')[0]}/{name}" for name in names)
        engine = create_engine(shop.replace("postgresql:", "postgresql+psycopg:"))
    yield SimpleNamespace(kind=request.param, runs=runs, shop=shop, engine=engine, folder=tmp_path)
    engine.dispose()


async def evict_the_dead(client):
    """On PostgreSQL, the next worker would otherwise wait for their heartbeats to run out."""
    for worker in await client.workers():
        with suppress(WorkerNotFoundError):
            await client.evict(worker.id)
