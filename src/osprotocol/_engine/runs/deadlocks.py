"""Deadlocks: runs that hold the slots of a limit while they wait for runs that can get no slot.

A queued run or step waits for the runs that hold the slots of its queue, and a parent waits for its children. A step
with a slot waits for the run that its worker has stored; see `_engine/worker/awaiting_slots.py`. A run is deadlocked if
nothing that it waits for, directly or through others, can progress. This is derived on each read.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from osprotocol._engine.runs import admission
from osprotocol._engine.runs.step_limit_state import limit_state, step_waits_of
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._values.json import decode

_MAX_NAMED = 5
DEADLOCK_REMEDY = "cancel one of them, or raise the limit"
_STEP_REMEDY = "wait in a @workflow with 'await ctx.run(...)' instead, or give the awaited step another limit"
_NAMED_RUNS = re.compile(r"\Adeadlock on .*: runs (.+?)(?: and \d+ more)? hold places", re.DOTALL)
WITHOUT_NAMES = "deadlock with runs of another workflow; cancel one of the runs, or raise the limit"
"""Replaces the text of `describe_cycle` for a person who may not see all the runs."""


class Holder(NamedTuple):
    """A run that holds a slot in a cycle, and the name of that limit. With a `step`, it is the slot of that step."""

    run_id: str
    workflow: str
    limit: str
    step: str | None = None


def blocking_cycle(reader: Reader, state: RunState, *, holds_step_slot: bool = False) -> tuple[Holder, ...]:
    """Return the cycle that keeps a run from ever continuing; empty if there is none.

    The row of a run does not show that it `holds_step_slot`, so its worker says it.
    """
    may_wait = admission.is_queued(state) or state.children_moving or state.format >= STEP_LIMITS
    if not (may_wait or holds_step_slot):
        return ()
    return _Search(reader, involves_steps=holds_step_slot).cycle_from(state)


def may_be_blocked(reader: Reader, run: RunState) -> bool:
    """Return whether a run waits only for slots or child runs, whatever their holders or those children do."""
    if admission.is_queued(run):
        return True
    if run.executing or not _is_idle(run):
        return False
    limits = [limit_state(reader, wait.line) for wait in step_waits_of(reader, run)]
    return bool(limits or run.children_moving) and all(limit is not None and limit.is_full for limit in limits)


def _is_idle(run: RunState) -> bool:
    """Return whether no timer, person or cancel can resume the code, as far as the run's row shows."""
    has_no_timer = run.executing or (not run.wake and run.wake_at is None and run.retry_at is None)
    return has_no_timer and not run.open_requests and run.cancel == "none" and not run.is_final


