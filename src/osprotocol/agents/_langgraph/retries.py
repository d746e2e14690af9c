"""Makes the delays of a node's `RetryPolicy` durable.

LangGraph still decides whether a node is tried again, but `nodes.py` gives it policies without delays. `steps.py` then
waits with `ctx.sleep` before each further try, so a replay does not wait again.
"""

from collections.abc import Sequence

from langgraph.types import RetryPolicy

from osprotocol.context import current_context


def without_delays(policies: Sequence[RetryPolicy]) -> tuple[RetryPolicy, ...]:
    """Return copies of retry policies with which LangGraph retries at once."""
    return tuple(policy._replace(initial_interval=0, jitter=False) for policy in policies)


async def wait_for_try(
    policies: Sequence[RetryPolicy], error: BaseException | None, try_number: int, location: str
) -> None:
    """Sleep for the delay that LangGraph would have applied before a retry.

    Args:
        policies: the node's original policies. The first that covers the error applies, or else the first of all.
        error: the error of the previous try, or None if it is unknown.
        try_number: the number of the coming try, which is 2 for the first retry.
        location: identifies the node's task in every pass; see `location_of` in `steps.py`.
    """
    ctx, policy = (
        current_context(),
        next((candidate for candidate in policies if _covers(candidate, error)), policies[0]),
    )
    seconds = min(policy.max_interval, policy.initial_interval * policy.backoff_factor ** (try_number - 2))

    async def sleep() -> None:
        await ctx.sleep(seconds + (ctx.random() if policy.jitter else 0))

    await ctx.host(sleep(), key=f"{location} {try_number}")


def _covers(policy: RetryPolicy, error: BaseException | None) -> bool:
    """Return whether a policy retries an error. Its ``retry_on`` is a class, a sequence of classes or a predicate."""
    retry_on = policy.retry_on
    if not isinstance(error, Exception):
        return False
    if isinstance(retry_on, Sequence | type):
        return isinstance(error, tuple(retry_on) if isinstance(retry_on, Sequence) else retry_on)
    return bool(retry_on(error))
