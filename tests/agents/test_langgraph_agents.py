"""An agent with `Durable` as a node of `run_graph`, and a hand-built graph in `ctx.host`."""

import asyncio
import pickle
import subprocess
import sys
from functools import wraps
from pathlib import Path

import pytest
from deepagents import create_deep_agent
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, before_model, wrap_tool_call
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.func import entrypoint
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolRuntime
from langgraph.types import interrupt

from osprotocol import ApprovalConfig, current_step, testing, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents._langgraph.durable_agents import agent_of
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph
from osprotocol.errors import RunFailedError
from tests.agents.decisions import question_of
from tests.agents.langchain_model import Scripted, calls
from tests.agents.langgraph_nodes import GO, errors_as_text, flow_of, in_turns
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents
ASKS = {"refund": Ask(), "*": Allow()}
ONCE = ["ticket", "look up", "refund 7", "refund 8", "mail"]


class Desk:
    def __init__(self):
        self.effects, self.keys, self.failures, self.asks_in_tool = [], [], 0, False
        self.model = in_turns(("look_up", {}), ("refund", {"order": 7}), ("refund", {"order": 8}))

    async def look_up(self) -> str:
        """Look up the orders."""
        self.effects.append("look up")
        return "7 and 8"

    async def refund(self, order: int) -> str:
        """Pay back."""
        self.keys.append(current_step().idempotency_key)
        if len(self.keys) <= self.failures:
            raise ConnectionError
        if self.asks_in_tool and not interrupt("Sure?"):
            return "kept"
        self.effects.append(f"refund {order}")
        return "paid"

    def clerk(self, *middleware):
        return create_agent(self.model, [self.look_up, self.refund], middleware=middleware)

    def lead(self, durable, *middleware):
        clerk = {"name": "clerk", "description": "Refunds.", "runnable": self.clerk(*middleware)}
        model = in_turns(("task", {"description": "Refund.", "subagent_type": "clerk"}))
        return create_deep_agent(model, [self.refund], subagents=[clerk], middleware=[durable])

    def graph(self, clerk, **options):
        ticket, mail = [(name, lambda _, name=name: self.effects.append(name)) for name in ("ticket", "mail")]
        return (
            StateGraph(MessagesState)
            .add_sequence([ticket, ("clerk", clerk), mail])
            .add_edge(START, "ticket")
            .compile(**options)
        )

    def flow(self, clerk, **options):
        return flow_of(self.graph(clerk), **options)


@pytest.fixture
def desk():
    return Desk()


def replayed(test):
    """Runs a test with a worker that replays a run after each wait."""

    @wraps(test)
    async def connected(**arguments):
        async with testing.connect(always_park=True):
            await test(**arguments)

    return connected


async def approve_all(execution):
    prompts = []
    while request := await question_of(execution):
        prompts.append(request.prompt)
        await request.approve(by="ann")
    return prompts


async def logs_of(execution):
    return [line.message for line in await execution.read_logs() if "blocked the event loop" not in line.message]


def in_entrypoint(graph):
    async def main(given):
        return await graph.ainvoke(given)

    return entrypoint()(main)


def as_tool(agent):
    async def delegate() -> str:
        """Let the clerk do it."""
        return (await agent.ainvoke(GO))["messages"][-1].text

    return create_agent(in_turns(("delegate", {})), [delegate], middleware=[Durable(agents=["delegate"])])


def in_subgraph(agent):
    return StateGraph(MessagesState).add_node("inner", agent).add_edge(START, "inner").compile()


