"""Assigns positions to the operations in a `ctx.host`: a digest of the call and of its label among equal calls."""

from __future__ import annotations

import asyncio
import contextvars
import hashlib
from collections.abc import Callable, Coroutine
from functools import cached_property, partial
from typing import Any

from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.positions import HOSTED, after, host_of
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import Arguments
from osprotocol._runtime.compat.old_journals import counts_generated_values
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import ContextOperation
from osprotocol._runtime.hosting.identical_calls import IdenticalCalls, MixedUpError
from osprotocol._runtime.hosting.lineage import Lineage, lineage
from osprotocol._runtime.hosting.stored import Stored
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._runtime.stored.markers import AdapterPath
from osprotocol._runtime.subjects import Subject, short_digest, subject_of
from osprotocol.workflow import Workflow, step_definition

_NUMBER_BYTES = 5
_IDENTIFYING = {
    "ctx.wait_for_approval": (0, 2),
    "ctx.wait_for_input": (0,),
    "ctx.wait_for_message": (0, 2),
    "ctx.wait_for_call": (0,),
    "ctx.host": (1,),
}
"""The arguments that identify an operation. For operations that are not listed, all arguments do."""
_TRACELESS = frozenset(("ctx.log", "ctx.report_progress", "ctx.publish", "call.reply", "call.reject"))

subject_of_next: contextvars.ContextVar[Subject | None] = contextvars.ContextVar("osprotocol_subject", default=None)
"""The subject of the operation that is awaited in this context."""


