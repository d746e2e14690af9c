"""Finds deadlocks: runs that hold the slots of a limit while they wait for runs that can get no slot.

For example, a run holds the only slot of limit A and awaits a child run under limit B, while the holder of B's only
slot awaits a child run under A. Nothing is stored about a deadlock. Views derive it with `blocking_cycle`, and
incidents with `all_cycles`. Both return a deadlock as a *cycle*, the tuple of its `SlotHolder`s.

The search follows three kinds of waits:

- A queued run or step waits for the runs that hold the slots of its limit's queue.
- A parent waits for its *moving* children, which are unfinished and not awaiting a person. `children_moving` counts
  them, and `children_waiting` counts the children that await a person.
- A step that holds a slot waits for the run that its worker has stored; see `_engine/worker/awaiting_slots.py`.

A run is deadlocked if nothing that it waits for, directly or indirectly, can make progress. Anything that may end a
wait, such as a timer or a person, counts as progress. In doubt, the search assumes progress, because a false report
tells people to cancel a healthy run.

Columns, queries and messages call a limit's queue ``line`` and a slot ``place``.
"""

import re
from enum import Enum, auto
from typing import Final, NamedTuple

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
"""How many runs, and how many limits, the description of a deadlock names."""
DEADLOCK_REMEDY = "cancel one of them, or raise the limit"
_STEP_REMEDY = "wait in a @workflow with 'await ctx.run(...)' instead, or give the awaited step another limit"
_NAMED_RUNS = re.compile(r"\Adeadlock on .*: runs (.+?)(?: and \d+ more)? hold places", re.DOTALL)
"""Extracts the run ids from a text of `explain_cycle`, and so has to match its wording."""
DESCRIPTION_WITHOUT_RUN_IDS = "deadlock with runs of another workflow; cancel one of the runs, or raise the limit"
"""Replaces the text of `describe_cycle` for a person who is not allowed to see all the runs that it names."""


class _Verdict(Enum):
    """What the search returns in place of the keys of awaited runs."""

    MAY_PROGRESS = auto()


_MAY_PROGRESS: Final = _Verdict.MAY_PROGRESS
"""The run may continue whatever else it waits for, so it is in no deadlock."""


class SlotHolder(NamedTuple):
    """A run that holds a slot in a deadlock.

    Attributes:
        limit: the name of the slot's limit.
        step: the name of the step that holds the slot; None if the run itself holds it.
    """

    run_id: str
    workflow: str
    limit: str
    step: str | None = None


def blocking_cycle(reader: Reader, state: RunState, *, holds_step_slot: bool = False) -> tuple[SlotHolder, ...]:
    """Return the slot holders of the deadlock that keeps a run from continuing; empty if there is no deadlock.

    A run's row does not show that one of its steps holds a slot, so its worker passes `holds_step_slot`.
    """
    # A run's format is raised to `STEP_LIMITS` when it first uses the limit of a step.
    may_wait = admission.is_queued(state) or state.children_moving or state.format >= STEP_LIMITS
    if not (may_wait or holds_step_slot):
        return ()
    return _DeadlockSearch(reader, involves_steps=holds_step_slot).cycle_from(state)


def may_be_blocked(reader: Reader, run: RunState) -> bool:
    """Return whether a run waits for nothing but slots or child runs, and so could be part of a deadlock.

    Unlike `blocking_cycle`, this does not check whether the holders of those slots, or the children, can make progress.
    """
    if admission.is_queued(run):
        return True
    if run.executing or not _is_idle(run):
        return False
    # The state of each step limit for which a step of the run is waiting.
    limits = [limit_state(reader, wait.queue_name) for wait in step_waits_of(reader, run)]
    return bool(limits or run.children_moving) and all(limit is not None and limit.is_full for limit in limits)


def _is_idle(run: RunState) -> bool:
    """Return whether no timer, person or cancel can resume a run's code, as far as the run's row shows.

    An executing run can be idle in this sense, because its steps may only be waiting for other runs.
    """
    # The row of an executing run does not show its timers; see `_has_unseen_timer`. `run.wake` is set if it was woken.
    has_no_timer = run.executing or (not run.wake and run.wake_at is None and run.retry_at is None)
    return has_no_timer and not run.open_requests and run.cancel == "none" and not run.is_final