SHAPES = {
    "node": lambda desk: desk.graph(desk.clerk(Durable(ASKS))),
    "policy function": lambda desk: desk.graph(desk.clerk(Durable(lambda name, _: ASKS.get(name, Allow())))),
    "checkpointer": lambda desk: desk.graph(desk.clerk(Durable(ASKS)), checkpointer=InMemorySaver()),
    "with_config": lambda desk: desk.graph(desk.clerk(Durable(ASKS)).with_config(tags=["clerk"])),
    "subgraph": lambda desk: desk.graph(in_subgraph(desk.clerk(Durable(ASKS)))),
    "entrypoint": lambda desk: in_entrypoint(desk.graph(desk.clerk(Durable(ASKS)))),
    "errors as text": lambda desk: desk.graph(desk.clerk(errors_as_text, Durable(ASKS))),
    "agent as a tool": lambda desk: desk.graph(as_tool(desk.clerk(Durable(ASKS)))),
    "graph in a tool": lambda desk: as_tool(desk.graph(desk.clerk(Durable(ASKS)))),
    "subagent": lambda desk: desk.graph(desk.lead(Durable(), Durable(ASKS))),
}


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
@replayed
async def test_people_are_asked_and_each_effect_happens_once(desk, shape):
    execution = await flow_of(shape(desk)).start()
    assert await approve_all(execution) == ["Allow refund?"] * 2
    assert (await execution.result, desk.effects, await logs_of(execution)) == ("paid", ONCE, [])
    assert len(set(desk.keys)) == 2


@replayed
async def test_a_rejected_call_does_not_run(desk):
    execution = await desk.flow(desk.clerk(Durable(ASKS))).start()
    await execution.attend(lambda request: request.reject(by="ann", reason="Too late."))
    assert "Too late." in await execution.result
    assert desk.effects == ["ticket", "look up", "mail"]


@replayed
async def test_an_approved_call_does_not_wait_for_the_decision_about_another(desk):
    both = calls(("a", "refund", {"order": 7}), ("b", "refund", {"order": 8}))
    desk.model = Scripted(script=lambda turn, _: AIMessage("done") if turn else both)
    execution = await desk.flow(desk.clerk(Durable(ASKS))).start()
    await (await question_of(execution)).approve(by="ann")
    async for event in execution.events():
        if (event.type, event.name) == ("step.completed", "refund"):
            break
    assert len(desk.keys) == 1


@replayed
async def test_the_hooks_of_its_middleware_are_not_replayed(desk):
    hook = before_model(lambda state, runtime: desk.effects.append("hook"))
    await approve_all(await desk.flow(desk.clerk(hook, Durable(ASKS))).start())
    assert desk.effects.count("hook") == 4


@pytest.mark.parametrize("shape", ["node", "checkpointer", "subagent"])
@replayed
async def test_an_approved_tool_can_interrupt(desk, shape):
    desk.asks_in_tool = True
    execution = await flow_of(SHAPES[shape](desk)).start()
    assert await approve_all(execution) == ["Allow refund?", "Sure?"] * 2
    assert (desk.effects, len(set(desk.keys))) == (ONCE, 2)


@replayed
async def test_middleware_after_durable_runs_once_for_each_call(desk):
    @wrap_tool_call
    async def audit(request, handler):
        desk.effects.append("audit")
        return await handler(request)

    await approve_all(await desk.flow(desk.clerk(Durable(ASKS), audit)).start())
    assert desk.effects.count("audit") == 3


@replayed
async def test_what_a_tool_changes_in_the_state_in_place_survives_a_replay(desk):
    async def look_up(runtime: ToolRuntime) -> None:
        """Look up the orders."""
        runtime.state["messages"][0].additional_kwargs["orders"] = [7, 8]

    async def refund(order: int, runtime: ToolRuntime) -> str:
        """Pay back."""
        return str(runtime.state["messages"][0].additional_kwargs)

    desk.look_up, desk.refund = look_up, refund
    await approve_all(execution := await desk.flow(desk.clerk(Durable(ASKS))).start())
    assert await execution.result == "{'orders': [7, 8]}"


@replayed
async def test_the_error_of_one_call_waits_for_the_call_beside_it(desk):
    has_begun, has_failed, pay = asyncio.Event(), asyncio.Event(), desk.refund

    async def look_up() -> None:
        """Look up the orders."""
        desk.effects.append("look up")
        has_begun.set()
        await has_failed.wait()
        for _ in range(200):  # in which the error would cancel it
            await asyncio.to_thread(int)

    async def refund(order: int) -> str:
        """Pay back."""
        await has_begun.wait()
        has_failed.set()
        return await pay(order)

    both = calls(("a", "look_up", {}), ("b", "refund", {"order": 7}))
    desk.model = Scripted(script=lambda turn, _: AIMessage("done") if turn else both)
    desk.look_up, desk.refund, desk.failures = look_up, refund, 1
    await (execution := await desk.flow(desk.clerk()).start()).wait()
    await (await execution.retry()).result
    assert desk.effects == ["ticket", "look up", "refund 7", "mail"]


