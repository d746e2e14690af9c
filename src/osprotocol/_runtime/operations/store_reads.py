"""Reads from the store on behalf of an attempt's operations, without blocking the event loop.

A result may arrive immediately or, as on PostgreSQL, in a later loop iteration. These functions register the read with
the scheduler, so that the run is not parked meanwhile, and they handle a failure of the store. Most come in two forms:
one calls a callback, and one suspends a branch.

A *large value* is stored apart from its record, whose text has only a placeholder until the value is loaded.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.waits import Wait
from osprotocol._store.interface import Reader
from osprotocol._values.large import LoadedRecord, large_value_in, needs_loading, with_loaded_value


def start_read[T](
    attempt: Attempt,
    query: Callable[[Reader], T],
    callback: Callable[[T], None],
    *,
    is_long: bool = False,
    for_outcome: bool = True,
) -> None:
    """Run a query, and call `callback` with its result, either immediately or in a later loop iteration.

    If the attempt is over by then or the read fails, the callback is not called. A failure releases the run, as a
    failed commit does. Damaged data is permanent, so it stops the run for a person instead.

    Args:
        attempt: the attempt that needs the result.
        query: reads the result from the store.
        callback: receives the result.
        is_long: the query may be slow, so it runs on a thread, and never completes immediately.
        for_outcome: the query may find an outcome for a branch. The outcome queue then delivers nothing meanwhile,
            because that outcome may have happened first.
    """
    has_returned = False

    def on_result(query_result: Any, error: BaseException | None) -> None:
        if attempt.claim.is_over:
            return
        if error is not None:
            attempt.journal.on_read_failed(error)
            return
        callback(query_result)
        # After an immediate result, the caller is still running. After a later one, if no branch can run, nothing else
        # would make the attempt deliver its next outcome (`pump`).
        if has_returned and attempt.scheduler.runnable == 0:
            attempt.pump()

    # `done` ends the registration and calls `on_result`. Until then, `is_busy` keeps the run from being parked.
    done = attempt.scheduler.track_work(on_result, is_busy=True, for_outcome=for_outcome)
    # `needs=()` names no queries in advance, but lets the read join a batch with others.
    attempt.worker.readers.read_later(query, done, is_long=is_long, needs=())
    has_returned = True


async def await_read[T](
    attempt: Attempt, branch: Branch, query: Callable[[Reader], T], *, is_long: bool = False, for_outcome: bool = True
) -> T:
    """Like `start_read`, but suspend a branch until the result is there, and return it.

    The query is repeated if the attempt has received new events meanwhile, so that the result is never older than
    those. A query that `is_long` is not repeated, so it must read only data that does not change.

    Raises:
        Unwind: the run was unloaded during the wait.
    """
    while True:
        seen_event = attempt.claim.last_seen_event
        results: list[T] = []  # empty until the result has arrived
        wait = Wait()

        # The defaults bind this iteration's `results` and `wait`.
        def on_result(query_result: T, results: list[T] = results, wait: Wait = wait) -> None:
            results.append(query_result)
            # If the result arrives immediately, the branch is not suspended, and must not be resumed.
            if branch.wait is wait:
                attempt.scheduler.resolve(wait)

        start_read(attempt, query, on_result, is_long=is_long, for_outcome=for_outcome)
        if not results:
            await attempt.scheduler.wait_on(branch, wait)
        if is_long or seen_event == attempt.claim.last_seen_event:
            return results[0]


def start_large_value_read(attempt: Attempt, text: str, callback: Callable[[LoadedRecord], None]) -> None:
    """Load the large value of a record, and call `callback` with the record's text, which then carries the value.

    No other reference to the value is kept, so its memory is freed with that text.
    """
    start_read(attempt, partial(_read_large, text), callback, is_long=True)


async def await_large_value(attempt: Attempt, branch: Branch, text: str) -> str:
    """Return the text of a record with its large value loaded, if it has one.

    Call this before waiting for the record's turn in the replay. Otherwise the read could change the order in which the
    branches receive their outcomes.

    Raises:
        Unwind: the run was unloaded during the wait.
    """
    return await await_read(attempt, branch, partial(_read_large, text), is_long=True) if needs_loading(text) else text


def read_large_value_now(attempt: Attempt, text: str) -> str:
    """Like `await_large_value`, but block the event loop during the read. This is for rare paths that cannot await."""
    store = attempt.worker.store
    return text if large_value_in(text) is None else attempt.journal.read(lambda: _read_large(text, store.loop_reader))


def _read_large(text: str, reader: Reader) -> LoadedRecord:
    """Return a record's text with its large value attached. A text without a large value gets JSON's null."""
    large_value = large_value_in(text)
    return with_loaded_value(text, b"null" if large_value is None else reader.large_value(large_value.digest))
