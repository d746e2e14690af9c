"""Streams the messages of a graph's models and nodes to the readers of the run.

A model's text is streamed at once as a *draft*. A later node, such as a guardrail, may change or remove the message,
and the draft is then replaced. Tool results are instead held back until such *filters* have seen them, which is when a
model reads them or the graph ends. An *answer* is an `AIMessage`. To *withdraw* a draft makes the readers discard it.

One `GraphTranscript` serves a whole call of a graph, and one `NodeSender` each execution of a node.
The base class `Transcript` (`agents/_transcript.py`) does the sending: `draft` begins a draft, `revise` makes the
stream show a message in its place, and `fail` withdraws it.
"""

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
from osprotocol.agents._langgraph.keys import current_requested_call
from osprotocol.agents._langgraph.stream_usage import would_lose_usage
from osprotocol.agents._langgraph.timeouts import on_call_timeout
from osprotocol.agents._streaming import Stream
from osprotocol.agents._transcript import Draft, StreamedMessage, Transcript
from osprotocol.agents._usage import has_budget


def call_of(call: Any) -> ModelToolCall:
    """Convert a LangChain tool call to the form that all adapters share."""
    return ModelToolCall(call.get("id"), call["name"], call["args"])


def said_in(message: BaseMessage) -> StreamedMessage:
    """Return the text and the tool calls of a message, which is what the stream shows of it."""
    return StreamedMessage(str(message.text), [*map(call_of, getattr(message, "tool_calls", ()))])


class GraphTranscript(Transcript):
    """The transcript of one call of a graph, in which later nodes may change any message.

    Attributes:
        draft_by_message_id: the draft of each answer that a model or node has returned, by message id.
        held_results: the tool results that nodes have returned, and that are held back for filters.
        _finished_results: the results of finished tool calls, which are sent only if the graph stops before their node
            returns.
    """

    def __init__(self, stream: Stream = False) -> None:
        super().__init__(stream)
        self.draft_by_message_id: dict[str | None, Draft] = {}
        self.held_results: list[ToolMessage] = []
        self._finished_results: list[ToolMessage] = []

    def note_finished(self, result: Any) -> None:
        """Remember the result of a finished tool call, in case its node never returns."""
        if self.stream:
            self._finished_results += [message for message in messages_in(result) if isinstance(message, ToolMessage)]

    def stop(self) -> None:
        """Send every known tool result, because the graph was cancelled or has failed."""
        self.held_results += self._finished_results
        self.flush()

    def add_result(self, result: ToolMessage, ref: tuple[str, str]) -> None:
        """Hold back a tool result until the filters have seen it. See `NodeSender.settle` for `ref`."""
        # A result is sent only for a known call, and this call may predate the transcript. Its arguments do not matter.
        self.expect(ModelToolCall(result.tool_call_id, result.name or "", {}), ref)
        self.held_results.append(result)

    def replace_results(self, messages: Iterable[BaseMessage]) -> None:
        """Replace held-back results with a filter's versions of them, matched by tool call id."""
        by_call = {message.tool_call_id: message for message in messages if isinstance(message, ToolMessage)}
        self.held_results = [by_call.get(result.tool_call_id, result) for result in self.held_results]

    def send_as_read(self, read: list[ToolMessage]) -> None:
        """Send the tool results that a model is about to read, in the form in which it reads them.

        If they were held back longer, they could be matched to the model's next calls, which may reuse the same ids.
        """
        ids = {result.tool_call_id for result in read}
        self.held_results = [result for result in self.held_results if result.tool_call_id not in ids]
        self.send_results((result.tool_call_id, result.content) for result in read)

    def skip_results(self) -> None:
        """Drop the held-back results without sending them, and treat their calls as answered."""
        while self.held_results:
            self.skip_result(self.held_results.pop().tool_call_id)

    def flush(self) -> None:
        """Send the held-back results, once no filter can change them anymore."""
        results = self.held_results
        self.held_results = []
        self._finished_results = []
        self.send_results((result.tool_call_id, result.content) for result in results)


