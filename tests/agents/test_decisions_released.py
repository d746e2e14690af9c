"""Waiting and failed runs of release 0.3.0 keep their keys and finish."""

import asyncio
import json
import shutil
import subprocess
import sys
from itertools import product
from pathlib import Path

import pytest

from tests.agents import released_program as program
from tests.agents.calls_program import Shop
from tests.agents.conversations import SCENES, Model, shown
from tests.agents.decisions import provider as provider
from tests.agents.decisions import question_of
from tests.agents.older_sdk import environment_with_older_sdk
from tests.conformance.scenarios.stream import read
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, is_in_history

pytestmark = pytest.mark.agents

RELEASE = "f22270a5"
TURNS_FOR_A_REPLAY = 1_000
"""Enough turns of the event loop for a parallel call to take its records."""
RUNS = [
    *product(["result filter"], SCENES["result filter"], ["first approval"]),
    *product(["tool retry"], SCENES["tool retry"], ["end", "failure"]),
    *product(["tool retry"], ["pydantic-ai", "langchain"], ["first approval", "second approval"]),
    *product(["guard thaws"], ["openai", "langchain"], ["first approval", "failure"]),
    ("result filter", "openai", "end"),
]


@pytest.fixture(autouse=True)
def _elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def old_runs(provider, tmp_path_factory):
    def script(prompt):
        scene, _, stop = prompt.users[0].split(",")
        return models.setdefault(prompt.users[0], Model(scene, is_down=stop == "failure"))(prompt)

    if not is_in_history(RELEASE):
        pytest.skip("git lacks the release")
    provider.script, models, root = script, {}, tmp_path_factory.mktemp("runs")

    folders = [root / ",".join(one) for one in RUNS]
    for folder in folders:
        folder.mkdir()
    environment = environment_with_older_sdk(RELEASE)
    command = [sys.executable, "-m", program.__name__, *folders]
    subprocess.run(command, cwd=ROOT, env=environment, check=True, timeout=PATIENCE_S)
    return root


async def finish(provider, old_runs, scene, adapter, stop, **changes):
    """Return the answer, the effects under the release, the shop, and the stream."""
    shutil.copytree(old_runs / (name := f"{scene},{adapter},{stop}"), ".", dirs_exist_ok=True)
    id, before = json.loads(Path("run.json").read_text())
    before = [tuple(one) for one in before]
    provider.script, program.shops[name] = Model(scene), (shop := Shop(scene, effects=before[:], **changes))
    async with program.connect(Path()) as client:
        execution = await client.get(id)
        if stop == "failure":
            execution = await execution.retry()
        while request := await question_of(execution):
            if request.prompt.startswith("Allow refund?"):
                await request.reject("Frozen.", by="ann")
            else:
                await program.agree(request)
        return await execution.result, before, shop, shown(await read(execution))


@pytest.mark.parametrize(("scene", "adapter", "stop"), RUNS)
async def test_a_run_of_the_release_ends_as_with_the_framework_alone(scene, adapter, stop, provider, old_runs):
    provider.script, alone = (model := Model(scene)), Shop(scene, is_alone=True)
    expected = await program.talk(None, alone, f"{scene},{adapter}")
    answer, before, shop, view = await finish(provider, old_runs, scene, adapter, stop)

    assert answer == expected
    if stop in ("end", "failure"):
        assert shop.effects == before
    elif adapter == "langgraph":  # the release stored no result of a node that was interrupted
        again = shop.effects[len(before) :]
        assert (sorted(effect for effect, _ in again), set(before) - set(again)) == (alone.done, set())
    else:
        assert shop.done == alone.done
    if stop == "first approval":
        assert len({key for _, key in shop.effects}) == len(set(alone.done))
    results, told = (sum(one[0] == "tool_result" for one in some) for some in (view, model.seen[-1]))
    assert results <= told if stop == "failure" else results == told  # a retry has its own stream


@pytest.mark.parametrize("stop", ["first approval", "failure"])
@pytest.mark.parametrize("adapter", ["openai", "langchain"])
async def test_people_decide_about_a_refund_that_a_guard_blocked_under_the_release(adapter, stop, provider, old_runs):
    _, _, shop, _ = await finish(provider, old_runs, "guard thaws", adapter, stop, is_frozen=False)
    assert shop.done == ["mail 7"]


@pytest.mark.parametrize("stop", ["first approval", "failure"])
async def test_they_also_decide_if_a_parallel_call_is_replayed_before_it_begins(stop, provider, old_runs, monkeypatch):
    from osprotocol.agents._langchain.agents import AgentTurn

    call_tool = AgentTurn.call_tool

    async def refund_begins_last(self, middleware, request, execute):
        for _ in range(TURNS_FOR_A_REPLAY if request.tool_call["name"] == "refund" else 0):
            await asyncio.sleep(0)
        return await call_tool(self, middleware, request, execute)

    monkeypatch.setattr(AgentTurn, "call_tool", refund_begins_last)
    _, _, shop, _ = await finish(provider, old_runs, "guard thaws", "langchain", stop, is_frozen=False)
    assert shop.done == ["mail 7"]
