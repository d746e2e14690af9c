"""Guards where they meet errors, retries of the run, subagents and kills."""

from dataclasses import make_dataclass

import pytest

from osprotocol import testing, workflow
from osprotocol.agents import Allow, Deny
from tests.agents.decisions import provider as provider
from tests.agents.decisions import question_of
from tests.agents.guards_program import ADAPTERS, Desk
from tests.agents.killing import lives_of

pytestmark = pytest.mark.agents

WRAPPING = ("pydantic-ai", "langchain")
"""Their guards run around the tool."""


@pytest.fixture
def play(provider):
    async def play(adapter, desk, *, catches=False, fails_at_end=False):
        """Approve everything, with a replay after each answer, and retry a failed run once. Return its result."""

        @workflow(name="guarded-desk")
        async def flow(ctx):
            try:
                answer = await ctx.host(ADAPTERS[adapter](ctx, desk))
            except Exception:
                if not catches:
                    raise
                answer = "caught"
            await ctx.wait_for_approval("Close?", payload=answer)
            if fails_at_end and not desk.retries:
                raise ValueError("a bug")
            return answer

        provider.script = desk.script
        async with testing.connect(always_park=True):
            execution = await flow.start()
            while (request := await question_of(execution)) or (execution.status == "failed" and not desk.retries):
                if request is None:
                    desk.retries = 1
                    execution = await execution.retry()
                else:
                    assert request.kind == "approval", request.prompt
                    desk.answers += 1
                    await request.approve()
            desk.events = [event.type async for event in execution.events()]
            return await execution.result

    return play


def blocks(when):
    async def guard(desk, go):
        return "Blocked." if when(desk) else await go()

    return guard


def raises(when):
    async def guard(desk, go):
        if when(desk):
            raise KeyError("no such customer")
        return await go()

    return guard


def times_out(times):
    def outcome(desk):
        if len(desk.effects) <= times:
            raise TimeoutError("no reply")
        return "paid"

    return outcome


async def tries_twice(desk, go):
    try:
        return await go()
    except TimeoutError:
        return await go()


def test_no_kill_changes_the_answer_of_a_guard_or_the_key_of_a_retried_call():
    found = lives_of("tests.agents.guards_kill_program")
    ends = {(one["result"], len({*map(tuple, one["before"] + one["afterwards"])})) for one in found}
    assert ends == {("Frozen. | paid", 1)}


@pytest.mark.parametrize("adapter", WRAPPING)
async def test_the_tries_of_a_call_share_one_key_and_one_approval_with_a_retry_of_the_run(adapter, play):
    await play(adapter, desk := Desk(tries_twice, times_out(3)))
    assert (desk.effects, desk.answers) == (desk.effects[:1] * 4, 2)  # the other answer closes the run


@pytest.mark.parametrize("adapter", WRAPPING)
async def test_a_retry_asks_a_guard_again_that_raised_after_the_approval(adapter, play):
    desk = Desk(raises(lambda desk: desk.answers and not desk.retries))
    assert (await play(adapter, desk), desk.retries, len(desk.effects)) == ("paid", 1, 1)


async def test_a_guardrail_that_raises_after_the_approval_stops_the_call(play):
    await play("openai", desk := Desk(raises(lambda desk: desk.answers)))
    assert desk.effects == []


@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_an_error_of_a_guard_that_the_workflow_has_handled_stands_in_a_retry(adapter, play):
    desk = Desk(raises(lambda desk: not desk.answers), rule=Allow())
    assert (await play(adapter, desk, catches=True, fails_at_end=True), desk.effects) == ("caught", [])


@pytest.mark.parametrize("adapter", WRAPPING)
async def test_an_error_of_a_tool_stands_when_its_guard_objects_on_replay(adapter, play):
    assert await play(adapter, Desk(blocks(lambda desk: desk.effects), times_out(1)), catches=True) == "caught"


@pytest.mark.parametrize("adapter", WRAPPING)
async def test_a_guard_that_objects_on_replay_stops_further_attempts_of_the_step(adapter, play):
    desk = Desk(blocks(lambda desk: desk.effects), times_out(1), Allow(), {"retry": 1})
    assert (await play(adapter, desk), len(desk.effects)) == ("Blocked.", 1)


@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_the_result_of_a_subagent_stands_when_its_guard_objects_on_replay(adapter, play):
    desk = Desk(blocks(lambda desk: desk.effects), delegates=True)
    assert (await play(adapter, desk), len(desk.effects)) == ("paid", 1)


@pytest.mark.parametrize("adapter", ["openai", "langchain"])
async def test_a_guard_that_objects_to_a_waiting_subagent_stops_its_calls(adapter, play):
    desk = Desk(blocks(lambda desk: desk.answers == 1), delegates=True)
    assert (await play(adapter, desk), desk.effects) == ("Blocked.", [])


@pytest.mark.parametrize("options", [{"rule": Deny("No.")}, {"delegates": True}], ids=["denied", "subagent"])
async def test_a_replay_does_not_write_the_record_of_a_call_again(options, play):
    await play("langchain", desk := Desk(**options))
    assert "patch" not in " ".join(desk.events).rpartition("run.claimed")[2]


async def test_a_deploy_may_rename_the_class_of_what_a_guard_returned(play):
    kind = make_dataclass("Receipt", ["text"])

    async def guard(desk, go):
        if not desk.answers:
            return kind(await go())
        kind.__qualname__ = kind.__name__ = "Renamed"
        return {"text": await go()}

    assert await play("pydantic-ai", Desk(guard, rule=Allow())) == '{"text":"paid"}'