@pytest.mark.parametrize("wrap", [lambda agent: agent, in_subgraph], ids=["node", "subgraph"])
@replayed
async def test_the_thread_of_a_cancelled_turn_has_the_calls_of_its_agent(desk, wrap):
    graph = desk.graph(wrap(desk.clerk(Durable(ASKS))), checkpointer=InMemorySaver())
    execution = await flow_of(graph).start()
    await (await question_of(execution)).approve(by="ann")
    await question_of(execution)
    await execution.cancel()
    await execution.wait()
    messages = graph.get_state({"configurable": {"thread_id": "1"}}).values["messages"]
    assert [message.text for message in messages] == [
        "Go.",
        "",
        "7 and 8",
        "",
        "paid",
        "",
        "interrupted, outcome unknown",
    ]


@pytest.mark.parametrize(
    "options", [{"policy": lambda *_: Allow()}, {"tools": {"*": {"retry": 1}}}, {"agents": ["refund"]}]
)
@replayed
async def test_nothing_of_a_call_that_asks_nobody_is_replayed(desk, options):
    @wrap_tool_call
    async def audit(request, handler):
        desk.effects.append("audit")
        return await handler(request)

    await approve_all(await desk.flow(desk.clerk(audit, Durable(**options)), interrupt_before=["mail"]).start())
    assert sorted(desk.effects) == sorted(ONCE + ["audit"] * 3)


@replayed
async def test_a_policy_function_that_asks_only_once_is_obeyed(desk):
    rules = iter([Ask(message="Begin?")])
    execution = await desk.flow(desk.clerk(errors_as_text, Durable(lambda *_: next(rules, Allow())))).start()
    assert (await approve_all(execution), desk.effects) == (["Begin?"], ONCE)


@replayed
async def test_an_approved_tool_can_call_a_graph(desk):
    async def refund(order: int) -> str:
        """Pay back."""
        return (await create_agent(in_turns()).ainvoke(GO))["messages"][-1].text

    desk.refund = refund
    await approve_all(execution := await desk.flow(desk.clerk(Durable(ASKS))).start())
    assert await execution.result == "Go."


@replayed
async def test_a_fork_pays_with_other_keys(desk):
    await approve_all(execution := await desk.flow(desk.clerk(Durable(ASKS))).start())
    await approve_all(await execution.fork(after_step="ticket"))
    assert len(set(desk.keys)) == 4


def test_durable_can_be_pickled():
    assert agent_of(create_agent(in_turns(), middleware=[pickle.loads(pickle.dumps(Durable(ASKS)))])).policy == ASKS


@replayed
async def test_a_cancelled_turn_is_saved_although_its_agent_keeps_no_checkpoints(desk):
    graph = desk.graph(desk.clerk(Durable(ASKS)).copy({"checkpointer": False}), checkpointer=InMemorySaver())
    await question_of(execution := await flow_of(graph).start())
    await execution.cancel()
    await execution.wait()
    assert graph.get_state({"configurable": {"thread_id": "1"}}).values["messages"][0].text == "Go."


@replayed
async def test_it_works_beside_the_approvals_of_langchain(desk):
    execution = await desk.flow(desk.clerk(HumanInTheLoopMiddleware({"look_up": True}), Durable(ASKS))).start()
    assert (len(await approve_all(execution)), desk.effects) == (3, ONCE)


@pytest.mark.parametrize(("own", "expected"), [((), ("bob",)), (("ann",), ("ann",))])
@replayed
async def test_the_approvers_of_the_graph_decide_unless_the_rule_names_others(desk, own, expected):
    clerk = desk.clerk(Durable({"*": Ask(ApprovalConfig(approvers=own))}))
    request = await question_of(await desk.flow(clerk, approvers=["bob"]).start())
    assert request.approvers == expected


@replayed
async def test_the_timeout_of_the_graph_rejects_a_call(desk):
    await (await desk.flow(desk.clerk(Durable(ASKS)), timeout=60).start()).result
    assert desk.effects == ["ticket", "look up", "mail"]


