"""`Transcript`: keeps the stream equal to an agent's conversation.

What a model writes is a draft: it is replaced if the conversation gets something else. A result is sent once the
framework's filters have seen it, which is by the next request to a model or the agent's end. It has a key of its own,
so that it stays if that request fails. None of this is in the journal.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from osprotocol._runtime.adapters import PastOperation, as_agent_step, workflow_run
from osprotocol._values.json import decode
from osprotocol.agents._calls import ModelToolCall
from osprotocol.agents._hosted import is_replaying, running_step, step_name
from osprotocol.agents._streaming import EVENTS, Stream, as_part, call_part, result_part, send_final

_PART_CHARACTERS = 65_536


class Said(NamedTuple):
    """A message of a model, as the stream shows it."""

    text: str = ""
    calls: Sequence[ModelToolCall] = ()


class Draft:
    """What the stream has of one response.

    Attributes:
        ref: the name and key of its parts.
        step: that has sent them in this pass.
        has_events: whether its calls are sent.
        calls: those that were, each with its part.
        answered: the places of those whose results were sent too.
    """

    def __init__(self, stream: Stream, ref: tuple[str, str]) -> None:
        self.step, self.has_events = running_step(), stream == EVENTS
        self._sender = as_agent_step(self.step)
        self.ref = ref if self._sender is None else (self._sender.name, self._sender.position)
        self.pieces: list[str] = []
        self.calls: list[tuple[ModelToolCall, bytes]] = []
        self.answered: set[int] = set()

    def write(self, text: str) -> None:
        """Send text, in its step."""
        self.pieces.append(text)
        self.send(as_part(text))

    def send(self, part: bytes) -> None:
        """Send a part, in its step."""
        if self._sender is not None:
            self._sender.send_part(part, self)
        elif self.step is not None:
            self.step.send(decode(part))

    def withdraw(self) -> None:
        """Withdraw its parts, in its step."""
        if self._sender is not None:
            self._sender.withdraw(self)

    def shows(self, said: Said) -> bool:
        """Whether readers have exactly this."""
        calls = [call_part(*one) for one in said.calls if self.has_events]
        return self.text == said.text and calls == [part for _, part in self.calls]

    def assume(self, said: Said) -> None:
        """Note what readers have, without sending it."""
        self.pieces, self.calls = [said.text], [(one, call_part(*one)) for one in said.calls if self.has_events]

    @property
    def text(self) -> str:
        """All of it so far."""
        return "".join(self.pieces)

    @property
    def is_running(self) -> bool:
        """Whether its step runs here."""
        return self.step is not None and self.step is running_step()

    def parts(self, *, with_text: bool = True) -> list[bytes]:
        """The parts that say it all."""
        text = self.text * with_text
        pieces = [as_part(text[at : at + _PART_CHARACTERS]) for at in range(0, len(text), _PART_CHARACTERS)]
        return pieces + [part for _, part in self.calls]


class Transcript:
    """The part of a stream that one run of an agent writes.

    Attributes:
        stream: what it sends.
        agent: its name, if it has one.
        unsettled: the drafts since the last `settle`, if the agent makes one request at a time.
    """

    def __init__(self, stream: Stream = False, agent: str = "") -> None:
        self.stream, self.agent = stream, agent
        self.unsettled: list[Draft] = []
        self._by_ref: dict[tuple[str, str], list[Draft]] = {}
        self._open: list[Draft] = []
        self._ids: set[str] = set()

    def draft(self, ref: tuple[str, str] = ("", ""), into: list[Draft] | None = None) -> Draft:
        """Begin a response: in the running step, or else with this name and key."""
        draft, drafts = Draft(self.stream, ref), self.unsettled if into is None else into
        known = self._by_ref.setdefault(draft.ref, [])
        if known and known[-1].step is not draft.step:  # readers have discarded the step's earlier try
            drafts[:] = [one for one in drafts if one not in known]
            known.clear()
        known.append(draft)
        drafts.append(draft)
        return draft

    def replayed(self, record: PastOperation, into: list[Draft] | None = None) -> Draft:
        """Return the draft of a step that an earlier pass has executed. That step has sent the earlier results."""
        while self._open:
            earlier = self._open.pop()
            earlier.answered.update(range(len(earlier.calls)))
        return self.draft((record.name, record.position), into)

    def fail(self, draft: Draft) -> None:
        """Withdraw the draft of a request that has failed, in its step."""
        self.revise(draft, Said())

    def revise(self, draft: Draft, said: Said, *, is_sent: bool = False) -> None:
        """Make the stream show this in place of a draft. With `is_sent`, an earlier pass has seen to that."""
        text, calls, is_shown = draft.text, draft.calls, draft.shows(said)
        draft.assume(said)
        self._ids.update(one.id for one in said.calls)
        if len(draft.answered) < len(draft.calls) and draft not in self._open:
            self._open.append(draft)
        if is_sent or is_shown:
            return
        is_continued = not calls and text in ("", said.text)
        if draft.is_running:
            if not is_continued:
                draft.withdraw()
            for part in draft.parts(with_text=not (is_continued and text)):
                draft.send(part)
        elif _is_new():
            parts = [part for one in self._by_ref[draft.ref] for part in one.parts()]
            is_first = draft.step is not None and not (text or calls) and len(self._by_ref[draft.ref]) == 1
            send_final(*draft.ref, parts, replaces=not is_first)

    def settle(self, said: Said | None) -> None:
        """Let the last draft show what the conversation has got, if anything, and withdraw the others."""
        drafts, self.unsettled = self.unsettled, []
        for draft in drafts:
            self.revise(draft, said if said is not None and draft is drafts[-1] else Said())

    def expect(self, call: ModelToolCall, ref: tuple[str, str]) -> None:
        """Prepare for the result of a call, in case it was made before this transcript began."""
        if call.id not in self._ids:
            self.revise(Draft(self.stream, ref), Said(calls=[call]), is_sent=True)

    def skip_result(self, id: str | None) -> None:
        """Note that a result was sent. In release 0.3.0, the tool's step did that."""
        if (found := self._find(id)) is not None:
            found[0].answered.add(found[1])

    def send_results(self, results: Iterable[tuple[str | None, Any]]) -> None:
        """Send those of these results, by the ids of their calls, that the stream lacks."""
        for id, result in results if self._open else ():
            if (found := self._find(id)) is None:
                continue
            draft, place = found
            draft.answered.add(place)
            call = draft.calls[place][0]
            part, name = result_part(call.id, call.tool, result), f"{self.agent}.{call.tool}".removeprefix(".")
            if draft.is_running:
                draft.send(part)
            elif _is_new():
                send_final(step_name(name), f"{draft.ref[1]}/{place + 1}", [part])
        self._open = [one for one in self._open if len(one.answered) < len(one.calls)]

    def _find(self, id: str | None) -> tuple[Draft, int] | None:
        places = ((one, at, call) for one in reversed(self._open) for at, (call, _) in enumerate(one.calls))
        return next(((one, at) for one, at, call in places if call.id == id and at not in one.answered), None)


def _is_new() -> bool:
    """Whether no earlier pass is known to have come here. If one has, readers discard what it sent."""
    run = workflow_run()
    if run is None or run.is_gone:
        return False
    is_live = running_step() is not None or run.has_new_outcome
    return is_live or (run.is_past_journal and not is_replaying())
