"""Under the test client, a step's `idle_timeout` follows virtual time as its `timeout` does."""

import asyncio
from collections.abc import Iterator
from unittest import mock

import pytest

from osprotocol import current_step, task, testing
from osprotocol.workflow import known_workflows


@pytest.fixture(autouse=True)
def _forget_workflows() -> Iterator[None]:
    with mock.patch.dict(known_workflows()):
        yield


@pytest.mark.parametrize("option", ["timeout", "idle_timeout"])
async def test_a_hung_step_times_out_when_the_test_has_advanced_the_clock(option):
    @task(**{option: 60})
    async def hang() -> None:
        await asyncio.Event().wait()

    async with testing.connect() as client:
        execution = await hang.start()
        await client.clock.advance(59)
        assert execution.status == "in-progress"
        await client.clock.advance(1)
        assert execution.status == "failed"


async def test_the_idle_timeout_counts_from_the_virtual_time_of_the_last_save():
    may_save = asyncio.Event()

    @task(idle_timeout=60)
    async def save_and_hang() -> None:
        await may_save.wait()
        current_step().save_checkpoint(1)
        await asyncio.Event().wait()

    async with testing.connect() as client:
        execution = await save_and_hang.start()
        await client.clock.advance(30)
        may_save.set()
        await client.clock.advance(59)
        assert execution.status == "in-progress"
        await client.clock.advance(1)
        assert execution.status == "failed"


def test_the_fixture_retries_a_step_from_its_checkpoint(osp):
    @task(retry=1, idle_timeout=60)
    def fail_once() -> int:
        if current_step().checkpoint is None:
            current_step().save_checkpoint(7)
            raise ConnectionError
        return current_step().checkpoint

    assert fail_once.delay().result() == 7
