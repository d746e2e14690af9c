"""Recorded databases, loaded into a file or a schema."""

import pytest

from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.releases import databases


@pytest.fixture
def url(dump, request, tmp_path):
    """The database of `dump`. With an `Upgrade` as the fixture's parameter, the database after that upgrade."""
    upgrade, file = getattr(request, "param", None), tmp_path / "runs.db"
    if (upgrade.store if upgrade else dump.name).startswith("sqlite"):
        return upgrade.build(file, None) if upgrade else databases.load_sqlite(dump, file)
    from tests.postgres.harness import new_schema

    server_url, schema = request.getfixturevalue("server").url, new_schema()
    if upgrade:
        return upgrade.build(file, f"{server_url}?schema={schema}")
    return databases.load_postgres(dump, server_url, schema)


@pytest.fixture
def no_observation(monkeypatch):
    """An upgrade does not wait for heartbeats of the killed worker whose row a dump has."""
    monkeypatch.setattr("osprotocol._postgres.old_workers._OBSERVATION_S", 0)
