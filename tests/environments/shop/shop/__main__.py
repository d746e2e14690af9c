"""``python -m shop record`` leaves waiting and failed runs in the current folder. ``finish`` ends and checks them."""

import asyncio
import json
import logging
import platform
import sys
from importlib.metadata import version
from pathlib import Path

import billing

import osprotocol
from shop import flows

RUNS = Path("runs.json")
_PATIENCE_S = 300


async def stopped(run):
    while not (await run.refresh()).requests and not run.status.is_final:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    return run


def describe(run):
    return f"{run.status}: {[one.prompt for one in run.requests] or run.snapshot.error}"


async def record():
    runs = []
    async with asyncio.timeout(_PATIENCE_S), osprotocol.connect("runs.db", durability="off"):
        for body in flows.BODIES:
            for stop in flows.STOPS:
                run, name = await stopped(await flows.order.start(body, stop)), f"{body}, {stop}:"
                assert name in flows.VALUES, f"{name} {describe(run)}"
                assert run.status == ("awaiting" if stop == "waiting" else "failed"), f"{name} {describe(run)}"
                runs.append({"id": run.id, "name": name, "body": body, "value": flows.VALUES[name]})
    return runs


def effects_of(name):
    return [line for line in billing.EFFECTS.read_text(encoding="utf-8").splitlines() if line.startswith(name)]


async def problem_of(client, id, name, body, value):
    run, before = await client.get(id), effects_of(name)
    if len(before) != flows.BODIES[body][1]:
        return f"the recording had the effects {before}"
    if run.status == "failed":
        run = await run.retry()
    else:
        await run.approve()
    if (await stopped(run)).status != "completed":
        return describe(run)
    if (after := effects_of(name)[len(before) :]) != [f"{name} shipped"]:
        return f"after {before}, it had the effects {after}"
    return None if await run.result == value else f"its result is {await run.result}, not {value}"


async def finish(runs):
    asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
    async with asyncio.timeout(_PATIENCE_S), osprotocol.connect("runs.db", durability="off") as client:
        return [f"{run['name']} {problem}" for run in runs if (problem := await problem_of(client, **run))]


def main():
    logging.getLogger().addHandler(logging.NullHandler())
    for module in (osprotocol, billing, flows):
        assert Path(module.__file__).is_relative_to(sys.prefix) != flows.IS_RECORDING, module
    versions = ", ".join(f"{name} {version(name)}" for name in ("pydantic", "pandas", "polars", "pyarrow"))
    where = f"on Python {platform.python_version()} with {versions}"
    if flows.IS_RECORDING:
        RUNS.write_text(json.dumps(runs := asyncio.run(record())), encoding="utf-8")
        print(f"Recorded {len(runs)} runs from source, {where}")
        return
    from opentelemetry.instrumentation.asyncio import AsyncioInstrumentor

    AsyncioInstrumentor().instrument()
    runs = json.loads(RUNS.read_text(encoding="utf-8"))
    problems = asyncio.run(finish(runs))
    print(f"Finished {len(runs) - len(problems)} of them correctly, installed and instrumented, {where}")
    sys.exit("\n".join(problems) or None)


main()
