"""One example of every event, with what it means and what its data holds."""

from typing import Any, Final, NamedTuple

from osprotocol.protocol.events import Event, EventType

RUN, CHILD, NEXT, REQUEST = "2h8k1r", "3k2m9q", "4c7p5w", "2h8k1r-5"
AT, UNTIL, UNTIL_US = "2026-01-02T09:00:00.000Z", "2026-01-02T10:00:00.000Z", 1_767_348_000_000_000
ERROR = {"type": "ConnectionError", "message": "no answer"}
TRACEBACK = "Traceback (most recent call last): ..."


class Sample(NamedTuple):
    """An event as it may happen.

    Attributes:
        meaning: when it happens.
        fields: what `data` may hold, in words; fields that belong together share them, with commas between.
        wire: the event without what every event has.
    """

    meaning: str
    fields: dict[str, str]
    wire: dict[str, Any]

    @property
    def told(self) -> set[str]:
        """The fields of `data` that have words."""
        return {name for names in self.fields for name in names.split(", ")}


_BY = {"by": "who", "reason": "why, or null"}
_ASKED = {"requestId": "the request"}
_QUESTION = {
    "kind": "`approval`, `input`, `attention` or `message`",
    "prompt": "the question",
    "digest": "SHA-256 of prompt and payload",
    "expiresAt": "deadline, or null",
    "gate": "true if the request does not come from the workflow's code",
}
_NEW, _CHILD = {"runId": "the new run"}, {"runId": "the child run"}
_KEY = {"idempotencyKey": "of the step, if it is not derived from its position"}
_THREAD = {"thread": "identifies the thread", "step": "name of the step", "worker": "the worker that has the thread"}
_THREAD_DATA = {"thread": f"{RUN}:3.1.2:1:1", "step": "charge", "worker": 7}
_SPENT = {"usd, tokens": "what was spent"}
_BEGAN = {"startedAt": "start of the last attempt"}
_TITLE = {"title": "of the step, from `@step(title=...)`"}
_ARGUMENTS = {"arguments": "of the step, shortened and without secrets, in the record of its first failure"}
_PAUSED = {"paused": "microseconds for which the run had been paused by then"}
_ERROR = {
    "type, message": "of the exception",
    "code, details": "of an [error of osprotocol](errors.md)",
    "traceback": "of your code, or null",
}
_SET_ASIDE = {
    "forgotten": "positions that are executed again",
    "offered": "positions whose outcome the code gets if it asks for the same again",
}

