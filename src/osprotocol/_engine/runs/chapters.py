"""Chapters in the store: ends one, prunes earlier ones, and retries or forks a run that is in a later one."""

from __future__ import annotations

from collections.abc import Collection

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._store.consumers import active_consumers, has_unread_events
from osprotocol._store.message_scope import KEPT_US
from osprotocol._store.published import PUBLISHED, published_events
from osprotocol._store.rows import event_in_journal_row
from osprotocol._store.transaction import Transaction
from osprotocol._values.attachments import digests_in
from osprotocol._values.json import decode
from osprotocol._values.large import large_value_in
from osprotocol.errors import CorruptDatabaseError

_OPENING_EVENTS = ("request.opened", "request.reused")
_AT_ONCE = 1_000
"""Events of earlier chapters are deleted in batches of this size: finding them costs more than storing them."""


def begin_next(
    transaction: Transaction, key: int, epoch: int, chapter: int, input: str, unread: Collection[str]
) -> Decision:
    """End the current chapter of a run and begin the next. The requests at the `unread` positions carry over."""
    previous = transaction.state(key).chapter
    openings = _opening_events(transaction, key, unread)
    request_ids = [str(decode(event.value)["requestId"]) for event in openings]
    decision = transaction.apply(key, c.ContinueWith(epoch, chapter, input, tuple(request_ids)))
    for event, request_id in zip(openings, request_ids, strict=True):
        transaction.apply(key, c.CarryOver(request_id, event.digest or ""))
    transaction.execute("settle_messages", key)  # so the next wait at the same position does not receive them
    _prune_earlier(transaction, decision.state, previous)
    return decision


def _opening_events(transaction: Transaction, key: int, positions: Collection[str]) -> list[Event]:
    """Return the last event that opened or reused a request at each of these positions of the current chapter."""
    if not positions:
        return []
    openings = {event.position: event for event in transaction.journal(key) if event.type in _OPENING_EVENTS}
    return [openings[position] for position in positions if position in openings]


def _prune_earlier(transaction: Transaction, state: RunState, previous: int) -> None:
    """Delete the events that have fallen out of the retained range since the previous chapter began.

    The first event stays: it has the run's input.
    """
    first = _retained_from(previous)
    last = _retained_from(state.chapter)
    if first == last:
        return
    key = state.key
    if has_unread_events(transaction, key, active_consumers(transaction), last):
        return  # a webhook is that far behind: they are kept as long as the run
    republished = _republish_state(transaction, key, last)
    transaction.execute("forget_events", key, max(first, 2), last)
    transaction.execute("forget_requests", key, len(state.id) + 2, last)
    _forget_read_messages(transaction, state)
    _release_unused_values(transaction, key, republished)


def _retained_from(chapter: int) -> int:
    """Return where the retained events begin, for a chapter that begins at this event."""
    return max(0, chapter - limits.EARLIER_EVENTS_PER_RUN) // _AT_ONCE * _AT_ONCE


def _republish_state(transaction: Transaction, key: int, retained_from: int) -> list[Event]:
    """Record published state again, so that it outlasts the pruned events that published it. Return those events."""
    unstored = [event for run in transaction.altered if run.state.key == key for event in run.events]
    renewed = {event.name for event in unstored if event.type == PUBLISHED}
    published = published_events(transaction.rows, key)
    pruned = [event for event in published if event.number < retained_from and event.name not in renewed]
    for event in pruned:
        transaction.apply(key, c.Note(PUBLISHED, event.value, name=event.name))
    return pruned


def _forget_read_messages(transaction: Transaction, state: RunState) -> None:
    own = f'%,"{state.root_of_keys}"]'
    if transaction.try_execute("forget_read_messages", state.key, transaction.now - KEPT_US, own):
        transaction.release_values({digest for (digest,) in transaction.rows("delete_uses_of_messages")})
    transaction.execute("forget_taken", state.key)


def _release_unused_values(transaction: Transaction, key: int, unstored: list[Event]) -> None:
    """Release the large values and files that neither a run's stored records nor its `unstored` events refer to."""
    held = {digest for (digest,) in transaction.rows("uses_of", key)}
    if not held:
        return
    texts = [text for (text,) in transaction.rows("large_texts", key)]
    texts += [event.value or "" for event in unstored]
    unused = held - {found.digest for found in map(large_value_in, texts) if found}
    unused = unused.difference(*(digests_in(text) for (text,) in transaction.rows("payloads_with_files", key)))
    for digest in unused:
        transaction.execute("delete_use", key, digest)
    transaction.release_values(unused)


def first_input(transaction: Transaction, key: int, events: list[Event]) -> str | None:
    """Return the JSON of a run's original input. `events` are those of its current chapter.

    Raises:
        CorruptDatabaseError: the record is missing.
    """
    if events[0].type != CONTINUED:
        return events[0].value
    rows = transaction.rows("events_of_run", key, 0, 1)
    first = event_in_journal_row(rows[0]) if rows else None
    if first is None or first.number != 1:
        raise CorruptDatabaseError(f"journal of run {key}", "the record of its start is missing")
    return first.value


def origin_fields(state: RunState, *, repeats: bool) -> dict[str, str]:
    """Return the origin fields for a retry or fork of a run in a later chapter: the roots of its ids and keys.

    A run that repeats the source's work gets its own idempotency keys for its steps.
    """
    if state.root_of_chapter is None:
        return {}
    return {"chapter": state.root_of_chapter, **({} if repeats else {"steps": state.root_of_steps})}


def continue_in_chapter(transaction: Transaction, key: int, source: int, events: list[Event]) -> None:
    """Start a new run in the chapter of its source, whose `events` are given, with the state that it began with."""
    first = events[0]
    if first.type == CONTINUED:
        claimed = next((event.number for event in events if event.type == "run.claimed"), events[-1].number)
        kept = (first, *published_events(transaction.rows, source, claimed))
        transaction.apply(key, c.TakeOver(tuple(c.Entry(one.type, None, one.name, value=one.value) for one in kept)))
