"""`run_graph` for LangGraph: an unchanged graph survives crashes, and its interrupts are requests to people."""

from __future__ import annotations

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
from osprotocol.agents._langchain.graphs import content_of_input, deltas_of
from osprotocol.agents._langchain.warnings import is_in_run_graph
from osprotocol.agents._langgraph.interrupts import answers_to
from osprotocol.agents._langgraph.nodes import Rewriter
from osprotocol.agents._langgraph.scratch import Scratch
from osprotocol.agents._langgraph.sending import GraphTranscript
from osprotocol.agents._langgraph.state import message_keys, with_input_ids
from osprotocol.agents._langgraph.steps import GraphRun
from osprotocol.agents._langgraph.stopping import save_stopped
from osprotocol.agents._langgraph.threads import Thread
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
    approvers: Sequence[str] = (),
    timeout: float | timedelta | None = None,
    stream: Stream = False,
    **options: Any,
) -> Any:
    """Run a graph in a workflow, and return its output. Use it there instead of ``graph.ainvoke(input, config)``.

    Each node, conditional edge and task is a step of the run, even in subgraphs. An ``interrupt()`` waits for a
    person's input, and a breakpoint for an approval. The graph needs no checkpointer.

    Args:
        ctx: the context of the workflow.
        graph: a compiled graph, or an entrypoint of the functional API. It is not changed.
        input: as for ``ainvoke``.
        config: as for ``ainvoke``.
        at_most_once: the names of steps, such as ``pay`` or ``SUBGRAPH.pay``. After a crash in one of them, a person
            decides whether it runs again.
        approvers: names of the people or groups who may answer its interrupts and breakpoints, and an `Ask` that names
            none. Default: everyone who may answer requests.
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
    rules = approval_config(None, "run_graph", approvers=approvers or None, timeout=timeout)
    run = GraphRun(
        frozenset([at_most_once] if isinstance(at_most_once, str) else at_most_once), GraphTranscript(stream), rules
    )
    rewriter = Rewriter(run)
    durable = rewriter.graph(graph)
    if (unknown := run.at_most_once - rewriter.names) and not rewriter.has_entrypoint:
        problem = f"names {min(unknown)!r}, but the steps of the graph are {', '.join(sorted(rewriter.names))}"
        raise InvalidOptionError("run_graph.at_most_once", problem)
    has_breakpoints = rewriter.has_breakpoints or any(options.get(f"interrupt_{when}") for when in ("before", "after"))

    async def drive() -> Any:
        is_in_run_graph.set(True)  # in the context of this `ctx.host` alone
        given = with_input_ids(input, message_keys(graph), "")
        if not isinstance(graph.checkpointer, BaseCheckpointSaver):
            own = durable.copy({"checkpointer": Scratch(lambda value: Copier().copy(value))})
            return await finish(own, given, {**options, "durability": "sync"})
        thread = Thread(graph.checkpointer, deltas_of(graph))
        own = durable.copy({"checkpointer": thread})
        try:
            output = await finish(own, thread.resuming(given), options)
        except asyncio.CancelledError:
            await save_stopped(own)
            raise
        except Exception:
            await thread.save(has_failed=True)
            raise
        await thread.save()
        return output

    async def finish(own: Pregel[Any, Any, Any, Any], given: Any, options: dict[str, Any]) -> Any:
        current, rounds = _with_place(config), 0
        while True:
            output = await own.ainvoke(given, current, **options)
            current, rounds = _with_place(config, without="checkpoint_id"), rounds + 1
            if interrupts := _interrupts_in(output):
                asked = sorted(((run.places.get(one.id, ""), one) for one in interrupts), key=lambda pair: pair[0])
                given = Command(resume=await answers_to(asked, rounds, None, rules))
            elif has_breakpoints and (following := await _following(own, current)):
                if not (await ctx.wait_for_approval(f"Continue with {', '.join(following)}?", config=rules)).approved:
                    return output
                given = None
            else:
                return output

    with about(
        [graph.name, content_of_input(input), as_first_seen(options.get("context")), (config or {}).get("configurable")]
    ):
        try:
            output = await ctx.host(drive())
        except BaseException as error:
            if isinstance(error, Exception) and not isinstance(error, OSProtocolError):
                run.transcript.skip_results()  # a filter may have rejected them
            run.transcript.stop()
            raise
    run.transcript.flush()
    return output


async def _following(graph: Pregel[Any, Any, Any, Any], config: RunnableConfig) -> tuple[str, ...]:
    state = await graph.aget_state({"configurable": {"thread_id": "", **config["configurable"]}})
    return tuple(state.next)


def _interrupts_in(output: Any) -> list[Interrupt]:
    if isinstance(output, GraphOutput):
        return list(output.interrupts)
    found = output.get("__interrupt__", ()) if isinstance(output, dict) else ()
    return list({one.id: one for one in found}.values())


def _with_place(config: RunnableConfig | None, without: str = "") -> RunnableConfig:
    """The config of a call with a checkpointer, which may not be the graph's own."""
    place = {key: one for key, one in (config or {}).get("configurable", {}).items() if key != without}
    return {**(config or {}), "configurable": {"checkpoint_ns": "", **place}}
