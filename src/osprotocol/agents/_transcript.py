"""`Transcript`: keeps a run's stream consistent with an agent's conversation.

A model's text is streamed while it is being written. Afterward the request may fail, or a hook or guardrail may change
the response. The streamed response is therefore a *draft*, which is replaced if the conversation ends up with something
else. A tool's result is streamed only after the framework's filters have seen it, that is, by the next model request or
the end of the agent.

For each response, an adapter calls `Transcript.draft`, then `Draft.write` for each piece of text, then
`Transcript.revise` or `Transcript.settle` with the final message, and later `Transcript.send_results`. None of this is
recorded in the journal; a replay rebuilds the state without resending.

*Readers* are the clients that follow the stream. They group parts by a *ref*, the name and position of the step that
sent them, and they discard a group that is sent again. Inside its step, a draft sends its own parts. Anywhere else,
`send_final` sends them under a ref, whose position may then be any text, called its *key*.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from osprotocol._runtime.adapters import PastOperation, as_agent_step, workflow_run
from osprotocol._values.json import decode
from osprotocol.agents._calls import ModelToolCall
from osprotocol.agents._hosted import is_replaying, running_step, step_name
from osprotocol.agents._streaming import EVENTS, Stream, call_part, encode_part, result_part, send_final

_MAX_PART_CHARACTERS = 65_536
"""The most text in one part when a whole message is sent at once."""


class StreamedMessage(NamedTuple):
    """The text and the tool calls of a model's message. An empty instance stands for no message."""

    text: str = ""
    calls: Sequence[ModelToolCall] = ()


class Draft:
    """What readers of the stream have received of one model response.

    Attributes:
        ref: the name and key under which the parts are sent. In a step, these are the step's name and position, and the
            constructor's `ref` is ignored.
        step: the try of the step that created the draft, or None if it was created outside a step, as on replay.
        has_events: whether tool calls are streamed, in addition to text.
        pieces: the pieces of text so far.
        calls: the tool calls that were streamed, each with its encoded part.
        answered_indexes: the indexes in `calls` of the calls whose results were streamed too.
    """

    def __init__(self, stream: Stream, ref: tuple[str, str]) -> None:
        self.step, self.has_events = running_step(), stream == EVENTS
        self._sender = as_agent_step(self.step)
        """The step's interface for parts that can be withdrawn. None unless a worker in this process executes the
        step."""
        self.ref = ref if self._sender is None else (self._sender.name, self._sender.position)
        self.pieces: list[str] = []
        self.calls: list[tuple[ModelToolCall, bytes]] = []
        self.answered_indexes: set[int] = set()

    def write(self, text: str) -> None:
        """Append a piece of text to the draft and stream it. Call this only in the draft's step."""
        self.pieces.append(text)
        self.send(encode_part(text))

    def send(self, part: bytes) -> None:
        """Stream an encoded part. Call this only in the draft's step."""
        if self._sender is not None:
            self._sender.send_part(part, self)
        elif self.step is not None:
            self.step.send(decode(part))

    def withdraw(self) -> None:
        """Make readers discard the draft's parts. Call this only in the draft's step."""
        if self._sender is not None:
            self._sender.withdraw(self)

    def shows(self, message: StreamedMessage) -> bool:
        """Return whether readers have received exactly this message."""
        calls = [call_part(*call) for call in message.calls if self.has_events]
        return self.text == message.text and calls == [part for _, part in self.calls]

    def set_content(self, message: StreamedMessage) -> None:
        """Set the draft's content to a message, without sending anything."""
        self.calls = [(call, call_part(*call)) for call in message.calls if self.has_events]
        self.pieces = [message.text]

    @property
    def awaits_results(self) -> bool:
        """Whether the draft has a call whose result has not been streamed."""
        return len(self.answered_indexes) < len(self.calls)

    @property
    def text(self) -> str:
        """The draft's text so far."""
        return "".join(self.pieces)

    @property
    def is_running(self) -> bool:
        """Whether the calling code runs in the draft's step."""
        return self.step is not None and self.step is running_step()

    def parts(self, *, with_text: bool = True) -> list[bytes]:
        """Return the encoded parts of the whole draft: its text, unless `with_text` is false, and then its calls."""
        text = self.text if with_text else ""
        pieces = [
            encode_part(text[start : start + _MAX_PART_CHARACTERS])
            for start in range(0, len(text), _MAX_PART_CHARACTERS)
        ]
        return pieces + [part for _, part in self.calls]


