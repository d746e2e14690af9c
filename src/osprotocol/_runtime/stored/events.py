"""The types of the journal events that a replay reads, and the names and fields in them with a special meaning.

The sets group the event types by what they mean to a replay; `_runtime/replay/reader.py` handles each group. All these
strings are stored in existing databases, so none may change. An *accept* is a person's decision that a run may continue
although its code differs from the journal.
"""

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.retries import DELAY_SKIPPED
from osprotocol._lifecycle.state import Event
from osprotocol._values.json import decode
from osprotocol.errors import CorruptDatabaseError

POSTPONED = "step.postponed"
"""Follows the start event of a step that did not begin after all, so that a later pass may simply execute it."""
START_EVENTS = frozenset(
    ("step.started", POSTPONED, "step.retrying", "sleep.started", "request.opened", "request.reused", "child.started")
)
"""The events which say that an operation has begun and has no outcome yet."""
OUTCOME_EVENTS = frozenset(
    ("step.completed", "step.failed", "sleep.completed", "request.completed", "child.completed", "value.recorded")
)
"""The events that record the outcome of an operation, whether a success or a failure."""
SAGA_FACTS = frozenset((saga_records.STARTED, saga_records.UNDO_REGISTERED, saga_records.COMPLETED))
"""The events of a saga that replayed code passes at once, without waiting for their turn in the journal's order."""
SAGA_OUTCOMES = frozenset((saga_records.ROLLING_BACK, saga_records.ROLLED_BACK))
"""The events of a saga that are delivered in journal order, like the outcomes of operations."""
CANCEL = "cancel.delivered"
"""Records where the code received the run's cancel. `History.order` has this text in place of a position."""
ACCEPTED = "record.accepted"
"""Records an accept."""
PATCH = "patch.taken"
"""Records that `ctx.patched` returned True, or stores a marker; see `markers.py`."""
NEAR_LIMIT = "run.near-limit"
"""Records that the journal is close to the limit on its length."""
MISMATCHED = "run.mismatched"
"""Records that a version of the code did not match the journal."""
LATE_RESULT = "attempt.late-result"
"""Records how a step ended after the run had stopped waiting for it, for example after a timeout."""
TIMER_SHIFTS = frozenset(("run.paused", "run.pause-settled", "run.resumed", DELAY_SKIPPED))
"""The events that move the deadlines of a run's timers."""
THREAD_EVENTS = frozenset((saga_records.THREAD_ABANDONED, saga_records.THREAD_ENDED))
"""The events that track a thread which still executes an abandoned step."""
ANSWER_EVENTS = frozenset(("request.closed", "child.ended", "child.held"))
"""The events that report on a request or child run from outside, before the code has received the outcome.

``child.held`` says that a child run that is being cancelled has begun to wait.
"""
SET_ASIDE_EVENTS = frozenset(("run.retrying", "run.offered"))
"""The events with which a retry or fork takes records from their positions; see `set_aside_by`."""

ACCEPTED_RENAME = "osprotocol rename"
"""The name of an accept that lets a renamed field take its default, anywhere in the run."""
ACCEPTED_CRASH = "osprotocol crash"
"""The name of an accept that lets changed code continue after a crash."""
SKIPPED_ANSWER = "osprotocol skipped answer"
"""The name of an accept that lets an agent's step continue without its answer."""
STOPPED_TURN_PREFIX = "<stopped>."
"""The prefix in the names of the steps that store what a cancelled agent has done. Such steps undo nothing."""

IDEMPOTENCY_KEY_FIELD = "idempotencyKey"
"""The field of a step's start or failure that has its idempotency key, unless the key derives from the position."""
RECEIPT_MARK = "#"
"""Precedes the random part in the idempotency key of a transactional step."""
FAILED_RUN_FIELD = "failedIn"
"""The field of an inherited failure that has the id of the run in which it happened. The error's text names that
run."""


def set_aside_by(event: Event) -> tuple[list[str], list[str]]:
    """Return the positions that the event of a retry or fork lists as forgotten, and those it lists as offered.

    Both lose their positions. *Forgotten* operations are executed again, and the outcomes of *offered* ones may be
    reused by the same call at any position.

    Raises:
        CorruptDatabaseError: the first list is missing, or either is not a list of strings.
    """
    fields = decode(event.value)
    has_forgotten = isinstance(fields, dict) and _is_list_of_texts(fields.get("forgotten"))
    if not has_forgotten or not _is_list_of_texts(fields.get("offered", [])):
        raise CorruptDatabaseError("journal", f"record {event.number} has no list of forgotten records")
    return fields["forgotten"], fields.get("offered", [])


def _is_list_of_texts(value: object) -> bool:
    return isinstance(value, list) and all(isinstance(element, str) for element in value)
