"""Implements `durable_model`, which makes the calls of a LangChain chat model steps.

Other code inspects the class and the fields of a model, so a wrapper object would not do. `with_durable_models` instead
copies the model into a generated subclass with the mixin `_DurableModelMixin`. In hosted code, the mixin's `agenerate`
and `astream` run the original method as a step, through `_call_model_in_step`. Inside another step, they call it
directly, and only report its cost and stream its text. `Durable` does this to its agent's model for each request.

A *sender* (`NodeSender` in `_langgraph/sending.py`) turns a model's output into parts of the run's stream. The
*transcript* remembers what was sent, as one *draft* per response, so that middleware's changes can replace it.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing, contextmanager
from contextvars import ContextVar
from functools import cache
from itertools import takewhile
from typing import Any, NamedTuple, Unpack
from zlib import crc32

from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import generate_from_stream
from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage, ToolMessage, convert_to_messages
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, ChatResult, LLMResult
from langchain_core.prompt_values import PromptValue
from langchain_core.runnables import Runnable, RunnableSerializable, ensure_config

from osprotocol._legacy.agents import is_old_journal
from osprotocol.agents._hosted import (
    StepSettings,
    as_step,
    exposing,
    record_of,
    running_step,
    setting,
    workflow_context,
)
from osprotocol.agents._langchain.events import EventRecorder, dump_result, load_result
from osprotocol.agents._langchain.warnings import STORED_RESPONSE_KEY
from osprotocol.agents._langgraph.sending import GraphTranscript, NodeSender, node_sender, said_in, sender
from osprotocol.agents._langgraph.stream_usage import AskingForUsage, asks_for_usage, omits_stream_usage
from osprotocol.agents._langgraph.usage import metering
from osprotocol.agents._langgraph.values import EffectsCodec
from osprotocol.agents._limits import require_held_limit
from osprotocol.agents._streaming import Stream
from osprotocol.errors import InvalidOptionError, WorkflowDefinitionError

_OPTIONS_KEY = "_osprotocol"
"""The key in a durable model's ``__dict__`` that holds its `_Options`, as a plain tuple: a model can be stored."""
# How much `content_of` keeps at each end of a conversation, and at each end of a message.
_END_MESSAGES, _END_CHARACTERS = 2, 2_000
_is_prompted: ContextVar[bool] = ContextVar("osprotocol_langchain_is_prompted", default=False)
"""Whether `agenerate` is called through `agenerate_prompt`. In an old journal, only those calls are steps."""


class _Options(NamedTuple):
    """The options of a durable model, as `durable_model` describes them."""

    stream: Stream
    settings: StepSettings


def _options_of(durable: Any) -> _Options:
    return _Options(*durable.__dict__[_OPTIONS_KEY])


def durable_model[Model: Runnable[Any, Any]](
    model: Model, *, stream: Stream = False, **settings: Unpack[StepSettings]
) -> Model:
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
    durable: Model = with_durable_models(model, stream, settings)
    if durable is model:
        advice = "to choose one for each call, use a wrap_model_call middleware before Durable"
        raise InvalidOptionError("model", f"must be a chat model, not {model!r:.60}; {advice}")
    return durable


def with_durable_models(value: Any, stream: Stream, settings: StepSettings) -> Any:
    """Return a copy of a runnable in which all chat models are durable, or the same object if it has none.

    The search descends into the fields of runnables, and into dicts, lists and tuples. It thus finds the models behind
    ``bind_tools``, ``with_retry`` or ``with_fallbacks``.
    """
    if isinstance(value, BaseChatModel):
        return _durable_copy(value, stream, settings)
    if isinstance(value, RunnableSerializable):
        changed = _replaced_items(dict(value).items(), stream, settings)
        return value.model_copy(update=changed) if changed else value
    if isinstance(value, dict) and (changed := _replaced_items(value.items(), stream, settings)):
        return value | changed
    if isinstance(value, list | tuple) and (changed := _replaced_items(enumerate(value), stream, settings)):
        return [changed.get(index, element) for index, element in enumerate(value)]
    return value


