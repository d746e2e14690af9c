"""`DirtyRun`: the pending changes of one run in a transaction.

A transaction may decide several commands for the same run. It collects their results here, and writes the run's row at
most once. `Transaction._stage` (`transaction.py`) creates and updates this record, and `drop_staged` restores it when
an operation is rejected, so a new attribute that changes needs a place in both.
"""

from osprotocol._lifecycle.state import Event, RunState


class DirtyRun:
    """A run that a transaction has changed.

    Attributes:
        state: the run's state after the latest change.
        before: the state before the transaction's first change; None if the transaction has created the run.
        events: the events that the transaction appends to the run's journal.
        is_new: the run's journal begins in this transaction, so its row must be inserted. Then `before` is None.
        has_changed_row: the run's row has changed. False if only events were appended, as for most records of steps.
    """

    __slots__ = ("before", "events", "has_changed_row", "is_new", "state")

    def __init__(self, state: RunState, before: RunState | None, is_new: bool) -> None:
        self.state = state
        self.before = before
        self.events: list[Event] = []
        self.is_new = is_new
        self.has_changed_row = False
