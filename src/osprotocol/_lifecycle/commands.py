"""Everything that can be asked of a run. A new verb is a new command here and a branch in `decide`, nothing else.

`epoch` names the ownership under which an attempt writes; a command of an older epoch is refused.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from osprotocol._lifecycle.eligibility import Eligibility
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.policy import Quota
from osprotocol.protocol.approval import Channel
from osprotocol.protocol.timeout import Timeout

DISCARDED_RESULT = "step.discarded"
"""The type of a late `Entry` whose step returned after it had seen its stop signal. It is stored as a late failure."""


class Entry(NamedTuple):
    """One record that an attempt adds to the journal; replay reads those that have a position.

    `at` is when it happened, for those that are taken over from another run. `title` is that of the step.
    """

    type: str
    position: str | None = None
    name: str | None = None
    digest: str | None = None
    started_at: int | None = None
    value: str | None = None
    at: int | None = None
    title: str | None = None


class FailedTry(NamedTuple):
    """A failure that is followed by another try.

    Attributes:
        until: when that is due, less the time for which the run had been paused so far.
        step: None for an attempt of the run.
        data: has ``attempt`` and ``error``, as its event does.
    """

    at: int
    until: int
    step: str | None
    data: dict[str, Any]


class Claim(NamedTuple):
    """A worker takes the run to execute it; `code` says which code that is, and `edition` also its source.

    `timeout` is the one that this code declares.
    """

    owner: int
    code: str = ""
    edition: str = ""
    timeout: Timeout | None = None


class Start(NamedTuple):
    """Accept a run. `key` is the row it will have; `claim` is by the worker that takes it at once, if one does."""

    key: int
    id: str
    workflow: str
    version: str | None
    input: str | None
    input_digest: str
    policy: str = "{}"
    labels: str = "{}"
    idempotency_key: str | None = None
    judged: bool = False
    parent: int | None = None
    parent_id: str | None = None
    position: str | None = None
    depth: int = 0
    origin: str | None = None
    seed: str = ""
    start_at: int | None = None
    line: str | None = None
    head_start: int = 0
    claim: Claim | None = None
    limit_source: str | None = None
    when_full: str | None = None
    trace_context: str | None = None
    format: int = FIRST_FORMAT
    queue: str | None = None
    expires_at: int | None = None
    keep_us: int | None = None
    started_in: str | None = None
    has_declared_timeout: bool | None = None
    has_timed_ancestor: bool | None = None
    start_functions: str | None = None
    has_own_cleanup_timeout: bool | None = None
    former_input: bytes | None = None  # with its sets unsorted, as an existing run with its key may have it
    former_line: str | None = None  # likewise, as the runs that it shares its own limit with may have it

    def is_expired(self, now: int) -> bool:
        """Whether it is already too late for the run to begin."""
        return self.expires_at is not None and self.expires_at <= now


class TakePlace(NamedTuple):
    """The run has a place in its line. `quota` is what it was admitted under, if that may differ from its own."""

    quota: Quota | None = None


class ChangeLimit(NamedTuple):
    """The limit of the run's workflow has changed. A run that has not begun queues again; any other has a place."""

    line: str | None
    source: str | None
    quota: Quota


class WaitInLine(NamedTuple):
    """Nobody of its line may begin before then. A run that has a place and has not begun gives it back."""

    until: int


class Record(NamedTuple):
    """An attempt adds to the journal: work was done, which clears the count of deaths.

    `retrying` has the last failure among its steps that are retrying, if any is. None leaves the run as it is.
    """

    epoch: int
    entries: tuple[Entry, ...]
    retrying: tuple[FailedTry, ...] | None = None


class RequireFormat(NamedTuple):
    """From here on, only workers that know this format may execute the run. A sender of a value has no epoch."""

    epoch: int | None
    format: int


