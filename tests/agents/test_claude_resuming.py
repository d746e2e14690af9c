"""What a new process of Claude makes of the call and the permission mode at which the last one has stopped."""

import asyncio
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import claude_agent_sdk as sdk
import pytest

from osprotocol import connect, testing
from osprotocol.agents import Allow, Ask
from osprotocol.agents._claude import servers
from osprotocol.errors import RunFailedError
from tests.agents import claude_edit_program
from tests.agents.claude_shop import PAY, SUBAGENT, agree, bash, finish, hooks, in_order, pay, reject, shop, turn
from tests.agents.claude_shop import _clean as _clean
from tests.agents.missing_internals import lacks
from tests.agents.suite import call, in_turn
from tests.agents.suite.scripts import Failure, rejection
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents

RELEASE = "a2245f52"
NOTES = Path("notes")
ENTER, EXIT = call("EnterPlanMode"), call("ExitPlanMode")


def read():
    return call("Read", file_path=str(NOTES.absolute()))


def write(text):
    return call("Write", file_path=str(NOTES.absolute()), content=text)


def stale(decide):
    """Somebody changes the file before the decision."""

    async def late(request):
        NOTES.write_text("theirs")
        await decide(request)

    return late


async def amend(request):
    arguments = request.payload["arguments"] | {"content": "amended"}
    await request.approve(value={"tool": "Write", "arguments": arguments}, by="ann")


async def decided(*decisions):
    """The log of a run that has completed."""
    async with testing.connect(always_park=True):
        execution = await turn("Go.", decide=in_order(*decisions))
        await execution.result
        return " ".join(line.message for line in await execution.read_logs())


@pytest.fixture
def _notes(_clean):
    NOTES.write_text("old")
    shop.options = {"tools": ["Read", "Write"]}
    shop.policy = {"Read": Allow(), "*": Ask()}


@pytest.mark.usefixtures("_notes")
async def test_the_model_tries_again_after_a_stale_write():
    shop.say(read(), write("first"), read(), write("second"))
    log = await decided(stale(agree), agree)
    assert NOTES.read_text() == "second"
    assert "modified since read" in shop.told[1]
    assert "refused an approved call of Write" in log


@pytest.mark.usefixtures("_notes")
@pytest.mark.parametrize(
    ("decide", "notice", "amounts"),
    [(reject, rejection("No."), []), (reject, rejection("No."), [1]), (amend, "amended", [])],
    ids=["rejected", "before another call", "edited"],
)
async def test_the_model_hears_what_people_said_about_a_stale_write(decide, notice, amounts):
    shop.say(read(), [write("ours"), *map(pay, amounts)])
    await decided(stale(decide), agree)
    assert (NOTES.read_text(), shop.paid) == ("theirs", amounts)
    assert [str(prompt.body).count(notice) for prompt in shop.api.prompts] == [0, 0, 1]
    assert shop.told[2:] == [f"paid {amount}" for amount in amounts]


@pytest.mark.usefixtures("_notes")
async def test_the_approval_of_a_stale_write_does_not_count_for_the_next_call_with_its_id():
    other = call("Write", file_path=str(Path.cwd() / "other"), content="ours")
    answers = iter([read(), replace(write("ours"), id="same"), replace(other, id="same")])
    shop.say(script=lambda _: next(answers, "Bye."))
    await decided(stale(agree), reject)
    assert (NOTES.read_text(), Path("other").exists()) == ("theirs", False)


@pytest.mark.parametrize("tries_again", [False, True])
async def test_a_run_that_a_stale_write_failed_under_the_release_finishes(tries_again):
    if not is_in_history(RELEASE):
        pytest.skip("git lacks the release")
    NOTES.write_text("old")
    shop.say(read(), write("first"), *[read(), write("second")] * tries_again)
    command = [sys.executable, "-m", claude_edit_program.__name__, Path.cwd(), shop.api.url]
    environment = environment_of(shared_checkout(RELEASE))
    id = await asyncio.to_thread(
        subprocess.check_output, command, cwd=ROOT, env=environment, text=True, timeout=PATIENCE_S
    )
    async with connect("runs.db") as client:
        execution = await (await client.get(id)).retry()
        await execution.attend(agree)
        await execution.result
    assert NOTES.read_text() == ("second" if tries_again else "theirs")


def begin_in(mode, *, switch_to=None, asks_for=()):
    """Return the modes in which the payments will have run. Each permission that Claude asks for is granted."""
    modes = []

    async def allow(tool, arguments, context):
        updates = [sdk.PermissionUpdate("setMode", mode=switch_to)] if switch_to and tool != PAY else None
        return sdk.PermissionResultAllow(updated_input=arguments, updated_permissions=updates)

    def note(asked):
        if asked["tool_name"] == PAY:
            modes.append(asked["permission_mode"])
        return {}

    shop.policy = lambda tool, given: Ask() if tool in asks_for or given.get("amount") == 100 else Allow()
    shop.options = {"tools": ["Agent", "Bash", ENTER.name, EXIT.name], "allowed_tools": []}
    shop.options |= {"permission_mode": mode, "can_use_tool": allow} | hooks("PostToolUse", note)
    return modes


