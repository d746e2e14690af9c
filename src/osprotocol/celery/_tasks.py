"""`Tasks`: defines a task of ours for each of Celery's, whose step lasts while Celery's pool executes it."""

from __future__ import annotations

import functools
import itertools
import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from celery import states
from celery.exceptions import reraise

import osprotocol
from osprotocol import Context, blocking, current_step
from osprotocol.celery._messages import REQUEUED, THROTTLED, Hidden
from osprotocol.celery._process import CeleryProcess, Outcome
from osprotocol.errors import EngineError, InvalidTransitionError, RecordedTraceback

BY_CELERY = "celery"
"""Who cancels the run of a task that Celery has reported as revoked."""
_FIRST_EVENTS = 2
"""Those of a run that was started and claimed."""
_LOOK_S = 0.1
_SHORT_WAIT_S = 0.25
_FIRST_SLEEP_S = 5


class Throttle:
    """Keeps tasks from occupying the pool while they wait for a rate limit, which Celery itself enforces."""

    def __init__(self, per_second: float, now: float) -> None:
        self._interval_s = 1 / per_second
        self._lock = threading.Lock()
        self._began_at = self._free_at = self._booked_until = now

    def postpone(self, now: float, last: Outcome) -> Outcome | None:
        """Return None if a task may go to Celery, or else its turn. `last` is the previous outcome of that task.

        A task comes back before a distant turn, ever more rarely, in case a newer worker has an earlier one.
        """
        booked_at, turn = last.get("booked", now), last.get("turn", now)
        has_turn = "turn" in last and booked_at >= self._began_at
        if not has_turn or turn <= now + _SHORT_WAIT_S:
            with self._lock:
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
        before_delivery: is called in the step.
    """

    def __init__(self, celery: CeleryProcess, queue: str, before_delivery: Callable[[], None]) -> None:
        self._celery, self._queue, self._before_delivery = celery, queue, before_delivery
        self._names: set[str] = set()

    def filter(self, record: logging.LogRecord) -> bool:
        """Keep the failures of tasks out of our log: Celery has logged them, by its own rules."""
        about = vars(record)
        return not (about.get("workflow") in self._names and about.get("error_type") and about.get("step") is None)

    def define(self, name: str, acks_late: bool = True, per_second: float = 0) -> None:
        """Define one."""
        throttle = Throttle(per_second, time.time()) if per_second else None

        def deliver(args: str, kwargs: str, message: Hidden, *, after: Outcome | None = None) -> Any:
            """A Celery task. Send it with Celery."""
            if throttle and (postponed := throttle.postpone(time.time(), after or {})):
                return postponed
            is_requeued = after is not None and after["state"] == REQUEUED
            return self._deliver(message, is_redelivered=is_requeued or (acks_late and _has_lost_worker()))

        defined = osprotocol.task(name=name, title=name, queue=self._queue, at_most_once=not acks_late)(deliver)
        self._names.add(name)
        defined.function = _until_settled(defined.function)

    def _deliver(self, message: str, *, is_redelivered: bool) -> Outcome:
        step = current_step()
        self._before_delivery()
        number, future = self._celery.ask("deliver", message, is_redelivered)
        while not (future.done() or step.cancelled.is_set()):
            with suppress(TimeoutError):
                future.result(_LOOK_S)
        if not future.done():
            self._celery.tell("abort", number)
        outcome = future.result()
        if outcome["state"] == states.REVOKED and not step.cancelled.is_set():
            with suppress(InvalidTransitionError, EngineError):  # its result then says that it was revoked
                blocking().get(step.run_id).cancel(outcome["text"], by=BY_CELERY)
        return outcome | {"run": step.run_id} if outcome["state"] in (states.FAILURE, states.REVOKED) else outcome


def _has_lost_worker() -> bool:
    """Return whether the run of this step may have been delivered to a worker that is gone."""
    try:
        run = blocking().get(current_step().run_id)
        events = itertools.islice(run.events(), count if (count := run.snapshot.event) > _FIRST_EVENTS else 0)
        return any(event.type == "run.recovered" for event in events)
    except EngineError:
        return True


def _until_settled(run_step: Callable[..., Any]) -> Callable[..., Any]:
    """Repeat the step of a task until its message has an outcome.

    The step returns a failure instead of raising it: one that raises during a shutdown would count as interrupted.
    """

    @functools.wraps(run_step)
    async def run(ctx: Context, /, *args: Any, **kwargs: Any) -> Any:
        outcome = await run_step(ctx, *args, **kwargs)
        for number in itertools.count(1):
            if not isinstance(outcome, dict) or "state" not in outcome:
                return outcome  # a person has skipped the step
            if outcome["state"] in (REQUEUED, THROTTLED):
                await ctx.sleep(outcome.get("seconds", min(number * _LOOK_S, 60)))
            elif "run" not in outcome or outcome["run"] == ctx.id:  # otherwise a person has retried that run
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
