"""Predicts the state of a newly started run, so that a worker can claim it in one round trip instead of two.

Normally a worker first *searches*, that is queries the ready runs, and then commits its claim. A notification carries
only the key of a new run and its *lane*: the queue that the start chose, or else the workflow's name. But new runs of a
lane usually have the same options, so the worker can skip the search:

1. `changes/follower.py` calls `learn` with a run that a search has found, and `predict` with each later notification.
2. `commits/transaction.py` decides the claim on the predicted state. Its commit includes `prediction_guard`, and writes
   nothing unless the prediction is right.
3. The same round trip reads the columns that cannot be predicted, which `read_identity` parses.

A wrong prediction costs one round trip, after which the worker searches as usual.
"""

from typing import Any, Final, NamedTuple

from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.state import RUN_COLUMNS, Event, RunState, column_getter
from osprotocol._postgres.notify_payload import NotifyPayload, lane_checksum
from osprotocol._store.rows import checksum, event_of_row
from osprotocol._values.json import encode

IDENTITY: Final = ("id", "seed", "labels", "idempotency_key", "input_digest", "started_in", "created_at")
"""The columns that differ from one new run to the next, and are read together with the claim's commit.

No claim depends on them, unless ``created_at`` is later than the claim. Such a prediction counts as wrong.
"""
OPTIONS: Final = tuple(column for column in RUN_COLUMNS if column in Start._fields and column not in ("key", *IDENTITY))
"""The other columns that a start sets. Until a run has a second event, the rest of its state follows from these."""
_options_of = column_getter(OPTIONS)
_IDENTITY_PLACEHOLDERS: Final = {column: getattr(RunState(), column) for column in IDENTITY}
"""The placeholders that a predicted state has in its `IDENTITY` columns."""


class _Example(NamedTuple):
    """The last new run that a search found in a lane.

    Attributes:
        state: the run's state before it was claimed.
        is_typical: whether predictions may be based on the run. False if its options differ from those of the previous
            example, or if it has a parent, a limit or an expiry.
    """

    state: RunState
    is_typical: bool


class NewRunPredictor:
    """Predicts that a new run has the same options as the last new run that a search found in its lane."""

    def __init__(self) -> None:
        self._example_by_lane: dict[int, _Example] = {}

    def learn(self, state: RunState) -> None:
        """Remember a ready run as the example for its lane, unless the run has more events than its start."""
        # `event` is the number of the run's last event, and the start is number 1.
        if state.event != 1:
            return
        lane = lane_checksum(state)
        previous = self._example_by_lane.get(lane)
        matches_previous = previous is None or _options_of(previous.state) == _options_of(state)
        # `line` is set if the run has to wait for a slot under a limit.
        depends_on_other_runs = state.parent is not None or state.line is not None
        is_predictable = not depends_on_other_runs and state.expires_at is None
        self._example_by_lane[lane] = _Example(state, is_typical=matches_previous and is_predictable)

    def predict(self, payload: NotifyPayload) -> RunState | None:
        """Return the likely state of the run that a notification announces, with placeholders for `IDENTITY`.

        Returns None unless the payload announces exactly one run, the run is new and ready, and its lane has a typical
        example.
        """
        if not payload.ready_count == len(payload.first_event_by_run) == len(payload.lane_checksums) == 1:
            return None
        [(run_key, first_event)] = payload.first_event_by_run.items()
        [lane] = payload.lane_checksums
        example = self._example_by_lane.get(lane)
        if first_event != 1 or example is None or not example.is_typical:
            return None
        return example.state.replace(key=run_key, **_IDENTITY_PLACEHOLDERS)


def prediction_guard(predicted: RunState, claimed_at: int) -> tuple[str, ...]:
    """Return the name and arguments of the query that finds a row if the prediction is wrong.

    The query, in `sql/queries.sql`, finds nothing only if the run still has one event and the predicted options, is
    next in its lane, and is not locked.
    """
    return "wrong_prediction", str(predicted.key), encode(_options_of(predicted)), str(claimed_at)


def read_identity(key: int, row: tuple[Any, ...]) -> tuple[dict[str, Any], list[Event]]:
    """Return the `IDENTITY` columns and the journal of the run with `key`, from a row of ``identity_of_run``.

    The journal is the run's first event, or empty if that event is damaged. The worker then reads the journal
    separately, as it does a long one, and quarantines the run.
    """
    # The row has the `IDENTITY` columns, then the columns of the first event, and last that event's checksum.
    *event_columns, stored_checksum = row[len(IDENTITY) :]
    journal = [event_of_row(event_columns)] if checksum(key, event_columns) == stored_checksum else []
    return dict(zip(IDENTITY, row, strict=False)), journal
