"""`Policy`, the options that `decide` needs, and its stored form in the column `RunState.policy`.

The column is JSON of the fields that differ from their defaults, so neither the names nor the defaults may change. It
also has what the run has spent and who started it. The ``with_`` functions take and return that text. This module also
computes the delay before a retry.
"""

from functools import lru_cache
from typing import NamedTuple

from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.state import RunState, Starters
from osprotocol._values.json import decode, encode, reads_stored
from osprotocol.protocol.budget import PARTS, Budget
from osprotocol.protocol.cancel import _UNSET_TIMEOUT_MS, Cancel
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.timeout import Timeout


class Quota(NamedTuple):
    """The numbers of a concurrency limit, a rate limit, or both. None means no limit of that kind.

    Attributes:
        runs: how many runs, or tries of a step, may hold a slot at the same time.
        starts: how many may start within `per_ms` milliseconds.
    """

    runs: int | None = None
    starts: int | None = None
    per_ms: int = 0


class Policy(NamedTuple):
    """A run's stored options, and what it has spent. Money is counted in billionths of a US dollar.

    Attributes:
        timeout_ms, on_timeout, timeout_clock: from its `Timeout`.
        retry_attempts: how many attempts may follow the first, from its `Retry`.
        delay_ms, backoff, max_delay_ms, jitter: also from its `Retry`; see `backoff_us`.
        cancel_reason, graceful, graceful_timeout_ms: from its `Cancel`. Read the last with `cleanup_limit_us`.
        runs, starts, per_ms: its `Quota`.
        budget_usd, budget_tokens: from its `Budget`.
        shares_budget: the budget of an ancestor limits it too.
        added_usd, added_tokens: what people have added to the budget.
        is_budget_final: a person has decided that nothing more is added.
        spent_usd, spent_tokens: what it and its descendants have spent.
        starters: who started, retried or forked it or a run from which it was made; the latest first.
    """

    timeout_ms: int | None = None
    on_timeout: str = "fail"
    timeout_clock: str = "active"
    retry_attempts: int = 0
    delay_ms: int = 0
    backoff: str = "none"
    max_delay_ms: int | None = None
    jitter: float = 0.0
    cancel_reason: str | None = None
    graceful: bool = True
    graceful_timeout_ms: int = _UNSET_TIMEOUT_MS
    runs: int | None = None
    starts: int | None = None
    per_ms: int = 0
    budget_usd: int | None = None
    budget_tokens: int | None = None
    shares_budget: bool = False
    added_usd: int = 0
    added_tokens: int = 0
    is_budget_final: bool = False
    spent_usd: int = 0
    spent_tokens: int = 0
    starters: tuple[str, ...] = ()

    @property
    def quota(self) -> Quota:
        return Quota(self.runs, self.starts, self.per_ms)


_DEFAULT = Policy()
_DEFAULT_TEXT = "{}"


def policy_text(
    timeout: Timeout | None,
    retry: Retry | None,
    cancel: Cancel | None,
    limit: Limit | None = None,
    budget: Budget | None = None,
) -> str:
    """Return the stored policy of a run with these options."""
    if (timeout, retry, cancel, limit, budget) == (None, None, None, None, None):
        return _DEFAULT_TEXT
    policy = _DEFAULT
    if timeout is not None:
        policy = policy._replace(timeout_ms=timeout.ms, on_timeout=timeout.on_timeout, timeout_clock=timeout.clock)
    if retry is not None:
        policy = policy._replace(
            retry_attempts=retry.attempts,
            delay_ms=retry.delay_ms,
            backoff=retry.backoff,
            max_delay_ms=retry.max_delay_ms,
            jitter=retry.jitter,
        )
    if cancel is not None:
        policy = policy._replace(cancel_reason=cancel.reason, graceful=cancel.graceful)
        if cancel.graceful_timeout_ms is not None:
            policy = policy._replace(graceful_timeout_ms=cancel.graceful_timeout_ms)
    if limit is not None:
        policy = policy._replace(runs=limit.runs, starts=limit.starts, per_ms=limit.per_ms)
    if budget is not None:
        # `PARTS` is the number of billionths in a dollar.
        usd = None if budget.usd is None else round(budget.usd * PARTS)
        policy = policy._replace(budget_usd=usd, budget_tokens=budget.tokens)
    return encode_policy(policy)


