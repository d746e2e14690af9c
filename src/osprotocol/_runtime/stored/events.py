"""The types of the events that a replay reads, and the names and fields in them that have a meaning of their own."""

from __future__ import annotations

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.retries import DELAY_SKIPPED
from osprotocol._lifecycle.state import Event
from osprotocol._values.json import decode
from osprotocol.errors import CorruptDatabaseError

POSTPONED = "step.postponed"
"""Follows the start record of a step that did not begin after all. Older workers ignore it, and ask a person."""
BEGINNINGS = frozenset(
    ("step.started", POSTPONED, "step.retrying", "sleep.started", "request.opened", "request.reused", "child.started")
)
COMPLETIONS = frozenset(
    ("step.completed", "step.failed", "sleep.completed", "request.completed", "child.completed", "value.recorded")
)
SAGA_FACTS = frozenset((saga_records.STARTED, saga_records.UNDO_REGISTERED, saga_records.COMPLETED))
"""The records of a saga that code passes at once."""
SAGA_OUTCOMES = frozenset((saga_records.ROLLING_BACK, saga_records.ROLLED_BACK))
"""Those that are delivered in their turn."""
CANCEL = "cancel.delivered"
ACCEPTED = "record.accepted"
PATCH = "patch.taken"
NEAR_LIMIT = "run.near-limit"
MISMATCHED = "run.mismatched"
LATE = "attempt.late-result"
TIMER_SHIFTS = frozenset(("run.paused", "run.pause-settled", "run.resumed", DELAY_SKIPPED))
THREADS = frozenset((saga_records.THREAD_ABANDONED, saga_records.THREAD_ENDED))
ANSWERS = frozenset(("request.closed", "child.ended", "child.held"))
SETTING_ASIDE = frozenset(("run.retrying", "run.offered"))

RENAME = "osprotocol rename"
"""The name under which a person accepts that a renamed field takes its default, anywhere in the run."""
CRASH = "osprotocol crash"
"""The name under which a person accepts changed code after a crash."""
SKIPPED_ANSWER = "osprotocol skipped answer"
"""The name under which a person accepts that an agent's step continues without its answer."""
STOPPED_TURN = "<stopped>."
"""Begins the names of the steps that store what a cancelled agent has done. They undo nothing."""

KEY = "idempotencyKey"
"""The field in which a step's start or failure has its idempotency key, if that is not derived from its position."""
RECEIPT_MARK = "#"
"""Precedes the random part in the idempotency key of a transactional step."""
RUN = "failedIn"
"""The field in which an inherited failure has the id of the run in which it happened. Its text names that run."""


def set_aside_by(event: Event) -> tuple[list[str], list[str] | None]:
    """Return the positions that a retry or fork forgets, and those whose outcomes it may reuse.

    Version 0.1 did not record the second list: it reused only people's answers.

    Raises:
        CorruptDatabaseError: the record does not say.
    """
    data = decode(event.value)
    lists = (data.get("forgotten"), data.get("offered", [])) if isinstance(data, dict) else (None,)
    if not all(map(_is_list_of_texts, lists)):
        raise CorruptDatabaseError("journal", f"record {event.number} has no list of forgotten records")
    return data["forgotten"], data.get("offered")


def _is_list_of_texts(value: object) -> bool:
    return isinstance(value, list) and all(isinstance(item, str) for item in value)
