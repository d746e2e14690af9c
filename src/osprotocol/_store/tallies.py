"""Tallies of what went wrong and left no row: deleted runs, failed cleanups and callbacks, and refused webhooks.

They are one setting, with an entry for each kind and subject. It has names and ids, and no data of a run.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.snapshot import reason_in
from osprotocol._lifecycle.state import RunState
from osprotocol._store.directory import Query
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode
from osprotocol.errors._wording import step_error_type
from osprotocol.protocol.run import RunStatus

Counted = Literal["failed", "expired", "timed-out", "cleanup", "callback", "refused", "skipped"]
SETTING: Final = "tallies"
QUIET_US: Final = 3_600 * US_PER_S
"""A tally ends once it has not grown for this long."""
KIND_BY_CANCELLER: Final[dict[str | None, Counted]] = {"expiry": "expired", "timeout": "timed-out"}


class Tally(NamedTuple):
    """How often something happened to a workflow or a receiver. `reason` is that of the last time."""

    kind: Counted
    subject: str
    first_at: int
    last_at: int
    times: int = 1
    reason: str = ""


def merged(tallies: Iterable[Tally]) -> list[Tally]:
    """Return the sum for each kind and subject."""
    sums: dict[tuple[str, str], Tally] = {}
    for one in sorted(tallies, key=lambda one: one.last_at):
        known = sums.get((one.kind, one.subject), one._replace(times=0))
        first_at, times = min(known.first_at, one.first_at), known.times + one.times
        sums[one.kind, one.subject] = one._replace(first_at=first_at, times=times, reason=one.reason or known.reason)
    return list(sums.values())


def read_tallies(fetch: Query, now: int) -> list[Tally]:
    """Return the tallies that have not ended."""
    stored = decode_or(scalar(fetch("find_setting", SETTING), "[]"), list, [])
    return [one for one in map(Tally._make, stored) if now - one.last_at < QUIET_US]


def add_tallies(transaction: Transaction, tallies: Sequence[Tally]) -> list[None]:
    """Add to the stored tallies. The result is that of a `Grouped` function."""
    if tallies:
        transaction.lock(SETTING)
        sums = merged([*read_tallies(transaction.rows, transaction.now), *tallies])
        transaction.execute("put_setting", SETTING, encode([list(one) for one in sums]))
    return [None] * len(tallies)


def count_deleted(transaction: Transaction, runs: Iterable[RunState]) -> None:
    """Keep the count of those runs that the query ``recent_losses`` would have found."""
    found = []
    for run in runs:
        kind = "failed" if run.status is RunStatus.FAILED else KIND_BY_CANCELLER.get(run.cancel_by)
        at, is_lost = run.ended_at or 0, run.status is not RunStatus.COMPLETED and not run.successor
        if kind is not None and is_lost and run.parent is None and transaction.now - at < QUIET_US:
            found.append(Tally(kind, run.workflow, at, at, reason=_error_type(run) if kind == "failed" else ""))
    add_tallies(transaction, found)


def _error_type(run: RunState) -> str:
    reason = reason_in(run.id, run.workflow, run.error)
    of_step = step_error_type(reason.message) if reason.type == "StepFailedError" else None
    return of_step or reason.type
