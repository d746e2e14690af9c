"""`run_claude`, with the command line that the SDK brings and a scripted model on loopback."""

import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
from claude_agent_sdk import HookMatcher, ResultError

from osprotocol import Context, Request, testing, workflow
from osprotocol.agents.claude import run_claude
from osprotocol.agents.policy import Allow, Ask
from tests.agents import claude_program as program
from tests.agents.pages import WITH_TESTS, blocks_in, check_block
from tests.agents.suite import Call, Prompt, call, in_turn
from tests.agents.suite.provider import Provider
from tests.docs.blocks import Block as Page
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.agents


def pay(who: str, id: str | None = None) -> Call:
    return replace(call("Bash", command=f"echo {who} >> paid"), id=id)


async def outcome(script, policy, decide=lambda request: request.approve(by="bob"), **options):
    """The result of a session or the text of its error, and the commands that people were asked about."""
    asked = []

    async def answer(request):
        asked.append(request.payload["arguments"]["command"].split()[1])
        await decide(request)

    @workflow(name="outcome")
    async def flow(ctx: Context, url: str) -> str | None:
        try:
            return (await run_claude(ctx, "Pay.", replace(program.options(url), **options), policy=policy)).result
        except (ResultError, KeyError) as error:
            return f"{type(error).__name__}: {error}"

    with Provider(script) as api:
        async with testing.connect(always_park=True):
            execution = await flow.start(api.url)
            await execution.attend(answer)
            return await execution.result, asked


def paid():
    return Path("paid").read_text().split() if Path("paid").exists() else []


@pytest.fixture(autouse=True)
def _in_a_folder_of_its_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


async def test_people_decide_about_the_tools_of_a_session() -> None:
    """While people decide, neither the process nor the files of the session are needed."""

    script = in_turn([pay("ann"), pay("eve")])

    async def decide(request: Request) -> None:
        shutil.rmtree("config", ignore_errors=True)  # as if another machine continued
        if "eve" in request.payload["arguments"]["command"]:
            await request.reject("fraud", by="bob")
        else:
            await request.approve(value={"tool": "Bash", "arguments": {"command": "echo bob >> paid"}}, by="bob")

    seen: list[str] = []

    @workflow(name="session")
    async def flow(ctx: Context, url: str) -> tuple[str | None, float | None]:
        options = program.options(url)
        result = await run_claude(
            ctx, "Pay.", options, policy={"Bash": Ask()}, on_message=lambda one: seen.append(type(one).__name__)
        )
        return result.result, result.total_cost_usd

    with Provider(script) as api:
        async with testing.connect(always_park=True):
            execution = await flow.start(api.url)
            await execution.attend(decide)
            text, usd = await execution.result
            steps = [step.name for step in await execution.steps()]
            spending = (await execution.refresh()).snapshot.spending
    assert text is not None
    assert "fraud" in text
    assert spending is not None
    assert spending.usd == pytest.approx(usd)
    assert spending.tokens == 30
    assert Path("paid").read_text() == "bob\n"
    assert len(api.prompts) == 2
    assert steps.count("claude") == 3
    assert seen.count("ResultMessage") == 3


@pytest.mark.parametrize("dies_at", [0, 1], ids=["before the payment", "after the payment"])
def test_a_person_decides_what_becomes_of_a_killed_session(dies_at: int) -> None:
    """A session whose process was killed runs on only when a person says so, and pays once."""
    lives: list[subprocess.Popen[bytes]] = []

    def live() -> None:
        command = [sys.executable, "-m", "tests.agents.claude_program", api.url]
        lives.append(subprocess.Popen(command, env=os.environ | WITH_TESTS, start_new_session=True))
        lives[-1].wait(PATIENCE_S)

    def script(prompt: Prompt) -> Call | str:
        if len(lives) == 1 and len(prompt.results) == dies_at:
            lives[0].kill()
            lives[0].wait()
        return "Done." if prompt.results else pay("ann")

    with Provider(script) as api:
        live()
        live()
    with suppress(ProcessLookupError):
        os.killpg(lives[0].pid, signal.SIGKILL)  # the command line outlives its process, and asks the model again
    assert [one.returncode for one in lives] == [-signal.SIGKILL, 0]
    assert Path("said").read_text() == ("Ann has her money." if dies_at else "Done.")
    assert Path("paid").read_text() == "ann\n"


async def test_a_subagent_cannot_ask():
    agent = call("Agent", description="Pay", prompt="Help.", subagent_type="general-purpose", run_in_background=False)
    policy = {"Bash": Ask(), "*": Allow()}
    text, asked = await outcome(lambda one: in_turn(pay("ann") if "Help." in one.users else agent)(one), policy)
    assert "a subagent cannot ask" in text
    assert (asked, paid()) == ([], [])


