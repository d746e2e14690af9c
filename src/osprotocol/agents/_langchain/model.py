"""`durable_model`: a chat model of LangChain whose calls are steps."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing, contextmanager
from contextvars import ContextVar
from functools import cache, reduce
from itertools import takewhile
from typing import Any, TypeVar, Unpack
from zlib import crc32

from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import generate_from_stream
from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage, ToolMessage, convert_to_messages
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, ChatResult, LLMResult
from langchain_core.prompt_values import PromptValue
from langchain_core.runnables import Runnable, RunnableSerializable, ensure_config

from osprotocol.agents._hosted import (
    StepSettings,
    as_step,
    exposing,
    is_old_journal,
    record_of,
    running_step,
    setting,
    workflow_context,
)
from osprotocol.agents._langchain.events import Events, dump_result, load_result
from osprotocol.agents._langchain.warnings import STORED
from osprotocol.agents._langgraph.sending import GraphTranscript, Sender, node_sender, said_in, sender
from osprotocol.agents._langgraph.stream_usage import AskingForUsage, asks_for_usage, needs_asking
from osprotocol.agents._langgraph.usage import metering
from osprotocol.agents._langgraph.values import WithEffects
from osprotocol.agents._limits import require_held_limit
from osprotocol.agents._streaming import Stream
from osprotocol.errors import InvalidOptionError, WorkflowDefinitionError

Model = TypeVar("Model", bound=Runnable[Any, Any])
_OPTIONS = "_osprotocol"
_END_MESSAGES, _END_CHARACTERS = 2, 2_000
_is_prompted: ContextVar[bool] = ContextVar("osprotocol_langchain_is_prompted", default=False)
"""Whether `agenerate` is called through `agenerate_prompt`. Only those calls were steps in earlier releases."""


def durable_model(model: Model, *, stream: Stream = False, **settings: Unpack[StepSettings]) -> Model:
    """Return a copy of a model whose asynchronous calls are steps in code that `ctx.host` runs.

    `Durable` does this for the model of its agent. You need it for models that middleware or your own code calls, for
    example ``SummarizationMiddleware(durable_model(model))``.

    Args:
        model: a chat model, for example from ``init_chat_model(name)``, also with tools, retries or fallbacks. If it is
            already durable, it keeps the options that you omit here.
        stream: True sends the model's text as parts. ``"events"`` also sends tool calls and their results.
        **settings: `retry`, `timeout`, `at_most_once` and `limit` of the steps, as in `@step`.

    Survives a crash: each model response.

    Raises:
        InvalidOptionError: `model` is not a chat model.
    """
    made: Model = with_steps(model, stream, settings)
    if made is model:
        advice = "to choose one for each call, use a wrap_model_call middleware before Durable"
        raise InvalidOptionError("model", f"must be a chat model, not {model!r:.60}; {advice}")
    return made


def with_steps(part: Any, stream: Stream, settings: StepSettings) -> Any:
    """A copy of a runnable in which all chat models are durable; the same object if it has none."""
    if isinstance(part, BaseChatModel):
        streamed, earlier = part.__dict__.get(_OPTIONS, (False, {}))
        kind: Any = type(part)
        made = object.__new__(kind if isinstance(part, _InSteps) else _in_steps(kind))
        BaseChatModel.__setstate__(made, BaseChatModel.__getstate__(part.model_copy()))
        made.__dict__[_OPTIONS] = (stream or streamed, earlier | settings)
        return made
    if isinstance(part, RunnableSerializable):
        changed = _changed(dict(part).items(), stream, settings)
        return part.model_copy(update=changed) if changed else part
    if isinstance(part, dict) and (changed := _changed(part.items(), stream, settings)):
        return part | changed
    if isinstance(part, list | tuple) and (changed := _changed(enumerate(part), stream, settings)):
        return [changed.get(index, one) for index, one in enumerate(part)]
    return part


def _changed(parts: Iterable[tuple[Any, Any]], stream: Stream, settings: StepSettings) -> dict[Any, Any]:
    return {key: made for key, one in parts if (made := with_steps(one, stream, settings)) is not one}


class _InSteps:
    """Part of the type of a durable model, which still is one of its own type: other code looks at it."""

    __slots__ = ()

    def generate(self, *args: Any, **kwargs: Any) -> LLMResult:
        refuse_sync("model.invoke")
        with _observed(self):
            return super().generate(*args, **kwargs)  # type: ignore[misc]

    def stream(self, *args: Any, **kwargs: Any) -> Iterator[AIMessageChunk]:
        refuse_sync("model.stream")
        return super().stream(*args, **kwargs)  # type: ignore[misc]

    async def agenerate_prompt(self, *args: Any, **kwargs: Any) -> LLMResult:
        with setting(_is_prompted, True):
            return await super().agenerate_prompt(*args, **kwargs)  # type: ignore[misc]

    async def agenerate(
        self, messages: list[list[BaseMessage]], stop: Any = None, callbacks: Any = None, **kwargs: Any
    ) -> LLMResult:
        generate = super().agenerate  # type: ignore[misc]

        async def ask() -> LLMResult:
            with _observed(self):
                return await generate(messages, stop, callbacks, **kwargs)

        async def answer() -> dict[str, Any]:
            return dump_result(await ask())

        # The text of a request may differ on replay, for example by a date. What it answers does not.
        name, call = step_name_of(kwargs.get("metadata"), "model"), list(map(_answered, messages))
        if workflow_context() is None or (is_old_journal() and not _is_prompted.get()):
            return await ask()
        events = Events({**kwargs, "callbacks": callbacks}, messages)
        found = await _in_step(self, name, call, answer, messages, events)
        if isinstance(found, dict) and "generation_info" in found:
            return load_result(found)
        if not isinstance(found, list):  # a person said what the interrupted model answered
            found = [[AIMessage(str(found))]]
        # Earlier releases stored the messages alone.
        return LLMResult(generations=[[ChatGeneration(message=one) for one in several] for several in found])

    async def astream(self, input: Any, config: Any = None, **kwargs: Any) -> AsyncIterator[AIMessageChunk]:
        stream = super().astream  # type: ignore[misc]

        async def chunks(config: Any) -> AsyncIterator[AIMessageChunk]:
            async with aclosing(stream(input, config, **kwargs)) as source:
                with _observed(self):  # not around a yield, where it would stay in the context of the caller
                    chunk = await anext(source, None)
                while chunk is not None:
                    yield chunk
                    chunk = await anext(source, None)

        async def answer() -> dict[str, Any]:
            # `astream_events` would wait for the chunks of the run that it has named, and miss its tokens.
            own = {**known, "run_id": None} if events.has_listeners else config
            return {"chunks": [chunk async for chunk in chunks(own)]}

        if workflow_context() is None or is_old_journal():  # earlier releases made no step of it
            async with aclosing(chunks(config)) as live:  # type: ignore[type-var]
                async for chunk in live:
                    yield chunk
            return
        known, messages = ensure_config(config), _messages_of(input)
        name, call = step_name_of(known["metadata"], "model"), {"stream": _answered(messages)}
        events = Events(known, [messages])
        # The code gets only what is stored: the chunks of an attempt that fails would not be there on replay.
        found = await _in_step(self, name, call, answer, [messages], events)
        is_stored = isinstance(found, dict) and "chunks" in found  # else a person said it
        for chunk in found["chunks"] if is_stored else [AIMessageChunk(str(found))]:
            yield chunk

    def astream_events(self, input: Any, config: Any = None, *, version: str = "v2", **kwargs: Any) -> Any:
        if version != "v3" or workflow_context() is None or is_old_journal():
            return super().astream_events(input, config, version=version, **kwargs)  # type: ignore[misc]

        async def played() -> Any:  # this version calls neither `astream` nor `agenerate`
            chunks = [chunk async for chunk in self.astream(input, config, **kwargs)]
            quiet = {"callbacks": [], "metadata": {STORED: True}}
            return await _Player(chunks=chunks).astream_events(input, quiet, version=version)

        return played()


class _Player(BaseChatModel):
    """Streams an answer that is stored."""

    chunks: list[Any]

    @property
    def _llm_type(self) -> str:
        return "stored"

    def _generate(self, *args: Any, **kwargs: Any) -> ChatResult:
        return generate_from_stream(ChatGenerationChunk(message=one) for one in self.chunks)

    async def _astream(self, *args: Any, **kwargs: Any) -> AsyncIterator[ChatGenerationChunk]:
        for chunk in self.chunks:
            yield ChatGenerationChunk(message=chunk)


async def _in_step(
    model: Any, name: str, call: Any, ask: Callable[[], Awaitable[Any]], messages: list[Any], events: Events
) -> Any:
    is_replayed = True

    async def body() -> Any:
        nonlocal is_replayed
        is_replayed = False
        with events.recording(expose):
            return await ask()

    model_name = getattr(model, "model_name", None) or getattr(model, "model", None)
    content = [str(model_name), *map(content_of, messages)]
    node = _node_sender(model)
    recorded = None if node is None else record_of(name, call, content)
    try:
        with exposing() as expose:
            found = await as_step(
                name,
                call,
                body,
                codec=WithEffects(events=events.stored),
                settings=model.__dict__[_OPTIONS][1],
                raises=(Exception,),
                content=content,
            )
    except Exception:
        if is_replayed:
            await events.replay()
        raise
    if is_replayed:
        await events.replay()
        if node is not None and recorded is not None:
            draft = node.transcript.replayed(recorded, node.drafts)
            if isinstance(found, dict) and "generation_info" in found and not events.is_hidden:
                draft.assume(said_in(load_result(found).generations[0][0].message))
    return found


def _node_sender(model: Any) -> Sender | None:
    """That of the agent's node that calls a model, if the model is to stream."""
    stream, node = model.__dict__[_OPTIONS][0], node_sender.get()
    if not stream or node is None:
        return None
    node.transcript.stream = node.transcript.stream or stream
    return node


