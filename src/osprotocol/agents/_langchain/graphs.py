"""Makes a graph's use of its checkpointer and its store durable when hosted code calls the graph.

LangGraph reads the *thread*, which is the conversation saved in the checkpointer, and writes the input to it before any
middleware runs. A replay would thus see a changed thread and add the input again. There is no hook at that point, so
`install` patches the public methods of `Pregel`, the base class of all graphs. Outside runs, they work as before.

In hosted code, each call runs on a copy of the user's graph (`_GraphCall`), with a stand-in checkpointer:

- If the user has a checkpointer, a `ThreadSaver` reads it in a step, keeps new checkpoints in memory, and writes them
  in steps at the end.
- Otherwise a `ScratchSaver` keeps them in memory, so that the run can ask people about an interrupt and then resume the
  graph. Its base class, `TemporarySaver`, marks every in-memory checkpointer that an adapter has made.

A *turn* (`AgentTurn` in `agents.py`) watches the nodes and tool calls in one call of an agent. Only agents with
middleware around their tool calls get a turn.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, nullcontext
from functools import cache, wraps
from typing import Any

from langchain_core.messages import BaseMessage
from langchain_core.runnables import ensure_config
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.constants import CONFIG_KEY_CHECKPOINTER
from langgraph.errors import GraphInterrupt
from langgraph.pregel import Pregel
from langgraph.types import Command

from osprotocol._legacy.agents import is_old_journal
from osprotocol.agents._hosted import is_hosted, running_step, wait_for_exposed, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langchain.agents import turn_of, with_turn
from osprotocol.agents._langchain.model import content_of
from osprotocol.agents._langgraph.answers import matching_nodes
from osprotocol.agents._langgraph.interrupts import ask_for_answers
from osprotocol.agents._langgraph.scratch import ScratchSaver
from osprotocol.agents._langgraph.state import message_keys, with_input_ids
from osprotocol.agents._langgraph.stopping import save_stopped
from osprotocol.agents._langgraph.store import StepStore
from osprotocol.agents._langgraph.threads import TemporarySaver, ThreadSaver
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.workflow import OwnCode, running

FROM_GRAPH_ATTRIBUTE = "osprotocol_from_graph"
"""An attribute of a `GraphInterrupt` that is true if a graph inside a step has raised it. `tools.py` reads it."""


@cache
def install() -> None:
    """Patch the methods of `Pregel`. Further calls do nothing."""
    wrappers = {
        "ainvoke": _wrap_ainvoke,
        "astream": _wrap_astream,
        "abulk_update_state": _wrap_abulk_update_state,
        "update_state": _wrap_sync_method,
        "aget_state": _wrap_aget_state,
        "aget_state_history": _wrap_aget_state_history,
        "get_state": _wrap_sync_method,
        "get_state_history": _wrap_sync_method,
    }
    for name, wrap in wrappers.items():
        require_internal(hasattr(Pregel, name), "langgraph", f"Pregel.{name}")
        setattr(Pregel, name, wrap(getattr(Pregel, name)))


class _GraphCall:
    """One call of a graph in hosted code.

    To execute the graph, call `prepare_input`, then run `graph` with `options`, and then call `finish_or_resume`.
    Repeat the last two while `finish_or_resume` returns an input.

    Attributes:
        graph: the copy on which the call runs.
        thread: the stand-in for the user's checkpointer. It is None if there is no checkpointer, or if an old
            journal has used the checkpointer directly.
        _scratch: the stand-in for a graph without a checkpointer; otherwise None.
        _rounds: how many times the graph has stopped at interrupts.
    """

    def __init__(self, graph: Pregel, config: Any, graph_input: Any = None) -> None:
        self._config = config
        self._content = content_of_input(graph_input)
        self._rounds = 0
        self._scratch = ScratchSaver() if graph.checkpointer is None else None
        self.thread: ThreadSaver | None = None
        if isinstance(graph.checkpointer, BaseCheckpointSaver) and not is_old_journal():
            self.thread = ThreadSaver(graph.checkpointer, delta_channels_of(graph), self._content)
        saver = self.thread or self._scratch or graph.checkpointer
        self.graph = graph.copy({"checkpointer": saver, "store": graph.store and StepStore(graph.store)})
        # A graph that is not an agent comes back unchanged.
        self.graph = with_turn(self.graph, self._content)
        self.graph.__dict__[_IS_COPY_ATTRIBUTE] = True

    def options(self, user_options: dict[str, Any]) -> dict[str, Any]:
        """Return the keyword arguments for running the copy: the user's options and the config.

        With a `ScratchSaver`, LangGraph is told to write a checkpoint only when the graph stops.
        """
        if self._scratch is None:
            return {**user_options, "config": self._config}
        config = self._config or {}
        # With a checkpointer, LangGraph rejects an empty ``configurable``, so add a harmless key.
        configurable = {"checkpoint_ns": "", **(config.get("configurable") or {})}
        return {**user_options, "config": {**config, "configurable": configurable}, "durability": "exit"}

    async def prepare_input(self, graph_input: Any) -> Any:
        """Read the thread, and return the input for the copy.

        The input's messages get ids that are the same in every pass, because the thread will know them by those ids.
        """
        if self.thread is None:
            return graph_input
        configurable = _configurable_of(self.graph, self._config)
        if "thread_id" in configurable:  # Without an id, LangGraph raises its own error later.
            # The read is made for its effects: it sets `thread.id`, and adds to `thread.questions`.
            await self.thread.aget_tuple(
                {"configurable": {**configurable, "thread_id": str(configurable["thread_id"])}}
            )
            graph_input = with_input_ids(graph_input, message_keys(self.graph), str(self.thread.id))
        # Some thread that this pass has read, perhaps this one, waits at interrupts. `matching_nodes` wraps each node
        # so that an ``interrupt()`` gets only the answer to its own question.
        if self.thread.questions:
            self.graph.nodes = matching_nodes(self.graph)
        return self.thread.with_saved_interrupt_ids(graph_input)

    async def finish_or_resume(self) -> Command[Any] | None:
        """Handle the graph's return. Return the input with which to resume it, or None if the call is over.

        Without a checkpointer of the user's, people are asked about any interrupts. With one, the thread is saved, and
        resuming is left to the user's code.
        """
        if self._scratch is not None and (interrupts := self._scratch.take_interrupts()):
            self._rounds += 1
            if not is_old_journal():
                self.graph.nodes = matching_nodes(self.graph)
                return Command(resume=await ask_for_answers(interrupts, self._rounds, self._content, ApprovalConfig()))
            warn("an agent stopped at an interrupt, and nobody is asked, since an earlier release began its call")
        await self.save()
        # These are the interrupts at which this very call has stopped.
        if self.thread is not None and self.thread.interrupts:
            warn(
                "an agent with a checkpointer stopped at an interrupt, and nobody is asked unless your code does it "
                "and resumes the agent; to let the run ask, use Ask() in the policy of Durable instead"
            )
        return None

    async def save(self, *, has_failed: bool = False) -> str | None:
        """Write the new checkpoints to the user's checkpointer, and return the last one's id, or None if none.

        `has_failed` gives the writing steps another identity, so that a retry of the run does not reuse them.
        """
        return None if self.thread is None else await self.thread.save(has_failed=has_failed)


_IS_COPY_ATTRIBUTE = "_osprotocol_copy"
"""The attribute that marks the copy in a `_GraphCall`, so that the patched methods do not copy it again."""


def _needs_copy(graph: Pregel, config: Any) -> bool:
    """Return whether a call of a graph needs a `_GraphCall`.

    It does in hosted code, except if the graph already has a stand-in checkpointer, runs nested in a node of another
    graph whose checkpointer it inherits, or is given a checkpointer in its config.
    """
    if not is_hosted():
        return False
    is_prepared = _IS_COPY_ATTRIBUTE in graph.__dict__ or isinstance(graph.checkpointer, TemporarySaver | ThreadSaver)
    if is_prepared:
        return False
    configurable = _configurable_of(graph, config)
    # `ensure_config` returns the config of the enclosing node, if any. A graph with its own thread id is independent of
    # it.
    is_nested = CONFIG_KEY_CHECKPOINTER in ensure_config()["configurable"] and not configurable.get("thread_id")
    return not is_nested and CONFIG_KEY_CHECKPOINTER not in configurable


def _configurable_of(graph: Pregel, config: Any) -> dict[str, Any]:
    """Return the ``configurable`` of a graph's own config, overridden by that of the call."""
    configurable: dict[str, Any] = {}
    for source in (graph.config or {}, config or {}):
        configurable.update(source.get("configurable") or {})
    return configurable


