"""The suite of Pydantic AI for engines that make its agents durable."""

from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from pydantic_ai import Agent
from pydantic_ai.durable_exec.conformance import DurableEngineSuite, EngineRun

from osprotocol import Context, Execution, testing, workflow
from osprotocol.agents.pydantic_ai import Durable
from osprotocol.errors import RunFailedError

pytestmark = pytest.mark.agents


class Engine:
    """Runs an agent in a workflow, and recovers it from its journal, or the first steps of that."""

    name = "osprotocol"

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lives = count()
        self._agents: dict[str, tuple[Agent[None, str], str]] = {}
        self._errors: list[Exception] = []

        @workflow(name="conformance")
        async def run_agent(ctx: Context, name: str) -> str:
            agent, prompt = self._agents[name]
            try:
                return (await ctx.host(agent.run(prompt))).output
            except Exception as error:
                self._errors.append(error)
                raise

        self._workflow = run_agent

    def _connect(self) -> testing.VirtualClient:
        return testing.connect(path=self._path, seed=next(self._lives))

    def durability(self) -> Any:
        return Durable()

    async def run(self, agent: Agent[None, str], prompt: str) -> EngineRun:
        assert agent.name is not None
        self._agents[agent.name] = agent, prompt
        async with self._connect():
            return await self._ended(await self._workflow.start(agent.name))

    async def recover(self, run: EngineRun, *, after: int | None = None) -> EngineRun:
        async with self._connect() as client:
            first = await client.get(run.id)
            steps = [step for step in await first.steps() if step.status == "completed"][:after]
            return await self._ended(await first.fork(steps[-1].key if steps else None))

    async def _ended(self, execution: Execution[Any]) -> EngineRun:
        self._errors.clear()
        output: Any = None
        with suppress(RunFailedError):
            output = await execution.result
        steps = await execution.steps()
        names = {
            status: [one.name.partition(".")[2] for one in steps if one.status == status]
            for status in ("completed", "failed")
        }
        return EngineRun(
            execution.id, next(iter(self._errors), output), units=names["completed"], failed=names["failed"]
        )


class TestOsprotocol(DurableEngineSuite):
    """Each of its cases."""

    @pytest.fixture
    def engine(self, tmp_path: Path) -> Engine:
        return Engine(tmp_path / "runs.db")
