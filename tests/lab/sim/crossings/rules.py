"""The rules that hold where features cross. Each function returns a sentence if its rule is broken.

They judge by effects, events and what callers were told, and call none of the product's own predicates.
"""

import json
import re
from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from osprotocol._engine.views.stream import StreamReader
from osprotocol._lifecycle.policy import Policy, parse_policy
from osprotocol._lifecycle.state import Event
from osprotocol._services.incidents.health_snapshot import read_health_snapshot
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._sqlite.reader import SqliteReader
from osprotocol.protocol._stream import StreamItem
from tests.lab.sim.account import NOTICED_US
from tests.lab.sim.crossings.runs import Asked, Run
from tests.lab.sim.node import Node

if TYPE_CHECKING:
    from tests.lab.sim.crossings.ledger import Ledger

TASKS = ("sim.job", "sim.chore")
STOPPED = "stopped before the end of "
"""Begins the result of a try that returns early."""
FIXED = 2
"""Added to the number of a release, it gives the same release without the operation `bug`."""
OUTAGE = "outage-"
"""Begins the label of a step that fails once, as does the step in its `finally` block."""
DECLINED = f"{OUTAGE}declined-"
"""The same, but the first of these failures is terminal."""
_EXPECTED_ERRORS = {
    *("ConnectionError", "StepFailedError", "StepTimedOutError", "PartialFailureError"),
    *("ChildFailedError", "RunTimedOutError", "RetryLater"),
}
_STREAMING = "SELECT run FROM kept_parts UNION SELECT run FROM parts WHERE event IS NOT NULL"
_JOURNAL = "SELECT number, type, position, name FROM journal WHERE run = ? ORDER BY number"
_WARNINGS = "SELECT message FROM logs JOIN runs ON runs.key = logs.run WHERE runs.id = ? AND level = 'warning'"


def wrong_event(ledger: Ledger, run: Run, event: Event, data: Any, asked: Asked | None) -> str | None:
    """Apply the rules that an event can break."""
    match event.type:
        case "run.failed" if "cannot retry because" in data["message"] and _may_meet_other_retry(ledger, run):
            ledger.world.mark("two retries wanted one child run")
        case "run.failed" if not _is_expected(run, data):
            return f"{run} failed with {data['type']}, which its code does not raise: {data['message']}"
        case "run.failed" | "run.retrying":
            return _untried_work(run, data.get("error", data))
        case "run.offered" if run.is_under_way:
            ledger.world.mark("a retry tried the work whose failure it had replayed")
        case "run.mismatched" if data["recorded"] == "a step that may have begun":
            if run.workflow in TASKS or all(one.lost_codes <= {run.code} for one in run.lineage):
                return f"{run} stopped at {data['key']} for a lost claim, but is a task or has lost none of other code"
        case "run.mismatched" if data["key"] != "1" and run.sagas.must_fail and int(data["code"]) > FIXED:
            # Nobody may be asked while a worker still has the bug. But once that code has got its error, it may have
            # handled it, and the fix is a mismatch like any other.
            run.sagas.is_handed_back = run.sagas.bug_block is not None
        case "run.mismatched" if data["key"] != "1":  # releases differ only in their first step
            return f"{run} stopped at {data['key']} with unchanged code: {data['recorded']}, not {data['asked']}"
        case "step.completed" if str(data).startswith(STOPPED):
            return f"{run} has a result for step {event.position}, whose try {data}"
        case "step.failed" | "step.retrying":
            return _false_timeout(ledger, run, event, data.get("error", data))
        case "request.opened" if asked is not None:
            return _needless_question(ledger, asked) or _unnamed_rejection(ledger, asked)
        case "request.completed" if asked is not None and asked.kind == "approval" and data["approved"]:
            ledger.books.approvals[asked.prompt].add(asked.id)
            return _wrong_approval_by_timeout(ledger, asked) if asked.outcome == "expired" else None
    return None


def _may_meet_other_retry(ledger: Ledger, run: Run) -> bool:
    """Return whether a run is a retry or fork, or has retried itself after a person retried or forked its child."""
    sources = (other.source for other in ledger.books.runs.values() if other.parent is None)
    return run.source is not None or ("run.retrying" in run.seen and any(one and one.parent is run for one in sources))


def _is_expected(run: Run, error: dict[str, Any]) -> bool:
    if error["type"] == "RuntimeError":
        return run.sagas.is_abandoned and "no longer raises" in error["message"]
    return error["type"] in _EXPECTED_ERRORS or error["message"].startswith(DECLINED)