def delta_channels_of(graph: Pregel) -> list[str]:
    """Return the names of a graph's delta channels, whose values LangGraph rebuilds from earlier writes.

    Raises:
        WorkflowDefinitionError: the graph has a kind of channel that `ThreadSaver` cannot store.
    """
    for name, channel in graph.channels.items():
        if type(channel).__name__ == "TranscriptChannel":  # This class has no public interface.
            advice = "use add_messages or a DeltaChannel"
            raise WorkflowDefinitionError(name, f"is a TranscriptChannel, whose thread a run cannot store; {advice}")
    return [name for name, channel in graph.channels.items() if isinstance(channel, DeltaChannel)]


def content_of_input(value: Any) -> Any:
    """Return a JSON summary of a graph's input, by which a replay distinguishes concurrent calls.

    The random ids of messages are left out, and unknown objects become None.
    """
    if isinstance(value, BaseMessage):
        return content_of([value])
    if isinstance(value, dict):
        return {str(key): content_of_input(element) for key, element in value.items()}
    if isinstance(value, list | tuple):
        return list(map(content_of_input, value))
    return value if isinstance(value, str | int | float) else None


def _wrap_ainvoke(invoke: Callable[..., Any]) -> Callable[..., Any]:
    """Return the replacement for `Pregel.ainvoke`."""

    @wraps(invoke)
    async def ainvoke(self: Pregel, input: Any, config: Any = None, **options: Any) -> Any:
        if not _needs_copy(self, config):
            try:
                return await invoke(self, input, config, **options)
            except GraphInterrupt as stop:
                # With this mark, a tool's step can reject the interrupt of an agent that runs inside the tool.
                setattr(stop, FROM_GRAPH_ATTRIBUTE, running_step() is not None)
                raise
        call = _GraphCall(self, config, input)
        next_input = await call.prepare_input(input)
        while True:
            try:
                result = await invoke(call.graph, next_input, **call.options(options))
            except asyncio.CancelledError:
                # Give each unanswered tool call a result before saving, or providers would reject the thread.
                await save_stopped(call.graph)
                raise
            except Exception:
                await call.save(has_failed=True)
                raise
            if (next_input := await call.finish_or_resume()) is None:
                return result

    return ainvoke


