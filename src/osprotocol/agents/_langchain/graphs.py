"""Gives a graph that hosted code calls a checkpointer and a store whose calls are steps.

LangGraph reads the thread and writes the input to it before any middleware runs, and has no hook there. So `install`
wraps the public methods of its graphs. Everywhere but in hosted code, they do what they did. The user's graph stays as
it is: the call runs on a copy.
"""

from __future__ import annotations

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

from osprotocol.agents._hosted import is_hosted, is_old_journal, running_step, wait_for_exposed, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langchain.agents import turn_of, with_turn
from osprotocol.agents._langchain.model import content_of
from osprotocol.agents._langgraph.answers import matching_nodes
from osprotocol.agents._langgraph.interrupts import answers_to
from osprotocol.agents._langgraph.scratch import Scratch
from osprotocol.agents._langgraph.state import message_keys, with_input_ids
from osprotocol.agents._langgraph.stopping import save_stopped
from osprotocol.agents._langgraph.store import StepStore
from osprotocol.agents._langgraph.threads import OwnSaver, Thread
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.workflow import OwnCode, running

FROM_GRAPH = "osprotocol_from_graph"
"""The attribute of an interrupt that a graph in a step has raised."""


@cache
def install() -> None:
    """Wrap the methods, once."""
    wrappers = {"ainvoke": _invoking, "astream": _streaming, "abulk_update_state": _updating, "update_state": _blocking}
    wrappers |= {"aget_state": _reading, "aget_state_history": _listing}
    for name, wrap in (wrappers | {"get_state": _blocking, "get_state_history": _blocking}).items():
        require_internal(hasattr(Pregel, name), "langgraph", f"Pregel.{name}")
        setattr(Pregel, name, wrap(getattr(Pregel, name)))


class _GraphCall:
    """One call of a graph in hosted code.

    Attributes:
        graph: the copy on which it runs.
        thread: stands for the user's checkpointer.
    """

    def __init__(self, graph: Pregel, config: Any, given: Any = None) -> None:
        self._config = config
        self._content = content_of_input(given)
        self._rounds = 0
        self._scratch = Scratch() if graph.checkpointer is None else None
        self.thread: Thread | None = None
        if isinstance(graph.checkpointer, BaseCheckpointSaver) and not is_old_journal():
            self.thread = Thread(graph.checkpointer, deltas_of(graph), self._content)
        saver = self.thread or self._scratch or graph.checkpointer
        self.graph = graph.copy({"checkpointer": saver, "store": graph.store and StepStore(graph.store)})
        self.graph = with_turn(self.graph, self._content)
        self.graph.__dict__[_IS_COPY] = True

    def options(self, given: dict[str, Any]) -> dict[str, Any]:
        """The config and the options for the graph. One without a checkpointer needs a checkpoint only at its end."""
        if self._scratch is None:
            return {**given, "config": self._config}
        config = self._config or {}
        place = {"checkpoint_ns": "", **(config.get("configurable") or {})}  # a checkpointer requires one such key
        return {**given, "config": {**config, "configurable": place}, "durability": "exit"}

    async def prepared(self, given: Any) -> Any:
        """The input. Its messages get ids that each pass agrees on, since the thread will know them by these."""
        if self.thread is None:
            return given
        place = _configurable_of(self.graph, self._config)
        if "thread_id" in place:  # else LangGraph says what is missing
            await self.thread.aget_tuple({"configurable": {**place, "thread_id": str(place["thread_id"])}})
            given = with_input_ids(given, message_keys(self.graph), str(self.thread.id))
        if self.thread.questions:
            self.graph.nodes = matching_nodes(self.graph)
        return self.thread.resuming(given)

    async def ended(self) -> Command[Any] | None:
        """The graph has returned. Gives the input with which it continues, if people have answered its interrupts."""
        if self._scratch is not None and (interrupts := self._scratch.take_interrupts()):
            self._rounds += 1
            if not is_old_journal():
                self.graph.nodes = matching_nodes(self.graph)
                return Command(resume=await answers_to(interrupts, self._rounds, self._content, ApprovalConfig()))
            warn("an agent stopped at an interrupt, and nobody is asked, since an earlier release began its call")
        await self.save()
        if self.thread is not None and self.thread.interrupts:
            warn(
                "an agent with a checkpointer stopped at an interrupt, and nobody is asked unless your code does it "
                "and resumes the agent; to let the run ask, use Ask() in the policy of Durable instead"
            )
        return None

    async def save(self, *, has_failed: bool = False) -> str | None:
        """Write the thread. Returns the id of its last checkpoint."""
        return None if self.thread is None else await self.thread.save(has_failed=has_failed)


_IS_COPY = "_osprotocol_copy"


def _applies(graph: Pregel, config: Any) -> bool:
    """Whether hosted code calls a graph of the user that does not get its checkpointer from another one."""
    if not is_hosted() or _IS_COPY in graph.__dict__ or isinstance(graph.checkpointer, OwnSaver | Thread):
        return False
    place = _configurable_of(graph, config)
    is_nested = CONFIG_KEY_CHECKPOINTER in ensure_config()["configurable"] and not place.get("thread_id")
    return not is_nested and CONFIG_KEY_CHECKPOINTER not in place


