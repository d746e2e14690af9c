"""Types that change under waiting runs: what still loads goes on; what does not is a mismatch, and never an end."""

from pathlib import Path
from typing import Any

import pytest
from pydantic import create_model

from osprotocol import Context, Execution, RunStatus, Workflow, connect, step, workflow

_AS_STORED: Any = create_model("Order", amount=(int, ...), note=(str, "n"))
_WITHOUT_FIELD: Any = create_model("Order", amount=(int, ...))
_WITH_DEFAULT: Any = create_model("Order", amount=(int, ...), note=(str, "n"), region=(str, "eu"))
_WITH_REQUIRED: Any = create_model("Order", amount=(int, ...), note=(str, "n"), region=(str, ...))


def _typed(function: Any, **types: Any) -> Any:
    function.__annotations__ = types
    return function


def _define(
    *, given: Any = _AS_STORED, reserved: Any = _AS_STORED, copied: Any = _AS_STORED, said: Any = str
) -> Workflow[..., Any]:
    """The same workflow of the same module with other types, as after an edit and a restart."""

    def same(order: Any) -> Any:
        return order

    async def copy(ctx: Context, order: Any) -> Any:
        return order

    async def sell(ctx: Context, order: Any) -> Any:
        step_result = await ctx.step(reserve, order)
        child_result = await ctx.run(child, order)
        word = await ctx.wait_for_input("A word?", said)
        await ctx.wait_for_approval("First?", payload={"order": order})
        await ctx.wait_for_approval("Second?", payload={"order": order})
        return f"{order.amount} {step_result.amount} {child_result.amount} {word}"

    reserve = step(name="reserve")(_typed(same, order=given, **{"return": reserved}))
    child: Any = workflow(name="engine.typed_child")(_typed(copy, order=given, **{"return": copied}))
    defined: Workflow[..., Any] = workflow(name="engine.typed")(_typed(sell, order=given, **{"return": str}))
    return defined


async def _until(execution: Execution[Any], kind: str) -> Any:
    async for _ in execution.events():
        open_ones = [request for request in (await execution.refresh()).requests if request.kind == kind]
        if open_ones:
            return open_ones[0]
    raise AssertionError(f"the run ended {execution.status}")


async def _waiting_run(path: Path) -> str:
    """A run that waits for its second approval, with nobody at work."""
    async with connect(path, durability="off") as client:
        execution = await client.create_run(_define(), _AS_STORED(amount=5)).start()
        await _until(execution, "input")
        await execution.respond("hello", by="ann")
        await _until(execution, "approval")
        await execution.approve(by="ann")
        async for event in execution.events():
            if event.type == "request.opened" and event.data["prompt"] == "Second?":
                return execution.id
    raise AssertionError


@pytest.mark.parametrize("order", [_AS_STORED, _WITH_DEFAULT, _WITHOUT_FIELD], ids=["same", "a field more", "one less"])
async def test_a_run_goes_on_when_a_type_gains_a_default_or_loses_a_field(order: Any, tmp_path: Path) -> None:
    """Steps, child runs and questions that were given an order still count as the same ones."""
    run_id = await _waiting_run(tmp_path / "runs.db")
    _define(given=order, reserved=order, copied=order)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        assert await execution.result == "5 5 5 hello"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("types", "key", "path"),
    [
        ({"given": _WITH_REQUIRED}, "input", "$.order.region"),
        ({"reserved": _WITH_REQUIRED}, "1", "$.region"),
        ({"copied": _WITH_REQUIRED}, "2", "$.region"),
        ({"said": int}, "3", "$"),
    ],
    ids=["input", "result of a step", "result of a child run", "answer"],
)
async def test_what_no_longer_loads_stops_the_run_and_does_not_end_it(
    types: dict[str, Any], key: str, path: str, tmp_path: Path
) -> None:
    """The run names the value and what is wrong with it, and goes on with a type that fits."""
    run_id = await _waiting_run(tmp_path / "runs.db")
    _define(**types)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        request = await _until(execution, "attention")
        assert execution.status is RunStatus.AWAITING
        assert (request.payload["key"], request.payload["problems"][0]["path"]) == (key, path)
        assert path in request.prompt
    _define()
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        if key != "input":  # other types of parameters are other code, which tries by itself
            await execution.respond("retry", by="ann")
        assert await execution.result == "5 5 5 hello"
