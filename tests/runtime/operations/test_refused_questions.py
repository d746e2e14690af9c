"""Questions that a run may not ask any more."""

from pathlib import Path

import pytest

from osprotocol import Context, workflow
from osprotocol._foundation import limits
from osprotocol.connect import connect_hooked
from osprotocol.errors import LimitExceededError


@workflow(name="engine.asks-too-much")
async def ask_too_much(ctx: Context) -> str:
    try:
        await ctx.gather(ctx.wait_for_input("One?"), ctx.wait_for_input("Two?"))
    except LimitExceededError as error:
        return str(error)
    return "asked"


async def test_a_run_is_told_before_it_leaves_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Left with a question that nobody was ever asked, it would wait for ever."""
    monkeypatch.setattr(limits, "OPEN_REQUESTS_PER_RUN", 1)
    async with connect_hooked(tmp_path / "runs.db", durability="off", linger_ms=0) as client:
        execution = await client.start(ask_too_much)
        assert "OPEN_REQUESTS_PER_RUN" in await execution.result
