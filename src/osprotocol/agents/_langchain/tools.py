"""Executes one try of a LangChain tool call as a step, and replays its side effects on the graph.

Besides returning a result, a tool can write to the graph's state and store, change messages in place, stream chunks,
jump to a parent graph, or call ``interrupt()``. A replayed step does not run the tool, so `ToolStep` records all of
this with the step's outcome and repeats it. A *try* is one time that middleware passes the call on to `Durable`
(`agents/langchain.py`). Once the policy has allowed the try, `Durable` creates a `ToolStep` and awaits `ToolStep.run`.

After an ``interrupt()``, LangGraph runs the tool again from its start, which is another step. A `Visit`
(`_langgraph/keys.py`) links these steps, so that they have the same idempotency key.
"""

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
from osprotocol.agents._langchain.events import EventRecorder, add_event
from osprotocol.agents._langchain.graphs import FROM_GRAPH_ATTRIBUTE
from osprotocol.agents._langchain.model import step_name_of
from osprotocol.agents._langgraph.answers import current_answers
from osprotocol.agents._langgraph.config import SEND, checked_configurable, state_writes, user_configurable
from osprotocol.agents._langgraph.functions import function_of
from osprotocol.agents._langgraph.handover import current_handover
from osprotocol.agents._langgraph.keys import NodeCalls, Visit
from osprotocol.agents._langgraph.nested_nodes import stopping_nested_nodes
from osprotocol.agents._langgraph.scratch import ScratchSaver
from osprotocol.agents._langgraph.servers import server_of
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.steps import never_repeated
from osprotocol.agents._langgraph.store import StepStore, noting_writes
from osprotocol.agents._langgraph.threads import ThreadSaver
from osprotocol.agents._langgraph.usage import metering
from osprotocol.agents._langgraph.values import EffectsCodec, GraphCodec
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import asks_to_pause
from osprotocol.agents._mcp_sessions import call_checking_session, note_finished_call
from osprotocol.context import Context, current_context, current_step
from osprotocol.errors import WorkflowDefinitionError

Result: TypeAlias = ToolMessage | Command[Any]
Handler: TypeAlias = Callable[[ToolCallRequest], Awaitable[Result]]

_VALUES = GraphCodec()
_interrupted_visits: WeakKeyDictionary[Context, dict[str, list[Visit]]] = WeakKeyDictionary()
"""The visits of the tool calls that wait for the answer to an interrupt, by pass and by a digest of the call."""


class _HandledError(Exception):
    """The stored form of a tool's error that the tool or a middleware had turned into a result.

    The step raises such an error anyway, so that it is retried. If no retry is left, `ToolStep.run` catches this
    exception, and gives the model the result in `outcome`.
    """

    def __init__(self, outcome: dict[str, Any]) -> None:
        self.outcome = outcome


