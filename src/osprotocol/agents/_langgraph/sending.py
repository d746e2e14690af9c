"""Sends what the models and nodes of a graph say to the run's stream."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextvars import ContextVar
from functools import partial
from itertools import takewhile
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage, RemoveMessage, ToolMessage
from langchain_core.outputs import LLMResult
from langchain_core.runnables.config import var_child_runnable_config
from langchain_core.tracers.context import register_configure_hook
from langgraph.constants import TAG_NOSTREAM
from langgraph.types import Command

from osprotocol.agents._calls import ModelToolCall
from osprotocol.agents._hosted import warn
from osprotocol.agents._langgraph.keys import model_call
from osprotocol.agents._langgraph.stream_usage import would_lose_usage
from osprotocol.agents._langgraph.timeouts import on_call_timeout
from osprotocol.agents._streaming import Stream
from osprotocol.agents._transcript import Draft, Said, Transcript
from osprotocol.agents._usage import has_budget


def call_of(call: Any) -> ModelToolCall:
    """A call in the form that all adapters share."""
    return ModelToolCall(call.get("id"), call["name"], call["args"])


def said_in(message: BaseMessage) -> Said:
    """What the stream shows of a message."""
    return Said(str(message.text), [*map(call_of, getattr(message, "tool_calls", ()))])


class GraphTranscript(Transcript):
    """That of one call of a graph, whose later nodes may change any message.

    Attributes:
        by_id: the draft of each message that a model or a node has returned.
        results: those that nodes have returned, and that later nodes may still filter.
    """

    def __init__(self, stream: Stream = False) -> None:
        super().__init__(stream)
        self.by_id: dict[str | None, Draft] = {}
        self.results: list[ToolMessage] = []
        self._finished: list[ToolMessage] = []

    def note_finished(self, result: Any) -> None:
        """Note the result of a call whose node may not get to return it."""
        self._finished += [one for one in messages_in(result) if isinstance(one, ToolMessage) and self.stream]

    def stop(self) -> None:
        """Send what there is, since the graph was cancelled or has failed."""
        self.results += self._finished
        self.flush()

    def add_result(self, result: ToolMessage, ref: tuple[str, str]) -> None:
        """Hold a result back until the filters have seen it."""
        self.expect(ModelToolCall(result.tool_call_id, result.name or "", {}), ref)
        self.results.append(result)

    def replace_results(self, messages: Iterable[BaseMessage]) -> None:
        """Take in what a filter has made of the results that are held back."""
        by_call = {message.tool_call_id: message for message in messages if isinstance(message, ToolMessage)}
        self.results = [by_call.get(result.tool_call_id, result) for result in self.results]

    def send_as_read(self, read: list[ToolMessage]) -> None:
        """Send results as a model gets them. Held back longer, they would answer its next calls with the same ids."""
        ids = {result.tool_call_id for result in read}
        self.results = [result for result in self.results if result.tool_call_id not in ids]
        self.send_results((result.tool_call_id, result.content) for result in read)

    def skip_results(self) -> None:
        """Do not send the results."""
        while self.results:
            self.skip_result(self.results.pop().tool_call_id)

    def flush(self) -> None:
        """Send the results, since no filter is left."""
        results, self.results, self._finished = self.results, [], []
        self.send_results((one.tool_call_id, one.content) for one in results)


class Sender(BaseCallbackHandler):
    """Sends for one execution of a node.

    Args:
        transcript: of the graph.
        state: that the node gets.
        is_step: whether the node is one, so that all models in it are streamed.

    Attributes:
        drafts: those of the node's models.
    """

    run_inline = True

    def __init__(self, transcript: GraphTranscript, state: Any = None, *, is_step: bool = False) -> None:
        self.transcript, self.is_step = transcript, is_step
        self.drafts: list[Draft] = []
        self._earlier, self._depth = [*messages_in(state)], _depth()
        self._by_run: dict[UUID, Draft] = {}
        # Models write piece by piece while a handler has these two methods.
        self.tap_output_aiter: Any = _untapped
        self.tap_output_iter: Any = _untapped

    @property
    def ignore_llm(self) -> bool:
        """As in LangGraph's own stream, a graph that a tool calls is silent. A filter may hide its result."""
        return self.is_step and model_call.get() is not None and _depth() > self._depth

    def on_chat_model_start(self, serialized: Any, messages: Any, **kwargs: Any) -> None:
        self._keep_usage(serialized or {}, kwargs.get("invocation_params") or {})  # a silent model streams too
        if self.ignore_llm:
            return
        newest = [*takewhile(lambda one: not isinstance(one, AIMessage), reversed(messages[0]))][::-1]
        self.transcript.send_as_read([message for message in newest if isinstance(message, ToolMessage)])

    def _keep_usage(self, serialized: dict[str, Any], options: dict[str, Any]) -> None:
        if has_budget() and would_lose_usage(serialized, options):
            # The node holds the model, and a callback cannot change its request. A whole response has its usage.
            self.tap_output_aiter = self.tap_output_iter = None
            problem = f"model {options.get('model')!r} is not made to stream, because the budget would miss its tokens"
            warn(f"{problem}; create it with stream_usage=True", in_steps=True)

    def _draft(self, run_id: UUID) -> Draft:
        if run_id not in self._by_run:
            self._by_run[run_id] = self.transcript.draft(into=self.drafts)
            on_call_timeout(partial(self.transcript.fail, self._by_run[run_id]))
        return self._by_run[run_id]

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: UUID, tags: Any = None, **kwargs: Any) -> None:
        if (text := token if chunk is None else chunk.text) and TAG_NOSTREAM not in (tags or ()):
            self._draft(run_id).write(str(text))

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, tags: Any = None, **kwargs: Any) -> None:
        draft = self._draft(run_id)
        for first, *_ in () if TAG_NOSTREAM in (tags or ()) else filter(None, response.generations):
            self.transcript.revise(draft, said_in(getattr(first, "message", None) or AIMessage(first.text)))

    def on_llm_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        if run_id in self._by_run and isinstance(error, Exception):
            self.transcript.fail(self._by_run[run_id])

    def settle(self, update: Any, ref: tuple[str, str], *, is_sent: bool = False) -> None:
        """Make the stream agree with what the node has returned, or has changed in place.

        Args:
            update: what it has returned.
            ref: the name and key for a message that no step has written.
            is_sent: an earlier pass has sent it all.
        """
        returned = [*messages_in(update)]
        received = {_identity_of(message) for message in self._earlier}
        self._revise_answers(returned, is_sent=is_sent)
        self._remove_answers(returned, is_sent=is_sent)
        self.transcript.replace_results(message for message in returned if message.id in received)
        added = [message for message in returned if _identity_of(message) not in received]
        self._add_messages(added, ref, is_sent=is_sent)

    def _revise_answers(self, returned: list[BaseMessage], *, is_sent: bool) -> None:
        """Update the answers that the stream has: those returned, and the newest, which may have changed in place."""
        drafts = self.transcript.by_id
        answers = _answers_in(self._earlier)[-1:] + _answers_in(returned)
        latest_by_id = {answer.id: answer for answer in answers if answer.id in drafts}
        for answer in latest_by_id.values():
            self.transcript.revise(drafts[answer.id], said_in(answer), is_sent=is_sent)

    def _remove_answers(self, returned: list[BaseMessage], *, is_sent: bool) -> None:
        drafts = self.transcript.by_id
        for message in returned:
            is_taken_back = isinstance(message, RemoveMessage) and self._is_newest(message.id)
            if is_taken_back and message.id in drafts:
                self.transcript.revise(drafts.pop(message.id), Said(), is_sent=is_sent)

    def _add_messages(self, added: list[BaseMessage], ref: tuple[str, str], *, is_sent: bool) -> None:
        new = [message for message in added if message.id not in self.transcript.by_id]
        for message in new:
            if isinstance(message, AIMessage):
                self._add_answer(message, ref, is_sent=is_sent)
            elif isinstance(message, ToolMessage):
                self.transcript.add_result(message, ref)
        if _answers_in(new):
            self.withdraw()  # the node has chosen among its drafts

    def _is_newest(self, id: str | None) -> bool:
        """Older messages are removed to shorten the prompt, and not to take them back."""
        return bool(self._earlier) and self._earlier[-1].id == id

    def _add_answer(self, message: AIMessage, ref: tuple[str, str], *, is_sent: bool) -> None:
        transcript, said = self.transcript, said_in(message)
        if is_sent:
            transcript.skip_results()
        transcript.flush()
        equal = [one for one in self.drafts if one.shows(said)]
        draft = next(iter(equal or self.drafts[-1:]), None) or transcript.draft(ref, self.drafts)
        self.drafts.remove(draft)
        transcript.revise(draft, said, is_sent=is_sent)
        if message.id is not None:
            transcript.by_id[message.id] = draft

    def withdraw(self, *, with_last: bool = False) -> None:
        """Withdraw what the node's models have said and the conversation has not got, and a rejected message."""
        if with_last and self._earlier and self._earlier[-1].id in self.transcript.by_id:
            self.drafts.append(self.transcript.by_id.pop(self._earlier[-1].id))
        while self.drafts:
            self.transcript.fail(self.drafts.pop())


