"""Stores the LangChain callback events of a step, and emits them again when the step is replayed.

Workflow code can read an agent through ``astream`` or ``astream_events``, which LangChain feeds from callbacks such as
``on_llm_new_token``. A replayed step does not call its model or tool, so the code would see other events than in the
first pass. `model.py` and `tools.py` therefore execute a step inside `EventRecorder.recording`, store
`EventRecorder.stored` with its outcome, and call `EventRecorder.replay` if it was replayed.

A *listener* is a callback handler that collects data for the workflow's code: a stream, or a counter of tokens. In this
file, a *run* is LangChain's term for one call of a model or a tool, and not a workflow run.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any
from uuid import UUID

from langchain_core.callbacks import AsyncCallbackManager, BaseCallbackHandler, UsageMetadataCallbackHandler
from langchain_core.messages import BaseMessage
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, LLMResult
from langchain_core.tracers import LangChainTracer, LogStreamCallbackHandler
from langchain_core.tracers.context import register_configure_hook
from langgraph.constants import TAG_NOSTREAM

from osprotocol.agents._hosted import running_step, setting
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langgraph.values import GraphCodec
from osprotocol.errors import InvalidValueError

_VALUES = GraphCodec()


class EventRecorder(BaseCallbackHandler):
    """A callback handler that records the events of one step.

    Args:
        config: the callbacks, tags and metadata of the call that the step makes.
        messages: the prompt, if this is the step of a model. It is not stored, because a replay has it too.

    Attributes:
        stored: the events as JSON. The step's `EffectsCodec` stores this list, and fills it on replay. Each has a
            ``kind``, ``data``, and the number of its ``run``. The list stays empty if there is no listener.
        _number_by_run: the number of each run, which is the index of its first event. Run ids differ in each pass.
        _manager: a callback manager that has only the listeners.
    """

    # LangChain is to call this handler directly, and not in a thread pool.
    run_inline = True

    def __init__(self, config: Any, messages: list[list[BaseMessage]] | None = None) -> None:
        self.stored: list[Any] = []
        self._messages = messages
        self._number_by_run: dict[UUID, int] = {}
        self._manager = AsyncCallbackManager.configure(
            config.get("callbacks"), inheritable_tags=config.get("tags"), inheritable_metadata=config.get("metadata")
        )
        self._manager.handlers = list(filter(_is_listener, self._manager.handlers))
        self._manager.inheritable_handlers = list(filter(_is_listener, self._manager.inheritable_handlers))

    @property
    def has_listeners(self) -> bool:
        """Whether any handler needs the events again on replay."""
        return bool(self._manager.handlers)

    @property
    def is_hidden(self) -> bool:
        """Whether the call has LangGraph's tag that keeps it out of message streams."""
        return TAG_NOSTREAM in self._manager.tags

    @contextmanager
    def recording(self, expose: Callable[[], None]) -> Iterator[None]:
        """Record the events of the model and tool calls that begin in the block.

        `expose` comes from `exposing` in `_hosted.py`. It is called if a stream will show the events to the workflow's
        code before the step has ended.
        """
        if any(map(_is_stream, self._manager.handlers)):
            expose()
        with setting(_recorder, self if self.has_listeners else None):
            yield

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: UUID, **kwargs: Any) -> None:
        name = kwargs.get("name") or (serialized or {}).get("name")
        # Only the step of a tool stores prompts, which are those of the models that the tool calls.
        self._record_start("model", run_id, name, None if self._messages else messages, kwargs)

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: UUID, **kwargs: Any) -> None:
        tool_input = {"inputs": kwargs.get("inputs"), "tool_call_id": kwargs.get("tool_call_id")}
        self._record_start(
            "tool", run_id, kwargs.get("name") or serialized["name"], {**tool_input, "input_str": input_str}, kwargs
        )

    def on_llm_new_token(self, token: Any, *, run_id: UUID, chunk: Any = None, **kwargs: Any) -> None:
        if isinstance(chunk, ChatGenerationChunk):
            self._add("chunk", run_id, chunk.message)

    def on_stream_event(self, event: Any, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("protocol", run_id, event)

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **kwargs: Any) -> None:
        if all(
            isinstance(generation, ChatGeneration) for generations in response.generations for generation in generations
        ):
            self._add("answer", run_id, dump_result(response))

    def on_llm_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("model-error", run_id, str(error))

    def on_tool_end(self, output: Any, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("output", run_id, output)

    def on_tool_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("tool-error", run_id, str(error))

    def on_custom_event(self, name: str, data: Any, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("custom", run_id, {"name": name, "data": data})

    def _record_start(self, kind: str, run_id: UUID, name: str | None, run_input: Any, kwargs: dict[str, Any]) -> None:
        """Number a new run, and record its start. Only metadata that a replay would not inherit is stored."""
        self._number_by_run[run_id] = len(self.stored)
        inherited = self._manager.metadata
        metadata = {key: value for key, value in (kwargs.get("metadata") or {}).items() if inherited.get(key) != value}
        parent = self._number_by_run.get(kwargs.get("parent_run_id"))  # type: ignore[arg-type]
        start = {"name": name, "input": run_input, "tags": kwargs.get("tags"), "metadata": metadata, "parent": parent}
        self._add(kind, run_id, start)

    def _add(self, kind: str, run_id: UUID, data: Any) -> None:
        """Record an event. Its ``run`` is None if the recorder has not seen that run start."""
        add_event(self.stored, kind, data, run=self._number_by_run.get(run_id))

    async def replay(self, emit_delta: Callable[[Any], None] | None = None) -> None:
        """Emit the stored events to the listeners.

        For a tool's step, `emit_delta` is `ToolRuntime.emit_output_delta`. It gets the ``delta`` events, which
        `tools.py` records.
        """
        if not self.has_listeners:
            return
        manager_by_run_number: dict[int, Any] = {}
        for event in self.stored:
            kind, run_number = event["kind"], event["run"]
            data = _VALUES.load(event["data"])
            if kind in ("model", "tool"):
                manager_by_run_number[run_number] = await self._replay_start(
                    kind, data, manager_by_run_number.get(data["parent"])
                )
            elif kind == "custom":
                await self._manager.on_custom_event(
                    **data, run_id=getattr(manager_by_run_number.get(run_number), "run_id", None)
                )
            elif kind == "delta" and emit_delta is not None:
                emit_delta(data)
            elif run_number in manager_by_run_number:
                await _emit_event(manager_by_run_number[run_number], kind, data)

    async def _replay_start(self, kind: str, start: dict[str, Any], parent: Any) -> Any:
        """Emit the start of a model or tool run, and return LangChain's manager for that run's further events."""
        manager = self._manager.copy()
        name = start["name"]
        if parent is not None:
            manager.parent_run_id = parent.run_id
        manager.add_tags(start["tags"] or [])
        manager.add_metadata(start["metadata"])
        if kind == "tool":
            return await manager.on_tool_start({"name": name}, name=name, **start["input"])
        messages: Any = start["input"] or self._messages
        # LangChain starts a run for each prompt, and this event is about a single run.
        runs = await manager.on_chat_model_start({"name": name}, messages[:1], name=name)
        return runs[0]


async def _emit_event(run_manager: Any, kind: str, data: Any) -> None:
    """Emit a stored event, other than a start, through the manager of its run."""
    match kind:
        case "chunk":
            await run_manager.on_llm_new_token(data.content, chunk=ChatGenerationChunk(message=data))
        case "protocol":
            await run_manager.on_stream_event(data)
        case "answer":
            await run_manager.on_llm_end(load_result(data))
        case "model-error":
            await run_manager.on_llm_error(RuntimeError(data))
        case "output":
            await run_manager.on_tool_end(data)
        # The remaining kind is ``tool-error``. Only the text of an error is stored, so its type is lost.
        case _:
            await run_manager.on_tool_error(RuntimeError(data))


def add_event(events: list[Any], kind: str, data: Any, **extra_fields: Any) -> None:
    """Append an event to a list, as JSON. If its data cannot be stored, log that instead of failing the step."""
    try:
        events.append({"kind": kind, "data": _VALUES.dump(data), **extra_fields})
    except InvalidValueError as error:
        if (step := running_step()) is not None:
            _path, problem = error.problems[0]
            step.log(f"a replay will not stream one {kind} event of LangChain: {problem}")


def _is_listener(handler: BaseCallbackHandler) -> bool:
    """Return whether a handler collects data for workflow code. Other handlers have effects that must not repeat."""
    return _is_stream(handler) or isinstance(handler, UsageMetadataCallbackHandler)


def _is_stream(handler: BaseCallbackHandler) -> bool:
    """Return whether a handler feeds a stream.

    LangChain recognizes such handlers by the method ``tap_output_aiter``. The LangSmith tracer has that method too.
    """
    return hasattr(handler, "tap_output_aiter") and not isinstance(handler, LangChainTracer)


require_internal(hasattr(LogStreamCallbackHandler, "tap_output_aiter"), "langchain-core", "tap_output_aiter")


def dump_result(result: LLMResult) -> dict[str, Any]:
    """Return a model's result as a dict that `GraphCodec` can store."""
    return {
        "messages": [[generation.message for generation in generations] for generations in result.generations],
        "generation_info": [
            [generation.generation_info for generation in generations] for generations in result.generations
        ],
        "llm_output": result.llm_output,
    }


def load_result(data: dict[str, Any]) -> LLMResult:
    """Rebuild a model's result from the dict that `dump_result` has returned."""
    generations = [
        [ChatGeneration(message=message, generation_info=info) for message, info in zip(messages, infos, strict=True)]
        for messages, infos in zip(data["messages"], data["generation_info"], strict=True)
    ]
    return LLMResult(generations=generations, llm_output=data["llm_output"])


# LangChain adds the handler in a registered variable to every call that begins while the variable is set.
_recorder: ContextVar[EventRecorder | None] = ContextVar("osprotocol_langchain_recorder", default=None)
register_configure_hook(_recorder, inheritable=False)
