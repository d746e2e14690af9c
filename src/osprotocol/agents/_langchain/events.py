"""What a step tells LangChain's streams while it executes is stored with it, and told again on replay."""

from __future__ import annotations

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
from osprotocol.agents._langgraph.values import GraphValues
from osprotocol.errors import InvalidValueError

_VALUES = GraphValues()


class Events(BaseCallbackHandler):
    """The events of one step.

    Args:
        config: the callbacks, tags and metadata of the call that the step makes.
        messages: what its model is asked, if it is the step of a model. They are not stored.

    Attributes:
        stored: JSON, for `WithEffects`. It stays empty if no stream listens.
    """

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
        """Whether a stream listens."""
        return bool(self._manager.handlers)

    @property
    def is_hidden(self) -> bool:
        """Whether the call is kept from streams of messages."""
        return TAG_NOSTREAM in self._manager.tags

    @contextmanager
    def recording(self, expose: Callable[[], None]) -> Iterator[None]:
        """Store the events of the calls that begin in the block. `expose` is that of `exposing`."""
        if any(map(_is_stream, self._manager.handlers)):
            expose()
        with setting(_recorder, self if self.has_listeners else None):
            yield

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: UUID, **kwargs: Any) -> None:
        name = kwargs.get("name") or (serialized or {}).get("name")
        self._start("model", run_id, name, None if self._messages else messages, kwargs)

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: UUID, **kwargs: Any) -> None:
        given = {"inputs": kwargs.get("inputs"), "tool_call_id": kwargs.get("tool_call_id")}
        self._start("tool", run_id, kwargs.get("name") or serialized["name"], {**given, "input_str": input_str}, kwargs)

    def on_llm_new_token(self, token: Any, *, run_id: UUID, chunk: Any = None, **kwargs: Any) -> None:
        if isinstance(chunk, ChatGenerationChunk):
            self._add("chunk", run_id, chunk.message)

    def on_stream_event(self, event: Any, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("protocol", run_id, event)

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **kwargs: Any) -> None:
        if all(isinstance(one, ChatGeneration) for several in response.generations for one in several):
            self._add("answer", run_id, dump_result(response))

    def on_llm_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("model-error", run_id, str(error))

    def on_tool_end(self, output: Any, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("output", run_id, output)

    def on_tool_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("tool-error", run_id, str(error))

    def on_custom_event(self, name: str, data: Any, *, run_id: UUID, **kwargs: Any) -> None:
        self._add("custom", run_id, {"name": name, "data": data})

    def _start(self, kind: str, run_id: UUID, name: str | None, given: Any, kwargs: dict[str, Any]) -> None:
        self._number_by_run[run_id] = len(self.stored)
        inherited = self._manager.metadata
        metadata = {key: one for key, one in (kwargs.get("metadata") or {}).items() if inherited.get(key) != one}
        parent = self._number_by_run.get(kwargs.get("parent_run_id"))  # type: ignore[arg-type]
        start = {"name": name, "input": given, "tags": kwargs.get("tags"), "metadata": metadata, "parent": parent}
        self._add(kind, run_id, start)

    def _add(self, kind: str, run_id: UUID, data: Any) -> None:
        add_event(self.stored, kind, data, run=self._number_by_run.get(run_id))

    async def replay(self, emit_delta: Callable[[Any], None] | None = None) -> None:
        """Tell the streams what is stored. A tool's step gives the `emit_output_delta` of its runtime."""
        runs: dict[int, Any] = {}
        for event in self.stored if self.has_listeners else ():
            kind, number, data = event["kind"], event["run"], _VALUES.load(event["data"])
            if kind in ("model", "tool"):
                runs[number] = await self._begin(kind, data, runs.get(data["parent"]))
            elif kind == "custom":
                await self._manager.on_custom_event(**data, run_id=getattr(runs.get(number), "run_id", None))
            elif kind == "delta" and emit_delta is not None:
                emit_delta(data)
            elif number in runs:
                await _tell(runs[number], kind, data)

    async def _begin(self, kind: str, start: dict[str, Any], parent: Any) -> Any:
        manager, name = self._manager.copy(), start["name"]
        if parent is not None:
            manager.parent_run_id = parent.run_id
        manager.add_tags(start["tags"] or [])
        manager.add_metadata(start["metadata"])
        if kind == "tool":
            return await manager.on_tool_start({"name": name}, name=name, **start["input"])
        messages: Any = start["input"] or self._messages
        return (await manager.on_chat_model_start({"name": name}, messages[:1], name=name))[0]


async def _tell(run: Any, kind: str, data: Any) -> None:
    match kind:
        case "chunk":
            await run.on_llm_new_token(data.content, chunk=ChatGenerationChunk(message=data))
        case "protocol":
            await run.on_stream_event(data)
        case "answer":
            await run.on_llm_end(load_result(data))
        case "model-error":
            await run.on_llm_error(RuntimeError(data))
        case "output":
            await run.on_tool_end(data)
        case _:
            await run.on_tool_error(RuntimeError(data))


def add_event(events: list[Any], kind: str, data: Any, **more: Any) -> None:
    """Add an event as JSON. The step does not fail for one that cannot be stored."""
    try:
        events.append({"kind": kind, "data": _VALUES.dump(data), **more})
    except InvalidValueError as error:
        if (step := running_step()) is not None:
            step.log(f"a replay will not stream one {kind} event of LangChain: {error.problems[0][1]}")


def _is_listener(handler: BaseCallbackHandler) -> bool:
    """Whether a handler collects for the code that runs again. The others have effects, which must not repeat."""
    return _is_stream(handler) or isinstance(handler, UsageMetadataCallbackHandler)


def _is_stream(handler: BaseCallbackHandler) -> bool:
    return hasattr(handler, "tap_output_aiter") and not isinstance(handler, LangChainTracer)


require_internal(hasattr(LogStreamCallbackHandler, "tap_output_aiter"), "langchain-core", "tap_output_aiter")


def dump_result(result: LLMResult) -> dict[str, Any]:
    """What a model has answered, for `GraphValues`."""
    return {
        "messages": [[one.message for one in several] for several in result.generations],
        "generation_info": [[one.generation_info for one in several] for several in result.generations],
        "llm_output": result.llm_output,
    }


def load_result(data: dict[str, Any]) -> LLMResult:
    """The answer that `dump_result` has written."""
    generations = [
        [ChatGeneration(message=one, generation_info=info) for one, info in zip(messages, infos, strict=True)]
        for messages, infos in zip(data["messages"], data["generation_info"], strict=True)
    ]
    return LLMResult(generations=generations, llm_output=data["llm_output"])


_recorder: ContextVar[Events | None] = ContextVar("osprotocol_langchain_recorder", default=None)
register_configure_hook(_recorder, inheritable=False)