def _wrap_astream(stream: Callable[..., Any]) -> Callable[..., Any]:
    """Return the replacement for `Pregel.astream`, which LangGraph's `ainvoke` calls too."""

    async def chunks(graph: Pregel, input: Any, config: Any, options: dict[str, Any]) -> AsyncIterator[Any]:
        """Stream a call on a copy of the graph, resume it after interrupts, and save its thread.

        The thread is saved however the stream ends: by `finish_or_resume` normally, by `write_unfinished` if the stream
        is abandoned, by `save_stopped` after a cancel, and by `save` after an error.
        """
        call = _GraphCall(graph, config, input)
        next_input = await call.prepare_input(input)
        thread = call.thread
        while True:
            try:
                async with aclosing(in_turn(call.graph, next_input, **call.options(options))) as source:
                    async for chunk in source:
                        if thread is not None:
                            # The code may now read the thread, or never ask for the next chunk. `suspend` pauses
                            # nothing: until `proceed`, another read of the thread first writes our checkpoints.
                            thread.suspend()
                        try:
                            yield chunk
                        except GeneratorExit:
                            # Closing the source cancels its steps. First let those finish whose output the code has
                            # seen.
                            await wait_for_exposed()
                            raise
                        if thread is not None:
                            thread.proceed()
            except GeneratorExit:
                # An abandoned stream may be closed long after the code has moved on, so this write cannot be a step.
                if thread is not None:
                    await thread.write_unfinished()
                raise
            except asyncio.CancelledError:
                await save_stopped(call.graph)
                raise
            except Exception:
                await call.save(has_failed=True)
                raise
            if (next_input := await call.finish_or_resume()) is None:
                return

    async def in_turn(graph: Pregel, input: Any, config: Any, **options: Any) -> AsyncGenerator[Any]:
        """Call the original `astream`, within the graph's turn if it can have one."""
        # The copy in a `_GraphCall` already has its turn. A nested agent, or an agent in a step, gets a turn here.
        if turn_of(graph) is None:
            graph = with_turn(graph, content_of_input(input))
        turn = turn_of(graph)  # This is still None if the graph is not an agent.
        # At the end, `ending` streams the tool results that the turn has held back.
        with nullcontext() if turn is None else turn.ending():
            async with aclosing(stream(graph, input, config, **options)) as source:
                async for chunk in source:
                    yield chunk

    @wraps(stream)
    async def astream(self: Pregel, input: Any, config: Any = None, **options: Any) -> AsyncIterator[Any]:
        if _needs_copy(self, config):
            source = chunks(self, input, config, options)
        elif is_hosted() or running_step():
            source = in_turn(self, input, config, **options)
        else:
            source = stream(self, input, config, **options)
        async with aclosing(source):  # type: ignore[type-var]
            async for chunk in source:
                yield chunk

    return astream


