"""Defines a task of this library for each Celery task. Its step lasts while Celery's pool executes the task.

The step, `deliver`, hands the run's message to Celery's worker (`_process.py`) and returns the outcome of that
delivery. The work is in `BridgeTasks._deliver`. Some outcomes are not final, so `_until_settled` repeats the step:

    BUSY                the pool had no free slot; repeated at once
    REQUEUED            Celery rejected the message with ``requeue=True``; repeated after a delay
    THROTTLED           the task must wait for its rate limit; repeated after a sleep
    SKIPPED             a person has supplied the result; repeated at once, so that Celery reports it

An outcome is a dict. Outcomes are stored in the journal, so their keys must not change:

    state               always: one of Celery's task states, or one from `_messages.py`
    text                the task's result, or the text of its error, if there is any
    error, traceback    for `FAILURE`: the exception's class name, and its traceback if there is one
    booked, turn        for `THROTTLED`: when the task booked its turn, and the time of that turn; see `Throttle`
    seconds             for `THROTTLED`: how long the run sleeps before it repeats the step
    value               for `SKIPPED`: the result that a person has supplied
    run                 except for `SKIPPED`: the id of the run whose step produced the outcome
    number              once the outcome is passed to the next step: which repetition that is, from 1
"""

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
"""The actor that is recorded when a run is cancelled because Celery has reported its task as revoked."""
_COMPLETED_PREFIX = "Celery reports "
"""The prefix of a step result that completes the run, as in ``Celery reports SUCCESS: 42``."""
_EVENTS_AT_FIRST_CLAIM = 2
"""The number of events of a run that was started and then claimed once."""
_REQUEUE_BACKOFF_S = 0.1
"""How much longer a requeued message waits with each repetition."""
_MAX_REQUEUE_DELAY_S = 60
_SHORT_WAIT_S = 0.25
"""A task whose turn is at most this far away goes to Celery at once, and waits there."""
_FIRST_SLEEP_S = 5
"""How long a throttled task sleeps at first, unless its turn comes sooner."""


class Throttle:
    """Spaces out the deliveries of one Celery task that has a rate limit.

    Celery enforces the limit itself, but a task that waited there would occupy one of the worker's threads. So each
    task that cannot begin soon books a turn, which is a time to come back, and its run sleeps. All times are Unix
    timestamps.

    Attributes:
        _created_at: when this throttle was created. Earlier bookings were made by another worker.
        _free_at: when the rate limit allows the next task.
        _booked_until: the first turn that no sleeping task has booked.
    """

    def __init__(self, per_second: float, now: float) -> None:
        self._interval_s = 1 / per_second
        self._created_at = self._free_at = self._booked_until = now

    def postpone(self, now: float, previous: Outcome) -> Outcome | None:
        """Reserve a task's place, and return None if the task may go to Celery now, or else a `THROTTLED` outcome.

        `previous` is the outcome of the same run's previous step, or empty. For example, at one task per second, three
        tasks arrive at time 0. The first may go, and the others book the turns 1 and 2. A fourth that arrives at time 1
        books turn 3, behind them.
        """
        soon = now + _SHORT_WAIT_S
        booked_at = previous.get("booked", now)
        # A turn that another worker has booked does not count here.
        has_turn = "turn" in previous and booked_at >= self._created_at
        if has_turn and previous["turn"] > soon:
            return _throttled(now, booked_at=booked_at, turn=previous["turn"])

        first_free_turn = max(now, self._free_at, self._booked_until)
        # A task whose turn has come waits only for the rate limit. A new task also waits for all booked turns.
        may_begin_at = self._free_at if has_turn else first_free_turn
        if may_begin_at <= soon:
            self._free_at = max(now, self._free_at) + self._interval_s
            return None

        self._booked_until = first_free_turn + self._interval_s
        return _throttled(now, booked_at=now, turn=first_free_turn)


def _throttled(now: float, *, booked_at: float, turn: float) -> Outcome:
    """Return the outcome of a task that must wait for its turn.

    The task wakes before a distant turn, in case a newer worker can offer an earlier one. It sleeps as long as it has
    waited so far, so it wakes 5, 10, 20 and 40 seconds after the booking, and so on.
    """
    longest_sleep_s = max(_FIRST_SLEEP_S, now - booked_at)
    return {"state": THROTTLED, "booked": booked_at, "turn": turn, "seconds": min(turn - now, longest_sleep_s)}


