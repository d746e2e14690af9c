"""Each call of Claude has one key, one verdict and one result: with the real SDK, and a scripted model on loopback."""

import asyncio
import json
import shutil
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace

import claude_agent_sdk as sdk
import pytest

from osprotocol import ApprovalConfig, Limit, current_step, step, task, testing
from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents._claude.calls import STALE_CALL_TEXT
from osprotocol.agents.consent import _EXPIRED
from tests.agents.claude_shop import (
    PAY,
    SUBAGENT,
    _clean,  # noqa: F401 - a fixture
    agree,
    bash,
    chat,
    finish,
    hooks,
    in_order,
    pay,
    reject,
    shop,
    turn,
    until_trouble,
)
from tests.agents.suite import in_turn
from tests.agents.suite.scripts import Failure, rejection
from tests.conformance.scenarios.stream import read

pytestmark = pytest.mark.agents


def guard(asked):
    """It blocks the payment of 1 only when it is first asked."""
    amount = asked["tool_input"]["amount"]
    shop.guarded[amount] += 1
    is_frozen = amount == shop.guarded[amount] == 1
    return {"permissionDecision": "deny", "permissionDecisionReason": "Frozen."} if is_frozen else {}


GUARD = hooks("PreToolUse", guard)
REDACT = hooks("PostToolUse", lambda _: {"updatedMCPToolOutput": [{"type": "text", "text": "[redacted]"}]})


async def edit(request):
    await request.approve(value={"tool": PAY, "arguments": {"amount": 5}}, by="ann")


def shown(items):
    """The text, the calls and the results that a reader has in the end."""
    parts = []
    for item in items:
        parts = [one for one in parts if item.kind != "discard" or one.key != item.data["key"]]
        parts += [item] * (item.kind == "part")
    tools = [one.data for one in parts if isinstance(one.data, dict)]
    text = "".join(one.data for one in parts if isinstance(one.data, str))
    return text, *([one[name] for one in tools if name in one] for name in ("arguments", "result"))


async def alone(prompts):
    """The same of the SDK's own messages."""
    text, calls, results, session = "", [], [], None
    for prompt in prompts:
        async for message in sdk.query(prompt=prompt, options=shop.configured(lambda: None, resume=session)):
            session = getattr(message, "session_id", session)
            for block in getattr(message, "content", ()):
                if isinstance(block, sdk.ToolUseBlock):
                    calls.append(block.input)
                elif isinstance(block, sdk.ToolResultBlock):
                    results.append(block.content if isinstance(block.content, str) else block.content[0]["text"])
                elif isinstance(message, sdk.AssistantMessage):
                    text += block.text
    return text, calls, results


@dataclass
class Cell:
    answers: list
    prompts: tuple = ("Go.",)
    options: dict = field(default_factory=dict)
    cuts: tuple = ()
    trouble: str | None = None


TALK = ["The total is 40 EUR.", pay(1)]
THREE = [pay(100), pay(200), pay(300)]
CELLS = {
    "next turn": Cell([pay(100), "Paid.", pay(200)], ("Go.", "Again.")),
    "several calls": Cell([[pay(1), pay(1), pay(100)]]),
    "several approvals": Cell([THREE], ("Go.", "Thanks.")),
    "kill in one of several approved calls": Cell([THREE], trouble="pay 200"),
    "kill before several calls": Cell([[pay(1), pay(100), pay(200)]], trouble="pay 1"),
    "retry in a block": Cell([TALK], cuts=(4,)),
    "retry after a block": Cell([TALK, pay(2)], cuts=(9,)),
    "fallback": Cell([TALK], options={"fallback_model": "claude-haiku-4-5"}, cuts=(4,), trouble="overload"),
    "changing guard": Cell([[pay(1), pay(2)], pay(100)], options=GUARD, trouble="pay 2"),
    "redacting hook": Cell([pay(100), pay(1)], options=REDACT, trouble="model 2"),
    "kill after an allowed call": Cell([TALK, pay(2)], ("Go.", "Again."), trouble="model 1"),
    "kill after an approved call": Cell([TALK, pay(100)], trouble="model 2"),
    "kill in an approved call": Cell([pay(100)], trouble="pay 100"),
}