@pytest.mark.parametrize("shape", ["node", "checkpointer", "subagent"])
@replayed
async def test_a_cancelled_run_can_be_retried(desk, shape):
    execution = await flow_of(SHAPES[shape](desk)).start()
    await question_of(execution)
    await execution.cancel()
    assert await execution.wait() == "cancelled"
    await approve_all(await execution.retry())
    assert desk.effects == ONCE


@pytest.mark.parametrize("first_policy", [ASKS, None], ids=["asked before", "asked after a deploy"])
@replayed
async def test_a_failed_call_keeps_its_key_and_is_approved_once(desk, first_policy):
    desk.failures = 1
    prompts = await approve_all(execution := await desk.flow(desk.clerk(Durable(first_policy))).start())
    desk.flow(desk.clerk(Durable(ASKS)))
    prompts += await approve_all(await execution.retry())
    assert (desk.keys[0], desk.effects, len(prompts)) == (desk.keys[1], ONCE, 2)


@replayed
async def test_a_rejection_stands_when_a_deploy_removes_the_policy(desk):
    request = await question_of(execution := await desk.flow(desk.clerk(Durable(ASKS))).start())
    desk.flow(desk.clerk(Durable()))
    await request.reject(by="ann")
    await execution.result
    assert desk.effects == ["ticket", "look up", "refund 8", "mail"]


@replayed
async def test_a_run_stops_when_a_deploy_removes_durable(desk):
    request = await question_of(execution := await desk.flow(desk.clerk(Durable(ASKS))).start())
    desk.flow(desk.clerk())
    await request.reject(by="ann")
    assert ((await question_of(execution)).kind, desk.keys) == ("attention", [])


@replayed
async def test_a_stricter_policy_leaves_finished_calls_alone(desk):
    await question_of(execution := await desk.flow(desk.clerk(Durable(ASKS))).start())
    desk.flow(desk.clerk(Durable({})))
    assert (await approve_all(execution), desk.effects) == (["Allow refund?"] * 2, ONCE)


@replayed
async def test_a_tool_has_the_options_of_durable(desk):
    desk.failures = 1
    await (await desk.flow(desk.clerk(Durable(tools={"refund": {"retry": 1}}))).start()).result
    assert (desk.keys[0], desk.effects) == (desk.keys[1], ONCE)


@replayed
async def test_the_model_has_the_options_of_durable(desk):
    answers = iter([None, AIMessage("done")])
    desk.model = Scripted(script=lambda *_: next(answers) or 1 / 0)
    assert await (await desk.flow(desk.clerk(Durable(model={"retry": 1}))).start()).result == "done"


@pytest.mark.parametrize(
    ("durable", "options"),
    [
        (Durable(ASKS), {"at_most_once": ["clerk.tools"]}),
        (Durable(tools={"refund": {"at_most_once": True}}), {"interrupt_before": ["clerk"]}),
    ],
    ids=["of the graph", "of Durable"],
)
async def test_with_at_most_once_a_person_says_what_a_call_gave_after_a_crash(durable, options):
    desk, has_begun = Desk(), asyncio.Event()

    async def refund(order: int) -> None:
        """Pay back."""
        has_begun.set()
        await asyncio.Event().wait()

    desk.refund, desk.model = refund, in_turns(("refund", {"order": 7}))
    async with testing.connect(always_park=True) as client:
        execution = await desk.flow(desk.clerk(durable), **options).start()
        await (await question_of(execution)).approve(by="ann")
        await has_begun.wait()
        await client.crash()
        async with testing.connect(beside=client) as second:
            request = await question_of(execution := await second.get(execution.id))
            await request.respond({"action": "skip", "value": "paid"})
            assert await execution.result == "paid"


@replayed
async def test_the_tools_that_an_approved_tool_calls_have_keys_of_their_own(desk):
    inner = tool("transfer")(desk.refund)

    async def refund(order: int) -> list[str]:
        """Pay back in two parts."""
        return [await inner.ainvoke({"order": order}) for _ in range(2)]

    desk.refund = refund
    await approve_all(await desk.flow(desk.clerk(Durable(ASKS))).start())
    assert len(set(desk.keys)) == 4


