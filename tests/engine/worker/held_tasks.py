"""A database on each engine, with the list of the tasks that have begun and the permits that let them end."""

import threading

import pytest

from tests.postgres.harness import new_schema

begun = []
permits = threading.Semaphore(0)


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def url(request, tmp_path):
    begun.clear()
    while permits.acquire(blocking=False):
        pass
    if request.param == "sqlite":
        yield tmp_path / "runs.db"
    else:
        yield f"{request.getfixturevalue('server').url}?schema={new_schema()}"
    permits.release(100)
