"""The rules of `ctx.saga`.

Three witnesses have to agree: the workflow's code says how each block ended, the steps say what they did and with which
key, and the events say what was committed.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.state import Event
from tests.lab.sim.crossings import rules
from tests.lab.sim.crossings.runs import Asked, Run, Sagas
from tests.lab.sim.node import Node

if TYPE_CHECKING:
    from tests.lab.sim.crossings.ledger import Ledger

BUG = "undo-bug"
"""Begins the label of the first undo of a block that has the operation `bug`."""
_LOG = "SELECT message FROM logs JOIN runs ON runs.key = logs.run WHERE runs.id = ?"


@dataclass
class Effect:
    """One call of a step's function. It is at work `until_us`, unless its process dies.

    Attributes:
        has_failed: the failure of its try was committed before any cancel, as after the step's own timeout.
    """

    run: Run
    node: Node
    position: str
    label: str
    key: str
    began_us: int
    until_us: float = math.inf
    has_failed: bool = False


def _is_within(position: str | None, block: str) -> bool:
    return f"{position}.".startswith(f"{block}.")


def _block_of(position: str | None) -> str:
    """Return the position of the block that an operation of a rollback belongs to."""
    assert position is not None
    return position.rsplit(".", 2)[0]


def _children_in(ledger: Ledger, run: Run, block: str) -> list[Run]:
    runs = ledger.books.runs.values()
    return [child for child in runs if child.parent in run.lineage and _is_within(child.position, block)]


# ------------------------------------------------------------------ when an effect begins


def wrong_effect(ledger: Ledger, effect: Effect, work: dict[str, Any]) -> Iterator[str]:
    """Apply the rules that an effect can break."""
    run, label = effect.run, effect.label
    if effect.key in ledger.books.undone_keys:
        yield f"effect {label} of {run} has the key {effect.key}, which belongs to undone work"
    for follower in work.get("before", ()):
        if follower in run.done:
            yield f"effect {label} of {run} began after the step {follower}, which follows its block"
    if "undo" in work:
        yield from _uncovered_step(ledger, effect, work["undo"]["label"])
    if label.startswith("undo-"):
        yield from _wrong_undo(effect)
        yield from _early_undo(ledger, effect)


def _uncovered_step(ledger: Ledger, effect: Effect, undo: str) -> Iterator[str]:
    """A step begins after its undo is committed, and gets a new key only after a rollback."""
    run, label = effect.run, effect.label
    if undo not in run.sagas.owed:
        yield f"effect {label} of {run} began before its undo was committed"
    earlier_key = run.sagas.key_by_step.get(label, effect.key)
    run.sagas.key_by_step[label] = effect.key
    if earlier_key != effect.key and earlier_key not in ledger.books.undone_keys:
        yield f"effect {label} of {run} has a new key, although {earlier_key} was not undone"


def _wrong_undo(effect: Effect) -> Iterator[str]:
    """Undos run only for a block that did not end normally, newest first, and each with one key."""
    run, label, sagas = effect.run, effect.label, effect.run.sagas
    if not (label in sagas.due or run.is_cancelling or sagas.has_timed_out or sagas.is_abandoned):
        yield f"{label} of {run} began, although nothing has stopped its block"
    owed = [undo for undo, block in sagas.owed.items() if _is_within(block, _block_of(effect.position))]
    if owed[-1:] != [label]:
        yield f"{label} of {run} began, but is not the newest of {owed}"
    if sagas.key_by_undo.setdefault(label, effect.key) != effect.key:
        yield f"{label} of {run} began again with another key"


def _early_undo(ledger: Ledger, effect: Effect) -> Iterator[str]:
    """An undo begins after the steps, threads, child runs and newer undos of its block, unless a person says so."""
    run, block = effect.run, _block_of(effect.position)
    if run.sagas.has_stopped_waiting:
        return
    for other in ledger.effects_by_run[run]:
        is_at_work = other.until_us > ledger.world.now_us and other.node is effect.node
        is_awaited = other.label != effect.label and other.label not in run.sagas.skipped
        if is_at_work and is_awaited and _is_within(other.position, block):
            yield f"{effect.label} of {run} began while {other.label} was at work"
    for child in _children_in(ledger, run, block):
        if child.parent is run and not child.is_final:
            yield f"{effect.label} of {run} began before the end of its child, {child}"


def unasked_repetition(effect: Effect) -> str | None:
    """A retry asks before it repeats an at-most-once step of a rolled-back block."""
    run, label = effect.run, effect.label
    is_forked = any(earlier.origin == "fork" for earlier in run.lineage)
    if label not in run.sagas.undone or label.startswith("undo-") or is_forked:
        return None
    requests = (asked for earlier in run.lineage for asked in earlier.requests.values())
    if any(asked.kind == "attention" and asked.position == effect.position for asked in requests):
        return None
    return f"the undone at-most-once effect {label} of {run} began again, and nobody was asked"


def enter_effect(ledger: Ledger, effect: Effect) -> None:
    """Note that an effect has begun."""
    ledger.effects_by_run[effect.run].append(effect)
    effect.run.sagas.position_by_key[effect.key] = effect.position
    for run in effect.run.ancestry:
        if effect.label in run.sagas.undone:
            ledger.world.mark("undone work was done again")
            run.sagas.undone.remove(effect.label)


# ------------------------------------------------------------------ when an event is committed


def enter_event(ledger: Ledger, run: Run, event: Event, data: Any, asked: Asked | None) -> None:
    """Note what an event means for the blocks of a run."""
    sagas = run.sagas
    _follow_blocks(sagas, event)
    match event.type:
        case "saga.undo-registered":
            assert event.name is not None
            sagas.owed.pop(event.name, None)
            sagas.owed[event.name] = data["saga"]
            sagas.key_by_undo.pop(event.name, None)
            sagas.sealed.discard(event.name)
        case "step.completed" if event.name in sagas.owed:
            del sagas.owed[event.name]
        case "request.completed" if asked is not None and asked.reason == "undo":
            _enter_answer(ledger, asked, data["action"])
        case "saga.rolling-back":
            _enter_rollback(ledger, run, _block_of(event.position), data["cause"])
        case "saga.rolled-back":
            _enter_undone(ledger, run, _block_of(event.position))
            if run.origin == "fork":  # it has copies of the rollbacks, but not of their requests
                sagas.owed = {name: block for name, block in sagas.owed.items() if name not in data["skipped"]}
                sagas.skipped.update(data["skipped"])
        case "run.claimed":
            sagas.is_handed_back = False
        case "run.timed-out":
            sagas.has_timed_out = True
        case "run.retrying" | "run.continued":
            sagas.due.clear()
            sagas.has_timed_out = sagas.must_fail = sagas.is_abandoned = False
        case "run.offered" if run.is_under_way:  # the same attempt begins another pass
            sagas.due.clear()
            sagas.must_fail = sagas.is_abandoned = False
    if event.type == "run.continued":  # positions start over
        sagas.owed.clear()
        sagas.skipped.clear()
        sagas.has_stopped_waiting = False
        sagas.position_by_key.clear()
        for child in ledger.books.runs.values():
            if child.parent is run:
                child.position = None


def _follow_blocks(sagas: Sagas, event: Event) -> None:
    if event.type == "saga.started":
        sagas.open_blocks.add(event.position or "")
    elif event.type == "run.continued":
        sagas.open_blocks.clear()
    elif event.type in ("saga.completed", "saga.rolled-back"):
        block = _block_of(event.position)
        sagas.open_blocks.discard(block)
        if event.type == "saga.completed" and not any(_is_within(block, outer) for outer in sagas.open_blocks):
            sagas.sealed.update(undo for undo, owner in sagas.owed.items() if _is_within(owner, block))


def _enter_rollback(ledger: Ledger, run: Run, block: str, cause: str) -> None:
    ledger.world.mark(f"rollback: {cause}")
    owed = {undo for undo, owner in run.sagas.owed.items() if _is_within(owner, block)}
    run.sagas.kept -= owed
    if cause == "error" and any(undo.startswith(BUG) for undo in owed):
        run.sagas.must_fail, run.sagas.bug_block = True, block
    if cause == "stop":  # it may arrive at the end of the body, where the code cannot see it
        run.sagas.due |= owed


def _enter_answer(ledger: Ledger, asked: Asked, action: str) -> None:
    sagas, problem = asked.run.sagas, asked.payload["problem"]
    ledger.world.mark(f"undo {problem}: {action if asked.outcome == 'answered' else 'closed by itself'}")
    if asked.outcome != "answered" and (problem, action) != ("running", "retry"):
        ledger.report(f"nobody has answered {asked.id} about the {problem} undo, and {asked.run} went on to {action}")
    if action != "skip":
        return
    if problem == "running":
        sagas.has_stopped_waiting = True
    else:
        sagas.skipped.add(asked.payload["step"])
        del sagas.owed[asked.payload["step"]]


def _enter_undone(ledger: Ledger, run: Run, block: str) -> None:
    sagas = run.sagas
    if block == sagas.bug_block and int(run.code or 0) <= rules.FIXED:
        sagas.bug_block = None
    for label, position in list(run.done.items()):
        if _is_within(position, block):
            del run.done[label]
            run.in_doubt.discard(label)
            sagas.undone.add(label)
    for child in _children_in(ledger, run, block):
        if child.parent is run and child.is_final:
            sagas.undone.update(child.done)
    ledger.books.undone_keys.update(key for key, at in sagas.position_by_key.items() if _is_within(at, block))


def wrong_event(ledger: Ledger, run: Run, event: Event) -> str | None:
    """No attempt ends with an undo left, except by force, and none follows a skipped undo."""
    is_retried = event.type == "run.retrying" or (event.type == "run.offered" and run.is_under_way)
    if not (is_retried or event.type in ("run.completed", "run.failed", "run.cancelled", "run.continued")):
        return None
    if is_retried and run.sagas.skipped:
        return f"{run} is retried, although {sorted(run.sagas.skipped)} was skipped"
    if not run.sagas.left:
        return None
    if event.type == "run.cancelled" and rules.may_be_forced(ledger, run):
        ledger.world.mark("force skipped an undo")
        return None
    return f"{run} has {event.type}, and never ran {run.sagas.left}"


def wrong_end(ledger: Ledger, run: Run, event: Event) -> str | None:
    """A cancel that is stored first rolls a block back, and a rollback that a bug has begun fails its attempt.

    A block may complete after a cancel if it has no undo, if the code has swallowed the cancel, or if it is part of a
    cleanup, which none is here.
    """
    if event.type == "saga.completed" and run.is_cancelling and not run.sagas.has_swallowed_cancel:
        block = _block_of(event.position)
        if any(_is_within(owner, block) for owner in run.sagas.owed.values()):
            return f"{run} completed the block {block} after its cancel was stored"
    if event.type in ("run.completed", "run.continued") and run.sagas.must_fail:
        return f"{run} has {event.type}, although its attempt had begun to roll back"
    if event.type in ("run.failed", "run.retrying") and run.sagas.is_abandoned:
        ledger.world.mark("a rollback finished after its bug was fixed")
    return None


def wrong_successor(run: Run) -> str | None:
    """No retry follows a forced or skipped undo."""
    if run.source is None or run.origin != "retry":
        return None
    sagas = run.source.sagas
    abandoned = [*(undo for undo in sagas.left if undo not in sagas.sealed), *sorted(sagas.skipped)]
    return f"{run} retries {run.source}, which never ran {abandoned}" if abandoned else None


def _first_of_family(run: Run) -> Run:
    """Return the run with which it all began. A child that is retried by hand has a source, and no parent."""
    before = run.parent or run.source
    return run if before is None else _first_of_family(before)


def needless_rejection(ledger: Ledger, run: Run, error: Exception) -> str | None:
    """A rollback is no obstacle to a retry, unless force or a person has left something of it out."""
    relatives = [other for other in ledger.runs() if _first_of_family(other) is _first_of_family(run)]
    if run.seen.keys() & {"run.retried", "run.forked"} or any(other.cleanups for other in relatives):
        return None
    if any(other.sagas.has_skip or rules.may_be_forced(ledger, other) or not other.is_final for other in relatives):
        return None
    return f"{run} has left out no undo, and yet: {error}"


def lost_message(run: Run, message: str) -> str | None:
    """A block that begins again gets its message again. If the program has several waits, another one may get it."""
    earlier, run.sagas.message = run.sagas.message, message
    waits = str(run.inputs[0]).count("'wait_for_message'")
    if waits == 1 and earlier not in (None, message):
        return f"a block of {run} got the message {message!r} in place of {earlier!r}"
    return None


def unlisted_undos(ledger: Ledger) -> Iterator[str]:
    """The log of a run lists the undos that force has skipped."""
    for run in ledger.runs():
        for undo in run.sagas.left:
            is_listed = any(undo in message for (message,) in ledger.world.rows(_LOG, run.id))
            if not (is_listed or undo in run.sagas.sealed):
                yield f"force skipped {undo} of {run}, and its log does not say so"
