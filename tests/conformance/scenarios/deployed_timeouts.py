"""Section 6: the timeout of a retry or fork after a deploy."""

from typing import Any

from osprotocol import Context, Execution, RunOptions, RunStatus, Timeout, Workflow
from tests.conformance.scenarios.harness import CLOCK, SEVERAL_CLIENTS, Harness
from tests.conformance.scenarios.scenario import scenario


async def _slow(ctx: Context) -> None:
    await ctx.sleep(1_000)


def _deploy(h: Harness, timeout_s: int | None) -> Workflow[..., Any]:
    timeout = None if timeout_s is None else Timeout(ms=timeout_s * 1_000)
    return h.define(_slow, options=RunOptions(timeout=timeout))


async def _timed_out(h: Harness, options: RunOptions | None = None) -> Execution[Any]:
    execution = await h.start(_deploy(h, timeout_s=10), options=options)
    await h.advance(10)
    assert await h.status(execution) is RunStatus.FAILED
    return execution


async def _timeout_s(h: Harness, execution: Execution[Any]) -> float | None:
    assert await h.status(execution) is RunStatus.IN_PROGRESS
    timeout_at = execution.snapshot.timeout_at
    return None if timeout_at is None else (timeout_at - h.now()).total_seconds()


@scenario(6, CLOCK)
async def each_retry_takes_only_a_longer_timeout(h: Harness) -> None:
    """Retries of retries take a longer or removed timeout from the decorator, and never a shorter one."""
    execution = await _timed_out(h)
    for declared_s, expected_s in ((60, 60), (20, 60), (90, 90), (None, None), (5, None)):
        _deploy(h, timeout_s=declared_s)
        execution = await execution.retry()
        assert await _timeout_s(h, execution) == expected_s
        await execution.cancel(graceful=False)


@scenario(6, CLOCK)
async def a_retry_keeps_the_timeout_of_its_start(h: Harness) -> None:
    """A timeout that the start set stays, even if it equalled that of the decorator."""
    execution = await _timed_out(h, RunOptions(timeout=Timeout(ms=10_000)))
    _deploy(h, timeout_s=60)
    assert await _timeout_s(h, await execution.retry()) == 10


@scenario(6, CLOCK, SEVERAL_CLIENTS)
async def a_fork_takes_the_timeout_of_its_worker(h: Harness) -> None:
    """The code of the worker decides, and not that of the process which forks."""
    execution = await _timed_out(h)
    await h.client.close()
    _deploy(h, timeout_s=500)
    h.client = await h.connect(worker=False)
    fork = await (await h.again(execution)).fork()
    _deploy(h, timeout_s=60)
    h.client = await h.connect()
    assert await _timeout_s(h, await h.again(fork)) == 60


@scenario(6, CLOCK)
async def a_continued_child_takes_only_a_longer_timeout(h: Harness) -> None:
    """A child run that the retry of its parent continues follows the same rule."""
    child = _deploy(h, timeout_s=10)

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child)

    execution = await h.start(flow)
    await h.advance(10)
    for declared_s in (60, 20):
        child = _deploy(h, timeout_s=declared_s)
        execution = await execution.retry()
        await h.advance(59)
        assert await h.status(execution) is RunStatus.IN_PROGRESS
        await h.advance(1)
        assert await h.status(execution) is RunStatus.FAILED
