"""Reads from the store while an attempt's code runs. On PostgreSQL the result arrives in a later loop iteration."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, TypeVar

from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._store.interface import Reader
from osprotocol._values.large import Large, large_value_in, needs_loading, with_loaded_value

T = TypeVar("T")


def look_up(
    attempt: Attempt,
    query: Callable[[Reader], T],
    then: Callable[[T], None],
    *,
    is_long: bool = False,
    for_outcome: bool = True,
) -> None:
    """Run a query whose result the code needs, and call `then` with the result, immediately or later.

    A query that `is_long` never completes immediately. The agenda waits for a query that is `for_outcome`.
    If the store fails, the run is released, as after a failed commit. Damage is permanent, so it stops the run instead.
    """
    is_late = False

    def on_result(answer: Any, error: BaseException | None) -> None:
        if attempt.claim.is_over:
            return
        if error is not None:
            attempt.journal.on_read_failed(error)
            return
        then(answer)
        if is_late and attempt.scheduler.runnable == 0:
            attempt.pump()

    done = attempt.scheduler.expect(on_result, is_busy=True, for_outcome=for_outcome)
    attempt.worker.readers.read_later(query, done, is_long=is_long, needs=())
    is_late = True


async def find(
    attempt: Attempt, branch: Branch, query: Callable[[Reader], T], *, is_long: bool = False, for_outcome: bool = True
) -> T:
    """Like `look_up`, but suspend a branch for the result, which reflects every event that the attempt has seen.

    A query that `is_long` is never repeated, so it must read what does not change.

    Raises:
        Unwind: the run left memory.
    """
    while True:
        seen, found, wait = attempt.claim.seen, list[T](), Wait()

        def then(answer: T, found: list[T] = found, wait: Wait = wait) -> None:
            found.append(answer)
            if branch.wait is wait:
                attempt.scheduler.resolve(wait)

        look_up(attempt, query, then, is_long=is_long, for_outcome=for_outcome)
        if not found:
            await attempt.scheduler.wait_on(branch, wait)
        if is_long or seen == attempt.claim.seen:
            return found[0]


def fetch(attempt: Attempt, text: str, then: Callable[[Large], None]) -> None:
    """Call `then` with the text of a record once its large value is loaded. No other reference to it is kept."""
    look_up(attempt, partial(_read_large, text), then, is_long=True)


async def fetched(attempt: Attempt, branch: Branch, text: str) -> str:
    """Return the text of a record with its large value loaded, if it has one.

    A value that is delivered in journal order must be fetched before its turn.

    Raises:
        Unwind: the run left memory.
    """
    return await find(attempt, branch, partial(_read_large, text), is_long=True) if needs_loading(text) else text


def fetch_now(attempt: Attempt, text: str) -> str:
    """Return the text of a record with its large value, and block the loop meanwhile."""
    store = attempt.worker.store
    return text if large_value_in(text) is None else attempt.journal.read(lambda: _read_large(text, store.loop_reader))


def _read_large(text: str, reader: Reader) -> Large:
    found = large_value_in(text)
    return with_loaded_value(text, b"null" if found is None else reader.value(found.digest))
