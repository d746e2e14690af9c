"""Waits for a run's ``before_cancel`` to allow or veto a cancel."""

from __future__ import annotations

import asyncio

from osprotocol._foundation import limits
from osprotocol.engine import Update
from osprotocol.errors import CancelVetoedError, InvalidTransitionError
from osprotocol.protocol.run import RunStatus

_JUDGED_S = limits.BEFORE_CANCEL_MS / 1_000 + 1
_FINAL_EVENTS = ("run.cancelling", "run.cancelled", "run.cancel-vetoed", "run.completed", "run.failed")


class Verdict:
    """Finds the verdict in the updates of a run."""

    def __init__(self, updates: asyncio.Queue[Update] | None = None) -> None:
        self._updates = updates or asyncio.Queue()

    def on_update(self, update: Update | None) -> None:
        """Take an update, as a listener of the run."""
        if update is not None:
            self._updates.put_nowait(update)

    async def wait(self) -> RunStatus | None:
        """Return the run's status once the cancel is allowed; None if no worker has come to judge it.

        Raises:
            CancelVetoedError, InvalidTransitionError: it was vetoed, or the run has ended first.
        """
        while True:
            try:
                update = await asyncio.wait_for(self._updates.get(), _JUDGED_S)
            except TimeoutError:
                return None
            types = [event.type for event in update.events() if event.type in _FINAL_EVENTS]
            if "run.cancel-vetoed" in types:
                raise CancelVetoedError(update.run_id)
            if update.status in (RunStatus.COMPLETED, RunStatus.FAILED):
                raise InvalidTransitionError(update.run_id, "cancel", update.status.value)
            if types:
                return update.status