def _call_for_thread_access(graph: Pregel, config: Any) -> _GraphCall | None:
    """Return a `_GraphCall` for a direct access to a graph's thread, or None if the graph is to be used as it is.

    An access from workflow code outside `ctx.host` causes a warning.
    """
    has_thread = isinstance(graph.checkpointer, BaseCheckpointSaver)
    # `OwnCode` means that workflow code is running, and not a step.
    if has_thread and isinstance(running.get(), OwnCode) and not is_hosted():
        _warn_of_access()
    return _GraphCall(graph, config) if has_thread and _needs_copy(graph, config) else None


def _wrap_aget_state(read: Callable[..., Any]) -> Callable[..., Any]:
    """Return the replacement for `Pregel.aget_state`."""

    @wraps(read)
    async def aget_state(self: Pregel, config: Any, **options: Any) -> Any:
        call = _call_for_thread_access(self, config)
        return await read(self if call is None else call.graph, config, **options)

    return aget_state


def _wrap_aget_state_history(read: Callable[..., Any]) -> Callable[..., Any]:
    """Return the replacement for `Pregel.aget_state_history`."""

    @wraps(read)
    async def aget_state_history(self: Pregel, config: Any, **options: Any) -> AsyncIterator[Any]:
        call = _call_for_thread_access(self, config)
        async for state in read(self if call is None else call.graph, config, **options):
            yield state

    return aget_state_history


def _wrap_abulk_update_state(update: Callable[..., Any]) -> Callable[..., Any]:
    """Return the replacement for `Pregel.abulk_update_state`, which `aupdate_state` calls too."""

    @wraps(update)
    async def abulk_update_state(self: Pregel, config: Any, *args: Any, **options: Any) -> Any:
        call = _call_for_thread_access(self, config)
        saved_config = await update(self if call is None else call.graph, config, *args, **options)
        if call is None or (checkpoint_id := await call.save()) is None:
            return saved_config
        # A replay generates a new checkpoint id, so return the id that was really saved.
        return {**saved_config, "configurable": {**saved_config["configurable"], "checkpoint_id": checkpoint_id}}

    return abulk_update_state


def _wrap_sync_method(method: Callable[..., Any]) -> Callable[..., Any]:
    """Return the replacement for a synchronous method, which cannot make steps, and so only warns in workflow code."""

    @wraps(method)
    def warning(self: Pregel, *args: Any, **options: Any) -> Any:
        # A `TemporarySaver` is rebuilt in each pass, so repeating an access to it does no harm.
        if isinstance(running.get(), OwnCode) and not isinstance(self.checkpointer, TemporarySaver):
            _warn_of_access()
        return method(self, *args, **options)

    return warning


def _warn_of_access() -> None:
    warn(
        "this access to the thread of a LangGraph checkpointer is not durable, so each replay repeats it; "
        "use aget_state, aget_state_history or aupdate_state in ctx.host"
    )