def _untapped(run_id: Any, output: Any) -> Any:
    return output


def _identity_of(message: BaseMessage) -> str | int:
    return message.id or id(message)


def _answers_in(messages: list[BaseMessage]) -> list[AIMessage]:
    return [message for message in messages if isinstance(message, AIMessage)]


def _depth() -> int:
    """How many graphs enclose the one whose task runs here."""
    config = var_child_runnable_config.get() or {}
    return str(config.get("metadata", {}).get("langgraph_checkpoint_ns")).count("|")


def messages_in(value: Any, depth: int = 4) -> Iterator[BaseMessage]:
    """The messages in a state, or in what a tool or a node returns."""
    value = value.update if isinstance(value, Command) else value
    if isinstance(value, BaseMessage):
        yield value
    elif isinstance(value, dict) and value.get("role") == "tool" and "tool_call_id" in value:
        yield ToolMessage(str(value.get("content")), tool_call_id=str(value["tool_call_id"]), name=value.get("name"))
    elif isinstance(value, dict) and value.get("role") == "assistant" and isinstance(value.get("content"), str):
        yield AIMessage(value["content"], id=value.get("id"))
    elif isinstance(value, dict | list | tuple) and depth:
        for one in value.values() if isinstance(value, dict) else value:
            yield from messages_in(one, depth - 1)


node_sender: ContextVar[Sender | None] = ContextVar("osprotocol_langchain_node_sender", default=None)
"""That of the agent's node that runs here. It listens only to models that are to stream."""
sender: ContextVar[Sender | None] = ContextVar("osprotocol_langchain_sender", default=None)
register_configure_hook(sender, inheritable=False)