class _DeadlockSearch:
    """One search through everything that a run waits for, directly or indirectly.

    Args:
        reader: the snapshot to read.
        involves_steps: whether the limit of a step is known to be involved. The search also sets this when it meets a
            waiting step. Only from then on does it read the slots of executing runs.
    """

    def __init__(self, reader: Reader, *, involves_steps: bool) -> None:
        self._reader, self._involves_steps = reader, involves_steps
        self._quotas = admission.Quotas(reader.rows_for_display)
        self._run_by_key: dict[int, RunState] = {}
        """The runs that were visited, by key."""
        self._first_awaited_by_key: dict[int, int] = {}
        """For the key of each visited run, the key of the first run that it waits for."""
        self._step_slots_by_queue: dict[str, list[_HeldStepSlot]] = {}
        """The slots of each step queue that was found to be blocked, by the name of the queue."""

    def cycle_from(self, state: RunState) -> tuple[SlotHolder, ...]:
        """Return the slot holders of the deadlock that blocks a run; empty if anything it waits for can progress."""
        pending, seen = [state.key], {state.key}
        while pending:
            key = pending.pop()
            run = state if key == state.key else self._reader.load(key)
            if run is None:
                return ()
            awaited = self._awaited_by(run)
            if not awaited:
                return ()  # This run can progress, and then so can those that wait for it.
            self._run_by_key[key], self._first_awaited_by_key[key] = run, awaited[0]
            pending += [other for other in awaited if other not in seen]
            seen.update(awaited)
        # This check reads ancestors and journals, so it is made only once everything else points to a deadlock.
        if any(map(self._has_unseen_timer, self._run_by_key.values())):
            return ()
        return (*self._run_holders(state.key), *self._step_holders())

    def _has_unseen_timer(self, run: RunState) -> bool:
        """Return whether a sleep or a timeout that `_is_idle` cannot see will end the wait of a run."""
        # `timeout_at` is when a run times out, if it has a timeout. An ancestor's timeout ends the wait too.
        if self._involves_steps and any(map(timeout_at, (run, *ancestors(run, self._reader.load)))):
            return True
        # The row of a run that is still in a worker's memory does not show that it sleeps.
        return bool(run.executing and self._reader.rows("unfinished_sleep", (run.key, run.chapter)))

    def _run_holders(self, key: int) -> list[SlotHolder]:
        """Return the runs that hold the slots of run limits in the cycle that is reached from the run `key`."""
        path: dict[int, None] = {}
        # Every visited run waits for another, so following the first waits must lead into a cycle.
        while key not in path:
            path[key] = None
            key = self._first_awaited_by_key[key]
        cycle = list(path)[list(path).index(key) :]
        # What a queued run waits for is a holder of a slot. The other runs in the cycle wait for children or steps.
        queued_keys = [waiter for waiter in cycle if admission.is_queued(self._run_by_key[waiter])]
        holder_keys = sorted(self._first_awaited_by_key[waiter] for waiter in queued_keys)
        holders = [self._run_by_key[holder_key] for holder_key in holder_keys]
        # A queue's name is the JSON of the limit's name and key.
        return [SlotHolder(run.id, run.workflow, limit=decode(run.line)[0]) for run in holders]

    def _step_holders(self) -> list[SlotHolder]:
        """Return a holder for each slot of the blocked step queues that the search has met."""
        slots = sorted({slot for slots in self._step_slots_by_queue.values() for slot in slots})
        return [
            SlotHolder(self._run_by_key[run_key].id, self._run_by_key[run_key].workflow, limit, step)
            for run_key, limit, step in slots
        ]

    def _awaited_by(self, run: RunState) -> list[int]:
        """Return the keys of the runs that `run` waits for; empty if `run` may progress by itself.

        The progress of any of those runs counts as progress of `run`.
        """
        if admission.is_queued(run):
            return self._holders_of_run_limit(run)
        if not _is_idle(run):
            return []
        awaited_by_steps = self._awaited_by_steps(run)
        if awaited_by_steps is _MAY_PROGRESS:
            return []
        children = self._reader.rows_for_display("awaited_children", (run.key,)) if run.children_moving else []
        return [*sorted(key for (key,) in children), *awaited_by_steps]

    def _holders_of_run_limit(self, run: RunState) -> list[int]:
        """Return the keys of the runs that hold all slots of a queued run's limit; empty if they do not block it."""
        # A run in a side queue uses its ancestor's slot, and waits only for the rate.
        if run.line is None or run.line.endswith(admission.SIDE_QUEUE_SUFFIX):
            return []
        max_slots = self._quotas.of(run).runs
        if max_slots is None or self._has_working_holder(run.line):
            return []
        holders = [key for key, _ in self._reader.rows_for_display("places", (run.line, ALL_ROWS))]
        return sorted(holders) if len(holders) >= max_slots else []

    def _has_working_holder(self, queue: str) -> bool:
        """Return whether a slot of a queue belongs to a run that waits for no moving child, and so can progress.

        This shortcut settles the usual case with one row. It does not apply once steps are involved, because a run
        without children may then be blocked too.
        """
        return not self._involves_steps and bool(self._reader.rows_for_display("holder_without_children", (queue,)))

    def _awaited_by_steps(self, run: RunState) -> list[int] | _Verdict:
        """Return the keys of the runs that a run's steps wait for, or `_MAY_PROGRESS` if the run may continue anyway.

        This also sets `_involves_steps` if a step waits for a slot. An empty list says only that no step waits for a
        run: the run may still be blocked by its children.
        """
        queues = dict.fromkeys(wait.queue_name for wait in step_waits_of(self._reader, run))
        self._involves_steps |= bool(queues)
        if not self._involves_steps:
            return []
        awaited = self._awaited_in_slots(run) if run.executing else []
        # A child run that is awaiting a person can continue at any time.
        if awaited is _MAY_PROGRESS or run.children_waiting:
            return _MAY_PROGRESS
        for queue in queues:
            if not (slots := self._blocking_slots(queue)):
                return _MAY_PROGRESS
            awaited += [slot.run for slot in slots]
        return awaited

    def _awaited_in_slots(self, run: RunState) -> list[int] | _Verdict:
        """Return the keys of the runs that an executing run's steps await while they hold slots.

        Returns `_MAY_PROGRESS` if the run may be working: it holds no step slot, its worker has stored no awaited run
        for one of its slots, or an awaited run does not exist.
        """
        run_ids = [run_id for (run_id,) in self._reader.rows_for_display("runs_awaited_in_slots", (run.key, run.epoch))]
        if not run_ids or None in run_ids:
            return _MAY_PROGRESS
        keys = [awaited.key for awaited in map(self._reader.find, run_ids) if awaited is not None]
        return sorted(keys) if len(keys) == len(run_ids) else _MAY_PROGRESS

    def _blocking_slots(self, queue: str) -> list[_HeldStepSlot]:
        """Return the slots of a step queue if all are taken and each of their steps awaits a run; otherwise empty.

        The slots are also recorded in `_step_slots_by_queue`, from which `_step_holders` reports them.
        """
        if queue not in self._step_slots_by_queue:
            limit, rows = limit_state(self._reader, queue), self._reader.rows_for_display
            if limit is None or not limit.is_full or rows("step_slot_without_wait", (queue,)):
                return []
            holders = rows("step_slot_holders", (queue,))
            self._step_slots_by_queue[queue] = [
                _HeldStepSlot(run_key, limit.name, step) for run_key, step, _ in holders
            ]
        return self._step_slots_by_queue[queue]


