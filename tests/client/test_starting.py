"""Several calls of `start` on one `Run`."""

import asyncio

import pytest

from osprotocol import Context, testing, workflow
from osprotocol.errors import IdempotencyConflictError


@workflow(name="starting-echo")
async def echo(ctx: Context, value: int) -> int:
    return value


keyed = echo.with_options(key="taken")


async def test_all_concurrent_callers_get_the_error_of_the_start() -> None:
    async with testing.connect():
        await keyed.start(1)
        run = keyed.create_run(2)
        errors = await asyncio.gather(run.start(), run.start(), return_exceptions=True)
        assert [type(error) for error in errors] == [IdempotencyConflictError] * 2


async def test_a_start_that_has_failed_is_tried_again() -> None:
    async with testing.connect() as client:
        other = await keyed.start(1)
        run = keyed.create_run(2)
        with pytest.raises(IdempotencyConflictError):
            await run.start()
        await other.wait()
        await client.delete(other.id)
        assert await (await run.start()).result == 2
