"""`run_graph` for LangGraph: an unchanged graph survives crashes, and its interrupts are requests to people.

`GraphRewriter` (`_langgraph/nodes.py`) copies the graph and wraps each node in a step. The copy runs in `ctx.host`. A
replay invokes it again from the start, and the nodes return their recorded results. When LangGraph stops at an
``interrupt()`` or a breakpoint, the loop in this module asks a person and invokes the graph again.

LangGraph can resume a graph only from a checkpointer. A graph without one gets a `ScratchSaver`, which lives in memory
for one pass. The user's own checkpointer is wrapped in a `ThreadSaver`, which reads and writes it in steps. A *thread*
is LangGraph's word for the checkpoints of one conversation.

`run_graph` validates its options, rewrites the graph, and hosts its inner function `drive`, which calls `finish`.
"""

import asyncio
from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Any

from osprotocol._foundation.extras import require_extra
from osprotocol._runtime.adapters import about, as_first_seen

require_extra("langgraph", "osprotocol.agents.langgraph")

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.pregel import Pregel
from langgraph.types import Command, GraphOutput, Interrupt

from osprotocol._definition.options import approval_config
from osprotocol._values.identity.copies import Copier
from osprotocol.agents._langchain.graphs import content_of_input, delta_channels_of
from osprotocol.agents._langchain.warnings import is_in_run_graph
from osprotocol.agents._langgraph.interrupts import ask_for_answers
from osprotocol.agents._langgraph.nodes import GraphRewriter
from osprotocol.agents._langgraph.scratch import ScratchSaver
from osprotocol.agents._langgraph.sending import GraphTranscript
from osprotocol.agents._langgraph.state import message_keys, with_input_ids
from osprotocol.agents._langgraph.steps import GraphRun
from osprotocol.agents._langgraph.stopping import save_stopped
from osprotocol.agents._langgraph.threads import ThreadSaver
from osprotocol.agents._streaming import Stream
from osprotocol.context import Context
from osprotocol.errors import InvalidOptionError, OSProtocolError

__all__ = ["run_graph"]