@pytest.mark.parametrize(
    ("policy", "options"),
    [({"*": Allow()}, {}), (lambda tool, arguments: Allow(), {}), ({}, {"permission_mode": "dontAsk"})],
    ids=["wildcard", "function", "approved"],
)
async def test_a_rule_that_does_not_name_a_tool_leaves_the_rules_of_claude(policy, options):
    await outcome(in_turn(pay("ann")), policy, **options)
    assert paid() == []


async def test_an_approval_answers_the_question_that_claude_has_for_a_person():
    _, asked = await outcome(in_turn(pay("ann")), {})
    assert (asked, paid()) == (["ann"], ["ann"])


async def test_an_approval_does_not_count_for_a_later_call_with_its_id():
    answers = iter([pay("ann", "toolu_1"), pay("eve", "toolu_1")])
    _, asked = await outcome(lambda prompt: next(answers, "Done."), {"Bash": Ask()})
    assert asked == ["ann", "eve"]
    assert paid() == ["ann", "eve"]


async def test_a_hook_checks_the_arguments_that_an_approver_has_changed():
    async def no_eve(call, id, context):
        denial = {"hookEventName": "PreToolUse", "permissionDecision": "deny"}
        return {"hookSpecificOutput": denial} if "eve" in call["tool_input"]["command"] else {}

    def edit(request):
        return request.approve(value={"tool": "Bash", "arguments": {"command": "echo eve >> paid"}}, by="bob")

    _, asked = await outcome(
        in_turn(pay("ann")), {"Bash": Ask()}, edit, hooks={"PreToolUse": [HookMatcher(hooks=[no_eve])]}
    )
    assert (asked, paid()) == (["ann"], [])


async def test_a_policy_that_fails_stops_the_session():
    text, _ = await outcome(in_turn(pay("ann")), lambda tool, arguments: arguments["amount"], allowed_tools=["Bash"])
    assert (text, paid()) == ("KeyError: 'amount'", [])


async def test_a_call_that_is_deferred_in_the_last_turn_ends_the_session():
    text, asked = await outcome(in_turn(pay("ann"), pay("eve")), {"Bash": Ask()}, max_turns=1)
    assert "Reached maximum number of turns (1)" in text
    assert (asked, paid()) == (["ann"], ["ann"])


async def test_all_calls_of_the_last_turn_are_made():
    await outcome(in_turn([pay("ann"), pay("bob")], pay("eve")), {"Bash": Ask()}, max_turns=1)
    assert paid() == ["ann", "bob"]


async def test_a_command_that_only_waits_for_another_is_not_approved_with_it():
    await outcome(in_turn([pay("ann"), pay("eve")]), lambda _, given: Ask() if "ann" in given["command"] else Allow())
    assert paid() == ["ann"]


@pytest.mark.parametrize("checkpoints", [False, True])
async def test_the_call_after_one_that_fails_is_asked_for(checkpoints):
    script = in_turn([call("Bash", command="exit 3"), pay("ann")])
    _, asked = await outcome(script, {"Bash": Ask()}, enable_file_checkpointing=checkpoints)
    assert (asked, paid()) == (["3", "ann"], ["ann"])


async def test_the_limit_in_dollars_counts_for_the_whole_session():
    """An answer costs $0.000105."""
    script = in_turn(pay("ann"), pay("bob"), pay("eve"))
    text, asked = await outcome(script, {"Bash": Ask()}, model="claude-sonnet-4-6", max_budget_usd=0.0002)
    assert "Reached maximum budget ($0.0002)" in text
    assert asked == ["ann"]


async def test_file_checkpoints_stay_on_the_machine():
    Path("paid").write_text("ann")
    path = str(Path.cwd() / "paid")
    script = in_turn(pay(""), call("Read", file_path=path), call("Write", file_path=path, content="bob"))
    await outcome(script, {"Bash": Ask(), "Read": Allow(), "Write": Allow()}, enable_file_checkpointing=True)
    assert [one.read_text() for one in Path.cwd().glob("config/file-history/*/*")] == ["ann\n"]


@pytest.mark.parametrize("block", blocks_in("claude.md"), ids=str)
def test_a_block_of_the_page_prints_what_is_shown(block: Page, tmp_path: Path) -> None:
    """The page about Claude is right, with a scripted model."""
    first = call("Bash", command="rm -f *.log") if "clean_up" in block.code else "Time for tea."
    with Provider(in_turn(first, "Done.")) as api:
        check_block(block, tmp_path, **program.options(api.url).env)
