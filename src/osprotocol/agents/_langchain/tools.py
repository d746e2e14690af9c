"""The call of a LangChain tool as a step, with all that it does to its graph besides returning a result."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from typing import Any, TypeAlias
from uuid import UUID
from weakref import WeakKeyDictionary

from langchain.agents.middleware import ToolCallRequest
from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langchain_core.tools import ToolException
from langchain_core.tracers.context import register_configure_hook
from langchain_core.utils.pydantic import model_json_schema
from langgraph.constants import CONFIG_KEY_CHECKPOINTER
from langgraph.errors import GraphInterrupt, ParentCommand
from langgraph.runtime import Runtime
from langgraph.types import Command, interrupt
from pydantic import ValidationError

from osprotocol._foundation.ids import random_uuid
from osprotocol.agents._hosted import StepSettings, agent_step, as_step, exposing
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langchain.events import Events, add_event
from osprotocol.agents._langchain.graphs import FROM_GRAPH
from osprotocol.agents._langchain.model import step_name_of
from osprotocol.agents._langgraph.answers import current_answers
from osprotocol.agents._langgraph.config import SEND, options_of, own_options, own_writes
from osprotocol.agents._langgraph.functions import function_of
from osprotocol.agents._langgraph.handover import handover
from osprotocol.agents._langgraph.keys import Calls, Visit
from osprotocol.agents._langgraph.nested_nodes import stopping_nested_nodes
from osprotocol.agents._langgraph.scratch import Scratch
from osprotocol.agents._langgraph.servers import server_of
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.steps import never_repeated
from osprotocol.agents._langgraph.store import StepStore, noting_writes
from osprotocol.agents._langgraph.threads import Thread
from osprotocol.agents._langgraph.usage import metering
from osprotocol.agents._langgraph.values import GraphValues, WithEffects
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import asks_to_pause
from osprotocol.agents._mcp_sessions import call_on, note_finished_call
from osprotocol.context import Context, current_context, current_step
from osprotocol.errors import WorkflowDefinitionError

Result: TypeAlias = ToolMessage | Command[Any]
Handler: TypeAlias = Callable[[ToolCallRequest], Awaitable[Result]]

_VALUES = GraphValues()
_interrupted: WeakKeyDictionary[Context, dict[str, list[Visit]]] = WeakKeyDictionary()
"""The calls of one pass that wait for an answer."""


class _HandledError(Exception):
    """The last attempt of a tool has failed, and the tool or a middleware has made a result of its error."""

    def __init__(self, outcome: dict[str, Any]) -> None:
        self.outcome = outcome


class ToolStep(WithEffects):
    """One try of a call, and the codec of its step."""

    def __init__(self, request: ToolCallRequest, handler: Handler, settings: StepSettings) -> None:
        self._request, self._handler, self._handover = request, handler, handover.get()
        self._settings = never_repeated(settings) if self._handover and self._handover.at_most_once else settings
        self._events = Events(request.runtime.config)
        self._sent: list[Any] = []
        self._writes: list[Any] = []
        super().__init__(events=self._events.stored, sent=self._sent, writes=self._writes)
        self._handled: tuple[Exception, dict[str, Any]] | None = None
        self._interrupt: GraphInterrupt | None = None
        self._is_replayed = True
        self._options = options_of(request.runtime.config)

    async def run(self, content: Any, enter: Callable[[], None]) -> Result:
        """The result of a try. `content` tells the call from another agent's; `enter` gives the step its key."""
        runtime, call = self._request.runtime, self._request.tool_call
        name = step_name_of(runtime.config.get("metadata"), call["name"])
        identity, interrupted = (
            {"id": call["id"], "arguments": call["args"]},
            _interrupted.setdefault(current_context(), {}),
        )
        place = digest_of([name, identity, content, runtime.config["configurable"].get("thread_id")])
        visit = interrupted[place].pop(0) if interrupted.get(place) else Visit()
        visit.prepare(name, identity, content)
        try:
            with exposing() as expose:
                found = await as_step(
                    name,
                    identity,
                    partial(self._execute, enter, visit, expose),
                    codec=self,
                    settings=self._settings,
                    raises=(Exception,),
                    shared=_live_objects(runtime),
                    content=content,
                    user_call=self._user_call() if "limit" in self._settings else None,
                )
        except _HandledError as handled:
            found = handled.outcome
        except Exception:
            await self._replay()
            raise
        await self._replay()
        note_finished_call(server_of(self._request.tool))
        if not isinstance(found, dict) or not found.keys() & {"result", "interrupt", "parent"}:
            return ToolMessage(str(found), tool_call_id=call["id"], name=call["name"])  # a person said what it gave
        visit.load(found)
        if found.get("sent"):  # as earlier releases stored them
            self._options[SEND](found["sent"])
        if "parent" in found:
            raise ParentCommand(found["parent"])
        if "interrupt" in found:
            interrupted.setdefault(place, []).append(visit)
        if (answers := current_answers.get()) is not None:
            answers.is_checked = True  # by the step, which alone knows the answers that it has used
        if self._interrupt is not None:
            raise self._interrupt
        while "interrupt" in found:  # uses up the answers that the tool had, and stops where the tool stopped
            interrupt(found["interrupt"], response_schema=found["schema"])
        result: Result = found["result"]
        return result

    def _user_call(self) -> UserCall:
        tool, call, runtime = self._request.tool, self._request.tool_call, self._request.runtime
        model: Any = None if tool is None else tool.tool_call_schema
        schema = model if model is None or isinstance(model, dict) else model_json_schema(model)
        injected = {"runtime": runtime, "config": runtime.config, "state": runtime.state}
        return UserCall(call["name"], function_of(tool), (), call["args"], schema, injected)

    def dump_error(self, error: Exception) -> Any:
        if self._handled is not None and self._handled[0] is error:
            return self.dump(self._handled[1])
        return super().dump_error(error)

    def load_error(self, data: Any) -> Exception:
        return super().load_error(data) if "error" in data else _HandledError(self.load(data))

    async def _execute(self, enter: Callable[[], None], visit: Visit, expose: Callable[[], None]) -> dict[str, Any]:
        self._is_replayed, self._handled = False, None
        if (answers := current_answers.get()) is not None:
            visit.guard.unused = answers.unused
        has_retries = bool(self._settings.get("retry"))
        errors = _Errors() if has_retries or self._settings.get("limit") else None
        try:
            with (
                stopping_nested_nodes(),
                self._keyed(enter, visit),
                self._events.recording(expose),
                noting_writes(self._writes),
                self._noting_messages(),
                self._observed(errors, expose) as request,
            ):
                result = await call_on(server_of(request.tool), partial(self._handler, request))
        except ParentCommand as jump:
            return {"parent": jump.args[0]}
        except GraphInterrupt as stop:
            if getattr(stop, FROM_GRAPH, False):
                problem = "runs an agent that stops at an interrupt; name it in Durable(agents=[...])"
                raise WorkflowDefinitionError(self._request.tool_call["name"], problem) from None
            if answers is not None:
                answers.check()
            self._interrupt, (asked,) = stop, stop.args[0]
            return {"interrupt": asked.value, "schema": asked.response_schema, **visit.dump()}
        outcome = {"result": _with_id(result), **visit.guard.dump(is_interrupted=False)}
        if errors is not None and errors.last is not None and (has_retries or asks_to_pause(errors.last)):
            self._handled = errors.last, outcome
            raise errors.last
        return outcome

    @contextmanager
    def _keyed(self, enter: Callable[[], None], visit: Visit) -> Iterator[None]:
        """Give the step its key. In `run_graph`, the tools and models that it calls count as they do in a node."""
        if self._handover is None:
            enter()
            visit.enter()
            yield
            return
        key = self._handover.key
        agent_step().use_keys(lambda: key)
        enter()
        with Calls(visit, {}).keyed(), metering(current_step()):
            yield

    @contextmanager
    def _observed(self, errors: _Errors | None, expose: Callable[[], None]) -> Iterator[ToolCallRequest]:
        """The request, with a runtime that notes what the tool sends. LangGraph makes the config for this one call."""
        runtime = self._request.runtime
        before = runtime.config["configurable"]

        def send(writes: list[tuple[str, Any]]) -> None:
            if own := own_writes(writes):
                self._sent.append({"kind": "state", "data": _VALUES.dump(own)})
            before[SEND](writes)

        def write(chunk: Any) -> None:
            expose()
            add_event(self._sent, "custom", chunk)
            runtime.stream_writer(chunk)

        def emit(delta: Any) -> None:
            if self._events.has_listeners:
                add_event(self._events.stored, "delta", delta, run=None)
            runtime.emit_output_delta(delta)

        runtimes = {key: one.override(stream_writer=write) for key, one in before.items() if isinstance(one, Runtime)}
        require_internal(runtimes, "langgraph", "the Runtime in the config of a task")
        saver = self._saver_for_graphs(before.get(CONFIG_KEY_CHECKPOINTER))
        request = self._request.override(runtime=replace(runtime, stream_writer=write))
        request.runtime.emit_output_delta = emit
        runtime.config["configurable"] = {**before, **runtimes, SEND: send, CONFIG_KEY_CHECKPOINTER: saver}
        token = _errors.set(errors)
        try:
            yield request if errors is None else request.override(tool=errors.watching(request.tool))
        finally:
            _errors.reset(token)
            runtime.config["configurable"] = before

    def _saver_for_graphs(self, saver: Any) -> Any:
        """The checkpointer of the graphs that the tool calls."""
        if isinstance(saver, Scratch):
            return None if self._handover is None else Scratch()  # they inherit a `durability` that needs one
        return saver.saver if isinstance(saver, Thread) else saver

    @contextmanager
    def _noting_messages(self) -> Iterator[None]:
        """Note what the tool changes in the conversation in place. `as_step` watches no objects of libraries."""
        messages = self._request.runtime.state["messages"]
        before = [(one, dict(getattr(one, "__dict__", {}))) for one in messages]
        try:
            yield
        finally:
            changed = [
                [index, one, index < len(before) and one is before[index][0]]
                for index, one in enumerate(messages)
                if index >= len(before)
                or one is not before[index][0]
                or getattr(one, "__dict__", {}) != before[index][1]
            ]
            if changed or len(messages) != len(before):
                self._sent.append(
                    {"kind": "messages", "data": _VALUES.dump({"changed": changed, "size": len(messages)})}
                )

    async def _replay(self) -> None:
        if not self._is_replayed:
            return
        runtime = self._request.runtime
        for effect in self._sent:
            data = _VALUES.load(effect["data"])
            if effect["kind"] == "state":
                self._options[SEND](data)
            elif effect["kind"] == "messages":
                _change(runtime.state["messages"], **data)
            else:
                runtime.stream_writer(data)
        await self._events.replay(runtime.emit_output_delta)
        if isinstance(runtime.store, StepStore):
            await runtime.store.restore(self._writes)


