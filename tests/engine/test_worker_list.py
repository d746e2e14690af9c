"""Which workers are listed."""

from osprotocol import connect
from osprotocol._foundation import limits


async def test_a_running_worker_is_listed_however_many_have_started_since(tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "PAGE_SIZE", 1)
    async with connect(tmp_path / "runs.db") as client:
        for _ in range(2):
            async with connect(tmp_path / "runs.db"):
                pass
        assert [one.status for one in await client.workers()] == ["stopped", "alive"]
