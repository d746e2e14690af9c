"""Reads from the store while an attempt's code runs. On PostgreSQL the result arrives in a later loop iteration."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.signals import Unwind

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._store.interface import Reader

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
        attempt.busy -= 1
        attempt.pending_lookups -= for_outcome
        if attempt.unwinding:
            return
        if error is not None:
            attempt.on_read_failed(error)
            return
        then(answer)
        if is_late and attempt.runnable == 0:
            attempt.pump()

    attempt.busy += 1
    attempt.pending_lookups += for_outcome
    attempt.worker.readers.read_later(query, on_result, is_long=is_long)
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
        seen, found, wait = attempt.seen, list[T](), Wait(loop=attempt.loop)

        def then(answer: T, found: list[T] = found, wait: Wait = wait) -> None:
            found.append(answer)
            if branch.wait is wait:
                attempt.resolve(wait)

        look_up(attempt, query, then, is_long=is_long, for_outcome=for_outcome)
        if not found:
            if attempt.unwinding:
                raise Unwind
            await attempt.wait_on(branch, wait)
        if is_long or seen == attempt.seen:
            return found[0]