class Numbering:
    """Assigns the positions within one `ctx.host`.

    Attributes:
        position: of the `ctx.host`.
        root: the task that runs its code.
    """

    def __init__(self, attempt: Attempt, position: str) -> None:
        self._attempt, self.position = attempt, position
        self._identical_calls: dict[str, IdenticalCalls] = {}
        self.stored = attempt.local(Stored).read(attempt.history)
        self.root = Lineage(attempt.caller.scope, set())

    @property
    def caller(self) -> Lineage:
        """The lineage of the current task."""
        return lineage.get() or self.root

    def prefix_of(self, name: str, arguments: Any) -> tuple[str, Callable[[], IdenticalCall] | None]:
        """Return an operation's position prefix and twin. A `ctx.host` without a key has its data as subject."""
        subject = subject_of_next.get()
        if subject is None and name == "ctx.host" and arguments[1] is None:
            subject = subject_of(self.root.arguments_of(arguments[0]))
        prefix, identical_call = self._prefix(name, arguments, subject or Subject())
        if identical_call and subject and name == "ctx.host":
            self._keep_job(identical_call)
        return prefix, identical_call

    def _keep_job(self, identical_call: Callable[[], IdenticalCall]) -> None:
        if self.root.born and not self.was_passed:  # other tasks may overtake it after a crash
            self.stored.keep_job(self._attempt, self.position, identical_call())

    def prefix_of_value(self, name: str, arguments: Any) -> str:
        """Return the prefix of an operation that returns immediately. Its task's next step stores its twin."""
        prefix, identical_call = self._prefix(name, arguments, Subject())
        if identical_call and name not in _TRACELESS:
            self.caller.unstored.append(identical_call)
        return prefix

    def label(self, kind: str, subject: Subject, proposed: str) -> str:
        """Return the label that something had in earlier passes, such as the id of an agent's run, or `proposed`."""
        label, identical_call = self._claim(f"label {kind}", subject, proposed)
        if identical_call:
            self.caller.unstored.append(identical_call)
            self._keep_job(identical_call)
        return label

    def knows(self, name: str, arguments: Any, content: Any = None) -> bool:
        """Return whether the journal has a record of the operation that this task would get if it called now."""
        prefix = self._known_prefix(name, arguments, content)
        return prefix is not None and not self._attempt.history.undone.at(f"{prefix}1")

    def record_of(self, name: str, arguments: Any, content: Any = None) -> Recorded | None:
        """Return that record, even if a retry has undone it; None if there is none."""
        return self.records.get(f"{self._known_prefix(name, arguments, content)}1")

    def takes_new_path(self, path: AdapterPath, *, is_recorded: bool) -> bool:
        """Return False where a release up to 0.2.0 may have got before. The answer is the same in every pass."""
        attempt, history = self._attempt, self._attempt.history
        if counts_generated_values(history, attempt.claim.state):  # no such release has executed the run
            attempt.write_buffer.require_format(STABLE_REPLAY)
            return True
        last = attempt.cursor.last_delivered
        if not is_recorded and (attempt.journal.has_new_outcome or (last is not None and last.format >= STABLE_REPLAY)):
            attempt.journal.mark(self.position, path)
        return history.markers.has(self.position, path)

    def records_of(self, name: str, arguments: Any, content: Any = None) -> list[Recorded]:
        """Return the records of that operation, and of those in it, that this pass can replay or reuse."""
        history, prefix = self._attempt.history, self._known_prefix(name, arguments, content)
        if prefix is None:
            return []
        own = self.records.get(f"{prefix}1")
        found = [own] if own else [one for position, one in self.records.items() if position.startswith(prefix)]
        reusable = () if host_of(f"{prefix}1") in self._attempt.matcher.diverged else history.reusable.by_id
        return [one for one in found if one.position in history.recorded or (id(one) in reusable and not one.failure)]

    @cached_property
    def recorded_names(self) -> set[str]:
        """The names of the operations that earlier passes and attempts have called here."""
        return {one.name or "" for one in self.records.values()}

    @cached_property
    def records(self) -> dict[str, Recorded]:
        """The records that earlier passes and attempts have made here, by position."""
        history, prefix = self._attempt.history, f"{self.position}."
        records = {one.position: one for one in (*history.undone, *history.reusable)} | history.recorded
        return {position: one for position, one in records.items() if position.startswith(prefix)}

    def _known_prefix(self, name: str, arguments: Any, content: Any) -> str | None:
        caller, history = self.caller, self._attempt.history
        if not history.has_operations:
            return None
        identity, subject = self._arguments(name, arguments), subject_of(content)
        digests = identity.digest, identity.old_digests.second_release
        for call in dict.fromkeys(f"{name} {digest}" for digest in digests):
            label = self._identical_calls_of(call).peek(caller, caller.count_by_call.get(call, 0) + 1, subject)
            if self.stored.knows_branch(prefix := self._numbered(call, label)):
                return prefix
        return None

    def _arguments(self, name: str, arguments: Any) -> Arguments:
        """Return what identifies an operation: as release 0.2.0 read it, if that has numbered such operations here."""
        found, history = Arguments(_identifying(name, arguments), {}), self._attempt.history
        if found.has_legacy_digest and history.has_operations:
            call = f"{name} {found.released.digest}"
            if self._kind_of(call) in history.identical_calls or self.stored.knows_branch(self._numbered(call, "1")):
                return found.released
        return found

    @property
    def is_replaying(self) -> bool:
        """Whether the journal has undelivered outcomes, or operations here or after this code not yet called again."""
        cursor = self._attempt.cursor
        is_ahead = not cursor.is_over or self.was_passed
        return is_ahead or any(position.startswith(f"{self.position}.") for position in cursor.unclaimed)

    @property
    def was_passed(self) -> bool:
        """Whether the workflow has gone on after this code."""
        return self._attempt.history.has_passed(after(host_of(self.position) or self.position))

    @property
    def has_old_steps(self) -> bool:
        """Whether a release up to 62416b8 has recorded steps of this code, or of the hosted code around it.

        Also if that code has ended without any step: calls that are steps today were none then.
        """
        is_old = self.stored.old_hosts.get(host_of(self.position) or self.position)
        return self.was_passed if is_old is None else is_old

    def _prefix(self, name: str, arguments: Any, subject: Subject) -> tuple[str, Callable[[], IdenticalCall] | None]:
        identity, history = self._arguments(name, arguments), self._attempt.history
        call = f"{name} {identity.digest}"
        label, identical_call = self._claim(call, subject)
        prefix = self._numbered(call, label)
        if identity.has_legacy_digest and name not in _TRACELESS and not self.stored.knows_branch(prefix):
            self._attempt.write_buffer.require_format(STABLE_REPLAY)
        is_settled = not history.has_operations or self.stored.knows_branch(prefix)
        # 62416b8 may have assigned it another number.
        if not is_settled and identity.old_digests.second_release != identity.digest:
            call = f"{name} {identity.old_digests.second_release}"
            old = self._numbered(call, self._claim(call, Subject())[0])
            return (old, None) if self.stored.knows_branch(old) else (prefix, identical_call)
        return prefix, identical_call

    def _claim(
        self, call: str, subject: Subject, proposed: str | None = None
    ) -> tuple[str, Callable[[], IdenticalCall] | None]:
        caller = self.caller
        caller.count_by_call[call] = turn = caller.count_by_call.get(call, 0) + 1
        try:
            label = self._identical_calls_of(call).claim(caller, turn, subject, proposed)
        except MixedUpError:
            text = (
                "Tasks in ctx.host ask for equal operations in another order than before, and cannot be told apart; "
                "run each in a ctx.host(..., key=...) of its own"
            )
            self._attempt.stop_for_mismatch(
                Difference(self.position, "equal operations", "them in another order", text, {})
            )
            raise asyncio.CancelledError("the run no longer runs here") from None
        if self._attempt.history.reusable and self._identical_calls_of(call).has_replaced(caller, turn, subject, label):
            self._attempt.matcher.diverged.add(host_of(self.position) or self.position)
        if not (subject.exact or self.root.born):
            return label, None  # no other task runs concurrently
        identical_call = IdenticalCall(
            self._kind_of(call),
            label,
            caller.task,
            caller.kin,
            caller.birth,
            str(turn),
            subject.exact,
            subject.timeless,
        )
        return label, partial(
            self._stored if self.root.scope.has_new_marks else IdenticalCalls.with_count,
            self._identical_calls[call],
            identical_call,
        )

    def _stored(self, identical_calls: IdenticalCalls, identical_call: IdenticalCall) -> IdenticalCall:
        """Return a twin that release 0.2.0 would misread, for a record that is being written."""
        self._attempt.write_buffer.require_format(STABLE_REPLAY)
        return identical_calls.with_count(identical_call)

    def _identical_calls_of(self, call: str) -> IdenticalCalls:
        identical_calls, history = self._identical_calls.get(call), self._attempt.history
        if identical_calls is None:
            stored = self.stored
            of_records = history.identical_calls.get(self._kind_of(call), {}) if history.identical_calls else {}
            jobs = stored.jobs.get(self._kind_of(call), {}) if stored.jobs else {}
            identical_calls = IdenticalCalls(
                (jobs | of_records).values(),
                lambda identical_call: identical_call.label not in of_records or stored.keeps(identical_call),
            )
            self._identical_calls[call] = identical_calls
        return identical_calls

    def _kind_of(self, call: str) -> str:
        return short_digest(f"{self.position} {call}".encode())

    def _numbered(self, call: str, label: str) -> str:
        digest = hashlib.sha256(f"{call} {label}".encode()).digest()
        return f"{self.position}.{HOSTED + int.from_bytes(digest[:_NUMBER_BYTES])}."


def _identifying(name: str, arguments: Any) -> tuple[Any, ...]:
    """Return the arguments that identify an operation."""
    return tuple(map(_identity_of, [arguments[at] for at in _IDENTIFYING[name]] if name in _IDENTIFYING else arguments))


def _identity_of(value: Any) -> Any:
    """Return the part of an argument that identifies a call, whichever version of the code passes it."""
    if isinstance(value, partial):
        return [_identity_of(value.func), value.args, value.keywords]
    if isinstance(value, Workflow):
        return value.name
    if isinstance(value, ContextOperation):
        return [value.call_name, *_identifying(value.call_name, value.call_arguments)]
    if isinstance(value, Coroutine):
        return getattr(value, "__qualname__", type(value).__name__)
    if callable(value) and not isinstance(value, type):
        return step_definition(value).options.name
    return value