def repeated(run: Run, label: str, *, once: bool) -> str | None:
    """A committed step does not run again, and an at-most-once step runs again only if somebody says so."""
    asked = [one for one in run.requests.values() if one.reason in ("interrupted", "uncertain")]
    if label in run.done and label != "greet" and not any(one.reason == "uncertain" for one in asked):
        return f"effect {label} of {run} began although its result was committed"
    asked += [request for request in run.requests.values() if request.reason == "undo" and label in request.prompt]
    if once and run.begun[label] > len(asked) and "run.retrying" not in run.seen:
        return f"the at-most-once effect {label} of {run} began again, and nobody was asked"
    return None


def repeated_by_retry(ledger: Ledger, run: Run, label: str) -> str | None:
    """An operator's retry repeats an at-most-once step that was cut off only after somebody has said so."""
    answers = 0
    for earlier in run.lineage:
        answers += sum(
            asked.reason in ("interrupted", "uncertain") and asked.outcome == "answered"
            for asked in earlier.requests.values()
        )
        if earlier.begun[label] or earlier.origin != "retry":
            break
    was_cut_off = earlier is not run and label in earlier.in_doubt and label not in earlier.done
    if not was_cut_off:
        return None
    ledger.world.mark("a retry met a cut-off at-most-once step")
    return None if answers else f"the at-most-once effect {label} was cut off, and the retry {run} did not ask"


# ------------------------------------------------------------------ a retry tries the work


def _untried_work(run: Run, error: dict[str, Any]) -> str | None:
    """No retry ends with the failure of a step that it has not tried, unless that is terminal."""
    found = re.search(rf"(?<!unlock ){OUTAGE}[0-9a-f]{{6}}", error["message"])
    if found and found[0] not in run.tried and run.is_under_way and run.origin != "fork":
        return f"an attempt of {run} ended with the failure of {found[0]}, which it had only replayed"
    return None


def repeated_decline(run: Run, label: str, position: str) -> str | None:
    """Only a person repeats a step whose failure was terminal: in another run, or by an answer about that step."""
    answered = (asked for asked in run.requests.values() if asked.kind == "attention" and asked.outcome == "answered")
    is_answered = any(asked.position == position or asked.payload.get("step") == label for asked in answered)
    if label in run.declined and not is_answered:
        return f"effect {label} of {run} began again after its terminal failure"
    return None


# ------------------------------------------------------------------ nothing begins while it is held


def _holds(ledger: Ledger, run: Run) -> Iterator[tuple[str, int]]:
    """Yield what holds a run, and since when."""
    for one in takewhile(lambda one: not one.is_final, run.ancestry):
        if (pause := ledger.books.pause_of(one)) is not None:
            yield f"the pause of its {pause[0]}" if one is run else f"the pause of an ancestor's {pause[0]}", pause[1]
    resumed_us = 0
    for one in run.ancestry:
        if one.is_cancelling or one.is_final:
            return  # a cancel ends the pause, so that the cleanup can run
        whose = "its" if one is run else "an ancestor's"
        yield from ((f"{whose} gate", asked.opened_us) for asked in one.open_requests if asked.is_gate)
        if one.paused_us is not None and one.paused_us > resumed_us:
            yield f"{whose} pause", one.paused_us
        resumed_us = max(resumed_us, one.resumed_alone_us)  # a person may resume a child on its own


def begun_while_held(ledger: Ledger, node: Node, run: Run, label: str) -> str | None:
    """No step begins after a pause, gate, expiry, shutdown or end of which its worker must have heard."""
    holds = list(_holds(ledger, run))
    if node in ledger.stopping:
        holds.append(("its worker's shutdown", ledger.stopping[node]))
    if run.is_final:
        holds.append(("its end", run.seen[f"run.{run.status}"]))
    if run.workflow in TASKS and run.expires_us is not None and not run.begun and not _may_have_begun(ledger, run):
        holds.append(("its expiry", run.expires_us))
    for what, since_us in holds:
        if ledger.world.now_us - max(since_us, node.stopped_us) > NOTICED_US:
            return f"effect {label} of {run} began {(ledger.world.now_us - since_us) // 1_000} ms after {what}"
    return None


def _may_have_begun(ledger: Ledger, run: Run) -> bool:
    """Whether a crash or a failed commit keeps the engine from knowing that a step has not begun."""
    return ledger.has_failed_commits or any("run.recovered" in one.seen for one in run.lineage)


