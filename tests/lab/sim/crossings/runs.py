"""What the ledger knows of runs and requests, from their events and from the effects of their steps."""

import json
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import Any

from osprotocol._lifecycle.state import Event, RunState

_ENDS_OF_PASSES = ("run.parked", "run.recovered", "run.retrying", "run.offered")


@dataclass(eq=False)
class Asked:
    """A request, or a wait for a message or a call.

    Attributes:
        voters: who has voted on the current payload of an approval.
    """

    id: str
    run: Run
    kind: str
    prompt: str
    position: str | None
    reason: str | None
    opened_us: int
    outcome: str | None = None
    closed_by: str | None = None
    is_delivered: bool = False
    is_denied: bool = False
    voters: list[str] = field(default_factory=list)
    payload: Any = None

    @property
    def is_gate(self) -> bool:
        return self.position is None and self.prompt.startswith("gate")


@dataclass
class Sagas:
    """What the blocks of one run have done. Undos and steps are known by their labels.

    Attributes:
        owed: the position of the block of each undo that is committed and has not run, oldest first.
        due: the undos of the blocks whose body the code has left with an exception in this attempt.
        kept: those of the outermost blocks that it has left normally.
        open_blocks: the positions of the blocks whose start is committed, and their end is not.
        sealed: the undos of the outermost blocks whose completion is committed, even if no code has got past that.
        skipped: those that a person has given up.
        undone: the steps of rolled-back blocks that have not begun again since.
        message: the last that the code has received in a block.
        has_stopped_waiting: a person has let undos begin beside the work of their block.
        must_fail: in this attempt, an error has begun the rollback of a block with the operation `bug`.
        bug_block: the position of that block, until code with the bug finishes its rollback and gets its error.
        is_abandoned: since then, code without that bug has replayed the block.
        is_handed_back: that code has left the rollback to other code, and no worker has claimed the run since.
    """

    owed: dict[str, str] = field(default_factory=dict)
    due: set[str] = field(default_factory=set)
    kept: set[str] = field(default_factory=set)
    open_blocks: set[str] = field(default_factory=set)
    sealed: set[str] = field(default_factory=set)
    skipped: set[str] = field(default_factory=set)
    undone: set[str] = field(default_factory=set)
    key_by_undo: dict[str, str] = field(default_factory=dict)
    key_by_step: dict[str, str] = field(default_factory=dict)
    position_by_key: dict[str, str] = field(default_factory=dict)
    message: str | None = None
    has_timed_out: bool = False
    was_cut_off: bool = False
    has_stopped_waiting: bool = False
    must_fail: bool = False
    bug_block: str | None = None
    is_abandoned: bool = False
    is_handed_back: bool = False
    has_swallowed_cancel: bool = False

    @property
    def left(self) -> list[str]:
        """The undos that have to run before the attempt ends."""
        return [undo for undo in self.owed if undo not in self.kept]

    @property
    def has_skip(self) -> bool:
        return bool(self.skipped) or self.has_stopped_waiting

    def inherited(self, *, is_retry: bool) -> Sagas:
        """Return what a retry or fork begins with."""
        sagas = Sagas(kept=set(self.kept), undone=set(self.undone))
        if is_retry:
            sagas.key_by_step = dict(self.key_by_step)
            sagas.message = self.message
        return sagas