def _durable_copy(model: BaseChatModel, stream: Stream, settings: StepSettings) -> Any:
    """Return a durable copy of a chat model. If the model is durable already, the options are added to its own."""
    earlier = _options_of(model) if _OPTIONS_KEY in model.__dict__ else _Options(stream=False, settings={})
    model_class: Any = type(model)
    if not isinstance(model, _DurableModelMixin):
        model_class = _durable_subclass(model_class)
    # Move the state of a copy into the subclass, without running the model's constructor and validators.
    durable = object.__new__(model_class)
    BaseChatModel.__setstate__(durable, BaseChatModel.__getstate__(model.model_copy()))
    durable.__dict__[_OPTIONS_KEY] = (stream or earlier.stream, earlier.settings | settings)
    return durable


def _replaced_items(items: Iterable[tuple[Any, Any]], stream: Stream, settings: StepSettings) -> dict[Any, Any]:
    """Apply `with_durable_models` to pairs of key and value, and return only the replaced values, by key."""
    return {
        key: durable for key, value in items if (durable := with_durable_models(value, stream, settings)) is not value
    }


class _DurableModelMixin:
    """The mixin that makes a model's asynchronous calls steps. It precedes the model's own class in the bases.

    LangChain's ``ainvoke`` goes through `agenerate_prompt` to `agenerate`, and ``invoke`` reaches `generate`.
    Synchronous calls are rejected in workflow code.
    """

    __slots__ = ()

    def generate(self, *args: Any, **kwargs: Any) -> LLMResult:
        reject_sync_call("model.invoke")
        with _observed(self):
            return super().generate(*args, **kwargs)  # type: ignore[misc]

    def stream(self, *args: Any, **kwargs: Any) -> Iterator[AIMessageChunk]:
        reject_sync_call("model.stream")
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

        # The prompt may differ on replay, for example by a date. So the step is identified by the tool calls whose
        # results the prompt delivers.
        call = list(map(_answered_call_ids, messages))
        name = step_name_of(kwargs.get("metadata"), "model")
        # There is no context inside another step, or outside a run.
        if workflow_context() is None:
            return await ask()
        if is_old_journal() and not _is_prompted.get():
            return await ask()
        events = EventRecorder({**kwargs, "callbacks": callbacks}, messages)
        stored = await _call_model_in_step(self, name, call, answer, messages, events)
        if _is_stored_result(stored):
            return load_result(stored)
        if not isinstance(stored, list):  # A person has supplied the result of an interrupted step.
            stored = [[AIMessage(str(stored))]]
        # Such a result is only the messages, as one list per prompt.
        return LLMResult(
            generations=[[ChatGeneration(message=message) for message in candidates] for candidates in stored]
        )

    async def astream(self, input: Any, config: Any = None, **kwargs: Any) -> AsyncIterator[AIMessageChunk]:
        stream = super().astream  # type: ignore[misc]

        async def chunks(config: Any) -> AsyncIterator[AIMessageChunk]:
            async with aclosing(stream(input, config, **kwargs)) as source:
                # Wrap only the first read, in which the call begins. Around a yield, the context variables would leak
                # to the caller.
                with _observed(self):
                    chunk = await anext(source, None)
                while chunk is not None:
                    yield chunk
                    chunk = await anext(source, None)

        if workflow_context() is None or is_old_journal():
            async with aclosing(chunks(config)) as live:  # type: ignore[type-var]
                async for chunk in live:
                    yield chunk
            return
        full_config = ensure_config(config)
        messages = _messages_of(input)
        name = step_name_of(full_config["metadata"], "model")
        call = {"stream": _answered_call_ids(messages)}
        events = EventRecorder(full_config, [messages])

        async def answer() -> dict[str, Any]:
            # Drop the id of LangChain's run. Otherwise `astream_events` would wait for that run's chunks, and miss its
            # tokens.
            step_config = {**full_config, "run_id": None} if events.has_listeners else config
            return {"chunks": [chunk async for chunk in chunks(step_config)]}

        # Yield the chunks only after the step has ended, because those of a failed try would be missing on replay.
        stored = await _call_model_in_step(self, name, call, answer, [messages], events)
        if isinstance(stored, dict) and "chunks" in stored:
            for chunk in stored["chunks"]:
                yield chunk
        else:  # A person has supplied the result.
            yield AIMessageChunk(str(stored))

    def astream_events(self, input: Any, config: Any = None, *, version: str = "v2", **kwargs: Any) -> Any:
        if version != "v3" or workflow_context() is None or is_old_journal():
            return super().astream_events(input, config, version=version, **kwargs)  # type: ignore[misc]

        # Version 3 calls neither `astream` nor `agenerate`. So get the chunks through a step, and let a stand-in model
        # turn them into events.
        async def played() -> Any:
            chunks = [chunk async for chunk in self.astream(input, config, **kwargs)]
            # The real call has had its callbacks. The key tells `warnings.py` that the stand-in needs no step.
            quiet = {"callbacks": [], "metadata": {STORED_RESPONSE_KEY: True}}
            return await _Player(chunks=chunks).astream_events(input, quiet, version=version)

        return played()


