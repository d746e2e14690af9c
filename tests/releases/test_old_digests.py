"""Runs whose digests 62416b8 made of values that it could not see into."""

import json
import subprocess
import sys

import pytest

from osprotocol import Context, RunSnapshot, testing, workflow
from osprotocol._legacy.digests import arguments_digest
from osprotocol._runtime.calls.arguments import Arguments
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

PROGRAM = """
import asyncio, collections, functools, json, sys, threading, types
import attrs, numpy, pydantic
from osprotocol import Context, connect, current_context, step, workflow

IS_OLD = len(sys.argv) == 1
executed = []

@attrs.define
class Point:
    x: int

class Loose(pydantic.BaseModel, extra="allow"):
    known: int = 0

class Account:
    def __init__(self, name):
        self.name = name

    @step
    def pay(self):
        return work(self.name)

def values():
    return [
        Point(1), Loose(other=2), numpy.arange(3), types.SimpleNamespace(a=1), bytearray(b"\\xff"), threading.Lock(),
        collections.deque([Point(2)]), (number for number in [1]), {"lock": threading.Lock(), (1, 2): {3}},
        Account("a"),
    ]

def work(value, *others):
    executed.append(str(value))
    if IS_OLD and value in ("a", "down"):
        raise ConnectionError
    return "done"

def look(*values):
    executed.append("look")

async def all_at_once():
    await asyncio.gather(*(current_context().step(look, value) for value in values()[:7]))

@workflow
async def waits(ctx: Context):
    for value, again in zip(values(), values()):
        await ctx.step(look, value)
        await ctx.step(functools.partial(look, 5), again)
    await ctx.host(all_at_once())
    names = {"north", "south", "east", "west", "centre"}
    lengths = await ctx.map(len, names)
    await ctx.wait_for_approval("Go on?", payload=Loose(other=2))
    return lengths == [len(name) for name in names]

@workflow
async def in_place(ctx: Context):
    try:
        await ctx.step(work, "down")
    finally:
        await ctx.step(Account("b").pay)

@workflow
async def displaced(ctx: Context):
    try:
        await ctx.step(Account("a").pay)
    finally:
        await ctx.step(Account("b").pay)

async def settled(run):
    while not ((await run.refresh()).requests or run.status.is_final):
        await asyncio.sleep(0.01)
    return run

async def main():
    async with connect("runs.db") as client:
        if IS_OLD:
            print(*[(await settled(await one.start())).id for one in (waits, in_place, displaced)])
            return
        first, *failed = [await client.get(id) for id in sys.argv[1:]]
        await first.approve()
        seen = {"waits": [await (await settled(first)).result, executed.copy()]}
        for run in failed:
            executed.clear()
            again = await settled(await run.retry())
            reasons = [request.payload["reason"] for request in again.requests]
            seen[run.snapshot.workflow] = [again.status.value, reasons, executed.copy()]
        print(json.dumps(seen))

asyncio.run(main())
"""


@pytest.fixture(scope="module")
def seen(tmp_path_factory):
    """What today's code makes of the runs, in a process with another hash seed."""
    if not is_in_history("62416b8"):
        pytest.skip("this checkout lacks 62416b8")
    folder = tmp_path_factory.mktemp("digests")

    def run(checkout, seed, *words):
        command, environment = [sys.executable, "-c", PROGRAM, *words], environment_of(checkout)
        environment["PYTHONHASHSEED"] = seed
        return subprocess.check_output(command, cwd=folder, env=environment, text=True, timeout=PATIENCE_S)

    return json.loads(run(ROOT, "2", *run(shared_checkout("62416b8"), "1").split()))


@pytest.mark.slow
def test_a_waiting_run_finishes_without_executing_anything_again(seen):
    assert seen["waits"] == [True, []]


@pytest.mark.slow
def test_a_retry_reuses_the_result_of_a_method_in_its_place(seen):
    assert seen["in_place"] == ["completed", [], ["down"]]


@pytest.mark.slow
def test_a_retry_does_not_move_the_result_of_a_method(seen):
    assert seen["displaced"] == ["awaiting", ["uncertain"], []]


async def test_our_own_objects_keep_the_digests_of_their_recorded_class_names():
    @workflow(name="old_digests.context")
    async def flow(ctx: Context) -> str:
        return arguments_digest((ctx,), {})

    async with testing.connect() as client:
        assert await (await flow.start()).result == "77036c24c034798f"
        assert arguments_digest((client.runs(),), {}) == "76316c049b24627a"


def test_a_snapshot_has_the_digests_that_release_0_2_computed():
    """A new field belongs in `NEWER_FIELDS`."""
    found = Arguments((RunSnapshot.model_construct(id="a", workflow="w"),), {})
    assert (found.digest, found.old.first_digests.late) == ("ad8c874a86b51ddd", "a7f2897b4ae3f58b")