@pytest.mark.parametrize("cell", CELLS.values(), ids=CELLS)
async def test_a_session_is_as_with_the_sdk_alone(cell):
    def begin(trouble):
        shop.begin(shop.api)
        shop.options, shop.cuts, shop.trouble = cell.options, list(cell.cuts), trouble
        shop.say(*cell.answers)

    def seen():
        messages = shop.api.prompts[-1].body["messages"]
        said = [block for one in messages if one["role"] == "assistant" for block in one["content"]]
        return [one.get("text") or one["input"] for one in said], shop.told, shop.guarded

    begin(cell.trouble if cell.trouble == "overload" else None)
    expected = await alone(cell.prompts), shop.paid, seen()
    begin(cell.trouble)
    items = await finish(*cell.prompts)
    amount_by_key = {key: amount for amount, key in shop.payments}
    assert (shown(items), list(amount_by_key.values()), seen()) == expected
    assert len(shop.payments) == len(amount_by_key) + str(cell.trouble).startswith("pay")
    assert cell.trouble or cell.cuts or "discard" not in {one.kind for one in items}


@pytest.mark.parametrize("way", ["resume", "continue_conversation", "fork_session", "session_store"])
async def test_the_next_turn_knows_of_a_rejection(way):
    shop.say(pay(100), "Sorry.", pay(200))
    shop.options = {way: sdk.InMemorySessionStore()} if way == "session_store" else {}

    async def elsewhere(request):
        shutil.rmtree("config")
        await reject(request)

    async with testing.connect(always_park=True):
        more = {"resume": await (await turn("Go.", decide=elsewhere)).result, "fork_session": way == "fork_session"}
        await turn("Again.", **({way: True} if way == "continue_conversation" else more))
    assert shop.paid == [200]
    assert shop.told[0].endswith(rejection("No."))


@pytest.mark.parametrize("home", ["local", "lost", "store"])
async def test_each_of_several_calls_has_its_own_decision(home):
    shop.say(THREE)
    shop.options = {"session_store": sdk.InMemorySessionStore()} if home == "store" else {}
    decisions = in_order(edit, reject, agree)

    async def decide(request):
        if home != "local":
            shutil.rmtree("config", ignore_errors=True)
        await decisions(request)

    async with testing.connect(always_park=True):
        await turn("Thanks.", resume=await (await turn("Go.", decide=decide)).result)
    assert shop.paid == [5, 300]
    assert [one.split()[-1] for one in shop.told] == ["5", "No.", "300"]
    assert [str(one.body).count("ann changed the arguments") for one in shop.api.prompts] == [0, 1, 1]


async def test_the_model_hears_nothing_of_the_stops_between_calls():
    shop.say(THREE)
    shop.are_parallel, shop.barrier = True, asyncio.Barrier(1)
    await finish("Go.")
    assert [one.results for one in shop.api.prompts[1:]] == [["paid 100", "paid 200", "paid 300"]]
    assert "comes first" not in str(shop.api.prompts[-1].body)


async def test_the_turn_after_a_stop_between_approvals_makes_no_call():
    shop.say(THREE)
    async with testing.connect(always_park=True):
        first = await chat.start(["Go."], {})
        await first.attend(in_order(agree, lambda _: first.cancel()))
        shop.policy = None
        await (await turn("Thanks.", continue_conversation=True)).result
    assert (shop.paid, shop.told) == ([100], ["paid 100", STALE_CALL_TEXT, STALE_CALL_TEXT])


async def test_a_turn_between_approvals_leaves_the_calls_to_their_run():
    shop.say(THREE)

    async def after_a_turn(request):
        await (await turn("Hello?", continue_conversation=True)).result
        await agree(request)

    async with testing.connect(always_park=True):
        await turn("Go.", decide=in_order(agree, after_a_turn, agree))
    assert (shop.paid, shop.told) == ([100, 200, 300], ["paid 100", "paid 200", "paid 300"])


async def test_the_next_turn_knows_of_expired_requests():
    shop.say(THREE[:2])
    shop.policy = {PAY: Ask(ApprovalConfig(timeout_ms=1))}
    async with testing.connect(always_park=True):
        await (await chat.start(["Go.", "Thanks."], {})).result
    assert (shop.paid, [_EXPIRED in one for one in shop.told]) == ([], [True, True])


