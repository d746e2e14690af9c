"""Chapters in the store: ending one, what is kept of earlier ones, and runs made from a run in a later one."""

from __future__ import annotations

from collections.abc import Collection

from osprotocol import _limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._store.consumers import active_consumers, has_unread_events
from osprotocol._store.message_scope import KEPT_US
from osprotocol._store.transaction import Transaction, event_in_journal_row
from osprotocol._values.attachments import digests_in
from osprotocol._values.json import decode
from osprotocol._values.large import found_in
from osprotocol.errors import CorruptDatabaseError

_ASKING = ("request.opened", "request.reused")
_AT_ONCE = 1_000
"""Events of earlier chapters are deleted so many at a time: looking for them costs more than they do."""


def begin_next(
    transaction: Transaction, key: int, epoch: int, chapter: int, input: str, unread: Collection[str]
) -> Decision:
    """End the current chapter of a run and begin the next. The requests at the `unread` positions carry over."""
    before = transaction.state(key).chapter
    asked = _asked_at(transaction, key, unread)
    request_ids = [str(decode(event.value)["requestId"]) for event in asked]
    decision = transaction.apply(key, c.ContinueWith(epoch, chapter, input, tuple(request_ids)))
    for event, request_id in zip(asked, request_ids, strict=True):
        transaction.apply(key, c.CarryOver(request_id, event.digest or ""))
    transaction.change("settle_messages", key)  # the next wait at the same position does not get them again
    _forget(transaction, decision.state, before)
    return decision


def _asked_at(transaction: Transaction, key: int, positions: Collection[str]) -> list[Event]:
    """The events with which the code asked at some positions of its chapter last."""
    if not positions:
        return []
    asked = {event.position: event for event in transaction.journal(key) if event.type in _ASKING}
    return [asked[position] for position in positions if position in asked]


def _forget(transaction: Transaction, state: RunState, before: int) -> None:
    """Delete what is too far before the chapter that begins, and was not when the last one, `before`, did.

    The first event stays: it has what the run was started with.
    """
    first, last = (
        max(0, chapter - _limits.EARLIER_EVENTS_PER_RUN) // _AT_ONCE * _AT_ONCE for chapter in (before, state.chapter)
    )
    if first == last:
        return
    key = state.key
    if has_unread_events(transaction, key, active_consumers(transaction), last):
        return  # a webhook is that far behind: they stay as long as the run
    transaction.change("forget_events", key, max(first, 2), last)
    transaction.change("forget_requests", key, len(state.id) + 2, last)
    own = f'%,"{state.root_of_keys}"]'
    if transaction.change("forget_read_messages", key, transaction.now - KEPT_US, own):
        transaction.release_values({digest for (digest,) in transaction.rows("delete_uses_of_messages")})
    transaction.change("forget_taken", key)
    used = {digest for (digest,) in transaction.rows("uses_of", key)}
    if used:
        texts = [text for (text,) in transaction.rows("large_texts", key)]
        unused = used - {found[0] for text in texts if (found := found_in(text))}
        unused = unused.difference(*(digests_in(text) for (text,) in transaction.rows("payloads_with_files", key)))
        for digest in unused:
            transaction.change("delete_use", key, digest)
        transaction.release_values(unused)


def first_input(transaction: Transaction, key: int, events: list[Event]) -> str | None:
    """JSON of what a run was started with; `events` are those of its chapter.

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


def named_after(state: RunState, *, repeats: bool) -> dict[str, str]:
    """What the origin of a run tells that is made from another in a later chapter: after what that one names things.

    One that repeats what the other did has keys of its own for its steps.
    """
    if state.root_of_chapter is None:
        return {}
    return {"chapter": state.root_of_chapter, **({} if repeats else {"steps": state.root_of_steps})}


def continue_in_chapter(transaction: Transaction, key: int, events: list[Event]) -> None:
    """Let a new run begin in the chapter of another, with its events."""
    first = events[0]
    if first.type == CONTINUED:
        transaction.apply(key, c.TakeOver((c.Entry(CONTINUED, None, first.name, value=first.value),)))