@dataclass(eq=False)
class Run:
    """One run. Instants are those of the world.

    Attributes:
        source: the run that it retries or forks; `origin` says which.
        repeats: it is a fork or a second retry, so its steps have idempotency keys of their own.
        position: where its parent has started it, in the parent's current chapter.
        seen: when it last had an event of each type.
        done: the position of each step that it has completed in this chapter, by the step's label.
        begun: how often the effect with a label began in it; `positions` are those of their steps.
        tried: the labels of those that began in this attempt.
        declined: the labels of those that it has tried, and whose terminal failure is committed.
        failed_before_cancel: the labels of those whose last try had failed before any cancel.
        in_doubt: the labels of the effects that began, and did not raise an error of their own.
        failed: the labels of those whose last try has failed.
        entered: the labels of the `finally` steps of the `try` blocks that its code has entered and would replay.
        cleanups: the labels of the cleanup steps that its code has reached in this chapter and attempt.
        handled: the labels of those whose failure its code has caught, and has not raised again.
        inputs: the arguments of each chapter.
        last_cancel_by: a person's or parent's cancel may follow that of a timeout, whom `cancelled_by` then names.
        cancelling_us: when its first cancel was stored.
        latest_wake_us: when the last of its sleeps was to end.
        futile_claims: how often it was claimed in a row while it was cancelling, without getting any further.
        stopped_since_us: when the pass began that its cancel has met. Older threads were left by an earlier one.
        is_under_way: its first commit is over, so no further event is a copy from its source.
        has_left: its code has returned, raised or ended a chapter, so that a cancel finds no `try` block open.
        is_recovered: it was taken from its last worker, which may not know that yet.
        code: that of its last claim; `lost_codes` are those of the claims that ended without a clean release.
    """

    id: str
    workflow: str
    queue: str
    labels: dict[str, str]
    parent: Run | None
    source: Run | None
    origin: str | None
    expires_us: int | None
    repeats: bool = False
    started_in: Run | None = None
    position: str | None = None
    line: str | None = None
    worker: int | None = None
    has_slot: bool = False
    status: str = "pending"
    paused_us: int | None = None
    resumed_alone_us: int = 0
    cancelled_by: str | None = None
    last_cancel_by: str | None = None
    cancelling_us: int = 0
    latest_wake_us: int = 0
    futile_claims: int = 0
    stopped_since_us: int = 0
    is_under_way: bool = False
    has_left: bool = False
    is_recovered: bool = False
    retries_until_us: int = 0
    code: str | None = None
    lost_codes: set[str | None] = field(default_factory=set)
    seen: dict[str, int] = field(default_factory=dict)
    done: dict[str, str] = field(default_factory=dict)
    begun: Counter[str] = field(default_factory=Counter)
    positions: set[str] = field(default_factory=set)
    tried: set[str] = field(default_factory=set)
    declined: set[str] = field(default_factory=set)
    failed_before_cancel: set[str] = field(default_factory=set)
    failed: set[str] = field(default_factory=set)
    entered: set[str] = field(default_factory=set)
    in_doubt: set[str] = field(default_factory=set)
    cleanups: set[str] = field(default_factory=set)
    handled: set[str] = field(default_factory=set)
    inputs: list[dict[str, Any]] = field(default_factory=list)
    requests: dict[str, Asked] = field(default_factory=dict)
    sagas: Sagas = field(default_factory=Sagas)

    def __str__(self) -> str:
        return f"run {self.id} ({self.workflow})"

    @property
    def is_final(self) -> bool:
        return self.status in ("completed", "failed", "cancelled")

    @property
    def is_cancelling(self) -> bool:
        return "run.cancelling" in self.seen

    @property
    def ancestry(self) -> list[Run]:
        """It and its ancestors, the root last."""
        return [self, *(self.parent.ancestry if self.parent else ())]

    @property
    def lineage(self) -> list[Run]:
        """It and the runs that it retries or forks, the original last."""
        return [self, *(self.source.lineage if self.source else ())]

    @property
    def family(self) -> str:
        """Names its family. A tick that is started again after a restore has the same name."""
        root = self.ancestry[-1]
        is_tick = "scheduled-at" in root.labels and root.source is None
        return f"{root.labels['schedule']} {root.labels['scheduled-at']}" if is_tick else root.id

    @property
    def open_requests(self) -> list[Asked]:
        return [] if self.is_final else [one for one in self.requests.values() if one.outcome is None]


@dataclass
class Books:
    """All that a restore takes back to the instant of its backup.

    Attributes:
        paused: since when a queue or workflow is paused for certain; None while a pause or resume is unconfirmed.
        approvals: the ids of the requests that approved a payment, by its label.
        payments: the idempotency keys under which it was made.
        replies: for each call that was answered, its run, the chapter that answered, and its value.
        undone_keys: the idempotency keys of the steps and undos of rolled-back blocks.
    """

    runs: dict[str, Run] = field(default_factory=dict)
    paused: dict[tuple[str, str], int | None] = field(default_factory=dict)
    approvals: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    payments: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    replies: list[tuple[Run, int, str]] = field(default_factory=list)
    undone_keys: set[str] = field(default_factory=set)

    def add(self, state: RunState, default_queue: str) -> Run:
        """Enter a run that has just been accepted."""
        origin = json.loads(state.origin or "{}")
        parent, source = self.runs.get(state.parent_id or ""), self.runs.get(origin.get("runId", ""))
        queue, labels = state.queue or default_queue, json.loads(state.labels)
        run = Run(state.id, state.workflow, queue, labels, parent, source, origin.get("kind"), state.expires_at)
        run.repeats = bool(origin.get("repeats"))
        run.started_in = self.runs.get(state.started_in or "")
        run.position = state.position
        if source is not None:
            run.sagas = source.sagas.inherited(is_retry=run.origin == "retry")
        self.runs[run.id] = run
        return run

    def pause_of(self, run: Run) -> tuple[str, int] | None:
        """Return whether the queue or the workflow of a run is paused for certain, and since when."""
        for kind, name in (("queue", run.queue), ("workflow", run.workflow)):
            if (since := self.paused.get((kind, name))) is not None:
                return kind, since
        return None