@contextmanager
def _observed(model: Any) -> Iterator[None]:
    """In a step, the run learns what calls that begin in the block cost, and their text if the model is to stream."""
    step = running_step()
    if step is None:
        yield
        return
    require_held_limit("model", model.__dict__[_OPTIONS][1].get("limit"))
    stream, outer = model.__dict__[_OPTIONS][0], sender.get()
    own = (_node_sender(model) or Sender(GraphTranscript(stream))) if stream else None
    sending = outer if outer is not None and outer.is_step else own
    is_asking = sending is not None and isinstance(model, AskingForUsage)
    with setting(sender, sending), setting(asks_for_usage, is_asking), metering(step):
        yield


@cache
def _in_steps(kind: Any) -> Any:
    bases = (_InSteps, AskingForUsage, kind) if needs_asking(kind) else (_InSteps, kind)
    return type(kind.__name__, bases, {"__module__": kind.__module__, "__qualname__": kind.__qualname__})


def _messages_of(given: Any) -> list[BaseMessage]:
    if isinstance(given, PromptValue):
        return given.to_messages()
    return convert_to_messages([given] if isinstance(given, str) else given)


def _answered(messages: list[BaseMessage]) -> list[str]:
    """The ids of the tool calls whose results end a conversation."""
    results = takewhile(lambda one: isinstance(one, ToolMessage), reversed(messages))
    return sorted(one.tool_call_id for one in results if isinstance(one, ToolMessage))


