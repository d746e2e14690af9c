"""How earlier releases stopped branches. A replay has to stop each branch as its first pass did.

A change of those rules needs the same: a new format (`_lifecycle/formats.py`), and the old rule here.
"""

from typing import Protocol

from osprotocol._lifecycle.formats import FINISHED_WORK, FIRST_FORMAT, STABLE_REPLAY, STOPPED_WORK
from osprotocol._lifecycle.positions import host_of, next_position
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.markers import ResolvedClauses


class _Journal(Protocol):
    @property
    def history(self) -> History: ...
    @property
    def cursor(self) -> ReplayCursor: ...
    @property
    def has_new_outcome(self) -> bool: ...


def allows_cleanup(journal: _Journal, group: str, *, has_sagas: bool) -> bool:
    """Return whether the branches of the group at a position, which is being stopped, may run their cleanup.

    Releases up to 0.2.0 stopped branches without a cleanup. If such a release first stopped this group, the result is
    False, because the cleanup must not run late in a replay.
    """
    history = journal.history
    if not history.recorded or history.markers.has_cleanup_in(group):
        return True
    # The *cause* is the replayed outcome that stops the group.
    # With sagas, the format of the cause proves nothing. The records that a retry inherits look as old as 0.2.0, and
    # the retry has dropped the cleanup markers of the sagas that it begins again.
    cause = None if has_sagas else journal.cursor.last_delivered
    if cause is not None and cause.format < STABLE_REPLAY and not journal.has_new_outcome:
        # In hosted code, each operation is a group of its own, and any outcome in the same host can stop it.
        scope = host_of(group) or group
        if cause.position.startswith(f"{scope}."):
            return False  # An old release recorded the outcome that stops the group.
    # If the journal continues after the group without a cleanup marker, the first pass ran no cleanup.
    return not history.has_passed(next_position(group))


def marks_unread_answers(request: Recorded) -> bool:
    """Return whether a request's writer noted it if a stopped branch missed the answer. Up to 0.2.0, none did."""
    return request.format > FIRST_FORMAT


def continued_try_block(history: History, position: str) -> bool:
    """Return whether a stopped branch began a further step of a `try` block that has a `finally` block.

    Releases up to 0.4.0 let it, so the steps that they recorded are replayed.
    """
    return next_position(position) in history.recorded


def cancel_spared_cleanups(history: History) -> bool:
    """Return whether the recorded cancel let parallel cleanups finish. Up to 0.4.0, the first to end stopped them."""
    return history.cancel.format >= STOPPED_WORK


def waited_for_child(child: Recorded) -> bool:
    """Return whether a stopped branch waited for this child run to end. Up to 0.4.0, it did not."""
    return child.format >= STOPPED_WORK


def was_stopped_by_spelling(journal: _Journal, position: str) -> bool:
    """Return whether the stop at a position is being replayed, and was recorded by a release up to 0.5.0.

    Those judged an `except` clause by the spelling of its class name, instead of resolving the name.
    """
    history, cause = journal.history, journal.cursor.last_delivered
    is_replayed = not journal.has_new_outcome and history.has_passed(position)
    has_new_cause = cause is not None and cause.format >= FINISHED_WORK
    return is_replayed and not has_new_cause and not history.markers.has(position, ResolvedClauses())
