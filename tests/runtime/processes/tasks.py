"""Tasks for `test_tasks.py`, which step processes import."""

import asyncio
import logging
import os
import threading
from pathlib import Path

from osprotocol import connect, current_step, step, task


@task(name="process_follow_up")
def follow_up() -> int:
    return 7


@task(name="process_starter", process=True)
async def starter() -> tuple[list[str], str | None]:
    ids = [follow_up.delay().id, (await follow_up.start()).id]
    async with connect(worker=False):
        ids.append((await follow_up.start()).id)
    return ids, os.environ.get("OSP_URL")


@task(name="process_own_pid", process=True)
def own_pid() -> int:
    return os.getpid()


@task(name="process_waiter", process=True)
def waiter() -> int:
    return own_pid.delay().result()


@step(process=True)
def tidy(marker: Path, how: str) -> None:
    try:
        marker.touch()
        while how == "logs":
            logging.getLogger(__name__).info("again")
        threading.Event().wait()
    except BaseException as error:
        marker.write_text(f"{type(error).__name__} {current_step().cancelled.is_set()}")
        if how == "swallows":
            threading.Event().wait()
        elif how != "returns":
            raise


@step(process=True)
async def tidy_async(marker: Path, how: str) -> None:
    try:
        asyncio.get_running_loop().call_soon(marker.touch)
        tidy(marker, how) if how == "async blocks" else await asyncio.Event().wait()
    except asyncio.CancelledError:
        await asyncio.to_thread(marker.write_text, f"awaited {current_step().cancelled.is_set()}")
        raise