def wrong_slot(ledger: Ledger, run: Run) -> str | None:
    """A held run takes no slot, and no slot is given twice."""
    for what, since_us in _holds(ledger, run):
        if since_us < ledger.world.now_us:
            return f"{run} took a slot during {what}"
    taken = len(holders(ledger, run))
    return f"{taken} runs have a slot of {run.line}" if taken > ledger.slots else None


def holders(ledger: Ledger, run: Run) -> list[Run]:
    """Return the runs that hold the slots which a run needs. A child whose ancestor has one needs none."""
    if run.line is None or run.line.endswith("+"):
        return []
    return [one for one in ledger.unfinished() if one.line == run.line and one.has_slot]


def blockers(ledger: Ledger, run: Run) -> list[tuple[Run, object]]:
    """If a run waits only for holders that are paused or whose cleanup needs attention, return each with its hold."""
    found = [
        (one, one.paused_us or ledger.books.pause_of(one) or (one.is_cancelling and one.open_requests))
        for one in holders(ledger, run)
    ]
    is_waiting = not (run.has_slot or run.is_final or run.open_requests or any(_holds(ledger, run)))
    return [*found] if is_waiting and len(found) == ledger.slots and all(hold for _, hold in found) else []


def _needless_question(ledger: Ledger, asked: Asked) -> str | None:
    run = asked.run
    if asked.reason == "mismatch" and run.sagas.is_handed_back:
        return f"{run} asks about a mismatch, although its rollback can finish with the fixed code"
    if asked.reason != "interrupted" or _may_have_begun(ledger, run):
        return None
    if any(asked.position in one.positions for one in run.lineage):
        return None
    return f"{run} asks about the interrupted step {asked.position}, which never began"


# ------------------------------------------------------------------ the policy of a run


def policy_of(ledger: Ledger, run: Run) -> Policy:
    ((stored,),) = ledger.world.rows("SELECT policy FROM runs WHERE id = ?", run.id)
    return parse_policy(stored)


def may_be_forced(ledger: Ledger, run: Run) -> bool:
    return any(above.id in ledger.forced or not policy_of(ledger, above).graceful for above in run.ancestry)


# ------------------------------------------------------------------ a bulk action equals the single ones


def wrong_bulk(
    ledger: Ledger, by: str, results: dict[str, str | None], due: list[Run], matching: list[Run], limit: int | None
) -> str | None:
    """Judge a bulk action by the error code, or None, that it returned for each run.

    Args:
        due: the runs that matched its filter and allowed the action from its start to its end.
        matching: the runs that may have matched at some instant.
    """
    if strays := results.keys() - {run.id for run in matching}:
        return f"{by} acted on {sorted(strays)}, which its filter leaves out"
    if limit is not None:
        done = sum(code is None for code in results.values())
        return f"{by} with limit={limit} acted on {done} runs" if done > limit else None
    for run, canceller in ledger.orphaned:
        if canceller == by and results.get(run.id, "") in (None, "invalid-transition"):
            return f"{by} reached a child before its parent, so {run} can take its failure path"
    return next((f"{by} left out {run}, which matches its filter" for run in due if run.id not in results), None)


# ------------------------------------------------------------------ a restore holds all that moves by itself


def repeated_after_restore(ledger: Ledger, run: Run, label: str) -> str | None:
    """An effect that the restore has forgotten happens again only after a person has acted on its family."""
    if (run.family, label) not in ledger.lost or run.family in ledger.touched:
        return None
    what = "a tick" if " " in run.family else "a cleanup" if run.is_cancelling else "in line" if run.line else "free"
    return f"effect {label} of {run}, {what}, happened again after a restore, and nobody was asked"


# ------------------------------------------------------------------ a step that returned in time has succeeded


def _false_timeout(ledger: Ledger, run: Run, event: Event, error: dict[str, Any]) -> str | None:
    if error.get("type") == "StepTimedOutError" and (run.id, event.position) in ledger.in_time:
        return f"step {event.position} of {run} returned in time, and was declared timed out"
    return None


# ------------------------------------------------------------------ no reply is forgotten


def forgotten_replies(ledger: Ledger) -> Iterator[str]:
    """What a caller was told has been added is in the arguments of the next chapter."""
    for run, chapter, value in ledger.books.replies:
        for given in run.inputs:
            if given.get("chapter") == chapter + 1 and value not in given["items"] and "run.retrying" not in run.seen:
                yield f"{run} answered {value}, and its next chapter got only {given['items']}"


# ------------------------------------------------------------------ a decision counts once


