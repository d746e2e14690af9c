"""The rules of cleanups, after a cancel and after a timeout that ends its run.

The workflow's code says which `try` blocks it has entered and which cleanups it has reached. The steps say when they
were at work, and the events what was committed.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.state import Event
from tests.lab.sim.account import NOTICED_US
from tests.lab.sim.crossings import rules
from tests.lab.sim.crossings.checkpoints import labels_undone_by
from tests.lab.sim.crossings.runs import Asked, Run
from tests.lab.sim.crossings.undos import Effect

if TYPE_CHECKING:
    from tests.lab.sim.crossings.ledger import Ledger

_TEN_SECONDS_US = 10_000_000
"""How long a run that is not cancelled waits for a stopped thread. A stored policy has it for "no limit", too."""
_ERRORS = "SELECT message FROM logs JOIN runs ON runs.key = logs.run WHERE runs.id = ? AND level = 'error'"
_MOST_FUTILE_CLAIMS = 20
_NOT_RUN = ("`finally` blocks have not run", "no `finally` block has run")


def _limit_us(ledger: Ledger, run: Run) -> int | None:
    """Return the run's `graceful_timeout_ms`. No world draws one of ten seconds."""
    limit_us = rules.policy_of(ledger, run).graceful_timeout_ms * 1_000
    return None if limit_us == _TEN_SECONDS_US else limit_us


def _has_logged(ledger: Ledger, run: Run, *phrases: str) -> bool:
    return any(phrase in message for (message,) in ledger.world.rows(_ERRORS, run.id) for phrase in phrases)


def _is_timeout(event: Event, data: Any) -> bool:
    return event.type == "run.failed" and data["type"] == "RunTimedOutError"


def _unfinished(run: Run, labels: set[str]) -> list[str]:
    return sorted(labels - run.done.keys() - run.sagas.undone - run.failed)


# ------------------------------------------------------------------ a cleanup finishes


def wrong_event(ledger: Ledger, run: Run, event: Event, data: Any, asked: Asked | None) -> Iterator[str | None]:
    """Apply the rules that an event can break."""
    if not run.is_under_way:
        return
    match event.type:
        case "saga.rolling-back" if data["cause"] == "cut-off":  # the cleanup ends here, and only undos follow
            run.sagas.was_cut_off = True
            yield _without_limit(ledger, run, "the cleanup in a block")
            yield _skipped_refund(ledger, run)
        case "request.opened" if asked is not None and asked.reason == "undo" and asked.payload["problem"] == "overdue":
            yield _without_limit(ledger, run, asked.payload["step"])
        case "request.opened" if asked is not None and asked.kind != "attention" and "cancel.delivered" in run.seen:
            yield f"the cleanup of {run} waits for {asked.prompt}, which nobody will answer"
        case "run.claimed" if run.futile_claims > _MOST_FUTILE_CLAIMS:
            yield f"the cancelling {run} is claimed again and again, and gets no further"
        case "run.cancelled" | "run.failed" | "run.completed":
            yield _wrong_status(ledger, run, event, data)
            if (event.type == "run.cancelled" or _is_timeout(event, data)) and not run.sagas.was_cut_off:
                yield _skipped_refund(ledger, run)
                yield _cut_off_cleanup(ledger, run)
            if _is_timeout(event, data):
                yield _skipped_finally(ledger, run)


def _without_limit(ledger: Ledger, run: Run, what: str) -> str | None:
    return None if _limit_us(ledger, run) is not None else f"{what} of {run} ran out of time, and has no limit"


def _wrong_status(ledger: Ledger, run: Run, event: Event, data: Any) -> str | None:
    """A run that only its timeout has cancelled fails for that. After anybody else's cancel, it ends as cancelled."""
    if not run.is_cancelling:
        return None
    must_fail = run.last_cancel_by == "timeout" and rules.policy_of(ledger, run).on_timeout == "fail"
    if _is_timeout(event, data) if must_fail else event.type == "run.cancelled":
        return None
    return f"{run} was last cancelled by {run.last_cancel_by}, and has {event.type}"


def _may_skip_cleanup(ledger: Ledger, run: Run) -> bool:
    if run.sagas.has_skip and _has_logged(ledger, run, *_NOT_RUN):
        return True  # its code was halted for a timeout, and cannot be replayed past an incomplete rollback
    return rules.may_be_forced(ledger, run)


def _is_out_of_time(ledger: Ledger, run: Run) -> bool:
    """Return whether the run has a limit, and has had that much time. It counts from the last claim."""
    limit_us = _limit_us(ledger, run)
    if limit_us is None or not run.is_cancelling:
        return False
    if run.latest_wake_us >= run.cancelling_us + limit_us and _has_logged(ledger, run, "the cancel interrupted"):
        return True  # the cancel does not wait for a `finally` block that sleeps beyond the limit
    began_us = max(run.cancelling_us, run.seen["run.claimed"])
    return ledger.world.now_us - began_us >= limit_us - NOTICED_US and run.seen.get("run.mismatched", 0) < began_us


def _skipped_refund(ledger: Ledger, run: Run) -> str | None:
    if "charge" not in run.done or not run.begun["charge"] or run.begun["refund"] or run.has_left:
        return None
    if _may_skip_cleanup(ledger, run) or _is_out_of_time(ledger, run):
        return None
    why = " after a deploy" if "run.mismatched" in run.seen else " after a retry" if "run.retrying" in run.seen else ""
    return f"{run} was cancelled by {run.cancelled_by}{why}, and ended charged and not refunded"


