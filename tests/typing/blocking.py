"""Checked, never run: the blocking client has the types of the async one."""

from collections.abc import Iterator
from typing import Any, assert_type

import osprotocol
from osprotocol import Approval, BlockingClient, BlockingExecution, Event, RunSnapshot, RunStatus
from osprotocol.testing import BlockingVirtualClient, blocking
from tests.typing.definitions import Order, Receipt, publish, sell


def start_and_wait() -> None:
    runs = osprotocol.blocking()
    assert_type(runs, BlockingClient)
    run = runs.start(sell, Order(1, 2.0))
    assert_type(run, BlockingExecution[Receipt])
    assert_type(run.result(timeout=10), Receipt)
    assert_type(run.retry().refresh().result(), Receipt)
    assert_type(run.status, RunStatus)
    assert_type(run.events(), Iterator[Event])
    assert_type(run.wait_for_approval(payload=1, edit=int), Approval[int])
    assert_type(runs.get(run.id), BlockingExecution[Any])
    assert_type(runs.get(run.id, publish).result(), str)
    assert_type(runs.start_many(publish, ["Tokyo"]), list[str])
    runs.start(publish, 1)  # type: ignore[arg-type]
    run.approve(who="ann")  # type: ignore[call-arg]


def list_and_answer(runs: BlockingClient) -> None:
    assert_type(runs.runs(status="failed").items, tuple[RunSnapshot, ...])
    for request in runs.requests(person="ann"):
        assert_type(request.approve(by="ann").prompt, str)
        request.question  # type: ignore[attr-defined]  # noqa: B018
    assert_type(runs.schedule("daily", "@daily", publish.create_run("Tokyo")).pause(), None)


def in_a_test(osp: BlockingVirtualClient) -> None:
    osp.clock.advance(60)
    assert_type(osp.start(publish, "Tokyo").result(), str)


def without_pytest() -> None:
    with blocking() as client:
        assert_type(client, BlockingVirtualClient)
