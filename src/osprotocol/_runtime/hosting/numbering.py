"""Assigns positions to the operations in a `ctx.host`, whatever order its tasks call them in.

Each operation gets a branch of its own, whose number is a digest of the *call* and of a *label*. The call is the name
of the operation with a digest of its arguments, such as ``ctx.step 3f9a...``. The label tells identical calls apart;
`identical_calls.py` chooses it by the calling task and by the *subject*, such as a prompt. So in a `ctx.host` at
position 2, an operation has the *prefix* ``2.N.`` and the position ``2.N.1``.

A *job* is a unit of work, such as a nested `ctx.host` or an agent's run, whose label decides the idempotency keys of
the steps inside it.

Journals contain these positions, so the digests must not change. Where an earlier release computed another digest and
the journal has it, that one is used. If a call gets another position than before, its record stays unclaimed and the
run stops with a mismatch, unless `renumbering.py` can explain it.
"""

from __future__ import annotations

import asyncio
import contextvars
import hashlib
from collections.abc import Callable, Coroutine
from functools import cached_property, partial
from typing import Any

from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.positions import HOSTED, host_of, next_position
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import Arguments
from osprotocol._runtime.compat.old_journals import counts_generated_values
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import ContextOperation
from osprotocol._runtime.hosting.hosted_history import HostedHistory
from osprotocol._runtime.hosting.identical_calls import CallLabels, MixedUpError
from osprotocol._runtime.hosting.lineage import Lineage, lineage
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._runtime.stored.markers import AdapterPath
from osprotocol._runtime.subjects import Subject, short_digest, subject_of
from osprotocol.workflow import Workflow, step_definition

_NUMBER_BYTES = 5
"""How many bytes of the digest make up a branch number."""
_IDENTIFYING_INDEXES = {
    "ctx.wait_for_approval": (0, 2),
    "ctx.wait_for_input": (0,),
    "ctx.wait_for_message": (0, 2),
    "ctx.wait_for_call": (0,),
    "ctx.host": (1,),
}
"""The indexes of the arguments that identify an operation. For operations that are not listed, all arguments do."""
_UNMATCHED_OPERATIONS = frozenset(("ctx.log", "ctx.report_progress", "ctx.publish", "call.reply", "call.reject"))
"""Operations that a replay does not match with records, so that their labels need not be stored."""

subject_of_next: contextvars.ContextVar[Subject | None] = contextvars.ContextVar("osprotocol_subject", default=None)
"""The subject that an adapter has declared for the operation that is awaited next in this context, if any."""


