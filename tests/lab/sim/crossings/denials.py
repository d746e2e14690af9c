"""The rules for denied and interrupted approvals. A *denial* is a rejection, or an expiry that does not approve."""

import json
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.state import Event
from tests.lab.sim.crossings.runs import Asked, Run
from tests.lab.sim.crossings.uses import ARCHIVE, CAREFUL, CARELESS, SHIP, SIGNER

if TYPE_CHECKING:
    from tests.lab.sim.crossings.ledger import Ledger

_ADVICE = re.compile(r"the code at \S*?(\w+\.py):(\d+) \w+ it, which acts as \.require\(\); read \.approved")
_CARELESS_USE_BY_LINE = {
    ("uses.py", str(line)): name for name, use in CARELESS.items() for _, _, line in use.__code__.co_lines()
}


def wrong_event(ledger: Ledger, run: Run, event: Event, data: Any, asked: Asked | None) -> str | None:
    """Enter what an event says about an approval, and apply the rules that it can break."""
    match event.type:
        case "run.started" if run.source is None and (starter := run.parent or run.started_in) is not None:
            work = data["work"]
            return wrong_effect(ledger, starter, (work[0] if isinstance(work, list) else work)["label"])
        case "run.cancelled" if data["by"] is None and str(data["reason"]).startswith("approval "):
            return _needless_cancel(ledger, run, data["reason"])
        case "request.opened" if asked is not None and asked.reason == "rejection":
            return f"{run} asks an operator about a rejection"
        case "request.opened" if asked is not None and asked.kind == "approval":
            ((responses,),) = ledger.world.rows("SELECT responses FROM requests WHERE id = ?", asked.id)
            asked.voters = [vote["by"] for vote in json.loads(responses)]
            return _lost_votes(ledger, asked) or _stale_votes(ledger, asked)
        case "request.closed" if asked is not None and asked.kind == "approval":
            ((by_timeout,),) = ledger.world.rows("SELECT auto_approve FROM requests WHERE id = ?", asked.id)
            asked.is_denied = asked.outcome == "rejected" or (asked.outcome == "expired" and not by_timeout)
        case "request.completed" if asked is not None and asked.is_denied and (use := _use_of(asked)):
            ledger.world.mark(f"{use}: {asked.outcome}")
            ledger.world.mark(f"denial: {asked.outcome}")
    return None


# ------------------------------------------------------------------ nothing ships after a denial


def _use_of(asked: Asked) -> str | None:
    return asked.prompt.removesuffix(")").partition("(")[2] if asked.prompt.startswith(SHIP) else None


def _signs_for(signer: Run, run: Run) -> bool:
    """Return whether a run is, or retries or forks, a child run that returns an approval to `run`."""
    parents = (earlier.parent for earlier in signer.lineage if earlier.parent is not None)
    return signer.workflow == SIGNER and any(parent is run or _signs_for(parent, run) for parent in parents)


def _verdicts(ledger: Ledger, run: Run) -> Iterator[Asked]:
    """Yield the decided approvals whose verdict the code of a run may have got, in this run or in its sources."""
    until_us = ledger.world.now_us
    for earlier in run.lineage:
        signers = [other for other in ledger.books.runs.values() if _signs_for(other, earlier)]
        for asked in (asked for asker in (earlier, *signers) for asked in asker.requests.values()):
            is_decided = asked.kind == "approval" and asked.outcome in ("approved", "rejected", "expired")
            if is_decided and asked.opened_us <= until_us:  # the source of a fork goes its own way
                yield asked
        until_us = earlier.seen["run.started"]


def wrong_effect(ledger: Ledger, run: Run, label: str) -> str | None:
    """A step, child run or start that needs an approval begins only if the newest verdict has granted it."""
    if not label.startswith((SHIP, ARCHIVE)):
        return None
    same = (asked for asked in _verdicts(ledger, run) if asked.prompt.startswith(label.replace(ARCHIVE, SHIP)))
    newest = max(same, key=lambda asked: asked.opened_us, default=None)
    if newest is None:
        return f"effect {label} of {run} began without a verdict"
    if label.startswith(ARCHIVE):
        ledger.world.mark("careful code went on after a denial", newest.is_denied)
    elif newest.is_denied:
        return f"effect {label} of {run} followed a denial: {newest.id} ({_use_of(newest)}) is {newest.outcome}"
    else:
        ledger.world.mark("an order shipped after its approval")
    return None


# ------------------------------------------------------------------ only a careless use is stopped


def _needless_cancel(ledger: Ledger, run: Run, reason: str) -> str | None:
    """A denial cancels a run only at `.require()`, or at a line of a careless use, which the reason names."""
    denied = {_use_of(asked) for asked in _verdicts(ledger, run) if asked.is_denied}
    advice = _ADVICE.search(reason)
    # Every approval without a use is followed by `.require()`.
    use = None if advice is None else _CARELESS_USE_BY_LINE.get((advice[1], advice[2]), "a careful use")
    if use not in denied:
        return f"{run} was cancelled without a careless denial, after {sorted(denied & CAREFUL.keys())}: {reason}"
    if use is not None:
        ledger.world.mark("a denial cancelled its run")
        ledger.world.mark("a denial rolled a saga back", "saga.rolled-back" in run.seen)
        ledger.world.mark("a denial cancelled a recovered run", "run.recovered" in run.seen)
        ledger.world.mark(f"a denial cancelled a {run.origin}", run.origin is not None)
    return None


# ------------------------------------------------------------------ a retry keeps the votes


def _asked_before(asked: Asked) -> Asked | None:
    """Return the newest request with the same prompt in the run, or in those that it continues as their first retry."""
    for run in asked.run.lineage:
        if same := [one for one in run.requests.values() if one.prompt == asked.prompt and one is not asked]:
            return same[-1]
        if run.origin != "retry" or run.repeats:
            break
    return None


def _lost_votes(ledger: Ledger, asked: Asked) -> str | None:
    """The votes on an approval that was still open are there when a first retry asks it at the same position."""
    earlier = _asked_before(asked)
    if earlier is None or earlier.outcome != "cancelled" or earlier.position != asked.position or not earlier.voters:
        return None
    if asked.voters != earlier.voters:
        return f"{earlier.id} was open with the votes of {earlier.voters}, and its retry {asked.id} has {asked.voters}"
    ledger.world.mark(f"a retry {'by itself' if earlier.run is asked.run else 'by hand'} kept a vote")
    return None


def _was_interrupted(asked: Asked) -> bool:
    """Return whether an approval was still open when its attempt ended, or was granted and never reached the code."""
    return asked.outcome == "cancelled" or (asked.outcome == "approved" and not asked.is_delivered)


def _stale_votes(ledger: Ledger, asked: Asked) -> str | None:
    """An approval opens only with the votes of an interrupted one, and never in the first attempt of a fork."""
    if not asked.voters:
        return None
    earlier = _asked_before(asked)
    if earlier is None and asked.run.parent is not None:  # a child run that its parent's retry has started anew
        runs = (run for run in ledger.books.runs.values() if run.parent in asked.run.parent.lineage)
        same = [one for run in runs for one in run.requests.values() if one.prompt == asked.prompt and one is not asked]
        earlier = same[-1] if same else None
    if earlier is None or not _was_interrupted(earlier) or not set(asked.voters) <= set(earlier.voters):
        return f"{asked.id} of {asked.run} opens with the votes of {asked.voters}, which no interrupted approval had"
    return None
