import asyncio
import functools
import importlib.util
import sys
import textwrap
from contextlib import AsyncExitStack

import pytest

from osprotocol import testing
from osprotocol._runtime.core.pools import running_steps
from osprotocol._sqlite.replay_check import check_replays
from osprotocol.workflow import known_workflows

STEPS = """
from dataclasses import dataclass
from osprotocol import *

@step
async def screen():
    await effect("screen")

@step
async def charge(cents=5):
    await effect("charge")

@step
async def mail(to, text):
    await effect(text)
"""


class App:
    """One workflow, whose source each deploy replaces. A step can be made to hang or fail, once."""

    def __init__(self, folder):
        self.folder, self.path = folder, folder / "runs.db"
        self.clock = testing.VirtualClock(autojump=False)
        self.done, self.keys, self.hangs, self.fails = [], {}, set(), set()
        self.is_hanging, self.connection, self.runs, self._count = asyncio.Event(), AsyncExitStack(), [], 0

    async def effect(self, name):
        self.done.append(name)
        self.keys.setdefault(name, set()).add(self.module.current_step().idempotency_key)
        if name in self.fails:
            self.fails.remove(name)
            raise ValueError(name)
        if name in self.hangs:
            self.hangs.remove(name)
            if not self.hangs:
                self.is_hanging.set()
            await asyncio.Event().wait()

    def load(self, body, steps="", options=""):
        flow = f"@workflow({options})\nasync def edited(ctx: Context):\n{textwrap.indent(body, '    ')}"
        self._count += 1
        file = self.folder / f"code{self._count}.py"
        file.write_text(f"{STEPS}\n{steps}\n{flow}\n", encoding="utf-8")
        spec = importlib.util.spec_from_file_location("edited_app", file)
        self.module = sys.modules["edited_app"] = importlib.util.module_from_spec(spec)
        self.module.effect = self.effect
        spec.loader.exec_module(self.module)

    def connect(self):
        return testing.connect(path=self.path, clock=self.clock, always_park=True, seed=self._count)

    async def deploy(self, *code, kill=False, **more):
        if kill:
            await self.client.crash()
        await self.connection.aclose()
        self.load(*code, **more)
        self.client = await self.connection.enter_async_context(self.connect())
        self.client._engine.shutdown.grace_s = 0
        self.runs = [await self.client.get(run.id) for run in self.runs]
        await self.settle()

    async def settle(self):
        if self.hangs or self.is_hanging.is_set():
            await self.is_hanging.wait()
            self.is_hanging.clear()
        else:
            await self.client.clock.settle()
        for run in self.runs:
            await run.refresh()

    async def start(self):
        self.runs.append(await self.module.edited.start())
        await self.settle()

    async def wake(self):
        for run in self.runs:
            await run.send("go")
        await self.settle()

    async def retry(self):
        self.runs = [await run.retry() for run in self.runs]
        await self.settle()

    async def answer(self, answer):
        await self.request.respond(answer)
        await self.settle()

    async def check(self):
        return [one async for one in check_replays(self.path, "edited")]

    @property
    def request(self):
        (found,) = [one for run in self.runs for one in run.requests if one.kind == "attention"]
        return found

    @property
    def is_done(self):
        return {run.status for run in self.runs} == {"completed"}


@pytest.fixture
def new_app(tmp_path):
    return App(tmp_path)


@pytest.fixture
def app(request, new_app, monkeypatch):
    monkeypatch.setattr(running_steps, "_CHECK_INTERVAL_S", 3_600)  # however busy the machine is, no step is slow
    known, made = set(known_workflows()), new_app
    test = request.node.obj

    @functools.wraps(test)
    async def test_and_close(**arguments):
        async with made.connection:
            await test(**arguments)

    request.node.obj = test_and_close
    yield made
    del sys.modules["edited_app"]
    for name in known_workflows().keys() - known:
        del known_workflows()[name]
