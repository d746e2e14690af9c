"""Deadlocks on the limits of steps, on SQLite."""

import pytest

from tests.engine.worker.step_deadlocks import FACTS, check


@pytest.mark.parametrize("fact", FACTS)
async def test_on_sqlite(tmp_path, monkeypatch, fact):
    await check(fact, tmp_path / "runs.db", monkeypatch)
