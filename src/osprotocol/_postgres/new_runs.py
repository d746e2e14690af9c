"""`NewRuns`: predicts the state of a run that a notification announces, so that its claim needs no read before it.

The claim is decided on the prediction as on any other state. Its statement writes nothing unless the prediction is
right, and the same round trip reads what cannot be predicted.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.state import RUN_COLUMNS, Event, RunState, reader_of
from osprotocol._postgres.notify_payload import NotifyPayload, lane_checksum
from osprotocol._store.rows import checksum, event_of_row
from osprotocol._values.json import encode

IDENTITY: Final = ("id", "seed", "labels", "idempotency_key", "input_digest", "started_in", "created_at")
"""The columns in which new runs differ. No claim depends on them, except on a ``created_at`` that is after it."""
OPTIONS: Final = tuple(column for column in RUN_COLUMNS if column in Start._fields and column not in ("key", *IDENTITY))
"""The other columns that a start sets. Until a run has a second event, the rest of its state follows from these."""
_options_of = reader_of(OPTIONS)
_NO_IDENTITY: Final = {column: getattr(RunState(), column) for column in IDENTITY}


class _Example(NamedTuple):
    """The last new run of a lane. It `is_typical` unless it differs from the one before."""

    state: RunState
    is_typical: bool


class NewRuns:
    """Expects a new run to have the options of the last one that a search has found in its lane."""

    def __init__(self) -> None:
        self._example_by_lane: dict[int, _Example] = {}

    def learn(self, found: RunState) -> None:
        """Take a ready run as the example for its lane, if it is new."""
        if found.event != 1:
            return
        lane = lane_checksum(found)
        last = self._example_by_lane.get(lane)
        is_like_last = last is None or _options_of(last.state) == _options_of(found)
        depends_on_other_runs = found.parent is not None or found.line is not None
        is_predictable = not depends_on_other_runs and found.expires_at is None
        self._example_by_lane[lane] = _Example(found, is_typical=is_like_last and is_predictable)

    def predict(self, payload: NotifyPayload) -> RunState | None:
        """Return the likely state of the run, without its `IDENTITY`, if a payload announces just one new run."""
        if not payload.ready == len(payload.first_by_run) == len(payload.workflows) == 1:
            return None
        [(key, first_event)] = payload.first_by_run.items()
        [lane] = payload.workflows
        example = self._example_by_lane.get(lane)
        if first_event != 1 or example is None or not example.is_typical:
            return None
        return example.state.but(key=key, **_NO_IDENTITY)


def check_of(predicted: RunState, claimed_at: int) -> tuple[str, ...]:
    """Return the query that has a row if a prediction is wrong, followed by its arguments."""
    return "wrong_prediction", str(predicted.key), encode(_options_of(predicted)), str(claimed_at)


def read_identity(key: int, row: tuple[Any, ...]) -> tuple[dict[str, Any], list[Event]]:
    """Return the columns and the journal in a row of ``identity_of_run``.

    A damaged journal is returned empty. The worker then reads it as it reads a long one, and quarantines the run.
    """
    *event, stored = row[len(IDENTITY) :]
    journal = [event_of_row(event)] if checksum(key, event) == stored else []
    return dict(zip(IDENTITY, row, strict=False)), journal
