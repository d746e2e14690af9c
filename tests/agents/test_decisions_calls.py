"""A call is one unit: its effects, its key, and what the model and a reader see are as with the framework alone.

The cells of Claude are in ``test_claude_calls.py``.
"""

import pytest

from tests.agents.calls_program import ADAPTERS, SECRET, Shop
from tests.agents.conversations import SCENES, WITH_HOOKS, Model, in_workflow, shown
from tests.agents.decisions import provider

__all__ = ["provider"]
pytestmark = pytest.mark.agents


@pytest.mark.parametrize(("decision", "meanwhile"), [("approve", "replay"), ("reject", "kill"), ("approve", "retry")])
@pytest.mark.parametrize(("scene", "adapter"), [(scene, one) for scene, some in SCENES.items() for one in some])
async def test_a_call_is_as_with_the_framework_alone(scene, adapter, decision, meanwhile, provider):
    run, prompts = ADAPTERS[adapter], ["Go.", "Again."] if scene in ("next turn", "reused ids") else ["Go."]
    alone, shop = Shop(scene, decision == "reject", is_alone=True), Shop(scene, decision == "reject")
    provider.script = expected = Model(scene)
    answer = await run(None, alone, prompts)
    provider.script = model = Model(scene, is_down=meanwhile == "retry", has_failed=meanwhile == "retry")
    outcome = await in_workflow(lambda ctx: run(ctx, shop, prompts), shop, model, meanwhile)

    conversation = [*expected.seen[-1], answer]
    assert (outcome.answer, shop.done, model.seen) == (answer, alone.done, expected.seen)
    assert outcome.asked == sum(one[:2] == ("tool_call", "mail") for one in conversation)
    assert len({key for _, key in shop.effects}) == len(set(shop.done) if scene == "tool retry" else shop.done)
    view = shown(outcome.items)
    assert view == (conversation[-len(view) :] if meanwhile == "retry" else conversation)  # a retry has its own stream
    if SECRET not in str(conversation):
        assert SECRET not in str([one.data for one in outcome.items])
    if meanwhile == "replay" and scene not in ("model retry", "fallback", "answer filter"):
        assert "discard" not in [one.kind for one in outcome.items]


async def play(provider, adapter, scene, meanwhile="replay"):
    provider.script, shop = Model(scene), Shop(scene)
    return shop, await in_workflow(lambda ctx: ADAPTERS[adapter](ctx, shop, ["Go."]), shop, None, meanwhile)


@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_a_guard_that_objects_after_an_approval_stops_the_call(adapter, provider):
    shop, outcome = await play(provider, adapter, "guard freezes")
    assert (shop.done, shown(outcome.items)[-2:]) == (["refund 7"], [("tool_result", "Closed."), "I wrote."])


@pytest.mark.parametrize("adapter", WITH_HOOKS)
async def test_a_call_that_a_hook_has_removed_is_not_made_on_replay(adapter, provider):
    shop, outcome = await play(provider, adapter, "call removed")
    assert (outcome.status, shop.done) == ("completed", ["mail 7"])


@pytest.mark.parametrize("adapter", ADAPTERS)
async def test_the_stream_of_a_stopped_turn_has_its_filtered_results(adapter, provider):
    _, outcome = await play(provider, adapter, "result filter", "stop")
    assert shown(outcome.items).count(("tool_result", "paid to [hidden]")) == 1