def encode_policy(policy: Policy) -> str:
    """Return the stored form of a policy: JSON of the fields that differ from their defaults."""
    return encode({name: value for name, value in policy._asdict().items() if value != getattr(_DEFAULT, name)})


@lru_cache(maxsize=1_024)
@reads_stored
def parse_policy(text: str) -> Policy:
    """Return the policy that `encode_policy` has stored."""
    if text == _DEFAULT_TEXT:
        return _DEFAULT
    fields = decode(text)
    return Policy(**{**fields, "starters": tuple(fields.get("starters", ()))})


def cleanup_limit_us(run: RunState) -> int | None:
    """Return the time that the program allows for a run's cleanup; None if it has set no limit."""
    limit_ms = parse_policy(run.policy).graceful_timeout_ms
    return limit_ms * US_PER_MS if limit_ms != _UNSET_TIMEOUT_MS or run.has_own_cleanup_timeout else None


def starters_of(run: RunState) -> Starters:
    """Return the starters that a run passes on to the runs that its code starts."""
    return Starters(parse_policy(run.policy).starters, bool(run.has_unnamed_starter))


@lru_cache(maxsize=1_024)
def with_starters(text: str, names: tuple[str, ...]) -> str:
    """Return a stored policy with these people added at the front of its starters."""
    policy = parse_policy(text)
    starters = tuple(dict.fromkeys((*names, *policy.starters)))
    return text if starters == policy.starters else encode_policy(policy._replace(starters=starters))


def with_quota(text: str, quota: Quota) -> str:
    """Return a stored policy with the numbers of another limit."""
    return encode_policy(parse_policy(text)._replace(**quota._asdict()))


def with_timeout_of(text: str, other: str) -> str:
    """Return a stored policy with the timeout and the clock of the stored policy `other`."""
    source = parse_policy(other)
    return encode_policy(parse_policy(text)._replace(timeout_ms=source.timeout_ms, timeout_clock=source.timeout_clock))


def with_longer_timeout(text: str, declared: Timeout | None) -> str:
    """Return a stored policy with the timeout that the workflow now declares, if that allows the run more time.

    `decide` applies this when a worker first claims a retry or fork. A `declared` of None means no timeout, which
    counts as the longest. The ``wall`` clock counts more time than the ``active`` clock (see `active_clock.py`), so a
    run may change to the active clock, but never to the wall clock.
    """
    policy = parse_policy(text)
    if declared is None:
        return encode_policy(policy._replace(timeout_ms=None))
    if policy.timeout_ms is None or declared.ms < policy.timeout_ms:
        return text
    clock = "active" if declared.clock == "active" else policy.timeout_clock
    return encode_policy(policy._replace(timeout_ms=declared.ms, timeout_clock=clock))


def backoff_us(
    retry_number: int, delay_ms: int, backoff: str, max_delay_ms: int | None, jitter: float, fraction: float
) -> int:
    """Return the delay in microseconds before a retry. The first retry has `retry_number` 1.

    `fraction` is a random number from 0 to 1, which scales the jitter. The other arguments are the fields of `Retry`.
    The jitter is added after the cap, so the result may exceed `max_delay_ms`.
    """
    if backoff == "linear":
        wait_ms = retry_number * delay_ms
    elif backoff == "exponential":
        # 2**62 ms is far over every cap; a larger shift would only build huge numbers.
        wait_ms = delay_ms * 2 ** min(retry_number - 1, 62)
    else:
        wait_ms = delay_ms
    if max_delay_ms is not None:
        wait_ms = min(wait_ms, max_delay_ms)
    # Ten years is the longest duration that is allowed anywhere.
    wait_ms = min(wait_ms, 10 * 365 * 86_400_000)
    return int((wait_ms + wait_ms * jitter * fraction) * 1_000)


def step_backoff_us(retry: Retry, retry_number: int, fraction: float) -> int:
    """Return the delay in microseconds before a retry of a step; see `backoff_us`."""
    return backoff_us(retry_number, retry.delay_ms, retry.backoff, retry.max_delay_ms, retry.jitter, fraction)