class NodeSender(BaseCallbackHandler):
    """Streams the model output of one execution of a node, and reconciles the stream with the node's result.

    LangChain calls the ``on_*`` methods while this handler is in the variable `sender`. The caller then calls `settle`
    when the node returns, or `withdraw` when it fails.

    Args:
        transcript: the transcript of the graph.
        state: the node's input, which shows the messages that existed before.
        is_step: whether the whole node is a step, in which case every model in it is streamed.

    Attributes:
        drafts: the drafts of the node's models that have not been matched to a returned message.
        _input_messages: the messages in the node's input.
        _depth: how deeply the node's graph is nested.
        _draft_by_run_id: the draft of each model call, by LangChain's run id.
    """

    run_inline = True

    def __init__(self, transcript: GraphTranscript, state: Any = None, *, is_step: bool = False) -> None:
        self.transcript, self.is_step = transcript, is_step
        self.drafts: list[Draft] = []
        self._input_messages = list(messages_in(state))
        self._depth = _graph_depth()
        self._draft_by_run_id: dict[UUID, Draft] = {}
        # LangChain makes a model stream its tokens only if a handler has these two methods.
        self.tap_output_aiter: Any = _untapped
        self.tap_output_iter: Any = _untapped

    @property
    def ignore_llm(self) -> bool:
        """Whether LangChain should withhold a model's events, which is so in a graph that a tool calls.

        LangGraph's own stream omits such a graph too, and a filter may still hide the tool's result.
        """
        return self.is_step and current_requested_call.get() is not None and _graph_depth() > self._depth

    def on_chat_model_start(self, serialized: Any, messages: Any, **kwargs: Any) -> None:
        # This comes first, because this handler makes even an ignored model stream.
        self._keep_usage(serialized or {}, kwargs.get("invocation_params") or {})
        if self.ignore_llm:
            return
        # The new tool results are among the messages that follow the prompt's last answer.
        prompt = messages[0]
        newest_first = list(takewhile(lambda message: not isinstance(message, AIMessage), reversed(prompt)))
        self.transcript.send_as_read(
            [message for message in reversed(newest_first) if isinstance(message, ToolMessage)]
        )

    def _keep_usage(self, serialized: dict[str, Any], options: dict[str, Any]) -> None:
        """Stop forcing the model to stream if the run has a budget and the stream would not report its tokens."""
        if has_budget() and would_lose_usage(serialized, options):
            # The user's code owns the model, and a callback cannot change its request to ask for usage. A response that
            # is not streamed always reports its usage.
            self.tap_output_aiter = self.tap_output_iter = None
            problem = f"model {options.get('model')!r} is not made to stream, because the budget would miss its tokens"
            warn(f"{problem}; create it with stream_usage=True", in_steps=True)

    def _draft(self, run_id: UUID) -> Draft:
        """Return the draft of a model call, creating it on first use. The draft is withdrawn if the call times out."""
        if run_id not in self._draft_by_run_id:
            self._draft_by_run_id[run_id] = self.transcript.draft(into=self.drafts)
            on_call_timeout(partial(self.transcript.fail, self._draft_by_run_id[run_id]))
        return self._draft_by_run_id[run_id]

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: UUID, tags: Any = None, **kwargs: Any) -> None:
        text = token if chunk is None else chunk.text
        if text and TAG_NOSTREAM not in (tags or ()):
            self._draft(run_id).write(str(text))

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, tags: Any = None, **kwargs: Any) -> None:
        draft = self._draft(run_id)
        if TAG_NOSTREAM in (tags or ()):  # This is LangGraph's tag against streaming.
            return
        for candidates in response.generations:
            if candidates:
                first = candidates[0]
                message = getattr(first, "message", None) or AIMessage(first.text)
                self.transcript.revise(draft, said_in(message))

    def on_llm_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        # A cancel is not an `Exception`, and leaves the draft as it is.
        if run_id in self._draft_by_run_id and isinstance(error, Exception):
            self.transcript.fail(self._draft_by_run_id[run_id])

    def settle(self, update: Any, ref: tuple[str, str], *, is_sent: bool = False) -> None:
        """Make the stream match the messages that the node has returned or has changed in place.

        Args:
            update: the node's result.
            ref: the step name and position under which to send a message that no step has streamed. A running step uses
                its own instead.
            is_sent: whether an earlier pass has already sent everything, so that only the transcript needs updating.
        """
        returned = [*messages_in(update)]
        received_ids = {_identity_of(message) for message in self._input_messages}
        self._revise_answers(returned, is_sent=is_sent)
        self._remove_answers(returned, is_sent=is_sent)
        # A returned message with the id of an input message is a filter's new version of that message.
        self.transcript.replace_results(message for message in returned if message.id in received_ids)
        added = [message for message in returned if _identity_of(message) not in received_ids]
        self._add_messages(added, ref, is_sent=is_sent)

    def _revise_answers(self, returned: list[BaseMessage], *, is_sent: bool) -> None:
        """Revise the drafts of the returned answers, and of the newest earlier one, which may have changed in place."""
        drafts = self.transcript.draft_by_message_id
        answers = _answers_in(self._input_messages)[-1:] + _answers_in(returned)
        latest_by_id = {answer.id: answer for answer in answers if answer.id in drafts}
        for answer in latest_by_id.values():
            self.transcript.revise(drafts[answer.id], said_in(answer), is_sent=is_sent)

    def _remove_answers(self, returned: list[BaseMessage], *, is_sent: bool) -> None:
        """Withdraw the newest message from the stream if the node has returned a `RemoveMessage` for it."""
        drafts = self.transcript.draft_by_message_id
        for message in returned:
            is_taken_back = isinstance(message, RemoveMessage) and self._is_newest(message.id)
            if is_taken_back and message.id in drafts:
                # An empty message withdraws the draft.
                self.transcript.revise(drafts.pop(message.id), StreamedMessage(), is_sent=is_sent)

    def _add_messages(self, added: list[BaseMessage], ref: tuple[str, str], *, is_sent: bool) -> None:
        """Show the new answers among the added messages, and hold back the new tool results."""
        new = [message for message in added if message.id not in self.transcript.draft_by_message_id]
        for message in new:
            if isinstance(message, AIMessage):
                self._add_answer(message, ref, is_sent=is_sent)
            elif isinstance(message, ToolMessage):
                self.transcript.add_result(message, ref)
        if _answers_in(new):
            self.withdraw()  # The node has returned its answers, so any other drafts were discarded.

    def _is_newest(self, id: str | None) -> bool:
        """Return whether a message is the last of the node's input.

        Removing an older message only shortens the prompt, and does not take that message back.
        """
        return bool(self._input_messages) and self._input_messages[-1].id == id

    def _add_answer(self, message: AIMessage, ref: tuple[str, str], *, is_sent: bool) -> None:
        """Show a new answer, reusing a draft with the same content, or else the last draft, or else a new one."""
        transcript = self.transcript
        said = said_in(message)
        # Results go before the answer that follows them. On replay, they have been sent already.
        if is_sent:
            transcript.skip_results()
        transcript.flush()
        equal_drafts = [draft for draft in self.drafts if draft.shows(said)]
        if equal_drafts:
            draft = equal_drafts[0]
        elif self.drafts:
            draft = self.drafts[-1]
        else:
            draft = transcript.draft(ref, into=self.drafts)
        self.drafts.remove(draft)
        transcript.revise(draft, said, is_sent=is_sent)
        if message.id is not None:
            transcript.draft_by_message_id[message.id] = draft

    def withdraw(self, *, with_last: bool = False) -> None:
        """Withdraw the drafts that did not become part of the conversation.

        With `with_last`, also withdraw the last message of the node's input, which the node has rejected by raising.
        """
        if with_last and self._input_messages:
            last_id = self._input_messages[-1].id
            if last_id in self.transcript.draft_by_message_id:
                self.drafts.append(self.transcript.draft_by_message_id.pop(last_id))
        while self.drafts:
            self.transcript.fail(self.drafts.pop())


