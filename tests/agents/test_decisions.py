"""A decision stands: in every adapter, for every decision, whatever happens meanwhile."""

# ruff: noqa: F811 - a fixture is imported
import asyncio
import shutil
import subprocess
import sys
from contextlib import AsyncExitStack
from datetime import UTC, datetime
from itertools import product
from pathlib import Path

import pytest

from osprotocol import ApprovalConfig, testing, workflow
from osprotocol.agents import Allow, Ask, Deny
from tests.agents import decisions_program as program
from tests.agents.decisions import (
    LAST,
    Model,
    ledger,
    model,  # noqa: F401 - a fixture
    provider,  # noqa: F401 - a fixture
    question_of,
)
from tests.agents.decisions_program import ADAPTERS, DEADLINE_S, answer
from tests.patience import PATIENCE_S
from tests.releases.catalog import environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents

REFUNDS = {"approve": ["refund 300"], "edit": ["refund 45"], "reject": [], "expire": [], "deny": []}
TOLD = {
    "approve": "done",
    "edit": "ann changed the arguments of this call to {'amount': 45}.",
    "reject": "ann rejected the call. It was not executed. Reason: Paid in full.",
    "expire": "Nobody approved the call in time.",
    "deny": "Never.",
}
TOLD_BY_OWN_CODE = TOLD | {"edit": "done", "reject": "Paid in full."}
DEPLOYS = {
    "looser policy": {"policy": {"*": Allow()}},
    "no policy": {"policy": None},
    "stricter policy": {"policy": {"*": Ask(ApprovalConfig(approvers=["bob", "eve"], required_approvals=2))}},
    "new Deny": {"policy": {"*": Deny("Closed.")}},
    "other model": {"model": "second"},
    "tool removed": {"has_refund": False},
}


async def crash_in_the_refund(client, monkeypatch):
    """Crash after the effect of the refund and before its record."""
    is_paid = asyncio.Event()

    async def hang():
        is_paid.set()
        await asyncio.Event().wait()

    with monkeypatch.context() as patch:
        patch.setattr(program, "after_refund", hang)
        await is_paid.wait()
        await client.crash()


def end_of(adapter, decision, meanwhile):
    if adapter == "langgraph":
        is_skipped = meanwhile in ("looser policy", "no policy") and decision not in ("expire", "deny")
        return "attention" if is_skipped else "completed"
    if meanwhile != "tool removed" or (adapter, decision) == ("claude", "deny"):
        return "completed"
    return "failed" if adapter == "claude" else "attention"  # Claude rejects a session whose waiting tool is gone


@pytest.mark.parametrize("meanwhile", ["nothing", "kill", "retry", *DEPLOYS])
@pytest.mark.parametrize("decision", REFUNDS)
@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_a_decision_stands(adapter, decision, meanwhile, model, monkeypatch):
    refunds, told = REFUNDS[decision], (TOLD_BY_OWN_CODE if adapter in ("plain", "langgraph") else TOLD)[decision]
    model.is_down = meanwhile == "retry"
    if decision == "deny":
        program.code.policy["refund"] = program.NEVER
    async with AsyncExitStack() as clients:
        client = await clients.enter_async_context(testing.connect(always_park=True, autojump=False))
        execution = await workflow(name="deciding-clerk")(program.work).start(adapter)
        request = await question_of(execution)
        vars(program.code).update(DEPLOYS.get(meanwhile, {}))
        if adapter == "langgraph" and meanwhile in DEPLOYS:  # the others also cope with a changed setting
            workflow(name="deciding-clerk", version="2")(program.work)
        if decision == "expire":
            await client.clock.advance(DEADLINE_S + 1)
        elif decision != "deny":
            await answer(request, decision)
        if meanwhile == "kill":
            await (crash_in_the_refund(client, monkeypatch) if refunds else client.crash())
            client = await clients.enter_async_context(testing.connect(beside=client, always_park=True))
            execution = await client.get(execution.id)
            if adapter == "claude" and (request := await question_of(execution)).kind == "attention":
                await request.respond("retry")
        if meanwhile == "retry":
            assert await execution.wait() == "failed"
            model.is_down = False
            execution = await execution.retry()
        if (request := await question_of(execution)) and request.prompt == LAST:
            await request.approve()
            request = await question_of(execution)
        end = execution.status if request is None else request.kind

    expected_end = end_of(adapter, decision, meanwhile)
    if meanwhile == "new Deny" and (refunds or (adapter, decision) == ("langgraph", "reject")):
        told = "Closed."
    if meanwhile in ("new Deny", "tool removed") or expected_end != "completed":
        refunds = []
    # An interrupted step runs again with its key.
    effects = list(dict.fromkeys(ledger())) if meanwhile == "kill" else ledger()
    assert [effect for effect, _ in effects] == ["look up", *refunds]
    assert len({key for _, key in effects}) == len(effects)
    assert end == expected_end, request and request.prompt
    if end == "completed" and meanwhile != "tool removed":
        assert told in model.told


OLD_RUNS = list(product(("plain", "openai", "pydantic-ai", "langchain", "claude"), ("open", "edit", "reject")))


@pytest.fixture(scope="module")
def old_runs(provider, tmp_path_factory):
    if not is_in_history("762eaf45"):
        pytest.skip("git lacks the release")
    provider.script, root = Model(), tmp_path_factory.mktemp("runs")
    folders = [root / " ".join(one) for one in OLD_RUNS]
    for folder in folders:
        folder.mkdir()
    environment = environment_of(shared_checkout("762eaf45"))
    subprocess.run([sys.executable, "-P", program.__file__, *folders], env=environment, check=True, timeout=PATIENCE_S)
    return root


@pytest.mark.parametrize("deploy", ["nothing", "looser policy", "no policy", "stricter policy"])
@pytest.mark.parametrize(("adapter", "decision"), OLD_RUNS)
async def test_a_decision_about_a_run_of_the_last_release_stands(adapter, decision, deploy, old_runs, model):
    shutil.copytree(old_runs / f"{adapter} {decision}", ".", dirs_exist_ok=True)
    vars(program.code).update(DEPLOYS.get(deploy, {}))
    clock = testing.VirtualClock(datetime.now(UTC))
    async with testing.connect(path=Path("runs.db"), clock=clock, always_park=True) as client:
        execution = await client.get(Path("id").read_text())
        if decision == "open":
            await answer(await question_of(execution), "reject")
        if (request := await question_of(execution)).prompt == LAST:
            await request.approve()
            request = await question_of(execution)
    assert [effect for effect, _ in ledger()] == ["look up", *REFUNDS.get(decision, [])]
    if (adapter, deploy) == ("plain", "stricter policy"):  # nothing shows whether it was allowed or denied
        assert request.kind == "attention"
    else:
        assert execution.status == "completed", request and request.prompt
        assert model.told is None if decision != "open" else adapter == "plain" or TOLD["reject"] in model.told
