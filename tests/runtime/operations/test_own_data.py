"""What a step does to the data that it is given stays with it."""

from dataclasses import dataclass, field
from typing import Any

import pytest
from pydantic import BaseModel

from osprotocol import Context, Retry, step, testing, workflow


class Cart(BaseModel):
    items: list[str] = []


@dataclass(frozen=True, slots=True)
class Trip:
    stops: list[str] = field(default_factory=list)


class Cache:
    """Live: it cannot be copied."""

    def __init__(self) -> None:
        self.known: list[str] = []


def entries(of: Any) -> list[str]:
    """The list in each of these."""
    if isinstance(of, dict):
        return entries(of["items"])
    return next((getattr(of, name) for name in ("items", "stops", "known") if hasattr(of, name)), of)


@step
def adds(of: Any) -> int:
    entries(of).append("tea")
    return len(entries(of))


@step(retry=Retry(2, delay_ms=1))
def fails_at_first(of: list[str]) -> int:
    of.append("tea")
    tries_of.append(len(of))
    if len(tries_of) < 3:
        raise OSError("down")
    return len(of)


tries_of: list[int] = []
given: list[Any] = []


@workflow(name="own_data.adds")
async def hands_over(ctx: Context) -> list[int]:
    return [await ctx.step(adds, given[0]), len(entries(given[0]))]


@workflow(name="own_data.again")
async def tries(ctx: Context) -> int:
    return await ctx.step(fails_at_first, [])


@pytest.mark.parametrize("data", [[], {"items": []}, Cart(), Trip()], ids=lambda data: type(data).__name__)
async def test_the_workflow_does_not_see_what_a_step_changes(data: Any) -> None:
    """After a replay it would not either."""
    given[:] = [data]
    async with testing.connect():
        assert await (await hands_over.start()).result == [1, 0]


async def test_something_live_is_handed_over_itself() -> None:
    given[:] = [Cache()]
    async with testing.connect():
        assert await (await hands_over.start()).result == [1, 1]


async def test_each_try_begins_with_the_same_data() -> None:
    tries_of.clear()
    async with testing.connect():
        assert await (await tries.start()).result == 1
    assert tries_of == [1, 1, 1]
