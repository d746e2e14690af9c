"""What a run tells the outside while it goes on: its state, and its answers to calls.

Neither has a position in the code, so a deploy can add or move them.
"""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from typing import Any

from osprotocol._foundation.ids import check_name
from osprotocol._introspection.call_sites import called
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.calls import ANSWERED, Outcome, answer_text
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.operations.requests.inputs import ask_call
from osprotocol._runtime.signals import Unwind
from osprotocol._store import messages
from osprotocol._store.published import PUBLISHED
from osprotocol._store.transaction import Transaction
from osprotocol._values.inspection.traversal import classes_in
from osprotocol._values.json import decode, digest, encode
from osprotocol._values.large import is_large, large_value_in, with_last_field
from osprotocol._values.redaction import SECRETS
from osprotocol._values.serialization.untyped import dump_undeclared
from osprotocol._values.type_metadata import notes_in
from osprotocol.context import Call
from osprotocol.errors import InvalidOptionError

_NEW_CHAPTER = encode("the run began a new chapter")


class _OpenCalls(dict[int, str]):
    """By the number of its message, the name of each call that the code has read and not answered."""


def publish(attempt: Attempt, values: dict[str, Any]) -> None:
    """Record the values that differ from the run's state. If one is invalid, none is recorded."""
    texts = {
        check_name(name, "state name"): dump_undeclared(value, f"state {name!r}", "shown")
        for name, value in values.items()
    }
    for name, text in texts.items():
        attempt.journal.after_replay(name, partial(_write_state, name, text, attempt.journal))


def _write_state(name: str, text: str, journal: Journal) -> None:
    secrets = notes_in(text).get(SECRETS)
    head = f'{{"schema":{encode(secrets)},"value":' if secrets else '{"value":'
    record = with_last_field(head, _storable(journal.write_buffer, text))
    if journal.history.published.get(name) != record:
        journal.history.note_published(name, str(record))
        journal.record(c.Entry(PUBLISHED, None, name, value=record))


def _storable(write_buffer: WriteBuffer, text: str) -> str:
    return write_buffer.storable(text.encode()) if is_large(text) else text


async def wait_for_call(
    attempt: Attempt, branch: Branch, name: str, type: Any, timeout: float | timedelta | None
) -> Call[Any]:
    """Wait for a call at the next position of a branch."""
    number, value = await ask_call(attempt, branch, name, type, timeout)
    attempt.local(_OpenCalls)[number] = name
    return _ReceivedCall(attempt, name, number, value)


class _ReceivedCall(Call[Any]):
    def __init__(self, attempt: Attempt, name: str, number: int, value: Any) -> None:
        self._attempt, self._name, self._number, self.value = attempt, name, number, value

    def reply(self, value: Any = None) -> None:
        self._answer(self._attempt.enter(called("call.reply")), "replied", value)

    def reject(self, reason: str) -> None:
        self._answer(self._attempt.enter(called("call.reject")), "rejected", str(reason))

    def _answer(self, branch: Branch, outcome: Outcome, value: Any) -> None:
        attempt, name, number = self._attempt, self._name, self._number
        if number not in attempt.local(_OpenCalls):
            raise InvalidOptionError(f"call {name!r}", "is already answered; reply to it or reject it only once")
        text = dump_undeclared(value, f"answer to call {name!r}", "reply")
        del attempt.local(_OpenCalls)[number]
        earlier = attempt.history.call_answers.get(number)
        if earlier is None and attempt.cursor.continuing and attempt.cursor.is_left_behind(branch.position):
            attempt.journal.after_replay(number, partial(_withhold_answer, name, number, attempt.write_buffer))
        elif earlier is None:
            attempt.journal.after_replay(
                number, partial(_write_answer, name, number, outcome, text, attempt.write_buffer)
            )
        elif (told := decode(earlier.value)["outcome"]) not in (outcome, "ended"):
            before, now = ("a reply" if one == "replied" else "a rejection" for one in (told, outcome))
            problem = f"The caller of {name!r} has received {before}, but the code now gives {now}"
            if earlier.number < attempt.history.retry_event:
                attempt.claim.warn_once(f"{problem}, after a retry. The first answer stands.")
            else:
                attempt.stop_for_mismatch(Difference(f"call {number}", before, now, problem, {}))
                raise Unwind
        elif told == "replied" and _has_changed(earlier.value or "", text, value):
            problem = f"The caller of {name!r} has received another reply than the code now gives"
            attempt.claim.warn_once(f"{problem}. The first reply stands; compute it in a step to keep it.")


def _has_changed(answer: str, text: str, value: Any) -> bool:
    """Return whether a reply differs from a stored answer. The order of a set may differ in each process."""
    has_sets = not classes_in(value).isdisjoint((set, frozenset))
    if (large := large_value_in(answer)) is not None:
        return not has_sets and large.digest != digest(text.encode())
    before, now = decode(answer)["value"], decode(text)
    return bool(_unordered(before) != _unordered(now) if has_sets else before != now)


def _unordered(data: Any) -> Any:
    if isinstance(data, dict):
        return {key: _unordered(data[key]) for key in sorted(data)}
    return sorted(map(_unordered, data), key=encode) if isinstance(data, list) else data


def end_open_calls(attempt: Attempt) -> None:
    """Tell the callers who still wait that the chapter which read their calls is over."""
    for number, name in attempt.local(_OpenCalls).items():
        if number not in attempt.history.call_answers:
            _write_answer(name, number, "ended", _NEW_CHAPTER, attempt.write_buffer)


def _withhold_answer(name: str, number: int, write_buffer: WriteBuffer) -> None:
    write_buffer.require_format(SAFE_RECOVERY)  # 0.3.0 would replay this as a rejection that has become a reply
    _write_answer(name, number, "ended", _NEW_CHAPTER, write_buffer)


def _write_answer(name: str, number: int, outcome: Outcome, text: str, write_buffer: WriteBuffer) -> None:
    answer = answer_text(number, outcome, _storable(write_buffer, text))

    def write(transaction: Transaction) -> None:
        write_buffer.claim.record_in(transaction, c.Entry(ANSWERED, None, name, value=answer))
        messages.answer_call(transaction, write_buffer.claim.key, name, number, answer)

    write_buffer.transact(write)