class AwaitStopped(NamedTuple):
    """The attempt begins or ends to wait for work that was stopped and still executes.

    Attributes:
        step: one whose thread keeps the run's slot under a limit. Only a cancel by force ends the run meanwhile.
        until: when the wait ends at the latest. The time for a cleanup counts from then.
    """

    epoch: int
    step: str | None = None
    until: int = 0


class ExtendCleanup(NamedTuple):
    """A step of the cleanup begins a retry delay that does not count against its time."""

    epoch: int
    by_us: int


class SetSaga(NamedTuple):
    """The attempt's blocks of `ctx.saga` have changed: one is ``undoing``, else one is ``open``, else None."""

    epoch: int
    phase: str | None


class SetProgress(NamedTuple):
    """The code reports how far it is."""

    epoch: int
    current: int
    total: int
    message: str | None


class Yield(NamedTuple):
    """Nothing of the attempt executes any more.

    `seen` is the last event that the attempt has taken up; a wake after it stays. `release` gives the run back;
    `runnable` says that there is code to go on with as soon as nothing holds the run; `is_caught_up` that the
    code has nevertheless seen every outcome in the journal; `keeps_place` that it goes before newer runs;
    `is_lost` that steps may have been cut off without a record.
    """

    epoch: int
    seen: int
    wake_at: int | None = None
    release: bool = False
    runnable: bool = False
    is_caught_up: bool = False
    keeps_place: bool = False
    retrying: tuple[FailedTry, ...] | None = None
    is_lost: bool = False


class Activate(NamedTuple):
    """The attempt, still in memory, goes on."""

    epoch: int
    seen: int


class Complete(NamedTuple):
    """The code returned."""

    epoch: int
    result: str


class Fail(NamedTuple):
    """The attempt ended with an error. `retry` says whether the code allows another try; `after_ms` when, if it does.

    That one keeps nothing of the positions in `forgotten`, and is offered the outcomes of those in `offered`. The
    traceback belongs to the event alone: the row of the run is read for every list.

    Attributes:
        least_ms: the shortest delay before that try, which a step or child run has asked for.
    """

    epoch: int
    error: str
    retry: bool
    fraction: float = 0.0
    after_ms: int | None = None
    forgotten: tuple[str, ...] = ()
    offered: tuple[str, ...] = ()
    traceback: str | None = None
    is_timeout: bool = False
    least_ms: int = 0


class PlanAgain(NamedTuple):
    """A retry has only replayed the failure that ended its code. The same attempt begins again, as after a `Fail`.

    Attributes:
        not_before: the end of the delay that this failure has asked for.
    """

    epoch: int
    forgotten: tuple[str, ...]
    offered: tuple[str, ...]
    not_before: int = 0


class UnfinishedCleanup(NamedTuple):
    """Why the cleanup of a cancelled run is incomplete. It becomes the run's error."""

    problem: str
    error_type: str = "CancelledError"


class EndCancelled(NamedTuple):
    """The attempt ended by a rejection nobody caught, or its cleanup is done or was cut off."""

    epoch: int
    reason: str | None = None
    by: str | None = None
    unfinished: UnfinishedCleanup | None = None
    is_cut_off: bool = False


class ContinueWith(NamedTuple):
    """The code ends its chapter: the run begins again with other input, as its chapter of that number.

    The requests in `carried` go on: code that asks the same again has them.
    """

    epoch: int
    chapter: int
    input: str
    carried: tuple[str, ...] = ()


class CarryOver(NamedTuple):
    """A request of the chapter that has just ended, whose answer no code has seen, is kept for this one."""

    request_id: str
    ask_digest: str


class ReuseRequest(NamedTuple):
    """The code asks at a position what the chapter before had asked."""

    epoch: int
    request_id: str
    position: str
    ask_digest: str


class PassTimeout(NamedTuple):
    """The timeout has passed and its policy is to go on."""

    epoch: int


class Pause(NamedTuple):
    """`following` is a parent's. The store looks up `gate_above`, here and for `Resume`."""

    by: str
    reason: str | None = None
    following: bool = False
    gate_above: str | None = None


