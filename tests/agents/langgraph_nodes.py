"""Agents with `Durable` as nodes of `run_graph`: their scripted model, their graph and their workflow."""

from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain_core.messages import AIMessage, ToolMessage
from langgraph.graph import START, MessagesState, StateGraph

from osprotocol import workflow
from osprotocol.agents.langgraph import run_graph
from tests.agents.langchain_model import Scripted, calls

GO = {"messages": [("user", "Go.")]}


def in_turns(*wanted):
    """A model that makes these calls, all with one id, and then repeats the last result."""
    return Scripted(
        script=lambda turn, said: calls(("id", *wanted[turn])) if wanted[turn:] else AIMessage(said[-1].text)
    )


def flow_of(graph, **options):
    @workflow(name="graph-desk")
    async def flow(ctx) -> str:
        return (await run_graph(ctx, graph, GO, {"configurable": {"thread_id": "1"}}, **options))["messages"][-1].text

    return flow


@wrap_tool_call
async def errors_as_text(request, handler):
    try:
        return await handler(request)
    except Exception as error:  # noqa: BLE001 - as in LangChain's manual
        return ToolMessage(str(error), tool_call_id=request.tool_call["id"])


def graph_of(model, tools, *middleware):
    agent = create_agent(model, tools, middleware=middleware)
    return StateGraph(MessagesState).add_node("clerk", agent).add_edge(START, "clerk").compile()


def paying(pay, *middleware):
    return flow_of(graph_of(in_turns(("pay", {})), [pay], *middleware))
