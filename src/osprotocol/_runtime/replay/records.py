"""The record of one operation, and the pool of records that a retry may reuse.

The journal may have several events for one operation, such as a start, some failed tries and an outcome. `reader.py`
combines them in a `Recorded`. When a retry takes a record from its position, the record goes into a `ReusableRecords`
pool, where a later call finds it by name and digest. `History` has two such pools, `reusable` and `undone`.

A step that did not end normally may be:

- *Interrupted*: it has no outcome, and the journal says only that it was running.
- *In doubt*: it runs at most once, has started, and has no outcome.
- *Cut off*: it has failed because it was stopped from outside while it executed, as by a timeout or a crash.
- *Withdrawn*: it has failed because its caller, such as code in a `ctx.host`, stopped waiting. So can a child run.

A *late result* is one that a step returned after the run had stopped waiting. The *parts* of a fingerprint are short
digests of the pieces of the arguments. A *bare digest* covers only the JSON of the arguments, as for a `PlainTaskCall`.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator
from enum import IntEnum, auto
from typing import Any, Literal, NamedTuple, TypeAlias

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import are_concurrent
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
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import STEPS_RUNNING

CUT_OFF = "cutOff"
"""The field of a step's failure that says whether the last try was cut off."""
_MAX_PROMPT_CHARACTERS = 80
"""How much of a request's prompt its description quotes."""
_EMPTY_SET: frozenset[Any] = frozenset()
_CALL_KINDS = ("step", "child")
"""The kinds of records that can be reused at any position."""
_INFALLIBLE_KINDS = ("sleep", "value", saga_records.SAGA)
"""The kinds of operations whose outcome is never a failure."""
_SAGA_DESCRIPTION_BY_TYPE = {
    saga_records.COMPLETED: "the end of a saga",
    saga_records.ROLLING_BACK: "the rollback of a saga",
    saga_records.ROLLED_BACK: "the end of a saga's rollback",
}
_BARE_DIGEST_SIZE = -1
"""Stands for the length of `Fingerprint.parts` in a bare digest."""


class _By(IntEnum):
    """The ways to look up a record in a pool. Each comment lists what follows the member in an `_IndexKey`."""

    POSITION = auto()  # position
    NAME = auto()  # kind, name
    DIGEST = auto()  # kind, name, digest
    ARGUMENTS = auto()  # kind, name, `Fingerprint.arguments`; only steps and child runs
    PARTS_SIZE = auto()  # kind, name, `_parts_size_of` the fingerprint; only steps and child runs
    INTERRUPTED = auto()  # name; only interrupted steps


_IndexKey: TypeAlias = tuple[Hashable, ...]
"""A member of `_By`, followed by the values to look up."""


class PreviousRun(NamedTuple):
    """The earlier child run that a new child run continues.

    Attributes:
        run_id: the id of the earlier child run.
        how: the way in which it is continued. Only a ``retry`` keeps the decisions that were made in it.
    """

    run_id: str
    how: Literal["retry", "again", "fork"]


