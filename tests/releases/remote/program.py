"""Makes the calls of a remote client against OSP_URL, and prints what it saw as JSON."""

import asyncio
import json
import sys
from datetime import timedelta

import flows

from osprotocol import OSProtocolError, connect


async def error_of(call):
    try:
        await call
    except OSProtocolError as error:
        return type(error).__name__
    return None


async def until(run, condition):
    async for _ in run.events():
        if condition(await run.refresh()):
            return run
    raise AssertionError(f"{run} ended first")


def start_with_key(flow, value):
    return flow.with_options(key="once").start(value)


async def values(client):
    run = await flows.letters.start(100_000)
    return {
        "result": len(await run.result),
        "step": len((await run.steps())[0].result),
        "events": [len(one.data["result"]) async for one in run.events() if one.type.endswith(".completed")],
        "forked": len(await (await run.fork()).result),
        "huge": len(await (await flows.letters.start(2_000_000)).result),
    }


async def inputs(client):
    starts = [(flows.echo, {"kind": "paid"}), (flows.echo, {"data": {"a": 1}}), (flows.ship, flows.Order(order="tea"))]
    return [await (await flow.start(value)).result for flow, value in [*starts, (flows.echo, {})]]


async def failures(client):
    run = await flows.fails.start()
    raised = [await error_of(run.result), await error_of((await run.retry()).result)]
    error = (await client.get(run.id)).snapshot.error
    has_its_traceback = "card declined" in error.traceback
    return [*raised, error.type, (await run.steps())[0].error.message, has_its_traceback]


async def requests(client):
    run = await until(await flows.asks.start(), lambda run: run.requests)
    seen = [run.waiting_on[0].kind, (await client.requests()).items[0].prompt]
    vote = await run.approve("fine")
    await until(run, lambda run: run.requests)
    answer = await run.respond("r" * 70_000)
    _, found = await client.find_request(answer.id)
    return [*seen, vote.responses[0].reason, len(found.answer), len(await run.result)]


async def steering(client):
    run = await until(await flows.listens.start(), lambda run: run.snapshot.status == "awaiting")
    await run.pause()
    await run.resume()
    gate = asyncio.create_task(run.wait_for_approval("Sure?"))
    await until(run, lambda run: run.requests)
    await run.approve()
    outcome = (await gate).outcome
    await client.cancel_many(workflow="listens")
    seen = [outcome, await error_of(run.result), (await run.steps())[0].kind]
    await client.delete(run.id)
    return seen


async def errors(client):
    await (await start_with_key(flows.greet, "ann")).result
    calls = start_with_key(flows.greet, "bob"), client.get("nope"), client.find_request("nope-1"), client.evict("nope")
    return [await error_of(call) for call in calls]


async def lists(client):
    runs = await client.runs(workflow="fails")
    counted = [one.runs["failed"] for one in (await client.statistics()).workflows if one.workflow == "fails"]
    return [len(runs.items), *counted, len(await client.workers()), await client.prune(older_than=timedelta(days=1))]


async def main():
    async with connect() as client:
        parts = values, inputs, failures, requests, steering, errors, lists
        sys.stdout.write(json.dumps({part.__name__: await part(client) for part in parts}))


asyncio.run(main())
