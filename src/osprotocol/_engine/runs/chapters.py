"""Stores the change from one chapter of a run to the next, and carries a chapter into a retry or fork.

With `ctx.continue_with`, a long-lived run begins again with new input, like Temporal's continue-as-new. Each such
stretch of its journal is a *chapter*, and replay reads only the current chapter. Every chapter but the first begins
with a `CONTINUED` event. `RunState.chapter` is the number of the event that began the current chapter, and not a count
of chapters.

The worker's completer calls `begin_next`. So that the run does not grow without bound, that also deletes the oldest
events, with the requests, messages and large values that only they needed. The other public functions are for
`retry_fork.py` and `inheritance.py`, where the *source* is the run that is retried or forked.
"""

from collections.abc import Collection

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._store.consumers import active_consumers, has_unread_events
from osprotocol._store.large_values import delete_unused_values
from osprotocol._store.message_scope import MIN_RETENTION_US
from osprotocol._store.published import PUBLISHED, published_events
from osprotocol._store.rows import event_in_journal_row
from osprotocol._store.transaction import Transaction
from osprotocol._values.attachments import digests_in
from osprotocol._values.json import decode
from osprotocol._values.large import large_value_in
from osprotocol.errors import CorruptDatabaseError

_OPENING_EVENTS = ("request.opened", "request.reused")
_EVENTS_PER_DELETION = 1_000
"""Events of earlier chapters are deleted in batches of this size: finding them costs more than storing them."""
_FIRST_DELETABLE_EVENT = 2
"""Event 1 always stays, because it has the run's original input."""


def begin_next(
    transaction: Transaction, key: int, epoch: int, chapter: int, input: str, unread: Collection[str]
) -> Decision:
    """End the current chapter of a run and begin the next. Return the decision of `ContinueWith`.

    Args:
        transaction: the commit.
        key: the key of the run.
        epoch: the epoch of the worker's claim.
        chapter: the number of the new chapter, counted from 1.
        input: the JSON of the new chapter's arguments.
        unread: the positions of the requests whose answers the code has not seen. They carry over to the new chapter.
    """
    previous_start = transaction.state(key).chapter
    openings = _opening_events(transaction, key, unread)
    request_ids = [str(decode(event.value)["requestId"]) for event in openings]
    decision = transaction.apply(key, c.ContinueWith(epoch, chapter, input, tuple(request_ids)))
    for event, request_id in zip(openings, request_ids, strict=True):
        # The digest lets the new chapter recognize the same question, and reuse the request.
        transaction.apply(key, c.CarryOver(request_id, event.digest or ""))
    # The new chapter uses the same positions again. Detach the received messages from theirs, so that no wait gets one
    # a second time.
    transaction.execute("settle_messages", key)
    _prune_earlier(transaction, decision.state, previous_start)
    return decision


def _opening_events(transaction: Transaction, key: int, positions: Collection[str]) -> list[Event]:
    """Return the last event that opened or reused a request at each of these positions of the current chapter."""
    if not positions:
        return []
    openings = {event.position: event for event in transaction.journal(key) if event.type in _OPENING_EVENTS}
    return [openings[position] for position in positions if position in openings]


def _prune_earlier(transaction: Transaction, state: RunState, previous_start: int) -> None:
    """Delete the events that have fallen out of the retained range since the previous chapter began.

    `previous_start` is the number of that chapter's first event. For example, if events were retained from 3,000 then
    and are from 4,000 now, this deletes the events 3,000 to 3,999.
    """
    delete_from = _retained_from(previous_start)
    delete_before = _retained_from(state.chapter)
    if delete_from == delete_before:
        return
    key = state.key
    if has_unread_events(transaction, key, active_consumers(transaction), delete_before):
        # A webhook has yet to read these events. No later chapter deletes this range, so they stay as long as the run.
        return
    republished = _republish_state(transaction, key, delete_before)
    transaction.execute("forget_events", key, max(delete_from, _FIRST_DELETABLE_EVENT), delete_before)
    # A request's id is the run's id, a hyphen and an event number. SQL counts the position of that number from 1.
    number_position = len(f"{state.id}-") + 1
    transaction.execute("forget_requests", key, number_position, delete_before)
    _forget_read_messages(transaction, state)
    _release_unused_values(transaction, key, republished)


