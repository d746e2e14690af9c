"""`Tasks`: defines a task of ours for each of Celery's, whose step lasts while Celery's pool executes it."""

from __future__ import annotations

import functools
import itertools
import logging
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from celery import states
from celery.exceptions import WorkerLostError, reraise

import osprotocol
from osprotocol import Client, Context, current_step
from osprotocol.celery._messages import BUSY, INTERRUPTED, REQUEUED, SKIPPED, THROTTLED, Hidden, name_for, title_for
from osprotocol.celery._prefetch import Prefetch
from osprotocol.celery._process import CeleryProcess, Outcome
from osprotocol.errors import EngineError, InvalidTransitionError, RecordedTraceback

BY_CELERY = "celery"
"""Who cancels the run of a task that Celery has reported as revoked."""
_DONE = "Celery reports "
_FIRST_EVENTS = 2
"""Those of a run that was started and claimed."""
_REQUEUE_S = 0.1
_SHORT_WAIT_S = 0.25
_FIRST_SLEEP_S = 5


class Throttle:
    """Keeps tasks from occupying the pool while they wait for a rate limit, which Celery itself enforces."""

    def __init__(self, per_second: float, now: float) -> None:
        self._interval_s = 1 / per_second
        self._began_at = self._free_at = self._booked_until = now

    def postpone(self, now: float, last: Outcome) -> Outcome | None:
        """Return None if a task may go to Celery, or else its turn. `last` is the previous outcome of that task.

        A task comes back before a distant turn, ever more rarely, in case a newer worker has an earlier one.
        """
        booked_at, turn = last.get("booked", now), last.get("turn", now)
        has_turn = "turn" in last and booked_at >= self._began_at
        if not has_turn or turn <= now + _SHORT_WAIT_S:
            booked_at, turn = now, max(now, self._free_at, self._booked_until)
            if (self._free_at if has_turn else turn) <= now + _SHORT_WAIT_S:
                self._free_at = max(now, self._free_at) + self._interval_s
                return None
            self._booked_until = turn + self._interval_s
        seconds = min(turn - now, max(_FIRST_SLEEP_S, now - booked_at))
        return {"state": THROTTLED, "booked": booked_at, "turn": turn, "seconds": seconds}


class Tasks:
    """The tasks of one worker.

    Args:
        celery: executes them.
        queue: is declared for them. Each run has the queue of its message.
        catch_up: passes new revocations to Celery, and returns the worker's client.
    """

    def __init__(self, celery: CeleryProcess, queue: str, catch_up: Callable[[], Awaitable[Client]]) -> None:
        self._celery, self._queue, self._catch_up = celery, queue, catch_up
        self.prefetch: Prefetch | None = None

    @property
    def names(self) -> set[str]:
        """Those that are defined."""
        return set(_deliveries)

    def define(self, celery_name: str, acks_late: bool = True, per_second: float = 0) -> None:
        """Define one."""
        name, title = name_for(celery_name), title_for(celery_name)
        throttle = Throttle(per_second, time.time()) if per_second else None
        _deliveries[name] = functools.partial(self._deliver, acks_late, throttle)
        defined = osprotocol.task(name=name, title=title, queue=self._queue, at_most_once=not acks_late)(deliver)
        defined.function = _until_settled(defined.function)

    async def _deliver(self, acks_late: bool, throttle: Throttle | None, message: str, last: Outcome) -> Any:
        """Return an outcome that completes the run as text, and any other as it is."""
        run_id, is_skipped = current_step().run_id, last.get("state") == SKIPPED
        if throttle and not is_skipped and (postponed := throttle.postpone(time.time(), last)):
            return postponed | {"run": run_id}
        client = await self._catch_up()
        if is_skipped:
            outcome = await self._celery.ask("skip", message, last["value"])
        else:
            is_redelivered = last.get("state") == REQUEUED or (acks_late and await _has_lost_worker(client, run_id))
            outcome = await self._celery.ask("deliver", message, is_redelivered)
        if outcome["state"] == INTERRUPTED:  # raised during a shutdown, it leaves the step to the next worker
            raise WorkerLostError(outcome["text"])
        if self.prefetch is not None:
            self.prefetch.count(has_begun=outcome["state"] != BUSY)
        if outcome["state"] == states.REVOKED:
            with suppress(InvalidTransitionError, EngineError):  # its result then says that it was revoked
                await (await client.get(run_id)).cancel(outcome["text"], by=BY_CELERY)
        if outcome["state"] in (states.SUCCESS, states.RETRY, states.IGNORED):
            return _DONE + ": ".join(outcome.values())
        return outcome | {"run": run_id}


_deliveries: dict[str, Callable[[str, Outcome], Awaitable[Any]]] = {}
"""By the name of the task. What a closure holds would count as an argument of the step."""


def deliver(args: str, kwargs: str, message: Hidden, *, after: Outcome | None = None) -> Any:
    """A Celery task. Send it with Celery."""
    # Not `async`: a sync step needs one of the worker's slots, and keeps it until the coroutine has ended.
    return _deliveries[current_step().name](message, after or {})


def is_not_logged_by_celery(record: logging.LogRecord) -> bool:
    """A filter that keeps the failures of tasks out of our log. Celery logs them, by its own rules."""
    about = vars(record)
    return not (about.get("workflow") in _deliveries and about.get("error_type") and about.get("step") is None)


async def _has_lost_worker(client: Client, run_id: str) -> bool:
    """Return whether a run may have been delivered to a worker that is gone."""
    with suppress(EngineError):
        run = await client.get(run_id)
        if (last := run.snapshot.event) <= _FIRST_EVENTS:
            return False
        claims = 0  # since the last outcome
        async for event in run.events():
            claims = 0 if event.type == "step.completed" else claims + (event.type == "run.claimed")
            if claims > 1 or event.number >= last:
                return claims > 1
    return True


def _until_settled(run_step: Callable[..., Any]) -> Callable[..., Any]:
    """Repeat the step of a task until its message has an outcome.

    The step returns a failure instead of raising it: one that raises during a shutdown would count as interrupted.
    """

    @functools.wraps(run_step)
    async def run(ctx: Context, /, *args: Any, **kwargs: Any) -> Any:
        outcome = await run_step(ctx, *args, **kwargs)
        for number in itertools.count(1):
            if isinstance(outcome, str) and outcome.startswith(_DONE):
                return outcome.removeprefix(_DONE)
            if not (isinstance(outcome, dict) and {"state", "run"} <= outcome.keys()):
                outcome = {"state": SKIPPED, "value": outcome}  # a person's answer
            elif outcome["state"] in (REQUEUED, THROTTLED):
                await ctx.sleep(outcome.get("seconds", min(number * _REQUEUE_S, 60)))
            elif outcome["state"] != BUSY and outcome["run"] == ctx.id:  # not that of a run which this one retries
                break
            outcome = await run_step(ctx, *args, **kwargs | {"after": outcome | {"number": number}})
        if outcome["state"] == states.FAILURE:
            _raise(outcome)
        return outcome

    return run


def _raise(outcome: Outcome) -> None:
    """Raise an exception with the name, text and traceback of a task's own."""
    kind = type(outcome["error"], (Exception,), {"__module__": "builtins"})
    error = kind(outcome.get("text", ""))
    error.__cause__ = RecordedTraceback(outcome["traceback"]) if "traceback" in outcome else None
    reraise(kind, error)  # a traceback with only our frames is not recorded