async def run_graph(
    ctx: Context,
    graph: Pregel[Any, Any, Any, Any],
    input: Any,
    config: RunnableConfig | None = None,
    *,
    at_most_once: Collection[str] = (),
    approvers: Sequence[str] | None = None,
    timeout: float | timedelta | None = None,
    stream: Stream = False,
    **options: Any,
) -> Any:
    """Run a graph in a workflow, and return its output. Use it there instead of ``graph.ainvoke(input, config)``.

    Each node, conditional edge and task is a step of the run, even in subgraphs. An ``interrupt()`` waits for a
    person's input, and a breakpoint for an approval. The graph needs no checkpointer.

    A conditional edge is the step ``NODE.route``. Each attempt of a ``RetryPolicy`` is a step, and each delay a durable
    sleep. The code of an entrypoint itself runs again on replay. A node must return data, or a client that it found in
    the state. The sync nodes of all runs share asyncio's default executor, so make slow nodes async.

    Approve and reject answer an ``interrupt()`` that has no schema, or ``response_schema=bool``. If you give them only
    the ID of the run, an open approval gets the vote first. Bulk actions leave interrupts open.

    Args:
        ctx: the context of the workflow.
        graph: a compiled graph, or an entrypoint of the functional API. It is not changed.
        input: as for ``ainvoke``.
        config: as for ``ainvoke``.
        at_most_once: the names of steps, such as ``pay`` or ``SUBGRAPH.pay``. After a crash in one of them, a person
            decides whether it runs again.
        approvers: names of the people or groups who may answer its interrupts and breakpoints, and an `Ask` that names
            none. An empty list is an error. Default: everyone who may answer requests.
        timeout: seconds, or a timedelta, until each of these requests expires. An expired approval counts as rejected.
            Default: never.
        stream: True sends the models' text as parts. ``"events"`` also sends tool calls and their results.
        **options: as for ``ainvoke``, for example `context`. The only `stream_mode` is ``values``.

    Survives a crash: the result of each node and of each call in a ``ToolNode``, routing decisions, and answers.

    Raises:
        InvalidOptionError: the graph is not compiled, `stream_mode` is not ``values``, or `at_most_once` names an
            unknown step.
        InputExpiredError: nobody answered an ``interrupt()`` in time.
        WorkflowDefinitionError: a node asks another question each time it runs.
    """
    if not isinstance(graph, Pregel):
        raise InvalidOptionError("run_graph.graph", f"must be a compiled graph, not {graph!r:.60}; call compile()")
    if options.get("stream_mode", "values") != "values":
        problem = "must be 'values', since a replayed node streams nothing; use stream=, or current_step().send"
        raise InvalidOptionError("run_graph.stream_mode", problem)
    # `rules` says who may answer the graph's requests, and until when. The text names this function in errors.
    rules = approval_config(None, "run_graph", approvers=approvers, timeout=timeout)
    graph_run = GraphRun(
        frozenset([at_most_once] if isinstance(at_most_once, str) else at_most_once),
        GraphTranscript(stream),
        rules,
    )
    rewriter = GraphRewriter(graph_run)
    rewritten = rewriter.rewrite(graph)
    # The tasks of an entrypoint are not known in advance, so the names cannot be checked if there is one.
    if (unknown_names := graph_run.at_most_once - rewriter.step_names) and not rewriter.has_entrypoint:
        problem = (
            f"names {min(unknown_names)!r}, but the steps of the graph are {', '.join(sorted(rewriter.step_names))}"
        )
        raise InvalidOptionError("run_graph.at_most_once", problem)
    has_breakpoints = rewriter.has_breakpoints or any(options.get(f"interrupt_{when}") for when in ("before", "after"))

    # Attach a checkpointer, and run the graph to its end. This is the hosted code.
    async def drive() -> Any:
        is_in_run_graph.set(True)  # No reset is needed: `ctx.host` has a context of its own.
        # LangGraph would give the input's messages new random ids in each pass. Use those of the first pass.
        next_input = with_input_ids(input, message_keys(graph), "")
        if not isinstance(graph.checkpointer, BaseCheckpointSaver):
            # With the durability "sync", LangGraph saves each checkpoint before it runs the next nodes.
            runnable = rewritten.copy({"checkpointer": ScratchSaver(lambda value: Copier().copy(value))})
            return await finish(runnable, next_input, {**options, "durability": "sync"})
        # Delta channels are the state keys whose values LangGraph rebuilds from earlier writes.
        thread = ThreadSaver(graph.checkpointer, delta_channels_of(graph))
        runnable = rewritten.copy({"checkpointer": thread})
        # `ThreadSaver` keeps new checkpoints in memory. Write them to the user's checkpointer however the graph ends.
        try:
            # If the input answers interrupts by id, translate the ids to those that the saved thread has.
            output = await finish(runnable, thread.with_saved_interrupt_ids(next_input), options)
        except asyncio.CancelledError:
            # This also completes the conversation, whose last tool calls may have no results.
            await save_stopped(runnable)
            raise
        except Exception:
            # The flag gives the saving steps another identity, so that a retry of the run does not reuse them.
            await thread.save(has_failed=True)
            raise
        await thread.save()
        return output

    # Invoke `runnable`, the graph's copy with its checkpointer, until it ends or a person rejects a breakpoint.
    async def finish(runnable: Pregel[Any, Any, Any, Any], next_input: Any, options: dict[str, Any]) -> Any:
        call_config = _checkpoint_config(config)
        stop_count = 0
        while True:
            output = await runnable.ainvoke(next_input, call_config, **options)
            # The user's `checkpoint_id` applies only to the first invocation. Later ones resume from the newest
            # checkpoint.
            call_config = _checkpoint_config(config, without="checkpoint_id")
            stop_count += 1
            if interrupts := _interrupts_in(output):
                # Sort by where each interrupt was raised, so that every pass asks in the same order.
                ordered_interrupts = sorted(
                    ((graph_run.location_by_interrupt_id.get(interrupt.id, ""), interrupt) for interrupt in interrupts),
                    key=lambda pair: pair[0],
                )
                # This asks about all interrupts at once, and returns the answers by interrupt id.
                answers = await ask_for_answers(ordered_interrupts, stop_count, content=None, rules=rules)
                next_input = Command(resume=answers)
            elif has_breakpoints and (next_nodes := await _next_nodes(runnable, call_config)):
                approval = await ctx.wait_for_approval(f"Continue with {', '.join(next_nodes)}?", config=rules)
                if not approval.approved:
                    return output
                # With None as its input, LangGraph continues after the breakpoint.
                next_input = None
            else:
                return output

    # A replay uses this content to tell concurrent runs of graphs apart. `as_first_seen` stands for the context as it
    # was at first, before any node changed it.
    with about(
        [graph.name, content_of_input(input), as_first_seen(options.get("context")), (config or {}).get("configurable")]
    ):
        try:
            output = await ctx.host(drive())
        except BaseException as error:
            if isinstance(error, Exception) and not isinstance(error, OSProtocolError):
                # Do not stream the pending tool results: the error may come from a filter that has rejected them.
                graph_run.transcript.skip_results()
            # Stream the tool results that are still known, since the graph will not continue.
            graph_run.transcript.stop()
            raise
    # Tool results are held back while a filter may change them. Stream the last ones.
    graph_run.transcript.flush()
    return output


async def _next_nodes(graph: Pregel[Any, Any, Any, Any], config: RunnableConfig) -> tuple[str, ...]:
    """Return the names of the nodes that the graph would run next. The result is empty if the graph has ended."""
    # A graph that runs with a `ScratchSaver` may have no thread id, so supply a default.
    state = await graph.aget_state({"configurable": {"thread_id": "", **config["configurable"]}})
    return tuple(state.next)


def _interrupts_in(output: Any) -> list[Interrupt]:
    """Return the interrupts at which a graph has stopped, given its output. The list is empty if there are none."""
    if isinstance(output, GraphOutput):
        return list(output.interrupts)
    interrupts = output.get("__interrupt__", ()) if isinstance(output, dict) else ()
    return list({interrupt.id: interrupt for interrupt in interrupts}.values())


def _checkpoint_config(config: RunnableConfig | None, without: str = "") -> RunnableConfig:
    """Return a copy of the user's config that a checkpointer accepts, omitting the configurable key `without`.

    The copy always has ``checkpoint_ns``. The user's config may lack it, since the graph may have had no checkpointer.
    """
    configurable = {key: value for key, value in (config or {}).get("configurable", {}).items() if key != without}
    return {**(config or {}), "configurable": {"checkpoint_ns": "", **configurable}}
