"""Tracks the long-running steps of a followed run, for its progress display.

Once steps have been running for a while, the worker reports them in a `STEPS_RUNNING` event. Short steps never appear.
The follower of a run passes every event to `RunningSteps.apply`.
"""

from osprotocol._http.updates import load
from osprotocol.protocol.events import STEPS_OVER, STEPS_RUNNING, Event, StepRecord


class RunningSteps:
    """Tracks the steps that a run's events report as running."""

    def __init__(self) -> None:
        self._step_by_key: dict[str, StepRecord] = {}

    def apply(self, event: Event) -> None:
        """Add or remove the steps that an event is about."""
        if event.type == STEPS_RUNNING:
            for step in event.data["steps"]:
                fields = {**step, "kind": "step", "status": "running", "attempts": step["attempt"]}
                self._step_by_key[step["key"]] = load(StepRecord, fields)
        # The run has ended, been parked or begun another attempt, so none of its earlier steps is still running.
        elif event.type in STEPS_OVER:
            self._step_by_key.clear()
        # Any other event at a step's position means that its try is over.
        elif event.key is not None:
            self._step_by_key.pop(event.key, None)

    @property
    def steps(self) -> list[StepRecord]:
        """The steps that are running now, oldest first."""
        return list(self._step_by_key.values())