class Transcript:
    """The output that one run of an agent writes to the stream.

    Attributes:
        stream: the adapter's `stream` option, which says what is sent.
        agent: the agent's name, or an empty string.
        unsettled: the drafts created since the last `settle`. An adapter whose agent makes concurrent requests keeps
            its own lists instead, and passes them as `into`.
    """

    def __init__(self, stream: Stream = False, agent: str = "") -> None:
        self.stream, self.agent = stream, agent
        self.unsettled: list[Draft] = []
        self._drafts_by_ref: dict[tuple[str, str], list[Draft]] = {}
        """The drafts under each ref. A step has several if it makes several requests, for example to fallback
        models."""
        self._awaiting_results: list[Draft] = []
        """The drafts with calls whose results have yet to be streamed, oldest first."""
        self._call_ids: set[str] = set()
        """The ids of the tool calls in all messages so far."""

    def draft(self, ref: tuple[str, str] = ("", ""), into: list[Draft] | None = None) -> Draft:
        """Create and return the draft for a new response.

        Args:
            ref: the name and key for the draft's parts. Needed only outside a step.
            into: the list to append the draft to. Default: `unsettled`.
        """
        draft = Draft(self.stream, ref)
        drafts = self.unsettled if into is None else into
        same_ref_drafts = self._drafts_by_ref.setdefault(draft.ref, [])
        # This is a new try of the step, and readers have discarded the parts of the earlier try.
        if same_ref_drafts and same_ref_drafts[-1].step is not draft.step:
            drafts[:] = [other for other in drafts if other not in same_ref_drafts]
            same_ref_drafts.clear()
        same_ref_drafts.append(draft)
        drafts.append(draft)
        return draft

    def replayed(self, record: PastOperation, into: list[Draft] | None = None) -> Draft:
        """Create and return the draft for a model step that was replayed from `record`.

        The pass that executed the step has already streamed the results of all earlier calls, so they are marked as
        sent.
        """
        while self._awaiting_results:
            earlier = self._awaiting_results.pop()
            earlier.answered_indexes.update(range(len(earlier.calls)))
        return self.draft((record.name, record.position), into)

    def fail(self, draft: Draft) -> None:
        """Withdraw the draft of a model request that has failed."""
        self.revise(draft, StreamedMessage())

    def revise(self, draft: Draft, message: StreamedMessage, *, is_sent: bool = False) -> None:
        """Make the stream show a message in place of a draft, sending only what is necessary.

        - Readers already have the message, or `is_sent` says that an earlier pass streamed it: nothing is sent.
        - The caller is in the draft's step: the missing parts are appended, or else the draft is withdrawn and sent
          again.
        - The caller is elsewhere: the whole ref is sent again, unless an earlier pass has come this far.
        """
        sent = StreamedMessage(draft.text, [call for call, _ in draft.calls])
        readers_have_message = draft.shows(message)
        draft.set_content(message)
        self._call_ids.update(call.id for call in message.calls)
        if draft.awaits_results and draft not in self._awaiting_results:
            self._awaiting_results.append(draft)
        if is_sent or readers_have_message:
            return
        if draft.is_running:
            _correct_in_step(draft, sent)
        elif _is_first_time_here():
            self._correct_after_step(draft, sent)

    def _correct_after_step(self, draft: Draft, sent: StreamedMessage) -> None:
        """Stream a draft's new content from outside its step, given the message that was `sent` for it so far.

        From there, a single draft cannot be withdrawn. So all drafts of the ref are sent again, and replace the earlier
        parts unless the step is known to have sent none.
        """
        siblings = self._drafts_by_ref[draft.ref]
        parts = [part for sibling in siblings for part in sibling.parts()]
        was_executed = draft.step is not None  # Only then is it known what the step has sent.
        is_first_output = was_executed and len(siblings) == 1 and not sent.text and not sent.calls
        send_final(*draft.ref, parts, replaces=not is_first_output)

    def settle(self, message: StreamedMessage | None) -> None:
        """Finalize the `unsettled` drafts: the last shows the conversation's message, and the others are withdrawn.

        Pass None if the conversation got no message, to withdraw all drafts.
        """
        drafts, self.unsettled = self.unsettled, []
        for draft in drafts:
            self.revise(draft, message if message is not None and draft is drafts[-1] else StreamedMessage())

    def expect(self, call: ModelToolCall, ref: tuple[str, str]) -> None:
        """Register a call that may predate this transcript, so that `send_results` can stream its result."""
        if call.id not in self._call_ids:
            self.revise(Draft(self.stream, ref), StreamedMessage(calls=[call]), is_sent=True)

    def skip_result(self, id: str | None) -> None:
        """Mark the result of the call with this id as sent, without sending it."""
        if (match := self._find_unanswered(id)) is not None:
            draft, index = match
            draft.answered_indexes.add(index)

    def send_results(self, results: Iterable[tuple[str | None, Any]]) -> None:
        """Stream the results that readers lack, given pairs of a call id and a result. Other pairs are ignored."""
        # `results` may be a generator, which is not read if no call awaits a result.
        for call_id, result in results if self._awaiting_results else ():
            if (match := self._find_unanswered(call_id)) is None:
                continue
            draft, index = match
            draft.answered_indexes.add(index)
            call, _ = draft.calls[index]
            part = result_part(call.id, call.tool, result)
            if draft.is_running:
                draft.send(part)
            elif _is_first_time_here():
                # The result gets its own key, so that it remains if the next model request fails.
                name = f"{self.agent}.{call.tool}".removeprefix(".")
                _, draft_key = draft.ref
                send_final(step_name(name), f"{draft_key}/{index + 1}", [part])
        self._awaiting_results = [draft for draft in self._awaiting_results if draft.awaits_results]

    def _find_unanswered(self, call_id: str | None) -> tuple[Draft, int] | None:
        """Return the newest draft that has an unanswered call with this id, and the call's index; or None."""
        for draft in reversed(self._awaiting_results):
            for index, (call, _) in enumerate(draft.calls):
                if call.id == call_id and index not in draft.answered_indexes:
                    return draft, index
        return None


def _correct_in_step(draft: Draft, sent: StreamedMessage) -> None:
    """Stream a draft's new content from inside its step, given the message that was `sent` for it so far."""
    # Nothing has to be withdrawn if readers have no calls, and either no text or exactly the final text.
    can_append = not sent.calls and sent.text in ("", draft.text)
    if not can_append:
        draft.withdraw()
    readers_have_text = can_append and bool(sent.text)
    for part in draft.parts(with_text=not readers_have_text):
        draft.send(part)


def _is_first_time_here() -> bool:
    """Return whether parts should be sent now, because no earlier pass is known to have reached this point.

    Returning True wrongly does no harm: readers then discard what the earlier pass sent under the same ref.
    """
    run = workflow_run()
    # `is_gone` means that this pass is over, for example because the run was parked.
    if run is None or run.is_gone:
        return False
    # Code in a step, or after an outcome that no earlier pass had, is certainly new. Otherwise, the journal must show
    # no sign that an earlier pass continued beyond this point.
    is_live = running_step() is not None or run.has_new_outcome
    return is_live or (run.is_past_journal and not is_replaying())
