"""A run in words: what it is doing, who has to act, since when, and what happens if nobody does. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from osprotocol._text.format import NEARLY, count, listed, rough
from osprotocol._text.status import NEEDS_DEVELOPER, awaited, missing_answers, own_pause, with_reason
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting
from osprotocol.server.console.timelines.timeline import Timeline


@dataclass(frozen=True, slots=True)
class Headline:
    """What stands over a run.

    Attributes:
        text: the sentence; "" where the page has more to say.
        more: sentences below it.
    """

    text: str
    more: tuple[str, ...] = ()


def headline(run: RunSnapshot, requests: Sequence[Request], timeline: Timeline, now: datetime) -> Headline:
    """The run in words.

    Args:
        run: where it stands.
        requests: its open requests.
        timeline: what happened.
        now: what "3 h" counts from.
    """
    if run.damaged:
        return Headline(f"Damaged: {run.damaged}")
    if run.status is RunStatus.CANCELLED:
        by = f" by {run.cancelled_by}" if run.cancelled_by else ""
        return Headline(with_reason(f"Cancelled{by}", run.cancel_reason))
    if run.status.is_final:
        return Headline("")  # a failure has a card, and the timeline says how long it took
    more = _asked(run, requests, now)
    if run.cancelling:
        by = f", requested by {run.cancelled_by}" if run.cancelled_by else ""
        return Headline(with_reason(f"Cancelling{by}", run.cancel_reason), ("Its cleanup is running.",))
    pause = own_pause(run)
    if pause is not None:
        return _paused(pause, timeline, more, now)
    if run.stuck:
        return Headline("This run is stuck", (run.stuck, *more))
    if run.status is RunStatus.PENDING:
        return Headline(_pending(run, now))
    if run.status is RunStatus.AWAITING:
        return Headline(more[0], more[1:]) if more else Headline("Waiting for a person")
    return Headline(_working(run, timeline, now), more)


def _pending(run: RunSnapshot, now: datetime) -> str:
    if run.start_at is not None:
        return f"Starts {_in(run.start_at, now)}"
    place = next((wait for wait in run.waiting_on if wait.kind == "place"), None)
    what = "a worker" if place is None else awaited(place)
    return f"Waiting for {what}, {rough(now - run.created_at)}"


def _working(run: RunSnapshot, timeline: Timeline, now: datetime) -> str:
    span = timeline.attempts[-1] if timeline.attempts else None
    if span is not None and span.ended_at is not None:
        return f"Waiting for attempt {run.attempt + 1}; attempt {span.name} failed: {span.why}"
    sleeping = any(bar.kind == "sleep" and bar.ended_at is None for bar in timeline.bars[-50:])
    word = "Sleeping" if sleeping and run.worker is None else "Working"
    attempt = f", attempt {run.attempt}" if run.attempt > 1 else ""
    since = span.started_at if span is not None else run.created_at
    steps = list(timeline.executing.values())
    if steps:
        names = listed(list(dict.fromkeys(bar.name for bar in steps)))
        return f"Working on {names}{attempt}, {rough(now - min(bar.started_at for bar in steps))}"
    return f"{word}{attempt}, {rough(now - since)}"


def _paused(pause: Waiting, timeline: Timeline, more: tuple[str, ...], now: datetime) -> Headline:
    by = f" by {timeline.pause.name}" if timeline.pause is not None and timeline.pause.name else ""
    word = "Paused" if pause.settled else "Pausing, requested"
    finishing = () if pause.settled else ("Running steps finish first, and nothing new starts.",)
    return Headline(with_reason(f"{word}{by}, {rough(now - pause.since)}", pause.prompt), (*finishing, *more))


def _asked(run: RunSnapshot, requests: Sequence[Request], now: datetime) -> tuple[str, ...]:
    """Sentences about the open questions, the first one about what is missing."""
    told: list[str] = []
    for wait in run.waiting_on:
        if wait.kind == "message" and wait.run_id is None:
            told.append(f"Waiting for {awaited(wait)} with key {wait.key}, {rough(now - wait.since)}")
            if wait.until is not None:
                told.append(f"Expires {_in(wait.until, now)}. Without a message: an error in the run.")
    below = [wait for wait in run.waiting_on if wait.run_id is not None and wait.kind not in ("paused", "place")]
    if len(requests) == 1:
        told += [missing(requests[0], now), *if_nobody(requests[0], now)]
    elif requests:
        oldest = min(request.opened_at for request in requests)
        told.append(f"Waiting for {count(len(requests), 'answer')}, the oldest for {rough(now - oldest)}")
        ends = [request.expires_at for request in requests if request.expires_at is not None]
        if ends:
            told.append(f"The first request expires {_in(min(ends), now)}.")
    if below:
        oldest = min(wait.since for wait in below)
        runs = count(len({wait.run_id for wait in below}), "child run")
        told.append(f"Waiting for {count(len(below), 'answer')} in {runs}, {rough(now - oldest)}")
    return tuple(told)


def missing(request: Request, now: datetime) -> str:
    """What a request lacks: ``Waiting for 1 more approval, 3 h``."""
    if request.kind == "attention":
        return f"Stopped: {NEEDS_DEVELOPER}, {rough(now - request.opened_at)}"
    return f"Waiting for {missing_answers(request)}, {rough(now - request.opened_at)}"


def if_nobody(request: Request, now: datetime) -> tuple[str, ...]:
    """What happens if nobody answers; nothing is said of a request that waits for ever."""
    if request.expires_at is None:
        return ()
    if request.kind == "approval":
        end = "approved" if request.auto_approve_on_timeout else "rejected"
    else:
        end = "an error in the run"
    return (f"Expires {_in(request.expires_at, now)}. Without an answer: {end}.",)


def _in(moment: datetime, now: datetime) -> str:
    return f"in {rough(moment - now, NEARLY)}" if moment > now else "now"