def follow(run: Run, event: Event, data: Any, now_us: int) -> Asked | None:
    """Enter an event of a run. Return the run's own request that it is about, if any."""
    if event.type == "run.cancelling" and not run.is_cancelling:
        run.cancelling_us = now_us
        run.stopped_since_us = max(run.seen.get(kind, 0) for kind in _ENDS_OF_PASSES)
    run.seen[event.type] = now_us
    if event.status is not None:
        run.status = event.status.value
    match event.type:
        case "run.started" | "run.continued":
            run.inputs.append(data)
            run.done, run.has_left = {}, False
            run.entered.clear()
            run.cleanups.clear()
        case "run.claimed" | "run.recovered":
            run.is_recovered = event.type == "run.recovered"
        case "run.paused":
            run.paused_us = now_us
        case "run.resumed":
            run.paused_us = None
            if not data["by"].startswith("run:"):
                run.resumed_alone_us = now_us
        case "run.cancelling" | "run.cancelled":
            run.paused_us, run.cancelled_by = None, run.cancelled_by or data["by"]
            run.last_cancel_by = data["by"]
        case "run.retrying":
            run.has_left, run.retries_until_us = False, now_us + 150_000
            run.cleanups.clear()
            if data["error"]["type"] != "RunTimedOutError" or "saga.rolled-back" in run.seen:
                run.entered.clear()  # otherwise the next attempt continues inside the same blocks
        case "run.offered" if run.is_under_way:
            run.has_left = False
            run.entered.clear()
            run.cleanups.clear()
        case "record.accepted" if event.name == "osprotocol crash":  # a retry knows it as a crash of this code
            run.lost_codes.add(run.code)
        case "step.failed":
            _follow_failure(run, data)
        case "sleep.started":
            run.latest_wake_us = max(run.latest_wake_us, data["until"])
        case "step.retrying":
            run.retries_until_us = data["until"]
        case "step.completed" if isinstance(data, str):
            run.done[data.removeprefix("did ")] = event.position or ""
        case _ if event.type.startswith("request."):
            return _follow_request(run, event, data, now_us)
    return None


def _follow_failure(run: Run, error: dict[str, Any]) -> None:
    label = error["message"]
    run.failed.add(label)
    if error.get("terminal") and label in run.tried:
        run.declined.add(label)
    if not run.is_cancelling:
        run.failed_before_cancel.add(label)


def _follow_request(run: Run, event: Event, data: Any, now_us: int) -> Asked | None:
    if event.type == "request.completed":
        asked = next((one for one in reversed(run.requests.values()) if one.position == event.position), None)
        if asked is not None:
            asked.is_delivered = True
        return asked
    name = data["requestId"]
    if event.type == "request.opened" and run.id in name:  # a retry or fork also has copies of its source's events
        run.requests[name] = Asked(name, run, data["kind"], data["prompt"], event.position, None, now_us)
    if (asked := run.requests.get(name)) is None:
        return None
    if event.type == "request.closed":
        asked.outcome, asked.closed_by = data["outcome"], data.get("by")
        if "vote" in data:
            asked.voters.append(data["by"])
    elif event.type == "request.reopened":
        asked.outcome, asked.voters = None, []
    elif event.type == "request.changed":
        asked.voters = []
    elif event.type == "request.voted":
        asked.voters.append(data["by"])
    elif event.type == "request.reused":
        asked.position = event.position
        run.requests[name] = run.requests.pop(name)
    return asked