class _Search:
    """Follows the waits from one run.

    Args:
        involves_steps: whether a step's limit has been met. Only then does it read the slots of executing runs.
    """

    def __init__(self, reader: Reader, *, involves_steps: bool) -> None:
        self._reader, self._involves_steps = reader, involves_steps
        self._quotas = admission.Quotas(reader.rows_for_display)
        self._runs: dict[int, RunState] = {}
        self._first_wait: dict[int, int] = {}
        self._step_slots_by_line: dict[str, list[_StepSlot]] = {}

    def cycle_from(self, state: RunState) -> tuple[Holder, ...]:
        """Return the holders in the cycle that a run waits for; none if anything that it waits for can progress."""
        pending, seen = [state.key], {state.key}
        while pending:
            key = pending.pop()
            run = state if key == state.key else self._reader.load(key)
            awaited = [] if run is None else self._awaited_by(run)
            if run is None or not awaited:
                return ()
            self._runs[key], self._first_wait[key] = run, awaited[0]
            pending += [other for other in awaited if other not in seen]
            seen.update(awaited)
        if any(map(self._has_unseen_timer, self._runs.values())):
            return ()
        return (*self._run_holders(state.key), *self._step_holders())

    def _has_unseen_timer(self, run: RunState) -> bool:
        """Return whether a sleep or a timeout, which `_is_idle` does not see, ends the wait of a run."""
        if self._involves_steps and any(map(timeout_at, (run, *ancestors(run, self._reader.load)))):
            return True
        # The row of a run that is still in a worker's memory does not show that it sleeps.
        return bool(run.executing and self._reader.rows("unfinished_sleep", (run.key, run.chapter)))

    def _run_holders(self, key: int) -> list[Holder]:
        path: dict[int, None] = {}
        while key not in path:
            path[key] = None
            key = self._first_wait[key]
        cycle = list(path)[list(path).index(key) :]
        holders = sorted(self._first_wait[waiter] for waiter in cycle if admission.is_queued(self._runs[waiter]))
        return [Holder(run.id, run.workflow, decode(run.line)[0]) for run in map(self._runs.__getitem__, holders)]

    def _step_holders(self) -> list[Holder]:
        slots = sorted({slot for slots in self._step_slots_by_line.values() for slot in slots})
        return [Holder(self._runs[run].id, self._runs[run].workflow, limit, step) for run, limit, step in slots]

    def _awaited_by(self, run: RunState) -> list[int]:
        """Return the runs of which one must progress before this one can; empty if it depends on none."""
        if admission.is_queued(run):
            return self._holders_of_run_limit(run)
        by_steps = self._awaited_by_steps(run) if _is_idle(run) else None
        if by_steps is None:
            return []
        children = self._reader.rows_for_display("awaited_children", (run.key,)) if run.children_moving else []
        return [*sorted(key for (key,) in children), *by_steps]

    def _holders_of_run_limit(self, run: RunState) -> list[int]:
        if run.line is None or run.line.endswith(admission.SIDE):
            return []
        slots = self._quotas.of(run).runs
        if slots is None or self._has_working_holder(run.line):
            return []
        holders = [key for key, _ in self._reader.rows_for_display("places", (run.line, ALL_ROWS))]
        return sorted(holders) if len(holders) >= slots else []

    def _has_working_holder(self, line: str) -> bool:
        """Return the usual answer from one row. Where steps are involved, a run without children may wait too."""
        return not self._involves_steps and bool(self._reader.rows_for_display("holder_without_children", (line,)))

    def _awaited_by_steps(self, run: RunState) -> list[int] | None:
        """Return the runs that the steps of a run depend on; None if one of them may continue by itself."""
        lines = dict.fromkeys(wait.line for wait in step_waits_of(self._reader, run))
        self._involves_steps |= bool(lines)
        if not self._involves_steps:
            return []
        awaited = self._awaited_in_slots(run) if run.executing else []
        if awaited is None or run.children_waiting:
            return None
        for line in lines:
            if not (slots := self._blocking_slots(line)):
                return None
            awaited += [slot.run for slot in slots]
        return awaited

    def _awaited_in_slots(self, run: RunState) -> list[int] | None:
        """Return the runs that the executing steps of a run wait for; None unless its worker says that all do."""
        run_ids = [run_id for (run_id,) in self._reader.rows_for_display("runs_awaited_in_slots", (run.key, run.epoch))]
        if not run_ids or None in run_ids:
            return None
        keys = [found.key for found in map(self._reader.find, run_ids) if found is not None]
        return sorted(keys) if len(keys) == len(run_ids) else None

    def _blocking_slots(self, line: str) -> list[_StepSlot]:
        """Return the slots of a step's limit if it is full, and each of their steps waits for a run."""
        if line not in self._step_slots_by_line:
            limit, rows = limit_state(self._reader, line), self._reader.rows_for_display
            if limit is None or not limit.is_full or rows("step_slot_without_wait", (line,)):
                return []
            holders = rows("step_slot_holders", (line,))
            self._step_slots_by_line[line] = [_StepSlot(run, limit.name, step) for run, step, _ in holders]
        return self._step_slots_by_line[line]


class _StepSlot(NamedTuple):
    run: int
    limit: str
    step: str


def all_cycles(reader: Reader) -> list[tuple[Holder, ...]]:
    """Return the deadlocks of the database, each once."""
    holders = filter(None, reader.map(reader.load, [key for (key,) in reader.rows("holders_with_children")]))
    return list(dict.fromkeys(filter(None, reader.map(lambda run: blocking_cycle(reader, run), list(holders)))))


def describe_cycle(cycle: tuple[Holder, ...]) -> str:
    """Return a description of the deadlock and, after a semicolon, the remedy."""
    lasting_remedy = f". To prevent it, {_STEP_REMEDY}" if _has_steps(cycle) else ""
    return f"{explain_cycle(cycle)}; {DEADLOCK_REMEDY}{lasting_remedy}"


def describe_step_holder(holder: Holder) -> str:
    """As `describe_cycle`, for a run whose step holds a slot in it."""
    return (
        f"deadlock on limit {holder.limit!r}: step {holder.step!r} holds a slot while it waits for a run that cannot "
        f"continue until one is free; cancel its run, or raise the limit. To prevent it, {_STEP_REMEDY}"
    )


def _has_steps(cycle: tuple[Holder, ...]) -> bool:
    return any(holder.step is not None for holder in cycle)


def explain_cycle(cycle: tuple[Holder, ...]) -> str:
    """Return which runs wait for each other, and on which limits."""
    names = list(dict.fromkeys(repr(holder.limit) for holder in cycle))
    limits = f"limit {names[0]}" if len(names) == 1 else f"limits {', '.join(names[:_MAX_NAMED])}"
    run_ids = list(dict.fromkeys(holder.run_id for holder in cycle))
    runs = ", ".join(run_ids[:_MAX_NAMED])
    more = f" and {len(run_ids) - _MAX_NAMED} more" if len(run_ids) > _MAX_NAMED else ""
    why = "while they wait for runs that need one" if _has_steps(cycle) else "that each other's child runs wait for"
    return f"deadlock on {limits}: runs {runs}{more} hold places {why}"


def runs_named_in(text: str) -> list[str]:
    """Return the run ids in a text from `describe_cycle`; none for any other text."""
    found = _NAMED_RUNS.match(text)
    return found[1].split(", ") if found else []