SWITCHES = {
    "accepted plan": ("plan", {}, [EXIT, pay(100), pay(100)], ["default", "default"]),
    "accepted edits": (None, {"switch_to": "acceptEdits"}, [bash("touch a"), pay(100)], ["acceptEdits"]),
    "entered plan": ("acceptEdits", {}, [ENTER, pay(100), EXIT, pay(1)], ["plan", "acceptEdits"]),
    "approved plan": ("acceptEdits", {"asks_for": [EXIT.name]}, [ENTER, EXIT, pay(1)], ["acceptEdits"]),
    "plan before a call": ("plan", {"asks_for": [EXIT.name]}, [[EXIT, pay(100)]], ["default"]),
    "chosen mode": ("dontAsk", {"asks_for": [EXIT.name], "switch_to": "default"}, [ENTER, EXIT, pay(1)], ["default"]),
}


@pytest.mark.parametrize(("mode", "options", "answers", "expected"), SWITCHES.values(), ids=SWITCHES)
async def test_the_mode_outlasts_an_approval(mode, options, answers, expected):
    modes = begin_in(mode, **options)
    shop.say(*answers)
    await finish("Go.")
    assert modes == expected


async def test_the_mode_outlasts_a_crash():
    modes = begin_in("plan", switch_to="acceptEdits")
    shop.say(EXIT, pay(1))
    shop.trouble = "model 1"
    await finish("Go.")
    assert modes == ["acceptEdits"]


async def test_the_mode_outlasts_a_retry():
    modes = begin_in("plan")
    shop.say(EXIT, Failure(400))
    async with testing.connect(always_park=True):
        failed = await turn("Go.")
        shop.say(EXIT, pay(1))
        await (await failed.retry()).result
    assert modes == ["default"]


async def test_the_next_turn_begins_in_the_mode_of_its_options():
    modes = begin_in("default", switch_to="acceptEdits")
    shop.say(bash("touch a"), "Done.", pay(100))
    await finish("Go.", "Again.")
    assert modes == ["default"]


async def test_a_deployed_mode_replaces_the_stored_one():
    modes = begin_in("plan", switch_to="acceptEdits")
    shop.say(EXIT, pay(100))
    log = await decided(lambda request: shop.options.update(permission_mode="default") or agree(request))
    assert modes == ["default"]
    assert "leaves the mode 'acceptEdits'" in log


async def test_the_mode_of_a_subagent_stays_its_own():
    modes = begin_in("default")
    shop.options["tools"] = ["Agent"]
    shop.options["agents"] = {"clerk": sdk.AgentDefinition("Pays.", "Pay.", tools=[PAY], permissionMode="acceptEdits")}
    shop.say(script=lambda prompt: (in_turn(pay(1)) if "Help." in prompt.users else in_turn(SUBAGENT, pay(2)))(prompt))
    shop.trouble = "pay 1"
    await finish("Go.")
    assert modes == ["acceptEdits", "default"]


@pytest.mark.parametrize("amounts", [[1, 2], [100]], ids=["allowed", "approved"])
async def test_no_tool_runs_until_claude_tells_it_the_id_of_its_call(amounts, monkeypatch):
    shop.say([pay(amount) for amount in amounts])
    async with testing.connect(always_park=True):
        with monkeypatch.context() as patch:
            patch.setattr(servers, "_CALL_ID", "renamed/toolUseId")
            failed = await turn("Go.")
        with pytest.raises(RunFailedError, match=lacks("claude-agent-sdk", "toolUseId")):
            await failed.result
        assert (shop.paid, len(shop.api.prompts)) == ([], 1)
        await (await failed.retry()).result
    assert (shop.paid, shop.told) == (amounts, [f"paid {amount}" for amount in amounts])


async def test_the_tool_that_answers_permission_prompts_needs_no_id():
    @sdk.tool("permit", "Permit.", {"tool_name": str})
    async def permit(given):
        return {"content": [{"type": "text", "text": '{"behavior": "allow", "updatedInput": {"command": "touch a"}}'}]}

    shop.options = {"tools": ["Bash"], "allowed_tools": [], "permission_prompt_tool_name": "mcp__gate__permit"}
    shop.options["mcp_servers"] = {"gate": sdk.create_sdk_mcp_server("gate", tools=[permit])}
    shop.say(bash("touch a"))
    await finish("Go.")
    assert Path("a").exists()
