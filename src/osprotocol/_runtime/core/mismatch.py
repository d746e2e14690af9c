"""Detects and describes mismatches between the code and its journal, and how they can be resolved.

Only calls at positions that have a record are compared; `accounting.py` finds the records that no call claims. Changed
code may replace a step that has only failed, and ask an open question in other words.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from osprotocol._runtime.failures import text_of
from osprotocol._runtime.records import Recorded, describe
from osprotocol._runtime.signals import Unwind
from osprotocol._values.json import encode
from osprotocol._values.large import large_value_in, needs_loading, with_loaded_value
from osprotocol._values.redaction import redact
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.large import preview

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt

T = TypeVar("T")
D = TypeVar("D")

INPUT = "input"
"""The key of a mismatch in the run's input."""
SHOWN_CHARACTERS = 2_000
NEW_ID = "ctx.id is new in each retry and fork, so use ctx.root_id for what has to stay the same"
_PROBLEMS = 5


class Difference(NamedTuple):
    """Where the code and its journal disagree.

    Attributes:
        key: position in the code; ``input`` for the run's input.
        recorded: describes the record at that position.
        asked: describes the call that the code makes.
        text: both in one sentence.
        values: for a person to decide by: the call's `arguments`, the recorded `result`, a value's `problems`.
        accept: the name and digest under which the record would match the call; None if it never can.
        may_replace: this code may replace the record as soon as no worker has the code that wrote it.
        is_same_code: this code also wrote the record.
    """

    key: str
    recorded: str
    asked: str
    text: str
    values: dict[str, Any]
    accept: tuple[str, str | None] | None = None
    may_replace: bool = False
    is_same_code: bool = False

    @property
    def prompt(self) -> str:
        """The text of the attention request, with advice."""
        advice = "The run continues when a worker has code that matches the journal"
        if self.is_same_code:
            advice = (
                "The code has not changed, so it is not deterministic: move the part that varies into a step, "
                "or use ctx.now(), ctx.uuid() or ctx.random()"
            )
        if self.accept is not None:
            effect = "continue without these fields" if self.key == INPUT else "use the recorded result"
            advice += f"; or answer 'accept' to {effect}"
        return f"{self.text}. Nothing new was executed. {advice}."

    @property
    def payload(self) -> dict[str, Any]:
        """The payload of the attention request, including what the answer ``accept`` needs."""
        payload = {"reason": "mismatch", "key": self.key, "recorded": self.recorded, "asked": self.asked, **self.values}
        if self.accept is not None:
            payload["accept"] = {"name": self.accept[0], "digest": self.accept[1]}
        return payload


class OperationCall:
    """The operation that the code calls at a position. Steps, child runs and requests extend it."""

    __slots__ = ("digest", "kind", "name")

    def __init__(self, kind: str, name: str, digest: str | None = None) -> None:
        self.kind = kind
        self.name = name
        self.digest = digest

    @property
    def description(self) -> str:
        """The operation in words."""
        return describe(self.kind, self.name)

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        """Return the arguments that differ from the recorded ones; None if none does."""
        return None

    def can_reuse(self, offered: Recorded) -> bool:
        """Return whether a reusable record is the outcome of this call."""
        return self.differing(offered) is None

    def may_replace(self, tentative: Recorded) -> bool:
        """Return whether changed code may make this call in place of an operation that nothing depends on."""
        return tentative.kind != "request"

    def has_unstable_digest(self) -> bool:
        """Return whether the same call may have had another digest before an upgrade, at any position."""
        return False

    def is_accepted(self, recorded: Recorded) -> bool:
        """Return whether a person has accepted a record for this call."""
        return (self.name, self.digest) in recorded.accepted

    def show(self) -> dict[str, Any]:
        """Return the arguments, for a person to decide by."""
        return {}

    def mentions(self, text: str) -> bool:
        """Return whether its data contains a lowercase text, in any case."""
        return text in repr(self.show()).lower()

    def load(self, outcome: str) -> object:
        """Return the recorded outcome as the code would receive it.

        Raises:
            Exception: it does not fit the current type.
        """
        return outcome


