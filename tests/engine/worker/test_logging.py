"""The standard `logging` module in a process with several clients: each run's log has its own lines, once."""

from __future__ import annotations

import asyncio
import logging
import subprocess
import sys
from pathlib import Path

import pytest

from osprotocol import Client, Context, connect, workflow

_log = logging.getLogger("tests.logging")


@workflow(name="engine.saying")
async def saying(ctx: Context, what: str) -> None:
    _log.info(what)
    ctx.log("the end")


async def _said(client: Client, what: str) -> list[str]:
    """What is in the log of a run that says something."""
    execution = await client.create_run(saying, what).start()
    await execution.result
    while "the end" not in (lines := [line.message for line in await execution.read_logs()]):  # noqa: ASYNC110
        await asyncio.sleep(0.005)  # lines are stored a moment later
    return lines[:-1]


async def test_a_line_is_logged_once_however_many_clients_there_are(tmp_path: Path) -> None:
    """Two workers of one process, on two databases."""
    async with connect(tmp_path / "one.db") as one, connect(tmp_path / "two.db") as two:
        assert await _said(one, "first") == ["first"]
        assert await _said(two, "second") == ["second"]


async def test_a_client_that_leaves_takes_no_lines_from_another(tmp_path: Path) -> None:
    """Lines below the program's own level go on being collected, until the last client has left."""
    before = logging.getLogger().level
    one = await connect(tmp_path / "one.db").open()
    async with connect(tmp_path / "two.db") as two:
        await one.close()
        assert await _said(two, "still there") == ["still there"]
    assert logging.getLogger().level == before


@pytest.mark.slow
def test_warnings_are_still_printed_without_any_configuration(tmp_path: Path) -> None:
    """Python prints them when no handler is there; with ours, and with two of ours, it still does, once."""
    program = (
        "import asyncio, logging\nfrom osprotocol import connect\n"
        "async def main():\n"
        "    async with connect('one.db'), connect('two.db'):\n"
        "        logging.getLogger('program').warning('careful')\n"
        "asyncio.run(main())\n"
    )
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "careful\n")
