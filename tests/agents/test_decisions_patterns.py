"""Patterns in a policy apply in every adapter, but not to the calls that a release has made."""

import shutil
import subprocess
import sys
from datetime import UTC, datetime
from itertools import product
from pathlib import Path

import pytest
from pydantic_ai import Agent, ToolOutput
from pydantic_ai.models.test import TestModel

from osprotocol import testing, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.pydantic_ai import Durable
from tests.agents import patterns_program as program
from tests.agents.decisions import Model, ledger, question_of
from tests.agents.decisions import model as model
from tests.agents.decisions import provider as provider
from tests.agents.older_sdk import environment_with_older_sdk
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, is_in_history

pytestmark = pytest.mark.agents

RUNS = [
    *map(" ".join, product(("plain", "openai", "pydantic-ai", "langchain"), ("ask waiting", "deny failed"))),
    "claude unreadable waiting",
]


@pytest.fixture(scope="module", params=["762eaf45", "a2245f52"])
def old_runs(request, provider, tmp_path_factory):
    if not is_in_history(request.param):
        pytest.skip("git lacks the release")
    provider.script, root = Model(), tmp_path_factory.mktemp("runs")
    for name in RUNS:
        (root / name).mkdir()
    command = [sys.executable, "-m", program.__name__, *root.iterdir()]
    environment = environment_with_older_sdk(request.param)
    subprocess.run(command, cwd=ROOT, env=environment, check=True, timeout=PATIENCE_S)
    return root


@pytest.mark.parametrize("name", RUNS)
async def test_only_the_new_calls_of_an_old_run_obey_a_pattern(name, old_runs, model):
    shutil.copytree(old_runs / name, ".", dirs_exist_ok=True)
    _, policy, stop = name.split()
    program.clerk.code.policy = program.POLICIES[policy]
    async with testing.connect(
        path=Path("runs.db"), clock=testing.VirtualClock(datetime.now(UTC)), always_park=True
    ) as client:
        execution = await client.get(Path("id").read_text())
        if stop == "failed":
            execution = await execution.retry()
            await question_of(execution)
        await execution.approve()
        if policy != "deny":
            request = await question_of(execution)
            assert request.prompt.endswith("refund?")
            await request.reject()
        assert await question_of(execution) is None
    assert execution.status == "completed"
    assert sorted(effect for effect, _ in ledger()) == ["look up", "look up", "refund 300"]


@pytest.mark.parametrize("key", ["ref*", "submit_*", "refund(x)"])
async def test_a_pattern_holds_an_output_function_by_either_of_its_names(key, model):
    output = ToolOutput(program.clerk.refund, name="submit_it")
    agent = Agent(TestModel(), name="clerk", output_type=output, capabilities=[Durable({key: Ask(), "*": Allow()})])

    @workflow(name="output-with-patterns")
    async def flow(ctx):
        await ctx.host(agent.run("Go."))

    async with testing.connect(always_park=True):
        assert (await question_of(await flow.start())).prompt == "Allow submit_it?"