def check_recorded(attempt: Attempt, position: str, asked: OperationCall) -> Recorded | None:
    """Return the record at a position if it matches the call; None if the call is new there.

    Raises:
        Unwind: the record is of another call; the run is stopped before any further effect.
    """
    recorded = attempt.replay.recorded.get(position)
    if recorded is None:
        if attempt.replay.unclaimed or attempt.replay.cursor < len(attempt.replay.order):
            attempt.replay.new_calls[position] = asked
        return None
    attempt.replay.unclaimed.pop(position, None)
    if recorded.name == "attention" and recorded.is_attention:
        return None
    parts: dict[str, Any] | None = None
    if recorded.kind == asked.kind and recorded.name == asked.name:
        parts = asked.differing(recorded)
        if parts is None:
            if attempt.draws is not None:
                attempt.draws.confirm(position, recorded)
            return recorded
    if recorded.kind == asked.kind and asked.is_accepted(recorded):
        return recorded
    may_replace = recorded.is_tentative and asked.may_replace(recorded) and recorded.code != attempt.workflow.code
    if may_replace and recorded.code not in attempt.codes_elsewhere():
        attempt.replaced |= {position}
        attempt.replay.replace(position)
        return None
    is_same_code = recorded.code == attempt.workflow.code
    difference = _difference(attempt, position, recorded, asked, parts)
    attempt.stop_for_mismatch(difference._replace(may_replace=may_replace, is_same_code=is_same_code))
    raise Unwind


def _difference(
    attempt: Attempt, position: str, recorded: Recorded, asked: OperationCall, parts: dict[str, Any] | None
) -> Difference:
    in_journal, in_code = recorded.description, asked.description
    text = f"At position {position}, the journal has {in_journal}, but the code has {in_code}"
    if parts is not None and in_journal == in_code:
        in_code = f"{in_code} with other arguments ({', '.join(parts)})"
        text = f"At position {position}, the code has {in_code} than the journal"
    if parts is not None and attempt.replay.has_read_new_id:
        text = f"{text}. {NEW_ID}"
    # A secret that is passed to a step is written nowhere.
    values = {"arguments": redact(asked.show() if parts is None else parts, fully=True)}
    if recorded.completed is not None and recorded.completed.type == "step.completed":
        values["result"] = preview(recorded.completed.value)[0]
    accept = (asked.name, asked.digest) if _can_substitute(attempt, recorded, asked) else None
    return Difference(position, in_journal, in_code, text, _shown(values), accept)


def _can_substitute(attempt: Attempt, recorded: Recorded, asked: OperationCall) -> bool:
    """Return whether a record may be accepted for another call. A person's approval never may."""
    if recorded.kind != asked.kind or (asked.kind == "request" and "approval" in (recorded.name, asked.name)):
        return False
    if recorded.completed is None or recorded.completed.type == "step.failed":
        return recorded.completed is not None or recorded.kind == "child"
    outcome = recorded.completed.value or "null"
    found = large_value_in(outcome) if needs_loading(outcome) else None
    if found is not None:
        outcome = with_loaded_value(outcome, attempt.read(lambda: attempt.worker.store.here.value(found[0])))
    try:
        asked.load(outcome)
    except Exception:  # noqa: BLE001 - a type of the user's may raise anything
        return False
    return True


def _shown(values: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value and len(encode(value)) <= SHOWN_CHARACTERS}


def load(attempt: Attempt, key: str, what: str, codec: Callable[[D], T], data: D) -> T:
    """Return stored data, decoded as its current type.

    Raises:
        Unwind: it does not fit any more; the run is stopped before any further effect, and does not end.
    """
    try:
        return codec(data)
    except Exception as error:  # noqa: BLE001 - a type of the user's may raise anything
        problems = [("$", f"{type(error).__name__}: {text_of(error)}")]
        if isinstance(error, InvalidValueError):
            problems = list(error.problems)
        details = "; ".join(f"{path}: {message}" for path, message in problems[:_PROBLEMS])
        values = {"problems": [{"path": path, "message": message} for path, message in problems[:_PROBLEMS]]}
        text = f"The stored {what} no longer fits its type: {details}"
        attempt.stop_for_mismatch(Difference(key, f"the {what}", f"a value that fits: {details}", text, _shown(values)))
        raise Unwind from None
