"""LangGraph decides whether a node is tried again. The delay is a sleep of the run, which a replay does not repeat."""

from __future__ import annotations

from collections.abc import Sequence

from langgraph.types import RetryPolicy

from osprotocol.context import current_context


def without_delays(policies: Sequence[RetryPolicy]) -> tuple[RetryPolicy, ...]:
    """The policies for LangGraph."""
    return tuple(one._replace(initial_interval=0, jitter=False) for one in policies)


async def wait_for_try(policies: Sequence[RetryPolicy], error: BaseException | None, number: int, place: str) -> None:
    """Wait as long as the policies say before a try, which is not the first."""
    ctx, policy = current_context(), next((one for one in policies if _covers(one, error)), policies[0])
    seconds = min(policy.max_interval, policy.initial_interval * policy.backoff_factor ** (number - 2))

    async def sleep() -> None:
        await ctx.sleep(seconds + (ctx.random() if policy.jitter else 0))

    await ctx.host(sleep(), key=f"{place} {number}")


def _covers(policy: RetryPolicy, error: BaseException | None) -> bool:
    covered = policy.retry_on
    if not isinstance(error, Exception):
        return False
    if isinstance(covered, Sequence | type):
        return isinstance(error, tuple(covered) if isinstance(covered, Sequence) else covered)
    return bool(covered(error))
