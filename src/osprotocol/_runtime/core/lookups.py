"""What an attempt asks the store while its code runs. On PostgreSQL the answer comes in a later round of the loop."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.signals import Unwind

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._store.interface import Reading

T = TypeVar("T")


def look_up(
    attempt: Attempt,
    query: Callable[[Reading], T],
    then: Callable[[T], None],
    *,
    is_long: bool = False,
    for_outcome: bool = True,
) -> None:
    """Ask the store what the code needs to go on, and call `then` with the answer, at once or later.

    What `is_long` is never answered at once. The agenda waits for what is asked `for_outcome`.
    If it cannot say, the run is given back as when a commit fails. Damage does not pass: a person is asked.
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
    attempt.worker.readers.tell(query, on_result, is_long=is_long)
    is_late = True


async def find(attempt: Attempt, branch: Branch, query: Callable[[Reading], T], *, for_outcome: bool = True) -> T:
    """As `look_up`, for a branch that waits for the answer, which is as new as all that the attempt was told.

    Raises:
        Unwind: the run left memory.
    """
    while True:
        seen, found, wait = attempt.seen, list[T](), Wait(loop=attempt.loop)

        def then(answer: T, found: list[T] = found, wait: Wait = wait) -> None:
            found.append(answer)
            if branch.wait is wait:
                attempt.resolve(wait)

        look_up(attempt, query, then, for_outcome=for_outcome)
        if not found:
            if attempt.unwinding:
                raise Unwind
            await attempt.wait_on(branch, wait)
        if seen == attempt.seen:
            return found[0]
