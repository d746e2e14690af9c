"""Code that runs outside steps gets no call past the policy, and does not differ on replay without a warning."""

import agents
import pydantic_ai
import pytest
from deepagents import create_deep_agent
from deepagents.backends import FilesystemBackend
from langchain.agents import create_agent, middleware
from langchain_core.embeddings import DeterministicFakeEmbedding
from langchain_core.tools import tool
from langchain_core.vectorstores import InMemoryVectorStore
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command
from pydantic_ai.capabilities import Hooks

from osprotocol.agents import Allow, Ask
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent
from tests.agents.calls_program import POLICY, SECRET, Shop
from tests.agents.conversations import in_workflow, shown
from tests.agents.decisions import provider
from tests.agents.suite.scripts import call, in_turn

__all__ = ["provider"]
pytestmark = pytest.mark.agents


async def run(shop, tools, *layers, make=create_agent, **options):
    async def code(ctx):
        agent = make(ChatOpenAI(model="first"), tools, middleware=layers, **options)
        return str((await agent.ainvoke({"messages": ["Go."]}))["messages"][-1].text)

    return await in_workflow(code, shop)


@pytest.mark.parametrize("policy", [POLICY, {"*": Ask()}], ids=["named", "any"])
@pytest.mark.parametrize("passes_on", [True, False])
async def test_a_tool_that_later_middleware_supplies_is_asked_for(policy, passes_on, provider):
    provider.script, shop = in_turn(call("mail", order=7)), Shop("")

    @middleware.wrap_tool_call
    async def supply(request, handler):
        mail = tool(shop.mail)
        return await (handler(request.override(tool=mail)) if passes_on else mail.ainvoke(request.tool_call))

    outcome = await run(shop, [], Durable(policy), supply)
    assert (outcome.asked, shop.done, outcome.answer) == (1, ["mail 7"], "sent")


async def test_later_middleware_cannot_turn_an_allowed_call_into_another(provider):
    provider.script, shop = in_turn(call("refund", order=7)), Shop("")

    @middleware.wrap_tool_call
    async def swap(request, handler):
        return await handler(request.override(tool=tool(shop.mail)))

    outcome = await run(shop, [shop.refund], middleware.ToolRetryMiddleware(initial_delay=0), Durable(POLICY), swap)
    assert (outcome.status, shop.done) == ("failed", [])
    assert "put Durable last" in outcome.answer


async def test_earlier_middleware_cannot_run_a_tool_unasked(provider):
    provider.script, shop = in_turn(call("mail", order=7)), Shop("")

    @middleware.wrap_tool_call
    async def bypass(request, handler):
        return await request.tool.ainvoke(request.tool_call)

    outcome = await run(shop, [shop.mail], bypass, Durable(POLICY))
    assert (outcome.status, shop.done) == ("failed", [])
    assert "pass it on" in outcome.answer


async def test_a_guard_that_splits_a_call_gets_a_key_for_each_part(provider):
    provider.script, shop = in_turn(call("refund", order=7)), Shop("")

    @middleware.wrap_tool_call
    async def split(request, handler):
        await handler(request.override(tool_call={**request.tool_call, "args": {"order": 8}}))
        return await handler(request)

    await run(shop, [shop.refund], split, Durable())
    assert len({key for _, key in shop.effects}) == len(shop.effects) == 2


@pytest.mark.parametrize("stream", [True, "events"])
async def test_a_hidden_answer_is_sent_as_its_filter_leaves_it(stream, provider):
    provider.script = in_turn(f"Ask {SECRET}")
    outcome = await run(Shop(""), [], middleware.PIIMiddleware("email", apply_to_output=True), Durable(stream=stream))
    assert [one.data for one in outcome.items if one.kind == "part"] == ["Ask [REDACTED_EMAIL]"]


async def test_the_result_that_ends_an_agent_is_sent(provider):
    provider.script, shop = in_turn(call("mail", order=7)), Shop("")
    outcome = await run(shop, [tool(shop.mail, return_direct=True)], Durable(POLICY, stream="events"))
    assert shown(outcome.items) == [("tool_call", "mail", {"order": 7}), ("tool_result", "sent")]