class Numbering:
    """Assigns the positions within one `ctx.host`, and lets adapters look up the records at those positions.

    Many methods take the `name` of an operation, such as ``ctx.step``, and the `arguments` that it is called with.
    `content` is the data from which its subject derives.

    Attributes:
        position: the position of the `ctx.host` itself.
        root: the lineage of the task that runs its code.
        stored: what earlier passes have stored about hosted positions.
    """

    def __init__(self, attempt: Attempt, position: str) -> None:
        self._attempt, self.position = attempt, position
        self._identical_calls: dict[str, CallLabels] = {}
        self.stored = attempt.local(HostedHistory).read(attempt.history)
        self.root = Lineage(attempt.caller.scope, set())

    @property
    def caller(self) -> Lineage:
        """The lineage of the current task."""
        return lineage.get() or self.root

    def prefix_of(self, name: str, arguments: Any) -> tuple[str, Callable[[], IdenticalCall] | None]:
        """Count a call of an awaited operation, and return its prefix and what its records must store about it.

        The second value is as in `_claim_label`. A nested `ctx.host` without a key has its coroutine's arguments as its
        subject.
        """
        subject = subject_of_next.get()
        if subject is None and name == "ctx.host" and arguments[1] is None:
            subject = subject_of(self.root.arguments_of(arguments[0]))
        prefix, identical_call = self._claim_prefix(name, arguments, subject or Subject())
        if identical_call and subject and name == "ctx.host":
            self._store_job(identical_call)
        return prefix, identical_call

    def _store_job(self, identical_call: Callable[[], IdenticalCall]) -> None:
        """Store the label of a job at once, if other tasks exist and the workflow is not already past this code."""
        # After a crash, another task could arrive first and take the label, and with it the keys of the job's steps.
        if self.root.created_task_ids and not self.was_passed:
            self.stored.store_job(self._attempt, self.position, identical_call())

    def prefix_of_value(self, name: str, arguments: Any) -> str:
        """Count a call of an operation that returns immediately, such as `ctx.uuid()`, and return its prefix.

        Its label is stored with the next step of the calling task.
        """
        prefix, identical_call = self._claim_prefix(name, arguments, Subject())
        if identical_call and name not in _UNMATCHED_OPERATIONS:
            self.caller.unstored_calls.append(identical_call)
        return prefix

    def label(self, kind: str, subject: Subject, proposed: str) -> str:
        """Return the label that a job had in earlier passes, such as the id of an agent's run.

        A new job gets the `proposed` label, made unique. Only jobs of the same `kind` are compared.
        """
        label, identical_call = self._claim_label(f"label {kind}", subject, proposed)
        if identical_call:
            self.caller.unstored_calls.append(identical_call)
            self._store_job(identical_call)
        return label

    def knows(self, name: str, arguments: Any, content: Any = None) -> bool:
        """Return whether the journal has records of the operation that the current task would get if it called now.

        A step that a retry has undone, and executes again, does not count.
        """
        prefix = self._known_prefix(name, arguments, content)
        return prefix is not None and not self._attempt.history.undone.at(f"{prefix}1")

    def record_of(self, name: str, arguments: Any, content: Any = None) -> Recorded | None:
        """Return the record that the current task would get if it called now, even an undone one, or None."""
        return self.records.get(f"{self._known_prefix(name, arguments, content)}1")

    def takes_new_path(self, path: AdapterPath, *, is_recorded: bool) -> bool:
        """Return whether an adapter may use its current behavior at a point where release 0.2.0 behaved differently.

        This works like `ctx.patched`. The result is False if a release up to 0.2.0 may have passed that point in this
        run, and a marker keeps it the same in every pass. `is_recorded` says that the journal already has the operation
        there.
        """
        attempt, history = self._attempt, self._attempt.history
        if counts_generated_values(history, attempt.claim.state):  # no such release has executed the run
            attempt.write_buffer.require_format(STABLE_REPLAY)
            return True
        last = attempt.cursor.last_delivered
        # The old release cannot have got here if the code has seen an outcome that a newer one has recorded.
        if not is_recorded and (attempt.journal.has_new_outcome or (last is not None and last.format >= STABLE_REPLAY)):
            attempt.journal.mark(self.position, path)
        return history.markers.has(self.position, path)

    def records_of(self, name: str, arguments: Any, content: Any = None) -> list[Recorded]:
        """Return the records that this pass can replay or reuse for the operation that the current task would call now.

        That is the operation's own record, or, for a group such as a nested `ctx.host`, the records inside it.
        """
        history, prefix = self._attempt.history, self._known_prefix(name, arguments, content)
        if prefix is None:
            return []
        own_record = self.records.get(f"{prefix}1")
        candidates = (
            [own_record]
            if own_record
            else [record for position, record in self.records.items() if position.startswith(prefix)]
        )
        reusable_ids = () if host_of(f"{prefix}1") in self._attempt.matcher.diverged_hosts else history.reusable.by_id
        return [
            record
            for record in candidates
            if record.position in history.recorded or (id(record) in reusable_ids and not record.failure)
        ]

    @cached_property
    def recorded_names(self) -> set[str]:
        """The names of the operations that earlier passes and attempts have called in this `ctx.host`."""
        return {record.name or "" for record in self.records.values()}

    @cached_property
    def records(self) -> dict[str, Recorded]:
        """The records that earlier passes and attempts have made in this `ctx.host`, by position."""
        history, prefix = self._attempt.history, f"{self.position}."
        records = {record.position: record for record in (*history.undone, *history.reusable)} | history.recorded
        return {position: record for position, record in records.items() if position.startswith(prefix)}

    def _known_prefix(self, name: str, arguments: Any, content: Any) -> str | None:
        """Return the prefix that a call would get, without counting it; None if the journal has nothing there."""
        caller, history = self.caller, self._attempt.history
        if not history.has_operations:
            return None
        identifying, subject = self._identifying_arguments(name, arguments), subject_of(content)
        digests = identifying.digest, identifying.old_digests.second_release
        for call in dict.fromkeys(f"{name} {digest}" for digest in digests):
            label = self._identical_calls_of(call).peek(caller, caller.count_by_call.get(call, 0) + 1, subject)
            if self.stored.knows_branch(prefix := self._prefix_for_label(call, label)):
                return prefix
        return None

    def _identifying_arguments(self, name: str, arguments: Any) -> Arguments:
        """Return the arguments that identify an operation, from whose digest its position derives.

        If the journal has this call under the digest of release 0.2.0, they are returned as that release read them.
        """
        identifying, history = Arguments(_identifying(name, arguments), {}), self._attempt.history
        if identifying.has_legacy_digest and history.has_operations:
            call = f"{name} {identifying.legacy_form.digest}"
            if self._kind_of(call) in history.identical_calls or self.stored.knows_branch(
                self._prefix_for_label(call, "1")
            ):
                return identifying.legacy_form
        return identifying

    @property
    def is_replaying(self) -> bool:
        """Whether recorded outcomes remain to be delivered, or records in or after this `ctx.host` to be claimed."""
        cursor = self._attempt.cursor
        is_ahead = not cursor.is_over or self.was_passed
        return is_ahead or any(position.startswith(f"{self.position}.") for position in cursor.unclaimed)

    @property
    def was_passed(self) -> bool:
        """Whether an earlier pass has continued beyond the outermost `ctx.host` around this code."""
        return self._attempt.history.has_passed(next_position(host_of(self.position) or self.position))

    @property
    def has_old_steps(self) -> bool:
        """Whether release 0.1 has recorded steps in the outermost `ctx.host` around this code.

        Also true if that code has ended without any step, because calls that are steps today were not steps then.
        """
        is_old = self.stored.old_hosts.get(host_of(self.position) or self.position)
        return self.was_passed if is_old is None else is_old

    def _claim_prefix(
        self, name: str, arguments: Any, subject: Subject
    ) -> tuple[str, Callable[[], IdenticalCall] | None]:
        """Count a call, and return its prefix and what its records must store about it, as `_claim_label` does."""
        identifying, history = self._identifying_arguments(name, arguments), self._attempt.history
        call = f"{name} {identifying.digest}"
        label, identical_call = self._claim_label(call, subject)
        prefix = self._prefix_for_label(call, label)
        # A worker of release 0.2.0 would compute another position, so it must not take this run.
        if identifying.has_legacy_digest and name not in _UNMATCHED_OPERATIONS and not self.stored.knows_branch(prefix):
            self._attempt.write_buffer.require_format(STABLE_REPLAY)
        needs_no_fallback = not history.has_operations or self.stored.knows_branch(prefix)
        # Release 62416b8 digested some arguments differently, so the record may be under another number.
        if not needs_no_fallback and identifying.old_digests.second_release != identifying.digest:
            call = f"{name} {identifying.old_digests.second_release}"
            old_prefix = self._prefix_for_label(call, self._claim_label(call, Subject())[0])
            return (old_prefix, None) if self.stored.knows_branch(old_prefix) else (prefix, identical_call)
        return prefix, identical_call

    def _claim_label(
        self, call: str, subject: Subject, proposed: str | None = None
    ) -> tuple[str, Callable[[], IdenticalCall] | None]:
        """Count a call of the current task, and return its label and a function that returns its `IdenticalCall`.

        The function is called when a record is written, so that the record has the latest count of such calls. It is
        None if there is nothing to store, because the call has no subject and the user's code has created no tasks.

        Raises:
            CancelledError: tasks have got each other's records. The run was stopped with a mismatch.
        """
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
            self._attempt.matcher.diverged_hosts.add(host_of(self.position) or self.position)
        if not (subject.exact or self.root.created_task_ids):
            return label, None  # No other task runs concurrently, so the order of arrival is the same in every pass.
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
            self._with_count_in_new_format if self.root.scope.has_incompatible_lineage else CallLabels.with_count,
            self._identical_calls[call],
            identical_call,
        )

    def _with_count_in_new_format(self, identical_calls: CallLabels, identical_call: IdenticalCall) -> IdenticalCall:
        """Return an `IdenticalCall` for a record, and keep release 0.2.0, which would misread it, away from the run."""
        self._attempt.write_buffer.require_format(STABLE_REPLAY)
        return identical_calls.with_count(identical_call)

    def _identical_calls_of(self, call: str) -> CallLabels:
        """Return the object that labels this call and those identical to it. The first use reads the journal."""
        identical_calls, history = self._identical_calls.get(call), self._attempt.history
        if identical_calls is None:
            stored = self.stored
            from_records = history.identical_calls.get(self._kind_of(call), {}) if history.identical_calls else {}
            from_jobs = stored.jobs.get(self._kind_of(call), {}) if stored.jobs else {}
            identical_calls = CallLabels(
                (from_jobs | from_records).values(),
                lambda identical_call: identical_call.label not in from_records or stored.must_replay(identical_call),
            )
            self._identical_calls[call] = identical_calls
        return identical_calls

    def _kind_of(self, call: str) -> str:
        """Return the `IdenticalCall.kind` of a call: a digest that all identical calls in this `ctx.host` share."""
        return short_digest(f"{self.position} {call}".encode())

    def _prefix_for_label(self, call: str, label: str) -> str:
        """Return the prefix for a call and its label."""
        digest = hashlib.sha256(f"{call} {label}".encode()).digest()
        return f"{self.position}.{HOSTED + int.from_bytes(digest[:_NUMBER_BYTES])}."


def _identifying(name: str, arguments: Any) -> tuple[Any, ...]:
    """Return the arguments that identify an operation."""
    return tuple(
        map(
            _identity_of,
            [arguments[index] for index in _IDENTIFYING_INDEXES[name]] if name in _IDENTIFYING_INDEXES else arguments,
        )
    )


def _identity_of(value: Any) -> Any:
    """Return the part of an argument that identifies a call and survives edits, such as only the name of a step."""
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