def _configurable_of(graph: Pregel, config: Any) -> dict[str, Any]:
    return {
        key: one for part in (graph.config, config) for key, one in ((part or {}).get("configurable") or {}).items()
    }


def deltas_of(graph: Pregel) -> list[str]:
    """The names of a graph's delta channels, for `Thread`."""
    for name, channel in graph.channels.items():
        if type(channel).__name__ == "TranscriptChannel":  # it has no public interface
            advice = "use add_messages or a DeltaChannel"
            raise WorkflowDefinitionError(name, f"is a TranscriptChannel, whose thread a run cannot store; {advice}")
    return [name for name, channel in graph.channels.items() if isinstance(channel, DeltaChannel)]


def content_of_input(given: Any) -> Any:
    """What a call of a graph is about, without the random ids of its messages."""
    if isinstance(given, BaseMessage):
        return content_of([given])
    if isinstance(given, dict):
        return {str(key): content_of_input(one) for key, one in given.items()}
    if isinstance(given, list | tuple):
        return list(map(content_of_input, given))
    return given if isinstance(given, str | int | float) else None


def _invoking(invoke: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(invoke)
    async def ainvoke(self: Pregel, input: Any, config: Any = None, **options: Any) -> Any:
        if not _applies(self, config):
            try:
                return await invoke(self, input, config, **options)
            except GraphInterrupt as stop:
                setattr(stop, FROM_GRAPH, running_step() is not None)
                raise
        call = _GraphCall(self, config, input)
        given = await call.prepared(input)
        while True:
            try:
                result = await invoke(call.graph, given, **call.options(options))
            except asyncio.CancelledError:
                await save_stopped(call.graph)
                raise
            except Exception:
                await call.save(has_failed=True)
                raise
            if (given := await call.ended()) is None:
                return result

    return ainvoke


def _streaming(stream: Callable[..., Any]) -> Callable[..., Any]:
    async def chunks(graph: Pregel, input: Any, config: Any, options: dict[str, Any]) -> AsyncIterator[Any]:
        call = _GraphCall(graph, config, input)
        given, thread = await call.prepared(input), call.thread
        while True:
            try:
                async with aclosing(in_turn(call.graph, given, **call.options(options))) as source:
                    async for chunk in source:
                        if thread is not None:
                            thread.suspend()
                        try:
                            yield chunk
                        except GeneratorExit:
                            await wait_for_exposed()
                            raise
                        if thread is not None:
                            thread.proceed()
            except GeneratorExit:  # this may be long after the code went on, so it can be no step
                if thread is not None:
                    await thread.write_unfinished()
                raise
            except asyncio.CancelledError:
                await save_stopped(call.graph)
                raise
            except Exception:
                await call.save(has_failed=True)
                raise
            if (given := await call.ended()) is None:
                return

    async def in_turn(graph: Pregel, input: Any, config: Any, **options: Any) -> AsyncGenerator[Any]:
        graph = graph if turn_of(graph) else with_turn(graph, content_of_input(input))
        with turn.ending() if (turn := turn_of(graph)) else nullcontext():
            async with aclosing(stream(graph, input, config, **options)) as source:
                async for chunk in source:
                    yield chunk

    @wraps(stream)
    async def astream(self: Pregel, input: Any, config: Any = None, **options: Any) -> AsyncIterator[Any]:
        if _applies(self, config):
            source = chunks(self, input, config, options)
        else:
            source = (in_turn if is_hosted() or running_step() else stream)(self, input, config, **options)
        async with aclosing(source):  # type: ignore[type-var]
            async for chunk in source:
                yield chunk

    return astream


def _with_thread(graph: Pregel, config: Any) -> _GraphCall | None:
    has_thread = isinstance(graph.checkpointer, BaseCheckpointSaver)
    if has_thread and isinstance(running.get(), OwnCode) and not is_hosted():
        _warn_of_access()
    return _GraphCall(graph, config) if has_thread and _applies(graph, config) else None


def _reading(read: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(read)
    async def aget_state(self: Pregel, config: Any, **options: Any) -> Any:
        call = _with_thread(self, config)
        return await read(self if call is None else call.graph, config, **options)

    return aget_state


def _listing(read: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(read)
    async def aget_state_history(self: Pregel, config: Any, **options: Any) -> AsyncIterator[Any]:
        call = _with_thread(self, config)
        async for state in read(self if call is None else call.graph, config, **options):
            yield state

    return aget_state_history


def _updating(update: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(update)
    async def abulk_update_state(self: Pregel, config: Any, *args: Any, **options: Any) -> Any:
        call = _with_thread(self, config)
        saved = await update(self if call is None else call.graph, config, *args, **options)
        if call is None or (id := await call.save()) is None:
            return saved
        return {**saved, "configurable": {**saved["configurable"], "checkpoint_id": id}}

    return abulk_update_state


def _blocking(method: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(method)
    def warning(self: Pregel, *args: Any, **options: Any) -> Any:
        if isinstance(running.get(), OwnCode) and not isinstance(self.checkpointer, OwnSaver):
            _warn_of_access()
        return method(self, *args, **options)

    return warning


def _warn_of_access() -> None:
    warn(
        "this access to the thread of a LangGraph checkpointer is not durable, so each replay repeats it; "
        "use aget_state, aget_state_history or aupdate_state in ctx.host"
    )
