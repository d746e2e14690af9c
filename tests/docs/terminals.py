"""The environment of a reader's terminal, and a reader who waits there for a run."""

import asyncio
import os
import sys
from pathlib import Path

from osprotocol import connect
from tests.patience import PATIENCE_S


def environment() -> dict[str, str]:
    return {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}


def wait_for(awaited: str, run_id: str, folder: Path) -> None:
    """A person looks again until the run waits for that, or has that status."""

    async def look() -> None:
        async with connect(folder / ".osp" / "runs.db", worker=False) as client, asyncio.timeout(PATIENCE_S):
            execution = await client.get(run_id)
            while awaited not in (execution.status, *(waiting.kind for waiting in execution.snapshot.waiting_on)):
                await asyncio.sleep(0.01)
                await execution.refresh()

    asyncio.run(look())