class _Player(BaseChatModel):
    """A stand-in model that plays back stored chunks."""

    chunks: list[Any]

    @property
    def _llm_type(self) -> str:
        return "stored"

    def _generate(self, *args: Any, **kwargs: Any) -> ChatResult:
        return generate_from_stream(ChatGenerationChunk(message=chunk) for chunk in self.chunks)

    async def _astream(self, *args: Any, **kwargs: Any) -> AsyncIterator[ChatGenerationChunk]:
        for chunk in self.chunks:
            yield ChatGenerationChunk(message=chunk)


async def _call_model_in_step(
    model: Any, name: str, call: Any, ask: Callable[[], Awaitable[Any]], messages: list[Any], events: EventRecorder
) -> Any:
    """Execute or replay a model's call as a step, and return the step's result.

    After a replay, the stored callback events are emitted, and the transcript (`agents/_transcript.py`) is informed of
    what an earlier pass has streamed.

    Args:
        model: the durable model.
        name: the name of the step.
        call: JSON data that identifies the call; see `as_step`.
        ask: calls the model, and returns what is to be stored.
        messages: the prompts, each a list of messages.
        events: records the callback events of the call.
    """
    is_replayed = True

    async def body() -> Any:
        nonlocal is_replayed
        is_replayed = False
        with events.recording(expose):
            return await ask()

    model_name = getattr(model, "model_name", None) or getattr(model, "model", None)
    content = [str(model_name), *map(content_of, messages)]
    agent_sender = _enable_node_sender(model)
    # Look the record up first, because the lookup is for the next step of this task.
    step_record = None if agent_sender is None else record_of(name, call, content)
    try:
        # The step calls `expose` if workflow code will see its tokens early. That code's next operation then waits for
        # the step to end, since a replay has the tokens only from its record.
        with exposing() as expose:
            stored = await as_step(
                name,
                call,
                body,
                # The codec stores this list with the outcome, and fills it again on replay.
                codec=EffectsCodec(events=events.stored),
                settings=_options_of(model).settings,
                raises=(Exception,),
                content=content,
            )
    except Exception:
        if is_replayed:
            await events.replay()
        raise
    if is_replayed:
        await events.replay()
        if agent_sender is not None and step_record is not None:
            draft = agent_sender.transcript.replayed(step_record, agent_sender.drafts)
            if _is_stored_result(stored) and not events.is_hidden:
                draft.set_content(said_in(load_result(stored).generations[0][0].message))
    return stored


def _is_stored_result(stored: Any) -> bool:
    """Return whether a step's result comes from `dump_result`, and is not just messages or a stream."""
    return isinstance(stored, dict) and "generation_info" in stored


def _enable_node_sender(model: Any) -> NodeSender | None:
    """Turn on streaming for the agent's node that is calling a model, and return the node's sender.

    A sender (`_langgraph/sending.py`) turns the model's output into parts of the run's stream. Return None if the model
    does not stream, or is not called by an agent's node.
    """
    stream = _options_of(model).stream
    agent_sender = node_sender.get()
    if not stream or agent_sender is None:
        return None
    agent_sender.transcript.stream = agent_sender.transcript.stream or stream
    return agent_sender


