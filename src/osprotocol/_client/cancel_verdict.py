"""Waits for a workflow's ``before_cancel`` callback to allow or veto a cancel.

The callback runs on a worker, so the cancel command only requests its decision. `Execution.cancel` then watches the
run's updates for the outcome.
"""

import asyncio

from osprotocol._foundation import limits
from osprotocol.engine import Update
from osprotocol.errors import CancelVetoedError, InvalidTransitionError
from osprotocol.protocol.run import RunStatus

_VERDICT_TIMEOUT_S = limits.BEFORE_CANCEL_MS / 1_000 + 1
"""How long to wait for each update: the callback's time limit, plus a second."""
_DECIDING_EVENTS = ("run.cancelling", "run.cancelled", "run.cancel-vetoed", "run.completed", "run.failed")
"""The events that end the wait."""


class CancelVerdict:
    """Finds the outcome of a cancel in a run's updates. Pass a queue of updates, or subscribe `on_update`."""

    def __init__(self, updates: asyncio.Queue[Update] | None = None) -> None:
        self._updates = updates or asyncio.Queue()

    def on_update(self, update: Update | None) -> None:
        """Queue an update. This is a `Listener`."""
        if update is not None:
            self._updates.put_nowait(update)

    async def wait(self) -> RunStatus | None:
        """Return the run's status once the cancel is allowed; None if no worker has decided in time.

        Raises:
            CancelVetoedError: the callback vetoed the cancel.
            InvalidTransitionError: the run completed or failed first.
        """
        while True:
            try:
                update = await asyncio.wait_for(self._updates.get(), _VERDICT_TIMEOUT_S)
            except TimeoutError:
                return None
            deciding_events = [event.type for event in update.events() if event.type in _DECIDING_EVENTS]
            if "run.cancel-vetoed" in deciding_events:
                raise CancelVetoedError(update.run_id)
            if update.status in (RunStatus.COMPLETED, RunStatus.FAILED):
                raise InvalidTransitionError(update.run_id, "cancel", update.status.value)
            if deciding_events:
                return update.status