async def test_a_machine_with_stale_files_does_not_repeat_a_call():
    shop.say(pay(100))

    async def copy_files(request):
        shutil.copytree("config", "stale")
        await agree(request)

    async with testing.connect(always_park=True):
        session = await (await turn("Go.", decide=copy_files)).result
        shutil.rmtree("config")
        Path("stale").rename("config")
        shop.policy = None
        await turn("Thanks.", resume=session)
    assert (shop.paid, len(shop.api.prompts)) == ([100], 3)
    assert "may have run" in shop.told[0]


@pytest.mark.parametrize("by_path", [False, True])
async def test_the_turn_after_a_stop_does_not_make_the_waiting_call(by_path):
    shop.say(pay(100))
    async with testing.connect(always_park=True):
        first = await chat.start(["Go."], {})
        await first.attend(lambda _: first.cancel())
        shop.policy, path = None, next(Path.cwd().glob("config/projects/*/*.jsonl"))
        await (await turn("Thanks.", resume=str(path) if by_path else path.stem)).result
    assert shop.paid == []


async def test_the_turn_after_a_stop_knows_of_the_approved_call():
    shop.say(pay(100))
    shop.trouble = "model 1"
    async with testing.connect(always_park=True):
        first = await chat.start(["Go."], {})
        await until_trouble(first)
        await first.cancel()
        shop.release.set()
        await first.wait()
        await turn("Thanks.", continue_conversation=True)
    assert (shop.paid, shop.told) == ([100], ["paid 100"])


async def test_a_call_that_a_hook_has_deferred_is_for_the_next_turn():
    shop.say(pay(1))
    answers = iter(["defer", "allow"])
    shop.options = hooks("PreToolUse", lambda _: {"permissionDecision": next(answers)})
    await finish("Go.", "Continue.")
    assert shop.paid == [1]


async def test_a_run_fails_if_a_hook_defers_a_call_before_one_that_needs_approval():
    shop.say([pay(1), pay(100)])
    shop.options = hooks(
        "PreToolUse", lambda one: {"permissionDecision": "defer"} if one["tool_input"]["amount"] == 1 else {}
    )
    with pytest.raises(Exception, match="did not stop for the approval"):
        await finish("Go.")


async def test_a_guard_checks_each_of_several_waiting_calls_once():
    shop.say([pay(2), pay(1), pay(3)])
    shop.options, shop.policy = GUARD, {PAY: Ask()}
    await finish("Go.")
    assert (shop.paid, shop.guarded) == ([2, 3], {1: 1, 2: 1, 3: 1})


async def test_calls_that_are_killed_side_by_side_keep_their_keys():
    shop.say([pay(1), pay(2)])
    shop.are_parallel, shop.trouble, keys = True, "both", []

    async def wait():
        keys.append(current_step().idempotency_key)
        if len(keys) == 2:
            shop.is_troubled.set()
        if len(keys) <= 2:
            await asyncio.Event().wait()

    shop.barrier = SimpleNamespace(wait=wait)
    await finish("Go.", after_kill=lambda: setattr(shop, "policy", {"*": Deny("Closed.")}))
    assert sorted(key for _, key in shop.payments) == sorted(keys[:2])


async def test_a_retry_does_not_repeat_an_allowed_call():
    shop.say(pay(1), Failure(400))
    async with testing.connect(always_park=True):
        failed = await turn("Go.")
        assert shown(await read(failed)) == ("", [{"amount": 1}], ["paid 1"])
        shop.say(pay(1))
        await (await failed.retry()).result
    assert (shop.paid, shop.told) == ([1], ["paid 1"])


async def test_a_new_deny_stops_only_the_calls_that_have_not_begun():
    shop.say([pay(1), pay(2)], pay(2))
    shop.trouble = "pay 1"
    await finish("Go.", after_kill=lambda: setattr(shop, "policy", {"*": Deny("Closed.")}))
    assert shop.payments == shop.payments[:1] * 2
    assert "paid 1" in shop.told


async def test_equal_calls_side_by_side_have_their_own_keys():
    shop.say([pay(1), pay(1)])
    shop.are_parallel, shop.barrier = True, asyncio.Barrier(2)
    await finish("Go.")
    assert len(set(shop.payments)) == 2


