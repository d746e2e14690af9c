"""Implements `ctx.start`, which starts an independent run and returns its id without waiting for it.

The new run has no parent, so it outlives its starter. The journal records the call as a step. Its ``step.started``
record holds the new run's id and is committed together with that run, so neither a crash nor a retry can start the run
twice. ``step.completed`` follows with the same id, or ``step.failed`` stands alone if the idempotency key conflicts.

`start_run` replays a recorded outcome, reuses that of an earlier attempt, or starts the run with `_commit_start`.
"""

from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import START_STEP, Event
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.failures import error_info
from osprotocol._runtime.operations.children.run_call import RunCall, has_input
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded, replay_outcome, take_reusable
from osprotocol._runtime.operations.requests.uncertain_calls import ask_before_start
from osprotocol._runtime.replay.records import Recorded
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, digest, encode
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import FencedError, IdempotencyConflictError, _consequences
from osprotocol.protocol.run import refuse_connection
from osprotocol.workflow import Workflow

_KEY_DIGEST_LENGTH = 12
"""How many characters of the idempotency key's digest the call's digest includes."""


class _StartCall(RunCall):
    """One call of `ctx.start`. Its digest covers the input and the idempotency key.

    `differing`, `changed` and `load` are hooks of `OperationCall`, by which a replay compares the call with a record.

    Attributes:
        key_digest: a short digest of the idempotency key; empty if the call has no key.
    """

    __slots__ = ("key_digest",)

    def __init__(self, attempt: Attempt, position: str, workflow: Workflow[..., Any], data: bytes) -> None:
        idempotency_key = workflow.run_options.idempotency_key
        self.key_digest = (
            "" if idempotency_key is None else digest(encode(idempotency_key).encode())[:_KEY_DIGEST_LENGTH]
        )
        super().__init__(attempt, position, workflow, data, self.key_digest)
        # `RunCall` describes a child run. This call is recorded as a step, whose name has a prefix.
        self.kind, self.name = "step", START_STEP + self.name
        self.note_generated_values()

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        if recorded.digest == self.digest:
            return None
        if not self._has_key_of(recorded):
            return {"key": self.workflow.run_options.idempotency_key}
        return None if has_input(self.attempt, recorded, self.workflow, self.data) else self.show()

    def changed(self, recorded: Recorded) -> set[str] | None:
        return super().changed(recorded) if self._has_key_of(recorded) else None

    def _has_key_of(self, recorded: Recorded) -> bool:
        return recorded.fingerprint.start_key == self.key_digest

    def load(self, outcome: str) -> object:
        if not isinstance(run_id := decode(outcome), str):
            raise TypeError("it is not the id of a run")
        return run_id

    def entry(self, type: str, value: Any) -> c.Entry:
        """Return a journal entry of the given event type for this call, with `value` encoded as JSON."""
        return c.Entry(type, self.position, self.name, self.stored_digest(), value=encode(value))

    def result_of(self, outcome: Event | c.Entry) -> str:
        """Return the run id in the record of the call's outcome.

        Raises:
            IdempotencyConflictError: the record is that of a failure.
        """
        value = decode(outcome.value)
        if outcome.type == "step.completed":
            return str(value)
        error = IdempotencyConflictError(*value["facts"])  # the arguments of the error, as `_commit_start` stores them
        # The code may pass the error's text to a step, so that text must be the same in every release. The advice goes
        # into a note instead.
        error._addition = ""
        error.add_note(_consequences.ANOTHER_KEY)
        vars(error).update(__osp_position__=self.position, __osp_terminal__=False)
        raise error


async def start_run(
    attempt: Attempt, branch: Branch, workflow: Workflow[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> str:
    """Start an independent run at the branch's next position, and return its id."""
    # `losses` are the parts of the arguments that will not come back from JSON as they were passed.
    data, losses = workflow.parameters.dump_with_losses(args, kwargs)
    # Workflow code cannot start a run in the application's own transaction.
    refuse_connection(workflow.run_options)
    call = _StartCall(attempt, branch.next_position(), workflow, data)
    recorded = check_recorded(attempt, call.position, call)
    if recorded is not None and recorded.completed is not None:
        return call.result_of(await replay_outcome(attempt, branch, call.position, recorded.completed))
    # In a retry, an earlier attempt may have made the same call, perhaps at another position.
    recorded = recorded or await take_reusable(attempt, branch, call.position, call)
    if recorded is not None and recorded.completed is not None:
        return call.result_of(recorded.completed)
    if recorded is None:
        workflow.output.check()
        # If the call may repeat an earlier one although they differ, a person decides whether to start the run. That is
        # possible only in a retry, or after a record was given to a changed call.
        may_repeat = attempt.history.retry_event_number or attempt.matcher.provisional_matches
        if may_repeat:
            id_codec: Codec[str] = Codec(str, "the id of a run")
            if chosen_entry := await ask_before_start(attempt, branch, call, id_codec, outcome_of=str):
                return call.result_of(chosen_entry)
        attempt.worker.check_options(workflow, workflow.run_options)
        if losses:
            report_losses(attempt, workflow.parameters.what, list(losses), is_input=True, strict=workflow.strict)
    # The start is itself a write behind all earlier ones, so it need not wait for their commit.
    await attempt.pass_boundary(branch, durable=False)
    # A record without an outcome means that the run exists, and only the call's outcome is missing.
    run_id = None if recorded is None else recorded.run_id
    outcome = await _commit_start(call, branch) if run_id is None else call.entry("step.completed", run_id)
    await attempt.journal.record_outcome(branch, outcome)
    return call.result_of(outcome)


async def _commit_start(call: _StartCall, branch: Branch) -> c.Entry:
    """Commit the new run together with the record of its id. Return the entry for the call's outcome, unwritten.

    If a run with the same idempotency key exists, the outcome is that run's id, or a failure if the two conflict.
    """
    attempt = call.attempt
    start, wait = call.start_command(), Wait()

    def begin(transaction: Transaction) -> c.Entry:
        starter = transaction.state(attempt.claim.key)
        if not starter.is_owned(attempt.claim.epoch):
            raise FencedError(attempt.claim.id)
        try:
            run_id, is_new = attempt.worker.start_detached(transaction, call.workflow, start, starter)
        except IdempotencyConflictError as error:
            return call.entry("step.failed", {**error_info(error), "attempts": 1, "facts": error.args})
        data = {"runId": run_id} if is_new else {"runId": run_id, "existed": True}
        attempt.claim.record_in(transaction, call.entry("step.started", data))
        return call.entry("step.completed", run_id)

    def on_committed(operation: Operation) -> None:
        if operation.error is not None:
            attempt.claim.lose(operation.error)
        else:
            attempt.scheduler.resolve(wait, operation.result)

    # Mark the run as executing, in case it was lingering.
    attempt.eviction.activate()
    attempt.write_buffer.transact(begin, on_committed)
    outcome: c.Entry = await attempt.scheduler.wait_on(branch, wait, is_busy=True)
    return outcome
