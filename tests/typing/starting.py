"""Checked, never run: the output type flows from the function to `await execution.result`."""

import asyncio
from typing import Any, assert_type

from osprotocol import (
    Cancel,
    Client,
    Execution,
    Retry,
    Run,
    RunOptions,
    RunOptionsDict,
    RunSnapshot,
    RunStatus,
    Workflow,
    connect,
    run,
    start,
    testing,
)
from osprotocol.protocol.events import Page
from osprotocol.protocol.request import Request
from tests.typing.definitions import Order, Receipt, publish, publish_again, sell, tick, tick_again


async def create_and_start() -> None:
    created = publish.with_options(RunOptions()).create_run("Tokyo")
    assert_type(created, Run[str])
    execution = await created.start()
    assert_type(execution, Execution[str])
    assert_type(await execution.result, str)
    assert_type(await asyncio.create_task(execution.result()), str)
    assert_type(execution.status, RunStatus)
    assert_type(execution.logs, list[str])
    assert_type(execution.requests, list[Request])


async def start_at_once() -> None:
    assert_type(await publish.start("Tokyo"), Execution[str])
    assert_type(await (await sell.start(Order(1, 2.0))).result, Receipt)
    assert_type(await tick.start(), Execution[int])
    assert_type(tick.create_run(), Run[int])
    assert_type(tick.with_options(RunOptions()).create_run(), Run[int])


async def with_settings() -> None:
    assert_type(await publish_again.start(topic="x"), Execution[str])
    assert_type(tick_again, Workflow[[], int])
    assert_type(await (await publish_again.create_run("x").start()).result, str)
    assert_type(await (await tick_again.create_run().start()).result, int)


async def with_options() -> None:
    chosen = publish.with_options(
        key="k", labels={"a": "b"}, timeout=30, retry=Retry(attempts=1), on_status_change=print, on_complete=str.upper
    )
    assert_type(await chosen.start("x"), Execution[str])
    assert_type(await publish.with_options(RunOptions()).start(topic="x"), Execution[str])


def options_know_the_output(untyped: RunOptions) -> None:
    options = RunOptions[str](on_complete=lambda result: assert_type(result, str))
    assert_type(publish.with_options(options).create_run("x"), Run[str])
    publish.with_options(untyped)
    publish.with_options(RunOptions[object](on_complete=print))
    tick.with_options(options)  # type: ignore[arg-type]


def options_as_dicts() -> None:
    chosen = publish.with_options(
        {"timeout": {"ms": 30000}, "retry": {"attempts": 3, "delayMs": 1000}, "onStatusChange": print}
    )
    assert_type(chosen.create_run("x"), Run[str])
    publish.with_options({"on_complete": lambda result: assert_type(result, str), "timeout": 30})
    publish.with_options(timeout={"ms": 1, "onTimeout": "cancel"}, retry={"delay_ms": 1}, cancel={"graceful": False})
    shared: RunOptionsDict = {"retry": {"backoff": "linear", "shouldRetry": lambda error: bool(error.args)}}
    tick.with_options(shared)
    RunOptions(timeout={"ms": 1})
    publish.with_options(retry={"delay": 1})  # type: ignore[arg-type]
    publish.with_options({"timeOut": 1})  # type: ignore[arg-type]


def after_cancel_may_take_the_reason() -> None:
    Cancel(after_cancel=lambda: None)
    Cancel(after_cancel=lambda reason: (reason or "").upper())


async def on_a_server() -> None:
    async with connect("http://127.0.0.1:8321", token="osp_x") as client:
        assert_type(client, Client)
        assert_type(await client.create_run(publish, "x").start(), Execution[str])
        assert_type(client.person, str)


async def with_a_client(client: Client) -> None:
    assert_type(client.create_run(publish, "x"), Run[str])
    assert_type(client.create_run(tick), Run[int])
    assert_type(await client.get("id"), Execution[Any])
    assert_type(await client.get("id", sell), Execution[Receipt])
    assert_type(await (await client.get("id", sell)).retry(), Execution[Receipt])
    assert_type(await (await client.get("id", sell)).fork("load"), Execution[Receipt])
    assert_type(await client.runs(), Page[RunSnapshot])
    async for one in client.runs(label="a=b"):
        assert_type(one, RunSnapshot)
    async with connect() as connected:
        assert_type(connected, Client)


async def answers(execution: Execution[str], request: Request) -> None:
    async def ask(request: Request) -> None: ...

    assert_type(await execution.attend(ask), RunStatus)
    assert_type(await execution.attend(lambda request: request.approve("fine", by="ann")), RunStatus)
    assert_type(await request.respond({"seats": 2}), Request)
    await execution.attend(print)  # type: ignore[arg-type]


async def gates(execution: Execution[str]) -> None:
    assert_type(await execution.wait_for_input("Sure?", bool), bool)
    assert_type((await execution.wait_for_approval("Sure?")).approved, bool)


def scripts() -> None:
    assert_type(run(publish, "x"), str)
    assert_type(run(tick), int)
    assert_type(start(publish, topic="x"), str)
    assert_type(run(sell, Order(1, 2.0)), Receipt)


async def refused(client: Client) -> None:
    publish.create_run(5)  # type: ignore[arg-type]
    publish.create_run(topik="x")  # type: ignore[call-arg]
    publish.create_run()  # type: ignore[call-arg]
    await publish.start(b"x")  # type: ignore[arg-type]
    sell.create_run("x")  # type: ignore[arg-type]
    publish.with_options(retries=3)  # type: ignore[call-arg]
    publish.with_options(timeout="30")  # type: ignore[arg-type]
    tick.create_run(3)  # type: ignore[call-arg]
    client.create_run(publish, 5)  # type: ignore[arg-type]
    run(sell, "x")  # type: ignore[arg-type]
    await client.runs(status=3)  # type: ignore[arg-type]
    text: str = await (await sell.start(Order(1, 2.0))).result  # type: ignore[assignment]
    assert_type(text, str)


async def verifying() -> None:
    assert_type(await testing.verify(publish, "Tokyo"), str)
    verifier = testing.Verifier(messages=[testing.Message("paid", 1)], reset=list, probe=list, max_crashes=3)
    assert_type(await verifier.verify(sell, Order(1, 2.0)), Receipt)
    await testing.verify(publish, 1)  # type: ignore[arg-type]
    await verifier.verify(publish, subject="Tokyo")  # type: ignore[call-arg]