class Recorded:
    """What the journal has recorded about one operation, combined from all its events.

    Attributes:
        kind: the part of its event types before the dot: ``step``, ``child``, ``request``, ``sleep``, ``value`` (a
            generated value, such as the time) or ``saga``.
        name: the name of the step or workflow; for a request, its kind, such as ``approval``.
        digest: the text of the `fingerprint`. For a sleep it is the duration, and for a generated value its key.
        fingerprint: identifies the call. It is empty if there is no digest.
        details: how the call was made. They follow the digest in the stored text.
        code: the code version that started the operation; None if that was not recorded, as for an inherited record.
        source_version: like `code`, but it also changes with an edit that keeps the workflow's declared version.
        begun: the newest event of the start, such as ``step.started``, ``step.retrying`` or ``request.opened``. Most
            steps have none, because only their outcome is recorded.
        completed: the event of the outcome, which may be a failure; None while the operation is open.
        retries: how many tries of a step have failed so far.
        key: the idempotency key of a step; None if the key derives from the position.
        accepted: the ``(name, digest)`` of each other call for which a person has accepted this record.
        format: the newest journal format known to the worker that wrote the last event; the first format if the record
            was inherited.
        attempt: the number of the attempt that produced the outcome; 0 if another run produced it.
        borrowed: the record of a call with other arguments, whose outcome a person has accepted for this call in a
            retry.
        is_unverified: whether this is a late result that does not say that its step has finished the work.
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
        self.accepted: frozenset[tuple[str | None, str | None]] = _EMPTY_SET
        self.format = FIRST_FORMAT
        self.attempt = 0
        self.borrowed: Recorded | None = None
        self.is_unverified = False

    @property
    def stored_digest(self) -> str | None:
        """The digest with its details, exactly as the journal has it, for an event that copies this record."""
        return self.digest and self.digest + self._details_text

    def update_details_from(self, newer: Recorded) -> None:
        """Replace the call details with those of a newer record of the same operation, if that has any."""
        if newer._details_text:
            self._details_text = newer._details_text
            self.details = newer.details

    def add_generated_values(self, checksum: str) -> None:
        """Add the checksum of the generated values that the code has seen, before the record is reused.

        The record must not have such a checksum yet.
        """
        self.details = self.details._replace(generated_values=checksum)
        self._details_text = with_details(self._details_text, CallDetails(generated_values=checksum))

    def accept(self, name: str | None, digest: str | None) -> None:
        """Note that a person has accepted this record for the call with another name or digest."""
        self.accepted |= {(name, digest)}

    def note_reuse_of(self, earlier: Recorded) -> None:
        """Note that this operation has reused an `earlier` record.

        The outcome keeps the number of the attempt that produced it. If the arguments differ, `borrowed` is set.
        """
        if earlier.completed is not None:
            self.attempt = earlier.attempt
        if earlier.fingerprint.arguments != self.fingerprint.arguments:
            self.borrowed = earlier

    def set_value(self, text: str) -> None:
        """Replace the JSON of the outcome, for example a placeholder with the large value that it stands for."""
        self.completed = self.last._replace(value=text)

    @property
    def last(self) -> Event:
        """The operation's newest event: its outcome, or else its start."""
        last = self.completed or self.begun
        assert last is not None
        return last

    @property
    def start_record(self) -> Event:
        """The newest event of the operation's start. Most steps have none, and then this is their outcome."""
        return self.begun or self.last

    @property
    def started_at(self) -> int:
        """The time at which the operation began."""
        return self.start_record.started_at or self.start_record.at

    @property
    def request_id(self) -> str:
        """The id of the request. Only the record of a request that has `begun` has one."""
        return str(decode(self.start_record.value)["requestId"])

    @property
    def position(self) -> str:
        """The position at which the operation was recorded. A record in a pool still reports it."""
        return self.last.position or ""

    @property
    def is_start(self) -> bool:
        """Whether the operation is a `ctx.start`, which the journal records as a step."""
        return self.kind == "step" and (self.name or "").startswith(START_STEP)

    @property
    def begins_saga(self) -> bool:
        """Whether the record is the start of a `ctx.saga` block."""
        return self.last.type == saga_records.STARTED

    @property
    def is_call(self) -> bool:
        """Whether the operation is a step or a child run, which a retry can reuse at any position."""
        return self.kind in _CALL_KINDS

    @property
    def has_bare_digest(self) -> bool:
        """Whether the digest of a step or child run covers only the JSON of its arguments."""
        return self.fingerprint.identity is None

    @property
    def run_id(self) -> str | None:
        """The id of the run that a `ctx.run` or `ctx.start` has started; None for anything else, or if unknown."""
        if self.kind != "child" and not self.is_start:
            return None
        if self.begun is not None:
            return str(decode(self.begun.value)["runId"])
        return str(decode(self.last.value)) if self.last.type == "step.completed" else None

    @property
    def failure(self) -> dict[str, Any] | None:
        """The details of the operation's failure; None if it succeeded or is still open.

        A request fails only by expiring. The entry ``terminal`` is true if the failure must not be retried
        automatically; for a child run, it is the only entry.

        Raises:
            CorruptDatabaseError: the outcome's event has no valid value.
        """
        if self.completed is None or self.kind in _INFALLIBLE_KINDS or self.completed.type == "step.completed":
            return None
        outcome = decode(self.completed.value)
        if not isinstance(outcome, dict) or (self.kind == "child" and "status" not in outcome):
            raise CorruptDatabaseError("journal", f"record {self.completed.number} has no outcome")
        if self.kind == "request":
            return outcome if outcome.get("expired") else None
        if self.kind == "step":
            return outcome
        return None if outcome["status"] == "completed" else {"terminal": is_terminal_outcome(outcome)}

    @property
    def may_have_effect(self) -> bool:
        """Whether executing the operation again may repeat an effect.

        That holds unless the operation has failed. Even a failed child run may have completed some steps.
        """
        return self.kind == "child" or self.failure is None

    @property
    def was_withdrawn(self) -> bool:
        """Whether this is a step or child run that was stopped because its caller no longer waited for it."""
        if not self.failure:
            return False
        outcome = decode(self.last.value)
        error = outcome if self.kind == "step" else outcome.get("error") or {}
        return bool(error.get("type") == "Withdrawn")

    @property
    def has_unknown_effect(self) -> bool:
        """Whether this is an at-most-once step that failed by being cut off, and so may have had its effect."""
        failure = self.failure if self.kind == "step" else None
        # The record does not say "at most once", but the failure of such a step is terminal once the step has begun.
        return failure is not None and bool(failure.get("terminal") and failure.get(CUT_OFF))

    @property
    def was_withdrawn_in_doubt(self) -> bool:
        """Whether this is an at-most-once step that was withdrawn while it executed, with an unknown effect."""
        return self.begun is not None and self.has_unknown_effect and self.was_withdrawn

    def put_in_doubt(self) -> None:
        """Turn the failure of a cut-off step into a start without an outcome, so that a person is asked."""
        self.begun = self.last._replace(type="step.started", value=None)
        self.completed = None

    @property
    def is_tentative(self) -> bool:
        """Whether no code has seen an outcome of the operation, and changed code may therefore replace it.

        That holds for a step that waits for its next try or was postponed, and for a request whose answer was not
        delivered.
        """
        start_type = self.begun.type if self.begun is not None else ""
        return self.completed is None and (self.kind == "request" or start_type in ("step.retrying", "step.postponed"))

    def is_same_call(self, other: Recorded) -> bool:
        """Return whether another record has the same name and digest."""
        return (self.name, self.digest) == (other.name, other.digest)

    def is_replaced_by(self, newer: Recorded) -> bool:
        """Return whether this operation is tentative, and a `newer` record of another call has replaced it."""
        return self.is_tentative and not self.is_same_call(newer)

    @property
    def is_interrupted(self) -> bool:
        """Whether this is a step of which the journal says only that it was running."""
        return self.completed is None and self.begun is not None and self.begun.type == STEPS_RUNNING

    @property
    def is_attention(self) -> bool:
        """Whether this is an attention request, which only asks a person about the call at its position."""
        return self.kind == "request" and self.name == "attention"

    @property
    def is_denied(self) -> bool:
        """Whether this is an approval that ended without being approved: it was rejected or has expired."""
        if self.kind != "request" or self.name != "approval" or self.completed is None:
            return False
        return not decode(self.completed.value)["approved"]

    @property
    def is_in_doubt(self) -> bool:
        """Whether this is an at-most-once step that has started and has no known outcome."""
        start_type = self.begun.type if self.begun is not None else ""
        # The request that asks a person about such a step is recorded at the step's position, and replaces `begun`.
        return self.kind == "step" and self.completed is None and start_type in ("step.started", "request.opened")

    @property
    def description(self) -> str:
        """The operation in words, for messages to people, such as "step charge"."""
        if self.completed is not None and self.completed.type in _SAGA_DESCRIPTION_BY_TYPE:
            return _SAGA_DESCRIPTION_BY_TYPE[self.completed.type]
        request_fields = decode(self.begun.value) if self.kind == "request" and self.begun is not None else {}
        return describe(self.kind, self.name, request_fields.get("prompt"))


