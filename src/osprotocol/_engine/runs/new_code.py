"""Runs that meet new code: logs a move to another version, and wakes a parked run for its unread messages.

The sender checks the runs that its message is for. A worker checks all runs when the deployed code changes, and each
run that it parks beside other code. Once the newest code has executed a run, no message wakes it this way.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.versions import definitions_elsewhere, known_in
from osprotocol._store import messages
from osprotocol._store.queries import scalar
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode


def _last_claim(transaction: Transaction, run: RunState) -> Any:
    return decode(scalar(transaction.rows("last_claim", run.key), "{}"))


def newer_code(transaction: Transaction, run: RunState) -> str | None:
    """Return the newest edition that would execute a run, unless that has executed it last or has handed it back."""
    transaction.expect("last_claim", run.key)
    living = transaction.rows("living_workers")
    found = definitions_elsewhere(living, None, run, transaction.state_if_any, 0)  # also workers that are silent
    codes = [one.source_version for one in found if run.version is not None and one.version == run.version]
    codes, claim = codes or [one.source_version for one in found], _last_claim(transaction, run)
    last = claim.get("edition", claim.get("code"))
    if set(codes) <= {last}:
        return None
    # Code is as old as the first worker that had it, so an old worker that restarts changes nothing.
    known = (known_in(accepts).get(run.workflow) for _, accepts in transaction.rows("code_of_workers"))
    by_age = [one.source_version for one in known if one is not None]
    newest = max(codes, key=lambda code: by_age.index(code) if code in by_age else -1)
    code = next(one.code for one in found if one.source_version == newest)
    if newest == last or (last in codes and code in read_journal(transaction.journal(run.key)).mismatched_codes):
        return None
    return newest


def wake(transaction: Transaction, keys: Iterable[int]) -> None:
    """Wake those of some runs that older code has parked, and that have an unread message."""
    transaction.for_each(_wake, list(keys))


def _wake(transaction: Transaction, key: int) -> None:
    with transaction.isolated(f"cannot wake the run in row {key} for new code"):
        run = transaction.state(key)
        if run.is_parked and newer_code(transaction, run) and messages.has_unread(transaction, run):
            transaction.apply(key, c.WakeForNewCode())


def wake_parked(transaction: Transaction, keys: list[int]) -> None:
    """As `wake`, for runs of which few have any messages."""
    wake(transaction, transaction.keys("runs_with_messages", encode(keys)))


def is_woken_for_other(transaction: Transaction, run: RunState, code: str) -> bool:
    """Return whether a run is ready only so that other code than this can read its messages."""
    fresh = [one.value for it in transaction.altered if it.state is run for one in it.events if one.number == run.wake]
    cause = fresh[0] if fresh else scalar(transaction.rows("cause_of_wake", run.key, run.wake), None)
    return cause == c.BY_NEW_CODE and newer_code(transaction, run) not in (None, code)


def log_move(transaction: Transaction, run: RunState, version: str | None, events: list[Event]) -> None:
    """Note in the log of a claimed run if it had another version so far. `events` are those before the claim."""
    claims = [event.value for event in events if event.type == "run.claimed"]
    last = (decode(claims[-1]) if claims else _last_claim(transaction, run)).get("code") or run.version
    if last != version and (version is not None or last == run.version):
        target = "code without a version" if version is None else f"version {version!r}"
        transaction.log(
            LogRow(run.key, transaction.now, "info", f"moved from version {last!r} to {target}", run.attempt)
        )