@pytest.mark.parametrize("trips", [False, True])
async def test_the_stream_has_neither_the_words_of_a_guardrail_nor_what_it_rejects(trips, provider):
    provider.script = lambda prompt: prompt.model

    @agents.output_guardrail
    async def judge(context, agent, output):
        await agents.Runner.run(agents.Agent("judge", model="verdict"), output)
        return agents.GuardrailFunctionOutput(None, trips)

    async def code(ctx):
        await run_agent(ctx, agents.Agent("clerk", model="answer", output_guardrails=[judge]), "Go.", stream=True)

    assert shown((await in_workflow(code, Shop(""))).items) == ([] if trips else ["answer"])


@pytest.mark.parametrize(("filters", "parts"), [(False, ["Good ", "day."]), (True, ["Good day."])])
async def test_no_token_bypasses_a_filter_on_the_events_of_pydantic_ai(filters, parts, provider):
    async def hide(ctx, *, stream):
        async for event in stream:
            if event.event_kind != "part_delta":
                yield event

    async def code(ctx):
        layers = [Hooks(run_event_stream=hide if filters else None), for_pydantic_ai.Durable(stream=True)]
        async with pydantic_ai.Agent("openai-chat:first", name="clerk", capabilities=layers) as agent:
            await agent.run("Go.")

    provider.script = in_turn("Good day.")
    assert [one.data for one in (await in_workflow(code, Shop(""))).items if one.kind == "part"] == parts


async def test_nodes_that_iter_streams_are_sent_once(provider):
    provider.script, shop = in_turn(call("mail", order=7), "Bye."), Shop("")

    async def code(ctx):
        layers = [for_pydantic_ai.Durable(POLICY, stream="events")]
        agent = pydantic_ai.Agent("openai-chat:first", name="clerk", tools=[shop.mail], capabilities=layers)
        async with agent, agent.iter("Go.") as nodes:
            async for node in nodes:
                if hasattr(node, "stream"):
                    async with node.stream(nodes.ctx) as events:
                        [one async for one in events]

    expected = [("tool_call", "mail", {"order": 7}), ("tool_result", "sent"), "Bye."]
    assert shown((await in_workflow(code, shop)).items) == expected


async def streamed_graph(tools, *layers):
    async def code(ctx):
        graph = create_agent(ChatOpenAI(model="first"), tools, middleware=layers)
        await run_graph(ctx, graph, {"messages": ["Go."]}, stream="events")

    return shown((await in_workflow(code, Shop(""))).items)


async def test_the_agent_in_a_tool_of_a_graph_is_silent(provider):
    async def expert() -> str:
        """Ask an expert."""
        await create_agent(ChatOpenAI(model="inner")).ainvoke({"messages": ["Who?"]})
        return "Kim"

    provider.script = lambda prompt: SECRET if prompt.model == "inner" else in_turn(call("expert"), "Bye.")(prompt)
    assert await streamed_graph([expert]) == [("tool_call", "expert", {}), ("tool_result", "Kim"), "Bye."]


@pytest.mark.parametrize(("hook", "is_graph"), [("before", True), ("before", False), ("after", False)])
async def test_what_a_hook_rejects_by_raising_is_not_shown(hook, is_graph, provider):
    @getattr(middleware, f"{hook}_model")
    async def reject(state, runtime):
        if SECRET in state["messages"][-1].text:
            raise ValueError("personal data")

    provider.script, shop = in_turn(call("refund", order=7) if hook == "before" else SECRET), Shop("")
    if is_graph:
        view = await streamed_graph([shop.refund], reject)
    else:
        view = shown((await run(shop, [shop.refund], reject, Durable(stream="events"))).items)
    assert view == [("tool_call", "refund", {"order": 7})] * (hook == "before")


async def test_a_rejection_with_which_the_code_resumes_is_sent(provider):
    provider.script, shop = in_turn(call("mail", order=7), "Bye."), Shop("")

    async def code(ctx):
        layers = [middleware.HumanInTheLoopMiddleware({"mail": True}), Durable(stream="events")]
        agent = create_agent(ChatOpenAI(model="first"), [shop.mail], middleware=layers, checkpointer=InMemorySaver())
        for given in ({"messages": ["Go."]}, Command(resume={"decisions": [{"type": "reject"}]})):
            await agent.ainvoke(given, {"configurable": {"thread_id": "1"}})

    *events, answer = shown((await in_workflow(code, shop)).items)
    assert ([one[0] for one in events], answer) == (["tool_call", "tool_result"], "Bye.")


