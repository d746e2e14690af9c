"""A backfill after a prune by 62416b8, which left no record of the ticks."""

from datetime import UTC, datetime, timedelta

import pytest

from osprotocol import Context, connect, workflow
from osprotocol._foundation.clock import from_datetime
from tests.releases import dumps


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def dump(request, tmp_path):
    """The schedule was created on 1 June 2024 and has worked until the 10th; runs were pruned on the 5th."""
    store = request.param
    schema = "" if store == "sqlite" else "recorded_release."
    pruned_at, settled_at = (from_datetime(datetime(2024, 6, day, tzinfo=UTC)) for day in (5, 10))
    changed = tmp_path / f"{store}.sql"
    changed.write_text(
        dumps.read(dumps.path_of("62416b8", store))
        + f"UPDATE {schema}schedules SET workflow = 'pruned-ticks', input = '{{}}', run = 'x';"
        + f"UPDATE {schema}schedules SET settled_at = {settled_at};"
        + f"INSERT INTO {schema}audit (id, at, by, via, action, detail, hash)"
        + f" VALUES (1000, {pruned_at}, 'ann', 'local', 'runs.prune', '{{}}', '');",
        encoding="utf-8",
    )
    return changed


async def test_ticks_before_the_last_prune_of_a_release_do_not_start_again(url):
    @workflow(name="pruned-ticks")
    async def flow(ctx: Context) -> None: ...

    async with connect(url, worker=False) as client:
        (schedule,) = await client.schedules()
        start = datetime(2024, 6, 1, tzinfo=UTC)
        await schedule.backfill(start, start + timedelta(days=6))
        days = [run.labels["scheduled-at"][:10] async for run in client.runs(label="schedule=nightly")]
        assert sorted(days) == ["2024-06-05", "2024-06-06"]