class ToolStep(EffectsCodec):
    """One try of a tool call. The object is also the codec of its step, and so stores the side effects.

    The step's outcome is a dict with one of these keys: ``result``, ``interrupt`` for a question, or ``parent`` for a
    command to the parent graph.

    Args:
        request: the call.
        handler: runs the inner middleware and the tool.
        settings: the options of the step.

    Attributes:
        _handover: the options of `run_graph`, if it has moved this call out of its node's step to wait for
            people or a limit (`_langgraph/handover.py`); otherwise None.
        _events: the callback events.
        _graph_effects: the effects on the graph, in order. Their kinds are ``state``, ``messages``, and ``custom`` for
            a streamed chunk.
        _store_writes: the writes to an in-memory store.
        _handled: the error that the step has raised although it was handled, with the outcome that was made of it.
        _interrupt: the interrupt that the tool has raised in this pass, if any.
        _is_replayed: true unless the step's body has run in this pass.
        _configurable: the task's ``configurable``. Its entry `SEND` is the function that writes to the graph's state.
    """

    def __init__(self, request: ToolCallRequest, handler: Handler, settings: StepSettings) -> None:
        self._request = request
        self._handler = handler
        self._handover = current_handover.get()
        self._settings = never_repeated(settings) if self._handover and self._handover.at_most_once else settings
        self._events = EventRecorder(request.runtime.config)
        self._graph_effects: list[Any] = []
        self._store_writes: list[Any] = []
        super().__init__(events=self._events.stored, sent=self._graph_effects, writes=self._store_writes)
        self._handled: tuple[Exception, dict[str, Any]] | None = None
        self._interrupt: GraphInterrupt | None = None
        self._is_replayed = True
        self._configurable = checked_configurable(request.runtime.config)

    async def run(self, content: Any, enter: Callable[[], None]) -> Result:
        """Execute or replay the step, and return the tool's result, or raise its error or interrupt.

        Args:
            content: data that distinguishes the call from an identical call in another conversation.
            enter: sets the step's idempotency key. The step calls it first; see `CallRecord.next_try`.
        """
        runtime = self._request.runtime
        call = self._request.tool_call
        name = step_name_of(runtime.config.get("metadata"), call["name"])
        identity = {"id": call["id"], "arguments": call["args"]}
        # If the tool runs again after an interrupt, continue its visit.
        visits_by_call = _interrupted_visits.setdefault(current_context(), {})
        call_digest = digest_of([name, identity, content, runtime.config["configurable"].get("thread_id")])
        interrupted_visits = visits_by_call.get(call_digest)
        visit = interrupted_visits.pop(0) if interrupted_visits else Visit()
        visit.prepare(name, identity, content)
        try:
            # The step calls `expose` before workflow code sees any of its output. That code's next operation then waits
            # for the step to end, since a replay has the output only from its record.
            with exposing() as expose:
                outcome = await as_step(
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
            outcome = handled.outcome
        except Exception:
            await self._replay_effects()
            raise
        await self._replay_effects()
        note_finished_call(server_of(self._request.tool))
        if not isinstance(outcome, dict) or not outcome.keys() & {"result", "interrupt", "parent"}:
            # A person has supplied the result of an interrupted step.
            return ToolMessage(str(outcome), tool_call_id=call["id"], name=call["name"])
        # This adopts the stored idempotency key, and stops the run if the tool has ignored a person's answer.
        visit.load(outcome)
        if outcome.get("sent"):  # The writes to the state may be part of the outcome.
            self._configurable[SEND](outcome["sent"])
        if "parent" in outcome:
            raise ParentCommand(outcome["parent"])
        if "interrupt" in outcome:
            visits_by_call.setdefault(call_digest, []).append(visit)
        return self._result_or_interrupt(outcome)

    def _result_or_interrupt(self, outcome: dict[str, Any]) -> Result:
        """Return the result in a step's outcome, or raise its interrupt."""
        # `answers` is set only while a node is resumed after an interrupt; see `_langgraph/answers.py`.
        if (answers := current_answers.get()) is not None:
            # Only the step knows which answers it has used, so the node must not check for unused ones.
            answers.is_checked = True
        if self._interrupt is not None:
            raise self._interrupt
        # Replay the interrupt. Each call uses up an answer that the tool had received, and the last call raises.
        while "interrupt" in outcome:
            interrupt(outcome["interrupt"], response_schema=outcome["schema"])
        result: Result = outcome["result"]
        return result

    def _user_call(self) -> UserCall:
        """Describe the call for the step's limit, whose `key` function gets the tool's arguments."""
        tool = self._request.tool
        call = self._request.tool_call
        runtime = self._request.runtime
        schema: Any = None if tool is None else tool.tool_call_schema
        if schema is not None and not isinstance(schema, dict):
            schema = model_json_schema(schema)  # It is a pydantic model.
        injected = {"runtime": runtime, "config": runtime.config, "state": runtime.state}
        return UserCall(call["name"], function_of(tool), (), call["args"], schema, injected)

    def dump_error(self, error: Exception) -> Any:
        """Store a handled error as the outcome that was made of it, and any other error as usual."""
        if self._handled is not None:
            handled_error, outcome = self._handled
            if handled_error is error:
                return self.dump(outcome)
        return super().dump_error(error)

    def load_error(self, data: Any) -> Exception:
        """Load an error. A stored outcome becomes a `_HandledError`."""
        return super().load_error(data) if "error" in data else _HandledError(self.load(data))

    async def _execute(self, enter: Callable[[], None], visit: Visit, expose: Callable[[], None]) -> dict[str, Any]:
        """Run the tool while recording its effects, and return the outcome. This is the body of the step."""
        self._is_replayed = False
        self._handled = None
        if (answers := current_answers.get()) is not None:
            # The guard (`_langgraph/skipped_answers.py`) notices if the tool continues without the answer that people
            # have given.
            visit.guard.unused_answers = answers.unused
        has_retries = bool(self._settings.get("retry"))
        # Only retries and limits depend on the errors that a tool or middleware handles.
        error_watcher = _ErrorWatcher() if has_retries or self._settings.get("limit") else None
        try:
            with (
                # After a cancel, stop the nodes of any graph that the tool runs in a thread.
                stopping_nested_nodes(),
                self._keyed(enter, visit),
                self._events.recording(expose),
                noting_writes(self._store_writes),
                self._recording_message_changes(),
                self._recording_request(error_watcher, expose) as request,
            ):
                # For an MCP tool, this warns if the session with its server is not the earlier one.
                result = await call_checking_session(server_of(request.tool), partial(self._handler, request))
        except ParentCommand as jump:
            return {"parent": jump.args[0]}
        except GraphInterrupt as stop:
            # `graphs.py` marks the interrupts of a graph that runs inside a step.
            if getattr(stop, FROM_GRAPH_ATTRIBUTE, False):
                problem = "runs an agent that stops at an interrupt; name it in Durable(agents=[...])"
                raise WorkflowDefinitionError(self._request.tool_call["name"], problem) from None
            if answers is not None:
                # Warn, or eventually fail, if the tool asks again without having used its answer.
                answers.check()
            self._interrupt = stop
            (question,) = stop.args[0]
            return {"interrupt": question.value, "schema": question.response_schema, **visit.dump()}
        outcome = {"result": _with_message_ids(result), **visit.guard.dump(is_interrupted=False)}
        # The error has become a result. Raise it anyway if the step must see it, to retry or to pause its limit.
        if (
            error_watcher is not None
            and error_watcher.last is not None
            and (has_retries or asks_to_pause(error_watcher.last))
        ):
            self._handled = error_watcher.last, outcome
            raise error_watcher.last
        return outcome

    @contextmanager
    def _keyed(self, enter: Callable[[], None], visit: Visit) -> Iterator[None]:
        """Set the step's idempotency key for the block.

        For a call that `run_graph` has handed over, the key is based on that of the step which handed it over. As in a
        node, the tools that it calls get their own keys, and the models are charged to the step.
        """
        if self._handover is None:
            enter()
            visit.enter()
            yield
            return
        idempotency_key = self._handover.key
        agent_step().use_keys(lambda: idempotency_key)
        enter()
        # `keyed` calls `visit.enter`. The empty dict says that no call names are reserved from earlier executions.
        with NodeCalls(visit, {}).keyed(), metering(current_step()):
            yield

    @contextmanager
    def _recording_request(self, errors: _ErrorWatcher | None, expose: Callable[[], None]) -> Iterator[ToolCallRequest]:
        """Yield a copy of the request that records the tool's writes to the state and to streams.

        The config is changed in place for the block. That is safe, because LangGraph makes a config for each tool call.
        `errors`, if given, watches the tool.
        """
        runtime = self._request.runtime
        original_configurable = runtime.config["configurable"]

        def send(writes: list[tuple[str, Any]]) -> None:
            if tool_writes := state_writes(writes):
                self._graph_effects.append({"kind": "state", "data": _VALUES.dump(tool_writes)})
            original_configurable[SEND](writes)

        def write(chunk: Any) -> None:
            expose()
            add_event(self._graph_effects, "custom", chunk)
            runtime.stream_writer(chunk)

        def emit(delta: Any) -> None:
            if self._events.has_listeners:
                add_event(self._events.stored, "delta", delta, run=None)
            runtime.emit_output_delta(delta)

        # A tool can also reach the stream writer through the `Runtime` in its config. Its key is private, so find it by
        # type.
        runtimes = {
            key: value.override(stream_writer=write)
            for key, value in original_configurable.items()
            if isinstance(value, Runtime)
        }
        require_internal(runtimes, "langgraph", "the Runtime in the config of a task")
        saver = self._saver_for_graphs(original_configurable.get(CONFIG_KEY_CHECKPOINTER))
        request = self._request.override(runtime=replace(runtime, stream_writer=write))
        request.runtime.emit_output_delta = emit
        runtime.config["configurable"] = {
            **original_configurable,
            **runtimes,
            SEND: send,
            CONFIG_KEY_CHECKPOINTER: saver,
        }
        token = _errors.set(errors)
        try:
            yield request if errors is None else request.override(tool=errors.watching(request.tool))
        finally:
            _errors.reset(token)
            runtime.config["configurable"] = original_configurable

    def _saver_for_graphs(self, saver: Any) -> Any:
        """Return the checkpointer for graphs that the tool calls, given that of the agent.

        Those graphs run inside the step, so they get the user's real checkpointer, if any, instead of our stand-in.
        """
        if isinstance(saver, ScratchSaver):
            # In `run_graph`, they inherit a `durability` option that requires a checkpointer.
            return None if self._handover is None else ScratchSaver()
        return saver.saver if isinstance(saver, ThreadSaver) else saver

    @contextmanager
    def _recording_message_changes(self) -> Iterator[None]:
        """Record how the tool changes the state's list of messages in place.

        `as_step` cannot do that, because it does not watch the objects of libraries.
        """
        messages = self._request.runtime.state["messages"]
        # Keep each message with a shallow copy of its attributes.
        before = [(message, dict(getattr(message, "__dict__", {}))) for message in messages]
        try:
            yield
        finally:
            changed = _changed_messages(before, messages)
            if changed or len(messages) != len(before):
                self._graph_effects.append(
                    {"kind": "messages", "data": _VALUES.dump({"changed": changed, "size": len(messages)})}
                )

    async def _replay_effects(self) -> None:
        """Repeat the recorded side effects, unless the tool has run in this pass."""
        if not self._is_replayed:
            return
        runtime = self._request.runtime
        for effect in self._graph_effects:
            data = _VALUES.load(effect["data"])
            if effect["kind"] == "state":
                self._configurable[SEND](data)
            elif effect["kind"] == "messages":
                _apply_message_changes(runtime.state["messages"], **data)
            else:
                runtime.stream_writer(data)
        await self._events.replay(runtime.emit_output_delta)
        if isinstance(runtime.store, StepStore):
            await runtime.store.restore(self._store_writes)


def _live_objects(runtime: Any) -> dict[str, Any]:
    """Return, by name, the objects that a tool can change in place so that the graph sees the change.

    Messages are left to `ToolStep._recording_message_changes`.
    """
    state = runtime.state if isinstance(runtime.state, dict) else {}
    object_by_name = {
        "context": runtime.context,
        **{f"state.{name}": value for name, value in state.items() if name != "messages"},
        **{f"configurable.{name}": value for name, value in user_configurable(runtime.config).items()},
    }
    return {name: value for name, value in object_by_name.items() if not isinstance(value, str | int | float | None)}


def _changed_messages(before: list[tuple[Any, dict[str, Any]]], messages: list[Any]) -> list[list[Any]]:
    """Return ``[index, message, is_edited]`` for each message that differs from `before`. Journals store this form.

    `before` has each earlier message with a copy of its attributes. `is_edited` is True if the same object has changed,
    and False if the message was added or has replaced another.
    """
    changed = []
    for index, message in enumerate(messages):
        earlier, attributes = before[index] if index < len(before) else (None, None)
        is_same_object = index < len(before) and message is earlier
        if not is_same_object or getattr(message, "__dict__", {}) != attributes:
            changed.append([index, message, is_same_object])
    return changed


def _apply_message_changes(messages: list[Any], changed: list[Any], size: int) -> None:
    """Apply the changes that `ToolStep._recording_message_changes` has recorded. `size` is the list's new length."""
    del messages[size:]
    for index, message, is_edited in changed:
        if is_edited:
            vars(messages[index]).update(vars(message), id=messages[index].id)
        else:
            messages[index : index + 1] = [message]  # This appends if the index is past the end.


def _with_message_ids(result: Any) -> Any:
    """Give an id to each tool message in a result that lacks one, and return the result.

    The id is then stored with the step. Otherwise, the graph would generate a different one in each pass.
    """
    update = result.update if isinstance(result, Command) else None
    messages = update.get("messages") if isinstance(update, dict) else None
    for message in messages if isinstance(messages, list) else [result]:
        if isinstance(message, ToolMessage) and message.id is None:
            message.id = random_uuid()
    return result


class _ErrorWatcher(BaseCallbackHandler):
    """A callback handler that sees a tool's error before the tool or a middleware turns it into a message.

    Attributes:
        last: the error with which the tool has ended, or None. Invalid arguments do not count, because a retry would
            have the same arguments.
        _running: LangChain's run id of the outermost tool, while it runs.
    """

    run_inline = True

    def __init__(self) -> None:
        self.last: Exception | None = None
        self._running: UUID | None = None

    def watching(self, tool: Any) -> Any:
        """Return the tool, or a copy that reports its errors to this handler if it has `handle_tool_error`.

        LangChain has no callback for the errors that a tool handles itself. The copy handles them as LangChain would.
        """
        # This option of LangChain is False, True, the text of the result, or a function that returns that text.
        handle = tool and tool.handle_tool_error

        def note(error: ToolException) -> Any:
            self.last = error
            if handle is True:
                return error.args[0] if error.args else "Tool execution error"
            return handle(error) if callable(handle) else handle

        return tool.model_copy(update={"handle_tool_error": note}) if handle else tool

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: UUID, **kwargs: Any) -> None:
        if self._running is None:  # Ignore other tools that the tool calls.
            self._running = run_id
            self.last = None

    def on_tool_end(self, output: Any, *, run_id: UUID, **kwargs: Any) -> None:
        if run_id == self._running:
            self._running = None

    def on_tool_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        if run_id == self._running:
            self._running = None
            self.last = error if isinstance(error, Exception) and not isinstance(error, ValidationError) else None


# LangChain adds the handler in a registered variable to every call that begins while the variable is set.
_errors: ContextVar[_ErrorWatcher | None] = ContextVar("osprotocol_langchain_errors", default=None)
register_configure_hook(_errors, inheritable=False)
