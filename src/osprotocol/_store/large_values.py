"""Stores large values, and deletes them when nothing uses them any longer.

A value over 64 KiB (a *large value*) is stored once, under its digest, so several records may share it. A *record* is
the JSON text of an event, an answer or a message. It has only a placeholder with the digest, and may carry the value's
bytes in memory as a `LoadedRecord` (`_values/large.py`). The files of a request are stored in the same way.

A row of the table ``large_uses`` is a *use*: a digest and its *holder*, which is a run's key or the negated key of a
message. The value is deleted with its last use. The lock ``value <digest>`` keeps one transaction from deleting a value
while another adds a use.

Each store's transaction calls `write_large_values` when it writes, and `messages.py` calls `use_value`. Code that
deletes runs or messages calls `release_values_of`.
"""

from collections.abc import Collection, Iterable, Sequence

from osprotocol._lifecycle.state import Event, RequestState
from osprotocol._store.transaction import Transaction
from osprotocol._values.attachments import PayloadWithFiles
from osprotocol._values.large import LoadedRecord, large_value_in

_PART_BYTES = 262_144
"""The size of one row of a large value. Code that streams the value holds one part at a time."""


def _attached_data(text: str) -> bytes | None:
    """Return the large value that is attached to a record's text; None if the text has none attached."""
    return text.data if isinstance(text, LoadedRecord) else None


def write_large_values(
    transaction: Transaction, events: Iterable[tuple[int, Event]], requests: Collection[RequestState]
) -> None:
    """Store the large values and files of new events and changed requests, and record which runs use them.

    Args:
        transaction: the transaction that is being written.
        events: its new events, each as (run key, event).
        requests: its changed requests.
    """
    texts = [(run, event.value) for run, event in events]
    texts += [(request.run, request.answer) for request in requests]
    # The keys are (digest, run key). The data is None if the text only refers to a value that is already stored.
    data_by_use = {
        (large.digest, run): _attached_data(text) for run, text in texts if text and (large := large_value_in(text))
    }
    for request in requests:
        if isinstance(request.payload, PayloadWithFiles):
            data_by_use |= {(digest, request.run): data for digest, data in request.payload.contents.items()}
    # Every process takes these locks in sorted order, which avoids deadlocks.
    transaction.lock(*sorted({f"value {digest}" for digest, _ in data_by_use}))
    # Read in one round trip what `_add_use` will ask for each value.
    transaction.prefetch("find_value", ((digest,) for (digest, _), data in data_by_use.items() if data is not None))
    for digest, run in sorted(data_by_use):
        _add_use(transaction, run, digest, data_by_use[digest, run])


def use_value(transaction: Transaction, holder: int, text: str) -> None:
    """Store the large value in a record's text, if it has one, and keep it for as long as `holder` exists.

    Other transactions that add or remove a use of the same value wait until this one ends.
    """
    if (large := large_value_in(text)) is not None:
        _add_use(transaction, holder, large.digest, _attached_data(text))


def _add_use(transaction: Transaction, holder: int, digest: str, data: bytes | None) -> None:
    """Record that a holder uses a large value. Store `data` first, if it is given and not stored yet."""
    transaction.lock(f"value {digest}")
    # Only a hint, which lets the read below share a round trip.
    transaction.expect_read("find_value", digest)
    if data is not None and not transaction.rows("find_value", digest):
        # Even empty data gets a part 0, which is the row that ``find_value`` looks for.
        for number, start in enumerate(range(0, len(data) or 1, _PART_BYTES)):
            transaction.execute("add_value", digest, number, data[start : start + _PART_BYTES])
    transaction.execute("use_value", holder, digest)


def release_values_of(transaction: Transaction, holders: Sequence[int]) -> None:
    """Remove all uses of large values by the given holders, and delete the values that nobody else uses."""
    transaction.prefetch("uses_of", ((holder,) for holder in holders))
    uses = [(holder, digest) for holder in holders for (digest,) in transaction.rows("uses_of", holder)]
    transaction.execute_many("delete_use", uses)
    delete_unused_values(transaction, {digest for _, digest in uses})


def delete_unused_values(transaction: Transaction, digests: Iterable[str]) -> None:
    """Delete each of the given large values that no longer has a holder."""
    for digest in sorted(digests):
        transaction.lock(f"value {digest}")
        transaction.execute("delete_unused_value", digest)