SAMPLES: Final[dict[str, dict[EventType, Sample]]] = {
    "Start, progress and end": {
        "run.started": Sample(
            "A run was accepted. `name` is its workflow.",
            {"input": "arguments by name"},
            {"status": "pending", "name": "publish", "data": {"input": {"topic": "Tokyo"}}},
        ),
        "run.claimed": Sample(
            "A worker picked up the run.",
            {
                "attempt": "number of the attempt, from 1",
                "epoch": "how many times the run was picked up",
                "worker": "number of the worker",
                "code": "version of the workflow, or a digest of its source",
                "format": "the newest format that the worker knows; missing in old journals",
                "edition": "if the workflow has a version: that, and a digest of its source",
            },
            {
                "status": "in-progress",
                "data": {"attempt": 1, "epoch": 1, "worker": 3, "code": "614e633b61ee", "format": 2},
            },
        ),
        "run.format-raised": Sample(
            "The run stores something that older releases would misread. Their workers no longer pick it up.",
            {"format": "the format that a worker must know"},
            {"data": {"format": 2}},
        ),
        "run.draining": Sample(
            "The run begins or ends a wait for stopped work, or a cleanup gets more time.",
            {"step": "the step whose thread keeps the run's slot under a limit, or null"},
            {"data": {"step": "sync_account"}},
        ),
        "run.progress": Sample(
            "The workflow, a map or a step reported progress.",
            {"current, total, message": "as in `report_progress`"},
            {"data": {"current": 1, "total": 3, "message": "draft written"}},
        ),
        "run.status": Sample("The run's state changed without another event.", {}, {"status": "awaiting"}),
        "run.retrying": Sample(
            "An attempt failed, and the run is retried.",
            {"attempt": "number of that attempt", "error": "`type` and `message`", "retryAt": "start of the next one"}
            | _SET_ASIDE,
            {"data": {"attempt": 1, "error": ERROR, "retryAt": UNTIL, "forgotten": ["2"], "offered": []}},
        ),
        "run.completed": Sample(
            "The run completed.",
            {"result": "what the workflow returned"},
            {"status": "completed", "data": {"result": 42}},
        ),
        "run.failed": Sample(
            "The run failed, and is not retried.",
            _ERROR,
            {"status": "failed", "data": {**ERROR, "traceback": TRACEBACK}},
        ),
        "run.cancelled": Sample(
            "The run is cancelled, and its cleanup has ended.",
            _BY
            | {
                "error": "why the cleanup did not finish, if it did not",
                "cleanupInterrupted": "true if it was stopped by force",
            },
            {"status": "cancelled", "data": {"by": "ann", "reason": "not needed"}},
        ),
    },
    "Waiting": {
        "run.parked": Sample(
            "The worker gave the waiting run back, so any worker may continue it.",
            {
                "wakeAt": "when its next timer is due, or null",
                "undelivered": "true if the code may not have seen every recorded outcome",
                "lost": "true if a database error may have interrupted its steps",
            },
            {"status": "awaiting", "data": {"wakeAt": None}},
        ),
        "run.woken": Sample(
            "A timer of the run was due, new code may wait for an unread message, a rollback may continue, or a parent has timed out or ended.",
            {"by": "`sleep`, `retry`, `timeout`, `start`, `code`, `rollback` or `parent`"},
            {"data": {"by": "sleep"}},
        ),
        "run.recovered": Sample(
            "The run lost its worker, which died, stopped or was evicted. Another worker can pick it up.",
            {"deaths": "workers in a row that died executing it", "lastSeen": "when the worker was last alive"},
            {"data": {"deaths": 1, "lastSeen": AT}},
        ),
        "run.waits-in-line": Sample(
            "Its limit allows no more starts for now.", {"until": "next possible start"}, {"data": {"until": UNTIL}}
        ),
        "run.placed": Sample("The run got a place under its limit.", {}, {}),
        "run.joined": Sample(
            "A start by other people had the idempotency key of this run, or joined it. They count as its starters.",
            {"by": "their names"},
            {"data": {"by": ["bob"]}},
        ),
        "run.limit-changed": Sample(
            "The run moved to the limit that is now deployed for its workflow.",
            {"runs": "how many at a time", "starts": "how many in a period", "perMs": "the period"},
            {"data": {"runs": 10, "starts": 60, "perMs": 60_000}},
        ),
    },
    "Pause, cancel and timeout": {
        "run.paused": Sample(
            "The run was paused. Steps that are running finish.", _BY, {"data": {"by": "ann", "reason": "lunch"}}
        ),
        "run.pause-settled": Sample("The last running step of a paused run ended.", {}, {"status": "awaiting"}),
        "run.delay-skipped": Sample("Somebody chose to retry now.", {"by": "who"}, {"data": {"by": "ann"}}),
        "run.resumed": Sample("The run was resumed.", {"by": "who"}, {"status": "in-progress", "data": {"by": "ann"}}),
        "run.cancel-asked": Sample(
            "The run was cancelled, and `before_cancel` decides.", _BY, {"data": {"by": "ann", "reason": "not needed"}}
        ),
        "run.cancel-vetoed": Sample(
            "`before_cancel` returned `False`. The run continues.", _BY, {"data": {"by": "ann", "reason": "not needed"}}
        ),
        "run.cancelling": Sample(
            "The run is being cancelled.",
            _BY | {"deadline": "end of the time for cleanup; null without a limit or a worker"},
            {"data": {"by": "ann", "reason": "not needed", "deadline": UNTIL}},
        ),
        "cancel.delivered": Sample("The workflow got `asyncio.CancelledError`. What follows is its cleanup.", {}, {}),
        "run.timed-out": Sample(
            "An attempt reached its timeout, and `on_timeout` is `cancel` or `continue`.",
            {"timeoutMs": "the timeout", "attempt": "number of the attempt"},
            {"data": {"timeoutMs": 30_000, "attempt": 1}},
        ),
    },
    "Steps": {
        "step.started": Sample(
            "A step with `at_most_once=True` starts. Other steps have no such event.",
            _KEY | _TITLE,
            {"key": "1", "name": "charge"},
        ),
        "step.postponed": Sample(
            "The step did not begin after its `step.started`, because its run was held or stopped.",
            _KEY | _TITLE,
            {"key": "1", "name": "charge"},
        ),
        "step.queued": Sample(
            "An attempt of the step waits for its limit.",
            {
                "limit": "name of the limit",
                "reason": "`concurrency`, `rate` or `pause`, when the wait began",
                "until": "end of the pause",
            },
            {"key": "1", "name": "buy_label", "data": {"limit": "carrier", "reason": "pause", "until": UNTIL}},
        ),
        "step.woken": Sample(
            "It is the turn of a queued attempt. It begins if its limit still has room, and is otherwise queued again.",
            {},
            {"key": "1", "name": "buy_label"},
        ),
        "step.spent": Sample(
            "An attempt of a step has ended that called `current_step().spend`.",
            _SPENT,
            {"key": "1", "name": "ask_model", "data": {"usd": 0.12, "tokens": 4_200}},
        ),
        "steps.running": Sample(
            "Steps have been running for half a second, report progress, or may be interrupted.",
            {
                "steps": "`key`, `name`, `title`, `attempt`, `startedAt`, `timeoutMs`, `idleTimeoutMs` and `progress` "
                "of each"
            },
            {"data": {"steps": [{"key": "1", "name": "load", "attempt": 1, "startedAt": AT}]}},
        ),
        "step.retrying": Sample(
            "A step failed, and is retried.",
            {
                "attempt": "number of the failed attempt",
                "error": "`type` and `message`",
                "until": "start of the next attempt, in microseconds since 1970",
            }
            | _PAUSED
            | _ARGUMENTS
            | _TITLE
            | _KEY,
            {"key": "1", "name": "load", "data": {"attempt": 1, "error": ERROR, "until": UNTIL_US, "paused": 0}},
        ),
        "step.completed": Sample(
            "A step returned.",
            {"result": "what it returned"} | _TITLE | _BEGAN,
            {"key": "1", "name": "load", "data": {"result": 42, "title": "load orders.csv", "startedAt": AT}},
        ),
        "step.failed": Sample(
            "A step failed, and is not retried.",
            _ERROR
            | {"attempts": "number of attempts", "terminal": "true if a retry cannot help"}
            | {"cutOff": "true if its last attempt was stopped or its process died"}
            | {"retryAfterMs": "the delay of its `RetryLater`"}
            | {"raises, args, attributes, fields, text": "of an exception declared with `raises=`"}
            | {"failedIn": "the run in which it failed, if this run took the failure over"}
            | _ARGUMENTS
            | _TITLE
            | _KEY
            | _BEGAN,
            {"key": "1", "name": "load", "data": {**ERROR, "traceback": TRACEBACK, "attempts": 4, "startedAt": AT}},
        ),
        "attempt.late-result": Sample(
            "A step ended after its run was cancelled or picked up by another worker. Only a retry uses its result.",
            {
                "key": "position of the step",
                "type": "`step.completed` or `step.failed`",
                "epoch, digest": "of the attempt and the arguments",
                "result": "what it returned",
                "finished": "true with a result; false if the step returned after its stop signal. May be absent",
            }
            | _TITLE,
            {
                "name": "load",
                "data": {"key": "1", "type": "step.completed", "epoch": 1, "digest": "02c5a8", "result": 42},
            },
        ),
    },
    "Sleeps and recorded values": {
        "sleep.started": Sample(
            "The workflow called `ctx.sleep`.",
            {"until": "its end, in microseconds since 1970"} | _PAUSED,
            {"key": "2", "name": "sleep", "data": {"until": UNTIL_US, "paused": 0}},
        ),
        "sleep.completed": Sample("The sleep ended.", {}, {"key": "2", "name": "sleep"}),
        "value.recorded": Sample(
            "The workflow called `ctx.now`, and `data` is the time in microseconds since 1970; or `ctx.continue_with`.",
            {},
            {"key": "3", "name": "now", "data": UNTIL_US},
        ),
    },
    "Child runs": {
        "child.started": Sample(
            "The workflow started a child run. A fork or retry adds `repeat` to its copy if that run must ask again.",
            _CHILD,
            {"key": "4", "name": "build", "data": {"runId": CHILD}},
        ),
        "child.waiting": Sample(
            "The child run is `awaiting`. `name` is its position in the code of its parent.",
            _CHILD,
            {"status": "awaiting", "name": "4", "data": {"runId": CHILD}},
        ),
        "child.held": Sample(
            "The child run is cancelling, and its cleanup needs attention.",
            _CHILD,
            {"name": "4", "data": {"runId": CHILD}},
        ),
        "child.moving": Sample(
            "The child run is no longer `awaiting`.",
            _CHILD,
            {"status": "in-progress", "name": "4", "data": {"runId": CHILD}},
        ),
        "child.spent": Sample(
            "A step of the child run, or of one below it, recorded what it spent. `name` is its position.",
            _CHILD | _SPENT,
            {"name": "4", "data": {"runId": CHILD, "usd": 0.12, "tokens": 4_200}},
        ),
        "child.ended": Sample("The child run is final.", _CHILD, {"name": "4", "data": {"runId": CHILD}}),
        "child.completed": Sample(
            "The workflow got the outcome of the child run.",
            _CHILD | {"status, error, result": "how the child run ended", "reason": "if it was cancelled: why"},
            {
                "key": "4",
                "name": "build",
                "data": {"runId": CHILD, "status": "completed", "error": None, "result": "built"},
            },
        ),
    },
    "Requests and messages": {
        "request.opened": Sample(
            "The run asks a person, or waits for a message.",
            _ASKED | _QUESTION,
            {
                "key": "5",
                "name": "approval",
                "data": {
                    "requestId": REQUEST,
                    "kind": "approval",
                    "prompt": "Publish?",
                    "digest": "f7af4d",
                    "expiresAt": UNTIL,
                    "gate": False,
                },
            },
        ),
        "request.changed": Sample(
            "An approver changed the payload. Earlier votes no longer count.",
            _ASKED
            | {
                "by": "who",
                "revision": "number of the version, from 2",
                "digest": "SHA-256 of prompt and payload",
                "payload": "the changed payload",
            },
            {
                "key": "5",
                "name": "approval",
                "data": {
                    "requestId": REQUEST,
                    "by": "ann",
                    "revision": 2,
                    "digest": "09ab1e",
                    "payload": {"amount": 400},
                },
            },
        ),
        "request.voted": Sample(
            "Someone voted, and more votes are needed.",
            _ASKED | {"by": "who", "vote": "`approved` or `rejected`", "reason": "why, or null"},
            {
                "key": "5",
                "name": "approval",
                "data": {"requestId": REQUEST, "by": "ann", "vote": "approved", "reason": None},
            },
        ),
        "request.delegated": Sample(
            "Someone let another person answer in their place, or an admin reassigned their answer.",
            _ASKED
            | {"by": "whose answer it is", "to": "the other person", "reason": "why, or null"}
            | {"reassignedBy": "the admin; only for a reassignment"},
            {
                "key": "5",
                "name": "approval",
                "data": {"requestId": REQUEST, "by": "ann", "to": "bob", "reason": "on a train"},
            },
        ),
        "request.escalated": Sample(
            "No one decided in time, so more people may answer.",
            _ASKED | {"to": "names of these people and groups"},
            {"key": "5", "name": "approval", "data": {"requestId": REQUEST, "to": ["@leads"]}},
        ),
        "request.closed": Sample(
            "The request was decided.",
            _ASKED
            | {
                "outcome": "`approved`, `rejected`, `answered`, `expired` or `cancelled`",
                "by, vote, reason": "of the deciding answer",
                "message": "number of the message that came",
                "sent": "for a message that came before the wait: `at`, in microseconds since 1970, and `afterEvent`",
                "code": "code that fits the run, so that nobody needs to answer",
            },
            {
                "status": "in-progress",
                "key": "5",
                "name": "approval",
                "data": {
                    "requestId": REQUEST,
                    "by": "bob",
                    "vote": "approved",
                    "reason": "fine",
                    "outcome": "approved",
                },
            },
        ),
        "request.reopened": Sample(
            "The worker rejected an answer, and the request is open again.",
            _ASKED | {"revision": "number of the question, from 2", "message": "what was wrong"},
            {
                "key": "5",
                "name": "input",
                "data": {"requestId": REQUEST, "revision": 2, "message": "$: must be even"},
            },
        ),
        "request.completed": Sample(
            "The workflow got the decision, the answer or the message.",
            {
                "value": "the answer, the message, or the approved payload if approvers could change it",
                "expired": "true if none came in time",
                "message": "the number of a call",
                "readAs": "the classes and fields of the type that read the value; a replay compares them",
                "approved, reason, approvedBy, timestamp, outcome, responses, runId": "of an approval",
            },
            {"key": "5", "name": "input", "data": {"expired": False, "value": "A title"}},
        ),
    },
    "Sagas": {
        "saga.started": Sample(
            "The code entered a block of `ctx.saga()`.",
            {"branch": "with 1 and the key `3`, keys in the block begin with `3.1.`, and in its rollback with `3.2.`"},
            {"key": "3", "name": "saga", "data": {"branch": 1}},
        ),
        "saga.undo-registered": Sample(
            "The code called `saga.undo` with the step `name`.",
            {"saga": "key of the block"},
            {"key": "3.1.1", "name": "refund", "data": {"saga": "3"}},
        ),
        "saga.completed": Sample(
            "The block ended normally. An enclosing block takes over its undos.",
            {},
            {"key": "3.1.5", "name": "saga", "data": {}},
        ),
        "saga.rolling-back": Sample(
            "The rollback of a block began. Its undos have the events of steps.",
            {
                "cause": "`error`, `stop` of its branch, `cancel`, `timeout`, or `cut-off` if a cleanup took too long",
                "undos": "their names, in the order in which they run",
            },
            {"key": "3.2.1", "name": "saga", "data": {"cause": "error", "undos": ["recall", "refund"]}},
        ),
        "saga.rolled-back": Sample(
            "The rollback ended.",
            {
                "skipped": "names of the undos that a person skipped",
                "skippedWait": "whether a person skipped the wait for unfinished work",
            },
            {"key": "3.2.4", "name": "saga", "data": {"skipped": [], "skippedWait": False}},
        ),
        "saga.thread-abandoned": Sample(
            "A step in a block was given up, and undos wait for its thread. `name` is its key, or its child run's.",
            _THREAD,
            {"name": "3.1.2", "data": _THREAD_DATA},
        ),
        "saga.thread-ended": Sample("That thread ended.", _THREAD, {"name": "3.1.2", "data": _THREAD_DATA}),
    },
    "Chapters": {
        "run.continued": Sample(
            "The workflow called `ctx.continue_with`, and a new chapter begins. `name` is its number.",
            {"input": "arguments by name"},
            {"name": "2", "data": {"input": {"topic": "Tokyo"}}},
        ),
        "request.carried": Sample(
            "A chapter ended before its code got the answer to this request.",
            _ASKED | {"prompt": "the question"},
            {"name": "approval", "data": {"requestId": REQUEST, "prompt": "Publish?"}},
        ),
        "request.reused": Sample(
            "The new chapter asks the same. The request continues with its votes and its deadline.",
            _ASKED | _QUESTION,
            {
                "key": "1",
                "name": "approval",
                "data": {
                    "requestId": REQUEST,
                    "kind": "approval",
                    "prompt": "Publish?",
                    "digest": "f7af4d",
                    "expiresAt": UNTIL,
                    "gate": False,
                },
            },
        ),
    },
    "Retry, fork and delete": {
        "run.retried": Sample("A new run retries this one.", _NEW, {"data": {"runId": NEXT}}),
        "run.forked": Sample("A new run was forked from this one.", _NEW, {"data": {"runId": NEXT}}),
        "run.offered": Sample(
            "This run begins with the journal of another run, or a retry repeats a failure that it had only replayed.",
            _SET_ASIDE | {"code": "identifies the code that made their records, if that is known"},
            {"data": {"forgotten": ["2"], "offered": []}},
        ),
        "run.successor-deleted": Sample(
            "The run that retried this one was deleted.", {"runId": "the deleted run"}, {"data": {"runId": NEXT}}
        ),
        "runs.deleted": Sample(
            "Runs were deleted. Only the events of all runs have it, with an empty `runId`.",
            {"runs": "how many", "highestRun": "internal"},
            {"data": {"runs": 1, "highestRun": 9}},
        ),
    },
    "Changed code, limits and callbacks": {
        "run.mismatched": Sample(
            "The workflow's code does not fit the journal, and the run stops.",
            {
                "code": "version of the workflow, or a digest of its source",
                "key": "position of the difference",
                "recorded": "what the journal has there",
                "asked": "what the code asks for",
            },
            {"data": {"code": "614e633b61ee", "key": "2", "recorded": "step 'write'", "asked": "step 'check'"}},
        ),
        "record.accepted": Sample(
            "Someone answered `accept`: the code gets what the journal has.",
            {"by": "who", "edit": "with `--alike`: the old name, the new name and the changed arguments"},
            {"status": "in-progress", "key": "2", "name": "write", "data": {"by": "ann"}},
        ),
        "patch.taken": Sample(
            "`ctx.patched(name)` returned `True`. Names that begin with `osprotocol ` are internal.",
            {},
            {"key": "2", "name": "check"},
        ),
        "state.published": Sample(
            "`ctx.publish` changed the value of `name`.",
            {"value": "the new value", "schema": "marks its declared secrets, if it has any"},
            {"name": "cart", "data": {"value": ["tea"]}},
        ),
        "call.answered": Sample(
            "The call `name` is over.",
            {
                "message": "the number of the call",
                "outcome": "`replied`, `rejected`, `invalid`, `ended` or `withdrawn`",
                "value": "the reply, or the reason",
            },
            {"name": "add", "data": {"message": 7, "outcome": "replied", "value": 1}},
        ),
        "run.near-limit": Sample(
            "The run has 80 % of the events that it may have.",
            {"events": "how many it has", "limit": "how many it may have"},
            {"data": {"events": 40_000, "limit": 50_000}},
        ),
        "callback.error": Sample(
            "A callback raised an exception. The run continues.",
            {"callback": "name of the option", "error, message, traceback": "of the exception"},
            {"data": {"callback": "on_complete", "error": "ValueError", "message": "bad", "traceback": TRACEBACK}},
        ),
    },
}


def check_event(event: Event) -> None:
    """Fail for an event that the documents do not describe: an unknown type, or a field without words."""
    samples = {type: sample for group in SAMPLES.values() for type, sample in group.items()}
    assert event.type in samples, f"{event.type} has no sample"
    fields = set(event.data) if isinstance(event.data, dict) else set()
    untold = fields - samples[event.type].told - {"startedAt"}  # which a run has of the one that it retries
    assert not untold, f"the sample of {event.type} has no words for {sorted(untold)}"