def content_of(messages: Sequence[Any]) -> list[Any]:
    """What a conversation says, without random ids. Its ends may have the time; the rest is a checksum."""
    texts = list(map(_said, messages))
    if len(texts) > 2 * _END_MESSAGES:
        texts[_END_MESSAGES:-_END_MESSAGES] = [_checksum(texts[_END_MESSAGES:-_END_MESSAGES])]
    end = _END_CHARACTERS
    return [one if len(one) <= 2 * end else [one[:end], _checksum([one[end:-end]]), one[-end:]] for one in texts]


def _said(message: Any) -> str:
    if not isinstance(message, BaseMessage):  # a reducer of the user may leave it as it was given
        return str(message)
    content = message.content
    if not isinstance(content, str):
        content = str([{**block, "id": None} if isinstance(block, dict) else block for block in content])
    return f"{content}{message.tool_calls}" if isinstance(message, AIMessage) else content


def _checksum(texts: list[str]) -> str:
    return f"{reduce(lambda value, text: crc32(text.encode(errors='replace'), value), texts, 0):x}"


def refuse_sync(what: str) -> None:
    """Raise an error in a workflow, which a call without `await` would block."""
    if workflow_context() is not None:
        advice = "async for ... in" if what.endswith("stream") else "await"
        raise WorkflowDefinitionError(what, f"blocks the workflow; write {advice} {what.replace('.', '.a')}(...)")


def step_name_of(metadata: dict[str, Any] | None, what: str) -> str:
    """``AGENT.TOOL``, or the tool alone where the agent has no name."""
    agent = (metadata or {}).get("lc_agent_name")
    return f"{agent}.{what}" if agent else what
