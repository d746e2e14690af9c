"""Handles runs that meet newly deployed code: wakes parked runs for their messages, and logs version changes.

A parked run wakes only for the messages that its code was waiting for. New code may wait for a message that the old
code ignored, so a parked run with an unread message is woken once for the newest code.

Three callers check for that. The sender of a message checks the runs that it addresses. A worker checks all parked runs
when the deployed code changes, and each run that it parks while other workers have different code. Once the newest code
has executed a run, no message wakes the run in this way.

A *source version* identifies a workflow's code, and also changes with an edit that keeps the declared version.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.peers import definitions_elsewhere, imported_definitions_in
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._store import messages
from osprotocol._store.queries import scalar
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode


def _last_claim(transaction: Transaction, run: RunState) -> Any:
    """Return the data of a run's last ``run.claimed`` event; an empty dict if the run was never claimed."""
    return decode(scalar(transaction.rows("last_claim", run.key), "{}"))


def newer_code(transaction: Transaction, run: RunState) -> str | None:
    """Return the newest source version with which a live worker would execute a run, if the run should try it.

    Workers with the version that the run started with take precedence. Returns None if no worker would execute the run,
    or if the newest code has executed it last. It is also None if the newest code did not match the journal, and the
    code that executed the run last is still deployed.
    """
    transaction.expect_read("last_claim", run.key)
    worker_rows = transaction.rows("living_workers")
    # Passing 0 as the time includes the workers whose heartbeat is overdue.
    definitions = definitions_elsewhere(worker_rows, None, run, transaction.state_if_any, 0)
    source_versions = [
        definition.source_version
        for definition in definitions
        if run.version is not None and definition.version == run.version
    ]
    source_versions, claim = (
        source_versions or [definition.source_version for definition in definitions],
        _last_claim(transaction, run),
    )
    # "edition" is the stored key of the source version. A claim without that key has only "code".
    last_version = claim.get("edition", claim.get("code"))
    if set(source_versions) <= {last_version}:
        return None
    # Code is as old as the first worker that had it, so an old worker that restarts changes nothing.
    all_definitions = (
        imported_definitions_in(accepts).get(run.workflow) for _, accepts in transaction.rows("code_of_workers")
    )
    oldest_first = [definition.source_version for definition in all_definitions if definition is not None]
    newest = max(source_versions, key=lambda version: oldest_first.index(version) if version in oldest_first else -1)
    newest_code = next(definition.code for definition in definitions if definition.source_version == newest)
    if newest == last_version or (
        last_version in source_versions and newest_code in read_journal(transaction.journal(run.key)).mismatched_codes
    ):
        return None
    return newest


def wake_for_messages(transaction: Transaction, keys: Iterable[int]) -> None:
    """Wake each of these runs that older code has parked and that has an unread message."""
    transaction.for_each(_wake, list(keys))


def _wake(transaction: Transaction, key: int) -> None:
    with transaction.isolated(f"cannot wake the run in row {key} for new code"):
        run = transaction.state(key)
        if run.is_parked and newer_code(transaction, run) and messages.has_unread(transaction, run):
            transaction.apply(key, c.WakeForNewCode())


def wake_parked(transaction: Transaction, keys: list[int]) -> None:
    """Do the same as `wake_for_messages`, after one query has excluded the runs without messages."""
    wake_for_messages(transaction, transaction.keys("runs_with_messages", encode(keys)))


def is_woken_for_other_code(transaction: Transaction, run: RunState, source_version: str) -> bool:
    """Return whether a run was woken for newer code than `source_version`, and so should be left to that code."""
    # The event that woke the run may be part of this transaction, and so not be stored yet.
    unstored_causes = [
        event.value
        for dirty in transaction.dirty_runs
        if dirty.state is run
        for event in dirty.events
        if event.number == run.wake
    ]
    cause = (
        unstored_causes[0] if unstored_causes else scalar(transaction.rows("cause_of_wake", run.key, run.wake), None)
    )
    return cause == c.BY_NEW_CODE and newer_code(transaction, run) not in (None, source_version)


def log_version_change(transaction: Transaction, run: RunState, version: str | None, events: list[Event]) -> None:
    """Log to a run that was just claimed that it has moved to another version, if it has.

    `version` is what the claiming worker's workflow declares, and `events` are the events before this claim.
    """
    claims = [event.value for event in events if event.type == "run.claimed"]
    previous = (decode(claims[-1]) if claims else _last_claim(transaction, run)).get("code") or run.version
    # A claim's code is a version or a digest of the source. For code without a version, log only if the previous code
    # is known to be a version, so that a mere edit is not logged as a move.
    if previous != version and (version is not None or previous == run.version):
        target = "code without a version" if version is None else f"version {version!r}"
        transaction.log(
            LogRow(run.key, transaction.now, "info", f"moved from version {previous!r} to {target}", run.attempt)
        )