@pytest.mark.parametrize("policy", [None, ASKS], ids=["allowed", "approved"])
@replayed
async def test_the_stream_has_each_call_with_its_own_result(desk, policy):
    await approve_all(execution := await desk.flow(desk.clerk(Durable(policy)), stream="events").start())
    *events, text = [item.data async for item in execution.stream() if item.kind == "part"]
    shown = [event.get("result", event["tool"]) for event in events]
    assert (shown, text) == (["look_up", "7 and 8", "refund", "paid", "refund", "paid"], "paid")


@replayed
async def test_a_subagent_without_durable_runs_once(desk):
    await approve_all(await desk.flow(desk.lead(Durable(lambda *_: Allow())), interrupt_before=["mail"]).start())
    assert desk.effects == ONCE


@replayed
async def test_a_subagent_without_durable_cannot_bypass_the_policy(desk):
    with pytest.raises(RunFailedError, match="add Durable to the middleware of each subagent"):
        await (await desk.flow(desk.lead(Durable(ASKS))).start()).result
    assert desk.keys == []


@replayed
async def test_an_agent_in_a_function_is_told_to_become_a_node(desk):
    desk.model = in_turns(("refund", {"order": 7}))
    clerk = desk.clerk(Durable(ASKS))
    execution = await desk.flow(lambda state: clerk.invoke(state)).start()
    with pytest.raises(RunFailedError, match="give the agent itself to add_node"):
        await execution.result
    desk.flow(clerk)
    await approve_all(await execution.retry())
    assert desk.effects == ["ticket", "refund 7", "mail"]


def test_the_key_of_durable_shows_in_no_state_or_schema():
    plain, durable = (create_agent(in_turns(), middleware=middleware) for middleware in ([], [Durable()]))
    assert durable.get_input_jsonschema() == plain.get_input_jsonschema()
    assert {key for state in durable.stream(GO, stream_mode="values") for key in state} == {"messages"}


def hosted_flow(graph, *, is_patched=False):
    @workflow(name="hosted-desk")
    async def flow(ctx) -> None:
        await (run_graph(ctx, graph, GO) if is_patched and ctx.patched("run-graph") else ctx.host(graph.ainvoke(GO)))

    return flow


@pytest.mark.parametrize(
    ("shape", "warnings"),
    [
        (SHAPES["node"], 1),
        (lambda desk: as_tool(SHAPES["node"](desk)), 1),
        (lambda desk: desk.lead(Durable(), Durable(ASKS)), 0),
    ],
    ids=["graph", "graph in a tool", "agents"],
)
@replayed
async def test_only_a_hand_built_graph_in_ctx_host_warns(desk, shape, warnings):
    await approve_all(execution := await hosted_flow(shape(desk)).start())
    assert ["run_graph(" in line for line in await logs_of(execution)] == [True] * warnings


@replayed
async def test_the_advice_of_that_warning_finishes_old_runs_and_repairs_new_ones(desk):
    graph = SHAPES["node"](desk)
    await question_of(old := await hosted_flow(graph).start())
    repaired = hosted_flow(graph, is_patched=True)
    await approve_all(old)
    desk.effects.clear()
    await approve_all(await repaired.start())
    assert (old.status, desk.effects) == ("completed", ONCE)


@pytest.mark.parametrize("release", ["f22270a5", "a2245f52"])
def test_waiting_and_failed_runs_of_a_release_finish_with_their_keys(tmp_path, release):
    if not is_in_history(release):
        pytest.skip("git lacks the release")
    for checkout, stage in ((shared_checkout(release), "begin"), (ROOT, "finish")):
        done = subprocess.run(
            [sys.executable, "-P", Path(__file__).with_name("langgraph_old_agents.py"), stage],
            cwd=tmp_path, env=environment_of(checkout), capture_output=True, text=True, check=False, timeout=PATIENCE_S,
        )  # fmt: skip
        assert done.returncode == 0, done.stderr
    paid = dict(line.split(" ", 1) for line in (tmp_path / "bank").read_text().splitlines())
    assert sorted(paid.values()) == [f"{name} {turn}" for name in ("asks", "fails", "waits") for turn in range(3)]
