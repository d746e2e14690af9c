"""The classes of stored values move to PostgreSQL with their runs."""

import asyncio
import subprocess
import sys

from osprotocol import connect
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.values.changed_types import Order, W, connected, deploy, started


async def test_the_fork_of_a_moved_run_has_the_member_that_was_written(server, tmp_path):
    path, url = tmp_path / "runs.db", f"{server.url}?schema={new_schema()}"
    async with connected(path=path) as client:
        run = await started(client, "step", Order, W)
        await client.clock.settle()
    await asyncio.to_thread(subprocess.run, [sys.executable, "-m", "osprotocol", "move", path, url], check=True)
    deploy("step", Order)
    async with asyncio.timeout(PATIENCE_S), connect(url) as client:
        fork = await (await client.get(run.id)).fork(after_step="2")
        await fork.send("end")
        assert await fork.result == repr(W)