class BridgeTasks:
    """Defines the tasks through which one worker delivers messages to Celery.

    Args:
        celery: the process that executes the Celery tasks.
        queue: the queue with which the tasks are declared. Each run overrides it with the queue of its message.
        catch_up: passes new revocations to Celery, and returns the worker's client.

    Attributes:
        prefetch: counts the outcomes in order to detect a burst. `_bridge.py` sets it if the pool allows prefetching.
    """

    def __init__(self, celery: CeleryProcess, queue: str, catch_up: Callable[[], Awaitable[Client]]) -> None:
        self._celery, self._queue, self._catch_up = celery, queue, catch_up
        self.prefetch: Prefetch | None = None

    @property
    def names(self) -> set[str]:
        """The names of the tasks that have been defined, as `name_for` spells them."""
        return set(_deliveries)

    def define(self, celery_name: str, acks_late: bool = True, per_second: float = 0) -> None:
        """Define the task that delivers the messages of one Celery task.

        Args:
            celery_name: Celery's name of the task.
            acks_late: whether the task may run again after a crash. If not, its step is ``at_most_once``.
            per_second: the task's rate limit, or 0 for none.
        """
        name, title = name_for(celery_name), title_for(celery_name)
        throttle = Throttle(per_second, time.time()) if per_second else None
        _deliveries[name] = functools.partial(self._deliver, acks_late, throttle)
        defined = osprotocol.task(name=name, title=title, queue=self._queue, at_most_once=not acks_late)(deliver)
        # ``@task`` has generated a workflow function that executes the step once. Make it repeat the step.
        defined.function = _until_settled(defined.function)

    async def _deliver(self, acks_late: bool, throttle: Throttle | None, message: str, previous: Outcome) -> Any:
        """Deliver a message once, and return the result of the step. `previous` is the previous outcome, or empty.

        The result is text that begins with `_COMPLETED_PREFIX` if it completes the run, and otherwise the outcome.
        Celery's `RETRY` completes the run too, because a retry is a new message and so a new run.
        """
        run_id = current_step().run_id
        is_skipped = previous.get("state") == SKIPPED
        if throttle and not is_skipped:
            postponed = throttle.postpone(time.time(), previous)
            if postponed is not None:
                return postponed | {"run": run_id}
        # Pass new revocations to Celery first, so that it does not begin a revoked task.
        client = await self._catch_up()
        if is_skipped:
            # `call` invokes the method of that name of `Consumer` in `_consumer.py`, and waits for the outcome.
            outcome = await self._celery.call("skip", message, previous["value"])
        else:
            was_requeued = previous.get("state") == REQUEUED
            is_redelivered = was_requeued or (acks_late and await _has_lost_worker(client, run_id))
            outcome = await self._celery.call("deliver", message, is_redelivered)
        if outcome["state"] == INTERRUPTED:  # A step that raises during a shutdown is left to the next worker.
            raise WorkerLostError(outcome["text"])
        if self.prefetch is not None:
            self.prefetch.count(has_begun=outcome["state"] != BUSY)
        if outcome["state"] == states.REVOKED:
            # If the cancel fails, the run completes with a result that says that the task was revoked.
            with suppress(InvalidTransitionError, EngineError):
                await (await client.get(run_id)).cancel(outcome["text"], by=BY_CELERY)
        if outcome["state"] in (states.SUCCESS, states.RETRY, states.IGNORED):
            # Such an outcome has only its state and perhaps a text, in this order.
            return _COMPLETED_PREFIX + ": ".join(outcome.values())
        return outcome | {"run": run_id}


_deliveries: dict[str, Callable[[str, Outcome], Awaitable[Any]]] = {}
"""The function that delivers each task's messages, by task name.

This is a global because the variables of a closure would count as arguments of the step.
"""


