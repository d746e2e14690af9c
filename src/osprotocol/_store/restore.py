"""Keeps a restored backup from repeating work that the original database has done since the backup was made.

A run that is unfinished in the backup may have continued in the original, and executing it again would repeat its
effects. So such a run is *held*: it gets an ``attention`` request, and waits until a person answers. In order:

1. `mark_as_backup` puts a *marker* (a setting) into each backup, and a warning on its open requests. For a run that
   only waits for people, that warning is enough.
2. A worker that joins a marked database (`_engine/worker/membership.py`) calls `hold_unfinished_runs` until that
   returns False. This holds each run that could continue on its own, and replaces the marker with a `RestorePeriod`.
3. `_engine/runs/schedules.py` calls `restored_period` and `hold_tick`, to hold the *ticks* (scheduled starts) that were
   due before the restore.
"""

import logging
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, NotRequired, TypedDict

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.close_request import DECIDED_BY_PEOPLE
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.holds import RESTORED, attention_for
from osprotocol._lifecycle.notices import LIKE_RESTORED, LIKE_VETO, PLAIN_VETO, parse_notice, restore_warning
from osprotocol._lifecycle.schedules import tick_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.errors import _consequences

BACKUP_SETTING = "backup"
"""The name of the setting that marks a database as a backup, until its unfinished runs have been held."""
_PERIOD_SETTING = "restored"
"""The name of the setting with the `RestorePeriod` of the last restore. It stays, so that the ticks of that period are
held."""
_DISABLED_REASON = "this database is a restored backup"
"""The reason that a backup's webhooks are disabled with. The original may still be delivering to them."""
_BATCH_SIZE = 500
"""How many runs one transaction checks and holds."""

_log = logging.getLogger("osprotocol")


class BackupMarker(TypedDict):
    """The decoded value of the setting `BACKUP_SETTING`.

    Attributes:
        of: the database of which this is a backup.
        at: when the backup began.
        newest: the latest change of an unfinished run in the backup, if that is known.
        held: how many runs have been held so far.
        after: the key of the last run that has been checked; 0 at first.
    """

    of: str
    at: int
    newest: NotRequired[int]
    held: int
    after: int


class RestorePeriod(BackupMarker):
    """The time in which the original may have advanced: from the backup (`at`) `until` the restore was noticed."""

    until: int


def mark_as_backup(query: Callable[..., Iterable[Sequence[Any]]], source: Path | str, now: int) -> None:
    """Mark a copy of a database as a backup, disable its webhooks, and put a warning on its open requests.

    Args:
        query: runs a named query on the copy.
        source: the original database, as messages name it.
        now: when the copying began.
    """
    newest = scalar(query("newest_unfinished")) or 0
    marker: BackupMarker = {"of": str(source), "at": now, "newest": newest, "held": 0, "after": 0}
    query("put_setting", BACKUP_SETTING, encode(marker))
    query("stop_webhooks", now, _DISABLED_REASON)
    _warn_open_requests(query, marker)


def _end_of_backup(marker: BackupMarker) -> int:
    """Return the latest instant that the backup's data can have. Runs may have changed while it was being copied."""
    return max(marker["at"], marker.get("newest", 0))


def _warn_open_requests(query: Callable[..., object], marker: BackupMarker) -> None:
    """Put a warning on the requests that were open in the backup, and keep their timeouts from approving them."""
    opened_until = _end_of_backup(marker)
    # The query adds the warning to each message that lacks it (``LIKE_RESTORED``). Where a timeout could approve, it
    # prevents that, and adds a veto, a note that only a vote can approve, unless there is one (``LIKE_VETO``).
    query("warn_of_restore", restore_warning(marker["at"]), LIKE_RESTORED, opened_until, f"{PLAIN_VETO}. ", LIKE_VETO)


def hold_unfinished_runs(transaction: Transaction) -> bool:
    """Hold the next batch of the runs that were unfinished in the backup, and return whether to call this again.

    The progress is stored in the marker, so any worker can continue. The last call removes the marker.
    """
    transaction.lock(BACKUP_SETTING)
    rows = transaction.rows("find_setting", BACKUP_SETTING)
    if not rows:
        return False
    marker: BackupMarker = decode(scalar(rows))
    # This is the first batch, so do the work that is needed only once.
    if not marker["after"]:
        transaction.execute("put_setting", _PERIOD_SETTING, encode({**marker, "until": transaction.now}))
        _warn_open_requests(transaction.execute, marker)  # in case the backup lacks the warnings
        transaction.execute("delete_all_checkpoints")  # the original may have undone their work since
    # These are the next unfinished runs by key, of those that were created before the backup ended.
    keys = transaction.keys("under_way", marker["after"], _end_of_backup(marker), _BATCH_SIZE)
    transaction.preload(keys)
    transaction.prefetch("requests_of_run", ((key,) for key in keys))
    for key in keys:
        with transaction.isolated(f"cannot hold the restored run in row {key}"):
            if _must_hold(transaction, transaction.state(key), marker["at"]):
                _hold(transaction, key, marker, "This run was unfinished then, and its next steps may already have run")
                marker["held"] += 1
    if keys:
        marker["after"] = keys[-1]
        transaction.execute("put_setting", BACKUP_SETTING, encode(marker))
        return True
    transaction.execute("forget_setting", BACKUP_SETTING)
    _log.warning(
        "this database is a backup of %s, made %s; %d runs were unfinished then and await attention: "
        "'osp inbox --kind attention' lists them, 'osp resume --restored' continues all of them",
        marker["of"], to_iso(marker["at"]), marker["held"],
    )  # fmt: skip
    return False