def _cut_off_cleanup(ledger: Ledger, run: Run) -> str | None:
    """Only force or the run's own limit ends a cleanup that the code has reached."""
    unfinished = _unfinished(run, run.cleanups)
    if not unfinished or _may_skip_cleanup(ledger, run) or _is_out_of_time(ledger, run):
        return None
    return f"the cleanup {unfinished} of {run} was cut off, without force and before any limit"


def _skipped_finally(ledger: Ledger, run: Run) -> str | None:
    """A run that fails for its timeout has run the `finally` steps of the blocks that it was in."""
    ledger.world.mark("a run failed for its timeout after its cleanup", bool(run.entered & run.done.keys()))
    unfinished = _unfinished(run, run.entered)
    if not unfinished or _may_skip_cleanup(ledger, run) or run.sagas.was_cut_off or _is_out_of_time(ledger, run):
        return None
    return f"{run} failed for its timeout without {unfinished}"


def unreported(ledger: Ledger) -> Iterator[str]:
    """A cleanup that a cancelled run has reached finishes, or its code or its log gets the error, unless forced."""
    for run in ledger.runs():
        unfinished = sorted(run.cleanups - run.done.keys() - run.sagas.undone - run.failed_before_cancel - run.handled)
        if (run.status == "cancelled" or run.is_cancelling) and unfinished and not _may_skip_cleanup(ledger, run):
            ledger.world.mark("a cleanup did not finish")
            if not _has_logged(ledger, run, "cleanup"):
                yield f"{run} did not finish its cleanup {unfinished}, and its log has no error"


# ------------------------------------------------------------------ it begins when the cancelled work has ended


def early_cleanup(ledger: Ledger, cleanup: Effect) -> Iterator[str]:
    """No cleanup step begins while a step or child run of its `try` block, which the cancel has stopped, is at work."""
    run = cleanup.run
    if "cancel.delivered" not in run.seen or not cleanup.label.startswith(("unlock ", "refund")):
        return
    labels = labels_undone_by(cleanup.label, run)
    for effect in _stopped_effects(ledger, run):
        if cleanup.label == "refund" != effect.label or (
            labels & {*effect.label.split()} and effect.label != cleanup.label
        ):
            yield f"{cleanup.label} of {run} began while {effect.label} was at work"
    for child in ledger.books.runs.values():
        if child.parent is not run or not (cleanup.label == "refund" or _is_given(child, labels)):
            continue
        if child.is_cancelling and not child.is_final:
            yield f"{cleanup.label} of {run} began before the end of its child, {child}"
        for effect in _stopped_below(ledger, child):
            yield f"{cleanup.label} of {run} began while {effect.label} of {effect.run} was at work"


def _is_given(child: Run, labels: set[str]) -> bool:
    return any(label in str(child.inputs[0]) for label in labels)


def _stopped_effects(ledger: Ledger, run: Run) -> Iterator[Effect]:
    """Yield the effects that a run's cancel has stopped, and that are at work on a worker that still counts."""
    patience_us = _limit_us(ledger, run) or _TEN_SECONDS_US
    for effect in ledger.effects_by_run[run]:
        if min(effect.until_us, effect.node.grace_ends_us) <= ledger.world.now_us or not effect.node.is_member:
            continue
        was_stopped_before = effect.has_failed or "." in effect.position  # by its timeout, or perhaps by its group
        is_given_up = was_stopped_before and effect.began_us + patience_us < run.cancelling_us + NOTICED_US
        if effect.began_us >= run.stopped_since_us and not is_given_up:
            yield effect


def _stopped_below(ledger: Ledger, child: Run) -> Iterator[Effect]:
    """The same for a child run and its descendants, unless force or a limit has ended the wait for them."""
    is_by_parent = (child.last_cancel_by or "").startswith("run:") and child.is_cancelling
    if not is_by_parent or rules.may_be_forced(ledger, child) or _limit_us(ledger, child) is not None:
        return
    yield from _stopped_effects(ledger, child)
    for below in ledger.books.runs.values():
        if below.parent is child:
            yield from _stopped_below(ledger, below)


def enter_event(ledger: Ledger, run: Run, event: Event, data: Any) -> None:
    """Note which tries have failed, and count what cleanups have met."""
    world, is_cleaning_up = ledger.world, "cancel.delivered" in run.seen
    if event.type == "run.claimed":
        run.futile_claims += run.is_cancelling
    elif not event.type.startswith("run."):
        run.futile_claims = 0
    match event.type:
        case "step.failed" | "step.retrying" if not run.is_cancelling:
            for effect in ledger.effects_by_run[run]:
                effect.has_failed |= effect.position == event.position
        case "cancel.delivered":
            world.mark("a cancel met a thread at work", any(_stopped_effects(ledger, run)))
        case "run.parked" if is_cleaning_up:
            world.mark("a cleanup was parked")
        case "run.recovered" if is_cleaning_up:
            world.mark("a cleanup lost its worker")
        case "run.mismatched" if is_cleaning_up:
            world.mark("a cleanup met other code")
        case "run.cancelling" if run.cancelled_by == "timeout" != data["by"]:
            world.mark("a cancel followed a timeout")
        case "saga.rolling-back" if is_cleaning_up and data["cause"] == "timeout":
            world.mark("a final timeout rolled a saga back")
        case "run.woken" if data == {"by": "parent"}:
            world.mark("a timeout restarted the steps of a child")
        case "run.cancelled" | "run.failed" if is_cleaning_up:
            world.mark("a cleanup took over ten seconds", world.now_us - run.cancelling_us > _TEN_SECONDS_US)