def may_hold_denial(stored: str | bytes) -> bool:
    """Return whether a JSON text has the fields of a denied `Approval`, without decoding it."""
    data = stored.encode() if isinstance(stored, str) else stored
    return b'"approved":false' in data and (b'"outcome":"rejected"' in data or b'"outcome":"expired"' in data)


def is_terminal_outcome(child: dict[str, Any]) -> bool:
    """Return whether a child run that did not complete must not be retried automatically.

    That is so if it was cancelled, or its error is terminal. `child` is the value of its ``child.completed`` event.
    """
    details = (child.get("error") or {}).get("details") or {}
    return child["status"] == "cancelled" or bool(details.get("terminal"))


def describe(kind: str, name: str | None, prompt: str | None = None) -> str:
    """Return an operation in words, such as "step charge". For a request, quote the beginning of its prompt."""
    if kind == "request":
        return f"an {name}" if prompt is None else f"the {name} {prompt[:_MAX_PROMPT_CHARACTERS]!r}"
    if kind == saga_records.SAGA and name != saga_records.SAGA:
        return f"the undo {name}"
    return {"step": f"step {name}", "child": f"child run {name}", "sleep": "a sleep"}.get(kind, f"ctx.{name}()")


class ReusableRecords:
    """A pool of records that have lost their position, indexed so that a call can find its earlier record.

    Each record is taken only once, so a step that is meant to run twice does. A call gets the record from its own
    position if that matches, and otherwise the oldest equal record. A record's position, name and digest must not
    change while it is in the pool.

    Attributes:
        by_id: all records, by their ``id()``.
        last_taken_position: the position of the record that was removed last, not counting generated values; ``"0"`` at
            first. It shows how far the code has repeated the earlier attempt.
    """

    def __init__(self) -> None:
        self.by_id: dict[int, Recorded] = {}
        self._index: dict[_IndexKey, dict[int, Recorded]] = {}
        """The records under each key of `_index_keys_of`, by their ``id()``, in the order in which they were added."""
        self._part_sizes: dict[int, None] = {}
        """The `_parts_size_of` each step's fingerprint that was ever added, as a set. It never shrinks."""
        self.last_taken_position = "0"

    def __len__(self) -> int:
        return len(self.by_id)

    def __iter__(self) -> Iterator[Recorded]:
        """Iterate over a copy of the records, oldest first. Records may be removed meanwhile."""
        return iter(sorted(self.by_id.values(), key=lambda record: record.last.number))

    def add(self, recorded: Recorded) -> None:
        """Add a record to the pool."""
        self.by_id[id(recorded)] = recorded
        if recorded.kind == "step":
            self._part_sizes[_parts_size_of(recorded.fingerprint)] = None
        for key in _index_keys_of(recorded):
            self._index.setdefault(key, {})[id(recorded)] = recorded

    def remove(self, recorded: Recorded) -> None:
        """Remove a record, which must be in the pool, and update `last_taken_position`."""
        del self.by_id[id(recorded)]
        if recorded.kind != "value":
            self.last_taken_position = recorded.position
        for key in _index_keys_of(recorded):
            del self._index[key][id(recorded)]

    @property
    def has_bare_digests(self) -> bool:
        """Whether a step in the pool may have a bare digest."""
        return _BARE_DIGEST_SIZE in self._part_sizes

    def _lookup(self, *key: Hashable) -> Iterable[Recorded]:
        """Return a live view of the records under one index key of `_index_keys_of`."""
        return self._index.get(key, {}).values()

    def at(self, position: str) -> list[Recorded]:
        """Return the records that were recorded at `position`."""
        return list(self._lookup(_By.POSITION, position))

    def find_same_call(self, other: Recorded) -> Recorded | None:
        """Return the record with the same kind, name, digest and position as `other`, or None."""
        same_calls = self._lookup(_By.DIGEST, other.kind, other.name, other.digest)
        return next((record for record in same_calls if record.position == other.position), None)

    def with_name(self, kind: str, name: str) -> Iterable[Recorded]:
        """Return the records of one step or workflow, whatever their arguments."""
        return self._lookup(_By.NAME, kind, name)

    def interrupted(self, name: str, position: str) -> list[Recorded]:
        """Return the interrupted calls of the step `name`, except those in branches parallel to `position`."""
        return [step for step in self._lookup(_By.INTERRUPTED, name) if not are_concurrent(step.position, position)]

    def with_digest(self, name: str, digest: str) -> Iterable[Recorded]:
        """Return the steps with this name and exactly this digest."""
        return self._lookup(_By.DIGEST, "step", name, digest)

    def with_arguments(self, name: str, arguments_digest: str, kind: str = "step") -> Iterable[Recorded]:
        """Return the calls with this name and this `Fingerprint.arguments`, whatever else differs."""
        return self._lookup(_By.ARGUMENTS, kind, name, arguments_digest)

    def with_other_parts(self, name: str, fingerprint: Fingerprint) -> Iterator[Recorded]:
        """Yield the steps of this name whose arguments have more or fewer parts, or a bare digest.

        Such a step may be the same call although its digest differs, for example after a deploy has added a field.
        """
        for size in sorted(self._part_sizes.keys() - {_parts_size_of(fingerprint)}):
            yield from self._lookup(_By.PARTS_SIZE, "step", name, size)

    def take_for(self, event: Event, digest: str | None) -> Recorded | None:
        """Remove and return the record whose outcome a journal event has reused; None if there is none.

        Equal requests may have got different answers, so the record with the event's answer is preferred. `digest` is
        the event's digest without its details.
        """
        kind, position = event.type.partition(".")[0], event.position or ""
        answers = self._lookup(_By.DIGEST, kind, event.name, digest) if kind == "request" else ()
        same_answers = [answer for answer in answers if answer.last.value == event.value]
        if not same_answers:
            return self.take(position, kind, event.name, digest)
        match = next((answer for answer in same_answers if answer.position == position), same_answers[0])
        self.remove(match)
        return match

    def take(
        self,
        position: str,
        kind: str,
        name: str | None,
        digest: str | None,
        is_same: Callable[[Recorded], bool] | None = None,
    ) -> Recorded | None:
        """Remove and return the record that a call can reuse; None if there is none.

        A record from the call's own position is preferred. Only a step, a child run or a generated value with a key can
        also reuse a record from another position, which must have the same digest.

        Args:
            position: the position of the call.
            kind: the `Recorded.kind` of the operation.
            name: the name of the operation.
            digest: the digest of the call, without its details.
            is_same: returns whether a record with that kind, name and position is the same call. By default, the
                digests are compared.
        """
        equal_by_id = self._equal_records(kind, name, digest)
        is_match = is_same or (lambda record: id(record) in equal_by_id)
        at_position = (record for record in self.at(position) if (record.kind, record.name) == (kind, name))
        match = next(filter(is_match, at_position), None)
        # A generated value's digest is its key. A value without a key belongs to its position.
        is_counted_generated_value = kind == "value" and bool(digest)
        may_have_moved = kind in _CALL_KINDS or is_counted_generated_value
        if match is None and may_have_moved:
            match = next(iter(equal_by_id.values()), None)
        if match is not None:
            self.remove(match)
        return match

    def _equal_records(self, kind: str, name: str | None, digest: str | None) -> dict[int, Recorded]:
        """Return the records with this digest, by ``id()``.

        If a step or child run has none, fall back to the records that have a bare digest of the same arguments.
        """
        equal = self._index.get((_By.DIGEST, kind, name, digest), {})
        if equal or kind not in _CALL_KINDS:
            return equal
        arguments_digest = parse_fingerprint(digest or "").arguments
        if kind == "step":
            same_arguments = self.with_arguments(name or "", arguments_digest)
        else:  # The bare digest of a child run is nothing but the digest of its arguments.
            same_arguments = self._lookup(_By.DIGEST, kind, name, arguments_digest)
        return {id(record): record for record in same_arguments if record.has_bare_digest}


def _parts_size_of(fingerprint: Fingerprint) -> int:
    """Return the length of a fingerprint's parts, or `_BARE_DIGEST_SIZE` for a bare digest.

    The length is proportional to the number of parts.
    """
    return _BARE_DIGEST_SIZE if fingerprint.identity is None else len(fingerprint.parts)


def _index_keys_of(recorded: Recorded) -> list[_IndexKey]:
    """Return the keys under which the pool indexes a record."""
    kind, name = recorded.kind, recorded.name
    keys: list[_IndexKey] = [
        (_By.POSITION, recorded.position),
        (_By.NAME, kind, name),
        (_By.DIGEST, kind, name, recorded.digest),
    ]
    if recorded.is_call:
        keys.append((_By.ARGUMENTS, kind, name, recorded.fingerprint.arguments))
        keys.append((_By.PARTS_SIZE, kind, name, _parts_size_of(recorded.fingerprint)))
    if recorded.is_interrupted:
        keys.append((_By.INTERRUPTED, name))
    return keys