def _live_objects(runtime: Any) -> dict[str, Any]:
    """What a tool can change in place so that the graph sees it."""
    state = runtime.state if isinstance(runtime.state, dict) else {}
    found = {
        "context": runtime.context,
        **{f"state.{name}": one for name, one in state.items() if name != "messages"},
        **{f"configurable.{name}": one for name, one in own_options(runtime.config).items()},
    }
    return {name: one for name, one in found.items() if not isinstance(one, str | int | float | None)}


def _change(messages: list[Any], changed: list[Any], size: int) -> None:
    del messages[size:]
    for index, message, is_edited in changed:
        if is_edited:
            vars(messages[index]).update(vars(message), id=messages[index].id)
        else:
            messages[index : index + 1] = [message]


def _with_id(result: Any) -> Any:
    """The graph would give a message another random id on each pass."""
    update = result.update if isinstance(result, Command) else None
    messages = update.get("messages") if isinstance(update, dict) else None
    for message in messages if isinstance(messages, list) else [result]:
        if isinstance(message, ToolMessage) and message.id is None:
            message.id = random_uuid()
    return result


class _Errors(BaseCallbackHandler):
    """Sees the error of a tool before the tool or a middleware makes a message of it.

    Attributes:
        last: with which the tool ended. Arguments that do not fit are none: another attempt would have the same.
    """

    run_inline = True

    def __init__(self) -> None:
        self.last: Exception | None = None
        self._running: UUID | None = None

    def watching(self, tool: Any) -> Any:
        """The tool, or a copy if it handles its errors itself: LangChain has no callback for those."""
        handle = tool and tool.handle_tool_error

        def note(error: ToolException) -> Any:
            self.last = error
            if handle is True:
                return error.args[0] if error.args else "Tool execution error"
            return handle(error) if callable(handle) else handle

        return tool.model_copy(update={"handle_tool_error": note}) if handle else tool

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: UUID, **kwargs: Any) -> None:
        if self._running is None:  # else the tool calls another one
            self._running, self.last = run_id, None

    def on_tool_end(self, output: Any, *, run_id: UUID, **kwargs: Any) -> None:
        if run_id == self._running:
            self._running = None

    def on_tool_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        if run_id == self._running:
            self._running = None
            self.last = error if isinstance(error, Exception) and not isinstance(error, ValidationError) else None


_errors: ContextVar[_Errors | None] = ContextVar("osprotocol_langchain_errors", default=None)
register_configure_hook(_errors, inheritable=False)
