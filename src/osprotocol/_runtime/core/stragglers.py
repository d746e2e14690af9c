"""Stopped work that has not ended: threads, child runs and hosted operations. What succeeds it waits for it.

The code gets its cancel or its timeout at once, as it does in a replay. Only the start of its next operation waits.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol

from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.positions import groups_around, is_beside
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.signals import Unwind

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._runtime.core.slots import Slots

_NEVER_US = 365 * 86_400 * US_PER_S


@dataclass(eq=False, slots=True)
class Straggler:
    """One operation that was stopped and has not ended.

    Attributes:
        what: the operation in words; for one that keeps a slot, the name of its step.
        until: when its successors begin anyway; None for never.
        keeps_slot: it is a thread of a run with a concurrency limit.
    """

    position: str
    what: str
    until: int | None = None
    is_thread: bool = False
    keeps_slot: bool = False
    waits: list[Wait] = field(default_factory=list)


def has_concurrency_limit(attempt: Attempt) -> bool:
    """Return whether the run, or a run above it, holds a slot that other runs may wait for."""
    state: RunState | None = attempt.state
    with suppress(Unwind):  # the store has failed, so the run is no longer ours
        while state is not None:
            quota = None if state.line is None else parse_policy(state.policy).quota
            if quota is not None and quota.runs is not None:
                return True
            state = None if state.parent is None else attempt.read(attempt.worker.store.here.load, state.parent)
    return False


def cleanup_us(attempt: Attempt) -> int:
    """Return the time that a run has for its cleanup."""
    return parse_policy(attempt.state.policy).graceful_timeout_ms * US_PER_MS


def add_thread(attempt: Attempt, position: str, step: str, ended: asyncio.Future[Any]) -> None:
    """Wait for the thread of a step: until it ends under a concurrency limit, and else for the cleanup time."""
    if has_concurrency_limit(attempt):
        straggler = Straggler(position, step, is_thread=True, keeps_slot=True)
    else:
        time_us = cleanup_us(attempt)
        straggler = Straggler(position, f"step {step}", attempt.worker.clock.now() + time_us, is_thread=True)
        # A virtual clock stands still while the attempt is busy.
        timer = attempt.loop.call_later(time_us / US_PER_S, _give_up, attempt, straggler)
        ended.add_done_callback(lambda _: timer.cancel())
    attempt.stragglers[straggler] = None
    attempt.busy += 1  # only this process can tell when it ends
    ended.add_done_callback(lambda _: remove(attempt, straggler))
    if straggler.keeps_slot:
        _record_wait(attempt)


def add_child(attempt: Attempt, position: str, name: str) -> None:
    """Wait for a child run that was cancelled with its parent, for the cleanup time."""
    if attempt.state.children_moving + attempt.state.children_waiting == 0 or position in attempt.replay.answered:
        return
    since = attempt.replay.cancelled_at or attempt.worker.clock.now()
    straggler = Straggler(position, f"child run {name}", since + cleanup_us(attempt))
    attempt.stragglers[straggler] = None
    # It is also called when the child's cleanup is held.
    attempt.answers[position] = lambda _: remove(attempt, straggler) if position in attempt.replay.answered else None


def remove(attempt: Attempt, straggler: Straggler) -> None:
    """Let the successors of a straggler begin."""
    if straggler not in attempt.stragglers or attempt.unwinding:
        return
    del attempt.stragglers[straggler]
    attempt.busy -= straggler.is_thread
    if straggler.keeps_slot or (straggler.waits and attempt.cancel_delivered and not attempt.stragglers):
        _record_wait(attempt)
    for wait in straggler.waits:
        attempt.activate()
        attempt.resolve(wait)
    attempt.pump()


def _give_up(attempt: Attempt, straggler: Straggler) -> None:
    if straggler in attempt.stragglers and straggler.waits and not attempt.unwinding:
        text = f"{straggler.what} was stopped, but has not ended within the cleanup time, so it may outlast its cleanup"
        attempt.worker.warn_once(attempt, f"{text}; allow more time with Cancel(graceful_timeout_ms=...)")
    remove(attempt, straggler)


def _record_wait(attempt: Attempt) -> None:
    step = next((one.what for one in attempt.stragglers if one.keeps_slot), None)
    until = max((one.until or 0 for one in attempt.stragglers), default=0)
    attempt.out.send(c.AwaitStopped(attempt.epoch, step, until))


@contextmanager
def cleanup_clock_stopped(attempt: Attempt, slots: Slots) -> Iterator[None]:
    """Keep the wait for a thread or process that other runs have from using up the time for a cleanup."""
    stops = attempt.cancel_delivered and not (
        attempt.stragglers or slots.has_waiting(attempt) or attempt.worker.running.of(attempt.key)
    )
    if stops:
        attempt.out.send(c.AwaitStopped(attempt.epoch, None, attempt.worker.clock.now() + _NEVER_US))
    try:
        yield
    finally:
        if stops and not attempt.unwinding:
            _record_wait(attempt)


class Draining(Protocol):
    """An operation that continues by itself, and is awaited even after its branch was stopped."""

    def withdraw(self) -> None:
        """End the operation, whose outcome is no longer needed."""


def predecessor_of(attempt: Attempt, branch: Branch) -> Straggler | None:
    """Return a straggler that the next operation of a branch has to wait for."""
    position, stragglers = branch.position, attempt.stragglers
    # The cleanup inside a straggler waits only for what is inside it too, or two would wait for each other.
    stopped = {one.position for one in stragglers} if "." in position else ()
    scope = next((f"{group}." for group in groups_around(position) if group in stopped), "")
    found = (one for one in stragglers if one.position.startswith(scope) and not is_beside(position, one.position))
    return next((one for one in found if one.is_thread or one.position != position), None)


async def wait_for(attempt: Attempt, branch: Branch, straggler: Straggler) -> None:
    """Suspend a branch until a straggler has ended, or its time is up."""
    wait, until = Wait(loop=attempt.loop), straggler.until
    straggler.waits.append(wait)
    if until is not None:
        attempt.agenda.add_timer(until, attempt.state.paused_us, attempt.seen + 1, branch, wait)
        if attempt.cancel_delivered and until > attempt.replay.awaited_until:
            attempt.replay.awaited_until = max(one.until or 0 for one in attempt.stragglers)
            _record_wait(attempt)
    await attempt.wait_on(branch, wait)
    _give_up(attempt, straggler)


async def wait_before_end(attempt: Attempt, root: Branch) -> None:
    """Wait for the stragglers whose successor is in another run: the next in line, or the parent's cleanup."""
    is_awaited = attempt.cancel_delivered and (attempt.state.parent is not None or has_concurrency_limit(attempt))
    while straggler := next((one for one in attempt.stragglers if one.keeps_slot or is_awaited), None):
        try:
            await wait_for(attempt, root, straggler)
        except asyncio.CancelledError:
            if attempt.unwinding or not attempt.cancel_delivered:
                raise


async def outlast_threads(attempt: Attempt) -> None:
    """Before a run under a concurrency limit times out, start nothing more, and wait until its threads have ended."""
    attempt.out.require_format(STABLE_REPLAY)
    attempt.out.send(c.PassTimeout(attempt.epoch))
    for step in attempt.worker.running.of(attempt.key):
        step.cancelled.set()
    known = {one.position for one in attempt.stragglers}
    for ended, (name, position) in attempt.threads.items():
        if position not in known:
            add_thread(attempt, position, name, ended)
    root = None if attempt.root is None else attempt.root.task
    while attempt.threads and root is not None and not root.done():
        await asyncio.wait((*attempt.threads, root), return_when=asyncio.FIRST_COMPLETED)