def _retained_from(chapter_start: int) -> int:
    """Return the number of the oldest event to retain, for a chapter whose first event is `chapter_start`.

    The number is rounded down to a multiple of `_EVENTS_PER_DELETION`, so most new chapters delete nothing.
    """
    return max(0, chapter_start - limits.EARLIER_EVENTS_PER_RUN) // _EVENTS_PER_DELETION * _EVENTS_PER_DELETION


def _republish_state(transaction: Transaction, key: int, retained_from: int) -> list[Event]:
    """Publish again each published value whose newest event is about to be deleted. Return those old events.

    The run's code publishes named values for readers; see `_store/published.py`. A value that this transaction has
    already published anew is left out.
    """
    unstored = [event for run in transaction.dirty_runs if run.state.key == key for event in run.events]
    renewed_names = {event.name for event in unstored if event.type == PUBLISHED}
    published = published_events(transaction.rows, key)
    pruned = [event for event in published if event.number < retained_from and event.name not in renewed_names]
    for event in pruned:
        transaction.apply(key, c.Note(PUBLISHED, event.value, name=event.name))
    return pruned


def _forget_read_messages(transaction: Transaction, state: RunState) -> None:
    """Delete the messages that earlier chapters of a run received, once they are older than `MIN_RETENTION_US`."""
    # A topic is the JSON of a message's name and key. A message to this run has `key_root_id` as its key, which is the
    # id of the run, or of the first run whose work it continues.
    own_topics_pattern = f'%,"{state.key_root_id}"]'
    cutoff = transaction.now - MIN_RETENTION_US
    has_deleted = transaction.try_execute("forget_read_messages", state.key, cutoff, own_topics_pattern)
    if has_deleted:
        delete_unused_values(transaction, {digest for (digest,) in transaction.rows("delete_uses_of_messages")})
    # Drop the rows which say that the run has received a message that no longer exists.
    transaction.execute("forget_taken", state.key)


def _release_unused_values(transaction: Transaction, key: int, unstored: list[Event]) -> None:
    """Release the large values and files that neither a run's stored records nor the `unstored` events use."""
    held_digests = {digest for (digest,) in transaction.rows("uses_of", key)}
    if not held_digests:
        return
    texts = [text for (text,) in transaction.rows("large_texts", key)]
    texts += [event.value or "" for event in unstored]
    unused = held_digests - {value.digest for value in map(large_value_in, texts) if value}
    unused = unused.difference(*(digests_in(text) for (text,) in transaction.rows("payloads_with_files", key)))
    for digest in unused:
        transaction.execute("delete_use", key, digest)
    delete_unused_values(transaction, unused)


def first_input(transaction: Transaction, key: int, events: list[Event]) -> str | None:
    """Return the JSON of a run's original input. `events` are those of its current chapter.

    Raises:
        CorruptDatabaseError: the run's first event is missing.
    """
    if events[0].type != CONTINUED:
        return events[0].value
    # Read one event after number 0.
    rows = transaction.rows("events_of_run", key, 0, 1)
    first = event_in_journal_row(rows[0]) if rows else None
    if first is None or first.number != 1:
        raise CorruptDatabaseError(f"journal of run {key}", "the record of its start is missing")
    return first.value


def origin_fields(state: RunState, *, repeats: bool) -> dict[str, str]:
    """Return the fields that a retry or fork adds to its `RunState.origin`; none if its source is in chapter one.

    `state` is that of the source. ``chapter`` is the seed of the chapter's random values, and ``steps`` is the prefix
    of its idempotency keys. A run that `repeats` the source's work on purpose, as a fork does, gets no ``steps``, and
    so has idempotency keys of its own.
    """
    if state.chapter_seed is None:
        return {}
    if repeats:
        return {"chapter": state.chapter_seed}
    return {"chapter": state.chapter_seed, "steps": state.step_key_prefix}


def continue_in_chapter(transaction: Transaction, key: int, source: int, events: list[Event]) -> None:
    """Make a retry or fork begin in the current chapter of its source. Do nothing for a first chapter.

    The new run gets the chapter's first event, which has its input, and the state that was published when the chapter
    was first claimed.

    Args:
        transaction: the commit that creates the new run.
        key: the key of the new run.
        source: the key of the source run.
        events: the events of the source's current chapter.
    """
    first = events[0]
    if first.type == CONTINUED:
        first_claim_number = next((event.number for event in events if event.type == "run.claimed"), events[-1].number)
        copied = (first, *published_events(transaction.rows, source, first_claim_number))
        transaction.apply(
            key, c.InheritJournal(tuple(c.Entry(event.type, None, event.name, value=event.value) for event in copied))
        )
