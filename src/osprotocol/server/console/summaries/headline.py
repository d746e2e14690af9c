"""Words the headline of a run's page, such as "Waiting for 1 more approval, 3 h". Pure.

The headline says what the run is doing or waiting for, since when, and what happens when a wait expires. Several states
can apply at once, and the order of the checks in `headline` decides which of them leads. The *bars* of a `Timeline` are
the run's operations.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from osprotocol._text.format import NEARLY, count, listed, rough
from osprotocol._text.status import (
    NEEDS_DEVELOPER,
    describe_wait,
    failed_try,
    is_pause,
    is_rolling_back,
    limit_waits,
    missing_answers,
    next_try_of,
    own_pause,
    with_reason,
)
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting
from osprotocol.server.console.timelines.timeline import Timeline

_MAX_SEARCHED_BARS = 50


@dataclass(frozen=True, slots=True)
class Headline:
    """The text at the top of a run's page.

    Attributes:
        text: the main sentence; "" if other parts of the page cover the run's state.
        more: further sentences below it.
    """

    text: str
    more: tuple[str, ...] = ()


def headline(run: RunSnapshot, requests: Sequence[Request], timeline: Timeline, now: datetime) -> Headline:
    """Return the headline of a run.

    The first state that applies leads: damaged, ended, cancelling, paused, stuck, retrying, pending, waiting, working.
    From cancelling on, except for a pending run, what the run waits for follows in `Headline.more`.

    Args:
        run: the run's current snapshot.
        requests: the run's open requests.
        timeline: the run's history.
        now: the reference time for durations such as "3 h".
    """
    if run.damaged:
        return Headline(f"Damaged: {run.damaged}")
    if run.status is RunStatus.CANCELLED:
        by = f" by {run.cancelled_by}" if run.cancelled_by else ""
        return Headline(with_reason(f"Cancelled{by}", run.cancel_reason))
    if run.status.is_final:
        return Headline("")  # a failure has its own card, and the timeline shows the duration
    wait_sentences = (*_waiting_sentences(run, requests, now), *_limit_sentences(run, now))
    if run.cancelling:
        return _cancelling(run, wait_sentences, now)
    # The pause of this run itself, as opposed to that of a child run.
    pause = own_pause(run)
    if pause is not None:
        return _paused(pause, timeline, wait_sentences, now)
    # `stuck` is a text that says why the run does not continue. `is_pause` recognizes the text about a paused queue or
    # workflow.
    if run.stuck:
        return Headline(
            "Waiting for a pause to end" if is_pause(run.stuck) else "This run is stuck", (run.stuck, *wait_sentences)
        )
    # A step or an attempt has failed, and the run waits for the next try.
    if run.retrying is not None:
        failure_text = failed_try(run.retrying)
        next_try_text = next_try_of(run, now)
        return Headline(f"Retrying, {next_try_text}", (failure_text[0].upper() + failure_text[1:], *wait_sentences))
    if run.status is RunStatus.PENDING:
        return Headline(_pending(run, now))
    only_waits_for_limit = limit_waits(run) and not timeline.running_steps
    if run.status is RunStatus.AWAITING or only_waits_for_limit:
        return Headline(wait_sentences[0], wait_sentences[1:]) if wait_sentences else Headline("Waiting for a person")
    return Headline(_working(run, timeline, now), wait_sentences)


def _cancelling(run: RunSnapshot, wait_sentences: tuple[str, ...], now: datetime) -> Headline:
    """Return the headline of a run that is being cancelled, with what its cleanup or rollback waits for."""
    details = (run.stuck, *wait_sentences) if run.stuck else wait_sentences
    if is_rolling_back(run) and run.retrying is not None:
        details += (f"Retrying, {next_try_of(run, now)}; {failed_try(run.retrying)}",)
    by = f", requested by {run.cancelled_by}" if run.cancelled_by else ""
    return Headline(with_reason(f"Cancelling{by}", run.cancel_reason), details or ("Its cleanup is running.",))


def _pending(run: RunSnapshot, now: datetime) -> str:
    """Return the headline of a run that has not begun: it waits for its start time, a slot or a worker."""
    if run.start_at is not None:
        return f"Starts {_time_until(run.start_at, now)}"
    # "place" is the stored name of a wait for a slot under a concurrency limit.
    slot_wait = next((wait for wait in run.waiting_on if wait.kind == "place"), None)
    awaited_text = "a worker" if slot_wait is None else describe_wait(slot_wait)
    return f"Waiting for {awaited_text}, {rough(now - run.created_at)}"


def _working(run: RunSnapshot, timeline: Timeline, now: datetime) -> str:
    """Return the headline of a run in progress: between two attempts, executing steps, or sleeping."""
    last_attempt = timeline.attempts[-1] if timeline.attempts else None
    # The run has not ended, so its last attempt has failed. The `name` of an attempt's span is its number.
    if last_attempt is not None and last_attempt.ended_at is not None:
        return f"Waiting for attempt {run.attempt + 1}; attempt {last_attempt.name} failed: {last_attempt.reason}"
    # Only the newest bars are searched, so that the cost does not grow with the length of the run.
    is_sleeping = any(bar.kind == "sleep" and bar.ended_at is None for bar in timeline.bars[-_MAX_SEARCHED_BARS:])
    activity = "Sleeping" if is_sleeping and run.worker is None else "Working"
    attempt_suffix = f", attempt {run.attempt}" if run.attempt > 1 else ""
    since = last_attempt.started_at if last_attempt is not None else run.created_at
    running_steps = list(timeline.running_steps.values())
    if running_steps:
        names = listed(list(dict.fromkeys(bar.name for bar in running_steps)))
        return f"Working on {names}{attempt_suffix}, {rough(now - min(bar.started_at for bar in running_steps))}"
    return f"{activity}{attempt_suffix}, {rough(now - since)}"


def _paused(pause: Waiting, timeline: Timeline, wait_sentences: tuple[str, ...], now: datetime) -> Headline:
    """Return the headline of a paused run. A pause is `settled` once the running steps have finished."""
    # The `name` of a pause's span is who paused the run, and `pause.prompt` is the reason that they gave.
    by = f" by {timeline.pause.name}" if timeline.pause is not None and timeline.pause.name else ""
    state_text = "Paused" if pause.settled else "Pausing, requested"
    finishing = () if pause.settled else ("Running steps finish first, and nothing new starts.",)
    return Headline(
        with_reason(f"{state_text}{by}, {rough(now - pause.since)}", pause.prompt), (*finishing, *wait_sentences)
    )


def _waiting_sentences(run: RunSnapshot, requests: Sequence[Request], now: datetime) -> tuple[str, ...]:
    """Return sentences about the awaited messages and answers. The first one states what is missing."""
    sentences: list[str] = []
    for wait in run.waiting_on:
        # A wait with a `run_id` belongs to a child run. Those are summed up in one sentence below.
        if wait.kind == "message" and wait.run_id is None:
            sentences.append(f"Waiting for {describe_wait(wait)} with key {wait.key}, {rough(now - wait.since)}")
            if wait.until is not None:
                sentences.append(f"Expires {_time_until(wait.until, now)}. Without a message: an error in the run.")
    # A child that is paused, or waits for a slot under a limit ("place"), needs no answer.
    child_waits = [wait for wait in run.waiting_on if wait.run_id is not None and wait.kind not in ("paused", "place")]
    if len(requests) == 1:
        sentences += [request_wait_text(requests[0], now), *expiry_sentences(requests[0], now)]
    elif requests:
        oldest = min(request.opened_at for request in requests)
        sentences.append(f"Waiting for {count(len(requests), 'answer')}, the oldest for {rough(now - oldest)}")
        expiries = [request.expires_at for request in requests if request.expires_at is not None]
        if expiries:
            sentences.append(f"The first request expires {_time_until(min(expiries), now)}.")
    if child_waits:
        oldest = min(wait.since for wait in child_waits)
        runs = count(len({wait.run_id for wait in child_waits}), "child run")
        sentences.append(f"Waiting for {count(len(child_waits), 'answer')} in {runs}, {rough(now - oldest)}")
    return tuple(sentences)


def _limit_sentences(run: RunSnapshot, now: datetime) -> list[str]:
    """Return sentences about the concurrency or rate limits that the run's steps wait for."""
    sentences: list[str] = []
    for wait in limit_waits(run):
        sentences.append(f"Waiting for {describe_wait(wait)}, {rough(now - wait.since)}")
        if wait.until is not None:
            sentences.append(f"A step has paused this limit. The pause ends {_time_until(wait.until, now)}.")
    return sentences


def request_wait_text(request: Request, now: datetime) -> str:
    """Return what a request is waiting for: ``Waiting for 1 more approval, 3 h``."""
    if request.kind == "attention":
        return f"Stopped: {NEEDS_DEVELOPER}, {rough(now - request.opened_at)}"
    return f"Waiting for {missing_answers(request)}, {rough(now - request.opened_at)}"


def expiry_sentences(request: Request, now: datetime) -> tuple[str, ...]:
    """Return the sentence on what happens when a request expires; none if it never expires."""
    if request.expires_at is None:
        return ()
    if request.kind == "approval":
        verdict = "approved" if request.auto_approve_on_timeout else "rejected"
    else:
        verdict = "an error in the run"
    return (f"Expires {_time_until(request.expires_at, now)}. Without an answer: {verdict}.",)


def _time_until(moment: datetime, now: datetime) -> str:
    """Return a text such as ``in 3 d``, or ``now`` for the past. `NEARLY` rounds just under three days up to three."""
    return f"in {rough(moment - now, NEARLY)}" if moment > now else "now"