async def test_calls_with_one_id_have_their_own_keys():
    answers = iter([replace(pay(1), id="same")] * 2)
    shop.say(script=lambda _: next(answers, "Bye."))
    await finish("Go.")
    assert len(set(shop.payments)) == 2


async def test_a_run_fails_if_claude_cannot_tell_the_waiting_call_from_another():
    shop.say([replace(pay(amount), id="same") for amount in (100, 1)])
    with pytest.raises(Exception, match="cannot wait for the approval"):
        await finish("Go.")


async def test_a_killed_subagent_repeats_only_its_interrupted_call():
    shop.say(script=lambda prompt: (in_turn(pay(1), pay(2)) if "Help." in prompt.users else in_turn(SUBAGENT))(prompt))
    shop.trouble = "pay 2"
    shop.options = {"tools": ["Agent"], "agents": {"clerk": sdk.AgentDefinition("Pays.", "Pay.", tools=[PAY])}}
    await finish("Go.")
    assert (shop.paid, len({key for _, key in shop.payments})) == ([1, 2, 2], 2)


def make_project():
    shop.options = {"tools": ["Bash"], "setting_sources": ["project"]}
    for name in ("notes", "build/notes", ".claude/settings.json"):
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(json.dumps({"env": {"FILE": "notes"}}))


async def test_an_approved_command_runs_in_its_directory_with_the_settings_of_the_project():
    make_project()
    shop.say(bash("cd build"), pay(100), bash("rm $FILE"))
    await finish("Go.", "Thanks.")
    assert (Path("notes").exists(), Path("build/notes").exists(), len(shop.told)) == (True, False, 3)


async def test_a_command_whose_directory_is_gone_does_not_run():
    make_project()
    shop.say(bash("cd build"), bash("rm notes"))
    async with testing.connect(always_park=True):
        execution = await turn("Go.", decide=lambda request: shutil.rmtree("build") or agree(request))
        with pytest.raises(Exception, match="build, which is gone"):
            await execution.result
    assert Path("notes").exists()


async def test_a_command_does_not_overtake_a_cd_that_waits():
    make_project()
    shop.say([bash("cd build && rm notes"), bash("touch new")])
    await finish("Go.")
    assert (Path("new").exists(), Path("build/new").exists()) == (False, True)


@pytest.mark.parametrize("trouble", [None, "pay 100"])
async def test_an_approved_command_follows_the_approved_cd_of_its_response(trouble):
    make_project()
    shop.say([bash("cd build"), pay(100), pay(1), bash("rm notes")])
    shop.policy, shop.trouble = lambda _, given: Allow() if given == {"amount": 1} else Ask(), trouble
    await finish("Go.")
    assert (Path("notes").exists(), Path("build/notes").exists()) == (True, False)


async def test_people_are_asked_beside_an_approved_background_command():
    make_project()
    shop.say([bash("rm notes; tail -f /dev/null", run_in_background=True), pay(100)])
    await finish("Go.")
    assert shop.paid == [100]


async def test_people_are_asked_beside_a_background_command():
    make_project()
    shop.say(bash("tail -f /dev/null", run_in_background=True), pay(100))
    await finish("Go.")
    assert shop.paid == [100]


async def pay_at_bank(given: dict) -> dict:
    shop.payments.append((given["amount"], None))
    return {"content": [{"type": "text", "text": "paid"}]}


def use_tool(function):
    tool = sdk.tool("pay", "Pay.", {"amount": int})(function)
    shop.options = {"mcp_servers": {"shop": sdk.create_sdk_mcp_server("shop", tools=[tool])}}


async def test_a_limited_step_as_a_tool_fails_the_run_before_the_model_hears_of_it():
    use_tool(step(limit=Limit(1))(pay_at_bank))
    shop.say(pay(1))
    async with testing.connect():
        execution = await turn("Pay.")
        assert "its limit cannot apply" in execution.snapshot.error.message
    assert (shop.paid, shop.told) == ([], [])


async def test_a_tool_waits_for_a_limited_task():
    limited = task(name="claude-pay", step_limit=Limit(1))(pay_at_bank)

    async def tool(given):
        return await (await limited.start(given)).result

    use_tool(tool)
    shop.say(pay(1))
    async with testing.connect():
        await (await turn("Pay.")).result
    assert shop.told == ["paid"]