def deliver(args: str, kwargs: str, message: Hidden, *, after: Outcome | None = None) -> Any:
    """A Celery task. Send it with Celery."""
    # The docstring above is the task's description for users. `args` and `kwargs` only show the call to people, and
    # `after` is the outcome of the previous step.
    # This function is deliberately not `async`, although it returns a coroutine. A sync step needs one of the worker's
    # thread slots, and keeps the slot until the coroutine has ended.
    return _deliveries[current_step().name](message, after or {})


def is_not_logged_by_celery(record: logging.LogRecord) -> bool:
    """Return False for a log record about the failed run of a Celery task, since Celery logs those by its own rules.

    `_bridge.py` installs this as a filter of this library's logger.
    """
    fields = vars(record)
    is_about_celery_task = fields.get("workflow") in _deliveries
    # A log record with an error but no step is about the run as a whole.
    is_about_failed_run = fields.get("error_type") and fields.get("step") is None
    return not (is_about_celery_task and is_about_failed_run)


async def _has_lost_worker(client: Client, run_id: str) -> bool:
    """Return whether a run's message may already have been delivered to a worker that is gone.

    That is so if the run was claimed more than once since its last completed step. If the events cannot be read, the
    answer is True. The answer becomes the message's flag `redelivered`.
    """
    with suppress(EngineError):
        run = await client.get(run_id)
        # `snapshot.event` is the number of the run's newest event. In the usual case, no events need to be read.
        if (last_event_number := run.snapshot.event) <= _EVENTS_AT_FIRST_CLAIM:
            return False
        claims = 0  # Counts the claims since the last completed step.
        async for event in run.events():
            if event.type == "step.completed":
                claims = 0
            elif event.type == "run.claimed":
                claims += 1
            if claims > 1:
                return True
            if event.number >= last_event_number:
                return False
    return True


def _until_settled(run_step: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a task's workflow function so that it repeats the step until the message has a final outcome.

    `run_step` is the function that ``@task`` has generated, which executes the step once. The step returns a failure
    instead of raising it, because a step that raises during a shutdown would count as interrupted. The wrapper raises
    it instead.
    """

    @functools.wraps(run_step)
    async def run(ctx: Context, /, *args: Any, **kwargs: Any) -> Any:
        outcome = await run_step(ctx, *args, **kwargs)
        for number in itertools.count(1):
            if isinstance(outcome, str) and outcome.startswith(_COMPLETED_PREFIX):
                return outcome.removeprefix(_COMPLETED_PREFIX)
            if not _is_outcome(outcome):
                # The step did not return this value: a person has skipped the step and supplied it.
                outcome = {"state": SKIPPED, "value": outcome}
            elif outcome["state"] in (REQUEUED, THROTTLED):
                requeue_delay_s = min(number * _REQUEUE_BACKOFF_S, _MAX_REQUEUE_DELAY_S)
                await ctx.sleep(outcome.get("seconds", requeue_delay_s))
            elif _is_final(outcome, ctx.id):
                break
            previous = outcome | {"number": number}
            outcome = await run_step(ctx, *args, **kwargs | {"after": previous})
        if outcome["state"] == states.FAILURE:
            _raise_task_error(outcome)
        return outcome

    return run


def _is_outcome(step_result: Any) -> bool:
    """Return whether a step's result is an outcome from `BridgeTasks._deliver`, and not a value from a person."""
    return isinstance(step_result, dict) and "state" in step_result and "run" in step_result


def _is_final(outcome: Outcome, run_id: str) -> bool:
    """Return whether an outcome that needs no sleep ends the run. Otherwise the step is repeated at once."""
    # A retry of a run replays the outcome of the failed run, and must deliver the message again.
    is_inherited = outcome["run"] != run_id
    return outcome["state"] != BUSY and not is_inherited


def _raise_task_error(outcome: Outcome) -> None:
    """Raise an exception with the class name, text and traceback of the Celery task's exception."""
    error_class = type(outcome["error"], (Exception,), {"__module__": "builtins"})
    error = error_class(outcome.get("text", ""))
    error.__cause__ = RecordedTraceback(outcome["traceback"]) if "traceback" in outcome else None
    # Raise from inside Celery's `reraise`, because a traceback that has only this library's frames is not recorded.
    reraise(error_class, error)