@contextmanager
def _observed(model: Any) -> Iterator[None]:
    """Charge the model calls that begin in the block to the running step, and stream their text if requested.

    Outside a step, this does nothing.
    """
    step = running_step()
    if step is None:
        yield
        return
    stream, settings = _options_of(model)
    # Fail the run if the model has a limit that the running step has not waited for.
    require_held_limit("model", settings.get("limit"))
    active_sender = None
    if stream:
        active_sender = _enable_node_sender(model) or NodeSender(GraphTranscript(stream))
    # A node of `run_graph` that streams has a sender for all models in its step, which takes precedence.
    outer_sender = sender.get()
    if outer_sender is not None and outer_sender.is_step:
        active_sender = outer_sender
    # Some providers report the tokens of a streamed response only on request; see `_langgraph/stream_usage.py`.
    must_request_usage = active_sender is not None and isinstance(model, AskingForUsage)
    # LangChain adds `sender` to the callbacks of the call, and `metering` charges its tokens to the step.
    with setting(sender, active_sender), setting(asks_for_usage, must_request_usage), metering(step):
        yield


@cache
def _durable_subclass(model_class: Any) -> Any:
    """Return the durable subclass of a model's class. It has the same name and module as the original."""
    bases = (
        (_DurableModelMixin, AskingForUsage, model_class)
        if omits_stream_usage(model_class)
        else (_DurableModelMixin, model_class)
    )
    return type(
        model_class.__name__, bases, {"__module__": model_class.__module__, "__qualname__": model_class.__qualname__}
    )


def _messages_of(model_input: Any) -> list[BaseMessage]:
    """Convert any input that a chat model accepts to a list of messages."""
    if isinstance(model_input, PromptValue):
        return model_input.to_messages()
    return convert_to_messages([model_input] if isinstance(model_input, str) else model_input)


def _answered_call_ids(messages: list[BaseMessage]) -> list[str]:
    """Return the sorted ids of the tool calls whose results are at the end of a conversation."""
    results = takewhile(lambda message: isinstance(message, ToolMessage), reversed(messages))
    return sorted(message.tool_call_id for message in results if isinstance(message, ToolMessage))


def content_of(messages: Sequence[Any]) -> list[Any]:
    """Return a summary of a conversation, by which a replay distinguishes concurrent calls; see `as_step`.

    Random ids are left out. The first and last messages are kept as text, since they may contain the current time,
    which a checksum would obscure. The messages between them, and the middle of a long message, are replaced by
    checksums.
    """
    texts = list(map(_text_of, messages))
    if len(texts) > 2 * _END_MESSAGES:
        texts[_END_MESSAGES:-_END_MESSAGES] = [_checksum(texts[_END_MESSAGES:-_END_MESSAGES])]
    return list(map(_abridged, texts))


def _abridged(text: str) -> str | list[str]:
    """Return a short text unchanged, and a long text as ``[start, checksum of the middle, end]``."""
    kept = _END_CHARACTERS
    if len(text) <= 2 * kept:
        return text
    return [text[:kept], _checksum([text[kept:-kept]]), text[-kept:]]


def _text_of(message: Any) -> str:
    """Return the content and the tool calls of a message as text, without the ids of its content blocks."""
    if not isinstance(message, BaseMessage):  # A user's own reducer may leave a message as a dict or a string.
        return str(message)
    content = message.content
    if not isinstance(content, str):
        content = str([{**block, "id": None} if isinstance(block, dict) else block for block in content])
    return f"{content}{message.tool_calls}" if isinstance(message, AIMessage) else content


def _checksum(texts: list[str]) -> str:
    checksum = 0
    for text in texts:
        checksum = crc32(text.encode(errors="replace"), checksum)
    return f"{checksum:x}"


def reject_sync_call(method_name: str) -> None:
    """Raise an error if workflow code makes a synchronous call, which would block it.

    `method_name`, such as ``model.invoke``, is for the message.
    """
    if workflow_context() is not None:
        advice = "async for ... in" if method_name.endswith("stream") else "await"
        raise WorkflowDefinitionError(
            method_name, f"blocks the workflow; write {advice} {method_name.replace('.', '.a')}(...)"
        )


def step_name_of(metadata: dict[str, Any] | None, name: str) -> str:
    """Return the name for the step of a tool or a model: ``AGENT.NAME``, or ``NAME`` if the agent has no name."""
    agent = (metadata or {}).get("lc_agent_name")
    return f"{agent}.{name}" if agent else name
