"""Counts the failures that leave no row of their own, so that incidents can still report them.

Incidents are normally found by querying the tables. That misses failed runs that have been deleted, failed cleanups and
callbacks, and incoming webhooks that were rejected or skipped. Each of those is added to a *tally* instead. All tallies
together are one row of the table ``settings``, which has only names and ids, and no data of a run.

The code that sees a failure calls `add_tallies`, and `_services/incidents/health_snapshot.py` calls `read_tallies`.
"""

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.snapshot import failure_reason_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.directory import Query
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode
from osprotocol.errors._wording import parse_step_error_type
from osprotocol.protocol.run import RunStatus

TallyKind = Literal["failed", "expired", "timed-out", "cleanup", "callback", "refused", "skipped"]
"""What a tally counts. ``failed``, ``expired`` and ``timed-out`` are runs that ended that way. ``cleanup`` is a cleanup
that did not finish, and ``callback`` a callback that raised. ``refused`` and ``skipped`` are incoming webhooks."""
SETTING: Final = "tallies"
"""The name of the setting that holds the tallies, and of the lock that guards it."""
QUIET_US: Final = 3_600 * US_PER_S
"""A tally is dropped once it has not grown for this long."""
KIND_BY_CANCELLER: Final[dict[str | None, TallyKind]] = {"expiry": "expired", "timeout": "timed-out"}
"""The kind of tally for a run that a deadline has cancelled, by `RunState.cancel_by`."""


class Tally(NamedTuple):
    """How often one kind of failure has happened. It is stored as a JSON array of these fields, in this order.

    Attributes:
        kind: what is counted.
        subject: the name of the workflow, or of the receiver of the incoming webhooks.
        first_at, last_at: when it happened first and last.
        times: how often it happened.
        reason: the most recent explanation, such as the type of an error; empty if there was none.
    """

    kind: TallyKind
    subject: str
    first_at: int
    last_at: int
    times: int = 1
    reason: str = ""


def merge_tallies(tallies: Iterable[Tally]) -> list[Tally]:
    """Return one tally for each kind and subject, which is the sum of the given ones."""
    sums: dict[tuple[str, str], Tally] = {}
    # Oldest first, so that each sum ends up with the newest `last_at` and `reason`.
    for tally in sorted(tallies, key=lambda tally: tally.last_at):
        total = sums.get((tally.kind, tally.subject), tally._replace(times=0))
        first_at = min(total.first_at, tally.first_at)
        times = total.times + tally.times
        sums[tally.kind, tally.subject] = tally._replace(
            first_at=first_at, times=times, reason=tally.reason or total.reason
        )
    return list(sums.values())


def read_tallies(query: Query, now: int) -> list[Tally]:
    """Return the stored tallies that have grown within the last `QUIET_US`."""
    # A missing or damaged setting counts as an empty list.
    stored = decode_or(scalar(query("find_setting", SETTING), "[]"), list, [])
    return [tally for tally in map(Tally._make, stored) if now - tally.last_at < QUIET_US]


def add_tallies(transaction: Transaction, tallies: Sequence[Tally]) -> list[None]:
    """Add to the stored tallies, and drop those that have not grown within `QUIET_US`.

    Return a None for each tally, so that this can be the function of a `Grouped` (`operations.py`), which adds the
    tallies of a whole batch in one call.
    """
    if tallies:
        transaction.lock(SETTING)
        sums = merge_tallies([*read_tallies(transaction.rows, transaction.now), *tallies])
        transaction.execute("put_setting", SETTING, encode([list(tally) for tally in sums]))
    return [None] * len(tallies)


def count_deleted(transaction: Transaction, runs: Iterable[RunState]) -> None:
    """Add tallies for runs that are being deleted, so that their failures still count toward incidents.

    This selects the same runs as the query ``recent_losses``: top-level runs that recently failed or were cancelled by
    a deadline, and have no retry or fork.
    """
    new_tallies = []
    for run in runs:
        if run.parent is not None or run.successor or run.status is RunStatus.COMPLETED:
            continue
        # The kind is None for any other cancel, which is no failure.
        kind = "failed" if run.status is RunStatus.FAILED else KIND_BY_CANCELLER.get(run.cancel_by)
        ended_at = run.ended_at or 0
        if kind is not None and transaction.now - ended_at < QUIET_US:
            reason = _error_type(run) if kind == "failed" else ""
            new_tallies.append(Tally(kind, run.workflow, first_at=ended_at, last_at=ended_at, reason=reason))
    add_tallies(transaction, new_tallies)


def _error_type(run: RunState) -> str:
    """Return the name of the exception that failed a run. For a failed step, that is the step's own exception."""
    reason = failure_reason_of(run.id, run.workflow, run.error)
    step_type = parse_step_error_type(reason.message) if reason.type == "StepFailedError" else None
    return step_type or reason.type
