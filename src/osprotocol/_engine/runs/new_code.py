"""Handles runs that meet newly deployed code: wakes parked runs for their messages, and logs version changes.

A parked run wakes only for the messages that its code was waiting for. New code may wait for a message that the old
code ignored, so a parked run with an unread message is woken once for the newest code:

1. `wake_for_messages` is called by the sender of a message (`_engine/messenger.py`), and by a worker when the deployed
   code changes. A worker that parks runs while others have different code calls `wake_parked`.
2. A worker with older code leaves the woken run alone, because of `is_woken_for_other_code`.
3. Once the newest code has executed the run, `newer_code` returns None, and no message wakes the run in this way.

Three values identify a workflow's code in a worker's `Definition` (`_runtime/peers.py`):

- The *version* is what the workflow declares, if anything, such as ``"2"``.
- The *code* is the version, or a digest of the source if there is no version.
- The *source version* is like the code, but also changes with an edit that keeps the version. It decides what is new.
"""

from collections.abc import Iterable
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.peers import Definition, definitions_elsewhere, imported_definitions_in
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._store import messages
from osprotocol._store.queries import scalar
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode

_BEFORE_ALL_HEARTBEATS = 0
"""A time at which no worker's heartbeat is overdue. With it, a worker whose event loop is blocked still counts."""


def _last_claim(transaction: Transaction, run: RunState) -> Any:
    """Return the data of a run's last ``run.claimed`` event; an empty dict if the run was never claimed."""
    return decode(scalar(transaction.rows("last_claim", run.key), "{}"))


def newer_code(transaction: Transaction, run: RunState) -> str | None:
    """Return the source version for which a run should be woken: the newest with which a live worker would execute it.

    Workers with the version that the run started with take precedence. The result is None in these cases:

    - No worker would execute the run.
    - The newest source version has executed the run last.
    - The newest code has already failed to replay the journal, and the code that executed the run last is still
      deployed.
    """
    transaction.expect_read("last_claim", run.key)  # This lets both queries share a round trip.
    worker_rows = transaction.rows("living_workers")
    # With `own_key=None`, no worker is left out, not even that of this process.
    definitions = definitions_elsewhere(
        worker_rows, own_key=None, run=run, load=transaction.state_if_any, now=_BEFORE_ALL_HEARTBEATS
    )
    candidates = _preferred_source_versions(definitions, run)
    claim = _last_claim(transaction, run)
    # A claim stores the source version as "edition", and omits that if it equals the code.
    last_executed = claim.get("edition", claim.get("code"))
    if all(candidate == last_executed for candidate in candidates):
        return None
    newest = _newest_of(transaction, run.workflow, candidates)
    if newest == last_executed:
        return None
    if last_executed in candidates:
        # The run can stay with the code that it has, so do not offer it to code that has already failed to replay it.
        newest_code = next(definition.code for definition in definitions if definition.source_version == newest)
        if newest_code in read_journal(transaction.journal(run.key)).mismatched_codes:
            return None
    return newest


def _preferred_source_versions(definitions: list[Definition], run: RunState) -> list[str]:
    """Return the source versions of the definitions that declare the run's version; of all, if none does."""
    if run.version is not None:
        same_version = [definition.source_version for definition in definitions if definition.version == run.version]
        if same_version:
            return same_version
    return [definition.source_version for definition in definitions]


def _newest_of(transaction: Transaction, workflow: str, source_versions: list[str]) -> str:
    """Return the source version that was deployed last. One that no worker's row lists counts as the oldest.

    Code is as old as the first worker that had it, so an old worker that restarts changes nothing.
    """
    oldest_first = []
    # The query returns all workers, including those that have ended, in the order in which they registered.
    # `accepts` is the JSON in which a worker lists its workflows.
    for _status, accepts in transaction.rows("code_of_workers"):
        definition = imported_definitions_in(accepts).get(workflow)
        if definition is not None:
            oldest_first.append(definition.source_version)
    return max(source_versions, key=lambda version: oldest_first.index(version) if version in oldest_first else -1)


def wake_for_messages(transaction: Transaction, keys: Iterable[int]) -> None:
    """Wake each run among `keys` that older code has parked and that has an unread message."""
    transaction.for_each(_wake, list(keys))


def _wake(transaction: Transaction, key: int) -> None:
    with transaction.isolated(f"cannot wake the run in row {key} for new code"):
        run = transaction.state(key)
        if run.is_parked and newer_code(transaction, run) and messages.has_unread(transaction, run):
            transaction.apply(key, c.WakeForNewCode())


def wake_parked(transaction: Transaction, keys: list[int]) -> None:
    """Call `wake_for_messages` for runs that a worker has just parked, skipping the runs that have no messages."""
    wake_for_messages(transaction, transaction.keys("runs_with_messages", encode(keys)))


def is_woken_for_other_code(transaction: Transaction, run: RunState, source_version: str) -> bool:
    """Return whether a run was woken for newer code than `source_version`, and so should be left to that code."""
    # `run.wake` is the number of the event that woke the run, whose value is the cause.
    # That event may be part of this transaction, and so not be stored yet.
    unstored_causes = [
        event.value
        for dirty in transaction.dirty_runs
        if dirty.state is run
        for event in dirty.events
        if event.number == run.wake
    ]
    if unstored_causes:
        cause = unstored_causes[0]
    else:
        cause = scalar(transaction.rows("cause_of_wake", run.key, run.wake), None)
    return cause == c.BY_NEW_CODE and newer_code(transaction, run) not in (None, source_version)


def log_version_change(transaction: Transaction, run: RunState, version: str | None, events: list[Event]) -> None:
    """Log to a run that was just claimed that it has moved to another version, if it has.

    `version` is what the claiming worker's workflow declares, and `events` are the events before this claim.
    """
    claims = [event.value for event in events if event.type == "run.claimed"]
    previous_claim = decode(claims[-1]) if claims else _last_claim(transaction, run)
    previous_code = previous_claim.get("code") or run.version
    if previous_code == version:
        return
    # The previous code may be a digest of the source, and is known to be a version only if the run started with it. So
    # a move to code without a version is logged only from that version. Anything else may be a mere edit.
    if version is None and previous_code != run.version:
        return
    target = "code without a version" if version is None else f"version {version!r}"
    transaction.log(
        LogRow(run.key, transaction.now, "info", f"moved from version {previous_code!r} to {target}", run.attempt)
    )