def _untapped(run_id: Any, output: Any) -> Any:
    """Return a stream unchanged. LangChain passes its streams through a handler's ``tap_output`` methods."""
    return output


def _identity_of(message: BaseMessage) -> str | int:
    """Return a message's id, or the identity of the object if it has no id yet."""
    return message.id or id(message)


def _answers_in(messages: list[BaseMessage]) -> list[AIMessage]:
    return [message for message in messages if isinstance(message, AIMessage)]


def _graph_depth() -> int:
    """Return how many graphs enclose the graph of the current task. A namespace has one ``|`` for each."""
    config = var_child_runnable_config.get() or {}
    return str(config.get("metadata", {}).get("langgraph_checkpoint_ns")).count("|")


def messages_in(value: Any, depth: int = 4) -> Iterator[BaseMessage]:
    """Yield the messages in a state or in the result of a tool or node, searching `depth` levels of containers.

    Dicts in OpenAI's format are converted if their role is ``tool`` or ``assistant``.
    """
    value = value.update if isinstance(value, Command) else value
    if isinstance(value, BaseMessage):
        yield value
    elif isinstance(value, dict) and value.get("role") == "tool" and "tool_call_id" in value:
        yield ToolMessage(str(value.get("content")), tool_call_id=str(value["tool_call_id"]), name=value.get("name"))
    elif isinstance(value, dict) and value.get("role") == "assistant" and isinstance(value.get("content"), str):
        yield AIMessage(value["content"], id=value.get("id"))
    elif isinstance(value, dict | list | tuple) and depth:
        for element in value.values() if isinstance(value, dict) else value:
            yield from messages_in(element, depth - 1)


node_sender: ContextVar[NodeSender | None] = ContextVar("osprotocol_langchain_node_sender", default=None)
"""The sender of the agent node that is running. It gets events only from models that are set to stream."""
sender: ContextVar[NodeSender | None] = ContextVar("osprotocol_langchain_sender", default=None)
"""The sender that LangChain adds to the callbacks of everything that starts in this context."""
register_configure_hook(sender, inheritable=False)
