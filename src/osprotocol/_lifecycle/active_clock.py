"""The active clock, which measures an attempt's time for a *plain* timeout (one with ``clock="active"``).

The clock runs while the attempt executes, sleeps or waits for *moving* children (those that are not ``awaiting``). It
stops while the run waits for people or for a worker, or is paused. `RunState.active_us` is the time counted so far, and
`RunState.active_since` says since when the clock has been running, or is None. `Transition` calls `update_active_clock`
at the end of every command. The functions that start, stop or correct the clock change `state` in place.

`_engine/worker/parent_clocks.py` tells a parent two more facts, through `CorrectClock`: that all its children are
paused, and that it had no worker (*downtime*). Downtime is known only afterwards, so a parent stores the periods that
it has counted in `RunState.active_periods`, and downtime is cut out of them. For example, the period (0, 100) with the
downtime (20, 50) becomes (0, 20) and (50, 100), and `active_us` falls by 30. Cutting out the same downtime twice
changes nothing.
"""

from collections.abc import Sequence
from typing import TypeAlias

from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.state import RunState
from osprotocol._values.json import decode, encode
from osprotocol.protocol.run import RunStatus

Period: TypeAlias = tuple[int, int]
"""The instants at which a period begins and ends."""
_MAX_STORED_PERIODS = 16
"""Bounds the size of a row. The longest periods are stored; downtime in the others can no longer be discounted."""


def has_plain_timeout(state: RunState) -> bool:
    """Return whether a run has a timeout on the active clock."""
    policy = parse_policy(state.policy)
    return policy.timeout_ms is not None and policy.timeout_clock == "active"


def is_timed(state: RunState) -> bool:
    """Return whether the run or one of its ancestors has a plain timeout, which then depends on the run's children."""
    return bool(state.has_timed_ancestor) or has_plain_timeout(state)


def may_count_downtime(state: RunState) -> bool:
    """Return whether a run has a plain timeout, and has waited for children in this attempt."""
    has_waited = state.children_moving > 0 or state.active_periods is not None
    return has_waited and state.attempt_at is not None and has_plain_timeout(state)


def update_active_clock(state: RunState, before: RunState | None, status: RunStatus, now: int) -> None:
    """Start or stop the clock at the end of a transition from the state `before` to the new `status`."""
    should_run = (
        status is RunStatus.IN_PROGRESS
        # `attempt_at` is None between attempts.
        and state.attempt_at is not None
        # A run that is woken and has no owner is waiting for a worker.
        and not (state.owner is None and state.wake)
        # A parked parent whose children are all paused is waiting for a person.
        and not (state.owner is None and state.children_paused_at)
        # A pause is settled once the run has stopped executing.
        and state.pause_settled_at is None
    )
    if state.active_since is None:
        if should_run:
            state.active_since = now
    elif should_run:
        return
    # This inlines `stop_active_clock` for speed, since every run ends here. No periods need to be stored: the default
    # policy has no timeout, and the time of an ended run is never corrected.
    elif state.policy == "{}" or state.ended_at is not None:
        state.active_us += max(0, now - state.active_since)
        state.active_since = None
    else:
        stop_active_clock(state, now, before)


def stop_active_clock(state: RunState, at: int, before: RunState | None = None) -> None:
    """Stop the clock as of `at` if it is running, and store the counted period if downtime may affect it.

    `before` is the state before the transition. It decides whether the period is stored, because the clock ran in that
    state. None means that `state` has not changed since.
    """
    if state.active_since is None:
        return
    ran_in = before or state
    if may_count_downtime(ran_in):
        _store_periods(state, [*_stored_periods(state), *_running_period(ran_in, at)])
    state.active_us += max(0, at - state.active_since)
    state.active_since = None


def counted_downtime_us(state: RunState, downtimes: Sequence[Period], now: int) -> int:
    """Return how many microseconds of the given downtimes the clock has counted."""
    if not may_count_downtime(state):
        return 0
    periods = [*_stored_periods(state), *_running_period(state, now)]
    return _total_us(periods) - _total_us(_without_downtimes(periods, downtimes))


def discount_downtime(state: RunState, downtimes: Sequence[Period], now: int) -> bool:
    """Subtract downtimes from the clock, and return whether it had counted any of them.

    This may stop the clock; `update_active_clock` restarts it at the end of the transition.
    """
    counted_us = counted_downtime_us(state, downtimes, now)
    if not counted_us:
        return False
    # Stopping the clock moves its running period into `active_us` and the stored periods, where it can be cut.
    if not _only_sleeps(state):
        stop_active_clock(state, now)
    state.active_us = max(0, state.active_us - counted_us)
    _store_periods(state, _without_downtimes(_stored_periods(state), downtimes))
    return True


def _running_period(state: RunState, until: int) -> list[Period]:
    """Return the period that the clock is counting, as a list; empty if there is none, or downtime cannot affect it."""
    if state.active_since is None or until <= state.active_since or _only_sleeps(state):
        return []
    return [(state.active_since, until)]


def _only_sleeps(state: RunState) -> bool:
    """Return whether a running clock measures a sleep or a delay, which passes without a worker as well."""
    return state.owner is None and not state.children_moving


def _stored_periods(state: RunState) -> list[Period]:
    """Return the stored periods of the current attempt."""
    began_at = state.attempt_at or 0
    return [(since, until) for since, until in decode(state.active_periods or "[]") if since >= began_at]


def _store_periods(state: RunState, periods: list[Period]) -> None:
    """Store the longest of the periods in the state."""
    longest = sorted(periods, key=lambda period: _total_us([period]))[-_MAX_STORED_PERIODS:]
    state.active_periods = encode(longest)


def _without_downtimes(periods: list[Period], downtimes: Sequence[Period]) -> list[Period]:
    """Return the parts of the periods that lie outside all downtimes."""
    for down_at, up_at in downtimes:
        earlier = [(since, min(until, down_at)) for since, until in periods if since < down_at]
        later = [(max(since, up_at), until) for since, until in periods if until > up_at]
        periods = earlier + later
    return periods


def _total_us(periods: list[Period]) -> int:
    return sum(until - since for since, until in periods)
