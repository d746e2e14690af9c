"""The records of one operation, and the pool of those that a retry may reuse."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import Any, Literal, NamedTuple

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import is_beside
from osprotocol._lifecycle.state import START_STEP, Event
from osprotocol._runtime.stored.fingerprints import (
    CallDetails,
    Fingerprint,
    parse_details,
    parse_fingerprint,
    split_digest,
    with_details,
)
from osprotocol._values.json import decode
from osprotocol.errors import CorruptDatabaseError, StepCrashedError, StepTimedOutError
from osprotocol.protocol.events import STEPS_RUNNING

CUT_OFF = "cutOff"
"""The field in which the failure of a step says whether its last try was cut off."""
_CUT_OFF_CODES = (StepTimedOutError.code, StepCrashedError.code)
"""The errors that stand for that field in the records of releases up to 0.4.0."""
_PROMPT_CHARACTERS = 80
_NOTHING: frozenset[Any] = frozenset()
_CALLS = ("step", "child")
"""Kinds of records that are reusable at any position."""
_INFALLIBLE = ("sleep", "value", saga_records.SAGA)
_SAGA_WORDS = {
    saga_records.COMPLETED: "the end of a saga",
    saga_records.ROLLING_BACK: "the rollback of a saga",
    saga_records.ROLLED_BACK: "the end of a saga's rollback",
}
_OLD = -1
"""Stands for the size of the parts in a fingerprint of a release up to 62416b8."""


class Previous(NamedTuple):
    """The child run that a new one continues, and how. Only a ``retry`` keeps its decisions."""

    run_id: str
    how: Literal["retry", "again", "fork"]


class Recorded:
    """The journal's records of one operation.

    Attributes:
        digest: the text of its `fingerprint`; the duration of a sleep; the key of a draw.
        fingerprint: which call it is of. It is empty if there is no digest.
        details: how that call was made.
        code: the code version that started it; None if that was not recorded.
        begun: the newest record of its start: intent, retry, sleep, request or child.
        retries: failed tries of a step so far.
        completed: the record of its outcome.
        key: the idempotency key of a step, if it is not derived from its position.
        accepted: the other names and digests for which a person has accepted it.
        format: the newest that the worker knew which wrote its last record; the first if it was inherited.
        attempt: the number of the attempt in which its outcome came about; 0 if that was in another run.
        source_version: as `code`, and also differs after an edit that keeps a workflow's version.
        borrowed: the record of another call, whose outcome a person has accepted for it in a retry.
        is_unverified: it is a late result of a release up to 0.4.0, which also stored those of steps that gave up.
    """

    __slots__ = (
        "_details_text",
        "accepted",
        "attempt",
        "begun",
        "borrowed",
        "code",
        "completed",
        "details",
        "digest",
        "fingerprint",
        "format",
        "is_unverified",
        "key",
        "kind",
        "name",
        "retries",
        "source_version",
    )  # fmt: skip

    def __init__(
        self,
        kind: str,
        name: str | None,
        stored_digest: str | None,
        code: str | None = None,
        source_version: str | None = None,
        *,
        begun: Event | None = None,
        key: str | None = None,
    ) -> None:
        self.kind = kind
        self.name = name
        digest, self._details_text = split_digest(stored_digest or "")
        self.digest = None if stored_digest is None else digest
        self.fingerprint = parse_fingerprint(digest, self.is_start)
        self.details = parse_details(self._details_text)
        self.code = code
        self.source_version = source_version
        self.begun = begun
        self.key = key
        self.completed: Event | None = None
        self.retries = 0
        self.accepted: frozenset[tuple[str | None, str | None]] = _NOTHING
        self.format = FIRST_FORMAT
        self.attempt = 0
        self.borrowed: Recorded | None = None
        self.is_unverified = False

    @property
    def stored_digest(self) -> str | None:
        """Its digest and details as the journal has them, for a record that copies it."""
        return self.digest and self.digest + self._details_text

    def take_details_of(self, newer: Recorded) -> None:
        """Replace its details with those of a newer record of the same operation, if that has any."""
        if newer._details_text:
            self._details_text = newer._details_text
            self.details = newer.details

    def add_generated_values(self, checksum: str) -> None:
        """Give a record without draws the checksum of those that the code has seen, before it is reused."""
        self.details = self.details._replace(generated_values=checksum)
        self._details_text = with_details(self._details_text, CallDetails(generated_values=checksum))

    def accept(self, name: str | None, digest: str | None) -> None:
        """Note that a person has accepted it for another call."""
        self.accepted |= {(name, digest)}

    def note_reuse_of(self, earlier: Recorded) -> None:
        """Take over where the outcome of an earlier record came from. If that had other arguments, set `borrowed`."""
        if earlier.completed is not None:
            self.attempt = earlier.attempt
        if earlier.fingerprint.arguments != self.fingerprint.arguments:
            self.borrowed = earlier

    def set_value(self, text: str) -> None:
        """Replace the value of its outcome, such as a placeholder with what it stands for."""
        self.completed = self.last._replace(value=text)

    @property
    def last(self) -> Event:
        """The newest record of it."""
        last = self.completed or self.begun
        assert last is not None
        return last

    @property
    def start_record(self) -> Event:
        """The newest record of its start. For most steps, that is the record of their outcome."""
        return self.begun or self.last

    @property
    def started_at(self) -> int:
        """When it began."""
        return self.start_record.started_at or self.start_record.at

    @property
    def request_id(self) -> str:
        """The id of a request that has `begun`."""
        return str(decode(self.start_record.value)["requestId"])

    @property
    def position(self) -> str:
        """Its position in the code."""
        return self.last.position or ""

    @property
    def is_start(self) -> bool:
        """Whether it is a `ctx.start`, which the journal has as a step."""
        return self.kind == "step" and (self.name or "").startswith(START_STEP)

    @property
    def begins_saga(self) -> bool:
        """Whether it is the start of a block of `ctx.saga`."""
        return self.last.type == saga_records.STARTED

    @property
    def is_call(self) -> bool:
        """Whether it is a step or a child run, which a retry can reuse at any position."""
        return self.kind in _CALLS

    @property
    def has_old_digest(self) -> bool:
        """For a step or child run, whether only JSON was digested: up to 62416b8, or a `PlainTaskCall`."""
        return self.fingerprint.identity is None

    @property
    def run_id(self) -> str | None:
        """The run that it has started, if it is a `ctx.run` or a `ctx.start`."""
        if self.kind != "child" and not self.is_start:
            return None
        if self.begun is not None:
            return str(decode(self.begun.value)["runId"])
        return str(decode(self.last.value)) if self.last.type == "step.completed" else None

    @property
    def failure(self) -> dict[str, Any] | None:
        """The details of its failure; None if it did not fail."""
        if self.completed is None or self.kind in _INFALLIBLE or self.completed.type == "step.completed":
            return None
        data = decode(self.completed.value)
        if not isinstance(data, dict) or (self.kind == "child" and "status" not in data):
            raise CorruptDatabaseError("journal", f"record {self.completed.number} has no outcome")
        if self.kind == "request":
            return data if data.get("expired") else None
        if self.kind == "step":
            return data
        return None if data["status"] == "completed" else {"terminal": is_decided(data)}

    @property
    def may_have_effect(self) -> bool:
        """Whether repeating it may repeat an effect. Even a child run that failed may have completed steps."""
        return self.kind == "child" or self.failure is None

    @property
    def was_withdrawn(self) -> bool:
        """Whether it is a step or child run that was stopped because its caller no longer waited for it."""
        data = decode(self.last.value) if self.failure else {}
        return (data if self.kind == "step" else data.get("error") or {}).get("type") == "Withdrawn"

    @property
    def has_unknown_effect(self) -> bool:
        """Whether it is an at-most-once step that failed because it was cut off, and may have had its effect."""
        failure = self.failure if self.kind == "step" else None
        if failure is None or not failure.get("terminal"):
            return False
        return bool(failure.get(CUT_OFF, self.was_withdrawn or failure.get("code") in _CUT_OFF_CODES))

    @property
    def was_withdrawn_in_doubt(self) -> bool:
        """Whether it is such a step, and was withdrawn while it executed."""
        return self.begun is not None and self.has_unknown_effect and self.was_withdrawn

    def put_in_doubt(self) -> None:
        """Drop the failure of such a step, so that a person is asked for its outcome."""
        self.begun = self.last._replace(type="step.started", value=None)
        self.completed = None

    @property
    def reuse_warning(self) -> str:
        """What a retry logs when it keeps a result that `is_unverified`."""
        return (
            f"{self.description} returned after its timeout or cancel under osprotocol 0.4.0 or earlier, and this "
            f"retry keeps that result; if the step stops early when `cancelled` is set, check that its work is complete"
        )

    @property
    def is_tentative(self) -> bool:
        """Whether nothing depends on it: a step that has only failed, or a request whose answer no code saw."""
        begun = self.begun.type if self.begun is not None else ""
        return self.completed is None and (self.kind == "request" or begun in ("step.retrying", "step.postponed"))

    def is_same_call(self, other: Recorded) -> bool:
        """Return whether another record has the same name and digest."""
        return (self.name, self.digest) == (other.name, other.digest)

    def gives_way_to(self, newer: Recorded) -> bool:
        """Return whether a newer record at its position is of a call with which changed code has replaced it."""
        return self.is_tentative and not self.is_same_call(newer)

    @property
    def is_interrupted(self) -> bool:
        """Whether it is a step of which the journal says only that it was running."""
        return self.completed is None and self.begun is not None and self.begun.type == STEPS_RUNNING

    @property
    def is_attention(self) -> bool:
        """Whether it only asks a person about the run that the code would start at its position."""
        return self.kind == "request" and self.name == "attention"

    @property
    def is_denied(self) -> bool:
        """Whether it is an approval that was rejected or expired."""
        if self.kind != "request" or self.name != "approval" or self.completed is None:
            return False
        return not decode(self.completed.value)["approved"]

    @property
    def is_in_doubt(self) -> bool:
        """Whether it is an at-most-once step that has started and has no known outcome."""
        begun = self.begun.type if self.begun is not None else ""
        return self.kind == "step" and self.completed is None and begun in ("step.started", "request.opened")

    @property
    def description(self) -> str:
        """The operation in words."""
        if self.completed is not None and self.completed.type in _SAGA_WORDS:
            return _SAGA_WORDS[self.completed.type]
        asked = decode(self.begun.value) if self.kind == "request" and self.begun is not None else {}
        return describe(self.kind, self.name, asked.get("prompt"))


def is_decided(child: dict[str, Any]) -> bool:
    """Return whether a child run that did not complete must not be retried automatically."""
    details = (child.get("error") or {}).get("details") or {}
    return child["status"] == "cancelled" or bool(details.get("terminal"))


def describe(kind: str, name: str | None, prompt: str | None = None) -> str:
    """Return an operation in words; for a request, with the beginning of its prompt."""
    if kind == "request":
        return f"an {name}" if prompt is None else f"the {name} {prompt[:_PROMPT_CHARACTERS]!r}"
    if kind == saga_records.SAGA and name != saga_records.SAGA:
        return f"the undo {name}"
    return {"step": f"step {name}", "child": f"child run {name}", "sleep": "a sleep"}.get(kind, f"ctx.{name}()")


class ReusableRecords:
    """Records that lost their position. Each is taken once: first at the same position, then the oldest equal."""

    def __init__(self) -> None:
        self.by_id: dict[int, Recorded] = {}
        self._index: dict[Hashable, dict[int, Recorded]] = {}
        self._sizes: dict[int, None] = {}
        self.last_taken = "0"

    def __len__(self) -> int:
        return len(self.by_id)

    def __iter__(self) -> Iterator[Recorded]:
        """Oldest first."""
        return iter(sorted(self.by_id.values(), key=lambda one: one.last.number))

    def add(self, recorded: Recorded) -> None:
        """Make a record reusable."""
        self.by_id[id(recorded)] = recorded
        if recorded.kind == "step":
            self._sizes[_size_of(recorded.fingerprint)] = None
        for key in _keys_of(recorded):
            self._index.setdefault(key, {})[id(recorded)] = recorded

    def remove(self, recorded: Recorded) -> None:
        """Remove a record that was reused."""
        del self.by_id[id(recorded)]
        self.last_taken = self.last_taken if recorded.kind == "value" else recorded.position
        for key in _keys_of(recorded):
            del self._index[key][id(recorded)]

    @property
    def has_old_steps(self) -> bool:
        """Whether a step among them may have the digest of an earlier release."""
        return _OLD in self._sizes

    def _under(self, *key: Hashable) -> Iterable[Recorded]:
        return self._index.get(key, {}).values()

    def at(self, position: str) -> list[Recorded]:
        """Return the records that had a position."""
        return list(self._under(position))

    def identical_call_of(self, other: Recorded) -> Recorded | None:
        """Return the record of the same call as another, from the same position."""
        same = self._under(other.kind, other.name, other.digest)
        return next((record for record in same if record.position == other.position), None)

    def with_name(self, kind: str, name: str) -> Iterable[Recorded]:
        """Return the records of one step or workflow, whatever their arguments."""
        return self._under(kind, name)

    def interrupted(self, name: str, position: str) -> list[Recorded]:
        """Return the interrupted calls of a step, except those in branches beside a position."""
        return [one for one in self._under(STEPS_RUNNING, name) if not is_beside(one.position, position)]

    def with_digest(self, name: str, digest: str) -> Iterable[Recorded]:
        """Return the steps with exactly this digest."""
        return self._under("step", name, digest)

    def with_arguments(self, name: str, whole: str, kind: str = "step") -> Iterable[Recorded]:
        """Return the calls whose arguments have this digest, whatever else differs."""
        return self._under(kind, name, "arguments", whole)

    def with_other_parts(self, name: str, fingerprint: Fingerprint) -> Iterator[Recorded]:
        """Yield the steps whose arguments have more or fewer parts, or an earlier release's digest."""
        for size in sorted(self._sizes.keys() - {_size_of(fingerprint)}):
            yield from self._under("step", name, size)

    def take_for(self, event: Event, digest: str | None) -> Recorded | None:
        """Remove and return the record that an event has reused. Equal requests differ by their answers."""
        kind, position = event.type.partition(".")[0], event.position or ""
        answers = self._under(kind, event.name, digest) if kind == "request" else ()
        same = [answer for answer in answers if answer.last.value == event.value]
        if not same:
            return self.take(position, kind, event.name, digest)
        found = next((answer for answer in same if answer.position == position), same[0])
        self.remove(found)
        return found

    def take(
        self,
        position: str,
        kind: str,
        name: str | None,
        digest: str | None,
        is_same: Callable[[Recorded], bool] | None = None,
    ) -> Recorded | None:
        """Remove and return the record that a call can reuse, if there is one.

        Args:
            position: of the call.
            kind: of the operation.
            name: of the operation.
            digest: of the call.
            is_same: whether a record of that kind, name and position is the same call; by default, by digest.
        """
        equal = self._equal(kind, name, digest)
        here = (record for record in self.at(position) if (record.kind, record.name) == (kind, name))
        found = next(filter(is_same or (lambda record: id(record) in equal), here), None)
        is_counted_generated_value = kind == "value" and bool(digest)
        may_have_moved = kind in _CALLS or is_counted_generated_value
        if found is None and may_have_moved:
            found = next(iter(equal.values()), None)
        if found is not None:
            self.remove(found)
        return found

    def _equal(self, kind: str, name: str | None, digest: str | None) -> dict[int, Recorded]:
        """Return the records with a digest, by id. Those of an earlier release have only that of the arguments."""
        equal = self._index.get((kind, name, digest), {})
        if equal or kind not in _CALLS:
            return equal
        whole = parse_fingerprint(digest or "").arguments
        same = self.with_arguments(name or "", whole) if kind == "step" else self._under(kind, name, whole)
        return {id(record): record for record in same if record.has_old_digest}


def _size_of(fingerprint: Fingerprint) -> int:
    return _OLD if fingerprint.identity is None else len(fingerprint.parts)


def _keys_of(recorded: Recorded) -> list[Hashable]:
    """Return the keys under which the pool indexes a record."""
    operation = recorded.kind, recorded.name
    keys: list[Hashable] = [(recorded.position,), operation, (*operation, recorded.digest)]
    if recorded.is_call:
        keys.append((*operation, "arguments", recorded.fingerprint.arguments))
        keys.append((*operation, _size_of(recorded.fingerprint)))
    if recorded.is_interrupted:
        keys.append((STEPS_RUNNING, recorded.name))
    return keys