def unapproved_payment(ledger: Ledger, run: Run, label: str) -> str | None:
    """Each payment has an approval of its own. The operator who forks and retries may approve none."""
    paid, approved = len(ledger.books.payments[label]), len(ledger.books.approvals[label])
    if paid > approved:
        return f"{run}, a {run.origin or 'first run'}, made payment {paid} on {approved} approvals ({label})"
    return None


def _rejection_before(asked: Asked) -> Asked | None:
    """Return the rejection that ended the run which this one retries, if the request asks the same again.

    If an earlier attempt of the retry has had a rejection of its own, that one is newer and takes its place.
    """
    source = asked.run.source
    if asked.run.origin != "retry" or source is None:
        return None
    same = [one for one in source.requests.values() if one.prompt == asked.prompt]
    if not same or same[-1].outcome != "rejected":
        return None
    newer = [one for one in asked.run.requests.values() if one.prompt == asked.prompt and one.outcome == "rejected"]
    return (newer or same)[-1]


def _unnamed_rejection(ledger: Ledger, asked: Asked) -> str | None:
    if (rejection := _rejection_before(asked)) is None:
        return None
    ((message, by_timeout),) = ledger.world.rows("SELECT message, auto_approve FROM requests WHERE id = ?", asked.id)
    if by_timeout:
        return f"{rejection.closed_by} rejected {rejection.id}, and a timeout can approve its retry {asked.id}"
    if str(rejection.closed_by) not in (message or ""):
        return f"request {asked.id} does not name the rejection of {rejection.id}"
    return None


def _wrong_approval_by_timeout(ledger: Ledger, asked: Asked) -> str | None:
    if asked.id in ledger.lost_requests:
        return f"request {asked.id} was open at the backup, and a timeout approved it after the restore"
    if (rejection := _rejection_before(asked)) is not None:
        return f"{rejection.closed_by} rejected {rejection.id}, and a timeout approved its retry {asked.id}"
    return None


def dropped_answers(ledger: Ledger) -> Iterator[str]:
    """If a run completes without an answer that was accepted, its log and the request say so."""
    for run in ledger.runs():
        for asked in run.requests.values():
            is_answered = asked.kind in ("approval", "input") and asked.outcome in ("approved", "rejected", "answered")
            if run.status == "completed" and is_answered and asked.position and not asked.is_delivered:
                ledger.world.mark("an answer was not used")
                ((message,),) = ledger.world.rows("SELECT message FROM requests WHERE id = ?", asked.id)
                if not message or asked.id not in json.dumps(ledger.world.rows(_WARNINGS, run.id)):
                    yield f"the answer to {asked.id} ({asked.prompt}) was accepted and dropped without a word"


def remaining_parts(ledger: Ledger) -> Iterator[str]:
    """When a reader of the stream passes the failure of a try, it has been told to discard that try's parts."""
    database = SqliteReader(Path("simulated"), ledger.world.reader)
    for (run,) in ledger.world.rows(_STREAMING):
        if (state := database.load(run)) is None:
            continue
        reader = StreamReader(state, None)
        found = reader.read(database)
        while reader.has_more:
            found += reader.read(database)
        items, chapter = [one for one in found if isinstance(one, StreamItem)], ""
        for number, kind, position, name in ledger.world.rows(_JOURNAL, run):
            if kind == "run.continued":
                chapter = f"{name}:"
            elif kind in ("step.failed", "step.retrying"):
                own = [one for one in items if one.key == chapter + position and int(one.cursor.split("-")[0]) < number]
                if own and own[-1].kind == "part":
                    yield f"a reader of run {state.id} keeps parts of step {position} after its failure, event {number}"
                elif own:
                    ledger.world.mark("the parts of a failed try were discarded")


def miscounted_failures(ledger: Ledger) -> Iterator[str]:
    """The incidents count each failed run that nobody has retried, once, even after `keep` or a prune."""
    [(now,)] = ledger.world.rows("SELECT coalesce(max(at), 0) FROM journal")
    survey = read_health_snapshot(SqliteReader(Path("simulated"), ledger.world.reader), now, lambda worker: True)
    counted = sum(one.count for one in find_incidents(survey) if one.kind == "failed")
    runs = ledger.books.runs.values()
    failed = {run.id for run in runs if run.status == "failed" and run.parent is None}
    left_alone = failed - {run.source.id for run in runs if run.source}
    if not len(left_alone) <= counted <= len(failed):
        yield f"the incidents count {counted} failed runs, but {len(failed)} failed, {len(left_alone)} without a retry"
