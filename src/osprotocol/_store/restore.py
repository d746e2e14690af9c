"""Restored backups. The original may have advanced, so runs that would continue on their own wait for a person."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.holds import RESTORED, attention_for
from osprotocol._lifecycle.notices import (
    LIKE_RESTORED,
    LIKE_VETO,
    PLAIN_VETO,
    parse_notice,
    restore_warning,
)
from osprotocol._lifecycle.schedules import tick_of
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.votes import DECIDED_BY_PEOPLE
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.errors import _prices

MARK = "backup"
"""The setting that marks a database as a backup, until its unfinished runs have been held."""
_PERIOD = "restored"
"""The setting that says from when to when the original may have advanced. Ticks of that period are held."""
_OFF = "this database is a restored backup"
"""The reason why its webhooks are disabled: the original may still be delivering to them."""
_AT_ONCE = 500

Period = dict[str, Any]
"""The value of either setting: the source ``of`` a backup, made ``at``, which may have advanced ``until``."""

_log = logging.getLogger("osprotocol")


def mark_as_backup(query: Callable[..., Iterable[Sequence[Any]]], source: Path | str, now: int) -> None:
    """Turn a copy into a backup. `query` runs a named query on it. The copying began at `now`."""
    newest = scalar(query("newest_unfinished")) or 0
    marker = {"of": str(source), "at": now, "newest": newest, "held": 0, "after": 0}
    query("put_setting", MARK, encode(marker))
    query("stop_webhooks", now, _OFF)
    _warn(query, marker)


def _warn(query: Callable[..., object], marker: Period) -> None:
    """Put a warning on the open requests. Those that a timeout would approve wait for a person instead."""
    opened_by = max(marker["at"], marker.get("newest", 0))
    query("warn_of_restore", restore_warning(marker["at"]), LIKE_RESTORED, opened_by, f"{PLAIN_VETO}. ", LIKE_VETO)


def hold_unfinished_runs(transaction: Transaction) -> bool:
    """Open attention requests for a batch of the runs that were unfinished at the backup. False when none is left."""
    transaction.lock(MARK)
    rows = transaction.rows("find_setting", MARK)
    if not rows:
        return False
    marker = decode(scalar(rows))
    if not marker["after"]:
        transaction.execute("put_setting", _PERIOD, encode({**marker, "until": transaction.now}))
        _warn(transaction.execute, marker)  # an earlier release may have made the backup
        transaction.execute("delete_all_checkpoints")  # the original may have undone their work since
    keys = transaction.keys("under_way", marker["after"], max(marker["at"], marker.get("newest", 0)), _AT_ONCE)
    transaction.preload(keys)
    transaction.prefetch("requests_of_run", ((key,) for key in keys))
    for key in keys:
        with transaction.isolated(f"cannot hold the restored run in row {key}"):
            if _must_hold(transaction, transaction.state(key), marker["at"]):
                _hold(transaction, key, marker, "This run was unfinished then, and its next steps may already have run")
                marker["held"] += 1
    if keys:
        marker["after"] = keys[-1]
        transaction.execute("put_setting", MARK, encode(marker))
        return True
    transaction.execute("forget_setting", MARK)
    _log.warning(
        "this database is a backup of %s, made %s; %d runs were unfinished then and await attention: "
        "'osp inbox --kind attention' lists them, 'osp resume --restored' continues all of them",
        marker["of"], to_iso(marker["at"]), marker["held"],
    )  # fmt: skip
    return False


def _must_hold(transaction: Transaction, run: RunState, backup_at: int) -> bool:
    """Return False for a run that only a warned person can move, or that one has already answered."""
    if attention_for(run, RESTORED):
        return False
    if _is_answered_after_warning(transaction, run, backup_at):
        return False
    has_queued_step = run.format >= STEP_LIMITS and bool(transaction.rows("step_waits_of_run", run.key))
    return has_queued_step or _has_work(run) or _may_be_cancelled(run) or not _asks_only_people(run)


def _is_answered_after_warning(transaction: Transaction, run: RunState, backup_at: int) -> bool:
    if run.updated_at < backup_at:
        return False
    for request in transaction.requests(run.key):
        is_answered_since = request.status in DECIDED_BY_PEOPLE and (request.closed_at or 0) >= backup_at
        if is_answered_since and parse_notice(request.message).restored:
            return True
    return False


def _has_work(run: RunState) -> bool:
    """Return whether a worker, a timer or a child can move the run."""
    return any((run.executing, run.wake, run.wake_at, run.due_at, run.children_moving, run.children_waiting))


def _may_be_cancelled(run: RunState) -> bool:
    """Return whether its cleanup can begin unasked: by its parent, its limit, an earlier cancel or its schedule."""
    return bool(run.parent or run.line or run.cancel != "none" or tick_of(run.seed, run.labels))


def _asks_only_people(run: RunState) -> bool:
    """Return whether the run has open requests, and all are approvals or inputs."""
    kinds = {request.kind for request in run.requests if request.is_open}
    return bool(kinds) and kinds <= {"approval", "input"}


def restored_period(transaction: Transaction) -> Period | None:
    """Return the period of the last restore, which lasts until a worker has joined; None if there was no restore."""
    found = dict(transaction.rows("find_two_settings", MARK, _PERIOD))
    return {"until": transaction.now, **decode(found.get(MARK) or found[_PERIOD])} if found else None


def hold_tick(transaction: Transaction, key: int, tick: int, period: Period | None) -> None:
    """Hold the new run of a tick if that was due before the restore."""
    if period is not None and tick <= period["until"]:
        _hold(transaction, key, period, f"This run was due at {to_iso(tick)}, so it may already have run")


def _hold(transaction: Transaction, key: int, marker: Period, doubt: str) -> None:
    source, at = marker["of"], to_iso(marker["at"])
    prompt = (
        f"This database is a backup of {source}, made {at}. {doubt}. "
        f"Answer 'retry' to continue the run ({_prices.CONTINUE}), or cancel it."
    )
    if transaction.state(key).saga is not None:
        prompt += f" A cancel runs the undos of its saga, even if the original has finished; {_prices.FORCE_IN_SAGA}."
    payload = encode({"reason": RESTORED, "backupOf": source, "backupAt": at})
    seen = shown_digest(prompt, payload)
    transaction.apply(
        key, c.OpenRequest(None, transaction.next_request_key(), "attention", None, prompt, payload, seen)
    )
