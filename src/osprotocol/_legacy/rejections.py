"""Up to 0.6.0, a denied approval was true, and code could discard it. Runs that went on from there replay as recorded.

0.6.0 sometimes asked an operator first, in an attention request with the reason ``rejection``. Its answer ``retry``
means "continue as if the approval had been granted".
"""

from osprotocol._lifecycle.formats import DENIALS
from osprotocol._lifecycle.positions import downstream_of, host_of
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.retry_plan import hosted_after
from osprotocol._runtime.stored.markers import QuestionedRejection
from osprotocol._values.json import decode
from osprotocol.protocol.request import Approval


def was_ignored(cursor: ReplayCursor, position: str, denial: Approval) -> bool:
    """Return whether the code may test or discard a denial after the operation at `position`, as it did before.

    Later waits alone do not allow that, since the first effect would then be new. They lead to a mismatch.
    """
    history = cursor.history
    records = history.interrupted | history.recorded
    host = host_of(position) or position
    later = downstream_of(records, {host, position})
    # Positions do not order hosted code. Only a replayed outcome can have records that began after it.
    last = None if cursor.is_caught_up else cursor.last_delivered
    if last is not None and host_of(last.position) == host:
        later += hosted_after(history, [last.position])
    has_gone_on = any(records[one].is_call and records[one].format < DENIALS for one in later)
    return has_gone_on or _was_overruled(history, denial)


def _was_overruled(history: History, denial: Approval) -> bool:
    if not history.answered_holds:
        return False
    for position, marker in history.markers.of_class(QuestionedRejection):
        is_answered = decode(history.markers.value_of(position, marker))["requestId"] in history.answered_holds
        outcome = record.completed if (record := history.recorded.get(position)) and record.name == "approval" else None
        if is_answered and outcome and Approval.model_validate_json(outcome.value or "").timestamp == denial.timestamp:
            return True
    return False
