"""Deadlocks: runs that hold the slots of a limit while they wait for child runs that can get no slot.

A queued run waits for the runs that hold the slots of its queue, and a parent waits for its children. A run is
deadlocked if nothing that it waits for, directly or through others, can progress. This is derived on each read, so it
is never out of date.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from osprotocol._engine.runs import admission
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._values.json import decode

_MAX_NAMED = 5
DEADLOCK_REMEDY = "cancel one of them, or raise the limit"
_NAMED_RUNS = re.compile(r"\Adeadlock on .*: runs (.+?)(?: and \d+ more)? hold places", re.DOTALL)
WITHOUT_NAMES = "deadlock with runs of another workflow; cancel one of the runs, or raise the limit"
"""Replaces the text of `describe_cycle` for a person who may not see all the runs."""


class Holder(NamedTuple):
    """A run that holds a slot in a cycle, and the name of that limit."""

    run_id: str
    workflow: str
    limit: str


def blocking_cycle(reader: Reader, state: RunState) -> tuple[Holder, ...]:
    """Return the cycle that keeps a run from ever continuing; empty if there is none."""
    if not admission.is_queued(state) and not _only_waits_for_children(state):
        return ()
    quotas, runs = admission.Quotas(reader.rows_for_display), {state.key: state}
    first_wait: dict[int, int] = {}
    pending, seen = [state.key], {state.key}
    while pending:
        key = pending.pop()
        run = runs.get(key) or reader.load(key)
        awaited = [] if run is None else _awaited(reader, run, quotas)
        if run is None or not awaited:
            return ()
        runs[key], first_wait[key] = run, awaited[0]
        pending += [one for one in awaited if one not in seen]
        seen.update(awaited)
    # The row of a run that is still in a worker's memory does not show that it sleeps.
    if any(run.executing and reader.rows("unfinished_sleep", (run.key, run.chapter)) for run in runs.values()):
        return ()
    path: dict[int, None] = {}
    key = state.key
    while key not in path:
        path[key] = None
        key = first_wait[key]
    cycle = list(path)[list(path).index(key) :]
    holders = sorted(first_wait[one] for one in cycle if admission.is_queued(runs[one]))
    return tuple(Holder(run.id, run.workflow, decode(run.line)[0]) for run in map(runs.__getitem__, holders))


def _only_waits_for_children(run: RunState) -> bool:
    """Return whether only the end of a child run can resume the code, as far as the run's row shows."""
    is_idle = run.executing or (not run.wake and run.wake_at is None and run.retry_at is None)
    return is_idle and run.children_moving > 0 and not run.open_requests and run.cancel == "none" and not run.is_final


def _awaited(reader: Reader, run: RunState, quotas: admission.Quotas) -> list[int]:
    """Return the runs of which one must progress before this one can; empty if it depends on none."""
    if _only_waits_for_children(run):
        return sorted(key for (key,) in reader.rows_for_display("awaited_children", (run.key,)))
    if not admission.is_queued(run) or run.line is None or run.line.endswith(admission.SIDE):
        return []
    slots = quotas.of(run).runs
    if slots is None or reader.rows_for_display("holder_without_children", (run.line,)):
        return []
    holders = [key for key, _ in reader.rows_for_display("places", (run.line, ALL_ROWS))]
    return sorted(holders) if len(holders) >= slots else []


def all_cycles(reader: Reader) -> list[tuple[Holder, ...]]:
    """Return the deadlocks of the database, each once."""
    holders = filter(None, reader.map(reader.load, [key for (key,) in reader.rows("holders_with_children")]))
    return list(dict.fromkeys(filter(None, reader.map(lambda run: blocking_cycle(reader, run), list(holders)))))


def describe_cycle(cycle: tuple[Holder, ...]) -> str:
    """Return a description of the deadlock and, after a semicolon, the remedy."""
    return f"{explain_cycle(cycle)}; {DEADLOCK_REMEDY}"


def explain_cycle(cycle: tuple[Holder, ...]) -> str:
    """Return which runs wait for each other, and on which limits."""
    names = list(dict.fromkeys(repr(holder.limit) for holder in cycle))
    limits = f"limit {names[0]}" if len(names) == 1 else f"limits {', '.join(names[:_MAX_NAMED])}"
    runs = ", ".join(holder.run_id for holder in cycle[:_MAX_NAMED])
    more = f" and {len(cycle) - _MAX_NAMED} more" if len(cycle) > _MAX_NAMED else ""
    return f"deadlock on {limits}: runs {runs}{more} hold places that each other's child runs wait for"


def runs_named_in(text: str) -> list[str]:
    """Return the run ids in a text from `describe_cycle`; none for any other text."""
    found = _NAMED_RUNS.match(text)
    return found[1].split(", ") if found else []