class Resume(NamedTuple):
    by: str
    following: bool = False
    gate_above: str | None = None


class RetryNow(NamedTuple):
    by: str


class Cancel(NamedTuple):
    """`graceful` None means as the run's options say. `following` is a parent's; it never fails.

    `is_confirmed`: a person has cancelled an ancestor, so a restore no longer holds the cleanup.
    """

    by: str
    reason: str | None = None
    graceful: bool | None = None
    following: bool = False
    is_confirmed: bool = False


class JudgeCancel(NamedTuple):
    """What before_cancel said."""

    epoch: int
    veto: bool


class OpenRequest(NamedTuple):
    """Ask a person. `epoch` None is a gate from outside; `key` is the row that the request will have."""

    epoch: int | None
    key: int
    kind: str
    position: str | None
    prompt: str
    payload: str | None
    digest: str
    ask_digest: str = ""
    schema: str | None = None
    timeout_ms: int | None = None
    approvers: tuple[str, ...] = ()
    required: int = 1
    threshold: int = 1
    auto_approve: bool = False
    on_reject: str = "return"
    channels: tuple[Channel, ...] = ()
    four_eyes: bool = False
    not_by: tuple[str, ...] = ()
    remind_ms: int | None = None
    escalate_ms: int | None = None
    escalate_to: tuple[str, ...] = ()
    release: bool = False
    message: str | None = None
    topic: str | None = None
    is_from_interrupt: bool = False


class Withdraw(NamedTuple):
    """The code no longer needs the answer that it asked for at a position."""

    epoch: int
    position: str


class Vote(NamedTuple):
    """One person's yes or no. `request_id` None means the only open approval, or else the only open interrupt.

    `channel` is where a program could vote without that person: the request has to allow it. `value` is JSON of what is
    approved, if that is not what was asked about. `eligibility` is what the store says of them, not they.
    """

    by: str
    approved: bool
    request_id: str | None = None
    reason: str | None = None
    seen: str | None = None
    channel: Channel | None = None
    value: str | None = None
    eligibility: Eligibility = Eligibility()


class Respond(NamedTuple):
    """One person's answer to an input or to attention, as JSON."""

    by: str
    answer: str
    request_id: str | None = None
    seen: str | None = None
    eligibility: Eligibility = Eligibility()


class Delegate(NamedTuple):
    """One person lets another one answer a request in their place. `request_id` None means the only open one."""

    by: str
    to: str
    request_id: str | None = None
    reason: str | None = None
    eligibility: Eligibility = Eligibility()


class Reassign(NamedTuple):
    """An admin, `by`, gives the answer that a request expects of `old` to another person."""

    by: str
    old: str
    to: str
    request_id: str
    reason: str | None = None
    eligibility: Eligibility = Eligibility()


class AddStarters(NamedTuple):
    """These people asked for the run too: their start had its idempotency key, or joined it."""

    names: tuple[str, ...]
    aliases: tuple[str, ...] = ()
    """Their other names, which the commit fills in."""


class Deliver(NamedTuple):
    """A message came for which the code waits; `number` is its row.

    If it came before the wait, `sent` says when, and after which event of the run.
    """

    request_id: str
    by: str
    value: str
    number: int
    sent: tuple[int, int] | None = None


class RefuseAnswer(NamedTuple):
    """The worker, which has the type, refuses an answer that the schema let pass."""

    epoch: int
    request_id: str
    message: str


class TimerDue(NamedTuple):
    """A timer of the run is due: an expiry, a sleep, a retry, a timeout, a deadline.

    Attributes:
        ends_cleanup: a cleanup that is out of time is cut off. The caller must report that.
    """

    ends_cleanup: bool = True


class WorkerDied(NamedTuple):
    """The worker that held the run is gone. `last_seen` is the last instant it is known to have worked.

    If it `was_stopping`, its end was planned: the run is parked, and is not suspected of having caused it.
    """

    owner: int
    last_seen: int
    request_key: int
    was_stopping: bool = False