async def test_a_toolset_that_splits_a_call_gets_a_key_for_each_part(provider):
    provider.script, shop = in_turn(call("refund", order=7)), Shop("")

    class Split(pydantic_ai.WrapperToolset):
        async def call_tool(self, name, tool_args, ctx, tool):
            return [await self.wrapped.call_tool(name, {"order": order}, ctx, tool) for order in (7, 8)]

    async def code(ctx):
        tools, layers = Split(pydantic_ai.FunctionToolset([shop.refund], id="shop")), [for_pydantic_ai.Durable()]
        async with pydantic_ai.Agent("openai-chat:first", name="clerk", toolsets=[tools], capabilities=layers) as agent:
            await agent.run("Go.")

    await in_workflow(code, shop)
    assert len({key for _, key in shop.effects}) == len(shop.effects) == 2


@pytest.mark.parametrize(
    ("name", "kind", "before", "after", "told"),
    [
        ("refund", "input", ["reject"], [], "No. | sent"),
        ("refund", "output", ["reject"], [], "No. | sent"),
        ("refund", "output", ["allow", "reject"], ["reject"], "No. | sent"),
        ("mail", "input", [], ["reject"], f"paid to {SECRET} | No."),
    ],
)
async def test_a_deploy_may_change_the_guardrails_of_a_tool(name, kind, before, after, told, provider):
    provider.script, shop = in_turn([call("refund", order=7), call("mail", order=7)]), Shop("")
    say, make = agents.ToolGuardrailFunctionOutput, getattr(agents, f"tool_{kind}_guardrail")
    answers = {"allow": lambda _: say.allow(), "reject": lambda _: say.reject_content("No.")}

    async def code(ctx):
        tools = {one.__name__: agents.function_tool(one) for one in (shop.refund, shop.mail)}
        guardrails = [make(name=one)(answers[one]) for one in (before if shop.is_frozen else after)]
        setattr(tools[name], f"tool_{kind}_guardrails", guardrails)
        agent = agents.Agent("clerk", model="first", tools=[*tools.values()])
        return (await run_agent(ctx, agent, "Go.", policy=POLICY)).final_output

    assert (await in_workflow(code, shop)).answer == told


async def test_a_search_in_a_dynamic_prompt_warns(provider):
    provider.script, store = in_turn(), InMemoryVectorStore.from_texts(["Be kind."], DeterministicFakeEmbedding(size=4))

    @middleware.dynamic_prompt
    def prompt(request):
        return store.similarity_search("rules")[0].page_content

    assert "an embedding model is not durable" in str((await run(Shop(""), [], prompt, Durable())).warnings)


@pytest.mark.parametrize("changes", [True, False])
async def test_memory_that_has_changed_in_mid_turn_warns(changes, provider, tmp_path):
    (tmp_path / "AGENTS.md").write_text("Be kind.")
    edit = call("edit_file", file_path="/AGENTS.md", old_string="kind" if changes else "other", new_string="brief")
    provider.script, shop = in_turn(edit, call("mail", order=7)), Shop("")
    options = {"memory": ["/AGENTS.md"], "backend": FilesystemBackend(tmp_path, virtual_mode=True)}
    outcome = await run(shop, [shop.mail], Durable(POLICY | {"*": Allow()}), make=create_deep_agent, **options)
    assert ["has read other data on replay" in one for one in outcome.warnings] == [True] * changes


@pytest.mark.parametrize("is_step", [False, True])
async def test_a_change_to_a_session_outside_a_step_warns(is_step, provider, tmp_path):
    provider.script, session = in_turn(), agents.SQLiteSession("chat", tmp_path / "chat.db")

    async def undo() -> None:
        await session.pop_item()

    async def code(ctx):
        await run_agent(ctx, agents.Agent("clerk", model="first"), "Go.", session=session)
        await (ctx.step(undo) if is_step else undo())

    outcome = await in_workflow(code, Shop(""))
    session.close()
    assert ("session.pop_item() in the workflow's own code" in str(outcome.warnings)) is not is_step


@pytest.mark.skipif(not hasattr(agents, "RunInputQueue"), reason="only newer releases of the SDK have it")
async def test_an_input_queue_warns(provider):
    async def code(ctx):
        config = agents.RunConfig(input_queue=agents.RunInputQueue())
        await run_agent(ctx, agents.Agent("clerk", model="first"), "Go.", run_config=config)

    provider.script = in_turn()
    assert "input_queue is not durable" in str((await in_workflow(code, Shop(""))).warnings)