def _must_hold(transaction: Transaction, run: RunState, backup_at: int) -> bool:
    """Return whether a restored run must be held.

    It need not be if it is held already, if a person has answered it after seeing the warning, or if only a person's
    answer can move it.
    """
    if attention_for(run, RESTORED):
        return False
    if _is_answered_after_warning(transaction, run, backup_at):
        return False
    # A step that waits for its limit begins without a person. Runs of an earlier format have no such steps.
    has_queued_step = run.format >= STEP_LIMITS and bool(transaction.rows("step_waits_of_run", run.key))
    return has_queued_step or _has_work(run) or _may_be_cancelled(run) or not _asks_only_people(run)


def _is_answered_after_warning(transaction: Transaction, run: RunState, backup_at: int) -> bool:
    """Return whether, since the backup, people have decided a request of the run that showed the warning."""
    if run.updated_at < backup_at:
        return False
    for request in transaction.requests(run.key):
        is_answered_since = request.status in DECIDED_BY_PEOPLE and (request.closed_at or 0) >= backup_at
        if is_answered_since and parse_notice(request.message).restored:
            return True
    return False


def _has_work(run: RunState) -> bool:
    """Return whether a worker, a timer or a child can move the run."""
    # `wake` marks an event that the code has yet to process, and `wake_at` and `due_at` are timers. The last two count
    # the unfinished children.
    return any((run.executing, run.wake, run.wake_at, run.due_at, run.children_moving, run.children_waiting))


def _may_be_cancelled(run: RunState) -> bool:
    """Return whether the run could be cancelled, and begin its cleanup, without a person's action.

    Its parent, its limit (whose queue is `line`), an earlier cancel or its schedule could cause that.
    """
    return bool(run.parent or run.line or run.cancel != "none" or tick_of(run.seed, run.labels))


def _asks_only_people(run: RunState) -> bool:
    """Return whether the run has open requests, and all are approvals or inputs."""
    kinds = {request.kind for request in run.requests if request.is_open}
    return bool(kinds) and kinds <= {"approval", "input"}


def restored_period(transaction: Transaction) -> RestorePeriod | None:
    """Return the period between the last restored backup and its restore; None if there was no restore.

    Until a worker has joined and held the runs, the period extends to the present.
    """
    value_by_setting = dict(transaction.rows("find_two_settings", BACKUP_SETTING, _PERIOD_SETTING))
    if not value_by_setting:
        return None
    # A marker is newer than any stored period, and has no "until" of its own.
    period: RestorePeriod = decode(value_by_setting.get(BACKUP_SETTING) or value_by_setting[_PERIOD_SETTING])
    period.setdefault("until", transaction.now)
    return period


def hold_tick(transaction: Transaction, key: int, tick: int, period: RestorePeriod | None) -> None:
    """Hold a new scheduled run if `tick`, the instant at which it was due, is not after the restore.

    `period` is from `restored_period`, so None means that there was no restore.
    """
    if period is not None and tick <= period["until"]:
        _hold(transaction, key, period, f"This run was due at {to_iso(tick)}, so it may already have run")


def _hold(transaction: Transaction, key: int, marker: BackupMarker, risk: str) -> None:
    """Open the attention request that holds a run. `risk` is the sentence that says what may have happened already."""
    source, at = marker["of"], to_iso(marker["at"])
    prompt = (
        f"This database is a backup of {source}, made {at}. {risk}. "
        f"Answer 'retry' to continue the run ({_consequences.CONTINUE}), or cancel it."
    )
    if transaction.state(key).saga is not None:
        prompt += (
            f" A cancel runs the undos of its saga, even if the original has finished; {_consequences.FORCE_IN_SAGA}."
        )
    payload = encode({"reason": RESTORED, "backupOf": source, "backupAt": at})
    # A request without an epoch and a position comes from outside the run's code.
    request = c.OpenRequest(
        epoch=None,
        key=transaction.next_request_key(),
        kind="attention",
        position=None,
        prompt=prompt,
        payload=payload,
        digest=shown_digest(prompt, payload),
    )
    transaction.apply(key, request)