class CorrectClock(NamedTuple):
    """What the timeout of a parent depends on, and its own row does not show.

    `downtimes` are the periods in which it had no worker, each with its beginning and its end.
    """

    are_children_paused: bool
    downtimes: tuple[tuple[int, int], ...] = ()


class Reconsider(NamedTuple):
    """Code came that has not tried to go on with a run that no code fitted so far."""

    code: str


class WakeForNewCode(NamedTuple):
    """A parked run has an unread message, for which newer code may wait."""


BY_NEW_CODE = '{"by":"code"}'
"""The value of its event."""


class QueueStep(NamedTuple):
    """A try of a step has to wait for its limit. `until` is the end of a pause."""

    epoch: int
    position: str
    step: str
    limit: str
    reason: str
    until: int | None = None


class WakeStep(NamedTuple):
    """It is the turn of a step that waits for its limit, so it may ask again."""

    position: str
    step: str


class WakeRollback(NamedTuple):
    """The work about which a rollback has asked a person may have ended."""


class ChildChanged(NamedTuple):
    """A child run moved between the categories ``moving``, ``waiting`` and ``ended``; "" before it existed."""

    child_id: str
    position: str
    before: str
    after: str
    is_cancelling: bool = False


class ChildSpent(NamedTuple):
    """A child run, or one below it, has spent ``usd`` and ``tokens``."""

    child_id: str
    position: str
    spent: dict[str, float]


class Note(NamedTuple):
    """Something to tell, allowed on a final run too: ``callback.error``, a late result, what a late step spent."""

    type: str
    value: str | None = None
    position: str | None = None
    name: str | None = None


class TakeOver(NamedTuple):
    """A new run takes over part of another's journal (retry, fork).

    Those at the positions in `offered` have no place in it: their outcomes are given to code that asks for the same.
    Those in `forgotten` are done again. `code` made the records of both, if that is known.
    """

    entries: tuple[Entry, ...] = ()
    offered: tuple[str, ...] = ()
    forgotten: tuple[str, ...] = ()
    code: str | None = None


class Continue(NamedTuple):
    """A new run is made from this one, by ``retry`` or ``fork``. `again`: a retry although there was one before."""

    kind: str
    successor: str
    again: bool = False


class ForgetSuccessor(NamedTuple):
    """The run that was made from this one is deleted."""


AttemptCommand = (
    Record
    | RequireFormat
    | AwaitStopped
    | ExtendCleanup
    | SetSaga
    | SetProgress
    | Yield
    | Activate
    | Complete
    | Fail
    | PlanAgain
    | EndCancelled
    | ContinueWith
    | ReuseRequest
    | PassTimeout
    | JudgeCancel
    | RefuseAnswer
    | Withdraw
)
Command = (
    AttemptCommand
    | Start
    | Claim
    | TakePlace
    | WaitInLine
    | ChangeLimit
    | Pause
    | Resume
    | RetryNow
    | Cancel
    | OpenRequest
    | Vote
    | Respond
    | Delegate
    | Reassign
    | AddStarters
    | Deliver
    | TimerDue
    | WorkerDied
    | CorrectClock
    | Reconsider
    | WakeForNewCode
    | WakeRollback
    | QueueStep
    | WakeStep
    | ChildChanged
    | ChildSpent
    | Note
    | CarryOver
    | TakeOver
    | Continue
    | ForgetSuccessor
)


class RetryRun(NamedTuple):
    """A person's retry in a bulk action. It is decided as `Continue`, and the `Start` of the new run.

    `again` holds for all runs. `again_for` names single ones, and is not sent to a server.
    """

    by: str
    again: bool = False
    again_for: tuple[str, ...] = ()


Steering = Cancel | Pause | Resume | RetryRun | RetryNow
"""What can be done to many runs at once."""