class _HeldStepSlot(NamedTuple):
    """A slot of a step's limit: the key of the run that holds it, and the names of the limit and the step."""

    run: int
    limit: str
    step: str


def all_cycles(reader: Reader) -> list[tuple[SlotHolder, ...]]:
    """Return the deadlocks that involve the limit of a run, each once.

    The search starts from one slot holder with moving children in each queue where runs are waiting.
    """
    holder_keys = [key for (key,) in reader.rows("holders_with_children")]
    holders = [run for run in reader.read_all(reader.load, holder_keys) if run is not None]
    cycles = reader.read_all(lambda run: blocking_cycle(reader, run), holders)
    return list(dict.fromkeys(cycle for cycle in cycles if cycle))


def describe_cycle(cycle: tuple[SlotHolder, ...]) -> str:
    """Return a description of the deadlock and, after a semicolon, the remedy."""
    lasting_remedy = f". To prevent it, {_STEP_REMEDY}" if _has_steps(cycle) else ""
    return f"{explain_cycle(cycle)}; {DEADLOCK_REMEDY}{lasting_remedy}"


def describe_step_holder(holder: SlotHolder) -> str:
    """Return a text like that of `describe_cycle` for a run whose step holds a slot. It names no other run."""
    return (
        f"deadlock on limit {holder.limit!r}: step {holder.step!r} holds a slot while it waits for a run that cannot "
        f"continue until one is free; cancel its run, or raise the limit. To prevent it, {_STEP_REMEDY}"
    )


def _has_steps(cycle: tuple[SlotHolder, ...]) -> bool:
    return any(holder.step is not None for holder in cycle)


def explain_cycle(cycle: tuple[SlotHolder, ...]) -> str:
    """Return a text that says which runs wait for each other and on which limits, without the remedy."""
    names = list(dict.fromkeys(repr(holder.limit) for holder in cycle))
    limits = f"limit {names[0]}" if len(names) == 1 else f"limits {', '.join(names[:_MAX_NAMED])}"
    run_ids = list(dict.fromkeys(holder.run_id for holder in cycle))
    runs = ", ".join(run_ids[:_MAX_NAMED])
    more = f" and {len(run_ids) - _MAX_NAMED} more" if len(run_ids) > _MAX_NAMED else ""
    why = "while they wait for runs that need one" if _has_steps(cycle) else "that each other's child runs wait for"
    return f"deadlock on {limits}: runs {runs}{more} hold places {why}"


def runs_named_in(text: str) -> list[str]:
    """Return the run ids in a text from `describe_cycle`; empty for any other text."""
    match = _NAMED_RUNS.match(text)
    return match[1].split(", ") if match else []
