"""Section 9: which process calls a function."""

import asyncio
from contextvars import ContextVar
from typing import Any

from osprotocol import Cancel, Client, Context, Execution, Retry, RunOptions, RunStatus
from tests.conformance.scenarios.harness import CALLBACKS, CRASH, SEVERAL_CLIENTS, Harness
from tests.conformance.scenarios.scenario import scenario

_process: ContextVar[str] = ContextVar("process")
"""A callback has the variables with which its client was opened."""


async def _connect_as(h: Harness, name: str) -> Client:
    _process.set(name)
    return await h.connect(worker=name == "worker")


async def _ask_and_fail(ctx: Context) -> None:
    await ctx.wait_for_approval("go?")
    raise ValueError("no")


async def _behind_a_slow_callback(h: Harness, calls: list[str], released: asyncio.Event) -> Client:
    """Complete a run that a client watches, while its first callback lasts. Return the worker."""

    async def on_status(status: RunStatus) -> None:
        if status is RunStatus.PENDING:
            await released.wait()
        calls.append(f"{_process.get()} {status.value}")

    async def flow(ctx: Context) -> None:
        pass

    await h.client.close()
    defined = h.define(flow, options=RunOptions(on_status_change=on_status))
    worker = await _connect_as(h, "worker")
    h.client = await _connect_as(h, "web")
    await h.result(await h.start(defined))
    return worker


@scenario(9, CALLBACKS, SEVERAL_CLIENTS)
async def a_client_leaves_callbacks_to_a_worker(h: Harness) -> None:
    """A workflow's callbacks run on its worker, in order, however slow one of them is."""
    calls, released = list[str](), asyncio.Event()
    await _behind_a_slow_callback(h, calls, released)
    released.set()
    await h.until(lambda: len(calls) == 3)
    await h.client.close()
    assert calls == ["worker pending", "worker in-progress", "worker completed"]


@scenario(9, CALLBACKS, SEVERAL_CLIENTS)
async def one_of_several_workers_calls_a_callback(h: Harness) -> None:
    """A workflow's callback is called once, however many workers see the change."""
    calls = list[str]()

    async def flow(ctx: Context) -> str:
        return "done"

    defined = h.define(flow, options=RunOptions(on_complete=calls.append))
    other = await h.connect()
    started = await h.start(defined)
    await h.result(await other.get(started.id))
    await h.result(started)
    await h.settle()
    await other.close()
    await h.client.close()
    assert calls == ["done"], f"the callback was called {len(calls)} times"


@scenario(9, CALLBACKS, SEVERAL_CLIENTS, CRASH)
async def a_client_calls_the_callbacks_that_a_dead_worker_left(h: Harness) -> None:
    """Before a client closes, it makes the calls that a worker had not begun when it died."""
    calls = list[str]()
    await h.crash(await _behind_a_slow_callback(h, calls, asyncio.Event()))
    await h.client.close()
    assert calls == ["web in-progress", "web completed"]


@scenario(9, CALLBACKS, SEVERAL_CLIENTS)
async def a_client_calls_callbacks_while_their_queue_has_no_worker(h: Harness) -> None:
    """A worker of another queue does not keep a client from calling a workflow's callbacks."""
    calls = list[str]()
    await h.client.close()
    cancel = Cancel(after_cancel=lambda: calls.append(_process.get()))
    flow = h.define(_ask_and_fail, options=RunOptions(cancel=cancel))
    await h.connect(queues="other")
    h.client = await _connect_as(h, "web")
    await (await h.start(flow)).cancel()
    await h.settle()
    assert calls == ["web"]


async def _warnings(h: Harness, execution: Execution[Any]) -> list[str]:
    return [line for line in await h.log(execution) if "this worker does not have" in line]


def _careful() -> RunOptions:
    return RunOptions(retry=Retry(1, should_retry=lambda _: False), cancel=Cancel(before_cancel=lambda: False))


@scenario(9, CALLBACKS, CRASH)
async def a_worker_without_the_should_retry_of_a_start_warns(h: Harness) -> None:
    """When it would call a start's should_retry, another worker says how to declare it."""
    started = await h.start(h.define(_ask_and_fail), options=_careful())
    await h.restart()
    execution = await h.again(started)
    await execution.approve(by="ann")
    [warning] = await _warnings(h, execution)
    assert "@workflow(retry=Retry(should_retry=...))" in warning


@scenario(9, CALLBACKS, CRASH)
async def a_worker_without_the_before_cancel_of_a_start_warns(h: Harness) -> None:
    """When it would call a start's before_cancel, another worker says how to declare it."""
    started = await h.start(h.define(_ask_and_fail), options=_careful())
    await h.restart()
    execution = await h.again(started)
    await execution.cancel()
    [warning] = await _warnings(h, execution)
    assert "@workflow(cancel=Cancel(before_cancel=...))" in warning


@scenario(9, CALLBACKS)
async def a_worker_with_the_functions_of_a_start_does_not_warn(h: Harness) -> None:
    """The process that started a run calls its functions without a warning."""
    execution = await h.start(h.define(_ask_and_fail), options=_careful())
    await execution.approve(by="ann")
    assert await _warnings(h, execution) == []
