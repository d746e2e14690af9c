"""A deploy may give a waiting agent another model."""

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

PROGRAM = """
import asyncio, sys
import pandas, pydantic_ai.models
from pydantic_ai import Agent
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel
from osprotocol import connect, workflow
from osprotocol.agents import Ask
from osprotocol.agents.pydantic_ai import Durable

def answer(messages, info):
    print(sys.argv[1])
    return ModelResponse([ToolCallPart("pay", {}, f"c{len(messages)}") if len(messages) < 4 else TextPart("ok")])

def pay() -> None:
    print("paid")

model = FunctionModel(answer, model_name=sys.argv[1])
infer = pydantic_ai.models.infer_model
for module in list(sys.modules.values()):
    if vars(module).get("infer_model") is infer:
        module.infer_model = lambda name, **_: model if isinstance(name, str) else name
agent = Agent(f"openai:{sys.argv[1]}", name="clerk", tools=[pay], capabilities=[Durable({"pay": Ask()})])

@workflow
async def flow(ctx) -> None:
    await ctx.host(agent.run("go", deps={"rows": pandas.DataFrame({"name": ["ann"]})}))

async def main():
    async with connect("runs.db"):
        run = await flow.with_options(key="one").start()
        if (await run.refresh()).requests:
            await run.approve()
        while not ((await run.refresh()).status.is_final or run.requests):
            await asyncio.sleep(0.01)
        if run.status.is_final:
            print(run.status.value, *[event.name async for event in run.events() if event.type == "step.completed"])

asyncio.run(main())
"""


@pytest.mark.parametrize("release", ["62416b8", "762eaf45"])
def test_an_agent_continues_with_another_model_after_each_approval(tmp_path, release):
    if not is_in_history(release):
        pytest.skip(f"this checkout lacks {release}")
    seen = []
    for checkout, model in ((shared_checkout(release), "a"), (ROOT, "b"), (ROOT, "c")):
        options = {"cwd": tmp_path, "env": environment_of(checkout), "timeout": PATIENCE_S, "text": True}
        seen += subprocess.check_output([sys.executable, "-c", PROGRAM, model], **options).split()
    assert seen[:6] == ["a", "paid", "b", "paid", "c", "completed"]
    assert [name for name in seen if ".model" in name] == ["clerk.model.openai:a", "clerk.model", "clerk.model"]
