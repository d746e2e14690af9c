"""Workflows that pass one value through every place where it is stored."""

import warnings
from collections.abc import Callable
from typing import Any

from osprotocol import Context, step
from osprotocol.errors import InvalidValueError, RunFailedError
from osprotocol.workflow import Workflow, register
from tests.values.samples import observed


def through_a_run(annotation: Any, make: Callable[[], Any], seen: list[Any]) -> Workflow[..., Any]:
    """Its input goes on to a chapter, and a step's result to a child. Each pass adds what it gets to `seen`."""

    @step
    async def produce() -> annotation:
        return make()

    async def child(ctx: Context, value: annotation) -> annotation:
        await ctx.sleep(0.001)
        return value

    async def parent(ctx: Context, value: annotation, is_first: bool = True) -> annotation:
        if is_first:
            await ctx.continue_with(value, False)
        returned = await ctx.run(inner, await ctx.step(produce))
        await ctx.sleep(0.001)
        seen.append(observed(returned))
        return value

    inner = register(Workflow(child, name="stored.child", strict=True))
    return register(Workflow(parent, name="stored.parent", strict=True))


def through_requests(annotation: Any, make: Callable[[], Any], seen: list[Any]) -> Workflow[..., Any]:
    """It gets the value as a message, as an answer and as an approved payload, and adds each to `seen`."""

    async def asking(ctx: Context) -> None:
        message = await ctx.wait_for_message("value", annotation)
        answer = await ctx.wait_for_input("Which?", annotation)
        approval = await ctx.wait_for_approval("This?", payload=make(), edit=annotation)
        await ctx.sleep(0.001)
        seen.extend(map(observed, (message, answer, approval.value)))

    return register(Workflow(asking, name="stored.asking"))


async def answer_all(execution: Any, make: Callable[[], Any]) -> None:
    """Give the value to a run of `through_requests`, until it ends."""
    await execution.send("value", make())

    async def answer(request: Any) -> None:
        if request.kind != "message":
            await (request.respond(make()) if request.kind == "input" else request.approve())

    await execution.attend(answer)
    await execution.result


class CarrierError(Exception):
    pass


FROM_OUTSIDE = ["message", "answer", "edit"]


async def carried(client: Any, route: str, annotation: Any, value: Any) -> tuple[bool, bool]:
    """Whether the value arrived the same, and whether there was a warning or an error."""
    seen = []

    @step(raises=(CarrierError,))
    async def produce() -> annotation:
        if route == "exception":
            raise CarrierError(value)
        return value

    async def receive(ctx: Context, got: annotation | None = None) -> None:
        if route == "message":
            got = await ctx.wait_for_message("value", annotation)
        elif route == "answer":
            got = await ctx.wait_for_input("Which?", annotation)
        elif route == "edit":
            [got] = (await ctx.wait_for_approval("This?", payload=[], edit=list[annotation])).value
        elif route != "input":
            try:
                got = await ctx.step(produce)
            except CarrierError as error:
                [got] = error.args
        seen.append(observed(got))

    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", RuntimeWarning)
        try:
            run = await client.start(register(Workflow(receive, name="carried")), value if route == "input" else None)
            if route == "message":
                await run.send("value", value)
            elif route in FROM_OUTSIDE:
                await run.attend(lambda one: one.respond(value) if route == "answer" else one.approve(value=[value]))
            await run.result
        except InvalidValueError, RunFailedError:
            if route not in ("input", "result"):
                raise
            return False, True
    logged = [line for line in await run.read_logs() if line.level == "warning" and " failed" not in line.message]
    return seen[-1] == observed(value), bool(caught or logged)
